#include "cmd/lockstepd/control/prefixes/assignment.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/control/prefixes/prefix_copy.h"
#include "store/arg.h"
#include "store/reply_record.h"

/*   TAKING -- OK --> FREEZING -- a revision --> GIVING -- OK --> DONE
 *      |                |                         |                ^
 *      |                |                         +-- refused --> REOPENING
 *      +-- refused -----+-- refused -----------------------------> DONE
 *
 * With shards, SPREADING comes before GIVING: it waits until they have frozen the prefix, or leads to REOPENING.
 * In a conversion, HELD comes right before GIVING, and lasts until assignment_resume; assignment_release leads to
 * REOPENING. ASKING, of a giving to nobody, leads straight to DONE. TAKING comes only if the prefix belongs to a group
 * that the cluster does not have. If the prefix is to stay in the group that takes it back, nothing follows. */
enum giving_state { ASKING, TAKING, FREEZING, SPREADING, HELD, GIVING, REOPENING, DONE };

struct assignment {
    struct group *from;
    struct shards *shards;
    enum giving_state state;
    char prefix[STORE_PREFIX_BYTES_MAX];
    size_t prefix_len;
    char to[STORE_PREFIX_GROUP_BYTES_MAX + 1];
    char lost[STORE_PREFIX_GROUP_BYTES_MAX + 1];   /* the group that the cluster does not have */
    char target[STORE_PREFIX_GROUP_BYTES_MAX + 1]; /* the target of a conversion; empty if there is none */
    char until[24];                                /* when the freeze expires */
    char revision[24];                             /* the revision of the freeze */
    char floor[24], token[24];                     /* the secondary shards' highest revision and token, or empty */
    char error[ASSIGNMENT_ERROR_MAX];
    bool released;
};

static void end(struct assignment *g)
{
    g->state = DONE;
    if (g->released) {
        free(g);
    }
}

static void changed_cb(void *ctx, const struct reply_element *reply);

static bool change(struct assignment *g, const char *action, const char *argument)
{
    const struct iovec argv[] = {arg_of(STORE_PREFIX_COMMAND),
                                 arg_of(action),
                                 {g->prefix, g->prefix_len},
                                 arg_of(argument),
                                 arg_of(g->state == FREEZING ? g->target : g->to),
                                 arg_of(g->floor),
                                 arg_of(g->token)};
    const bool names_group = g->state == GIVING || (g->state == FREEZING && g->target[0] != '\0');
    const unsigned argc = g->state == ASKING ? 3 : !names_group ? 4 : g->floor[0] == '\0' ? 5 : 7;

    return executor_change_prefixes(group_executor(g->from), argv, argc, changed_cb, g);
}

static void note_error(struct assignment *g, struct iovec text)
{
    (void)snprintf(g->error, sizeof g->error, "%.*s", (int)text.iov_len, (const char *)text.iov_base);
}

static void go_on(struct assignment *g, enum giving_state state, const char *action, const char *argument)
{
    g->state = state;
    if (!change(g, action, argument)) {
        note_error(g, arg_of(ERROR_STOPPING));
        end(g);
    }
}

static void frozen_everywhere(struct assignment *g)
{
    if (g->target[0] == '\0') {
        go_on(g, GIVING, "give", g->revision);
    } else if (g->released) {
        go_on(g, REOPENING, "reopen", g->revision);
    } else {
        g->state = HELD;
        executor_schedule(group_executor(g->from));
    }
}

static void spread_cb(void *ctx, const char *error, uint64_t revision, uint64_t token)
{
    struct assignment *g = ctx;

    assert(g->state == SPREADING);
    if (error != NULL) {
        note_error(g, arg_of(error));
        go_on(g, REOPENING, "reopen", g->revision);
        return;
    }
    (void)snprintf(g->floor, sizeof g->floor, "%" PRIu64, revision);
    (void)snprintf(g->token, sizeof g->token, "%" PRIu64, token);
    frozen_everywhere(g);
}

static void changed_cb(void *ctx, const struct reply_element *reply)
{
    struct assignment *g = ctx;
    const bool refused = reply->kind == REPLY_ERROR;

    assert(g->state != DONE);
    if (refused && g->state != REOPENING) {
        note_error(g, reply->text);
    }
    if (g->state == TAKING && !refused && strcmp(g->to, group_name(g->from)) != 0) {
        go_on(g, FREEZING, "freeze", g->until);
    } else if (g->state == FREEZING && !refused) {
        (void)snprintf(g->revision, sizeof g->revision, "%" PRId64, reply->integer);
        if (g->shards != NULL && store_is_sharded(group_store(g->from))) {
            g->state = SPREADING;
            prefix_copy_await(g->shards, (uint64_t)reply->integer, spread_cb, g);
        } else {
            frozen_everywhere(g);
        }
    } else if (g->state == GIVING && refused) {
        go_on(g, REOPENING, "reopen", g->revision);
    } else {
        end(g);
    }
}

static struct assignment *giving_new(struct group *from, struct shards *shards, struct iovec prefix, const char *to,
                                     uint32_t freeze_ms)
{
    struct assignment *g = calloc(1, sizeof *g);

    assert(prefix.iov_len <= STORE_PREFIX_BYTES_MAX);
    if (g == NULL) {
        return NULL;
    }
    g->from = from;
    g->shards = shards;
    g->prefix_len = prefix.iov_len;
    memcpy(g->prefix, prefix.iov_base, prefix.iov_len);
    (void)snprintf(g->to, sizeof g->to, "%s", to);
    (void)snprintf(g->until, sizeof g->until, "%" PRIu64, replica_cluster_time(group_replica(from)) + freeze_ms);
    return g;
}

struct assignment *assignment_start(struct group *from, struct shards *shards, const struct store_prefix *row,
                                    const char *to, uint32_t freeze_ms)
{
    const bool is_lost = row->group.iov_len > 0;
    struct assignment *g = giving_new(from, shards, row->prefix, to, freeze_ms);

    if (g == NULL) {
        return NULL;
    }
    (void)snprintf(g->lost, sizeof g->lost, "%.*s", (int)row->group.iov_len, (const char *)row->group.iov_base);
    g->state = to[0] == '\0' ? ASKING : is_lost ? TAKING : FREEZING;
    if (!change(g, to[0] == '\0' ? "empty" : is_lost ? "take" : "freeze", is_lost ? g->lost : g->until)) {
        free(g);
        return NULL;
    }
    return g;
}

struct assignment *assignment_start_held(struct group *from, struct shards *shards, const struct store_prefix *row,
                                         const char *to, uint32_t freeze_ms)
{
    struct assignment *g = giving_new(from, shards, row->prefix, to, freeze_ms);

    if (g == NULL) {
        return NULL;
    }
    (void)snprintf(g->target, sizeof g->target, "%.*s", (int)row->group.iov_len, (const char *)row->group.iov_base);
    g->state = FREEZING;
    if (!change(g, "freeze", g->until)) {
        free(g);
        return NULL;
    }
    return g;
}

bool assignment_is_held(const struct assignment *g)
{
    return g->state == HELD;
}

void assignment_resume(struct assignment *g)
{
    assert(g->state == HELD);
    go_on(g, GIVING, "give", g->revision);
}

bool assignment_is_done(const struct assignment *g, const char **error)
{
    *error = g->error;
    return g->state == DONE;
}

void assignment_release(struct assignment *g)
{
    g->released = true;
    if (g->state == DONE) {
        free(g);
    } else if (g->state == HELD) {
        go_on(g, REOPENING, "reopen", g->revision);
    }
}
