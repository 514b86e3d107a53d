#include "cmd/lockstepd/executor/routing/ownership.h"

#include "cmd/lockstepd/executor/internal.h"
#include "consensus/plant.h"
#include "store/prefixes.h"
#include "store/slots.h"

/* --- The prefixes and slots --------------------------------------------------------------------------------------- */

static uint64_t digest_of(const struct store *store)
{
    return store_prefixes_digest(store) ^ store_slots_digest(store);
}

void ownership_update(struct executor *ex, int changes)
{
    struct ownership *o = &ex->ownership;

    o->changes += (unsigned)changes;
    o->digest = digest_of(ex->config.store);
    o->is_sharded = store_is_sharded(ex->config.store);
    o->was_sharded = o->was_sharded || o->is_sharded;
    o->needs_check =
        o->digest != 0 || o->changes > 0 || ex->config.find_key != NULL || o->was_sharded || ex->sharding.seen != NULL;
    queues_wake(&ex->queues);
}

void ownership_applied(struct executor *ex)
{
    if (digest_of(ex->config.store) != ex->ownership.digest) {
        ownership_update(ex, 0);
    }
}

bool ownership_is_by_slots(const struct executor *ex)
{
    return ex->ownership.is_sharded || (ex->ownership.digest == 0 && ex->config.find_key == NULL);
}

/* True for a new group on a node with several groups, until its leader has stored the first prefixes. */
static bool is_unprepared(const struct executor *ex)
{
    return ex->ownership.digest == 0 && ex->config.find_key != NULL && store_keys(ex->config.store) == 0;
}

/* --- Checking requests -------------------------------------------------------------------------------------------- */

/* Returns why all requests of clients must wait for a change of prefixes or slots, or EXEC_UNDECIDED. */
static enum exec_outcome check_change(const struct executor *ex)
{
    if (ex->ownership.changes == 0 && !is_unprepared(ex)) {
        return EXEC_UNDECIDED;
    }
    return ownership_is_by_slots(ex) ? EXEC_SLOT_MOVES : EXEC_FROZEN;
}

static enum exec_outcome check_prefixes(const struct executor *ex, const struct store_request *in)
{
    struct store_prefix row;
    struct iovec key;

    if (store_is_here(ex->config.store, in, &row, &key)) {
        return EXEC_UNDECIDED;
    }
    if (row.state == STORE_PREFIX_FROZEN || ex->config.find_key == NULL) {
        return EXEC_FROZEN;
    }
    const enum executor_key_location place = ex->config.find_key(ex->config.ctx, key);
    return place == EXECUTOR_HERE ? EXEC_FROZEN : place == EXECUTOR_NOWHERE ? EXEC_NO_GROUP : EXEC_OTHER_GROUP;
}

/* A node that is replaying its log may learn of another group only after the request was submitted. */
static bool misses_group(const struct exec_request *request, const struct store_request *in)
{
    const struct exec_session *s = request->session;

    return (in->command == NULL || (in->command->flags & COMMAND_ALL_KEYS) != 0) && !request->is_internal_read &&
           s->owner != NULL && s->owner->misses_group != NULL && s->owner->misses_group(s, in);
}

enum exec_outcome ownership_check_request(struct executor *ex, struct exec_request *request,
                                          const struct store_request *in)
{
    const struct exec_session *s = request->session;

    if (s->is_internal || ex->stopping) {
        return EXEC_UNDECIDED; /* the node's own commands concern no keys of clients */
    }
    if (s->has_declined && !PLANT(PLANT_DECLINED_OVERTAKEN)) {
        return s->declined_slot != KEY_SLOTS ? EXEC_OTHER_SHARD : EXEC_OTHER_GROUP;
    }
    enum exec_outcome outcome = misses_group(request, in) ? EXEC_NO_GROUP : check_change(ex);
    outcome = outcome == EXEC_UNDECIDED ? check_prefixes(ex, in) : outcome;
    return outcome == EXEC_UNDECIDED ? sharding_check(ex, request, in) : outcome;
}

/* The leader checks the slot too, since it may throttle writes to the slot, and counts the slot's load. */
enum exec_outcome ownership_check_forwarded(struct executor *ex, struct exec_request *request,
                                            const struct store_request *in, uint64_t digest)
{
    const struct ownership *o = &ex->ownership;
    const enum exec_outcome change = check_change(ex);

    if (change != EXEC_UNDECIDED) {
        return change;
    }
    if (digest != o->digest && !PLANT(PLANT_LATE_COPY)) {
        return EXEC_OTHER_PREFIXES;
    }
    const enum exec_outcome outcome = o->is_sharded ? sharding_check(ex, request, in) : EXEC_UNDECIDED;
    return outcome == EXEC_OTHER_SHARD ? EXEC_OTHER_PREFIXES : outcome;
}

bool ownership_allow_read(const struct executor *ex, const struct store_request *read)
{
    struct store_prefix row;
    struct iovec key;

    return !is_unprepared(ex) && store_is_here(ex->config.store, read, &row, &key);
}

void ownership_slot_closed(struct exec_request *request)
{
    const struct exec_session *s = request->session;

    if (s->is_internal) {
        queue_refuse(request, ERROR_SLOT_MOVING); /* ownership is not checked for it, so a retry would fail too */
    } else {
        queue_report(request, s->is_proxy ? EXEC_OTHER_PREFIXES : EXEC_SLOT_MOVES);
    }
}
