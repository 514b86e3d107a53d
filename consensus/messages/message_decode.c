#include <string.h>

#include "consensus/messages/message_wire.h"

/* The unread part of a frame. */
struct cursor {
    const uint8_t *at;
    size_t left;
};

static bool take(struct cursor *c, void *out, size_t n)
{
    if (c->left < n) {
        return false;
    }
    memcpy(out, c->at, n);
    c->at += n;
    c->left -= n;
    return true;
}

/* Data in a frame, zero-padded. */
static bool take_data(struct cursor *c, uint32_t len, const void **data)
{
    const size_t padded = message_padded(len);

    if (c->left < padded) {
        return false;
    }
    *data = c->at;
    c->at += padded;
    c->left -= padded;
    return true;
}

static bool decode_append(struct cursor *c, const struct wire_head *h, struct message *m, struct message_entry *entries)
{
    const uint32_t count = h->count;
    struct wire_append w;

    if (!take(c, &w, sizeof w) || count > MESSAGE_ENTRIES_MAX) {
        return false;
    }
    m->append = (struct message_append){.prev_index = w.prev_index,
                                        .prev_term = w.prev_term,
                                        .commit = w.commit,
                                        .send_time = w.send_time,
                                        .exposed = w.exposed,
                                        .instant = w.instant,
                                        .grant_us = w.grant_us,
                                        .needs = w.needs,
                                        .wants_delays = w.wants_delays == 1,
                                        .permit = (enum snapshot_permit)((h->flags >> PERMIT_SHIFT) & PERMIT_MASK),
                                        .n_entries = count};
    if ((w.prev_index == 0) != (w.prev_term == 0) || w.prev_term > m->term ||
        w.prev_index > UINT64_MAX - MESSAGE_ENTRIES_MAX) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct wire_entry e;
        /* Terms in a log never fall and never exceed the leader's. */
        const uint64_t floor = i == 0 ? w.prev_term : entries[i - 1].term;
        if (!take(c, &e, sizeof e) || e.term == 0 || e.term < floor || e.term > m->term || e.type < 1 || e.type > 3) {
            return false;
        }
        entries[i] = (struct message_entry){e.term, e.type, e.len, NULL};
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!take_data(c, entries[i].len, &entries[i].data)) {
            return false;
        }
    }
    return true;
}

static bool range_is_valid(const struct log_range *range, uint64_t term)
{
    return range->term != 0 && range->term <= term && range->prev_term <= range->term && range->first != 0 &&
           range->last < UINT64_MAX / 2 && range->first <= range->last + 1;
}

static bool decode_inventory(struct cursor *c, const struct wire_head *h, struct message *m)
{
    struct message_inventory *inventory = &m->inventory;

    *inventory = (struct message_inventory){.has_floor = (h->flags & FLAG_FLOOR) != 0, .n_ranges = h->count};
    if (h->count > MESSAGE_RANGES_MAX || !take(c, &inventory->last, sizeof inventory->last) ||
        !take(c, &inventory->led, sizeof inventory->led)) {
        return false;
    }
    inventory->ranges = c->at;
    for (uint32_t i = 0; i < h->count; i++) {
        struct log_range range;
        if (!take(c, &range, sizeof range) || !range_is_valid(&range, m->term)) {
            return false;
        }
    }
    return inventory->last.term <= m->term && inventory->led.term <= m->term;
}

static bool decode_health(struct cursor *c, const struct wire_head *h, struct message *m)
{
    struct wire_health w;

    if (h->count > MESSAGE_LINKS_MAX || !take(c, &w, sizeof w)) {
        return false;
    }
    m->health = (struct message_health){.send_time = w.send_time,
                                        .echo = w.echo,
                                        .metrics = {.durable = w.durable,
                                                    .stall_ms = w.stall_ms,
                                                    .age_ms = w.age_ms,
                                                    .write_us = w.write_us,
                                                    .loop_us = w.loop_us,
                                                    .cpu_wait_us = w.cpu_wait_us,
                                                    .is_repairing = (h->flags & FLAG_REPAIRING) != 0,
                                                    .is_backlog_full = (h->flags & FLAG_BACKLOG) != 0},
                                        .is_chosen = (h->flags & FLAG_CHOSEN) != 0,
                                        .n_links = h->count};
    return take_data(c, h->count * (uint32_t)sizeof(struct message_link), &m->health.links);
}

static struct message_position decode_position(const struct wire_position *w)
{
    return (struct message_position){w->number, w->offset, w->payload, w->check};
}

static bool decode_ask(struct cursor *c, struct message *m)
{
    struct message_snapshot_ask *ask = &m->snapshot_ask;
    struct wire_ask w;

    if (!take(c, &w, sizeof w)) {
        return false;
    }
    *ask = (struct message_snapshot_ask){.file = {.index = w.index, .term = w.term},
                                         .at = decode_position(&w.at),
                                         .send_time = w.send_time,
                                         .window = w.window,
                                         .round = w.round};
    memcpy(ask->file.id, w.file_id, sizeof w.file_id);
    return w.index != 0 && w.index < UINT64_MAX / 2 && w.term != 0 && w.term <= m->term && w.round != 0 &&
           w.at.offset < UINT64_MAX / 2;
}

/* Decode the messages of a snapshot transfer that carry no data. */
static bool decode_snapshot(struct cursor *c, struct message *m)
{
    switch (m->type) {
    case MESSAGE_SNAPSHOT_ASK:
        return decode_ask(c, m);
    case MESSAGE_SNAPSHOT_DONE: {
        struct wire_done w;
        if (!take(c, &w, sizeof w)) {
            return false;
        }
        memcpy(m->snapshot_done.file_id, w.file_id, sizeof w.file_id);
        return true;
    }
    case MESSAGE_SNAPSHOT_REFUSED: {
        struct wire_refused w;
        if (!take(c, &w, sizeof w) || w.why == 0 || w.why >= MESSAGE_REFUSALS) {
            return false;
        }
        m->snapshot_refused = (struct message_snapshot_refused){.index = w.index, .why = (enum message_refusal)w.why};
        memcpy(m->snapshot_refused.file_id, w.file_id, sizeof w.file_id);
        return true;
    }
    default:
        return false;
    }
}

static bool decode_offer(struct cursor *c, uint32_t len, struct message *m)
{
    struct wire_offer w;

    if (!take(c, &w, sizeof w) || len == 0 || len > MESSAGE_SNAPSHOT_HEADER_MAX || w.log_first == 0) {
        return false;
    }
    m->snapshot_offer =
        (struct message_snapshot_offer){.log_first = w.log_first, .file_bytes = w.file_bytes, .header_len = len};
    return take_data(c, len, &m->snapshot_offer.header);
}

static bool decode_chunk(struct cursor *c, uint32_t len, struct message *m)
{
    struct wire_chunk w;

    if (!take(c, &w, sizeof w) || len == 0 || len > MESSAGE_SNAPSHOT_CHUNK_MAX || w.round == 0) {
        return false;
    }
    m->snapshot_chunk = (struct message_snapshot_chunk){
        .at = decode_position(&w.at), .send_time = w.send_time, .round = w.round, .len = len};
    memcpy(m->snapshot_chunk.file_id, w.file_id, sizeof w.file_id);
    return take_data(c, len, &m->snapshot_chunk.data);
}

/* Messages that leases, reads and members need. */
static bool decode_lease(struct cursor *c, uint8_t flags, struct message *m)
{
    switch (m->type) {
    case MESSAGE_PING:
        return take(c, &m->ping, sizeof m->ping) && m->ping.send_time != 0;
    case MESSAGE_HEARTBEAT_ACK: {
        struct wire_heartbeat_ack w;
        struct wire_delays delays = {0};
        const bool has_delays = (flags & FLAG_DELAYS) != 0;
        if (!take(c, &w, sizeof w) || (has_delays && !take(c, &delays, sizeof delays))) {
            return false;
        }
        m->heartbeat_ack = (struct message_heartbeat_ack){.send_time = w.send_time,
                                                          .accepted = (flags & FLAG_ACCEPTED) != 0,
                                                          .instant = w.instant,
                                                          .received = w.received,
                                                          .wall_ms = w.wall_ms,
                                                          .applied = w.applied,
                                                          .digest_index = w.digest_index,
                                                          .digest = w.digest,
                                                          .snapshot_waits = (flags & FLAG_WAITS) != 0,
                                                          .snapshot_writes = (flags & FLAG_WRITES) != 0,
                                                          .disk_full = (flags & FLAG_FULL) != 0,
                                                          .is_idle = (flags & FLAG_IDLE) != 0,
                                                          .has_delays = has_delays,
                                                          .delays = {delays.write_us, delays.core_us}};
        return w.send_time != 0;
    }
    case MESSAGE_TIME:
        return take(c, &m->time, sizeof m->time);
    case MESSAGE_PULL:
        return take(c, &m->pull, sizeof m->pull);
    case MESSAGE_REMOVED:
        return take(c, &m->removed, sizeof m->removed) && m->removed.index != 0;
    case MESSAGE_DIGEST_RESULT: {
        struct wire_digest_result w;
        if (!take(c, &w, sizeof w)) {
            return false;
        }
        m->digest_result = (struct message_digest_result){
            .index = w.index, .digest = w.digest, .disputed = (flags & FLAG_DISPUTED) != 0};
        return w.index != 0;
    }
    default:
        return decode_snapshot(c, m);
    }
}

static bool decode_rest(struct cursor *c, uint8_t flags, struct message *m)
{
    switch (m->type) {
    case MESSAGE_APPEND_RESULT: {
        struct wire_result w;
        if (!take(c, &w, sizeof w)) {
            return false;
        }
        m->append_result = (struct message_append_result){w.rejected, w.last_index, w.features, w.capacity};
        /* With larger indexes libraft's arithmetic could overflow. */
        return w.last_index < UINT64_MAX / 2 && w.rejected < UINT64_MAX / 2;
    }
    case MESSAGE_VOTE: {
        struct wire_vote w;
        if (!take(c, &w, sizeof w)) {
            return false;
        }
        m->vote = (struct message_vote){w.candidate, w.last_index, w.last_term, (flags & FLAG_DISRUPT) != 0,
                                        (flags & FLAG_PRE_VOTE) != 0};
        return w.candidate != 0;
    }
    case MESSAGE_VOTE_RESULT: {
        struct wire_vote_result w;
        if (!take(c, &w, sizeof w)) {
            return false;
        }
        m->vote_result = (struct message_vote_result){(flags & FLAG_GRANTED) != 0, (flags & FLAG_PRE_VOTE) != 0,
                                                      w.features, w.capacity};
        return true;
    }
    case MESSAGE_TIMEOUT_NOW:
        return take(c, &m->timeout_now, sizeof m->timeout_now);
    default:
        return decode_lease(c, flags, m);
    }
}

/* The number of a digest's formula takes the place of a count. The first one is written as 0, as versions did that knew
 * no other. */
static bool decode_formula(uint32_t count, struct message *m)
{
    const uint32_t formula = count != 0 ? count : 1;

    switch (m->type) {
    case MESSAGE_HEARTBEAT_ACK:
        m->heartbeat_ack.formula = formula;
        return count != 1;
    case MESSAGE_DIGEST_RESULT:
        m->digest_result.formula = formula;
        return count != 1;
    case MESSAGE_SNAPSHOT_ASK:
        m->snapshot_ask.formula = formula;
        return count != 1;
    default:
        return count == 0;
    }
}

bool message_decode(const void *frame, size_t len, struct message *m, struct message_entry *entries)
{
    struct cursor c = {frame, len};
    struct wire_head h;

    if (!take(&c, &h, sizeof h) || h.channel != MESSAGE_CHANNEL || h.version != MESSAGE_VERSION || h.term == 0 ||
        h.term >= UINT64_MAX / 2) {
        return false;
    }
    m->type = (enum message_type)h.type;
    m->term = h.term;
    switch (m->type) {
    case MESSAGE_INVENTORY:
        return decode_inventory(&c, &h, m) && c.left == 0;
    case MESSAGE_HEALTH:
        return decode_health(&c, &h, m) && c.left == 0;
    case MESSAGE_STALLED:
        return take(&c, &m->stalled, sizeof m->stalled) && h.count == 0 && c.left == 0;
    case MESSAGE_ENTRIES_ASK:
        return take(&c, &m->entries_ask, sizeof m->entries_ask) && range_is_valid(&m->entries_ask, m->term) &&
               m->entries_ask.first <= m->entries_ask.last &&
               (m->entries_ask.first == 1) == (m->entries_ask.prev_term == 0) && h.count == 0 && c.left == 0;
    case MESSAGE_ENTRIES:
    case MESSAGE_APPEND:
        return decode_append(&c, &h, m, entries) && c.left == 0;
    case MESSAGE_SNAPSHOT_OFFER:
        return decode_offer(&c, h.count, m) && c.left == 0;
    case MESSAGE_SNAPSHOT_CHUNK:
        return decode_chunk(&c, h.count, m) && c.left == 0;
    default:
        break;
    }
    return decode_rest(&c, h.flags, m) && decode_formula(h.count, m) && c.left == 0;
}
