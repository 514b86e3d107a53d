#include "store/merge/cells/incarnation.h"

#include "store/merge.h"

/* A deadline's amount holds two differences of timestamps. They wrap around, since clocks differ. */
#define TIMESTAMP_BITS (8 * TIMESTAMP_BYTES)

static uint64_t timestamp_less(uint64_t timestamp, uint64_t taken)
{
    return (timestamp - taken) & STORE_MERGE_SEALED;
}

static struct incarnation incarnation_read(const struct version *deadline)
{
    const uint128 bits = (uint128)deadline->amount.integer;
    const uint64_t birth = timestamp_less(deadline->dot.timestamp, (uint64_t)bits),
                   span = (uint64_t)(bits >> TIMESTAMP_BITS);
    return (struct incarnation){.birth = birth, .expired = span != 0 ? timestamp_less(birth, span) : 0};
}

void incarnation_record(struct version *deadline, struct incarnation incarnation)
{
    const uint64_t birth = incarnation.birth != 0 ? incarnation.birth : deadline->dot.timestamp;
    const uint64_t span = incarnation.expired != 0 ? timestamp_less(birth, incarnation.expired) : 0;
    deadline->amount.integer =
        (int128)((uint128)span << TIMESTAMP_BITS | timestamp_less(deadline->dot.timestamp, birth));
}

/* Only the origin that created the key copies `expired` into its later deadlines. So for a deadline with `expired`, its
 * origin and `birth` form the dot of the key's creation. */
struct incarnation incarnation_of(const struct cell *head, uint32_t origin)
{
    struct incarnation oldest = {0};
    for (unsigned i = 0; i < head->n; i++) {
        const struct version *v = &head->at[i];
        if (v->kind == VERSION_DEADLINE && (oldest.birth == 0 || incarnation_read(v).birth < oldest.birth)) {
            oldest = incarnation_read(v);
            oldest.expired = v->dot.origin == origin ? oldest.expired : 0;
        }
    }
    return oldest;
}

static bool has_extended(const struct cell *head, uint32_t own, struct incarnation successor)
{
    for (unsigned i = 0; i < head->n; i++) {
        const struct version *v = &head->at[i];
        if (v->kind == VERSION_DEADLINE && v->dot.origin == own && incarnation_read(v).birth == successor.expired) {
            return v->number == 0 || v->number > successor.birth >> STORE_MERGE_TIMESTAMP_SHIFT;
        }
    }
    return false;
}

uint64_t incarnation_find_premature(struct cell_side joined, uint32_t own)
{
    for (unsigned i = 0; i < joined.cell->n; i++) {
        const struct version *v = &joined.cell->at[i];
        if (v->kind != VERSION_DEADLINE) {
            continue;
        }
        const struct incarnation successor = incarnation_read(v);
        if (successor.expired != 0 && !vector_has_seen(joined.seen, (struct dot){v->dot.origin, successor.birth}) &&
            has_extended(joined.cell, own, successor)) {
            return successor.birth;
        }
    }
    return 0;
}
