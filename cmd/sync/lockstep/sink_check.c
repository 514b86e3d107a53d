#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/client/request.h"
#include "cmd/sync/lockstep/sink.h"
#include "cmd/sync/mapping.h"
#include "cmd/sync/text.h"

#define PROBE_ARGS_MAX 7
#define KEY "" /* in a probe, this stands for a key of a template */

#define ALL_FORMS (1u << FORM_INVALIDATE | 1u << FORM_HASH | 1u << FORM_JSON)

/* The commands of the sink and the lease. They are only queued, which is when permissions are checked. */
static const struct {
    unsigned forms;
    const char *words[PROBE_ARGS_MAX];
} PROBES[] = {
    {ALL_FORMS, {"lock", KEY, "PX", "1"}},
    {ALL_FORMS, {"check", "XX", KEY}},
    {ALL_FORMS, {"pexpire", KEY, "1"}},
    {ALL_FORMS, {"delex", KEY}},
    {ALL_FORMS, {"readmode", "linearizable"}},
    {ALL_FORMS, {"exists", KEY}},
    {ALL_FORMS, {"del", KEY}},
    {ALL_FORMS, {"get", KEY}},
    {ALL_FORMS, {"set", KEY, "0"}},
    {ALL_FORMS, {"scan", "0"}},
    {ALL_FORMS, {"cancelfills"}},
    {1u << FORM_HASH | 1u << FORM_JSON, {"expire", KEY, "1"}},
    {1u << FORM_HASH, {"type", KEY}},
    {1u << FORM_HASH, {"hset", KEY, "f", "0"}},
    {1u << FORM_HASH, {"hsetex", KEY, "FIELDS", "1", "f", "0"}},
    {1u << FORM_HASH, {"hdel", KEY, "f"}},
};
#define N_PROBES (sizeof PROBES / sizeof *PROBES)

bool sink_is_unsupported(const struct reply_item *reply)
{
    return reply_has_code(reply, "ERR") && (memmem(reply->text, reply->len, "unknown command", 15) != NULL ||
                                            memmem(reply->text, reply->len, "lockstep upgrade", 16) != NULL);
}

enum sync_status sink_refuse_spread(struct sync *sync)
{
    return sync_fail(
        sync, SYNC_STOP,
        "rows are written in one transaction with %s, but the keys are in several shards or groups: give "
        "--state and all templates one hash tag, as in --state '{c}lockstep-sync:' and '{{c}}user:{id}', or with "
        "regions prefixes of one group that is no merge group; or use --as invalidate",
        sync->position_key);
}

/* Returns a key of template `i` that ends with `last` (free), or NULL with the reason in sync->error. */
static char *sample_key(struct sync *sync, unsigned i, char last)
{
    struct mapping *mapping = mapping_new(sync, &sync->settings->maps[i]);
    char *key = NULL;

    if (mapping != NULL) {
        key = allocated(asprintf(&key, "%s%c", mapping_prefix(mapping), last) < 0 ? NULL : key);
    }
    mapping_free(mapping);
    return key;
}

/* The hash tag, or else the whole key. */
static struct iovec hashed_part(const char *key)
{
    char *open = strchr(key, '{');
    const char *close = open != NULL ? strchr(open, '}') : NULL;

    return close != NULL && close > open + 1 ? (struct iovec){open + 1, (size_t)(close - open - 1)} : request_arg(key);
}

/* Finds out whether the cluster has shards. If INFO is denied, it counts as having one, which only costs time. */
static enum sync_status find_shards(struct link *link, bool *has_shards)
{
    static const char field[] = "\nshards:";
    struct reply_item reply;
    const enum sync_status status = link_call(link, 2, (const char *[]){"INFO", "cluster"}, NULL, &reply);
    const char *found = status == SYNC_OK ? memmem(reply.text, reply.len, field, sizeof field - 1) : NULL;

    *has_shards = found != NULL && found[sizeof field - 1] != '0';
    return status == SYNC_AGAIN ? status : SYNC_OK;
}

/* Probes the layout with sample keys, because only administrators may list the shards and prefixes. */
enum sync_status sink_find_layout(struct link *link, bool *is_spread)
{
    struct sync *sync = link->sync;
    struct reply_item reply;
    enum sync_status status =
        link_call(link, 3, (const char *[]){"EXISTS", sync->lease_key, sync->position_key}, NULL, &reply);

    if (reply_has_code(&reply, "CROSSSLOT")) {
        return sync_fail(sync, SYNC_STOP,
                         "%s and %s are in different shards or groups: give --state a hash tag, as in "
                         "'lockstep-sync:{c}:'",
                         sync->lease_key, sync->position_key);
    }
    bool avoids_coordinator = false; /* an invalidation must not wait for the first shard, nor load it */
    if (status == SYNC_OK && sync->settings->form == FORM_INVALIDATE) {
        status = find_shards(link, &avoids_coordinator);
    }
    *is_spread = false;
    for (unsigned i = 0; i < 2 * sync->settings->n_maps && status == SYNC_OK && !*is_spread; i++) {
        char *key = sample_key(sync, i / 2, i % 2 == 0 ? '0' : '1');
        if (key == NULL) {
            return SYNC_STOP;
        }
        status = link_call(link, 3, (const char *[]){"EXISTS", sync->position_key, key}, NULL, &reply);
        *is_spread =
            reply_has_code(&reply, "CROSSSLOT") ||
            (status == SYNC_OK && avoids_coordinator && !text_equal(hashed_part(key), hashed_part(sync->position_key)));
        free(key);
    }
    if (*is_spread) {
        return sync->settings->form == FORM_INVALIDATE ? SYNC_OK : sink_refuse_spread(sync);
    }
    return status;
}

/* --- --check ------------------------------------------------------------------------------------------------------ */

struct findings {
    bool is_denied, is_old, keeps_fills;
};

static enum sync_status probe(struct link *link, const char *key, struct findings *found)
{
    for (size_t i = 0; i < N_PROBES; i++) {
        const char *words[PROBE_ARGS_MAX];
        struct reply_item reply;
        int n = 0;
        if ((PROBES[i].forms & 1u << link->sync->settings->form) == 0) {
            continue;
        }
        for (; PROBES[i].words[n] != NULL; n++) {
            words[n] = PROBES[i].words[n][0] == '\0' ? key : PROBES[i].words[n];
        }
        const enum sync_status status = link_call(link, n, words, NULL, &reply);
        if (status != SYNC_OK && !reply_is_error(&reply)) {
            return status;
        }
        found->is_denied = found->is_denied || reply_has_code(&reply, "NOPERM");
        if (sink_is_unsupported(&reply)) {
            *(n == 1 ? &found->keeps_fills : &found->is_old) = true;
        }
    }
    return SYNC_OK;
}

/* Probes the permissions for all commands. Leaves a transaction open, which ends unexecuted with the connection. */
static enum sync_status probe_all(struct link *link, struct findings *found)
{
    static const char *const FIRST[] = {"MULTI", "EXEC", "MULTI"};
    struct sync *sync = link->sync;
    struct reply_item reply;

    for (size_t i = 0; i < sizeof FIRST / sizeof *FIRST; i++) {
        const enum sync_status status = link_call(link, 1, &FIRST[i], NULL, &reply);
        if (status != SYNC_OK) {
            found->is_denied = reply_is_error(&reply) && memmem(reply.text, reply.len, "NOPERM", 6) != NULL;
            return found->is_denied ? SYNC_OK : status;
        }
    }
    enum sync_status status = probe(link, sync->position_key, found);
    for (unsigned i = 0; i < sync->settings->n_maps && status == SYNC_OK; i++) {
        char *key = sample_key(sync, i, '0');
        status = key != NULL ? probe(link, key, found) : SYNC_STOP;
        free(key);
    }
    return status;
}

static void print_pattern(const struct sync *sync, const char *prefix)
{
    char *pattern = link_pattern(request_arg(prefix));

    sync_print(sync, " '~%s'", pattern);
    free(pattern);
}

static enum sync_status print_permissions(struct sync *sync)
{
    sync_print(sync, "Lockstep: permissions are missing. As an administrator, run:\n  ACL SETUSER %s",
               connection_user());
    print_pattern(sync, sync->settings->state);
    for (unsigned i = 0; i < sync->settings->n_maps; i++) {
        struct mapping *mapping = mapping_new(sync, &sync->settings->maps[i]);
        if (mapping != NULL) {
            print_pattern(sync, mapping_prefix(mapping));
        }
        mapping_free(mapping);
    }
    sync_print(sync, " +multi +exec");
    for (size_t i = 0; i < N_PROBES; i++) {
        if ((PROBES[i].forms & 1u << sync->settings->form) != 0) {
            sync_print(sync, " +%s", PROBES[i].words[0]);
        }
    }
    sync_print(sync, "\n");
    return sync_fail(sync, SYNC_STOP, "the Lockstep user %s lacks permissions", connection_user());
}

enum sync_status sink_check(struct sync *sync)
{
    struct findings found = {0};
    struct link link;
    bool is_spread = false;
    enum sync_status status = link_open(&link, sync);

    status = status == SYNC_OK ? probe_all(&link, &found) : status;
    link_close(&link);
    if (status != SYNC_OK || found.is_denied) {
        return status != SYNC_OK ? status : print_permissions(sync);
    }
    if (found.is_old) {
        return sync_fail(sync, SYNC_STOP, "the cluster's feature level is too low: see `lockstep upgrade`");
    }
    status = link_open(&link, sync);
    status = status == SYNC_OK ? sink_find_layout(&link, &is_spread) : status;
    link_close(&link);
    if (status == SYNC_OK) {
        sync_print(sync, "Lockstep: the keys can be written, %s\n",
                   is_spread ? "one by one: they are in several shards or groups" : "each batch in one transaction");
    }
    if (status == SYNC_OK && found.keeps_fills) {
        sync_print(
            sync,
            "Lockstep: below feature level 8, a fill in progress may outlive a TRUNCATE: see `lockstep upgrade`\n");
    }
    return status;
}
