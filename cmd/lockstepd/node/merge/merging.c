#include "cmd/lockstepd/node/merge/merging.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/executor/transactions/transactions.h"
#include "cmd/lockstepd/node/groups/lost/successors.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "store/reply_record.h"

static_assert(CONFIG_GROUPS_MAX <= STORE_MERGER_COPIES_MAX + 1, "the merger takes all other groups");

/* The size limit of a merge command. Applying one delays clients' commands by about a millisecond. */
#define COMMAND_BYTES_MAX ((size_t)64 * 1024)
/* The size limit of a delta, which is far below the 4 GiB that a payload allows. */
#define DELTA_BYTES_MAX ((uint64_t)1 << 30)
/* The shortest interval between two log lines about refused commands. */
#define LOG_INTERVAL_US 10000000u
/* The interval at which the log repeats that a merge waits for memory. */
#define WARN_US 60000000u
/* A region counts as unreachable after this long without contact, which is longer than an election there. */
#define MISSED_US 3000000u
/* After a start, this region's merge group usually has a leader within this time. */
#define START_US 10000000u

/* A merge group on this node. */
struct merge_slot {
    struct merging *owner;
    struct group *group;
    uint32_t origin;            /* the origin id in the group's uuid */
    bool is_becoming;           /* `become` is on its way, or was refused since the last tick */
    bool was_refused;           /* `become` was refused since the last tick */
    unsigned copy;              /* the merger's number for this group; unused for the own group */
    enum store_copy_state fate; /* why the replica is retired, if it is */
    uint64_t reached_us;        /* when this node last had contact with the group, or began to seek it */
    uint64_t warned_us;         /* when it was last logged that its changes wait for memory; 0 if they don't */
    uint64_t staged_bytes;      /* the last seen size of staged chunks, while the group is above its safe size */
};

struct merging {
    struct node *node;
    struct merging_limits limits;
    struct merge_slot places[CONFIG_GROUPS_MAX];
    unsigned n_places;
    struct merge_slot *own;      /* this region's group; NULL if the region is unknown, or has no merge group */
    struct store_merger *merger; /* merges the other regions' changes into `own` */
    uint64_t progress;           /* the result of progress_of when the merger was last asked */
    uint64_t ended;              /* the number of commands that have ended */
    uint64_t tell_us;            /* no refusal is logged before this time */
    uint64_t opened_us;
    bool misses_region;                         /* some region was unreachable at the last tick */
    bool overflows;                             /* the last result of merge_memory_overflows */
    struct merge_load loads[CONFIG_GROUPS_MAX]; /* the own group, then the copies */
};

/* --- The copies --------------------------------------------------------------------------------------------------- */

/* Returns the merger's state for a retired replica. A retirement may be temporary, so the copy counts as lost or
 * removed only if a successor is recorded. */
static enum store_copy_state fate_of(struct node *node, struct group *group)
{
    struct successor successor;

    if (!successor_find(node, node_number_of(node, group), &successor)) {
        return STORE_COPY_ABSENT;
    }
    return successor.has_ended ? STORE_COPY_REMOVED : STORE_COPY_LOST;
}

/* True if the replica has no complete dataset. One that replays its log is stale, but has a complete dataset. */
static bool lacks_dataset(struct group *group)
{
    struct replica *replica = group_replica(group);
    struct replica_loading_info loading = {.replaying = true};

    if (replica_is_loading(replica)) {
        replica_loading_info(replica, &loading);
    }
    return !loading.replaying || replica_reads_refused(replica);
}

static bool has_origin(const struct merge_slot *place)
{
    return store_merge_origin(group_store(place->group)) == place->origin;
}

static enum store_copy_state state_of(const struct merge_slot *place)
{
    if (group_is_retired(place->group)) {
        return place->fate;
    }
    if (lacks_dataset(place->group) || !has_origin(place)) {
        return STORE_COPY_ABSENT;
    }
    return executor_uses_store(group_executor(place->group)) ? STORE_COPY_BUSY : STORE_COPY_READY;
}

/* After a start, a large copy waits until this region's group has loaded, unless that group finds no leader. */
static bool waits_for_own(const struct merge_slot *copy)
{
    const struct merging *m = copy->owner;
    struct replica *own = group_replica(m->own->group);
    const uint64_t small = m->limits.memory.safe_bytes / 8;

    return small != 0 && replica_is_loading(own) && store_memory(group_store(copy->group)) > small &&
           (replica_leader(own) != 0 || group_now_us(m->own->group) < m->opened_us + START_US);
}

/* True if the copy must pause applying its log. A replica without a dataset is never paused, since it can only get one
 * by continuing. */
static bool is_held_cb(void *ctx)
{
    const struct merge_slot *place = ctx;

    return (store_merger_pins_copy(place->owner->merger, place->copy) ||
            place->owner->loads[1 + place->copy].missing_bytes > 0 || waits_for_own(place)) &&
           !lacks_dataset(place->group) && has_origin(place);
}

/* --- Memory ------------------------------------------------------------------------------------------------------- */

static bool has_backlog(const struct merge_slot *place)
{
    const struct replica *replica = group_replica(place->group);

    return !lacks_dataset(place->group) && replica_applied(replica) < replica_committed(replica);
}

/* The group's memory without staged chunks. Those are freed only when their merge ends, which an overflow prevents. */
static uint64_t lasting_bytes(struct merge_slot *place)
{
    const struct store *store = group_store(place->group);
    const uint64_t bytes = store_memory(store);

    if (bytes <= place->owner->limits.memory.safe_bytes) {
        place->staged_bytes = 0;
    } else if (!executor_uses_store(group_executor(place->group))) {
        place->staged_bytes = store_merge_staged_bytes(store);
    }
    return bytes > place->staged_bytes ? bytes - place->staged_bytes : 0;
}

static void check_overflow(struct merging *m)
{
    for (struct merge_slot *place = m->places; place < m->places + m->n_places; place++) {
        struct merge_load *load = &m->loads[place == m->own ? 0 : 1 + place->copy];
        const bool counts = !group_is_retired(place->group);
        *load = (struct merge_load){.bytes = counts ? lasting_bytes(place) : 0,
                                    .has_backlog = m->overflows && counts && has_backlog(place)};
    }
    m->overflows = merge_memory_overflows(&m->limits.memory, m->overflows, m->loads, m->n_places);
}

/* The merger and the node's budget reserve memory for the same regions, so the larger reserve is enough. */
static struct store_merger_reserve reserve_of(const struct merging *m)
{
    const struct merge_memory *memory = &m->limits.memory;
    struct store_merger_reserve reserve = {0};

    if (merge_memory_reserves(memory->policy, memory->protected_databases)) {
        reserve = store_merger_reserve(m->merger, memory->limit_bytes);
    }
    reserve.bytes = reserve.bytes > memory->claimed_bytes ? reserve.bytes : memory->claimed_bytes;
    return reserve;
}

/* During an overflow, the replicas of other regions' groups need most of the memory. */
static uint64_t write_limit_of(const struct merging *m, struct store_merger_reserve reserve)
{
    const uint64_t limit = m->limits.memory.limit_bytes;

    return m->overflows ? 1 + limit / 4 : store_merger_write_limit(m->merger, limit - reserve.bytes);
}

/* Set the clients' write limit. The bound for commands that may exceed it, such as EXPIRE, does not move with it. */
static void limit_clients(const struct merging *m)
{
    const struct merge_memory *memory = &m->limits.memory;

    if (m->merger != NULL && memory->limit_bytes != 0) {
        const struct store_merger_reserve reserve = reserve_of(m);
        const uint64_t limit = write_limit_of(m, reserve);
        const uint64_t most = memory->merged_bytes_max + memory->grace_bytes / 2;
        executor_set_maxmemory(group_executor(m->own->group), limit, most - limit, memory->policy);
        executor_pause_above(group_executor(m->own->group), reserve.pause_bytes);
    }
}

void merging_set_memory(struct merging *m, const struct merge_memory *memory)
{
    assert(memory->limit_bytes <= memory->merged_bytes_max);
    if (m != NULL) {
        m->limits.memory = *memory;
        limit_clients(m);
    }
}

static uint64_t missing_bytes_of(const struct merge_slot *copy)
{
    struct store_merger_stats stats;

    store_merger_stats(copy->owner->merger, &stats);
    return stats.copies[copy->copy].missing_bytes + copy->owner->loads[1 + copy->copy].missing_bytes;
}

static void log_shortage(struct merge_slot *copy)
{
    const struct merging *m = copy->owner;
    const char *own = group_name(m->own->group), *other = group_name(copy->group);
    const uint64_t missing = missing_bytes_of(copy), now_us = group_now_us(copy->group);

    if (missing > 0 && (copy->warned_us == 0 || now_us >= copy->warned_us + WARN_US)) {
        copy->warned_us = now_us;
        node_log(m->node, LOG_LEVEL_WARNING,
                 "%s: merging the writes of %s waits for memory: at least %" PRIu64
                 " bytes are missing. Delete keys of merge prefixes in each region, or raise maxmemory",
                 own, other, missing);
    } else if (missing == 0 && copy->warned_us != 0) {
        copy->warned_us = 0;
        node_log(m->node, LOG_LEVEL_INFO, "%s: the writes of %s no longer wait at this node", own, other);
    }
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

static bool leads(const struct merge_slot *place)
{
    return replica_is_leader(group_replica(place->group)) && !executor_is_draining(group_executor(place->group));
}

static bool is_refusal(const struct merge_slot *place, const struct reply_element *reply)
{
    struct merging *m = place->owner;

    if (reply->kind != REPLY_ERROR) {
        return false;
    }
    if (m->n_places > 0 && leads(place) && group_now_us(place->group) >= m->tell_us) {
        m->tell_us = group_now_us(place->group) + LOG_INTERVAL_US;
        node_log(m->node, LOG_LEVEL_INFO, "%s: a merge is tried again: %.*s", group_name(place->group),
                 (int)reply->text.iov_len, (const char *)reply->text.iov_base);
    }
    return true;
}

static void become_ended_cb(void *ctx, const struct reply_element *reply)
{
    struct merge_slot *place = ctx;

    place->is_becoming = place->was_refused = is_refusal(place, reply);
}

static void become(struct merge_slot *place)
{
    char origin[16];

    (void)snprintf(origin, sizeof origin, "%" PRIu32, place->origin);
    const struct iovec argv[] = {arg_of(STORE_MERGE_COMMAND), arg_of("become"), arg_of(origin)};
    place->is_becoming = executor_call(group_executor(place->group), argv, 3, become_ended_cb, place);
}

static void command_ended_cb(void *ctx, const struct reply_element *reply)
{
    struct merging *m = ctx;

    m->ended++;
    if (m->merger != NULL) {
        store_merger_ended(m->merger, !is_refusal(m->own, reply));
    }
}

/* Returns a number that changes whenever the merger may have something new to do. */
static uint64_t progress_of(const struct merging *m)
{
    uint64_t sum = m->ended;

    for (unsigned i = 0; i < m->n_places; i++) {
        sum += replica_applied(group_replica(m->places[i].group));
    }
    return sum;
}

/* Returns the state that the merger acts on. Without disk space the leader merges nothing and pauses no replica, since
 * their logs could not be compacted. */
static struct store_merger_view view_of(const struct merging *m)
{
    struct group *own = m->own->group;
    struct replica *replica = group_replica(own);
    struct executor *executor = group_executor(own);
    const bool merges = leads(m->own) && has_origin(m->own) && replica_accepts_growth(replica) && !m->overflows;
    struct store_merger_view view = {.leads = merges ? replica_term(replica) : 0,
                                     .now_ms = merges ? replica_cluster_time(replica) : store_time_ms(group_store(own)),
                                     .is_busy = !transactions_accept_merges(executor) ||
                                                executor_uses_store(executor) || lacks_dataset(own) ||
                                                !executor_accepts_merges(executor),
                                     .misses_region = m->misses_region,
                                     .memory_max = m->limits.memory.merged_bytes_max,
                                     .peak_max = m->limits.memory.fatal_bytes};

    for (unsigned i = 0; i < m->n_places; i++) {
        if (&m->places[i] != m->own) {
            view.copies[m->places[i].copy] = state_of(&m->places[i]);
            view.has_backlog[m->places[i].copy] = has_backlog(&m->places[i]);
            view.is_replaying[m->places[i].copy] = replica_is_loading(group_replica(m->places[i].group));
        }
    }
    return view;
}

static void merge(struct merging *m)
{
    const struct store_merger_view view = view_of(m);
    struct executor *executor = group_executor(m->own->group);
    struct store_merger_command command;
    enum store_merger_next next;

    m->progress = progress_of(m);
    while ((next = store_merger_next(m->merger, &view, &command)) == STORE_MERGER_PROPOSE) {
        if (!executor_call(executor, command.argv, command.argc, command_ended_cb, m)) {
            store_merger_ended(m->merger, false);
            return;
        }
    }
    if (next == STORE_MERGER_AGAIN) {
        executor_schedule(executor);
    }
}

/* --- The merger --------------------------------------------------------------------------------------------------- */

static void pause_copies(struct merging *m, bool (*is_held)(void *ctx))
{
    for (unsigned i = 0; i < m->n_places; i++) {
        if (&m->places[i] != m->own) {
            replica_pause_apply(group_replica(m->places[i].group), is_held, &m->places[i]);
        }
    }
}

/* Creates the merger for this region's group. If memory runs out, the next loop iteration tries again. */
static void open_merger(struct merging *m, struct merge_slot *own)
{
    struct store_merger_config config = {.own = group_store(own->group),
                                         .command_bytes_max = m->limits.command_bytes_max,
                                         .queue_bytes_max = m->limits.queue_bytes_max,
                                         .step_bytes_max = m->limits.step_bytes_max,
                                         .beat_ms = m->limits.beat_ms,
                                         .silence_ms = m->limits.silence_ms};

    assert(m->merger == NULL);
    for (unsigned i = 0; i < m->n_places; i++) {
        if (&m->places[i] != own) {
            m->places[i].copy = config.n_copies;
            config.copies[config.n_copies++] = group_store(m->places[i].group);
        }
    }
    m->merger = store_merger_new(&config);
    if (m->merger != NULL) {
        m->own = own;
        m->opened_us = group_now_us(own->group);
        pause_copies(m, is_held_cb);
        limit_clients(m);
    }
}

/* Looks for this region's merge group. A node that has just joined does not know its region yet. */
static void find_own(struct merging *m)
{
    for (unsigned i = 0; i < m->n_places && m->own == NULL; i++) {
        if (!merge_group_is_foreign(m->node, m->places[i].group)) {
            open_merger(m, &m->places[i]);
        }
    }
}

/* --- The loop ----------------------------------------------------------------------------------------------------- */

void merging_iteration_end(struct merging *m)
{
    if (m == NULL) {
        return;
    }
    find_own(m);
    for (unsigned i = 0; i < m->n_places; i++) {
        struct merge_slot *place = &m->places[i];
        if (!has_origin(place) && !place->is_becoming && leads(place)) {
            become(place);
        }
    }
    if (m->merger != NULL) {
        check_overflow(m);
        merge(m);
        limit_clients(m);
    }
}

void merging_check(struct merging *m)
{
    if (m != NULL && m->merger != NULL && leads(m->own) && progress_of(m) != m->progress) {
        executor_schedule(group_executor(m->own->group));
    }
}

static bool is_missed(struct merge_slot *copy)
{
    const uint64_t now_us = group_now_us(copy->group);

    if (copy->reached_us == 0 || group_is_current(copy->group) || copy->fate == STORE_COPY_REMOVED) {
        copy->reached_us = now_us;
    }
    return now_us > copy->reached_us + MISSED_US;
}

void merging_tick(struct merging *m)
{
    if (m == NULL) {
        return;
    }
    m->misses_region = false;
    for (unsigned i = 0; i < m->n_places; i++) {
        struct merge_slot *place = &m->places[i];
        place->is_becoming = place->is_becoming && !place->was_refused;
        place->was_refused = false;
        if (group_is_retired(place->group)) {
            place->fate = fate_of(m->node, place->group);
        }
        if (m->merger != NULL && place != m->own) {
            log_shortage(place);
            m->misses_region = is_missed(place) || m->misses_region;
        }
    }
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

/* A copy proposes nothing, so its queue fits into the memory that is set aside for a group's entries in flight. A
 * small node sets less aside. */
struct merging_limits merging_limits_of(const struct config *config)
{
    const size_t half_entry = config->entry_bytes_max / 2;
    const uint64_t most = config->memory_bytes / 64;

    return (struct merging_limits){.command_bytes_max = half_entry < COMMAND_BYTES_MAX ? half_entry : COMMAND_BYTES_MAX,
                                   .queue_bytes_max =
                                       (size_t)(config->inflight_bytes < most ? config->inflight_bytes : most),
                                   .step_bytes_max = (size_t)(most < DELTA_BYTES_MAX ? most : DELTA_BYTES_MAX)};
}

bool merging_new(struct node *node, const struct merging_limits *limits, struct merging **out)
{
    *out = NULL;
    if (node_count_groups(node, group_merges) == 0) {
        return true;
    }
    struct merging *m = *out = calloc(1, sizeof *m);
    if (m == NULL) {
        return false;
    }
    m->node = node;
    m->limits = *limits;
    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        if (group_merges(group)) {
            const uint32_t origin = store_merge_origin_of(group_uuid(group));
            m->places[m->n_places++] =
                (struct merge_slot){.owner = m, .group = group, .origin = origin, .fate = STORE_COPY_ABSENT};
            executor_await_origin(group_executor(group), origin);
            replica_announce_commits(group_replica(group));
        }
    }
    find_own(m);
    return true;
}

void merging_stop(struct merging *m)
{
    if (m == NULL) {
        return;
    }
    if (m->merger != NULL) {
        pause_copies(m, NULL);
        store_merger_free(m->merger);
    }
    m->merger = NULL;
    m->own = NULL;
    m->n_places = 0;
}

void merging_free(struct merging *m)
{
    assert(m == NULL || m->merger == NULL);
    free(m);
}

/* --- Status ------------------------------------------------------------------------------------------------------- */

/* Returns the group's record of an origin, or NULL if it has merged no delta of that origin, or has sealed it. */
static const struct store_merge_origin *find_merged_origin(const struct store_merge_info *info, uint32_t origin)
{
    for (unsigned i = 0; i < info->n_origins; i++) {
        const struct store_merge_origin *o = &info->origins[i];
        if (o->origin == origin && o->timestamp != 0 && o->timestamp != STORE_MERGE_SEALED) {
            return o;
        }
    }
    return NULL;
}

/* Returns a lower bound on how far the origin's clock is ahead. A delta is merged after it was made, so a timestamp
 * later than the time of the merge shows clock skew. */
static int64_t ahead_ms(const struct store_merge_origin *o)
{
    const uint64_t made_ms = o != NULL ? o->timestamp >> STORE_MERGE_TIMESTAMP_SHIFT : 0;

    return o != NULL && made_ms > o->heard_ms ? (int64_t)(made_ms - o->heard_ms) : 0;
}

static void describe_lag(const struct merging *m, const struct store_merge_info *own, const struct merge_slot *place,
                         struct merging_peer *peer)
{
    const struct store_merge_origin *heard = find_merged_origin(own, place->origin);
    const uint64_t now_ms = replica_time_left_from(group_replica(m->own->group));
    struct store_merge_info theirs;

    if (heard == NULL) {
        return;
    }
    store_merge_info(group_store(place->group), &theirs);
    peer->is_heard = true;
    peer->lag_ms = now_ms > heard->heard_ms ? now_ms - heard->heard_ms : 0;
    peer->skew_ms = ahead_ms(heard) > 0 ? ahead_ms(heard) : -ahead_ms(find_merged_origin(&theirs, m->own->origin));
}

void merging_status(struct merging *m, struct merging_status *status)
{
    *status = (struct merging_status){.own = NULL};
    if (m == NULL || m->merger == NULL) {
        return;
    }
    status->own = m->own->group;
    status->write_limit_bytes = write_limit_of(m, reserve_of(m));
    store_merge_info(group_store(status->own), &status->info);
    store_merger_stats(m->merger, &status->stats);
    for (unsigned i = 0; i < m->n_places; i++) {
        const struct merge_slot *place = &m->places[i];
        if (place != m->own) {
            struct merging_peer *peer = &status->peers[status->n_peers++];
            *peer = (struct merging_peer){.group = place->group,
                                          .queue_bytes = status->stats.copies[place->copy].queue_bytes,
                                          .missing_bytes = missing_bytes_of(place),
                                          .is_compared = status->stats.copies[place->copy].is_compared,
                                          .percent = status->stats.copies[place->copy].percent};
            describe_lag(m, &status->info, place, peer);
        }
    }
}
