#include "cmd/lockstepd/node/subscriber_counts.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/refusable.h"
#include "cmd/lockstepd/util/channels.h"
#include "net/resp.h"

#define VERSION 1u
#define FRAME_BYTES (64u * 1024) /* no further count is added to a frame above this size */
#define BATCH_COUNTS 2000u       /* the most counts that are re-sent, and that are dropped, in one loop iteration */
#define FULL_TICKS 30u
#define LATE_TICKS 2u /* nobody waits for a peer that has left a question open for so long */

enum type { CHANGES = 1, FULL, REPEAT, QUESTION, ANSWER };

struct head {
    uint8_t channel, version, type, reserved[5];
    uint64_t number;
};
static_assert(sizeof(struct head) == 16, "wire format");

/* One count in a frame. The topic's name follows it. */
struct item {
    uint32_t kind, count, len;
};
static_assert(sizeof(struct item) == 12, "wire format");

/* The counts that a peer has reported. A dropped report moves to census.dropped, and is freed incrementally. */
struct report {
    struct list link;
    struct list counts; /* a list of struct interest */
    uint64_t peer;      /* the peer's id; 0 if the report is dropped */
};

struct peer {
    uint64_t id; /* 0 if this entry is free */
    bool is_linked;
    bool is_complete;      /* no frame is missing since the beginning of a full report */
    struct report *report; /* NULL if the peer has reported nothing */
    uint64_t next;         /* the number of its next frame; 0 if unknown */
    uint64_t asked, answered;
    unsigned silent_ticks, late_ticks;
};

struct subscriber_counts {
    subscriber_counts_send_cb *send;
    void *ctx;
    struct interests all; /* the value of an interest is a count */
    struct list own;      /* the interests of this node */
    size_t n_own;
    size_t n_unreported;      /* how many interests at the front of `own` the full report still lacks */
    size_t n_too_long;        /* how many of `own` have names too long to report */
    struct resp_buffer frame; /* the next report to send; may be empty */
    uint64_t n_frames, n_questions, n_losses;
    unsigned full_ticks; /* after a peer's count was refused, no new one is stored or asked for during so many ticks */
    struct list dropped; /* reports that are being freed */
    struct peer *peers;
    unsigned n_peers, peers_capacity;
};

/* --- This node's counts ------------------------------------------------------------------------------------------- */

static struct head head_of(enum type type, uint64_t number)
{
    return (struct head){.channel = SUBSCRIBERS_CHANNEL, .version = VERSION, .type = (uint8_t)type, .number = number};
}

static bool send_head(const struct subscriber_counts *c, const struct peer *peer, enum type type, uint64_t number)
{
    struct head head = head_of(type, number);

    return peer->is_linked && c->send(c->ctx, peer->id, (struct iovec){&head, sizeof head});
}

/* Sends the pending frame. If memory ran out while it was built, it is lost, as any frame may be. */
static void frame_send(struct subscriber_counts *c)
{
    for (unsigned i = 0; i < c->n_peers && c->frame.len > 0 && !c->frame.failed; i++) {
        if (c->peers[i].is_linked) {
            (void)c->send(c->ctx, c->peers[i].id, (struct iovec){c->frame.data, c->frame.len});
        }
    }
    resp_buffer_clear(&c->frame);
}

static void frame_begin(struct subscriber_counts *c, enum type type)
{
    const struct head head = head_of(type, ++c->n_frames);

    frame_send(c);
    resp_buffer_append(&c->frame, &head, sizeof head);
}

static void frame_add(struct subscriber_counts *c, const struct interest *own)
{
    const struct item item = {own->topic->kind, own->value, (uint32_t)own->topic->len};

    if (own->topic->len > SUBSCRIBERS_NAME_BYTES_MAX) {
        return;
    }
    if (c->frame.len == 0 || c->frame.len >= FRAME_BYTES) {
        frame_begin(c, CHANGES);
    }
    resp_buffer_append(&c->frame, &item, sizeof item);
    resp_buffer_append(&c->frame, own->topic->name, item.len);
}

static void report_in_full(struct subscriber_counts *c)
{
    frame_begin(c, FULL);
    c->n_unreported = c->n_own;
}

bool subscriber_counts_add(struct subscriber_counts *c, unsigned kind, struct iovec name)
{
    struct interest *own = interest_add(&c->all, &c->own, kind, name);

    if (own == NULL) {
        return false;
    }
    if (c->n_own == 0) {
        report_in_full(c); /* peers may have forgotten a node that had nothing to report */
    }
    c->n_too_long += own->value == 0 && name.iov_len > SUBSCRIBERS_NAME_BYTES_MAX;
    c->n_own += own->value++ == 0;
    frame_add(c, own);
    return true;
}

void subscriber_counts_remove(struct subscriber_counts *c, unsigned kind, struct iovec name)
{
    struct interest *own = interest_find(&c->all, &c->own, kind, name);

    assert(own != NULL);
    own->value--;
    frame_add(c, own);
    if (own->value == 0) {
        c->n_too_long -= name.iov_len > SUBSCRIBERS_NAME_BYTES_MAX;
        interest_remove(&c->all, own);
        c->n_own--;
        c->n_unreported = c->n_unreported < c->n_own ? c->n_unreported : c->n_own;
    }
}

/* --- The counts of peers ------------------------------------------------------------------------------------------ */

static void sweep(struct subscriber_counts *c, size_t max)
{
    for (size_t n = 0; n < max && !list_empty(&c->dropped); n++) {
        struct report *report = LIST_OWNER(c->dropped.next, struct report, link);
        if (list_empty(&report->counts)) {
            list_remove(&report->link);
            free(report);
        } else {
            interest_remove(&c->all, LIST_OWNER(report->counts.next, struct interest, party_link));
        }
    }
}

static void drop_report(struct subscriber_counts *c, struct peer *peer)
{
    if (peer->report != NULL) {
        peer->report->peer = 0;
        list_push(&c->dropped, &peer->report->link);
    }
    c->n_losses += peer->is_complete;
    peer->report = NULL;
    peer->next = 0;
    peer->is_complete = false;
}

/* Returns the peer's entry, which is added if necessary, or NULL if the table is full or memory runs out. */
static struct peer *peer_of(struct subscriber_counts *c, uint64_t id)
{
    struct peer *unused = NULL;

    for (unsigned i = 0; i < c->n_peers; i++) {
        struct peer *peer = &c->peers[i];
        if (peer->id == id) {
            return peer;
        }
        unused = unused == NULL && !peer->is_linked && peer->next == 0 ? peer : unused;
    }
    if (unused == NULL && c->n_peers < SUBSCRIBERS_PEERS_MAX) {
        struct peer *peers = array_reserve(c->peers, c->n_peers, &c->peers_capacity, sizeof *peers);
        if (peers != NULL) {
            c->peers = peers;
            unused = &peers[c->n_peers++];
            unused->report = NULL;
        }
    }
    if (unused != NULL) {
        assert(unused->report == NULL);
        *unused = (struct peer){.id = id};
    }
    return unused;
}

/* Stores one count that the peer has reported. Returns false if memory runs out. No client of this node can be
 * disconnected for these counts, so they are bounded like a queue. */
static bool set_count(struct subscriber_counts *c, struct peer *peer, const struct item *item, struct iovec name)
{
    if (peer->report == NULL) {
        peer->report = malloc(sizeof *peer->report);
        if (peer->report == NULL) {
            return false;
        }
        list_init(&peer->report->counts);
        peer->report->peer = peer->id;
    }
    struct interest *interest = interest_find(&c->all, &peer->report->counts, item->kind, name);
    if (item->count == 0) {
        if (interest != NULL) {
            interest_remove(&c->all, interest);
        }
        return true;
    }
    if (interest == NULL && c->full_ticks == 0) {
        const bool fits = refusable_admits(c->all.bytes, sizeof *interest + sizeof(struct topic) + name.iov_len);
        interest = fits ? interest_add(&c->all, &peer->report->counts, item->kind, name) : NULL;
        c->full_ticks = interest == NULL ? FULL_TICKS : 0;
    }
    if (interest != NULL) {
        interest->value = item->count;
    }
    return interest != NULL;
}

/* Applies a frame of the peer's report. Returns false if it is malformed. */
static bool take_report(struct subscriber_counts *c, struct peer *peer, const struct head *head, const char *at,
                        size_t left)
{
    const bool has_gap = head->number != peer->next;
    struct item item;

    if (head->number == UINT64_MAX) {
        return false;
    }
    if (has_gap) {
        drop_report(c, peer);
    }
    peer->next = head->number + 1;
    peer->silent_ticks = 0;
    peer->is_complete = peer->is_complete || head->type == FULL;
    if (has_gap && !peer->is_complete) {
        (void)send_head(c, peer, REPEAT, 0);
    }
    while (left >= sizeof item) {
        memcpy(&item, at, sizeof item);
        if (item.kind >= TOPIC_KINDS || item.len > SUBSCRIBERS_NAME_BYTES_MAX || item.len > left - sizeof item) {
            return false;
        }
        if (!set_count(c, peer, &item, (struct iovec){(void *)(uintptr_t)(at + sizeof item), item.len})) {
            peer->is_complete = false;
            c->n_losses++;
        }
        at += sizeof item + item.len;
        left -= sizeof item + item.len;
    }
    return left == 0;
}

bool subscriber_counts_receive(struct subscriber_counts *c, uint64_t id, const void *frame, size_t len)
{
    struct peer *peer = peer_of(c, id);
    struct head head;

    if (len < sizeof head) {
        return false;
    }
    memcpy(&head, frame, sizeof head);
    if (head.version != VERSION || head.type < CHANGES || head.type > ANSWER) {
        return false;
    }
    if (peer == NULL) {
        return true;
    }
    if (head.type == REPEAT) {
        report_in_full(c);
    } else if (head.type == QUESTION) {
        frame_send(c);
        (void)send_head(c, peer, ANSWER, head.number);
    } else if (head.type == ANSWER) {
        peer->answered = head.number <= peer->asked ? head.number : peer->answered;
        peer->late_ticks = 0;
    } else {
        return take_report(c, peer, &head, (const char *)frame + sizeof head, len - sizeof head);
    }
    return len == sizeof head;
}

void subscriber_counts_linked(struct subscriber_counts *c, uint64_t id, bool connected)
{
    struct peer *peer = peer_of(c, id);

    if (peer == NULL) {
        return;
    }
    peer->is_linked = connected;
    peer->answered = peer->asked;
    peer->late_ticks = 0;
    if (!connected) {
        drop_report(c, peer);
    } else if (c->n_own > 0) {
        report_in_full(c);
    }
}

void subscriber_counts_tick(struct subscriber_counts *c)
{
    c->full_ticks -= c->full_ticks > 0;
    for (unsigned i = 0; i < c->n_peers; i++) {
        struct peer *peer = &c->peers[i];
        peer->late_ticks += peer->answered < peer->asked && peer->late_ticks < LATE_TICKS;
        if (peer->next != 0 && ++peer->silent_ticks >= SUBSCRIBERS_SILENT_TICKS) {
            drop_report(c, peer);
        } else if (peer->next != 0 && !peer->is_complete && c->full_ticks == 0) {
            (void)send_head(c, peer, REPEAT, 0);
        }
    }
    if (c->n_own > 0) {
        frame_begin(c, CHANGES); /* an empty frame is a heartbeat, and its number reveals lost frames */
    }
}

bool subscriber_counts_work(struct subscriber_counts *c)
{
    const uint64_t n_frames = c->n_frames;

    for (unsigned n = 0; n < BATCH_COUNTS && c->n_unreported > 0 && c->n_frames <= n_frames + 1; n++) {
        struct interest *own = LIST_OWNER(c->own.next, struct interest, party_link);
        list_remove(&own->party_link);
        list_push(&c->own, &own->party_link);
        c->n_unreported--;
        frame_add(c, own);
    }
    frame_send(c);
    sweep(c, BATCH_COUNTS);
    return c->n_unreported > 0 || !list_empty(&c->dropped);
}

/* --- Questions ---------------------------------------------------------------------------------------------------- */

const struct interests *subscriber_counts_topics(const struct subscriber_counts *c)
{
    return &c->all;
}

uint64_t subscriber_counts_of(const struct topic *topic)
{
    uint64_t n = 0;

    if (topic == NULL) {
        return 0;
    }
    for (const struct list *l = topic->interests.next; l != &topic->interests; l = l->next) {
        n += LIST_OWNER(l, struct interest, topic_link)->value;
    }
    return n;
}

uint64_t subscriber_counts_peer_of(const struct subscriber_counts *c, const struct interest *interest)
{
    return interest->party == &c->own ? 0 : LIST_OWNER(interest->party, struct report, counts)->peer;
}

uint64_t subscriber_counts_reported(const struct subscriber_counts *c)
{
    return c->n_unreported == 0 && c->n_too_long == 0 && c->frame.len == 0 ? c->n_frames : 0;
}

bool subscriber_counts_has_report(struct subscriber_counts *c, uint64_t id, uint64_t frame)
{
    const struct peer *peer = peer_of(c, id);

    return peer != NULL && frame != 0 && peer->is_complete && peer->next - 1 == frame;
}

uint64_t subscriber_counts_losses(const struct subscriber_counts *c)
{
    return c->n_losses;
}

uint64_t subscriber_counts_ask(struct subscriber_counts *c)
{
    c->n_questions++;
    for (unsigned i = 0; i < c->n_peers; i++) {
        struct peer *peer = &c->peers[i];
        peer->asked = send_head(c, peer, QUESTION, c->n_questions) ? c->n_questions : peer->asked;
    }
    return c->n_questions;
}

bool subscriber_counts_is_answered(const struct subscriber_counts *c, uint64_t question)
{
    for (unsigned i = 0; i < c->n_peers; i++) {
        const struct peer *peer = &c->peers[i];
        if (peer->answered < question && question <= peer->asked && peer->late_ticks < LATE_TICKS) {
            return false;
        }
    }
    return true;
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

struct subscriber_counts *subscriber_counts_new(subscriber_counts_send_cb *send, void *ctx)
{
    struct subscriber_counts *c = calloc(1, sizeof *c);

    if (c != NULL) {
        c->send = send;
        c->ctx = ctx;
        interests_init(&c->all);
        list_init(&c->own);
        list_init(&c->dropped);
    }
    return c;
}

void subscriber_counts_free(struct subscriber_counts *c)
{
    if (c == NULL) {
        return;
    }
    for (unsigned i = 0; i < c->n_peers; i++) {
        drop_report(c, &c->peers[i]);
    }
    sweep(c, SIZE_MAX);
    interests_fini(&c->all);
    resp_buffer_fini(&c->frame);
    free(c->peers);
    free(c);
}
