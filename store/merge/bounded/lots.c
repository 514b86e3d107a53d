#include "store/merge/bounded/lots.h"

#include "base/levels.h"
#include "store/plant.h"

/* A group with more shares and transfers than this keeps only the newest lot of each origin. */
#define OWNED_MAX 16u

/* Returns the lot's name, which is never 0. Timestamps of one origin give different lots, and those of two origins
 * collide with a chance of 2^-62. */
uint64_t lots_name(struct dot dot)
{
    return 1 + (dot.timestamp + dot.origin * UINT64_C(0x9e3779b97f4a7c15)) % (UINT64_C(1) << 62);
}

/* The anchor of a lot, or NULL if the lot was deleted. */
static const struct version *anchor_of(const struct cell *head, uint64_t lot)
{
    for (unsigned i = 0; i < head->n; i++) {
        const struct version *v = &head->at[i];
        if (lot == 0 ? v->kind == VERSION_LIFE && v->amount.integer == 0
                     : lots_is_anchor(v) && lots_name(v->dot) == lot) {
            return v;
        }
    }
    return NULL;
}

static bool has_lot(const struct cell *head, uint64_t lot)
{
    for (unsigned i = 0; i < head->n; i++) {
        if (lots_owner(&head->at[i]) != 0 && head->at[i].number == lot) {
            return true;
        }
    }
    return false;
}

/* Drops the anchors of empty lots. A lot never gains units, so if this group sees none of them, no region has any. */
static void drop_unused_anchors(struct cell *head)
{
    for (unsigned i = head->n; i-- > 0;) {
        if (lots_is_anchor(&head->at[i]) && !has_lot(head, lots_name(head->at[i].dot))) {
            cell_remove(head, i);
        }
    }
}

/* Adds units to a transfer to `to`, or to the group's share if `to` is 0. Only a version of the current delta grows: an
 * earlier one may have been taken by its receiver. */
static void add(struct cell *head, struct dot dot, uint32_t to, uint64_t lot, int128 units)
{
    const struct version empty = {
        .dot = dot, .kind = to != 0 ? VERSION_TRANSFER : VERSION_SHARE, .about = to, .number = lot};
    struct version *v = cell_find_or_add(head, &empty);
    v->amount.integer = int128_add(v->amount.integer, units);
}

void lots_begin(struct cell *head, struct dot dot, int128 units, unsigned level)
{
    for (unsigned i = head->n; i-- > 0;) {
        if (lots_owner(&head->at[i]) == dot.origin) {
            cell_remove(head, i);
        }
    }
    drop_unused_anchors(head);
    add(head, dot, 0, level >= LEVEL_LOTS ? lots_name(dot) : 0, units);
    if (level >= LEVEL_LOTS) {
        (void)cell_put(head, dot, VERSION_TRANSFER, dot.origin);
    }
}

int128 lots_life_amount(const struct cell *head)
{
    return (cell_kinds(head) & KINDS_OF_ESCROW) != 0 && !has_lot(head, 0);
}

void lots_take(struct cell *head, struct dot dot, unsigned i, int128 units)
{
    const uint64_t lot = head->at[i].number;
    cell_remove(head, i);
    add(head, dot, 0, lot, units);
}

/* The owner's newest lot from the same origin as `lot`. A delete that has seen that lot has seen `lot` too. */
static uint64_t newest_lot(const struct cell *head, uint32_t owner, uint64_t lot)
{
    const struct version *newest = lot != 0 ? anchor_of(head, lot) : NULL;
    for (unsigned i = 0; newest != NULL && i < head->n; i++) {
        const struct version *v = &head->at[i];
        const struct version *anchor = lots_owner(v) == owner && v->number != 0 ? anchor_of(head, v->number) : NULL;
        if (anchor != NULL && anchor->dot.origin == newest->dot.origin &&
            anchor->dot.timestamp > newest->dot.timestamp) {
            newest = anchor;
        }
    }
    return newest != NULL ? lots_name(newest->dot) : lot;
}

void lots_fold(struct cell *head, struct dot dot)
{
    unsigned n_owned = 0;
    for (unsigned i = 0; i < head->n; i++) {
        n_owned += lots_owner(&head->at[i]) == dot.origin;
    }
    for (unsigned i = head->n; i-- > 0;) {
        const struct version v = head->at[i];
        if (lots_owner(&v) != dot.origin) {
            continue;
        }
        const uint64_t lot = n_owned > OWNED_MAX ? newest_lot(head, dot.origin, v.number) : v.number;
        if (v.kind != VERSION_SHARE || v.dot.timestamp != dot.timestamp || v.number != lot) {
            cell_remove(head, i);
            add(head, dot, 0, lot, v.amount.integer);
            i = head->n; /* restart the loop: the versions have moved */
        }
    }
    drop_unused_anchors(head);
}

/* The owner's smallest share or transfer, or NULL if it has no units. */
static struct version *smallest_of(struct cell *head, uint32_t owner)
{
    struct version *smallest = NULL;
    for (unsigned i = 0; i < head->n; i++) {
        struct version *v = &head->at[i];
        if (lots_owner(v) == owner && v->amount.integer > 0 &&
            (smallest == NULL || v->amount.integer < smallest->amount.integer)) {
            smallest = v;
        }
    }
    return smallest;
}

/* Transfers from the smallest lots first, so that few lots remain. */
void lots_give(struct cell *head, struct dot dot, uint32_t to, int128 units)
{
    lots_fold(head, dot);
    for (struct version *share; units > 0 && (share = smallest_of(head, dot.origin)) != NULL;) {
        const uint64_t lot = share->number;
        const int128 part = share->amount.integer < units ? share->amount.integer : units;
        share->amount.integer -= part;
        if (share->amount.integer == 0 && lot != 0) {
            cell_remove(head, (unsigned)(share - head->at));
        }
        add(head, dot, to, lot, part);
        units -= part;
    }
}

bool lots_drop_deleted(struct cell *head)
{
    const unsigned n = head->n;
    for (unsigned i = n; i-- > 0 && !STORE_PLANT(STORE_PLANT_MERGE_RESET_REVIVES);) {
        if (lots_owner(&head->at[i]) != 0 && anchor_of(head, head->at[i].number) == NULL) {
            cell_remove(head, i);
        }
    }
    return head->n != n;
}
