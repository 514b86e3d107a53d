#include "cmd/lockstep/cluster/feed_reader.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/topology/report/object.h"
#include "consensus/members/region.h"
#include "store/merge.h"

#define NO_SUCH_REGION "no region of this name has a merge group: lockstep region status shows them"
#define RETRY_MS 200u
#define POLL_MS 5u
#define STUCK_MS 30000u
#define MEASURE_MS 500u
#define HISTORY_POLL_MS 10000u /* a position without a history id gets one with the next connection */

/* Fails the reader because a shard was removed before all its changes were read. */
static enum feed_outcome give_up_shard(struct feed_reader *f, unsigned shard)
{
    (void)FAIL(f->error, "shard number %u was removed before all its changes were read", shard);
    f->failure = FEED_FAILURE_GAP;
    return FEED_FAILED;
}

/* --- Finding the shards ------------------------------------------------------------------------------------------- */

/* Returns the shard with this number in `status`, or NULL if there is none. */
static const json_t *shard_of(const json_t *status, unsigned number)
{
    const json_t *shards = json_object_get(status, "shards");
    for (size_t i = 0; i < json_array_size(shards); i++) {
        if (object_number(json_array_get(shards, i), "number") == number) {
            return json_array_get(shards, i);
        }
    }
    return NULL;
}

static bool is_of_further_shard(const struct node_status *status)
{
    uint8_t uuid[16];
    bool ok = strlen(status->cluster) == 2 * sizeof uuid;
    for (size_t i = 0; ok && i < sizeof uuid; i++) {
        ok = sscanf(status->cluster + 2 * i, "%2hhx", &uuid[i]) == 1;
    }
    return ok && shard_uuid_is_further(uuid);
}

/* True if these nodes were started for an additional shard, which is not part of the cluster. */
static bool is_outside(const struct cluster_view *view)
{
    bool is = false;
    for (unsigned i = 0; i < view->n && cluster_view_shard(view) == NULL; i++) {
        is = is || (view->nodes[i].up && is_of_further_shard(&view->nodes[i].status));
    }
    return is;
}

/* Returns why the prefix of this owner can't be followed with these options, or NULL if it can. */
static const char *check_region(const struct feed_reader *f, const char *owner)
{
    if (group_merges(owner) == (f->region != NULL)) {
        return NULL;
    }
    return f->region != NULL ? "--region is only for merge prefixes: leave it out"
                             : "each region has its own feed of a merge prefix: name one with --region";
}

static bool has_group(const struct cluster_view *view, const char *name)
{
    char names[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX];
    bool has = false;

    for (unsigned i = cluster_view_groups(view, names); i > 0; i--) {
        has = has || strcmp(names[i - 1], name) == 0;
    }
    return has;
}

/* Fetches the list of shards. Returns NULL and sets `error` on failure. */
static json_t *list_get(struct feed_reader *f, const struct cluster_view *view, char error[CONNECTION_ERROR_MAX])
{
    if (f->group[0] == '\0' &&
        !cluster_view_owner(view, f->timeout_ms, f->stream + strlen(FEED_STREAM), f->group, error)) {
        return NULL;
    }
    if (group_merges(f->group) && f->region != NULL) {
        region_merge_group(f->region, f->group);
    }
    json_t *all = shard_list_get(view, f->timeout_ms, error), *own = shard_list_narrow(all, f->group);
    json_decref(all);
    return own;
}

static bool expects_shards(const struct feed_reader *f)
{
    return f->shards != NULL || f->positions.at[0].slots < KEY_SLOTS;
}

/* Refreshes f->shards, or returns false and leaves it unchanged. It asks the first shard first, since the shard of
 * --addr may have been removed. The caller frees `view` in either case. */
static bool refresh_shards(struct feed_reader *f, struct cluster_view *view)
{
    char error[CONNECTION_ERROR_MAX];
    struct seeds seeds = {.n = 0};
    char merge_group[REGION_NAME_MAX + 1] = "";
    if (f->region != NULL) {
        region_merge_group(f->region, merge_group);
    }
    feed_source_add_seeds(shard_of(f->shards, 0), merge_group, &seeds);
    for (unsigned i = 0; i < f->seeds.n && seeds.n < SEEDS_MAX; i++) {
        seeds.at[seeds.n++] = f->seeds.at[i];
    }
    if (!cluster_view_get_for(view, &seeds, merge_group, f->timeout_ms, error) ||
        (cluster_view_shard(view) == NULL && (expects_shards(f) || is_outside(view)) &&
         !cluster_view_confirm_unsharded(view, f->timeout_ms, error))) {
        return FAIL(f->error, "%s", error);
    }
    if (is_outside(view)) {
        return FAIL(f->error, "the nodes at --addr are of a shard that is not part of the cluster");
    }
    json_t *shards = cluster_view_shard(view) != NULL ? list_get(f, view, error) : NULL;
    if (cluster_view_shard(view) != NULL && shard_of(shards, 0) == NULL) {
        (void)FAIL(f->error, "%s", shards == NULL ? error : "the shards are changing");
        json_decref(shards);
        return false;
    }
    if (shards == NULL) { /* the first shard may be all that is left */
        f->seeds = seeds;
        f->group[0] = '\0';
    }
    json_decref(f->shards);
    f->shards = shards;
    return true;
}

/* --- Beginning in a sharded cluster ------------------------------------------------------------------------------- */

/* Without the first group's leader, the list has only hints. Then each shard has to confirm its slots. */
static bool confirms_slots(const struct feed_reader *f, struct feed_source *source, const json_t *shard)
{
    return !object_is(f->shards, "state", "unknown") || feed_source_owns(source, object_text(shard, "ranges"));
}

/* Fetches the current position of a shard, from its leader. */
static enum feed_outcome fetch_position(struct feed_reader *f, const json_t *shard, struct feed_shard_position *place)
{
    struct feed_source source = {
        .stream = f->at[0].source.stream, .group = f->group, .timeout_ms = f->timeout_ms, .wants_leader = true};
    enum feed_outcome outcome = FEED_LOST;
    struct reply_cursor cursor;
    struct feed_entry entry;
    if (feed_source_connect_shard(&source, shard) && feed_source_joined(&source, &place->since_ms) &&
        confirms_slots(f, &source, shard) && feed_source_ask(&source, FEED_NOW, false)) {
        outcome = feed_source_receive(&source, &cursor);
    }
    if (outcome == FEED_SOME && feed_entries_begin(&cursor) > 0 && feed_entry_read(&cursor, &entry) &&
        confirms_slots(f, &source, shard)) {
        /* A change that has come in that millisecond counts as before the beginning. */
        memcpy(place->position, entry.id, sizeof entry.id);
        place->slots = (unsigned)object_number(shard, "slots");
        place->history = source.histories[0].id;
        place->since_ms = place->since_ms != 0 ? place->since_ms : wall_ms();
    } else {
        (void)FAIL(f->error, "%s", source.error);
        f->failure = outcome == FEED_GONE ? FEED_FAILURE_OFF : FEED_FAILURE_OTHER;
        outcome = outcome == FEED_GONE || outcome == FEED_FAILED ? FEED_FAILED : FEED_LOST;
    }
    feed_source_disconnect(&source);
    return outcome;
}

static bool have_same_slots(const json_t *one, const json_t *other)
{
    bool same = object_is(one, "state", "unknown") || !object_is(other, "state", "unknown"); /* see confirms_slots */
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        same = same && object_is(shard_of(one, i), "ranges", object_text(shard_of(other, i), "ranges"));
    }
    return same && shard_list_covers_slots(one);
}

/* Finds the starting position in each shard. No slot may migrate meanwhile, because the positions must include both the
 * `give` and the `open` of a move, or neither. */
static enum feed_outcome begin_in_shards(struct feed_reader *f)
{
    struct feed_positions positions;
    struct cluster_view view = {0};
    enum feed_outcome outcome = FEED_SOME;
    if (strcmp(f->positions.at[0].position, FEED_NOW) != 0) {
        (void)FAIL(f->error,
                   "--from can't be used in a sharded cluster, where each shard has revisions of its own: use "
                   "--position");
        return FEED_FAILED;
    }
    json_t *before = json_incref(f->shards);
    feed_positions_init(&positions, FEED_SHARD_BEGIN);
    for (unsigned i = 0; i < STORE_SHARDS_MAX && outcome == FEED_SOME; i++) {
        const json_t *shard = shard_of(before, i);
        if (i == 0 || object_is(shard, "state", "up") || object_number(shard, "slots") > 0) {
            outcome = fetch_position(f, shard, &positions.at[i]);
        }
    }
    if (outcome == FEED_SOME && !(refresh_shards(f, &view) && have_same_slots(before, f->shards))) {
        (void)FAIL(f->error, "slots are changing hands, or their owners are not known");
        outcome = FEED_LOST;
    }
    cluster_view_free(&view);
    json_decref(before);
    if (outcome != FEED_SOME) {
        return outcome;
    }
    f->positions = positions;
    f->has_begun = true;
    return FEED_SOME;
}

/* --- Following ---------------------------------------------------------------------------------------------------- */

/* Checks that the stored position belongs to the node's history. A prefix may have changed its group, so any group of
 * the node can vouch for the position. After a restore or a recovery, the node itself knows whether changes were lost.
 * A further shard without slots may be a new one with this number. */
static enum feed_outcome check_history_id(struct feed_reader *f, unsigned number)
{
    struct feed_source *source = &f->at[number].source;
    struct feed_shard_position *place = &f->positions.at[number];
    struct continuity stored = {.what = "the stored position", .remedy = f->remedy, .id = place->history};
    enum continuity_result verdict = CONTINUITY_FOREIGN;
    bool fits = number > 0 && place->slots == 0, is_unknown = false;

    for (unsigned i = source->n_histories; i > 0 && !fits; i--) {
        verdict = continuity_compare(&stored, &source->histories[i - 1]);
        fits = continuity_holds(verdict) || verdict == CONTINUITY_FORKED;
        is_unknown = is_unknown || verdict == CONTINUITY_UNKNOWN;
    }
    if (!fits) {
        feed_source_disconnect(source);
        (void)FAIL(f->error, "%s", stored.message);
        f->failure = is_unknown ? FEED_FAILURE_OTHER : FEED_FAILURE_FOREIGN;
        return is_unknown ? FEED_LOST : FEED_FAILED;
    }
    if (verdict == CONTINUITY_ADOPTED && f->may_warn) {
        (void)continuity_compare(&stored, source->histories);
        f->warns(stored.message);
        f->may_warn = false;
    }
    if (f->has_begun && place->history == 0 && source->histories[0].id != 0) {
        f->at[number].is_adopting = true;
    }
    place->history = source->histories[0].id != 0 ? source->histories[0].id : place->history;
    f->at[number].connected_ms = now_ms();
    return FEED_SOME;
}

/* Connects to a shard. Shard numbers are reused, so its join time shows whether it is the one of the position. */
static enum feed_outcome connect_shard(struct feed_reader *f, unsigned number, const json_t *shard)
{
    struct feed_source *source = &f->at[number].source;
    struct feed_shard_position *place = &f->positions.at[number];
    uint64_t joined_ms = 0;
    if (!feed_source_connect_shard(source, shard) || (number > 0 && !feed_source_joined(source, &joined_ms))) {
        (void)FAIL(f->error, "%s", source->error);
        return FEED_LOST;
    }
    if (joined_ms > place->since_ms && place->slots > 0) {
        return give_up_shard(f, number);
    }
    if (joined_ms > place->since_ms) {
        memcpy(place->position, FEED_SHARD_BEGIN, sizeof FEED_SHARD_BEGIN);
        place->since_ms = joined_ms;
        f->at[number].end = f->at[number].end_ms = f->at[number].current_ms = 0;
    }
    return check_history_id(f, number);
}

/* Leaves in the view only the nodes that route the prefix to the same group. */
static enum feed_outcome narrow(struct feed_reader *f, struct cluster_view *view)
{
    char names[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX], group[NODE_GROUP_NAME_MAX] = "", error[CONNECTION_ERROR_MAX];
    bool has_merge_groups = false;

    for (unsigned i = cluster_view_groups(view, names); i > 0; i--) {
        has_merge_groups = has_merge_groups || store_is_merge_group(names[i - 1]);
    }
    if ((has_merge_groups || f->is_connector) &&
        !cluster_view_owner(view, f->timeout_ms, f->stream + strlen(FEED_STREAM), group, error)) {
        (void)FAIL(f->error, "%s", error);
        return FEED_LOST;
    }
    if (check_region(f, group) != NULL) {
        (void)FAIL(f->error, "%s", check_region(f, group));
        return FEED_FAILED;
    }
    if (f->is_connector && f->region == NULL) {
        memcpy(f->group, group, sizeof f->group);
        return cluster_view_choose(view, group, f->error) ? FEED_SOME : FEED_LOST;
    }
    if (f->region == NULL) {
        return FEED_SOME;
    }
    region_merge_group(f->region, group);
    if (!feed_source_narrow(view, group, error)) {
        (void)FAIL(f->error, NO_SUCH_REGION);
        return FEED_FAILED;
    }
    memcpy(f->group, group, sizeof f->group);
    return FEED_SOME;
}

static enum feed_outcome connect_only(struct feed_reader *f, struct cluster_view *view)
{
    struct feed_source *source = &f->at[0].source;
    enum feed_outcome outcome = narrow(f, view);

    if (outcome == FEED_SOME) {
        outcome = feed_source_connect(source, view) ? FEED_SOME : FEED_LOST;
        (void)FAIL(f->error, "%s", source->error);
    }
    return outcome == FEED_SOME ? check_history_id(f, 0) : outcome;
}

/* Connects to the next node of a shard. Returns FEED_SOME if it is connected, or the positions were just found. */
static enum feed_outcome connect_next(struct feed_reader *f, unsigned number)
{
    struct cluster_view view;
    enum feed_outcome outcome = FEED_LOST;
    const bool is_new = refresh_shards(f, &view);
    const char *misuse = is_new && f->shards != NULL ? check_region(f, f->group) : NULL;
    if (misuse != NULL || (is_new && f->shards != NULL && f->region != NULL && !has_group(&view, f->group))) {
        (void)FAIL(f->error, "%s", misuse != NULL ? misuse : NO_SUCH_REGION);
        outcome = FEED_FAILED;
    } else if (f->shards != NULL && !f->has_begun) {
        outcome = is_new ? begin_in_shards(f) : FEED_LOST;
    } else if (shard_of(f->shards, number) != NULL) {
        outcome = connect_shard(f, number, shard_of(f->shards, number));
    } else if (is_new && number == 0) {
        outcome = connect_only(f, &view);
    } else if (is_new && !object_is(f->shards, "state", "unknown")) {
        outcome = give_up_shard(f, number);
    } else if (is_new) {
        (void)FAIL(f->error, "shard number %u is not known, and the first shard has no leader", number);
    }
    cluster_view_free(&view);
    return outcome;
}

/* Records the outcome of a request and returns it, or returns FEED_FAILED if no other node can help. */
static enum feed_outcome note_outcome(struct feed_reader *f, unsigned number, enum feed_outcome outcome)
{
    struct feed_shard *at = &f->at[number];

    f->shard = number;
    if (outcome == FEED_SOME || outcome == FEED_NONE) {
        feed_source_answered(&at->source, outcome == FEED_SOME);
        at->at_end = outcome == FEED_NONE ? at->asked : 0;
    }
    if (outcome != FEED_LOST && outcome != FEED_GONE) {
        return outcome;
    }
    at->at_end = 0;
    at->retry_ms = outcome == FEED_LOST ? now_ms() + RETRY_MS : 0;
    if (outcome == FEED_GONE ? feed_source_gone(&at->source) : feed_source_lost(&at->source, f->error, f->once)) {
        return at->source.n_gone > 0 ? FEED_GONE : FEED_LOST;
    }
    (void)FAIL(f->error, "%s", at->source.error);
    if (at->source.compacted && (outcome == FEED_GONE || !f->is_connector)) {
        f->failure = FEED_FAILURE_GAP;
    } else {
        f->failure = outcome == FEED_GONE ? FEED_FAILURE_OFF : FEED_FAILURE_DOWN;
    }
    feed_source_answered(&at->source, true); /* a caller that goes on asks all nodes again */
    return FEED_FAILED;
}

static uint64_t revision_of(const char *position)
{
    return strtoull(position, NULL, 10);
}

static uint64_t current_ms_of(const struct feed_reader *f, unsigned number)
{
    const struct feed_shard *at = &f->at[number];
    const bool is_inside_reply = number == f->shard && f->n_entries > 0;

    return revision_of(f->positions.at[number].position) >= at->end && !is_inside_reply ? at->end_ms : at->current_ms;
}

/* Asks the node where its feed ends, after it has confirmed that it is not lagging or partitioned. */
static enum feed_outcome measure(struct feed_reader *f, unsigned number)
{
    struct feed_shard *at = &f->at[number];
    const uint64_t asked_ms = wall_ms();
    struct reply_cursor cursor;
    struct feed_entry entry;
    const enum feed_outcome outcome = feed_source_confirm(&at->source) && feed_source_ask(&at->source, FEED_NOW, false)
                                          ? feed_source_receive(&at->source, &cursor)
                                          : FEED_LOST;

    if (outcome != FEED_SOME || feed_entries_begin(&cursor) <= 0 || !feed_entry_read(&cursor, &entry)) {
        (void)FAIL(f->error, "%s", at->source.error);
        return outcome == FEED_SOME || outcome == FEED_NONE ? FEED_LOST : outcome;
    }
    at->current_ms = current_ms_of(f, number);
    /* A change that has come in that millisecond is after the end, with its whole transaction. */
    at->end = revision_of(entry.id) - (entry.kind != FEED_ENTRY_MARK);
    at->end_ms = asked_ms;
    return FEED_SOME;
}

enum feed_outcome feed_reader_begin(struct feed_reader *f)
{
    struct feed_shard *at = &f->at[0];
    enum feed_outcome outcome = FEED_SOME;

    f->failure = FEED_FAILURE_OTHER;
    at->source.wants_leader = true;
    while (outcome == FEED_SOME && at->source.connection == NULL) {
        outcome = connect_next(f, 0);
    }
    outcome = outcome == FEED_SOME ? measure(f, 0) : outcome;
    if (outcome == FEED_SOME && !f->has_begun) {
        (void)snprintf(f->positions.at[0].position, FEED_POSITION_BYTES, "%" PRIu64, at->end);
        f->has_begun = true;
    }
    at->source.wants_leader = f->once;
    return note_outcome(f, 0, outcome);
}

/* Asks a shard for changes. Returns FEED_NONE if the request was sent, or FEED_SOME if the positions were just
 * found. */
static enum feed_outcome ask(struct feed_reader *f, unsigned number)
{
    struct feed_shard *at = &f->at[number];

    if (f->positions.at[number].history == 0 && now_ms() - at->connected_ms >= HISTORY_POLL_MS) {
        feed_source_disconnect(&at->source);
    }
    enum feed_outcome outcome = at->source.connection != NULL ? FEED_SOME : connect_next(f, number);
    if (outcome == FEED_SOME && at->source.connection == NULL) {
        return FEED_SOME;
    }
    if (outcome == FEED_SOME && f->is_connector && current_ms_of(f, number) == at->end_ms &&
        wall_ms() - at->end_ms >= MEASURE_MS) {
        outcome = measure(f, number);
    }
    if (outcome != FEED_SOME) {
        return note_outcome(f, number, outcome);
    }
    at->asked = f->round;
    if (feed_source_ask(&at->source, f->positions.at[number].position, !f->once && !at->is_adopting)) {
        return FEED_NONE;
    }
    (void)FAIL(f->error, "%s", at->source.error);
    return note_outcome(f, number, FEED_LOST);
}

static enum feed_outcome hear(struct feed_reader *f, unsigned number)
{
    struct feed_source *source = &f->at[number].source;
    const enum feed_outcome outcome = feed_source_receive(source, &f->entries);

    f->n_entries = outcome == FEED_SOME ? feed_entries_begin(&f->entries) : 0;
    f->has_begun = f->has_begun || outcome == FEED_SOME;
    (void)FAIL(f->error, "%s", f->n_entries < 0 ? "the node sends something else than changes" : source->error);
    const enum feed_outcome noted = note_outcome(f, number, f->n_entries < 0 ? FEED_FAILED : outcome);
    if (!f->at[number].is_adopting || (noted != FEED_SOME && noted != FEED_NONE)) {
        return noted;
    }
    f->at[number].is_adopting = false;
    return FEED_SOME; /* so the caller stores the history id before any change is read */
}

void feed_reader_pass(struct feed_reader *f, const struct feed_entry *entry, const struct reply_cursor *after)
{
    struct feed_shard_position *place = &f->positions.at[f->shard];

    if (entry->kind == FEED_ENTRY_MOVE && !feed_positions_pass(&f->positions, &entry->move)) {
        f->at[f->shard].held = f->round;
        f->n_entries = 0;
        return;
    }
    if (entry->kind == FEED_ENTRY_MOVE) {
        f->round++;
        f->stuck_ms = 0;
    } else if (entry->kind == FEED_ENTRY_JOIN) {
        place->since_ms = entry->joined_ms; /* the node may not have known this when first asked */
    }
    memcpy(place->position, entry->id, sizeof entry->id);
    f->entries = *after;
    f->n_entries--;
}

/* Counts over the shards that are followed. */
struct counts {
    unsigned all, held, at_end;
};

static struct counts count_shards(const struct feed_reader *f)
{
    struct counts n = {0};
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        if (feed_positions_need(&f->positions, i)) {
            n.all++;
            n.held += f->at[i].held == f->round;
            n.at_end += f->at[i].at_end == f->round;
        }
    }
    return n;
}

/* Detects that a slot move has waited too long for its other half, which no shard has. Returns false if the reader must
 * fail. */
static bool note_stuck(struct feed_reader *f, const struct counts *n)
{
    if (n->held == 0 || n->held + n->at_end < n->all) {
        f->stuck_ms = 0;
        return true;
    }
    f->stuck_ms = f->stuck_ms != 0 ? f->stuck_ms : now_ms();
    if (now_ms() - f->stuck_ms < STUCK_MS) {
        return true;
    }
    (void)FAIL(f->error,
               "a move of slots waits for its other half, which no shard has: the position does not fit this cluster");
    f->stuck_ms = 0;
    if (f->once || f->is_connector) {
        f->failure = FEED_FAILURE_GAP;
        return false;
    }
    fprintf(stderr, "lockstep feed: %s; trying again\n", f->error);
    return true;
}

/* The shards are read round-robin. The reader blocks only if there is a single shard, and otherwise polls. */
enum feed_outcome feed_reader_poll(struct feed_reader *f, unsigned wait_ms)
{
    const struct counts n = count_shards(f);

    f->failure = FEED_FAILURE_OTHER;
    if (!note_stuck(f, &n)) {
        return FEED_FAILED;
    }
    for (unsigned step = 1; step <= STORE_SHARDS_MAX; step++) {
        const unsigned i = (f->shard + step) % STORE_SHARDS_MAX;
        struct feed_shard *at = &f->at[i];
        if (!feed_positions_need(&f->positions, i)) {
            feed_source_disconnect(&at->source);
            continue;
        }
        const bool rests = at->held == f->round || (f->once && at->at_end == f->round && n.held == 0);
        const enum feed_outcome outcome =
            !at->source.is_asked && !rests && now_ms() >= at->retry_ms ? ask(f, i) : FEED_NONE;
        if (outcome != FEED_NONE) {
            return outcome;
        }
        if (at->source.is_asked && n.all == 1) {
            return connection_has_answer(at->source.connection, wait_ms) || feed_source_is_due(&at->source) ? hear(f, i)
                                                                                                            : FEED_NONE;
        }
        if (at->source.is_asked && feed_source_is_due(&at->source)) {
            return hear(f, i);
        }
    }
    pause_ms(POLL_MS);
    return FEED_NONE;
}

bool feed_reader_is_at_end(const struct feed_reader *f)
{
    const struct counts n = count_shards(f);

    return n.at_end == n.all;
}

uint64_t feed_reader_current_ms(const struct feed_reader *f, uint64_t *backlog)
{
    uint64_t oldest_ms = UINT64_MAX;

    *backlog = 0;
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        if (feed_positions_need(&f->positions, i)) {
            const uint64_t ms = f->at[i].is_adopting ? 0 : current_ms_of(f, i),
                           revision = revision_of(f->positions.at[i].position);
            oldest_ms = ms < oldest_ms ? ms : oldest_ms;
            *backlog += f->at[i].end > revision ? f->at[i].end - revision : 0;
        }
    }
    return oldest_ms;
}

void feed_reader_init(struct feed_reader *f)
{
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        f->at[i].source.stream = f->stream;
        f->at[i].source.group = f->group;
        f->at[i].source.timeout_ms = f->timeout_ms;
        f->at[i].source.wants_leader = f->once;
        f->at[i].source.is_quiet = f->is_connector;
    }
    f->round = 1;
    f->may_warn = f->has_begun;
}

void feed_reader_fini(struct feed_reader *f)
{
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        feed_source_disconnect(&f->at[i].source);
    }
    json_decref(f->shards);
}
