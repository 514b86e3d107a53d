/* Every slot has a weight. A plan is made in three steps:
 *
 * 1. Heavy slots are placed one by one, the heaviest first. They stay unless their shard has too many of them.
 * 2. The level is found up to which the light slots fill the shards. A shard whose heavy slots are above it gets none:
 *    so a hot slot is isolated by moving its neighbours.
 * 3. Shards above the level give runs of light slots to those below. */
#include "cmd/lockstepd/control/balancer/plan.h"

#include <assert.h>
#include <string.h>

#include "base/number.h"

#define NO_SHARD STORE_SHARDS_MAX
#define HEAVY_SHARE 8u /* a slot is heavy above this fraction of the mean of the shards */
#define IDLE_BLOCK_SLOTS 64u
#define TOLERANCE_PERCENT 2u
#define MOVES_PER_SOURCE 16u
#define REST_MS ((uint64_t)60 * 60 * 1000)
#define FAILURES_MAX 6u
#define FAILING_MS_MAX ((uint64_t)10 * 60 * 1000)
#define BACKOFF_MS 100u /* doubles with each failure, up to FAILURES_MAX */

struct planner {
    const struct balance_input *input;
    struct plan *plan;
    uint64_t weight_min; /* added to each slot's weight, so that empty slots are spread, too */
    uint64_t total, mean;
    struct slot_set placed; /* the slots whose owners are final */
    uint64_t weight[STORE_SHARDS_MAX], placed_weight[STORE_SHARDS_MAX];
    /* The most bytes that a shard may hold during the plan. Outgoing slots count: the moves run in any order. */
    uint64_t peak_bytes[STORE_SHARDS_MAX];
};

static uint64_t distance(uint64_t a, uint64_t b)
{
    return a > b ? a - b : b - a;
}

static uint64_t sum(const uint64_t of_slot[KEY_SLOTS])
{
    uint64_t total = 0;

    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        total += of_slot[slot];
    }
    return total;
}

static uint64_t weight_of(const struct planner *p, unsigned slot)
{
    if (p->plan->measure == PLAN_BY_SLOTS) {
        return 1;
    }
    /* Load is scaled up, so that weight_min stays small even against a small mean. */
    return (p->plan->measure == PLAN_BY_LOAD ? p->input->load[slot] * 256 : p->input->bytes[slot]) + p->weight_min;
}

static bool stays(const struct planner *p, unsigned shard)
{
    return p->input->shards[shard].is_present && !p->input->shards[shard].is_draining;
}

static bool fits(const struct plan_shard *shard, uint64_t bytes)
{
    return shard->maxmemory == 0 || bytes <= shard->maxmemory - shard->maxmemory / 10;
}

static bool slot_fits(const struct planner *p, unsigned shard, unsigned slot)
{
    const struct plan_shard *to = &p->input->shards[shard];
    const uint64_t bytes = p->peak_bytes[shard] + p->input->bytes[slot];
    const bool has_space =
        p->input->is_auto_load && to->maxmemory != 0 ? bytes <= to->maxmemory / 3 * 2 : fits(to, bytes);

    return p->input->bytes[slot] == 0 || has_space || (to->evicts && !stays(p, p->input->owner[slot]));
}

static void assign_slot(struct planner *p, unsigned slot, unsigned shard)
{
    const unsigned from = p->plan->owner[slot];
    const uint64_t weight = weight_of(p, slot);

    assert(!slot_set_has(&p->placed, slot));
    assert(stays(p, shard));
    slot_set_add(&p->placed, slot);
    p->plan->owner[slot] = (uint8_t)shard;
    p->weight[from] -= weight;
    p->weight[shard] += weight;
    p->placed_weight[shard] += weight;
    p->peak_bytes[shard] += from != shard ? p->input->bytes[slot] : 0;
}

/* Start with the owners as they are. */
static void begin(struct planner *p, const struct balance_input *input, struct plan *plan)
{
    *p = (struct planner){.input = input, .plan = plan};
    memcpy(plan->owner, input->owner, sizeof plan->owner);
    plan->imbalance_percent = 0;
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        assert(input->shards[input->owner[slot]].is_present);
        p->peak_bytes[input->owner[slot]] += input->bytes[slot];
    }
    for (unsigned shard = 0; shard < STORE_SHARDS_MAX; shard++) {
        plan->move_bytes[shard] = max_u64(p->peak_bytes[shard] / MOVES_PER_SOURCE, PLAN_MOVE_BYTES_MIN);
    }
}

static void weigh(struct planner *p, enum plan_measure measure)
{
    const uint64_t bytes = sum(p->input->bytes), load = sum(p->input->load);

    if (measure == PLAN_BY_LOAD && load < PLAN_LITTLE_LOAD) {
        measure = PLAN_BY_MEMORY;
    }
    if (measure == PLAN_BY_MEMORY && bytes < PLAN_LITTLE_BYTES) {
        measure = PLAN_BY_SLOTS;
    }
    p->plan->measure = measure;
    p->weight_min = (measure == PLAN_BY_LOAD ? load * 256 : bytes) / KEY_SLOTS / 64 + 1;
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        p->weight[p->input->owner[slot]] += weight_of(p, slot);
        p->total += weight_of(p, slot);
    }
}

/* Returns the shard with the least `weight` that has room for the slot, or NO_SHARD if none has room. */
static unsigned lightest(const struct planner *p, const uint64_t weight[STORE_SHARDS_MAX], unsigned slot)
{
    unsigned best = NO_SHARD;

    for (unsigned shard = 0; shard < STORE_SHARDS_MAX; shard++) {
        if (stays(p, shard) && slot_fits(p, shard, slot) &&
            (best == NO_SHARD || weight[shard] < weight[best] ||
             (weight[shard] == weight[best] && p->weight[shard] < p->weight[best]))) {
            best = shard;
        }
    }
    return best;
}

/* Chooses the owner of a heavy slot. Returns false if the slot must move and no shard has room. */
static bool place_heavy(struct planner *p, unsigned slot)
{
    const unsigned owner = p->plan->owner[slot], other = lightest(p, p->placed_weight, slot);
    const uint64_t there = p->placed_weight[owner];

    if (stays(p, owner) && (other == NO_SHARD || there + weight_of(p, slot) <= p->mean + p->mean / HEAVY_SHARE / 2 ||
                            there <= p->placed_weight[other] + p->mean / HEAVY_SHARE / 2)) {
        assign_slot(p, slot, owner);
    } else if (other != NO_SHARD) {
        assign_slot(p, slot, other);
    }
    return slot_set_has(&p->placed, slot);
}

static bool place_all_heavy(struct planner *p)
{
    uint16_t heavy[HEAVY_SHARE * STORE_SHARDS_MAX]; /* the heaviest first */
    unsigned n = 0;

    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        if (!slot_set_has(&p->placed, slot) && weight_of(p, slot) > p->mean / HEAVY_SHARE + 1) {
            unsigned at = n++;
            assert(n <= sizeof heavy / sizeof *heavy);
            for (; at > 0 && weight_of(p, heavy[at - 1]) < weight_of(p, slot); at--) {
                heavy[at] = heavy[at - 1];
            }
            heavy[at] = (uint16_t)slot;
        }
    }
    for (unsigned i = 0; i < n; i++) {
        if (!place_heavy(p, heavy[i])) {
            return false;
        }
    }
    return true;
}

/* Keeps idle slots where they are. Moving them would copy their data and relieve no shard. Slots are judged in blocks,
 * so that scattered load does not cut a shard into thousands of ranges. A block is idle if the mean load of its light
 * slots is below weight_min. */
static void place_idle(struct planner *p)
{
    for (unsigned first = 0; first < KEY_SLOTS; first += IDLE_BLOCK_SLOTS) {
        uint64_t weight = 0;
        for (unsigned slot = first; slot < first + IDLE_BLOCK_SLOTS; slot++) {
            weight += slot_set_has(&p->placed, slot) ? 0 : weight_of(p, slot) - p->weight_min;
        }
        for (unsigned slot = first; slot < first + IDLE_BLOCK_SLOTS; slot++) {
            if (weight < IDLE_BLOCK_SLOTS * p->weight_min && !slot_set_has(&p->placed, slot) &&
                stays(p, p->plan->owner[slot])) {
                assign_slot(p, slot, p->plan->owner[slot]);
            }
        }
    }
}

/* Returns the lowest weight up to which the shards that stay must be filled, so that they hold everything. */
static uint64_t find_level(const struct planner *p)
{
    uint64_t low = 0, high = p->total;

    while (low < high) {
        const uint64_t level = low + (high - low) / 2;
        uint64_t held = 0;
        for (unsigned shard = 0; shard < STORE_SHARDS_MAX && held < p->total; shard++) {
            held += stays(p, shard) ? max_u64(level, p->placed_weight[shard]) : 0;
        }
        if (held >= p->total) {
            high = level;
        } else {
            low = level + 1;
        }
    }
    return low;
}

/* Returns the slot at which a run for `to` begins, and sets `*step` to its direction. The run begins next to a range of
 * `to` if possible, or else at the highest slot. */
static unsigned find_edge(const struct planner *p, unsigned from, unsigned to, unsigned *step)
{
    const uint8_t *owner = p->plan->owner;

    *step = KEY_SLOTS - 1;
    for (unsigned slot = 0; slot + 1 < KEY_SLOTS; slot++) {
        if (owner[slot] == from && owner[slot + 1] == to) {
            return slot;
        }
        if (owner[slot] == to && owner[slot + 1] == from) {
            *step = 1;
            return slot + 1;
        }
    }
    return KEY_SLOTS - 1;
}

/* Give light slots until one of the two shards is at the level, or `to` is full. */
static void give_run(struct planner *p, unsigned from, unsigned to, uint64_t level)
{
    const uint64_t kept = stays(p, from) ? level : 0;
    unsigned step;

    if (p->weight[from] <= kept || !stays(p, to) || p->weight[to] >= level) {
        return;
    }
    for (unsigned n = 0, slot = find_edge(p, from, to, &step); n < KEY_SLOTS; n++, slot = (slot + step) % KEY_SLOTS) {
        if (p->plan->owner[slot] != from || slot_set_has(&p->placed, slot)) {
            continue;
        }
        const uint64_t half = (weight_of(p, slot) + 1) / 2;
        if (p->weight[from] < kept + half || p->weight[to] + half > level || !slot_fits(p, to, slot)) {
            return;
        }
        assign_slot(p, slot, to);
    }
}

/* Places the slots that rounding and full shards have left at draining shards. Returns false if they don't fit. */
static bool place_remains(struct planner *p)
{
    unsigned to = NO_SHARD;

    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        if (stays(p, p->plan->owner[slot])) {
            to = NO_SHARD;
            continue;
        }
        if (to == NO_SHARD || !slot_fits(p, to, slot)) {
            to = lightest(p, p->weight, slot);
        }
        if (to == NO_SHARD) {
            return false;
        }
        assign_slot(p, slot, to);
    }
    return true;
}

static bool spread(struct planner *p)
{
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        if (slot_set_has(&p->input->pinned, slot) && stays(p, p->input->owner[slot])) {
            assign_slot(p, slot, p->input->owner[slot]);
        }
    }
    if (!place_all_heavy(p)) {
        return false;
    }
    if (p->input->is_auto_load && p->plan->measure == PLAN_BY_LOAD) {
        place_idle(p);
    }
    const uint64_t level = find_level(p);
    for (unsigned from = STORE_SHARDS_MAX; from-- > 0;) {
        for (unsigned to = STORE_SHARDS_MAX; to-- > 0;) {
            give_run(p, from, to, level);
        }
    }
    return place_remains(p);
}

bool plan_balance(const struct balance_input *input, enum plan_measure measure, struct plan *plan)
{
    uint64_t before[STORE_SHARDS_MAX], change = 0;
    unsigned n_staying = 0;
    bool must_move = false;
    struct planner p;

    begin(&p, input, plan);
    weigh(&p, measure);
    memcpy(before, p.weight, sizeof before);
    for (unsigned shard = 0; shard < STORE_SHARDS_MAX; shard++) {
        n_staying += stays(&p, shard);
        must_move |= stays(&p, shard) ? p.weight[shard] == 0 : p.weight[shard] > 0;
    }
    if (n_staying == 0) {
        return false;
    }
    p.mean = p.total / n_staying;
    if (!spread(&p)) {
        return false;
    }
    for (unsigned shard = 0; shard < STORE_SHARDS_MAX; shard++) {
        change = max_u64(change, distance(before[shard], p.weight[shard]));
    }
    plan->imbalance_percent = (unsigned)((double)change * 100 / (double)p.mean);
    if (plan->imbalance_percent < TOLERANCE_PERCENT && !must_move) {
        memcpy(plan->owner, input->owner, sizeof plan->owner);
    }
    return true;
}

bool plan_has_empty_shard(const struct balance_input *input)
{
    bool has_empty = false;

    for (unsigned shard = 0; shard < STORE_SHARDS_MAX; shard++) {
        has_empty |= input->shards[shard].is_present && memchr(input->owner, (int)shard, KEY_SLOTS) == NULL;
    }
    return has_empty;
}

bool plan_give(const struct balance_input *input, const struct slot_set *slots, unsigned target, struct plan *plan)
{
    struct planner p;
    uint64_t added = 0;

    begin(&p, input, plan);
    plan->measure = PLAN_BY_SLOTS;
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        if (slot_set_has(slots, slot) && input->owner[slot] != target) {
            plan->owner[slot] = (uint8_t)target;
            added += input->bytes[slot];
        }
    }
    return added == 0 || input->shards[target].evicts || fits(&input->shards[target], p.peak_bytes[target] + added);
}

bool plan_next_move(const struct balance_input *input, const struct plan *plan, uint64_t busy, struct plan_move *move)
{
    uint64_t bytes = 0;
    bool is_found = false;

    /* Start at the highest slot, as give_run does, so that the source's ranges stay contiguous between moves. */
    for (unsigned slot = KEY_SLOTS; slot-- > 0;) {
        const unsigned source = input->owner[slot], target = plan->owner[slot];
        if (!is_found && source != target && ((busy >> source | busy >> target) & 1) == 0) {
            *move = (struct plan_move){.source = source, .target = target};
            is_found = true;
        }
        if (is_found && source == move->source && target == move->target) {
            if (bytes >= plan->move_bytes[source] && input->bytes[slot] > 0) {
                break;
            }
            slot_set_add(&move->slots, slot);
            bytes += input->bytes[slot];
        }
    }
    return is_found;
}

struct plan_rest plan_rest(const struct balance_input *input, const struct plan *plan)
{
    struct plan_rest rest = {0};

    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        if (input->owner[slot] != plan->owner[slot]) {
            rest.slots++;
            rest.bytes += input->bytes[slot];
        }
    }
    return rest;
}

enum plan_retry plan_retry(unsigned failures, uint64_t failing_ms, enum plan_cause cause)
{
    if (failures < FAILURES_MAX) {
        return PLAN_RETRY;
    }
    return cause == PLAN_NO_MEMORY || (cause == PLAN_OTHER_CAUSE && failing_ms >= FAILING_MS_MAX) ? PLAN_GIVE_UP
                                                                                                  : PLAN_PAUSE;
}

uint64_t plan_backoff_ms(unsigned failures)
{
    return (uint64_t)BACKOFF_MS << (failures < FAILURES_MAX ? failures : FAILURES_MAX);
}

bool plan_has_lasted(bool holds, uint64_t now_ms, uint64_t wait_ms, uint64_t *since_ms)
{
    if (!holds) {
        *since_ms = 0;
    } else if (*since_ms == 0) {
        *since_ms = now_ms;
    }
    return holds && now_ms - *since_ms >= wait_ms;
}

bool plan_slot_rests(uint64_t epoch, uint64_t now_ms)
{
    return epoch > 1 && epoch + REST_MS > now_ms;
}
