#include "cmd/lockstepd/executor/writes/pipelining.h"

#include <assert.h>

#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/writes/batch.h"
#include "consensus/plant.h"
#include "consensus/replica/write_times.h"

/* After a conflict, pipelining is off for this many commit times, so that scripts on one key share a batch. Another
 * conflict right after that doubles the backoff. */
#define DRAIN_COMMITS 10u
#define DOUBLINGS_MAX 4u
#define READ_BYTES_MAX ((size_t)1024 * 1024)   /* larger entries are not parsed */
#define FREE_BYTES_MIN ((uint64_t)1024 * 1024) /* free memory that pipelining needs */

void pipelining_init(struct pipelining *e)
{
    list_init(&e->unread);
}

void pipelining_proposed(struct exec_batch *batch)
{
    struct pipelining *e = &batch->executor->pipelining;

    assert(batch->proposed);
    batch->position = ++e->proposed;
    list_push(&e->unread, &batch->link);
}

static bool is_in_flight(const struct executor *ex, uint64_t position)
{
    return position > ex->pipelining.proposed - ex->writes.group_commit.entries;
}

static void note_key_cb(void *ctx, uint64_t hash)
{
    const struct exec_batch *batch = ctx;
    uint64_t *written = batch->executor->pipelining.written;

    written[hash % PIPELINING_SLOTS] = written[hash / PIPELINING_SLOTS % PIPELINING_SLOTS] = batch->position;
}

bool pipelining_is_pending_cb(void *executor, uint64_t hash)
{
    const struct executor *ex = executor;
    const uint64_t *written = ex->pipelining.written;

    return is_in_flight(ex, written[hash % PIPELINING_SLOTS]) &&
           is_in_flight(ex, written[hash / PIPELINING_SLOTS % PIPELINING_SLOTS]) && !PLANT(PLANT_TRIAL_UNDRAINED);
}

/* Add the entry's keys to the filter. A large entry becomes a barrier: it would stall the loop and fill the filter. */
static void read_entry(struct executor *ex, struct exec_batch *batch)
{
    const void *data = batch->effects != NULL ? batch->effects : batch->data;

    assert(batch->proposed);
    list_remove(&batch->link);
    ex->pipelining.time_ms = store_entry_time_ms(data, batch->entry_len);
    if (batch->entry_len > READ_BYTES_MAX ||
        !store_entry_allows_speculation(ex->config.store, data, batch->entry_len, note_key_cb, batch)) {
        ex->pipelining.barrier = batch->position;
    }
}

bool pipelining_is_on(const struct executor *ex)
{
    return replica_commit_us_min(ex->replica) >= ex->limits.slow_commit_us && ex->origin == 0 &&
           replica_accepts_growth(ex->replica) && admission_excess(ex, FREE_BYTES_MIN) == 0;
}

/* True if MONITOR is in use. It would show the calls of a script that is then postponed. */
static bool is_monitored(const struct executor *ex)
{
    const struct store_script_node *node = ex->config.script_node;

    return node != NULL && node->is_monitored(node->ctx);
}

bool pipelining_may_begin(const struct exec_batch *batch)
{
    struct executor *ex = batch->executor;
    struct pipelining *e = &ex->pipelining;

    if (batch->drains || !pipelining_is_on(ex) || work_is_paused(&ex->work) ||
        (!batch->is_shared && (exec_now_us(ex) < e->drains_until_us || is_monitored(ex)))) {
        return false;
    }
    while (!list_empty(&e->unread)) {
        read_entry(ex, LIST_OWNER(e->unread.next, struct exec_batch, link));
    }
    return !is_in_flight(ex, e->barrier);
}

static void back_off(struct pipelining *e, uint64_t now_us, uint64_t commit_us)
{
    const bool recurs = now_us < e->drains_until_us + DRAIN_COMMITS / 2 * commit_us;

    e->doublings = recurs ? e->doublings + (e->doublings < DOUBLINGS_MAX) : 0;
    e->drains_until_us = now_us + (DRAIN_COMMITS * commit_us << e->doublings);
}

void pipelining_conflicted(struct exec_batch *batch)
{
    struct executor *ex = batch->executor;

    assert(ex->scripts.batch == batch && ex->scripts.speculation.is_early);
    ex->stats.early_conflicts++;
    batch->drains = true;
    if (!batch->is_shared) {
        back_off(&ex->pipelining, exec_now_us(ex), replica_commit_us_min(ex->replica));
    }
}
