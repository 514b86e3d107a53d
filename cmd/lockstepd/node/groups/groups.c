#include "cmd/lockstepd/node/groups/groups.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/files/shard_uuid.h"
#include "cmd/lockstepd/node/groups/additions.h"
#include "cmd/lockstepd/node/groups/lost/failures.h"
#include "cmd/lockstepd/node/groups/group_list.h"
#include "cmd/lockstepd/node/groups/membership.h"
#include "cmd/lockstepd/node/groups/share.h"
#include "cmd/lockstepd/node/groups/lost/placeholder.h"
#include "cmd/lockstepd/node/groups/lost/successors.h"
#include "cmd/lockstepd/util/uuid.h"
#include "consensus/members/founding.h"
#include "consensus/members/replacement.h"
#include "store/address_space.h"
#include "store/merge.h"

/* A group as its node keeps it. */
struct group_slot {
    struct groups *owner;
    struct group *group;
    struct node_links *links;
    bool servers_changed;  /* the links are updated at the end of the loop iteration */
    uint8_t renewed[16];   /* the uuid of a group that began while the cluster ran (renewal.h) */
    uint8_t uuid[16];      /* of the damaged group for which `group` is a placeholder */
    char *placeholder_dir; /* the placeholder's folder, or NULL if the group is not damaged */
};

struct groups {
    struct groups_config config;
    struct group_slot places[GROUPS_MAX];
    struct restarts restarts;
    struct bootstrap_state founding;
    bool is_founded; /* no group is empty */
    bool is_twin;
    char founding_logged[BOOTSTRAP_TEXT_BYTES];
    struct share share;       /* the CPU share of groups in which this node has no vote */
    struct share merge_share; /* the CPU share of the merge groups among those */
    unsigned n;               /* the number of entries in `places` */
    unsigned witness;         /* where find_witness_cb began its last search */
    unsigned n_open;          /* groups that are not closed yet */
    bool ran;                 /* all groups were opened, and none ended the process at once */
    bool stopping;
    void (*closed)(void *ctx);
    void *closed_ctx;
};

/* --- What a group asks for ---------------------------------------------------------------------------------------- */

static bool send_cb(void *ctx, uint64_t peer, const struct iovec *pieces, unsigned n)
{
    const struct group_slot *place = ctx;

    return place->links != NULL && node_links_send(place->links, peer, pieces, n);
}

static uint64_t link_bytes_cb(void *ctx, uint64_t peer)
{
    const struct group_slot *place = ctx;

    return place->links != NULL ? node_links_bytes(place->links, peer) : 0;
}

static bool frame_cb(void *ctx, uint64_t peer, struct iovec frame)
{
    const struct group_slot *place = ctx;
    const struct groups_config *c = &place->owner->config;

    return c->frame(c->ctx, place->group, peer, frame);
}

static void linked_cb(void *ctx, uint64_t peer, bool connected)
{
    const struct group_slot *place = ctx;
    const struct groups_config *c = &place->owner->config;

    c->linked(c->ctx, place->group, peer, connected);
}

static void flush_links(struct groups *groups)
{
    for (unsigned i = 0; i < groups->n; i++) {
        if (groups->places[i].links != NULL) {
            node_links_flush(groups->places[i].links);
        }
    }
}

/* One group is about to be busy for a while, so send the queued frames of all groups. */
static void flush_cb(void *ctx)
{
    struct groups *groups = ((struct group_slot *)ctx)->owner;

    if (!groups->stopping) {
        flush_links(groups);
    }
}

static void changed_cb(void *ctx)
{
    const struct groups_config *c = &((struct group_slot *)ctx)->owner->config;

    c->changed(c->ctx);
}

/* This may be called inside a frame's callback, where links must not be closed. */
static void servers_changed_cb(void *ctx)
{
    ((struct group_slot *)ctx)->servers_changed = true;
    changed_cb(ctx);
}

static void settings_changed_cb(void *ctx)
{
    const struct group_slot *place = ctx;
    const struct groups_config *c = &place->owner->config;

    if (place == &place->owner->places[0]) {
        c->settings_changed(c->ctx);
    }
}

static const char *check_user_cb(void *ctx, uint64_t user, const struct store_queued *call)
{
    const struct groups_config *c = &((struct group_slot *)ctx)->owner->config;

    return c->check_user(c->ctx, user, call);
}

static enum executor_rules compare_user_cb(void *ctx, uint64_t user, uint16_t mark, uint64_t since_us)
{
    const struct groups_config *c = &((struct group_slot *)ctx)->owner->config;

    return c->compare_user(c->ctx, user, mark, since_us);
}

static enum executor_key_location find_key_cb(void *ctx, struct iovec key)
{
    const struct group_slot *place = ctx;
    const struct groups_config *c = &place->owner->config;

    return c->find_key(c->ctx, place->group, key);
}

/* --- Bootstrap ---------------------------------------------------------------------------------------------------- */

/* A damaged or retired replica had data, so it does not count as empty. */
static bool is_empty(const struct group_slot *place)
{
    return place->placeholder_dir == NULL && !group_is_retired(place->group) &&
           replica_is_empty(group_replica(place->group));
}

static void note_data(struct groups *groups)
{
    unsigned n_empty = 0;

    for (unsigned i = 0; i < groups->n; i++) {
        n_empty += is_empty(&groups->places[i]);
    }
    groups->founding.has_data = n_empty < groups->n;
    groups->is_founded = n_empty == 0;
}

static void follow_bootstrap(struct groups *groups)
{
    note_data(groups);
    for (unsigned i = 0; i < groups->n; i++) {
        const struct group_slot *place = &groups->places[i];
        if (is_empty(place)) {
            const struct bootstrap_links seen = node_links_bootstrap(place->links);
            const enum bootstrap_stage stage = bootstrap_stage(&groups->founding, &seen);
            replica_set_founding(group_replica(place->group), bootstrap_rule(stage));
        }
    }
}

enum bootstrap_stage groups_bootstrap_stage(struct groups *groups, char text[BOOTSTRAP_TEXT_BYTES])
{
    enum bootstrap_stage earliest = BOOTSTRAP_OVER;

    text[0] = '\0';
    for (unsigned i = 0; i < groups->n; i++) {
        if (is_empty(&groups->places[i])) {
            const struct bootstrap_links seen = node_links_bootstrap(groups->places[i].links);
            const enum bootstrap_stage stage = bootstrap_stage(&groups->founding, &seen);
            if (stage < earliest) {
                earliest = stage;
                bootstrap_explain(&groups->founding, &seen, text);
            }
        }
    }
    return earliest;
}

/* Log the bootstrap stage, if it is one that needs an operator. */
static void log_bootstrap(struct groups *groups)
{
    char text[BOOTSTRAP_TEXT_BYTES];
    const enum bootstrap_stage stage = groups_bootstrap_stage(groups, text);

    if (stage != BOOTSTRAP_LISTENING && stage < BOOTSTRAP_ELECTING && strcmp(text, groups->founding_logged) != 0) {
        log_write(groups->config.log, LOG_LEVEL_WARNING, 0, text);
        memcpy(groups->founding_logged, text, sizeof text);
    }
}

/* --- Opening ------------------------------------------------------------------------------------------------------ */

static void damaged_closed_cb(void *ctx)
{
    struct groups *groups = ctx;

    if (--groups->n_open == 0 && groups->closed != NULL) {
        groups->closed(groups->closed_ctx);
    }
}

/* Replace a damaged group by a placeholder, so that the other groups can serve. */
static enum start_error replace_damaged(struct group_slot *place, const struct group_config *gc)
{
    struct group *damaged = place->group;
    char text[512];

    memcpy(place->uuid, group_uuid(damaged), sizeof place->uuid);
    group_close(damaged, damaged_closed_cb, place->owner);
    (void)snprintf(
        text, sizeof text,
        "%s: this node starts without this group, and its clients get -CLUSTERDOWN for the group's keys. If "
        "the group has a leader, repair this copy: lockstep group repair %s %llu. Otherwise: lockstep region recover",
        gc->name, gc->name, (unsigned long long)gc->identity.id);
    log_write(place->owner->config.log, LOG_LEVEL_ERROR, 0, text);
    const enum start_error error = placeholder_open(gc, place->uuid, &place->placeholder_dir, &place->group);
    place->owner->n_open += place->group != NULL ? 1 : 0;
    return error;
}

static struct share *share_of(struct groups *groups, unsigned i)
{
    if (node_dir_groups(groups->config.dir) == 1) {
        return NULL;
    }
    return store_is_merge_group(node_dir_name(groups->config.dir, i)) ? &groups->merge_share : &groups->share;
}

static enum start_error open_group(struct groups *groups, unsigned i)
{
    const struct config *c = groups->config.config;
    struct group_slot *place = &groups->places[i];
    struct group_config gc = {.loop = groups->config.loop,
                              .share = share_of(groups, i),
                              .log = groups->config.log,
                              .name = node_dir_name(groups->config.dir, i),
                              .dir = node_dir_group(groups->config.dir, i),
                              .gives_up = node_dir_groups(groups->config.dir) > 1,
                              .identity = {.id = c->id,
                                           .cluster_name = c->cluster_name,
                                           .members = c->members,
                                           .n_members = c->n_members,
                                           .joined = i < c->n_joined ? c->joined[i].uuid : NULL,
                                           .shard_of = c->shard_of != NULL ? c->shard_cluster[i] : NULL,
                                           .salt = c->shard_salt},
                              .founding = REPLICA_ABSTAINS,
                              .bootstraps_implicitly = !c->wait_for_init,
                              .self = {.id = c->id, .port = config_client_port(c), .peer_port = c->peer_port},
                              .settings = groups->config.settings,
                              .hooks = {.ctx = place,
                                        .send = send_cb,
                                        .link_bytes = link_bytes_cb,
                                        .flush = flush_cb,
                                        .changed = changed_cb,
                                        .servers_changed = servers_changed_cb,
                                        .settings_changed = settings_changed_cb,
                                        .check_user = check_user_cb,
                                        .compare_user = compare_user_cb,
                                        .find_key = node_dir_groups(groups->config.dir) > 1 ? find_key_cb : NULL,
                                        .script_node = groups->config.script_node,
                                        .meter = groups->config.meter}};

    (void)snprintf(gc.self.host, sizeof gc.self.host, "%s", c->host);
    if (i > 0) {
        gc.identity.group = gc.name; /* the first group's uuid doesn't depend on its name */
    }
    unsigned copy;
    if (uuid_file_read(gc.dir, place->renewed, &copy)) {
        gc.identity.joined = place->renewed;
    }
    place->owner = groups;
    groups->n++;
    const enum start_error error = group_open(&gc, &place->group);
    groups->n_open += place->group != NULL ? 1 : 0;
    return error == START_CORRUPT && gc.gives_up ? replace_damaged(place, &gc) : error;
}

/* Find the links of the group for which a new connection is meant. */
static struct node_links *links_of_cb(void *ctx, const uint8_t uuid[16])
{
    struct groups *groups = ctx;

    for (unsigned i = 0; i < groups->n; i++) {
        if (memcmp(group_uuid(groups->places[i].group), uuid, 16) == 0) {
            return groups->places[i].links;
        }
    }
    return NULL;
}

/* The other node connects repeatedly, and may have met this node in only one of the groups. So each call starts the
 * search at another group. */
static struct group *find_witness_cb(void *ctx, const uint8_t uuid[16])
{
    struct groups *groups = ctx;

    groups->witness++;
    for (unsigned i = 0; i < groups->n; i++) {
        struct group *group = groups->places[(groups->witness + i) % groups->n].group;
        if (successor_is_recorded(group, uuid)) {
            return group;
        }
    }
    return NULL;
}

static bool has_met_cb(void *ctx, const struct known_node *node)
{
    struct groups *groups = ctx;
    bool met = false;

    for (unsigned i = 0; i < groups->n && !met; i++) {
        met = known_nodes_check(group_known_nodes(groups->places[i].group), node) == KNOWN_NODES_OK;
    }
    return met;
}

/* True if this node would know whether the group was lost. All groups but the lost one record a loss, so contact with
 * one of them is enough. If this node has only one group, the first group's settings show whether others exist. */
static bool would_know_cb(void *ctx, struct group *group)
{
    struct groups *groups = ctx;
    bool would = groups->n == 1 && !additions_exist(group);

    for (unsigned i = 0; i < groups->n && !would; i++) {
        struct group *other = groups->places[i].group;
        would = other != group && !group_is_retired(other) &&
                (group_is_current(other) || replica_is_loading(group_replica(other)));
    }
    return would;
}

static void twin_cb(void *ctx, const struct twin_witness *witness)
{
    struct groups *groups = ctx;
    char text[CONFIG_ERROR_MAX];

    if (groups->is_twin || groups->stopping) {
        return;
    }
    groups->is_twin = true;
    twin_mark(node_dir_group(groups->config.dir, 0), witness, text);
    log_write(groups->config.log, LOG_LEVEL_ERROR, 0, text);
    for (unsigned i = 0; i < groups->n; i++) {
        group_retire(groups->places[i].group);
    }
}

static void log_cb(void *ctx, int level, const char *text)
{
    struct group_slot *place = ctx;
    const char *name = group_name(place->group);
    char line[LOG_LINE_MAX];

    (void)snprintf(line, sizeof line, "%s%s%s", name, name[0] != '\0' ? ": " : "", text);
    log_write(place->owner->config.log, level, group_term(place->group), line);
}

static size_t query_cb(void *ctx, const void *frame, size_t len, const struct tls *tls, void *answer)
{
    const struct groups_config *config = &((struct group_slot *)ctx)->owner->config;

    return config->query(config->ctx, frame, len, tls, answer);
}

static enum start_error open_links(struct groups *groups, unsigned i)
{
    struct group_slot *place = &groups->places[i];
    const char *error = NULL;
    const struct node_links_config lc = {.loop = groups->config.loop,
                                         .config = groups->config.config,
                                         .group = place->group,
                                         .is_placeholder = place->placeholder_dir != NULL,
                                         .is_in_further_shard =
                                             shard_uuid_is_further(group_uuid(groups->places[0].group)),
                                         .restarts = &groups->restarts,
                                         .founding = &groups->founding,
                                         .shares_port = i > 0,
                                         .links_of = groups->n > 1 ? links_of_cb : NULL,
                                         .find_witness = groups->n > 1 ? find_witness_cb : NULL,
                                         .has_met = has_met_cb,
                                         .would_know = would_know_cb,
                                         .twin = twin_cb,
                                         .groups_ctx = groups,
                                         .ctx = place,
                                         .frame = frame_cb,
                                         .query = i == 0 ? query_cb : NULL,
                                         .first = groups->places[0].group,
                                         .linked = linked_cb,
                                         .log = log_cb};

    place->links = node_links_new(&lc, &error);
    if (error != NULL) {
        char text[256];
        (void)snprintf(text, sizeof text, "peer port %u: %s", groups->config.config->peer_port, error);
        log_cb(place, LOG_LEVEL_ERROR, text);
        return START_PORT;
    }
    return START_OK;
}

enum start_error groups_open(const struct groups_config *config, struct groups **out)
{
    struct groups *groups = calloc(1, sizeof *groups);
    enum start_error error = START_OK;
    const unsigned n = node_dir_groups(config->dir);

    *out = groups;
    if (groups == NULL) {
        return START_IO;
    }
    groups->config = *config;
    groups->merge_share.keeps_up = true;
    for (unsigned i = 0; i < n && error == START_OK; i++) {
        error = open_group(groups, i);
    }
    if (error == START_OK) {
        bootstrap_init(&groups->founding, config->config, !group_is_joined(groups->places[0].group),
                       uv_now(config->loop));
        note_data(groups);
    }
    for (unsigned i = 0; i < n && error == START_OK; i++) {
        error = open_links(groups, i);
    }
    return error;
}

/* --- Closing ------------------------------------------------------------------------------------------------------ */

/* After an orderly stop, which may follow work on the disk, the next start tries unreadable files again. A start after
 * a failure does not: otherwise two groups with such files would end the process alternately, for ever. */
static void try_unreadable_again(const struct groups *groups, unsigned i)
{
    struct failures failures;

    if (groups->ran && groups->places[i].placeholder_dir != NULL) {
        (void)failures_open(&failures, node_dir_group(groups->config.dir, i));
        if (failures_unreadable_s(&failures) >= FAILURES_UNREADABLE_S) {
            failures_try_once_more(&failures);
        }
        failures_close(&failures);
    }
}

void groups_stop(struct groups *groups)
{
    groups->stopping = true;
    for (unsigned i = 0; i < groups->n; i++) {
        try_unreadable_again(groups, i);
        if (groups->places[i].group != NULL) {
            group_stop(groups->places[i].group);
        }
    }
}

static void group_closed_cb(void *ctx)
{
    struct group_slot *place = ctx;
    struct groups *groups = place->owner;

    place->group = NULL;
    if (--groups->n_open == 0) {
        groups->closed(groups->closed_ctx);
    }
}

static void links_closed_cb(void *ctx)
{
    struct group_slot *place = ctx;

    if (place->group != NULL) {
        group_close(place->group, group_closed_cb, place);
    }
}

void groups_close(struct groups *groups, void (*closed)(void *ctx), void *ctx)
{
    groups->closed = closed;
    groups->closed_ctx = ctx;
    if (groups->n_open == 0) {
        closed(ctx);
        return;
    }
    for (unsigned i = groups->n; i-- > 0;) { /* the first group owns the port, so close it last */
        struct group_slot *place = &groups->places[i];
        if (place->links != NULL) {
            node_links_close(place->links, links_closed_cb, place);
        } else {
            links_closed_cb(place);
        }
    }
}

void groups_free(struct groups *groups)
{
    assert(groups->n_open == 0);
    for (unsigned i = 0; i < groups->n; i++) {
        if (groups->places[i].links != NULL) {
            node_links_free(groups->places[i].links);
        }
        free(groups->places[i].placeholder_dir);
    }
    free(groups);
}

/* --- Running ------------------------------------------------------------------------------------------------------ */

/* Call the function for the groups in which this node votes, then for the others. */
static void each_voting_first(struct groups *groups, void (*function)(struct group *group))
{
    for (unsigned i = 0; i < groups->n; i++) {
        if (replica_is_voter(group_replica(groups->places[i].group))) {
            function(groups->places[i].group);
        }
    }
    for (unsigned i = 0; i < groups->n; i++) {
        if (!replica_is_voter(group_replica(groups->places[i].group))) {
            function(groups->places[i].group);
        }
    }
}

/* Enough calls of store_give_back to keep up with what other groups add in a loop iteration. */
#define GIVE_BACK_STEPS 4u

/* Another group may take deleted memory at once, also while a long read keeps this store from being tidied. */
static void give_back(struct group *group)
{
    for (unsigned i = 0; i < GIVE_BACK_STEPS && executor_applying(group_executor(group)) == 0; i++) {
        store_give_back(group_store(group));
    }
}

void groups_iteration_end(struct groups *groups, uint64_t busy_us)
{
    share_renew(&groups->share, busy_us);
    share_renew(&groups->merge_share, busy_us);
    bootstrap_tick(&groups->founding, uv_now(groups->config.loop));
    if (!groups->is_founded) {
        follow_bootstrap(groups);
    }
    each_voting_first(groups, group_iteration_end);
    for (unsigned i = 0; i < groups->n; i++) {
        struct group_slot *place = &groups->places[i];
        const bool changed = place->servers_changed;
        place->servers_changed = false;
        node_links_update(place->links, changed);
    }
    /* Frames go before the replies to clients: those take a system call each, and no other node waits for them. */
    flush_links(groups);
    each_voting_first(groups, group_work);
    if (groups->n > 1) {
        each_voting_first(groups, give_back);
    }
}

static void replace_members(struct groups *groups)
{
    struct replacement_groups others = {.n = 0};

    static_assert(GROUPS_MAX <= sizeof others.list / sizeof others.list[0], "all groups fit");
    for (unsigned i = 1; i < groups->n; i++) {
        struct group *group = groups->places[i].group;
        if (groups->places[i].placeholder_dir != NULL) {
            others.list[others.n++] = (struct replacement_group){.replica = NULL};
        } else if (!group_is_retired(group)) {
            others.list[others.n++] = (struct replacement_group){group_replica(group), group_is_current(group)};
        }
    }
    replacement_tick(group_replica(groups->places[0].group), &others);
}

void groups_tidy(struct groups *groups)
{
    struct group *first = groups->places[0].group;

    groups->ran = true;
    log_bootstrap(groups);
    for (unsigned i = 0; i < groups->n; i++) {
        struct group *group = groups->places[i].group;
        group_tidy(group);
        if (i > 0) {
            membership_follow(group_replica(first), group_is_current(first), group_replica(group));
        }
    }
    replace_members(groups);
}

void groups_configure(struct groups *groups, const struct group_settings *settings)
{
    groups->config.settings = *settings;
    for (unsigned i = 0; i < groups->n; i++) {
        group_configure(groups->places[i].group, settings);
    }
}

void groups_share(const struct groups *groups, uint64_t *us, uint64_t *turn_us_max)
{
    *us = share_taken_us(&groups->share) + share_taken_us(&groups->merge_share);
    *turn_us_max = groups->share.turn_us_max + groups->merge_share.turn_us_max;
}

void groups_stats_reset(struct groups *groups)
{
    share_reset(&groups->share);
    share_reset(&groups->merge_share);
    for (unsigned i = 0; i < groups->n; i++) {
        group_stats_reset(groups->places[i].group);
    }
}

unsigned groups_n(const struct groups *groups)
{
    return groups->n;
}

struct group *groups_at(struct groups *groups, unsigned i)
{
    assert(i < groups->n);
    return groups->places[i].group;
}

const struct restarts *groups_restarts(const struct groups *groups)
{
    return &groups->restarts;
}

struct bootstrap_state *groups_bootstrap(struct groups *groups)
{
    return &groups->founding;
}

bool groups_are_twin(const struct groups *groups)
{
    return groups->is_twin;
}

struct node_links *groups_links(struct groups *groups, unsigned i)
{
    assert(i < groups->n);
    return groups->places[i].links;
}

bool groups_take_snapshot(struct groups *groups)
{
    for (unsigned i = 0; i < groups->n; i++) {
        if (replica_snapshot_is_taken(group_replica(groups->places[i].group))) {
            return true;
        }
    }
    return false;
}

uint64_t groups_link_bytes(struct groups *groups)
{
    struct replica_info info;
    uint64_t bytes = 0;

    for (unsigned i = 0; i < groups->n; i++) {
        replica_info(group_replica(groups->places[i].group), &info);
        for (unsigned j = 0; j < info.n_servers; j++) {
            bytes += link_bytes_cb(&groups->places[i], info.servers[j].id);
        }
    }
    return bytes;
}
