#include "cmd/lockstep/redis/servers/topology.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/arg.h"

#define SERVERS_MAX 4096u
#define NAMES_BYTES 200u

static bool add_server(struct topology *t, struct source *s, const struct address *address)
{
    struct address *grown = t->n < SERVERS_MAX ? realloc(t->servers, (t->n + 1) * sizeof *grown) : NULL;
    if (grown == NULL) {
        return source_fail(s, "there are too many primaries");
    }
    t->servers = grown;
    t->servers[t->n++] = *address;
    return true;
}

/* --- Sentinel ----------------------------------------------------------------------------------------------------- */

/* Parses one element of the reply to SENTINEL MASTERS, which has alternating names and values. */
static bool take_monitored(struct reply_cursor *reply, struct reply_item *name, struct address *address)
{
    struct reply_item fields, field, value;
    if (!reply_read(reply, &fields)) {
        return false;
    }
    for (int64_t i = 0; i < fields.integer / 2 && reply_read(reply, &field) && reply_read(reply, &value); i++) {
        const struct iovec word = {.iov_base = (void *)(uintptr_t)field.text, .iov_len = field.len};
        if (arg_is(word, "name")) {
            *name = value;
        } else if (arg_is(word, "ip")) {
            snprintf(address->host, sizeof address->host, "%.*s", (int)value.len, value.text);
        } else if (arg_is(word, "port")) {
            address->port = (unsigned)strtoul(value.text, NULL, 10);
        }
    }
    return true;
}

static bool ask_sentinel(struct topology *t, struct source *s, const char *wanted)
{
    static const char *const masters[] = {"SENTINEL", "MASTERS", NULL};
    struct reply_cursor reply;
    struct reply_item name = {.text = ""};
    struct address address = {0};
    char names[NAMES_BYTES] = "";
    bool ok = source_ask_array(s, masters, &reply);
    while (ok && take_monitored(&reply, &name, &address)) {
        const size_t len = strlen(names);
        snprintf(names + len, sizeof names - len, "%s%.*s", len > 0 ? ", " : "", (int)name.len, name.text);
        if (wanted == NULL || (strlen(wanted) == name.len && memcmp(wanted, name.text, name.len) == 0)) {
            ok = add_server(t, s, &address);
        }
    }
    return ok && (t->n == 1 || source_fail(s, "this is a Sentinel. Give --from-primary and one of its names: %s",
                                           names[0] != '\0' ? names : "it has none"));
}

/* --- Redis Cluster ------------------------------------------------------------------------------------------------ */

/* Parses an address like "10.0.0.1:6379@16379,name". A node that has met no other one does not know its own host. */
static bool take_node_address(char *text, const struct source_access *given, struct address *address)
{
    char *name = strchr(text, ',');
    text[strcspn(text, "@,")] = '\0';
    char *colon = strrchr(text, ':');
    if (colon == NULL) {
        return false;
    }
    *colon = '\0';
    name = name != NULL ? name + 1 : colon;
    name[strcspn(name, ",")] = '\0';
    /* With TLS, prefer the announced name, which the certificate is for. */
    const char *host = given->uses_tls && name[0] != '\0' ? name : text[0] != '\0' ? text : given->address.host;
    snprintf(address->host, sizeof address->host, "%s", host);
    address->port = (unsigned)strtoul(colon + 1, NULL, 10);
    return true;
}

/* Assigns the slots in `word` to the last server, and returns their number. A word is like "5" or "0-5460", or
 * "[77->-ID]" for a slot that is being migrated. */
static unsigned take_slots(struct topology *t, const char *word)
{
    unsigned first, last;
    const int found = sscanf(word, "%5u-%5u", &first, &last);
    t->is_moving = t->is_moving || word[0] == '[';
    last = found == 2 ? last : found == 1 ? first : 0;
    if (found < 1 || first > last || last >= KEY_SLOTS) {
        return 0;
    }
    for (unsigned slot = first; slot <= last; slot++) {
        t->owners[slot] = (uint16_t)(t->n - 1);
    }
    return last - first + 1;
}

/* Parses a line of CLUSTER NODES: id, address, flags, five more fields, and the slots. */
static bool take_node(struct topology *t, struct source *s, char *line, unsigned *slots)
{
    char *fields[8];
    struct address address;
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        if ((fields[i] = strsep(&line, " ")) == NULL) {
            return source_fail(s, "the reply to CLUSTER NODES can't be read");
        }
    }
    const bool is_gone = strstr(fields[2], "fail") != NULL || strstr(fields[2], "noaddr") != NULL;
    if (strstr(fields[2], "master") == NULL || (is_gone && line == NULL)) {
        return true;
    }
    if (!take_node_address(fields[1], s->access, &address)) {
        return source_fail(s, "the reply to CLUSTER NODES can't be read");
    }
    /* For the node itself, use the given address, which is known to work, even through a tunnel. */
    const bool ok = add_server(t, s, strstr(fields[2], "myself") != NULL ? &s->access->address : &address);
    while (ok && line != NULL) {
        *slots += take_slots(t, strsep(&line, " "));
    }
    return ok;
}

static int compare_lines(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* Reads CLUSTER NODES. Its lines come in any order, so they are sorted by node id. */
static bool ask_cluster(struct topology *t, struct source *s)
{
    char *text = source_ask_text(s, "CLUSTER", "NODES"), *lines[SERVERS_MAX];
    unsigned n = 0, slots = 0;
    bool ok = text != NULL;
    for (char *rest = text, *line; n < SERVERS_MAX && (line = strsep(&rest, "\r\n")) != NULL;) {
        lines[n] = line;
        n += line[0] != '\0';
    }
    qsort(lines, n, sizeof lines[0], compare_lines);
    for (unsigned i = 0; ok && i < n; i++) {
        ok = take_node(t, s, lines[i], &slots);
    }
    free(text);
    if (slots < KEY_SLOTS) {
        t->part = "the server is one node of a Redis Cluster in which some slots have no primary";
    }
    return ok && (t->n > 0 || source_fail(s, "the Redis Cluster has no primary"));
}

/* --- Interface ---------------------------------------------------------------------------------------------------- */

/* Connects to the given server. On failure, retries as for a Sentinel, which may have another password, or none. */
static bool open_first(struct source *s, struct source_access *access, unsigned timeout_ms, char *error)
{
    if (source_open(s, access, timeout_ms)) {
        return true;
    }
    memcpy(error, s->error, SOURCE_ERROR_MAX);
    const char *own = getenv(TOPOLOGY_SENTINEL_PASSWORD_VARIABLE);
    if (access->password == NULL && own == NULL) {
        return false;
    }
    access->user = NULL;
    access->password = own;
    source_close(s);
    return source_open(s, access, timeout_ms) && s->kind == SOURCE_SENTINEL;
}

bool topology_find(struct topology *t, const struct topology_query *query, char error[SOURCE_ERROR_MAX])
{
    struct source_access access = query->access;
    struct source s;
    *t = (struct topology){0};
    bool ok = open_first(&s, &access, query->timeout_ms, error);
    if (ok) {
        ok = s.kind == SOURCE_SENTINEL ? ask_sentinel(t, &s, query->primary)
             : query->primary != NULL  ? source_fail(&s, "--from-primary is for a Sentinel, and this is none")
             : s.kind == SOURCE_CLUSTER_NODE && !query->is_for_a_part ? ask_cluster(t, &s)
                                                                      : add_server(t, &s, &access.address);
        memcpy(error, s.error, SOURCE_ERROR_MAX);
    }
    source_close(&s);
    return ok;
}

void topology_fini(struct topology *t)
{
    free(t->servers);
}

bool topology_has_same_servers(const struct topology *a, const struct topology *b)
{
    bool same = a->n == b->n;
    for (unsigned i = 0; same && i < a->n; i++) {
        same = address_equal(&a->servers[i], &b->servers[i]);
    }
    return same;
}

unsigned topology_owner(const struct topology *t, struct iovec name)
{
    return t->n > 1 ? t->owners[key_slot(name.iov_base, name.iov_len)] : 0;
}
