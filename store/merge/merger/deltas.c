/* Queues the deltas of the copies, checks them against the vector that this group will have, and proposes them. */
#include "store/merge/merger/state.h"

/* A leader pauses a copy whose queue is full, but only from the copy's next entry on. The current entry may still add a
 * full queue's worth, and two deltas of any size. */
#define LEADER_QUEUE_TIMES 2u

/* Reads a delta's header, and returns a reader for its records. */
static struct reader header_of(struct iovec step, struct crdt_delta_header *header)
{
    struct reader r = reader_of(step);
    crdt_delta_header_read(&r, header);
    return r;
}

/* --- Queueing ----------------------------------------------------------------------------------------------------- */

static void follow_copy(struct merger_copy *copy)
{
    const uint32_t origin = store_merge_origin(copy->store);
    scopes_follow_copy(copy);
    if (origin != 0 && origin != copy->origin) {
        copy->origin = origin;
        copy->compared_retired = 0;
        copy->gap.is_open = false;
        delta_queue_fini(&copy->queue);
    }
}

static bool wants_cb(void *ctx, const struct vector *after)
{
    const struct merger_copy *copy = ctx;
    const struct merge *own = merger_own(copy->merger);
    return own == NULL || !vector_covers(&own->vector, after);
}

static void take_cb(void *ctx, struct iovec step)
{
    struct merger_copy *copy = ctx;
    const size_t bytes_max = copy->merger->config.queue_bytes_max;
    follow_copy(copy);
    if (copy->merger->leads != 0 &&
        delta_queue_bytes(&copy->queue) > LEADER_QUEUE_TIMES * bytes_max + copy->sink.bytes_max) {
        return; /* drop the delta, which leaves a gap */
    }
    while (copy->merger->leads == 0 && delta_queue_bytes(&copy->queue) > 0 &&
           delta_queue_bytes(&copy->queue) + step.iov_len > bytes_max) {
        delta_queue_pop(&copy->queue);
    }
    delta_queue_push(&copy->queue, step);
}

void deltas_listen(struct merger_copy *copy)
{
    copy->sink = (struct merge_sink){.wants = wants_cb,
                                     .take = take_cb,
                                     .ctx = copy,
                                     .bytes_max = copy->merger->config.step_bytes_max,
                                     .entry_bytes_max = copy->merger->config.queue_bytes_max};
    copy->store->local.merge_sink = &copy->sink;
    if (copy->store->running.applying && copy->store->merge != NULL) {
        copy->store->merge->touched_too_much = true; /* the running delta was not tracked without a sink */
    }
}

bool deltas_trim(struct merger_copy *copy)
{
    const struct merge *own = merger_own(copy->merger);
    struct crdt_delta_header header;
    struct iovec step;
    follow_copy(copy);
    if (own != NULL && merge_is_retired(own, copy->origin)) {
        delta_queue_fini(&copy->queue);
    }
    for (unsigned n = 0; own != NULL && delta_queue_first(&copy->queue, &step); n++) {
        (void)header_of(step, &header);
        if (!vector_covers(&own->vector, &header.after)) {
            break;
        }
        if (n == 4 * MERGER_WORK_MAX) {
            return false;
        }
        delta_queue_pop(&copy->queue);
        copy->shortage.delta_bytes = 0; /* the dropped delta may be the one that did not fit */
    }
    return true;
}

/* --- Gaps --------------------------------------------------------------------------------------------------------- */

static bool may_merge(const struct store_merger *merger, const struct crdt_delta_header *header, struct reader records)
{
    return crdt_delta_is_mergeable(header, records, &merger->planned, &merger_own(merger)->contexts);
}

bool deltas_are_connected(const struct merger_copy *copy)
{
    const struct merge *own = merger_own(copy->merger), *theirs = copy->store->merge;
    struct crdt_delta_header header;
    struct iovec step;
    if (own == NULL || theirs == NULL || !copy->has_own_slots) {
        return false;
    }
    if (!delta_queue_first(&copy->queue, &step)) {
        return vector_covers(&own->vector, &theirs->vector);
    }
    const struct reader records = header_of(step, &header);
    return crdt_delta_is_mergeable(&header, records, &own->vector, &own->contexts);
}

/* Returns the vector that this group must cover before it can merge the copy's deltas, or NULL if it already does. A
 * delta that does not fit into memory counts as a gap too, since a comparison skips what has been deleted since. */
static const struct vector *wanted_by(const struct merger_copy *copy, struct crdt_delta_header *header)
{
    const struct vector *planned = &copy->merger->planned;
    struct iovec step;
    if (delta_queue_next(&copy->queue, &step)) {
        const struct reader records = header_of(step, header);
        if (vector_covers(planned, &header->after)) {
            return NULL;
        }
        return !may_merge(copy->merger, header, records) ? &header->needs
               : copy->shortage.delta_bytes != 0         ? &header->after
                                                         : NULL;
    }
    if (copy->state == STORE_COPY_BUSY && !copy->gap.is_open) {
        return NULL; /* the delta that has raised the copy's vector may not be queued yet */
    }
    return copy->store->merge == NULL || vector_covers(planned, &copy->store->merge->vector)
               ? NULL
               : &copy->store->merge->vector;
}

static uint64_t distance_of(const struct vector *from, const struct vector *to)
{
    uint64_t distance = 0;
    for (unsigned i = 0; i < to->n; i++) {
        const uint64_t timestamp = vector_get(from, to->at[i].origin);
        distance += to->at[i].timestamp > timestamp ? to->at[i].timestamp - timestamp : 0;
    }
    return distance;
}

/* The deltas of other copies may close a gap, and are cheaper than a comparison. So no comparison is due as long as the
 * distance to the wanted vector keeps shrinking. */
bool deltas_have_gap(struct merger_copy *copy)
{
    const struct store_merger *merger = copy->merger;
    struct gap *gap = &copy->gap;
    struct crdt_delta_header header;
    const struct vector *wanted = merger_copy_is_source(copy) && copy->has_own_slots ? wanted_by(copy, &header) : NULL;
    if (wanted == NULL) {
        gap->is_open = false;
        copy->shortage = (struct shortage){0};
        return false;
    }
    if (!gap->is_open || vector_covers(&merger->planned, &gap->wanted)) {
        gap->is_open = true;
        gap->distance = UINT64_MAX;
        vector_copy(&gap->wanted, wanted);
    }
    const uint64_t distance = distance_of(&merger->planned, &gap->wanted);
    if (distance < gap->distance || merger->now_ms < gap->since_ms) {
        gap->distance = distance;
        gap->since_ms = merger->now_ms;
    }
    gap->is_due = merger->now_ms - gap->since_ms >= merger->config.beat_ms / 2;
    return gap->is_due;
}

/* --- Proposing ---------------------------------------------------------------------------------------------------- */

static enum store_merger_next plan_deltas(struct merger_copy *copy)
{
    struct store_merger *merger = copy->merger;
    struct buffer *payload = NULL;
    struct crdt_delta_header header;
    struct iovec step;
    unsigned n = 0;
    for (; n < MERGER_WORK_MAX && delta_queue_next(&copy->queue, &step); n++) {
        const struct reader records = header_of(step, &header);
        if (!vector_covers(&merger->planned, &header.after)) {
            if (!may_merge(merger, &header, records) ||
                (payload != NULL &&
                 payload->len + PACKED_LENGTH_BYTES_MAX + step.iov_len > merger_payload_max(merger)) ||
                !memory_budget_admit_delta(copy, step)) {
                break;
            }
            if (payload == NULL) {
                payload = merger_payload(merger, PAYLOAD_DELTAS);
                buffer_add_fixed(payload, copy->origin, ORIGIN_BYTES);
            }
            buffer_add_text(payload, step);
            (void)vector_join(&merger->planned, &header.after);
        }
        delta_queue_plan(&copy->queue);
    }
    return payload != NULL ? STORE_MERGER_PROPOSE : n == MERGER_WORK_MAX ? STORE_MERGER_AGAIN : STORE_MERGER_IDLE;
}

enum store_merger_next deltas_job(struct store_merger *merger)
{
    enum store_merger_next next = STORE_MERGER_IDLE;
    for (unsigned i = 0; i < merger->config.n_copies && next == STORE_MERGER_IDLE; i++) {
        struct merger_copy *copy = &merger->copies[merger->next_copy];
        merger->next_copy = (merger->next_copy + 1) % merger->config.n_copies;
        next = merger_copy_is_source(copy) && copy->has_own_slots ? plan_deltas(copy) : STORE_MERGER_IDLE;
    }
    return next;
}
