#include "cmd/lockstepd/session/groups/parts.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/is_write.h"
#include "cmd/lockstepd/executor/reads/read_token.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/session/scatter_gather/scatter_gather.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/forward/remote.h"
#include "cmd/lockstepd/session/shards/forward/misrouted.h"
#include "cmd/lockstepd/session/shards/redirect.h"
#include "cmd/lockstepd/session/submit.h"
#include "cmd/lockstepd/session/watch.h"
#include "consensus/plant.h"

static uint64_t backlog_cb(const struct exec_session *exec)
{
    const struct session *s = ((const struct session_part *)exec)->session;

    return s->conn != NULL ? conn_backlog(s->conn) + (s->routing != NULL ? router_queue_backlog(&s->routing->queue) : 0)
                           : 0;
}

static const char *check_again_cb(struct exec_session *exec, const struct store_request *request,
                                  struct exec_user *user)
{
    const struct session *s = ((struct session_part *)exec)->session;

    if (s->wait != NULL && !wait_is_permitted(s->wait)) {
        return ERROR_RULES_CHANGED;
    }
    return permissions_check_waited(s->owner->permissions, request, user);
}

static bool find_shard_cb(struct exec_session *exec, unsigned slot, char error[EXEC_MOVED_BYTES])
{
    const struct session_part *part = (struct session_part *)exec;
    const struct shards *shards = part->session->owner->shards;

    if (exec->declines_later) { /* a decline needs no address. If this shard is the owner, this replica lags */
        return shards_owner(shards_of(shards, part->group), slot, NULL) != shards_own(shards);
    }
    return !misrouted_keep(part) && redirect_find_shard(part->session, part->group, slot, error);
}

static bool misses_group_cb(const struct exec_session *exec, const struct store_request *request)
{
    return scatter_gather_misses_group(((const struct session_part *)exec)->session, request);
}

static void report_cb(const struct exec_session *exec, struct iovec report)
{
    const struct session *s = ((const struct session_part *)exec)->session;

    if (s->remote != NULL) {
        remote_report(s->remote, report);
    }
}

static const struct exec_owner owner = {
    .check_again = check_again_cb, .find_shard = find_shard_cb, .misses_group = misses_group_cb, .report = report_cb};

/* WATCH has noted a revision. If a later read returned older data, EXEC would not notice the change in between. */
static enum exec_read_mode as_new_as_watched(const struct session *s, enum exec_read_mode mode)
{
    return mode == EXEC_STALE && watch_group(s) != NULL ? EXEC_SESSION : mode;
}

void parts_update(struct session *s)
{
    for (struct session_part *part = &s->first; part != NULL; part = part->next) {
        part->exec.database = s->settings.database;
        part->exec.mode = part->is_unnamed ? EXEC_LINEARIZABLE : as_new_as_watched(s, s->read_mode);
        part->exec.stale_max_us = part->is_unnamed ? 0 : s->stale_max_us;
        part->exec.user = s->first.exec.user;
        part->exec.answered = s->first.exec.answered;
        part->exec.wants_all_shards = s->first.exec.wants_all_shards;
    }
}

static void part_init(struct session_part *part, struct session *s, struct group *group)
{
    *part = (struct session_part){.session = s, .group = group, .executor = group_executor(group)};
    exec_session_init(part->executor, &part->exec);
    part->exec.owner = &owner;
    part->exec.backlog = backlog_cb;
}

void parts_init(struct session *s)
{
    part_init(&s->first, s, s->owner->first_group);
    s->at = &s->first;
    parts_update(s);
}

struct session_part *parts_get(struct session *s, struct group *group)
{
    struct session_part *part = &s->first;

    while (part->group != group && part->next != NULL) {
        part = part->next;
    }
    if (part->group == group) {
        return part;
    }
    struct session_part *new = malloc(sizeof *new);
    if (new != NULL) {
        part_init(new, s, group);
        part->next = new;
        parts_update(s);
    }
    return new;
}

void parts_hang_up(struct session *s)
{
    s->input_ended = true;
    for (struct session_part *part = &s->first; part != NULL; part = part->next) {
        exec_session_hang_up(part->executor, &part->exec);
    }
}

void parts_detach(struct session *s)
{
    for (struct session_part *part = &s->first; part != NULL; part = part->next) {
        exec_session_detach(part->executor, &part->exec);
    }
}

void parts_free(struct session *s)
{
    while (s->first.next != NULL) {
        struct session_part *part = s->first.next;
        s->first.next = part->next;
        free(part);
    }
}

/* --- Read modes --------------------------------------------------------------------------------------------------- */

/* Finds the token's revision for a group. Returns false if the token does not name the group. */
static bool token_find(struct iovec token, const struct group *group, uint64_t *revision)
{
    struct read_token_part part;

    while (read_token_next(&token, &part)) {
        if (PLANT(PLANT_TOKEN_WITHOUT_UUID) || memcmp(part.uuid, group_uuid(group), sizeof part.uuid) == 0) {
            *revision = part.revision;
            return true;
        }
    }
    return false;
}

static unsigned token_count(struct iovec token)
{
    struct read_token_part part;
    unsigned n = 0;

    while (read_token_next(&token, &part)) {
        n++;
    }
    return n;
}

static void note_token_revision(struct session_part *part, uint64_t revision)
{
    part->presented = revision > part->presented ? revision : part->presented;
    exec_session_saw(&part->exec, revision);
}

/* Records the token's revisions, and returns false if memory runs out. If the token names a group that this node does
 * not know, a group that it does not name may have replaced that one. So reads in unnamed groups stay linearizable, and
 * miss nothing. */
static bool take_token(struct session *s, struct iovec token)
{
    struct node *node = s->owner->node;
    const unsigned n = node_groups(node);
    unsigned unknown = token_count(token);

    for (unsigned i = 0; i < n; i++) {
        struct session_part *part = parts_get(s, node_group(node, i));
        uint64_t revision;
        if (part == NULL) {
            return false;
        }
        if (token_find(token, part->group, &revision)) {
            note_token_revision(part, merge_group_is_foreign(node, part->group) ? 0 : revision);
            unknown--;
        }
    }
    for (struct session_part *part = &s->first; part != NULL && unknown > 0; part = part->next) {
        uint64_t revision;
        part->is_unnamed = !token_find(token, part->group, &revision);
    }
    return true;
}

/* True if this node's replicas have applied every revision that the client has seen at other nodes. */
static bool replicas_have_token_revisions(struct session *s)
{
    bool all = true;

    for (struct session_part *part = &s->first; part != NULL; part = part->next) {
        if (part->presented != 0 && part->presented <= store_revision(group_store(part->group))) {
            part->presented = 0;
        }
        all = all && part->presented == 0;
    }
    return all;
}

bool parts_adapt_read_mode(struct session *s, const struct store_command *command, const struct iovec *argv,
                           unsigned argc)
{
    static const struct read_mode linearizable = {.mode = EXEC_LINEARIZABLE};
    const struct prefix_modes *modes = &s->owner->config->prefix_modes;
    const struct read_mode own = {.mode = as_new_as_watched(s, s->read_mode), .stale_max_us = s->stale_max_us};
    const struct read_mode *mode = &own;

    if (exec_is_write(command) || s->at->is_unnamed) {
        return false;
    }
    if (modes->n > 0 && !s->settings.read_mode_is_chosen) {
        mode = prefix_modes_find(modes, command, argv, argc, &own);
    }
    if (as_new_as_watched(s, mode->mode) == EXEC_SESSION && !replicas_have_token_revisions(s)) {
        mode = &linearizable;
    }
    if (mode != &own) {
        s->at->exec.mode = as_new_as_watched(s, mode->mode);
        s->at->exec.stale_max_us = mode->stale_max_us;
    }
    return mode != &own;
}

bool parts_set_read_mode(struct session *s, const struct read_mode *mode)
{
    s->read_mode = mode->mode;
    s->stale_max_us = mode->stale_max_us;
    for (struct session_part *part = &s->first; part != NULL; part = part->next) {
        part->is_unnamed = false;
    }
    note_token_revision(&s->first, mode->revision);
    const bool ok = mode->token.iov_len == 0 || take_token(s, mode->token);
    parts_update(s);
    return ok;
}
