#include "cmd/lockstepd/util/account.h"

#include <assert.h>

#include "base/number.h"
#include "base/refusable.h"

/* Measuring memory takes some microseconds, so it is repeated only after this many bytes and this part of the free
 * memory, or after this much time. Near the fatal limit it is repeated after a part of what is left. */
#define UNMEASURED_BYTES ((uint64_t)2 * 1024 * 1024)
#define UNMEASURED_PART 16u
#define UNMEASURED_LAST_PART 8u
#define CLAIM_INTERVAL_US 1000u
/* Memory is short while less than this part of the limit is free. */
#define SHORT_PART 16u
/* While the interpreters hold more than this part of the limit, the data could outgrow the rest within a tick. */
#define WATCHED_PART 8u
/* Within a tick, the heap is trimmed again only after the process has grown by this part of the limit. */
#define TRIMMED_PART 16u
/* The copies that a write has at its leader: in its entry, the log's buffer and the data. With many links, their queues
 * take more than the data and the client's buffer, which is free by then. */
#define LEADER_COPIES 3u
/* The work without the turn may take this part of the limit together, which fits into the margin. */
#define BESIDE_PART 32u
/* What account_spare leaves to buffers, and to the growth between two of its calls. */
#define SPARE_MARGIN_PART 32u
#define SPARE_MARGIN_BYTES_MIN ((uint64_t)8 * 1024 * 1024)

thread_local uint64_t account_allocated_bytes;

static uint64_t unmeasured_max(const struct account *a)
{
    const uint64_t left = a->fatal_bytes != 0 ? saturating_sub(a->fatal_bytes, a->used_bytes) : UINT64_MAX;
    const uint64_t least = min_u64(UNMEASURED_BYTES, max_u64(left / UNMEASURED_LAST_PART, ACCOUNT_LARGE_BYTES));

    return max_u64(least, account_free(a) / UNMEASURED_PART);
}

/* True if much was allocated since the last measurement. */
static bool is_stale(const struct account *a)
{
    return account_allocated_bytes > a->due_bytes;
}

static void measure(struct account *a)
{
    a->used_bytes = a->measure(a->ctx);
    a->granted_bytes = 0;
    a->due_bytes = account_allocated_bytes + unmeasured_max(a);
    a->check_due_bytes = min_u64(a->check_due_bytes, a->due_bytes);
    a->is_trimmed = a->is_trimmed && a->used_bytes < a->trimmed_bytes + a->limit_bytes / TRIMMED_PART;
    a->interpreters.bytes_max = saturating_sub(a->limit_bytes + a->interpreters.bytes, a->used_bytes) / 2;
    if (a->measured != NULL) {
        a->measured(a->ctx);
    }
}

static void trim(struct account *a)
{
    a->trim(a->ctx);
    measure(a);
    a->is_trimmed = true;
    a->trimmed_bytes = a->used_bytes;
}

uint64_t account_free(const struct account *a)
{
    return a != NULL ? saturating_sub(a->limit_bytes, a->used_bytes + a->granted_bytes) : UINT64_MAX;
}

uint64_t account_spare(struct account *a)
{
    if (a == NULL || a->fatal_bytes == 0) {
        return UINT64_MAX;
    }
    const uint64_t margin = max_u64(a->fatal_bytes / SPARE_MARGIN_PART, SPARE_MARGIN_BYTES_MIN);

    return saturating_sub(a->fatal_bytes, a->measure(a->ctx) + margin);
}

void account_tick(struct account *a, uint64_t limit_bytes, uint64_t data_bytes)
{
    a->limit_bytes = limit_bytes;
    a->data_bytes = data_bytes;
    a->first = (struct account_waiter){a->first.was_seen ? a->first.ticket : 0, a->first.bytes, false};
    measure(a);
    if (saturating_sub(a->used_bytes, data_bytes) > account_free(a)) {
        trim(a); /* data grows without reserving, and can't reuse the allocator's free memory */
    }
    a->is_trimmed = false;
    a->check_due_bytes = account_free(a) < limit_bytes / SHORT_PART ? 0 : a->check_due_bytes;
}

/* Returns true if `needed` bytes are free, or can be made free. */
static bool make_free(struct account *a, uint64_t needed)
{
    if (needed > account_free(a) && !a->is_trimmed) {
        trim(a);
    }
    while (needed > account_free(a)) {
        if (needed > account_free(a) + store_interpreters_idle_bytes(&a->interpreters) ||
            !store_interpreters_shrink(&a->interpreters, a->used_bytes > a->limit_bytes)) {
            return false;
        }
        trim(a);
    }
    return true;
}

bool account_is_short(struct account *a)
{
    measure(a);
    const bool is_short = !make_free(a, a->limit_bytes / SHORT_PART);
    a->check_due_bytes = a->due_bytes;
    return is_short;
}

/* An interpreter collects its garbage only a little above its limit. So less than it holds needs to be free here. */
void account_reclaim(struct account *a)
{
    const uint64_t idle = store_interpreters_idle_bytes(&a->interpreters);

    if (idle > a->limit_bytes / WATCHED_PART) {
        measure(a);
    }
    (void)make_free(a, idle / 3 * 2);
}

bool account_grants(struct account *a, uint64_t held, uint64_t more)
{
    const uint64_t needed = held + 2 * more;

    if (a == NULL || held + more < ACCOUNT_LARGE_BYTES) {
        return true;
    }
    if (a->granted_bytes + more > unmeasured_max(a) || is_stale(a) || needed > account_free(a)) {
        measure(a);
    }
    if (!make_free(a, needed)) {
        return false;
    }
    a->granted_bytes += more;
    return true;
}

bool account_reserve(struct account *a, uint64_t held, uint64_t more)
{
    if (a == NULL || account_grants(a, held, more)) {
        return true;
    }
    a->refusals++;
    return false;
}

static bool exceeds(uint64_t bytes, uint64_t most)
{
    return most != 0 && bytes > most;
}

bool account_reserve_request(struct account *a, uint64_t bytes, bool is_follower)
{
    if (a == NULL) {
        return true;
    }
    if (is_follower && exceeds(a->waiting_bytes + bytes, a->forwarded_max)) {
        a->refusals++;
        return false;
    }
    return account_reserve(a, bytes < ACCOUNT_LARGE_BYTES ? a->medium_bytes : 0, bytes);
}

uint64_t account_write_copies(const struct account *a)
{
    return max_u64(LEADER_COPIES, a->n_links + 1);
}

bool account_has_plenty(const struct account *a, uint64_t bytes)
{
    return a == NULL || (account_free(a) > (account_write_copies(a) + 1) * bytes && !exceeds(bytes, a->flying_max));
}

bool account_reserve_below(struct account *a, uint64_t bytes, uint64_t most)
{
    measure(a);
    if (exceeds(a->used_bytes + bytes, most) && !a->is_trimmed) {
        trim(a);
    }
    while (exceeds(a->used_bytes + bytes, most) && store_interpreters_shrink(&a->interpreters, true)) {
        trim(a);
    }
    a->refusals += exceeds(a->used_bytes + bytes, most);
    return !exceeds(a->used_bytes + bytes, most);
}

bool account_keeps_reply(struct account *a, size_t bytes)
{
    if (a == NULL || bytes <= ACCOUNT_REQUEST_BYTES || bytes >= REFUSABLE_BYTES_MIN || a->fatal_bytes == 0 ||
        (!is_stale(a) && account_free(a) > 0)) {
        return true;
    }
    return account_reserve_below(a, 0, a->limit_bytes + saturating_sub(a->fatal_bytes, a->limit_bytes) / 4);
}

enum account_result account_check_write(struct account *a, uint64_t bytes, uint64_t *ticket)
{
    if (a == NULL || bytes < ACCOUNT_LARGE_BYTES) {
        return ACCOUNT_GRANTS;
    }
    const uint64_t flying = a->flying(a->ctx);
    const bool has_turn =
        a->first.ticket == 0 ||
        (*ticket == a->first.ticket ? bytes >= a->first.bytes : *ticket != 0 && *ticket < a->first.ticket);
    const bool is_granted =
        has_turn && !exceeds(flying + bytes, a->flying_max) &&
        account_grants(a, 2 * flying + (account_write_copies(a) - LEADER_COPIES) * bytes, 2 * bytes);

    if (!has_turn || (!is_granted && flying >= ACCOUNT_LARGE_BYTES && 2 * flying >= bytes)) {
        *ticket = *ticket != 0 ? *ticket : ++a->tickets;
        if (has_turn) {
            a->first = (struct account_waiter){*ticket, *ticket == a->first.ticket ? a->first.bytes : bytes, true};
        }
        return ACCOUNT_WAITS;
    }
    a->first = *ticket == a->first.ticket ? (struct account_waiter){0} : a->first;
    *ticket = 0;
    if (exceeds(bytes, a->write_max)) {
        a->refusals++;
        return ACCOUNT_REFUSES;
    }
    const uint64_t resident = (a->swaps ? 1 : account_write_copies(a)) * bytes;
    return is_granted || account_reserve_below(a, resident, a->fatal_bytes) ? ACCOUNT_GRANTS : ACCOUNT_REFUSES;
}

static void set_claim(struct account *a, struct account_claim *claim, uint64_t bytes)
{
    assert(a->claimed_bytes >= claim->bytes);
    a->claimed_bytes = a->claimed_bytes - claim->bytes + bytes;
    claim->bytes = bytes;
}

bool account_turn_take(struct account *a, struct account_turn *turn, uint64_t bytes)
{
    if (a == NULL) {
        return true;
    }
    const uint64_t more = saturating_sub(bytes, turn->bytes);
    if (!turn->is_queued && more <= saturating_sub(a->limit_bytes / BESIDE_PART, a->beside_bytes)) {
        a->beside_bytes += more;
        turn->bytes += more;
        return true;
    }
    if (!turn->is_queued) {
        struct account_turn **last = &a->turns;
        while (*last != NULL) {
            last = &(*last)->next;
        }
        turn->is_queued = true;
        *last = turn;
    }
    return a->turns == turn;
}

void account_turn_leave(struct account *a, struct account_turn *turn)
{
    for (struct account_turn **link = &a->turns; *link != NULL; link = &(*link)->next) {
        if (*link == turn) {
            *link = turn->next;
            break;
        }
    }
    a->beside_bytes -= turn->bytes;
    *turn = (struct account_turn){0};
}

bool account_claim_check(struct account *a, struct account_claim *claim, uint64_t now_us)
{
    if (a == NULL || now_us < claim->due_us) {
        return true;
    }
    const bool begins = claim->due_us == 0;
    claim->due_us = now_us + CLAIM_INTERVAL_US;
    if (begins) {
        return true;
    }
    const uint64_t before = claim->bytes;
    measure(a);
    if (claim->base_bytes != 0) {
        set_claim(a, claim, saturating_sub(claim->bytes + a->used_bytes, claim->base_bytes));
    }
    /* Work that has stopped growing still gives way to what can't be refused. */
    const bool fits = (claim->bytes <= before && account_free(a) > 0) || account_reserve(a, claim->bytes, 0);
    claim->base_bytes = a->used_bytes;
    return fits;
}

void account_claim_resume(struct account *a, struct account_claim *claim)
{
    if (claim->due_us != 0) {
        measure(a);
        claim->base_bytes = a->used_bytes;
    }
}

void account_claim_release(struct account *a, struct account_claim *claim)
{
    a->is_trimmed = a->is_trimmed && claim->bytes <= UNMEASURED_BYTES;
    set_claim(a, claim, 0);
    *claim = (struct account_claim){0};
}
