#include "cmd/lockstepd/executor/remote/in_doubt.h"

#include <assert.h>
#include <string.h>

#include "base/number.h"
#include "cmd/lockstepd/executor/internal.h"
#include "consensus/plant.h"

/* A stored outcome consists of the write's number u64, the length u32 of its recorded reply, and that reply. */
#define OUTCOME_HEAD_BYTES 12u
#define CAPACITY_MIN 64u
static_assert(sizeof(struct in_doubt_head) == 16, "wire format");

/* The stored outcomes of one tunnel's writes, in the order of their numbers. */
struct outcomes {
    struct hashed place;
    struct list link;
    uint64_t applied_us; /* when the newest of these writes was applied */
    uint8_t *data;
    size_t begin, last, end, capacity; /* offsets in `data`; `last` is that of the newest outcome, if any */
};

static uint64_t number_at(const uint8_t *outcome)
{
    uint64_t number;

    memcpy(&number, outcome, sizeof number);
    return number;
}

static struct iovec reply_at(const uint8_t *outcome)
{
    uint32_t len;

    memcpy(&len, outcome + sizeof(uint64_t), sizeof len);
    return (struct iovec){(void *)(uintptr_t)(outcome + OUTCOME_HEAD_BYTES), len};
}

/* --- Reports ------------------------------------------------------------------------------------------------------ */

bool in_doubt_report_read(struct in_doubt_report *report, struct iovec resp)
{
    const uint8_t *bytes = resp.iov_base;
    const uint8_t *line_end = resp.iov_len > 0 && bytes[0] == '$' ? memchr(bytes, '\n', resp.iov_len) : NULL;

    if (line_end == NULL || resp.iov_len - (size_t)(line_end + 1 - bytes) < sizeof report->head + 2) {
        return false;
    }
    memcpy(&report->head, line_end + 1, sizeof report->head);
    report->at = line_end + 1 + sizeof report->head;
    report->end = bytes + resp.iov_len - 2;
    for (const uint8_t *at = report->at; at != report->end;) {
        const size_t left = (size_t)(report->end - at);
        if (left < OUTCOME_HEAD_BYTES) {
            return false;
        }
        const struct iovec reply = reply_at(at);
        if (reply.iov_len > left - OUTCOME_HEAD_BYTES ||
            (reply.iov_len > 0 && !reply_check(reply.iov_base, reply.iov_len))) {
            return false;
        }
        at += OUTCOME_HEAD_BYTES + reply.iov_len;
    }
    return true;
}

bool in_doubt_report_find(struct in_doubt_report *report, uint64_t number, struct iovec *reply)
{
    while (report->at != report->end && number_at(report->at) < number) {
        report->at += OUTCOME_HEAD_BYTES + reply_at(report->at).iov_len;
    }
    if (report->at == report->end || number_at(report->at) != number) {
        return false;
    }
    *reply = reply_at(report->at);
    return true;
}

static struct outcomes *find(const struct in_doubt *all, uint64_t tunnel)
{
    struct hashed *place = buckets_first(&all->by_tunnel, tunnel >> 1); /* bit 0 of a tunnel id is always set */

    return place != NULL ? LIST_OWNER(place, struct outcomes, place) : NULL;
}

static uint64_t last_of(const struct store_barriers *fences)
{
    return fences->n > 0 ? fences->opened[fences->n - 1] : 0;
}

static void give_report(const struct executor *ex, uint64_t tunnel, struct store_reply *to)
{
    const struct in_doubt *all = &ex->in_doubt;
    const uint64_t applied = last_of(store_barriers(ex->config.store)), submitted = last_of(&all->submitted);
    const struct outcomes *o = find(all, tunnel);
    const size_t len = o != NULL ? o->end - o->begin : 0;

    const struct in_doubt_head head = {all->has_forgotten ? exec_now_us(ex) - all->forgotten_us : UINT64_MAX,
                                       applied > submitted ? applied : submitted};
    to->ops->bulk_begin(to, sizeof head + len);
    to->ops->bulk_chunk(to, &head, sizeof head);
    if (len > 0) {
        to->ops->bulk_chunk(to, o->data + o->begin, len);
    }
}

/* --- Outcomes ----------------------------------------------------------------------------------------------------- */

static void note_forgotten(struct in_doubt *all, uint64_t at_us)
{
    all->has_forgotten = true;
    all->forgotten_us = at_us > all->forgotten_us ? at_us : all->forgotten_us;
}

static void forget(struct in_doubt *all, struct outcomes *o)
{
    note_forgotten(all, o->applied_us);
    all->bytes -= sizeof *o + o->capacity;
    buckets_remove(&all->by_tunnel, &o->place);
    list_remove(&o->link);
    free(o->data);
    free(o);
}

static void forget_down_to(struct in_doubt *all, size_t bytes)
{
    for (struct list *l = all->by_age.next, *next; all->bytes > bytes; l = next) {
        next = l->next;
        forget(all, LIST_OWNER(l, struct outcomes, link));
    }
}

/* Finds or creates the outcomes of a tunnel. Returns NULL if memory is exhausted. */
static struct outcomes *get(struct in_doubt *all, uint64_t tunnel)
{
    struct outcomes *o = find(all, tunnel);

    if (o == NULL && (o = calloc(1, sizeof *o)) != NULL) {
        list_init(&o->link);
        buckets_add(&all->by_tunnel, &o->place, tunnel >> 1);
        all->bytes += sizeof *o;
    }
    return o;
}

/* Make room for `bytes` more, and release the excess capacity left by a burst. Returns false if memory is exhausted. */
static bool reserve(struct in_doubt *all, struct outcomes *o, size_t bytes)
{
    const size_t used = o->end - o->begin, needed = used + bytes, capacity = CAPACITY_MIN + needed + needed / 2;

    if (o->end + bytes <= o->capacity && o->capacity <= 8 * capacity) {
        return true;
    }
    uint8_t *data = malloc(capacity);
    if (data == NULL) {
        return false;
    }
    if (used > 0) {
        memcpy(data, o->data + o->begin, used);
    }
    free(o->data);
    all->bytes += capacity - o->capacity;
    o->data = data;
    o->capacity = capacity;
    o->begin = 0;
    o->end = used;
    return true;
}

/* Drop the outcomes up to `answered`, which the client's node has, and an earlier try of blocking command `number`. */
static void trim(struct outcomes *o, uint64_t answered, uint64_t number)
{
    while (o->begin < o->end && number_at(o->data + o->begin) <= answered) {
        o->begin += OUTCOME_HEAD_BYTES + reply_at(o->data + o->begin).iov_len;
    }
    if (o->begin < o->end && number_at(o->data + o->last) == number) {
        o->end = o->last;
    }
    if (o->begin == o->end) {
        o->begin = o->end = 0;
    }
}

static void keep(const struct in_doubt_entry *e, uint64_t number, struct iovec reply)
{
    struct in_doubt *all = &e->executor->in_doubt;
    struct outcomes *o = get(all, e->stamp.tag.tunnel);
    const uint32_t len = (uint32_t)reply.iov_len;

    if (o == NULL) {
        note_forgotten(all, e->now_us);
        return;
    }
    o->applied_us = e->now_us;
    list_move(&all->by_age, &o->link);
    trim(o, e->stamp.tag.answered, number);
    if (!reserve(all, o, OUTCOME_HEAD_BYTES + len)) {
        forget(all, o);
        return;
    }
    o->last = o->end;
    o->end += OUTCOME_HEAD_BYTES + len;
    memcpy(o->data + o->last, &number, sizeof number);
    memcpy(o->data + o->last + sizeof number, &len, sizeof len);
    if (len > 0) {
        memcpy(o->data + o->last + OUTCOME_HEAD_BYTES, reply.iov_base, len);
    }
    forget_down_to(all, min_u64(IN_DOUBT_BYTES_MAX, account_cache_bytes(e->executor->config.account)));
}

/* --- Entries ------------------------------------------------------------------------------------------------------ */

static bool next_tag(struct in_doubt_entry *e)
{
    while (store_request_id_next(&e->reader, &e->stamp)) {
        if (e->stamp.tag.tunnel != 0) {
            return true;
        }
    }
    e->stamp.count = 0;
    return false;
}

bool in_doubt_entry_init(struct in_doubt_entry *e, struct executor *ex, const void *data, size_t len)
{
    store_request_id_reader_init(&e->reader, data, len);
    if (!next_tag(e)) {
        return false;
    }
    e->executor = ex;
    e->now_us = exec_now_us(ex);
    return true;
}

static bool has_tag(struct in_doubt_entry *e, unsigned record)
{
    while (e->stamp.count > 0 && record >= e->stamp.record + e->stamp.count) {
        (void)next_tag(e);
    }
    return e->stamp.count > 0 && record >= e->stamp.record;
}

struct store_reply *in_doubt_record_begins(struct in_doubt_entry *e, unsigned record, struct store_reply *to)
{
    struct reply_tee *tee = &e->executor->in_doubt.tee;

    if (!has_tag(e, record)) {
        return to;
    }
    if (e->stamp.tag.number == STORE_TAG_BARRIER) {
        if (to != NULL) {
            give_report(e->executor, e->stamp.tag.tunnel, to);
        }
        return NULL;
    }
    tee->to = to;
    return e->stamp.kind == STORE_REQUEST_ID_PLAIN ? &tee->reply : to;
}

void in_doubt_record_ends(struct in_doubt_entry *e, unsigned record, bool has_mismatch)
{
    struct reply_record *recorded = &e->executor->in_doubt.tee.record;

    if (!has_tag(e, record) || e->stamp.tag.number == STORE_TAG_BARRIER) {
        return;
    }
    const struct iovec of_trial = {e->stamp.reply.iov_base, has_mismatch ? 0 : e->stamp.reply.iov_len};
    const struct iovec own = {recorded->data, recorded->failed ? 0 : recorded->len};
    keep(e, e->stamp.tag.number + (record - e->stamp.record), e->stamp.kind == STORE_REQUEST_ID_PLAIN ? own : of_trial);
    reply_record_clear(recorded);
    recorded->max = IN_DOUBT_REPLY_BYTES_MAX;
}

/* --- The leader --------------------------------------------------------------------------------------------------- */

/* A leader accepts writes only after applying the entries of earlier terms, and logs them in the order accepted. */
bool in_doubt_admit(struct executor *ex, const struct store_tag *tag)
{
    struct store_barriers *submitted = &ex->in_doubt.submitted;

    if (tag->number == STORE_TAG_BARRIER) {
        store_barriers_add(submitted, tag->opened);
        return true;
    }
    if (store_barriers_have(store_barriers(ex->config.store), tag->opened)) {
        return PLANT(PLANT_TUNNEL_UNFENCED);
    }
    return !store_barriers_have(submitted, tag->opened) || PLANT(PLANT_FENCE_UNAWAITED);
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

/* Forget all outcomes: the snapshot may hide a newer try of a blocking command than the one that is stored. */
void in_doubt_installed(struct executor *ex)
{
    forget_down_to(&ex->in_doubt, 0);
    note_forgotten(&ex->in_doubt, exec_now_us(ex));
}

void in_doubt_init(struct executor *ex)
{
    list_init(&ex->in_doubt.by_age);
    reply_tee_init(&ex->in_doubt.tee, NULL, IN_DOUBT_REPLY_BYTES_MAX);
}

void in_doubt_fini(struct executor *ex)
{
    forget_down_to(&ex->in_doubt, 0);
    buckets_fini(&ex->in_doubt.by_tunnel);
    reply_record_fini(&ex->in_doubt.tee.record);
}
