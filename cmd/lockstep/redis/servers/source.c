#include "cmd/lockstep/redis/servers/source.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/format.h"
#include "store/store.h"

/* How many keys are requested at once. The server keeps their replies in its memory. */
#define READ_KEYS 64u
#define ANSWER_MS 60000u
/* The interval of pings. It is below a second, the shortest `timeout` that a server can have for idle clients. */
#define PING_MS 250u

bool source_fail(struct source *s, const char *format, ...)
{
    char address[ADDRESS_TEXT_MAX];
    va_list args;
    address_format(address, &s->access->address);
    const int n = snprintf(s->error, sizeof s->error, "%s: ", address);
    va_start(args, format);
    (void)vsnprintf(s->error + n, sizeof s->error - (size_t)n, format, args);
    va_end(args);
    return false;
}

bool source_fail_finally(struct source *s, const char *error)
{
    s->error_is_final = true;
    return source_fail(s, "%s", error);
}

/* --- One command -------------------------------------------------------------------------------------------------- */

static bool read_reply(struct source *s, struct connection *connection, struct reply_cursor *cursor,
                       struct reply_item *item)
{
    if (!connection_read(connection, cursor)) {
        return source_fail(s, "%s", connection_error(connection));
    }
    if (!reply_read(cursor, item)) {
        return source_fail(s, "the reply can't be read");
    }
    return true;
}

static bool call(struct source *s, struct connection *connection, const char *const *words, struct reply_cursor *inside,
                 struct reply_item *item)
{
    int argc = 0;
    *item = (struct reply_item){.text = ""};
    while (words[argc] != NULL) {
        argc++;
    }
    if (!connection_send(connection, argc, words, NULL)) {
        return source_fail(s, "%s", connection_error(connection));
    }
    return read_reply(s, connection, inside, item) &&
           (!reply_is_error(item) ||
            source_fail(s, "%s: %.*s", words[0], (int)(item->len < 300 ? item->len : 300), item->text));
}

struct connection *source_connect(const struct source_access *a, unsigned timeout_ms, char error[SOURCE_ERROR_MAX])
{
    const char *const with_user[] = {"AUTH", a->user, a->password}, *const without[] = {"AUTH", a->password};
    const char *const ping[] = {"PING"};
    const int argc = a->password == NULL ? 1 : a->user == NULL ? 2 : 3;
    const char *const *words = argc == 1 ? ping : argc == 2 ? without : with_user;
    char why[CONNECTION_ERROR_MAX], address[ADDRESS_TEXT_MAX];
    struct reply_item item;
    struct connection *connection = connection_open_foreign(&a->address, a->uses_tls ? &a->tls : NULL, timeout_ms, why);
    if (connection != NULL) {
        connection_limit(connection, ANSWER_MS, SIZE_MAX);
        if (!connection_call(connection, argc, words, &item)) {
            snprintf(why, sizeof why, "%s", connection_error(connection));
        } else if (reply_is_error(&item)) {
            const char *flaw = connection_password_flaw(a->password);
            snprintf(why, sizeof why, "%s: %.*s%s%s", words[0], (int)(item.len < 250 ? item.len : 250), item.text,
                     flaw != NULL ? " The password has " : "", flaw != NULL ? flaw : "");
        } else {
            return connection;
        }
    }
    connection_close(connection);
    address_format(address, &a->address);
    snprintf(error, SOURCE_ERROR_MAX, "%s: %s", address, why);
    return NULL;
}

/* A server with an idle `timeout` may have closed the connection meanwhile. */
static bool reconnect_if_closed(struct source *s)
{
    static const char *const ping[] = {"PING"};
    struct reply_item item;
    const bool was_idle = now_ms() - s->used_ms >= PING_MS;
    s->used_ms = now_ms();
    if (s->data != NULL && (!was_idle || connection_call(s->data, 1, ping, &item))) {
        return true;
    }
    connection_close(s->data);
    s->selected = 0;
    s->data = source_connect(s->access, s->timeout_ms, s->error);
    return s->data != NULL;
}

static bool ask(struct source *s, const char *const *words, struct reply_item *item)
{
    struct reply_cursor inside;
    return reconnect_if_closed(s) && call(s, s->data, words, &inside, item);
}

bool source_ask_array(struct source *s, const char *const *words, struct reply_cursor *inside)
{
    struct reply_item item = {0};
    return reconnect_if_closed(s) && call(s, s->data, words, inside, &item) &&
           (item.type == '*' || source_fail(s, "%s: the reply is no array", words[0]));
}

/* --- Opening ------------------------------------------------------------------------------------------------------ */

char *source_ask_text(struct source *s, const char *command, const char *section)
{
    const char *const words[] = {command, section, NULL};
    struct reply_item item;
    if (!ask(s, words, &item)) {
        return NULL;
    }
    char *text = item.text != NULL ? strndup(item.text, item.len) : NULL;
    if (text == NULL) {
        source_fail(s, "%s %s: the reply is no text", command, section);
    }
    return text;
}

/* Finds the kind of server. Also notes if it lacks data, which a later comparison with it could not reveal. */
bool source_describe(struct source *s)
{
    char *info = source_ask_text(s, "INFO", "default");
    if (info == NULL) {
        return false;
    }
    const bool is_loading = strstr(info, "\nloading:1") != NULL;
    s->kind = strstr(info, "_mode:sentinel") != NULL        ? SOURCE_SENTINEL
              : strstr(info, "\ncluster_enabled:1") != NULL ? SOURCE_CLUSTER_NODE
                                                            : SOURCE_SERVER;
    s->spans_shards =
        s->kind == SOURCE_SERVER && strstr(info, "\nshards:") != NULL && strstr(info, "\nshards:0") == NULL;
    if (strstr(info, "\nmaster_link_status:down") != NULL) {
        s->part = "the server is a replica that has lost its primary: import from the primary";
    }
    free(info);
    return !is_loading || source_fail_finally(s, "the server is loading its data: try again when it is done");
}

bool source_open(struct source *s, const struct source_access *access, unsigned timeout_ms)
{
    *s = (struct source){.access = access, .timeout_ms = timeout_ms};
    return source_describe(s);
}

/* True if the server has the command. A redirect counts: in a Redis Cluster, another node may own the test key. */
static bool knows(struct source *s, const char *command)
{
    const char *const words[] = {command, "a key", NULL};
    struct reply_item item = {0};
    const bool ok = ask(s, words, &item) || strstr(s->error, ": MOVED ") != NULL ||
                    strstr(s->error, ": ASK ") != NULL || strstr(s->error, ": CLUSTERDOWN ") != NULL;
    if (ok) {
        s->error[0] = '\0';
    }
    return ok;
}

bool source_is_readable(struct source *s)
{
    static const char *const scan[] = {"SCAN", "0", "COUNT", "1", NULL};
    struct reply_item item;
    s->has_exact_deadlines = knows(s, "PEXPIRETIME"); /* from Redis 7 on */
    return (s->has_exact_deadlines || knows(s, "PTTL")) && knows(s, "DUMP") && ask(s, scan, &item);
}

bool source_offset(struct source *s, uint64_t *offset)
{
    char *info = source_ask_text(s, "INFO", "replication");
    if (info == NULL) {
        return false;
    }
    const char *line = strstr(info, "\nmaster_repl_offset:");
    const bool ok = line != NULL && sscanf(line, " master_repl_offset:%" SCNu64, offset) == 1;
    free(info);
    return ok || source_fail(s, "INFO lacks master_repl_offset");
}

void source_close(struct source *s)
{
    connection_close(s->data);
    connection_close(s->changes);
    free(s->requests.data);
}

bool source_select(struct source *s, unsigned database)
{
    char digits[16];
    const char *const words[] = {"SELECT", digits, NULL};
    struct reply_item item;
    snprintf(digits, sizeof digits, "%u", database);
    if (!reconnect_if_closed(s) || (s->selected != database && !ask(s, words, &item))) {
        return false;
    }
    s->selected = database;
    return true;
}

static bool count_in_shards(struct source *s)
{
    static const char *const dbsize[] = {"DBSIZE", NULL};
    struct reply_item item;
    for (unsigned database = 0; database < STORE_DATABASES; database++) {
        if (!source_select(s, database) || !ask(s, dbsize, &item)) {
            return false;
        }
        s->keys[database] = (uint64_t)item.integer;
    }
    return true;
}

bool source_sizes(struct source *s)
{
    if (s->spans_shards) {
        return count_in_shards(s);
    }
    char *text = source_ask_text(s, "INFO", "keyspace");
    if (text == NULL) {
        return false;
    }
    bool ok =
        strstr(text, "# Keyspace") != NULL || strstr(text, ":keys=") != NULL ||
        source_fail(
            s, "INFO does not say which databases hold keys. If this is a proxy, import from the server behind it");
    memset(s->keys, 0, sizeof s->keys);
    for (const char *at = strstr(text, "db"); ok && at != NULL; at = strstr(at + 1, "\ndb")) {
        unsigned long long keys;
        unsigned database;
        at += *at == '\n';
        if (sscanf(at, "db%u:keys=%llu", &database, &keys) != 2) {
            continue;
        }
        if (database < SOURCE_DATABASES) {
            s->keys[database] = keys;
        } else if (keys > 0) {
            s->part = "the server has keys in databases above 255, which were not read";
        }
    }
    free(text);
    return ok;
}

/* --- Reading keys ------------------------------------------------------------------------------------------------- */

bool source_scan(struct source *s, unsigned database, char cursor[SOURCE_CURSOR_MAX], struct names *found)
{
    const char *const words[] = {"SCAN", cursor, "COUNT", "1000", NULL};
    struct reply_cursor reply;
    struct reply_item item = {0}, text;
    if (!source_select(s, database) || !source_ask_array(s, words, &reply)) {
        return false;
    }
    if (!reply_read(&reply, &text) || text.len >= SOURCE_CURSOR_MAX) {
        return source_fail(s, "SCAN: the reply can't be read");
    }
    snprintf(cursor, SOURCE_CURSOR_MAX, "%.*s", (int)text.len, text.text);
    bool ok = reply_read(&reply, &item);
    while (ok && reply_read(&reply, &text)) {
        ok = names_add(found, database, (struct iovec){.iov_base = (void *)(uintptr_t)text.text, .iov_len = text.len});
    }
    return ok || source_fail(s, "not enough memory");
}

/* Sends two commands for each key: first for its lifetime, then for its value. */
static bool request_keys(struct source *s, const struct name *names, size_t n)
{
    s->requests.len = 0;
    for (size_t i = 0; i < n; i++) {
        const struct iovec ttl[] = {request_arg(s->has_exact_deadlines ? "PEXPIRETIME" : "PTTL"), names[i].text},
                           dump[] = {request_arg("DUMP"), names[i].text};
        if (!requests_add(&s->requests, ttl, 2) || !requests_add(&s->requests, dump, 2)) {
            return source_fail(s, "not enough memory");
        }
    }
    return connection_write(s->data, s->requests.data, s->requests.len) ||
           source_fail(s, "%s", connection_error(s->data));
}

/* Reads the two replies for one key. */
static bool read_key(struct source *s, const struct name *name, const struct source_reader *reader)
{
    struct rdb_item key = {.name = name->text, .database = name->database};
    struct rdb_reader bytes = {0};
    struct reply_cursor cursor;
    struct reply_item item = {0};
    uint64_t type = 0;
    if (!read_reply(s, s->data, &cursor, &item)) {
        return false;
    }
    if (reply_is_error(&item)) {
        return source_fail(s, "%s: %.*s", s->has_exact_deadlines ? "PEXPIRETIME" : "PTTL",
                           (int)(item.len < 300 ? item.len : 300), item.text);
    }
    if (item.type == ':' && item.integer >= 0) {
        key.deadline_ms = (uint64_t)item.integer + (s->has_exact_deadlines ? 0 : wall_ms());
    }
    if (!read_reply(s, s->data, &cursor, &item)) {
        return false;
    }
    if (reply_has_code(&item, "ERR") && item.text != NULL && memmem(item.text, item.len, "a ledger", 8) != NULL) {
        return names_add(reader->ledgers, name->database, name->text) || source_fail(s, "not enough memory");
    }
    if (reply_is_error(&item)) {
        return source_fail(s, "DUMP: %.*s", (int)(item.len < 300 ? item.len : 300), item.text);
    }
    if (!item.is_null) {
        const struct iovec payload = {.iov_base = (void *)(uintptr_t)item.text, .iov_len = item.len};
        if (!rdb_payload_open(&bytes, payload) || !rdb_take_number(&bytes, 1, &type)) {
            return source_fail(s, "version %u of the RDB format is not known", bytes.version);
        }
        key.type_number = (unsigned)type;
        key.type = rdb_type_of(key.type_number, &bytes);
        key.value = (struct iovec){.iov_base = (void *)(uintptr_t)bytes.at, .iov_len = bytes.left};
    }
    return reader->each(reader->ctx, &key, bytes.version);
}

bool source_read(struct source *s, const struct name *names, size_t n, const struct source_reader *reader)
{
    bool ok = true;
    for (size_t at = 0; ok && at < n; at += READ_KEYS) {
        const size_t some = n - at < READ_KEYS ? n - at : READ_KEYS;
        ok = source_select(s, names[0].database) && request_keys(s, names + at, some);
        for (size_t i = 0; ok && i < some; i++) {
            ok = read_key(s, &names[at + i], reader);
        }
    }
    return ok;
}

bool source_stream_info(struct source *s, const struct name *name, struct iovec *elements)
{
    const char *const words[] = {"XINFO", "STREAM", name->text.iov_base};
    const size_t lens[] = {5, 6, name->text.iov_len};
    struct reply_cursor inside = {0};
    struct reply_item item = {0};
    if (!source_select(s, name->database) ||
        !(connection_send(s->data, 3, words, lens) || source_fail(s, "%s", connection_error(s->data))) ||
        !read_reply(s, s->data, &inside, &item)) {
        return false;
    }
    *elements = (struct iovec){(void *)(uintptr_t)inside.at, (size_t)(inside.end - inside.at)};
    return !reply_is_error(&item) || source_fail(s, "XINFO: %.*s", (int)(item.len < 300 ? item.len : 300), item.text);
}

bool source_functions(struct source *s, struct iovec *payload)
{
    static const char *const dump[] = {"FUNCTION", "DUMP", NULL};
    struct reply_item item;
    char refusal[SOURCE_ERROR_MAX];
    *payload = (struct iovec){0};
    if (ask(s, dump, &item)) {
        *payload = (struct iovec){.iov_base = (void *)(uintptr_t)item.text, .iov_len = item.len};
        return true;
    }
    /* A refusal does no harm if there are no functions, as before Redis 7. */
    memcpy(refusal, s->error, sizeof refusal);
    char *info = source_ask_text(s, "INFO", "memory");
    const bool has_none =
        info != NULL && (strstr(info, "number_of_libraries:") == NULL || strstr(info, "number_of_libraries:0") != NULL);
    free(info);
    snprintf(s->error, sizeof s->error, "%s", has_none ? "" : refusal);
    return has_none;
}

/* --- Changes ------------------------------------------------------------------------------------------------------ */

/* Handles the push ["invalidate", [name, ...]]. Null in place of the names means that all keys were removed. */
static bool take_push(struct source *s, struct reply_cursor *cursor, struct names *changed)
{
    struct reply_item item, name;
    bool ok = reply_read(cursor, &item) && reply_read(cursor, &name);
    if (!ok || item.len != 10 || memcmp(item.text, "invalidate", 10) != 0) {
        return true; /* other messages are ignored */
    }
    if (name.is_null) {
        return source_fail_finally(s, "all keys were removed there during the import (FLUSHALL or FLUSHDB): "
                                      "empty the cluster, and begin anew");
    }
    while (ok && reply_read(cursor, &name)) {
        ok = names_add(changed, 0, (struct iovec){.iov_base = (void *)(uintptr_t)name.text, .iov_len = name.len});
    }
    return ok || source_fail(s, "not enough memory");
}

bool source_track(struct source *s)
{
    static const char *const resp3[] = {"HELLO", "3", NULL};
    static const char *const tracking[] = {"CLIENT", "TRACKING", "ON", "BCAST", NULL};
    struct reply_cursor inside;
    struct reply_item item;
    s->changes = source_connect(s->access, s->timeout_ms, s->error);
    if (s->changes != NULL &&
        !(call(s, s->changes, resp3, &inside, &item) && call(s, s->changes, tracking, &inside, &item))) {
        connection_close(s->changes);
        s->changes = NULL;
    }
    return s->changes != NULL;
}

/* Sends a PING. A failure to send is noticed when the reply is read. */
static void ping(struct source *s)
{
    (void)connection_send(s->changes, 1, (const char *const[]){"PING"}, NULL);
    s->pings++;
    s->pinged_ms = now_ms();
}

void source_keep_alive(struct source *s)
{
    if (s->changes != NULL && now_ms() - s->pinged_ms >= PING_MS) {
        ping(s);
    }
}

static bool take_messages(struct source *s, struct names *changed)
{
    struct reply_cursor cursor;
    struct reply_item item = {0};
    while (s->pings > 0 || connection_has_answer(s->changes, 0)) {
        if (!read_reply(s, s->changes, &cursor, &item) || (item.type == '>' && !take_push(s, &cursor, changed))) {
            return false;
        }
        s->pings -= item.type != '>' && s->pings > 0;
    }
    return true;
}

bool source_changed(struct source *s, struct names *changed, bool all)
{
    if (s->changes == NULL) {
        return true;
    }
    source_keep_alive(s);
    /* The server sends invalidations at the end of a loop iteration. The second PING comes in a later iteration. */
    bool ok = take_messages(s, changed);
    for (unsigned i = 0; ok && all && i < 2; i++) {
        ping(s);
        ok = take_messages(s, changed);
    }
    return ok;
}
