#include "cmd/lockstep/cluster/status/redact.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstep/client/query.h"
#include "cmd/topology/report/object.h"

#define REDACTED "(redacted)"
#define ERROR_PREFIX "errorstat_"
#define USER_PREFIX "userstat_" /* followed by the name of a user */
#define CLIENTS_SHOWN 20u

static const char harmless_fields[] =
    /* Status, shards, warnings and events */
    "address cluster code error goal group home host kind local_reads message missing move move_waits name node_name "
    "outcome own peer_address problems "
    "ranges reads rebuild refused_why region repair role severity shard source stage state survives target uuid "
    "version waits "
    "why zone "
    /* INFO, clients and the slow log */
    "aof_last_bgrewrite_status aof_last_write_status cmd command content flags ip leader_address local_reads_off "
    "availability_zone lockstep_version master_host master_link_status "
    "maxmemory_policy mem_allocator os raft_role rdb_last_bgsave_status redis_mode redis_version shard_name "
    "snapshot_fetch "
    /* Options */
    "availability-zone host-name bind database-limits evict-databases join loglevel maxmemory-policy member "
    "notify-keyspace-events peer-auth "
    "pipeline-order read-grants read-mode "
    "shard-balance shard-of tls-auth-clients tls-protocols";

/* The error codes that are not redacted. Any other code may come from a script. */
static const char error_codes[] =
    "ASK BUSY BUSYGROUP BUSYKEY CLUSTERDOWN CROSSSLOT ERR EXECABORT LOADING MISCONF MOVED NOAUTH NOGROUP NOPERM "
    "NOSCRIPT NOTLEADER OOM READONLY TRYAGAIN UNKNOWN WRONGPASS WRONGTYPE";

static bool is_in(const char *words, const char *word)
{
    while (*words != '\0') {
        const size_t len = strcspn(words, " ");
        if (strncmp(words, word, len) == 0 && word[len] == '\0') {
            return true;
        }
        words += len + strspn(words + len, " ");
    }
    return false;
}

/* Redacts a string, or leaves a container in `pending`. */
static bool visit(json_t *pending, const char *field, json_t *value)
{
    const char *text = json_string_value(value);

    if (json_is_object(value) || json_is_array(value)) {
        return json_array_append_new(pending, json_pack("[s, O]", field, value)) == 0;
    }
    if (text == NULL || json_string_length(value) == 0 || is_in("yes no", text)) {
        return true;
    }
    if (!is_in(harmless_fields, field)) {
        return json_string_set(value, REDACTED) == 0;
    }
    const char *failure = CONNECTION_LOGIN_FAILED,
               *login = strstr(text, failure); /* a server that doesn't know AUTH repeats its arguments */
    return login == NULL || json_string_setn(value, text, (size_t)(login - text) + strlen(failure)) == 0;
}

json_t *redact_texts(json_t *document)
{
    json_t *pending = json_array(), *value;
    bool ok = visit(pending, "", document);
    const char *field;

    for (size_t next = 0; ok && next < json_array_size(pending); next++) {
        const json_t *pair = json_array_get(pending, next);
        json_t *container = json_array_get(pair, 1);
        json_object_foreach(container, field, value)
        {
            ok = ok && visit(pending, field, value);
        }
        for (size_t i = 0; i < json_array_size(container); i++) {
            ok = ok && visit(pending, json_string_value(json_array_get(pair, 0)), json_array_get(container, i));
        }
    }
    json_decref(pending);
    if (!ok) {
        json_decref(document);
    }
    return ok ? document : NULL;
}

json_t *redact_info(json_t *info)
{
    json_t *kept = info != NULL ? json_object() : NULL, *value;
    const char *field;

    json_object_foreach(info, field, value)
    {
        if (strncmp(field, USER_PREFIX, strlen(USER_PREFIX)) == 0) {
            continue;
        }
        if (strncmp(field, ERROR_PREFIX, strlen(ERROR_PREFIX)) != 0) {
            (void)json_object_set(kept, field, value);
        } else if (is_in(error_codes, field + strlen(ERROR_PREFIX))) {
            (void)json_object_set(kept, field, json_object_get(value, "count"));
        }
    }
    json_decref(info);
    return kept;
}

json_t *redact_config(json_t *reply)
{
    json_t *options = reply != NULL ? json_object() : NULL;

    for (size_t i = 0; i + 1 < json_array_size(reply); i += 2) {
        const char *name = json_string_value(json_array_get(reply, i)),
                   *value = json_string_value(json_array_get(reply, i + 1));
        if (name != NULL && value != NULL) {
            const bool is_secret =
                value[0] != '\0' &&
                (strstr(name, "pass") != NULL || strstr(name, "secret") != NULL || strstr(name, "users") != NULL);
            (void)json_object_set_new(options, name,
                                      is_secret ? json_string(REDACTED) : query_value(value, strlen(value)));
        }
    }
    json_decref(reply);
    return options;
}

static json_t *client_of(const char *line, size_t len)
{
    json_t *all = query_pairs(line, len, ' '), *kept = json_object(), *value;
    const char *field;

    json_object_foreach(all, field, value)
    {
        if (is_in("age idle flags db sub psub ssub multi watch qbuf omem tot-mem cmd resp pending", field)) {
            (void)json_object_set(kept, field, value);
        }
    }
    json_decref(all);
    return kept;
}

/* Keeps the clients that take the most memory. */
json_t *redact_clients(json_t *reply)
{
    json_t *clients = reply != NULL ? json_array() : NULL;

    for (const char *line = json_string_value(reply); line != NULL && *line != '\0';) {
        const size_t len = strcspn(line, "\n");
        json_t *client = client_of(line, len);
        size_t at = json_array_size(clients);
        while (at > 0 && object_number(json_array_get(clients, at - 1), "tot-mem") < object_number(client, "tot-mem")) {
            at--;
        }
        (void)json_array_insert_new(clients, at, client);
        (void)json_array_remove(clients, CLIENTS_SHOWN);
        line += len + strspn(line + len, "\n");
    }
    json_decref(reply);
    return clients;
}

/* Returns the first word or two, if they name a command. */
static json_t *command_of(const json_t *words, const json_t *info)
{
    char field[128] = "cmdstat_";
    const size_t prefix = strlen(field);

    for (size_t i = 0; i < 2 && json_is_string(json_array_get(words, i)); i++) {
        const size_t len = strlen(field);
        (void)snprintf(field + len, sizeof field - len, "%s%s", i > 0 ? "|" : "",
                       json_string_value(json_array_get(words, i)));
        for (char *c = field; *c != '\0'; c++) {
            *c = (char)tolower((unsigned char)*c);
        }
        if (json_object_get(info, field) != NULL) {
            return json_string(field + prefix);
        }
    }
    return json_string(REDACTED);
}

json_t *redact_slowlog(json_t *reply, const json_t *info)
{
    json_t *entries = reply != NULL ? json_array() : NULL;

    for (size_t i = 0; i < json_array_size(reply); i++) {
        const json_t *entry = json_array_get(reply, i), *words = json_array_get(entry, 3);
        (void)json_array_append_new(
            entries, json_pack("{s:I, s:I, s:o, s:I}", "time_s", json_integer_value(json_array_get(entry, 1)),
                               "duration_us", json_integer_value(json_array_get(entry, 2)), "command",
                               command_of(words, info), "words", (json_int_t)json_array_size(words)));
    }
    json_decref(reply);
    return entries;
}
