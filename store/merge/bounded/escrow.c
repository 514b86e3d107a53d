#include "store/merge/bounded/escrow.h"

#include "store/commands/call.h"
#include "store/keyspace/state.h"
#include "store/merge/bounded/escrow_plan.h"
#include "store/merge/bounded/lots.h"
#include "store/merge/crdt_delta.h"
#include "store/plant.h"
#include "store/shares.h"

/* A receiver folds transfers into its share with its next write, or when there are more than this many. */
#define TRANSFERS_MAX 4u

void cmd_frozen(struct store_call *call);

/* --- Units -------------------------------------------------------------------------------------------------------- */

/* The units that `owner` may spend; with `owner` 0, those of all origins. */
static int128 units_of(const struct cell *head, uint32_t owner)
{
    int128 units = 0;
    for (unsigned i = 0; i < head->n; i++) {
        const uint32_t of = lots_owner(&head->at[i]);
        if (of != 0 && (owner == 0 || of == owner)) {
            units = int128_add(units, head->at[i].amount.integer);
        }
    }
    return units;
}

static uint64_t clamp(int128 units)
{
    return units < 0 ? 0 : units > INT64_MAX ? INT64_MAX : (uint64_t)units;
}

static bool is_reachable(const struct merge *merge, const struct store_merge_origin *o)
{
    return o->origin == merge->origin ||
           (!o->is_retired && o->heard_ms != 0 && o->heard_ms + ESCROW_REACH_MS >= merge->store->time_ms);
}

uint64_t escrow_reachable(const struct merge *merge)
{
    uint64_t bits = 0;
    for (unsigned i = 0; i < merge->n_origins; i++) {
        bits |= (uint64_t)is_reachable(merge, &merge->origins[i]) << i;
    }
    return bits;
}

static int128 reachable_units(const struct merge *merge, const struct cell *head)
{
    int128 units = 0;
    for (const struct store_merge_origin *o = merge->origins; o < merge->origins + merge->n_origins; o++) {
        units = int128_add(units, is_reachable(merge, o) ? units_of(head, o->origin) : 0);
    }
    return units;
}

/* --- Demands ------------------------------------------------------------------------------------------------------ */

/* The origin's demand for units, or NULL if it has none. */
static struct version *demand_of(const struct cell *head, uint32_t origin)
{
    for (unsigned i = 0; i < head->n; i++) {
        if (head->at[i].kind == VERSION_DEMAND && head->at[i].dot.origin == origin) {
            return &head->at[i];
        }
    }
    return NULL;
}

/* True if the demand was written at least `ms` ago. Valid only for this group's own demand: clocks differ. */
static bool is_older(const struct merge *merge, const struct version *demand, uint64_t ms)
{
    return (demand->dot.timestamp >> STORE_MERGE_TIMESTAMP_SHIFT) + ms <= merge->store->time_ms;
}

static bool is_ended_demand(const struct merge *merge, const struct version *v)
{
    return v->kind == VERSION_DEMAND && (v->dot.origin == merge->origin ? is_older(merge, v, ESCROW_DEMAND_MS)
                                                                        : merge_is_retired(merge, v->dot.origin));
}

/* This group's demand, or NULL if it has none or it has lapsed. */
static const struct version *own_demand(const struct merge *merge, const struct cell *head)
{
    const struct version *v = demand_of(head, merge->origin);
    return v != NULL && !is_ended_demand(merge, v) ? v : NULL;
}

/* True if a request for `units` must rewrite the group's demand. All clients share one: the largest that can be met. */
static bool changes_demand(const struct merge *merge, const struct cell *head, int128 units)
{
    const struct version *old = own_demand(merge, head);
    if (old == NULL) {
        return true;
    }
    const int128 asked = old->amount.integer, reachable = reachable_units(merge, head);
    return units == asked  ? is_older(merge, old, ESCROW_DEMAND_MS / 2)
           : units > asked ? units <= reachable
                           : asked > reachable;
}

/* Writes the group's demand for `units`. Its start time omits the timestamp's counter: a script's speculation has other
 * counters than its log entry will have, and both must compute the same rebalancing plan. */
static void demand(struct merge *merge, struct cell *head, int128 units)
{
    const struct version *old = demand_of(head, merge->origin);
    const uint64_t since =
        own_demand(merge, head) != NULL ? old->number : merge->store->time_ms << STORE_MERGE_TIMESTAMP_SHIFT;
    if (old != NULL) {
        cell_remove(head, (unsigned)(old - head->at));
    }
    struct version *v = cell_put(head, crdt_delta_dot(merge), VERSION_DEMAND, 0);
    v->number = since;
    v->amount.integer = units;
}

bool escrow_has_demand(const struct merge *merge, const struct cell *head)
{
    return demand_of(head, merge->origin) != NULL;
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

const char *escrow_refusal(struct merge *merge, struct cell *head, int64_t by, bool *has_changed)
{
    const int128 sum = int128_add(units_of(head, 0), by);
    *has_changed = false;
    if (by >= 0) {
        return by > 0 && sum > STORE_BOUNDED_MAX ? "ERR increment or decrement would overflow" : NULL;
    }
    if (sum < 0) {
        merge->sum_short++;
        return STORE_SUM_SHORT;
    }
    if (int128_add(units_of(head, merge->origin), by) < 0 && !STORE_PLANT(STORE_PLANT_MERGE_SPEND_TOTAL)) {
        merge->share_short++;
        *has_changed = changes_demand(merge, head, -(int128)by);
        if (*has_changed) {
            demand(merge, head, -(int128)by);
        }
        return STORE_SHARE_SHORT;
    }
    return NULL;
}

void escrow_add(struct merge *merge, struct cell *head, int64_t by)
{
    const struct version *served = demand_of(head, merge->origin);
    if (served != NULL && served->amount.integer <= -(int128)by) {
        cell_remove(head, (unsigned)(served - head->at));
    }
    lots_begin(head, crdt_delta_dot(merge), int128_add(units_of(head, merge->origin), by), merge->store->running.level);
}

/* --- Shares of lost origins --------------------------------------------------------------------------------------- */

enum fate { FATE_STAYS, FATE_FROZEN, FATE_INHERITED, FATE_ENDS };

/* If the recipient of a lost origin's shares is lost too, its own recipient follows. That waits until both are sealed:
 * only then is it known what the first recipient has taken. */
static enum fate fate_of_units(const struct merge *merge, uint32_t owner)
{
    for (unsigned i = 0; i < merge->n_origins; i++) {
        const struct store_merge_origin *known = merge_origin_find(merge, owner);
        if (known == NULL || !known->is_retired) {
            return FATE_STAYS;
        }
        if (!known->has_heir || !(merge_is_sealed(merge, owner) || STORE_PLANT(STORE_PLANT_MERGE_ADOPT_EARLY))) {
            break;
        }
        if (known->heir == 0 || known->heir == merge->origin) {
            return known->heir == 0 ? FATE_ENDS : FATE_INHERITED;
        }
        owner = known->heir;
    }
    return FATE_FROZEN;
}

static enum fate fate_of(const struct merge *merge, const struct version *v)
{
    const uint32_t owner = lots_owner(v);
    return owner != 0 && owner != merge->origin ? fate_of_units(merge, owner) : FATE_STAYS;
}

static bool goes(enum fate fate)
{
    return fate == FATE_INHERITED || fate == FATE_ENDS;
}

bool escrow_inherit(struct merge *merge, struct cell *head)
{
    bool has_changed = false;
    for (unsigned i = head->n; i-- > 0;) {
        const enum fate fate = fate_of(merge, &head->at[i]);
        if (goes(fate)) { /* written-off units leave an empty share, so that the key still exists */
            lots_take(head, crdt_delta_dot(merge), i, fate == FATE_INHERITED ? head->at[i].amount.integer : 0);
            has_changed = true;
            i = head->n;
        }
    }
    if (has_changed) {
        lots_fold(head, crdt_delta_dot(merge));
    }
    return has_changed;
}

uint64_t escrow_frozen(const struct merge *merge, const struct cell *head)
{
    uint64_t units = 0;
    for (unsigned i = 0; i < head->n; i++) {
        const struct version *v = &head->at[i];
        if (fate_of(merge, v) == FATE_FROZEN) {
            units += clamp(v->amount.integer);
        }
    }
    return units;
}

/* --- Rebalancing -------------------------------------------------------------------------------------------------- */

struct plan {
    struct escrow_region regions[STORE_MERGE_ORIGINS_MAX];
    unsigned n;
};

/* Plans transfers to other regions. Returns false if this group transfers nothing. */
static bool make_plan(const struct merge *merge, const struct cell *head, struct plan *plan)
{
    uint64_t room = INT64_MAX;
    plan->n = 0;
    for (const struct store_merge_origin *o = merge->origins; o < merge->origins + merge->n_origins; o++) {
        if (is_reachable(merge, o)) {
            const struct version *asked = demand_of(head, o->origin);
            const uint64_t units = clamp(units_of(head, o->origin));
            if (units > room) {
                return false;
            }
            room -= units;
            plan->regions[plan->n++] = (struct escrow_region){.origin = o->origin,
                                                              .units = units,
                                                              .demand = asked ? clamp(asked->amount.integer) : 0,
                                                              .since = asked ? asked->number : 0};
        }
    }
    return plan->n > 1 && escrow_plan(plan->regions, plan->n, merge->origin);
}

static bool has_many_transfers(const struct merge *merge, const struct cell *head)
{
    unsigned n = 0;
    for (unsigned i = 0; i < head->n; i++) {
        n += head->at[i].kind == VERSION_TRANSFER && lots_owner(&head->at[i]) == merge->origin;
    }
    return n > TRANSFERS_MAX;
}

bool escrow_needs_tidy(const struct merge *merge, const struct cell *head)
{
    struct plan plan;
    for (const struct version *v = head->at; v < head->at + head->n; v++) {
        if (is_ended_demand(merge, v) || goes(fate_of(merge, v))) {
            return true;
        }
    }
    return has_many_transfers(merge, head) || make_plan(merge, head, &plan);
}

bool escrow_tidy(struct merge *merge, struct cell *head)
{
    struct plan plan;
    const bool folds = has_many_transfers(merge, head);
    bool clears = false;
    for (unsigned i = head->n; i-- > 0;) {
        if (is_ended_demand(merge, &head->at[i])) {
            cell_remove(head, i);
            clears = true;
        }
    }
    if (folds) {
        lots_fold(head, crdt_delta_dot(merge));
    }
    const bool gives = make_plan(merge, head, &plan);
    for (unsigned i = 0; gives && i < plan.n; i++) {
        if (plan.regions[i].gift > 0) {
            lots_give(head, crdt_delta_dot(merge), plan.regions[i].origin, plan.regions[i].gift);
        }
    }
    return clears || folds || gives;
}

/* --- store/shares.h ----------------------------------------------------------------------------------------------- */

struct store_shares store_shares_of(const struct store *store, unsigned database, struct iovec name, uint64_t units)
{
    struct store_shares shares = {0};
    struct merged key = {0};
    if (store->merge == NULL || name.iov_len > MERGED_NAME_BYTES_MAX) {
        return shares;
    }
    merged_open(&key, store, database, name);
    if (!merged_is_hidden(&key)) {
        const struct version *asked = own_demand(store->merge, &key.head);
        shares.sum = clamp(units_of(&key.head, 0));
        shares.own = clamp(units_of(&key.head, store->merge->origin));
        shares.demand = asked != NULL ? clamp(asked->amount.integer) : 0;
        shares.must_wait = units > shares.own && units <= shares.sum && !changes_demand(store->merge, &key.head, units);
    }
    merged_fini(&key);
    return shares;
}

struct unit_totals {
    struct store *store;
    struct cell head;
    uint64_t units[STORE_MERGE_ORIGINS_MAX]; /* indexed like `merge->origins` */
};

static void count_cb(void *ctx, const struct key *key)
{
    struct unit_totals *census = ctx;
    const struct merge *merge = census->store->merge;
    (void)cell_decode(&census->head, key_value(key));
    for (unsigned i = 0; i < merge->n_origins; i++) {
        if (merge->origins[i].is_retired) {
            census->units[i] =
                clamp((int128)census->units[i] + clamp(units_of(&census->head, merge->origins[i].origin)));
        }
    }
    store_add_work(census->store, KEYSPACE_WORK_KEY);
}

void cmd_frozen(struct store_call *call)
{
    struct store *store = call->store;
    struct unit_totals census = {.store = store};
    unsigned n = 0;
    for (uint64_t position = 0;
         store->merge != NULL && position < TABLE_CURSOR_END && keyspace_should_continue(store, KEYSPACE_WORK_KEY);) {
        position = hidden_walk(store, position, count_cb, &census);
    }
    cell_fini(&census.head);
    for (unsigned i = 0; i < STORE_MERGE_ORIGINS_MAX; i++) {
        n += census.units[i] > 0;
    }
    reply_array(call, 2 * (size_t)n);
    for (unsigned i = 0; i < STORE_MERGE_ORIGINS_MAX; i++) {
        if (census.units[i] > 0) {
            reply_integer(call, store->merge->origins[i].origin);
            reply_integer(call, (int64_t)census.units[i]);
        }
    }
}
