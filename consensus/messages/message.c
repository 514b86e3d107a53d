/* A frame is a wire_head, the fixed fields of its type, and for some types a tail of variable length. layout() lists
 * the fixed fields once, for both directions. message_encode and message_decode are flattened, so the compiler knows
 * the direction and each offset. */
#include "consensus/messages/message.h"

#include <assert.h>
#include <string.h>

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "frames are little-endian and copied as they are");

struct wire_head {
    uint8_t channel, version, type, flags;
    uint32_t count; /* the length of the tail, the number of a digest's formula, or 0 */
    uint64_t term;
};

struct wire_entry {
    uint64_t term;
    uint32_t len;
    uint8_t type;
    uint8_t reserved[3];
};

/* These types are sent as they are. */
static_assert(sizeof(struct wire_head) == 16, "wire format");
static_assert(sizeof(struct wire_entry) == MESSAGE_ENTRY_HEAD, "wire format");
static_assert(sizeof(struct message_delays) == 8, "wire format");
static_assert(sizeof(struct message_file) == 32, "wire format");
static_assert(sizeof(struct message_link) == 16, "wire format");
static_assert(sizeof(struct message_position) == 32, "wire format");
static_assert(sizeof(struct message_stalled) == 32, "wire format");
static_assert(sizeof(struct message_time) == 16, "wire format");
static_assert(sizeof(struct message_timeout_now) == 16, "wire format");
static_assert(sizeof(struct log_position) == 16, "wire format");
static_assert(sizeof(struct log_range) == 32, "wire format");
static_assert(sizeof(enum message_refusal) == 4, "wire format");

/* An APPEND has its enum snapshot_permit in these two bits of the flags. */
#define PERMIT_SHIFT 5
#define PERMIT_MASK 3
static_assert(SNAPSHOT_PERMIT_OWN <= PERMIT_MASK, "wire format");

/* Decoding copies from `in` to a message. Encoding copies to `out`, and never writes to the message. */
struct codec {
    bool decodes;
    const uint8_t *in;
    uint8_t *out;
    size_t at, len; /* if a frame is too short, `at` passes `len` and nothing more is read */
    uint8_t flags;
    uint32_t count; /* decoding clears it when a field takes it; a frame with a count left over is malformed */
};

static void field(struct codec *c, void *value, size_t bytes)
{
    if (!c->decodes) {
        assert(c->at + bytes <= c->len);
        memcpy(c->out + c->at, value, bytes);
    } else if (c->at + bytes <= c->len) {
        memcpy(value, c->in + c->at, bytes);
    }
    c->at += bytes;
}
#define FIELD(c, value) field(c, &(value), sizeof(value))
/* Four bytes that are sent as zeros, and ignored on arrival. */
#define RESERVED(c) FIELD(c, (uint32_t){0})

static void flag(struct codec *c, bool *value, uint8_t mask)
{
    if (c->decodes) {
        *value = (c->flags & mask) != 0;
    } else if (*value) {
        c->flags |= mask;
    }
}

static void count(struct codec *c, uint32_t *value)
{
    if (c->decodes) {
        *value = c->count;
        c->count = 0;
    } else {
        c->count = *value;
    }
}

/* Encodes or decodes the number of a digest's formula, in place of the count. Formula 1 is written as 0, as in versions
 * that knew no other, so a 1 on the wire is malformed. */
static void formula(struct codec *c, uint32_t *value)
{
    if ((c->decodes ? c->count : *value) > 1) {
        count(c, value);
    } else if (c->decodes) {
        *value = 1;
    }
}

static void layout_append(struct codec *c, enum message_type type, struct message_append *append)
{
    uint32_t wants_delays = !c->decodes && append->wants_delays;

    count(c, &append->n_entries);
    FIELD(c, append->prev_index);
    FIELD(c, append->prev_term);
    FIELD(c, append->commit);
    FIELD(c, append->send_time);
    FIELD(c, append->exposed);
    FIELD(c, append->instant);
    FIELD(c, append->needs);
    FIELD(c, append->grant_us);
    FIELD(c, wants_delays);
    if (c->decodes) {
        append->wants_delays = wants_delays == 1;
        append->permit = (enum snapshot_permit)((c->flags >> PERMIT_SHIFT) & PERMIT_MASK);
    } else if (type == MESSAGE_APPEND) {
        c->flags = (uint8_t)(append->permit << PERMIT_SHIFT);
    }
}

static void layout_heartbeat_ack(struct codec *c, struct message_heartbeat_ack *ack)
{
    flag(c, &ack->is_idle, 1);
    flag(c, &ack->accepted, 8);
    flag(c, &ack->has_delays, 16);
    flag(c, &ack->snapshot_waits, 32);
    flag(c, &ack->snapshot_writes, 64);
    flag(c, &ack->disk_full, 128);
    formula(c, &ack->formula);
    FIELD(c, ack->send_time);
    FIELD(c, ack->instant);
    FIELD(c, ack->received);
    FIELD(c, ack->wall_ms);
    FIELD(c, ack->applied);
    FIELD(c, ack->digest_index);
    FIELD(c, ack->digest);
    if (ack->has_delays) {
        FIELD(c, ack->delays);
    } else if (c->decodes) {
        ack->delays = (struct message_delays){0};
    }
}

static void layout_health(struct codec *c, struct message_health *health)
{
    flag(c, &health->is_chosen, 1);
    flag(c, &health->metrics.is_repairing, 2);
    flag(c, &health->metrics.is_backlog_full, 4);
    flag(c, &health->is_stopping, 8);
    flag(c, &health->sees_flag, 16);
    flag(c, &health->sees.earlier, 32);
    flag(c, &health->sees.later, 64);
    count(c, &health->n_links);
    FIELD(c, health->send_time);
    FIELD(c, health->echo);
    FIELD(c, health->metrics.durable);
    FIELD(c, health->metrics.stall_ms);
    FIELD(c, health->metrics.age_ms);
    FIELD(c, health->metrics.write_us);
    FIELD(c, health->metrics.loop_us);
    FIELD(c, health->metrics.cpu_wait_us);
    RESERVED(c);
}

/* The part of layout() for the messages that ship snapshots and repair logs. */
static bool layout_recovery(struct codec *c, struct message *m)
{
    switch (m->type) {
    case MESSAGE_SNAPSHOT_OFFER:
        count(c, &m->snapshot_offer.header_len);
        FIELD(c, m->snapshot_offer.log_first);
        FIELD(c, m->snapshot_offer.file_bytes);
        return true;
    case MESSAGE_SNAPSHOT_ASK:
        formula(c, &m->snapshot_ask.formula);
        FIELD(c, m->snapshot_ask.file);
        FIELD(c, m->snapshot_ask.at);
        FIELD(c, m->snapshot_ask.send_time);
        FIELD(c, m->snapshot_ask.window);
        FIELD(c, m->snapshot_ask.round);
        return true;
    case MESSAGE_SNAPSHOT_CHUNK:
        count(c, &m->snapshot_chunk.len);
        FIELD(c, m->snapshot_chunk.file_id);
        FIELD(c, m->snapshot_chunk.at);
        FIELD(c, m->snapshot_chunk.send_time);
        FIELD(c, m->snapshot_chunk.round);
        RESERVED(c);
        return true;
    case MESSAGE_SNAPSHOT_DONE:
        FIELD(c, m->snapshot_done.file_id);
        return true;
    case MESSAGE_SNAPSHOT_REFUSED:
        FIELD(c, m->snapshot_refused.file_id);
        FIELD(c, m->snapshot_refused.index);
        FIELD(c, m->snapshot_refused.why);
        RESERVED(c);
        return true;
    case MESSAGE_INVENTORY:
        flag(c, &m->inventory.has_floor, 1);
        count(c, &m->inventory.n_ranges);
        FIELD(c, m->inventory.last);
        FIELD(c, m->inventory.led);
        return true;
    case MESSAGE_ENTRIES_ASK:
        FIELD(c, m->entries_ask);
        return true;
    case MESSAGE_FLOOR:
        FIELD(c, m->position);
        return true;
    case MESSAGE_TERM_START:
        flag(c, &m->term_start.leads, 1);
        FIELD(c, m->term_start.start.first);
        FIELD(c, m->term_start.start.nonce);
        RESERVED(c);
        return true;
    default:
        return false;
    }
}

/* Encodes or decodes the flags, the count and the fixed fields. Returns false if the type is unknown. */
static bool layout(struct codec *c, struct message *m)
{
    switch (m->type) {
    case MESSAGE_APPEND:
    case MESSAGE_ENTRIES:
        layout_append(c, m->type, &m->append);
        return true;
    case MESSAGE_APPEND_RESULT:
        FIELD(c, m->append_result.rejected);
        FIELD(c, m->append_result.last_index);
        FIELD(c, m->append_result.features);
        FIELD(c, m->append_result.capacity);
        RESERVED(c);
        return true;
    case MESSAGE_VOTE:
        flag(c, &m->vote.pre_vote, 2);
        flag(c, &m->vote.disrupt_leader, 4);
        FIELD(c, m->vote.candidate);
        FIELD(c, m->vote.last_index);
        FIELD(c, m->vote.last_term);
        return true;
    case MESSAGE_VOTE_RESULT:
        flag(c, &m->vote_result.granted, 1);
        flag(c, &m->vote_result.pre_vote, 2);
        FIELD(c, m->vote_result.features);
        FIELD(c, m->vote_result.capacity);
        RESERVED(c);
        return true;
    case MESSAGE_TIMEOUT_NOW:
        FIELD(c, m->timeout_now);
        return true;
    case MESSAGE_PING:
        FIELD(c, m->ping.send_time);
        return true;
    case MESSAGE_HEARTBEAT_ACK:
        layout_heartbeat_ack(c, &m->heartbeat_ack);
        return true;
    case MESSAGE_PULL:
        FIELD(c, m->pull.index);
        return true;
    case MESSAGE_REMOVED:
        FIELD(c, m->removed.index);
        return true;
    case MESSAGE_DIGEST_RESULT:
        flag(c, &m->digest_result.disputed, 16);
        formula(c, &m->digest_result.formula);
        FIELD(c, m->digest_result.index);
        FIELD(c, m->digest_result.digest);
        return true;
    case MESSAGE_TIME:
        FIELD(c, m->time);
        return true;
    case MESSAGE_HEALTH:
        layout_health(c, &m->health);
        return true;
    case MESSAGE_STALLED:
        FIELD(c, m->stalled);
        return true;
    default:
        return layout_recovery(c, m);
    }
}

__attribute__((flatten)) size_t message_encode(const struct message *m, void *head)
{
    struct codec c = {.out = head, .at = sizeof(struct wire_head), .len = MESSAGE_HEAD_MAX};
    const bool is_known = layout(&c, (struct message *)(uintptr_t)m);
    const struct wire_head h = {MESSAGE_CHANNEL, MESSAGE_VERSION, (uint8_t)m->type, c.flags, c.count, m->term};

    assert(is_known);
    memcpy(head, &h, sizeof h);
    return c.at;
}

void message_encode_entry(const struct message_entry *entry, void *out)
{
    const struct wire_entry w = {.term = entry->term, .len = entry->len, .type = entry->type};

    memcpy(out, &w, sizeof w);
}

/* Points `data` at the next `len` bytes of the tail, and skips their padding. Returns false if the frame is too
 * short. */
static bool take_data(struct codec *c, size_t len, const void **data)
{
    *data = c->in + c->at;
    c->at += message_padded(len);
    return c->at <= c->len;
}

static bool take_entries(struct codec *c, const struct message *m, struct message_entry *entries)
{
    const unsigned n = m->append.n_entries;
    uint64_t floor = m->append.prev_term;

    for (unsigned i = 0; i < n; i++) {
        struct wire_entry e = {0};
        FIELD(c, e);
        /* Terms in a log never fall and never exceed the leader's. */
        if (c->at > c->len || e.term == 0 || e.term < floor || e.term > m->term || e.type < 1 || e.type > 3) {
            return false;
        }
        entries[i] = (struct message_entry){e.term, e.type, e.len, NULL};
        floor = e.term;
    }
    for (unsigned i = 0; i < n; i++) {
        if (!take_data(c, entries[i].len, &entries[i].data)) {
            return false;
        }
    }
    return true;
}

static bool position_is_valid(struct log_position position, uint64_t term)
{
    return position.term != 0 && position.term <= term && position.index < UINT64_MAX / 2;
}

static bool range_is_valid(const struct log_range *range, uint64_t term)
{
    return range->term != 0 && range->term <= term && range->prev_term <= range->term && range->first != 0 &&
           range->last < UINT64_MAX / 2 && range->first <= range->last + 1;
}

static bool take_ranges(struct codec *c, struct message *m)
{
    m->inventory.ranges = c->in + c->at;
    for (uint32_t i = 0; i < m->inventory.n_ranges; i++) {
        struct log_range range = {0};
        FIELD(c, range);
        if (c->at > c->len || !range_is_valid(&range, m->term)) {
            return false;
        }
    }
    return true;
}

/* Checks the fixed fields that were decoded, then takes the tail if the type has one. */
static bool finish_decoding(struct codec *c, struct message *m, struct message_entry *entries)
{
    switch (m->type) {
    case MESSAGE_APPEND:
    case MESSAGE_ENTRIES:
        return (m->append.prev_index == 0) == (m->append.prev_term == 0) && m->append.prev_term <= m->term &&
               m->append.prev_index <= UINT64_MAX - MESSAGE_ENTRIES_MAX && m->append.n_entries <= MESSAGE_ENTRIES_MAX &&
               take_entries(c, m, entries);
    case MESSAGE_APPEND_RESULT:
        /* With larger indexes libraft's arithmetic could overflow. */
        return m->append_result.last_index < UINT64_MAX / 2 && m->append_result.rejected < UINT64_MAX / 2;
    case MESSAGE_VOTE:
        return m->vote.candidate != 0;
    case MESSAGE_PING:
        return m->ping.send_time != 0;
    case MESSAGE_HEARTBEAT_ACK:
        return m->heartbeat_ack.send_time != 0;
    case MESSAGE_REMOVED:
        return m->removed.index != 0;
    case MESSAGE_DIGEST_RESULT:
        return m->digest_result.index != 0;
    case MESSAGE_HEALTH:
        return m->health.n_links <= MESSAGE_LINKS_MAX &&
               take_data(c, m->health.n_links * sizeof(struct message_link), &m->health.links);
    case MESSAGE_SNAPSHOT_OFFER:
        return m->snapshot_offer.header_len != 0 && m->snapshot_offer.header_len <= MESSAGE_SNAPSHOT_HEADER_MAX &&
               m->snapshot_offer.log_first != 0 &&
               take_data(c, m->snapshot_offer.header_len, &m->snapshot_offer.header);
    case MESSAGE_SNAPSHOT_ASK:
        return m->snapshot_ask.file.index != 0 && m->snapshot_ask.file.index < UINT64_MAX / 2 &&
               m->snapshot_ask.file.term != 0 && m->snapshot_ask.file.term <= m->term && m->snapshot_ask.round != 0 &&
               m->snapshot_ask.at.offset < UINT64_MAX / 2;
    case MESSAGE_SNAPSHOT_CHUNK:
        return m->snapshot_chunk.len != 0 && m->snapshot_chunk.len <= MESSAGE_SNAPSHOT_CHUNK_MAX &&
               m->snapshot_chunk.round != 0 && take_data(c, m->snapshot_chunk.len, &m->snapshot_chunk.data);
    case MESSAGE_SNAPSHOT_REFUSED:
        return m->snapshot_refused.why >= MESSAGE_REFUSED_GONE && m->snapshot_refused.why < MESSAGE_REFUSALS;
    case MESSAGE_INVENTORY:
        return m->inventory.last.term <= m->term && m->inventory.led.term <= m->term &&
               m->inventory.n_ranges <= MESSAGE_RANGES_MAX && take_ranges(c, m);
    case MESSAGE_FLOOR:
        return position_is_valid(m->position, m->term);
    case MESSAGE_TERM_START:
        return position_is_valid(m->term_start.start.first, m->term);
    case MESSAGE_ENTRIES_ASK:
        return range_is_valid(&m->entries_ask, m->term) && m->entries_ask.first <= m->entries_ask.last &&
               (m->entries_ask.first == 1) == (m->entries_ask.prev_term == 0);
    default:
        return true;
    }
}

bool message_begins_append(const void *bytes, size_t len)
{
    struct wire_head h = {0};

    memcpy(&h, bytes, len < sizeof h ? len : sizeof h);
    return h.channel == MESSAGE_CHANNEL && h.version == MESSAGE_VERSION && h.type == MESSAGE_APPEND;
}

__attribute__((flatten)) bool message_decode(const void *frame, size_t len, struct message *m,
                                             struct message_entry *entries)
{
    struct codec c = {.decodes = true, .in = frame, .len = len};
    struct wire_head h = {0};

    FIELD(&c, h);
    if (c.at > len || h.channel != MESSAGE_CHANNEL || h.version != MESSAGE_VERSION || h.term == 0 ||
        h.term >= UINT64_MAX / 2) {
        return false;
    }
    m->type = (enum message_type)h.type;
    m->term = h.term;
    c.flags = h.flags;
    c.count = h.count;
    return layout(&c, m) && c.at <= len && c.count == 0 && finish_decoding(&c, m, entries) && c.at == len;
}
