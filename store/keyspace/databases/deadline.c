/* A tournament tree (Knuth, TAOCP 5.2.3): the keys are its leaves, and each inner node names the soonest key beneath
 * it. A change replays the matches on one path to the root, and as a rule only the first two.
 *
 * A heap is several times slower when millions of keys expire. It moves a key at every level, and learns its path one
 * cache miss at a time. Here keys stay in their places.
 *
 * Equal deadlines are ordered by name, and reading a name is a cache miss. So each match keeps its *margin*: where the
 * loser first differs from the winner, and what it has there (offset-value coding; Conner, 1977). When a key leaves,
 * the margins by which it won tell the order of its rivals. Only equal margins need the keys.
 *
 * The tree is divided into groups of 64 seats, so that it grows without copying. The seats of tier 0 are the places of
 * the keys. Seat i of a higher tier holds a copy of the winner of group i of the tier below. The top tier has one
 * group. */
#include "store/keyspace/databases/deadline.h"

#include <assert.h>
#include <stdlib.h>

#include "store/entry/allocate.h"

#define SEAT_BITS 6u
#define SEATS (1u << SEAT_BITS)
#define SEARCH_WALKS 4u
#define VACANT ((struct deadline){.at_ms = KEYSPACE_NO_DEADLINE})

static_assert(DEADLINE_TIERS_MAX * SEAT_BITS >= 32, "the tiers have a seat for every place");

/* A margin grows with the loser. Names are split into units, and padded with zeros. If they first differ in unit i, the
 * margin is UNITS - 1 - i, followed by the bits of the loser's unit. If they agree in the first UNITS, it is 0.
 * For keys a <= b <= c, the margin of a and c is the larger of the margins of a and b, and of b and c. */
#define UNIT_BYTES 3u
#define UNITS 255u
#define MARGIN_LATER (UNITS << 8 * UNIT_BYTES) /* the loser has a later deadline, or is vacant */
#define MARGIN_UNKNOWN UINT32_MAX

/* A deadline in 14 bytes: addresses have 48 bits. */
struct seat {
    uint64_t at_ms;
    uint32_t key_low;
    uint16_t key_high;
} __attribute__((packed));

/* Node 1 is the root, the children of node i are 2i and 2i + 1, and node SEATS + s is seat s. */
struct deadline_group {
    uint8_t winners[SEATS]; /* the seat of each inner node's winner */
    uint32_t margins[SEATS];
    struct seat seats[SEATS];
};

static inline struct deadline_group *group_of(const struct deadlines *deadlines, unsigned tier, uint32_t i)
{
    return deadlines->tiers[tier].groups[i / SEATS];
}

static inline struct key *seat_key(const struct seat *seat)
{
    return (struct key *)(uintptr_t)((uint64_t)seat->key_high << 32 | seat->key_low);
}

static inline struct deadline seat_get(const struct deadline_group *group, unsigned i)
{
    return (struct deadline){.at_ms = group->seats[i].at_ms, .key = seat_key(&group->seats[i])};
}

static inline void seat_set(struct deadline_group *group, unsigned i, struct deadline deadline)
{
    const uint64_t address = (uintptr_t)deadline.key;
    assert(address >> 48 == 0);
    group->seats[i] =
        (struct seat){.at_ms = deadline.at_ms, .key_low = (uint32_t)address, .key_high = (uint16_t)(address >> 32)};
}

static inline struct deadline seat_at(const struct deadlines *deadlines, unsigned tier, uint32_t i)
{
    return seat_get(group_of(deadlines, tier, i), i % SEATS);
}

static inline unsigned winner_of(const struct deadline_group *group, unsigned node)
{
    return node >= SEATS ? node - SEATS : group->winners[node];
}

/* --- Matches ------------------------------------------------------------------------------------------------------ */

struct match {
    bool is_lost; /* the first of the two seats has lost */
    uint32_t margin;
};

static inline unsigned name_byte(const struct key_view *view, size_t i)
{
    return i < view->name_len ? view->name[i] : 0;
}

static struct match names_play(const struct key *a, const struct key *b)
{
    struct key_view x;
    struct key_view y;
    key_view(a, &x);
    key_view(b, &y);
    const size_t shorter = x.name_len < y.name_len ? x.name_len : y.name_len;
    const size_t longer = x.name_len + y.name_len - shorter;
    size_t i = 0;
    while (i + 8 <= shorter && memcmp(x.name + i, y.name + i, 8) == 0) {
        i += 8;
    }
    while (i < longer && name_byte(&x, i) == name_byte(&y, i)) {
        i++;
    }
    struct match match = {.is_lost = i < longer ? name_byte(&x, i) > name_byte(&y, i) : x.name_len > y.name_len};
    const size_t unit = i / UNIT_BYTES;
    if (i < longer && unit < UNITS) {
        match.margin = UNITS - 1 - (uint32_t)unit;
        for (i = unit * UNIT_BYTES; i < (unit + 1) * UNIT_BYTES; i++) {
            match.margin = match.margin << 8 | name_byte(match.is_lost ? &x : &y, i);
        }
    }
    return match;
}

static inline struct match play(struct deadline a, struct deadline b)
{
    if (a.at_ms != b.at_ms || a.key == NULL) {
        return (struct match){.is_lost = a.at_ms > b.at_ms, .margin = MARGIN_LATER};
    }
    return names_play(a.key, b.key);
}

/* Replay the matches of a seat that has changed. On entry, `*behind` is the margin by which the seat's new key would
 * lose to its old one, or MARGIN_UNKNOWN. On return, it is that margin for the group's new and old winner. Returns
 * false if the group's winner has not changed. */
static inline bool group_replay(struct deadline_group *group, unsigned seat, uint32_t *behind)
{
    unsigned winner = seat;
    uint32_t ours = *behind;
    for (unsigned node = SEATS + seat; node > 1; node /= 2) {
        const unsigned rival = winner_of(group, node ^ 1);
        const bool rival_had_won = rival == group->winners[node / 2];
        const uint32_t old = group->margins[node / 2];
        struct match match = {.is_lost = rival_had_won || ours > old, .margin = ours > old ? ours : old};
        if (ours == MARGIN_UNKNOWN || (ours == old && !rival_had_won)) {
            match = play(seat_get(group, winner), seat_get(group, rival));
        }
        group->margins[node / 2] = match.margin;
        if (rival_had_won && match.is_lost) {
            return false;
        }
        winner = match.is_lost ? rival : winner;
        ours = match.is_lost ? old : ours;
        group->winners[node / 2] = (uint8_t)winner;
    }
    *behind = ours;
    return true;
}

/* Set queue index `i`, and replay its matches. `behind` is as for group_replay. Never reads the key that was there:
 * each of its copies is overwritten before that seat plays. */
static void put(struct deadlines *deadlines, uint32_t i, struct deadline deadline, uint32_t behind)
{
    for (unsigned tier = 0; tier < deadlines->n_tiers; tier++, i /= SEATS) {
        struct deadline_group *group = group_of(deadlines, tier, i);
        seat_set(group, i % SEATS, deadline);
        if (!group_replay(group, i % SEATS, &behind)) {
            return;
        }
        deadline = seat_get(group, group->winners[1]);
    }
    deadlines->first = deadline;
}

/* --- Fetching ahead ----------------------------------------------------------------------------------------------- */

/* The tiers from this one up are small enough to stay in the caches. */
#define TIER_CACHED 2u
/* Each removal reads the removed key, the key that fills its slot, and the keys of a tie or two. */
#define PREFETCH_KEYS_MAX (6 * DEADLINE_PREFETCH)
/* The offset in a key's block at which names typically begin to differ. */
#define PREFETCH_NAME_AT 40u

struct subtree {
    uint32_t margin; /* the margin by which the subtree's winner loses to the soonest key */
    uint32_t group;
    uint16_t tier, node;
};

/* The subtrees whose winners leave next, in that order as far as their margins tell. */
struct forecast {
    struct subtree next[DEADLINE_PREFETCH];
    unsigned n;
};

static inline void forecast_offer(struct forecast *forecast, struct subtree subtree)
{
    unsigned k = forecast->n;
    if (k == DEADLINE_PREFETCH && subtree.margin >= forecast->next[--k].margin) {
        return;
    }
    forecast->n = k + 1;
    for (; forecast->next[k - 1].margin > subtree.margin; k--) {
        forecast->next[k] = forecast->next[k - 1];
    }
    forecast->next[k] = subtree;
}

/* Fills `seats` with the seats in TIER_CACHED of the keys that leave next, and returns their number. */
static unsigned forecast_seats(const struct deadlines *deadlines, uint32_t seats[DEADLINE_PREFETCH])
{
    struct forecast forecast = {.next = {{.tier = (uint16_t)(deadlines->n_tiers - 1), .node = 1}}, .n = 1};
    for (unsigned k = 0; k < forecast.n; k++) {
        const struct subtree from = forecast.next[k];
        seats[k] = from.group;
        for (unsigned tier = from.tier, top = from.node; tier >= TIER_CACHED; tier--, top = 1) {
            const struct deadline_group *group = deadlines->tiers[tier].groups[seats[k]];
            const unsigned seat = winner_of(group, top);
            for (unsigned node = SEATS + seat; node > top; node /= 2) {
                const uint32_t margin = group->margins[node / 2];
                if (margin != MARGIN_LATER) {
                    forecast_offer(&forecast, (struct subtree){margin > from.margin ? margin : from.margin, seats[k],
                                                               (uint16_t)tier, (uint16_t)(node ^ 1)});
                }
            }
            seats[k] = seats[k] * SEATS + seat;
        }
    }
    return forecast.n;
}

/* The seats of the keys that will be read. */
struct wanted {
    const struct seat *seats[PREFETCH_KEYS_MAX];
    unsigned n;
};

/* A seat may span two cache lines. Inlined, because GCC drops calls of a function that only prefetches. */
__attribute__((always_inline)) static inline void seat_prefetch(const struct seat *seat)
{
    __builtin_prefetch(seat);
    __builtin_prefetch(&seat->key_high);
}

static inline void want(struct wanted *wanted, const struct seat *seat)
{
    seat_prefetch(seat);
    if (wanted->n < PREFETCH_KEYS_MAX) {
        wanted->seats[wanted->n++] = seat;
    }
}

/* Simulate the matches after the removal of the key at index `i`: prefetch the winners' seats, and add the seats that
 * tie to `wanted`. */
static void rehearse(const struct deadlines *deadlines, uint32_t i, struct wanted *wanted)
{
    uint32_t least = MARGIN_LATER;
    const struct seat *best = &group_of(deadlines, 0, i)->seats[i % SEATS];
    for (unsigned tier = 0; tier < deadlines->n_tiers; tier++, i /= SEATS) {
        const struct deadline_group *group = group_of(deadlines, tier, i);
        for (unsigned node = SEATS + i % SEATS; node > 1; node /= 2) {
            const uint32_t margin = group->margins[node / 2];
            const struct seat *rival = &group->seats[winner_of(group, node ^ 1)];
            if (margin == least && margin != MARGIN_LATER) {
                want(wanted, best);
                want(wanted, rival);
            }
            best = margin < least ? rival : best;
            least = margin < least ? margin : least;
        }
        seat_prefetch(best);
        seat_prefetch(&group->seats[i % SEATS]);
    }
}

/* Each step is done for all keys before the next step, so that their cache and TLB misses overlap. */
void deadlines_prefetch(const struct deadlines *deadlines)
{
    const struct deadline_group *groups[DEADLINE_PREFETCH];
    uint32_t seats[DEADLINE_PREFETCH];
    struct wanted wanted = {.n = 0};
    if (deadlines->n_tiers <= TIER_CACHED) {
        return;
    }
    const unsigned n = forecast_seats(deadlines, seats);
    for (unsigned k = 0; k < n; k++) {
        const uint32_t filler = deadlines->n - 1 - k;
        want(&wanted, &group_of(deadlines, TIER_CACHED, seats[k])->seats[seats[k] % SEATS]);
        want(&wanted, &group_of(deadlines, 0, filler)->seats[filler % SEATS]);
    }
    for (unsigned tier = TIER_CACHED; tier-- > 0;) {
        for (unsigned k = 0; k < n; k++) {
            groups[k] = deadlines->tiers[tier].groups[seats[k]];
        }
        for (unsigned k = 0; k < n; k++) {
            seats[k] = seats[k] * SEATS + groups[k]->winners[1];
        }
        for (unsigned k = 0; k < n; k++) {
            __builtin_prefetch(&groups[k]->margins[1]);
            __builtin_prefetch(&groups[k]->margins[(SEATS + seats[k] % SEATS) / 4]);
            __builtin_prefetch(&groups[k]->margins[(SEATS + seats[k] % SEATS) / 2]);
        }
    }
    for (unsigned k = 0; k < n; k++) {
        rehearse(deadlines, seats[k], &wanted);
    }
    for (size_t offset = 0; offset <= PREFETCH_NAME_AT; offset += PREFETCH_NAME_AT) {
        for (unsigned k = 0; k < wanted.n; k++) {
            __builtin_prefetch((const char *)seat_key(wanted.seats[k]) + offset);
        }
    }
}

/* --- Growing and shrinking ---------------------------------------------------------------------------------------- */

static void tier_push(struct deadline_tier *tier, struct memory *memory)
{
    if (tier->n == tier->capacity) {
        tier->capacity = tier->capacity == 0 ? 4 : 2 * tier->capacity;
        tier->groups = must_realloc(tier->groups, tier->capacity * sizeof *tier->groups);
    }
    struct deadline_group *group = memory_alloc(memory, MEMORY_FIXED, sizeof *group);
    for (unsigned i = SEATS; i-- > 0;) {
        seat_set(group, i, VACANT);
        group->margins[i] = MARGIN_LATER;
        group->winners[i] = (uint8_t)winner_of(group, 2 * i + 1);
    }
    tier->groups[tier->n++] = group;
}

/* Resize tier 0 to `n_groups`, which is one more or one less than now. Added and removed groups are vacant. */
static void resize(struct deadlines *deadlines, uint32_t n_groups)
{
    const unsigned n_tiers = deadlines->n_tiers;
    for (unsigned i = 0; i < DEADLINE_TIERS_MAX; i++) {
        struct deadline_tier *tier = &deadlines->tiers[i];
        if (tier->n < n_groups) {
            tier_push(tier, deadlines->memory);
        } else if (tier->n > n_groups) {
            memory_release(deadlines->memory, MEMORY_FIXED, tier->groups[--tier->n], sizeof(struct deadline_group));
        }
        deadlines->n_tiers = n_groups > 0 ? i + 1 : deadlines->n_tiers;
        n_groups = n_groups > 1 ? (n_groups + SEATS - 1) / SEATS : 0;
    }
    if (deadlines->n_tiers > n_tiers) { /* a new top tier gets the winner of the old one */
        struct deadline_group *top = deadlines->tiers[n_tiers].groups[0];
        uint32_t behind = MARGIN_UNKNOWN;
        seat_set(top, 0, deadlines->first);
        (void)group_replay(top, 0, &behind);
    }
}

/* --- Changes ------------------------------------------------------------------------------------------------------ */

void deadlines_init(struct deadlines *deadlines, struct memory *memory)
{
    *deadlines = (struct deadlines){.memory = memory, .first = VACANT};
}

void deadlines_fini(struct deadlines *deadlines)
{
    for (unsigned i = 0; i < DEADLINE_TIERS_MAX; i++) {
        free(deadlines->tiers[i].groups);
        deadlines->tiers[i].groups = NULL;
    }
}

void deadlines_add(struct deadlines *deadlines, struct key *key, uint64_t at_ms)
{
    assert(key_has_deadline(key));
    assert(at_ms != KEYSPACE_NO_DEADLINE);
    assert(deadlines->n < UINT32_MAX);
    const uint32_t place = deadlines->n++;
    if (place / SEATS == deadlines->tiers[0].n) {
        resize(deadlines, place / SEATS + 1);
    }
    key_queue_index_set(key, place);
    put(deadlines, place, (struct deadline){.at_ms = at_ms, .key = key}, MARGIN_UNKNOWN);
}

void deadlines_change(struct deadlines *deadlines, uint32_t place, struct key *key, uint64_t at_ms)
{
    assert(place < deadlines->n);
    key_queue_index_set(key, place);
    put(deadlines, place, (struct deadline){.at_ms = at_ms, .key = key}, MARGIN_UNKNOWN);
}

/* Remove a key; the last key fills the gap. `behind` is the margin by which the last key loses to the removed key, if
 * known. */
static void vacate(struct deadlines *deadlines, uint32_t place, uint32_t behind)
{
    assert(place < deadlines->n);
    const uint32_t last = deadlines->n - 1;
    const struct deadline moved = seat_at(deadlines, 0, last);
    if (place != last) {
        key_queue_index_set(moved.key, place);
        put(deadlines, place, moved, behind);
    }
    put(deadlines, last, VACANT, MARGIN_LATER);
    deadlines->n = last;
    /* One group is kept in reserve. */
    if (last / SEATS + 2 < deadlines->tiers[0].n) {
        resize(deadlines, deadlines->tiers[0].n - 1);
    }
}

void deadlines_remove(struct deadlines *deadlines, uint32_t place)
{
    vacate(deadlines, place, MARGIN_UNKNOWN);
}

void deadlines_remove_first(struct deadlines *deadlines)
{
    assert(deadlines->n > 0);
    const uint32_t place = key_queue_index_get(deadlines->first.key);
    vacate(deadlines, place, play(deadlines->first, seat_at(deadlines, 0, deadlines->n - 1)).margin);
}

void deadlines_moved(struct deadlines *deadlines, struct key *key)
{
    uint32_t i = key_queue_index_get(key);
    assert(i < deadlines->n);
    const struct deadline seat = seat_at(deadlines, 0, i);
    const struct key *old = seat.key;
    for (unsigned tier = 0; tier < deadlines->n_tiers && seat_at(deadlines, tier, i).key == old; tier++, i /= SEATS) {
        seat_set(group_of(deadlines, tier, i), i % SEATS, (struct deadline){.at_ms = seat.at_ms, .key = key});
    }
    if (deadlines->first.key == old) {
        deadlines->first.key = key;
    }
}

/* --- Queries ------------------------------------------------------------------------------------------------------ */

const struct key *deadlines_at(const struct deadlines *deadlines, uint32_t place)
{
    return seat_at(deadlines, 0, place).key;
}

struct deadline deadlines_entry_at(const struct deadlines *deadlines, uint32_t place)
{
    return seat_at(deadlines, 0, place);
}

const struct deadline *deadlines_first(const struct deadlines *deadlines)
{
    return deadlines->n > 0 ? &deadlines->first : NULL;
}

void deadlines_each_due(const struct deadlines *deadlines, uint64_t time_ms, bool (*each)(void *ctx, struct key *key),
                        void *ctx)
{
    if (!deadlines_are_due(deadlines, time_ms)) {
        return;
    }
    unsigned tier = deadlines->n_tiers - 1;
    for (uint32_t i = 0; tier < deadlines->n_tiers;) {
        const struct deadline seat = seat_at(deadlines, tier, i);
        const bool is_due = seat.key != NULL && seat.at_ms <= time_ms;
        if (is_due && tier > 0) {
            tier--;
            i *= SEATS;
            continue;
        }
        if (is_due && !each(ctx, seat.key)) {
            return;
        }
        for (i++; i % SEATS == 0 && tier < deadlines->n_tiers; i /= SEATS) {
            tier++;
        }
    }
}

/* Follows the soonest key from the root down, and passes each rival that it has beaten to `suits`. If a rival is
 * unsuitable too, `random` decides which of the two to follow. Returns the earliest deadline of a suitable key, or
 * `best_ms`. */
static uint64_t walk(const struct deadlines *deadlines, uint64_t random, uint64_t best_ms,
                     bool (*suits)(void *ctx, const struct key *key), void *ctx)
{
    uint32_t i = 0;
    for (unsigned tier = deadlines->n_tiers; tier-- > 0;) {
        const struct deadline_group *group = deadlines->tiers[tier].groups[i];
        unsigned node = 1;
        for (; node < SEATS; random >>= 1) {
            node = 2 * node + (winner_of(group, 2 * node) != group->winners[node]);
            const struct deadline rival = seat_get(group, winner_of(group, node ^ 1));
            if (rival.at_ms < best_ms && suits(ctx, rival.key)) {
                best_ms = rival.at_ms;
            }
            node ^= rival.at_ms < best_ms && (random & 1);
        }
        i = i * SEATS + node - SEATS;
    }
    return best_ms;
}

void deadlines_search(const struct deadlines *deadlines, uint64_t random,
                      bool (*suits)(void *ctx, const struct key *key), void *ctx)
{
    if (deadlines->n == 0 || suits(ctx, deadlines->first.key)) {
        return;
    }
    uint64_t best_ms = KEYSPACE_NO_DEADLINE;
    for (unsigned i = 0; i < SEARCH_WALKS; i++, random = random << 13 | random >> 51) {
        best_ms = walk(deadlines, random, best_ms, suits, ctx);
    }
}

size_t deadlines_bytes(const struct deadlines *deadlines)
{
    size_t bytes = 0;
    for (const struct deadline_tier *tier = deadlines->tiers; tier < deadlines->tiers + DEADLINE_TIERS_MAX; tier++) {
        bytes += tier->n * sizeof(struct deadline_group) + tier->capacity * sizeof *tier->groups;
    }
    return bytes;
}
