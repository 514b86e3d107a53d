#include "cmd/sync/lockstep/link.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#define ANSWER_BYTES_MAX ((size_t)1024 * 1024 * 1024)
#define SHOWN_BYTES_MAX 400u
#define ABORTED "EXECABORT Transaction discarded because of: "

/* The errors that may be transient, and the advice to add to their text. */
static const struct {
    const char *code, *advice;
    bool blames_node; /* another node may do better */
} PASSING[] = {
    {"TRYAGAIN", "", true},
    {"SKIPPED", "", true},
    {"UNKNOWN", "", true},
    {"CLUSTERDOWN", "", true},
    {"LOADING", "", true},
    {"BUSY", "", false},
    {"FENCED", " (the lease has ended)", false},
    {"OOM", " Waiting for memory: raise maxmemory, or set a maxmemory-policy that evicts", false},
    {"NOSPACE", ". Waiting for free disk space", false},
};

static atomic_uint first_seed;

static void blame_node(const struct link *link)
{
    const struct seeds *seeds = link->seeds;

    for (unsigned i = 0; i < seeds->n; i++) {
        if (address_equal(&seeds->at[i], &link->address)) {
            first_seed = i + 1;
        }
    }
}

static enum sync_status open_at(struct link *link, struct sync *sync, const struct seeds *seeds)
{
    const struct sync_settings *settings = sync->settings;
    const unsigned first = first_seed;
    char error[CONNECTION_ERROR_MAX] = "no address";

    *link = (struct link){.sync = sync, .seeds = seeds};
    for (unsigned i = 0; i < seeds->n; i++) {
        link->address = seeds->at[(first + i) % seeds->n];
        link->connection = connection_open(&link->address, settings->timeout_ms, true, error);
        if (link->connection != NULL) {
            connection_limit(link->connection, settings->timeout_ms, ANSWER_BYTES_MAX);
            return SYNC_OK;
        }
        blame_node(link);
        if (strstr(error, "WRONGPASS") != NULL) {
            return sync_fail(sync, SYNC_STOP, "Lockstep at %s:%u: %s", link->address.host, link->address.port, error);
        }
    }
    return sync_fail(sync, SYNC_AGAIN, "no node of --addr answers; %s:%u: %s", link->address.host, link->address.port,
                     error);
}

enum sync_status link_open(struct link *link, struct sync *sync)
{
    return open_at(link, sync, &sync->settings->seeds);
}

enum sync_status link_open_linearizable(struct link *link, struct sync *sync, const struct seeds *seeds)
{
    const enum sync_status status = open_at(link, sync, seeds);
    struct reply_item reply;

    return status == SYNC_OK ? link_call(link, 2, (const char *[]){"READMODE", "linearizable"}, NULL, &reply) : status;
}

void link_close(struct link *link)
{
    connection_close(link->connection);
    link->connection = NULL;
}

enum sync_status link_read(struct link *link, struct reply_item *reply)
{

    *reply = (struct reply_item){0};
    if (!connection_read(link->connection, &link->inside)) {
        return link_broken(link);
    }
    if (!reply_read(&link->inside, reply)) {
        return link_broken(link);
    }
    return reply_is_error(reply) ? link_refused(link, reply) : SYNC_OK;
}

enum sync_status link_call(struct link *link, int argc, const char *const *argv, const size_t *lens,
                           struct reply_item *reply)
{
    *reply = (struct reply_item){0};
    return connection_send(link->connection, argc, argv, lens) ? link_read(link, reply) : link_broken(link);
}

char *link_pattern(struct iovec prefix)
{
    const char *bytes = prefix.iov_base;
    char *pattern = allocated(malloc(2 * prefix.iov_len + 2)), *to = pattern;

    for (size_t i = 0; i < prefix.iov_len; i++) {
        if (strchr("*?[]\\", bytes[i]) != NULL) {
            *to++ = '\\';
        }
        *to++ = bytes[i];
    }
    memcpy(to, "*", 2);
    return pattern;
}

enum sync_status link_scan(struct link *link, struct iovec prefix, const char *count, char cursor[LINK_CURSOR_BYTES],
                           struct batch *keys)
{
    char *pattern = link_pattern(prefix);
    struct reply_item item;
    const enum sync_status status =
        link_call(link, 6, (const char *[]){"SCAN", cursor, "MATCH", pattern, "COUNT", count}, NULL, &item);

    free(pattern);
    if (status != SYNC_OK) {
        return status;
    }
    if (!reply_read(&link->inside, &item) || item.type != '$' || item.len >= LINK_CURSOR_BYTES) {
        return sync_fail(link->sync, SYNC_STOP, "the reply to SCAN has no cursor: is --addr a node of Lockstep?");
    }
    (void)snprintf(cursor, LINK_CURSOR_BYTES, "%.*s", (int)item.len, item.text);
    while (reply_read(&link->inside, &item)) {
        if (item.type == '$') {
            batch_add(keys, &(struct change){.key = {(void *)(uintptr_t)item.text, item.len}});
        }
    }
    return SYNC_OK;
}

enum sync_status link_refused(struct link *link, const struct reply_item *error)
{
    struct reply_item cause = *error;
    enum sync_status status = SYNC_STOP;
    const char *advice = "";

    if (cause.len > strlen(ABORTED) && memcmp(cause.text, ABORTED, strlen(ABORTED)) == 0) {
        cause.text += strlen(ABORTED);
        cause.len -= strlen(ABORTED);
    }
    for (size_t i = 0; i < sizeof PASSING / sizeof *PASSING; i++) {
        if (reply_has_code(&cause, PASSING[i].code)) {
            status = SYNC_AGAIN;
            advice = PASSING[i].advice;
            if (PASSING[i].blames_node) {
                blame_node(link);
            }
        }
    }
    if (reply_has_code(&cause, "NOAUTH")) {
        advice = " Set " CONNECTION_PASSWORD_VARIABLE ", and " CONNECTION_USER_VARIABLE " for a user of its own";
    } else if (reply_has_code(&cause, "NOPERM")) {
        advice = "; --check shows the permissions that are missing";
    } else if (reply_has_code(&cause, "INUSE")) {
        advice = "; a ledger has a key of a template: choose another prefix";
    } else if (memmem(cause.text, cause.len, "max-entry-size", 14) != NULL) {
        advice = "; raise it on all nodes, or allow this user +config|get, so that batches are made to fit";
    } else if (reply_has_code(&cause, "MOVED")) {
        advice = "; give --addr the port of the nodes, not their redirect-port";
    }
    return sync_fail(link->sync, status, "Lockstep at %s:%u: %.*s%s", link->address.host, link->address.port,
                     (int)(cause.len < SHOWN_BYTES_MAX ? cause.len : SHOWN_BYTES_MAX), cause.text, advice);
}

enum sync_status link_broken(struct link *link)
{
    blame_node(link);
    return sync_fail(link->sync, SYNC_AGAIN, "Lockstep at %s:%u: %s", link->address.host, link->address.port,
                     connection_error(link->connection));
}
