#include "cmd/lockstepd/executor/work/cold.h"

#include "cmd/lockstepd/executor/internal.h"
#include "store/coroutine.h"
#include "store/tier.h"

/* While a request waits, the cold values of up to this many later requests of its session are prefetched. */
#define LOOK_AHEAD 64u

/* Returns true if the read is aborted. Only an inline read, which runs on the event loop's own stack, can be aborted
 * and then submitted as a request. */
static bool aborts_cb(void *ctx)
{
    struct work *w = &((struct executor *)ctx)->work;

    w->gave_up = w->gave_up || !coroutine_is_running(w->coroutine);
    return w->gave_up;
}

void cold_init(struct executor *ex)
{
    if (ex->config.tier != NULL) {
        ex->cold.is_on = true;
        store_tier_attach(ex->config.store, ex->config.tier);
        store_tier_set_abort(ex->config.store, aborts_cb, ex);
    }
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

void cold_prefetch(struct executor *ex, struct exec_request *request, const struct store_request *in)
{
    struct exec_session *s = request->session;
    const enum store_tier_turn turn = queue_before(request) == NULL ? STORE_TIER_NEXT : STORE_TIER_LATER;
    uint64_t cold_bytes;
    const enum store_tier_state state = store_tier_prefetch(ex->config.store, in, turn, &cold_bytes);

    request->history.is_prefetched = state != STORE_TIER_BUFFER_FULL;
    s->has_cold_read = s->has_cold_read || (state != STORE_TIER_READY && !exec_is_logged(request));
}

/* Prefetches cold values for the requests after `first` that found the buffer full when they arrived. */
static void look_ahead(struct executor *ex, const struct exec_request *first)
{
    const struct list *end = &first->session->queue;
    struct store_request_reader reader = {0};
    struct list *l = first->queue_link.next;

    for (unsigned i = 0; i < LOOK_AHEAD && l != end; i++, l = l->next) {
        struct exec_request *request = LIST_OWNER(l, struct exec_request, queue_link);
        if (request->history.is_prefetched || request->record == NULL ||
            !store_request_read(&reader, request->record->bytes)) {
            continue;
        }
        cold_prefetch(ex, request, &reader.request);
        if (!request->history.is_prefetched) {
            break;
        }
    }
    store_request_reader_fini(&reader);
}

/* True if there is memory for `cold_bytes` of values. A command holds all its values at once, and can't be stopped
 * while it looks them up. */
static bool fits(struct executor *ex, uint64_t cold_bytes)
{
    return cold_bytes <= ex->config.tier->limits.buffer_bytes || account_reserve(ex->config.account, 0, cold_bytes);
}

enum exec_outcome cold_check_read(struct executor *ex, struct exec_request *read)
{
    struct exec_session *s = read->session;
    const uint64_t events = store_tier_events(ex->config.store);
    uint64_t cold_bytes = 0;

    if (s->cold_events == events) {
        return EXEC_COLD;
    }
    if (s->detached || !store_request_read(&ex->reader, read->record->bytes) ||
        store_tier_prefetch(ex->config.store, &ex->reader.request, STORE_TIER_NEXT, &cold_bytes) == STORE_TIER_READY) {
        s->cold_events = s->cold_us = 0;
        return fits(ex, cold_bytes) ? EXEC_UNDECIDED : EXEC_TOO_COLD;
    }
    look_ahead(ex, read);
    trace_enter(read->trace, PHASE_SCRATCH);
    s->has_cold_read = true;
    s->cold_events = events;
    s->cold_us = s->cold_us != 0 ? s->cold_us : exec_now_us(ex);
    return EXEC_COLD;
}

enum exec_outcome cold_check_write(struct executor *ex, struct exec_request *write, const struct store_request *in)
{
    struct exec_session *s = write->session;
    uint64_t cold_bytes;

    s->has_cold_read = s->has_cold_read && !list_empty(&s->reads);
    if (s->is_internal || write->only_here) {
        return EXEC_UNDECIDED;
    }
    if (store_tier_prefetch(ex->config.store, in, STORE_TIER_NEXT, &cold_bytes) != STORE_TIER_READY) {
        look_ahead(ex, write);
        ex->cold.parked_events = store_tier_events(ex->config.store);
        return EXEC_COLD;
    }
    if (!fits(ex, cold_bytes)) {
        return EXEC_TOO_COLD;
    }
    return s->has_cold_read ? EXEC_AFTER_READS : EXEC_UNDECIDED;
}

void cold_request_ran(struct executor *ex, const struct store_request *in)
{
    uint64_t cold_bytes;

    if (store_tier_has_prefetched(ex->config.store)) {
        (void)store_tier_prefetch(ex->config.store, in, STORE_TIER_DONE, &cold_bytes);
    }
}

void cold_request_ended(struct executor *ex, const struct exec_request *request)
{
    struct store_request_reader reader = {0};

    if (request->record == NULL || !store_tier_has_prefetched(ex->config.store)) {
        return;
    }
    if (store_request_read(&reader, request->record->bytes)) {
        cold_request_ran(ex, &reader.request);
    }
    store_request_reader_fini(&reader);
}

void cold_poll(struct executor *ex)
{
    if (ex->cold.parked_events != 0 && ex->cold.parked_events != store_tier_events(ex->config.store)) {
        ex->cold.parked_events = 0;
        queues_wake(&ex->queues);
    }
}

/* --- Entries ------------------------------------------------------------------------------------------------------ */

bool executor_entry_is_ready(struct executor *ex, const void *data, size_t len)
{
    struct store *store = ex->config.store;

    if (!ex->cold.is_on) {
        return true;
    }
    if (executor_awaits_disk(ex)) {
        return false;
    }
    const bool is_ready = !store_tier_is_congested(store) &&
                          store_tier_prefetch_entry(store, data, len, STORE_TIER_NOW) == STORE_TIER_READY;
    ex->cold.entry_events = is_ready ? 0 : store_tier_events(store);
    return is_ready;
}

void cold_entry_applied(struct executor *ex, const void *data, size_t len)
{
    (void)store_tier_prefetch_entry(ex->config.store, data, len, STORE_TIER_DONE);
}

bool executor_awaits_disk(const struct executor *ex)
{
    return ex->cold.entry_events != 0 && ex->cold.entry_events == store_tier_events(ex->config.store);
}

void cold_flush(struct executor *ex)
{
    struct store *store = ex->config.store;
    const bool has_more = !executor_uses_store(ex) && store_tier_step(store);

    if (has_more || (ex->cold.parked_events != 0 && ex->cold.parked_events != store_tier_events(store))) {
        executor_schedule(ex);
    }
}
