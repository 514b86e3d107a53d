/* `lockstep.owned`: a command over all shards calls this before and after, to check that it covered each slot once. */
#include "store/owned.h"

#include "store/commands/call.h"
#include "store/conversion.h"
#include "store/slots.h"

/* The output function of SplitMix64. Part of the format. */
static uint64_t boundary_hash(unsigned slot)
{
    uint64_t x = slot * UINT64_C(0x9e3779b97f4a7c15);

    x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
    return x ^ x >> 31;
}

/* A slot's digest is the difference between the hashes of its two boundaries, so any range needs only two hashes. */
static struct owned_digest digest_of_range(unsigned first, unsigned end)
{
    return (struct owned_digest){end - first, boundary_hash(end) - boundary_hash(first)};
}

void owned_digest_add(struct owned_digest *total, struct owned_digest part)
{
    total->n_slots += part.n_slots;
    total->sum += part.sum;
}

struct owned_digest owned_digest_of(const struct slot_set *slots)
{
    struct owned_digest digest = {0};

    for (unsigned from = 0, first, last; slot_set_next_range(slots, from, &first, &last); from = last + 1) {
        owned_digest_add(&digest, digest_of_range(first, last + 1));
    }
    return digest;
}

bool owned_digest_is_whole(struct owned_digest total)
{
    return total.n_slots == KEY_SLOTS && total.sum == digest_of_range(0, KEY_SLOTS).sum;
}

/* The reply includes the sum of the slots' epochs, which differs if a slot has left and come back. A store without a
 * table has all slots. During a conversion, a third element shows whether this shard has seen the prefix's
 * assignment. */
void cmd_owned(struct store_call *call)
{
    struct slot_set owned = {{0}};
    struct owned_digest digest = {0};
    uint64_t epochs = 0;

    if (call->argc > 2 || (call->argc == 2 && !arg_is(call->argv[1], "digest"))) {
        reply_syntax_error(call);
        return;
    }
    for (unsigned slot = 0, end; slot < KEY_SLOTS; slot = end) {
        end = store_slot_run_end(call->store, slot);
        struct store_slot facts = {.state = STORE_SLOT_OPEN};
        if (store_is_sharded(call->store)) {
            facts.state = store_slot_state(call->store, slot);
            (void)store_slot_owner(call->store, slot, &facts.epoch);
        }
        if (facts.state == STORE_SLOT_OPEN || facts.state == STORE_SLOT_FROZEN) {
            (void)slot_set_put(&owned, slot, end, true);
            owned_digest_add(&digest, digest_of_range(slot, end));
            epochs += facts.epoch * (end - slot);
        }
    }
    const bool converts = store_marker_next(call->store, &(unsigned){0}, &(struct store_marker){0});
    reply_array(call, converts ? 3 : 2);
    reply_integer(call, (int64_t)(epochs >> 1));
    reply_bulk(call, call->argc == 2 ? (struct iovec){&digest, sizeof digest} : (struct iovec){&owned, sizeof owned});
    if (converts) {
        reply_integer(call, store_count_unfrozen_prefixes(call->store));
    }
}
