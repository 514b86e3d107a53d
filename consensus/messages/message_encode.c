#include <string.h>

#include "consensus/messages/message_wire.h"

static size_t put(uint8_t *out, size_t at, const void *body, size_t len)
{
    memcpy(out + at, body, len);
    return at + len;
}

static uint8_t encode_flags(const struct message *m)
{
    switch (m->type) {
    case MESSAGE_APPEND:
        return (uint8_t)(m->append.permit << PERMIT_SHIFT);
    case MESSAGE_VOTE:
        return (uint8_t)((m->vote.disrupt_leader ? FLAG_DISRUPT : 0) | (m->vote.pre_vote ? FLAG_PRE_VOTE : 0));
    case MESSAGE_VOTE_RESULT:
        return (uint8_t)((m->vote_result.granted ? FLAG_GRANTED : 0) | (m->vote_result.pre_vote ? FLAG_PRE_VOTE : 0));
    case MESSAGE_HEARTBEAT_ACK:
        return (uint8_t)((m->heartbeat_ack.accepted ? FLAG_ACCEPTED : 0) |
                         (m->heartbeat_ack.snapshot_waits ? FLAG_WAITS : 0) |
                         (m->heartbeat_ack.snapshot_writes ? FLAG_WRITES : 0) |
                         (m->heartbeat_ack.disk_full ? FLAG_FULL : 0) |
                         (m->heartbeat_ack.has_delays ? FLAG_DELAYS : 0) | (m->heartbeat_ack.is_idle ? FLAG_IDLE : 0));
    case MESSAGE_DIGEST_RESULT:
        return m->digest_result.disputed ? FLAG_DISPUTED : 0;
    case MESSAGE_HEALTH:
        return (uint8_t)((m->health.is_chosen ? FLAG_CHOSEN : 0) |
                         (m->health.metrics.is_repairing ? FLAG_REPAIRING : 0) |
                         (m->health.metrics.is_backlog_full ? FLAG_BACKLOG : 0));
    case MESSAGE_INVENTORY:
        return m->inventory.has_floor ? FLAG_FLOOR : 0;
    default:
        return 0;
    }
}

/* The first formula is written as 0, as versions did that knew no other. */
static uint32_t encode_formula(uint32_t formula)
{
    return formula > 1 ? formula : 0;
}

static uint32_t encode_count(const struct message *m)
{
    switch (m->type) {
    case MESSAGE_HEARTBEAT_ACK:
        return encode_formula(m->heartbeat_ack.formula);
    case MESSAGE_DIGEST_RESULT:
        return encode_formula(m->digest_result.formula);
    case MESSAGE_SNAPSHOT_ASK:
        return encode_formula(m->snapshot_ask.formula);
    case MESSAGE_APPEND:
    case MESSAGE_ENTRIES:
        return m->append.n_entries;
    case MESSAGE_HEALTH:
        return m->health.n_links;
    case MESSAGE_INVENTORY:
        return m->inventory.n_ranges;
    case MESSAGE_SNAPSHOT_OFFER:
        return m->snapshot_offer.header_len;
    case MESSAGE_SNAPSHOT_CHUNK:
        return m->snapshot_chunk.len;
    default:
        return 0;
    }
}

static struct wire_position encode_position(const struct message_position *at)
{
    return (struct wire_position){at->number, at->offset, at->payload, at->check};
}

/* Encode the messages of a snapshot transfer. */
static size_t encode_snapshot(const struct message *m, uint8_t *out, size_t n)
{
    switch (m->type) {
    case MESSAGE_SNAPSHOT_OFFER: {
        const struct wire_offer w = {m->snapshot_offer.log_first, m->snapshot_offer.file_bytes};
        return put(out, n, &w, sizeof w);
    }
    case MESSAGE_SNAPSHOT_ASK: {
        const struct message_snapshot_ask *ask = &m->snapshot_ask;
        struct wire_ask w = {.index = ask->file.index,
                             .term = ask->file.term,
                             .at = encode_position(&ask->at),
                             .send_time = ask->send_time,
                             .window = ask->window,
                             .round = ask->round};
        memcpy(w.file_id, ask->file.id, sizeof w.file_id);
        return put(out, n, &w, sizeof w);
    }
    case MESSAGE_SNAPSHOT_CHUNK: {
        const struct message_snapshot_chunk *piece = &m->snapshot_chunk;
        struct wire_chunk w = {.at = encode_position(&piece->at), .send_time = piece->send_time, .round = piece->round};
        memcpy(w.file_id, piece->file_id, sizeof w.file_id);
        return put(out, n, &w, sizeof w);
    }
    case MESSAGE_SNAPSHOT_DONE: {
        struct wire_done w;
        memcpy(w.file_id, m->snapshot_done.file_id, sizeof w.file_id);
        return put(out, n, &w, sizeof w);
    }
    case MESSAGE_SNAPSHOT_REFUSED: {
        struct wire_refused w = {.index = m->snapshot_refused.index, .why = (uint32_t)m->snapshot_refused.why};
        memcpy(w.file_id, m->snapshot_refused.file_id, sizeof w.file_id);
        return put(out, n, &w, sizeof w);
    }
    default:
        assert(false);
        return 0;
    }
}

/* Messages that leases, reads, members and the comparison of datasets need. */
static size_t encode_lease(const struct message *m, uint8_t *out, size_t n)
{
    switch (m->type) {
    case MESSAGE_PING:
        return put(out, n, &m->ping, sizeof m->ping);
    case MESSAGE_HEARTBEAT_ACK: {
        const struct wire_delays delays = {m->heartbeat_ack.delays.write_us, m->heartbeat_ack.delays.core_us};
        const struct wire_heartbeat_ack w = {.send_time = m->heartbeat_ack.send_time,
                                             .instant = m->heartbeat_ack.instant,
                                             .received = m->heartbeat_ack.received,
                                             .wall_ms = m->heartbeat_ack.wall_ms,
                                             .applied = m->heartbeat_ack.applied,
                                             .digest_index = m->heartbeat_ack.digest_index,
                                             .digest = m->heartbeat_ack.digest};
        n = put(out, n, &w, sizeof w);
        return m->heartbeat_ack.has_delays ? put(out, n, &delays, sizeof delays) : n;
    }
    case MESSAGE_TIME:
        return put(out, n, &m->time, sizeof m->time);
    case MESSAGE_PULL:
        return put(out, n, &m->pull, sizeof m->pull);
    case MESSAGE_REMOVED:
        return put(out, n, &m->removed, sizeof m->removed);
    case MESSAGE_DIGEST_RESULT: {
        const struct wire_digest_result w = {m->digest_result.index, m->digest_result.digest};
        return put(out, n, &w, sizeof w);
    }
    default:
        return encode_snapshot(m, out, n);
    }
}

static size_t encode_health(const struct message_health *health, uint8_t *out, size_t n)
{
    const struct wire_health w = {.send_time = health->send_time,
                                  .echo = health->echo,
                                  .durable = health->metrics.durable,
                                  .stall_ms = health->metrics.stall_ms,
                                  .age_ms = health->metrics.age_ms,
                                  .write_us = health->metrics.write_us,
                                  .loop_us = health->metrics.loop_us,
                                  .cpu_wait_us = health->metrics.cpu_wait_us};

    return put(out, n, &w, sizeof w);
}

size_t message_encode(const struct message *m, void *head)
{
    uint8_t *out = head;
    const struct wire_head h = {.channel = MESSAGE_CHANNEL,
                                .version = MESSAGE_VERSION,
                                .type = (uint8_t)m->type,
                                .flags = encode_flags(m),
                                .count = encode_count(m),
                                .term = m->term};
    size_t n = put(out, 0, &h, sizeof h);

    switch (m->type) {
    case MESSAGE_INVENTORY:
        n = put(out, n, &m->inventory.last, sizeof m->inventory.last);
        return put(out, n, &m->inventory.led, sizeof m->inventory.led);
    case MESSAGE_HEALTH:
        return encode_health(&m->health, out, n);
    case MESSAGE_STALLED:
        return put(out, n, &m->stalled, sizeof m->stalled);
    case MESSAGE_ENTRIES_ASK:
        return put(out, n, &m->entries_ask, sizeof m->entries_ask);
    case MESSAGE_ENTRIES:
    case MESSAGE_APPEND: {
        const struct wire_append w = {.prev_index = m->append.prev_index,
                                      .prev_term = m->append.prev_term,
                                      .commit = m->append.commit,
                                      .send_time = m->append.send_time,
                                      .exposed = m->append.exposed,
                                      .instant = m->append.instant,
                                      .needs = m->append.needs,
                                      .grant_us = m->append.grant_us,
                                      .wants_delays = m->append.wants_delays};
        return put(out, n, &w, sizeof w);
    }
    case MESSAGE_APPEND_RESULT: {
        const struct wire_result w = {.rejected = m->append_result.rejected,
                                      .last_index = m->append_result.last_index,
                                      .features = m->append_result.features,
                                      .capacity = m->append_result.capacity};
        return put(out, n, &w, sizeof w);
    }
    case MESSAGE_VOTE: {
        const struct wire_vote w = {m->vote.candidate, m->vote.last_index, m->vote.last_term};
        return put(out, n, &w, sizeof w);
    }
    case MESSAGE_VOTE_RESULT: {
        const struct wire_vote_result w = {.features = m->vote_result.features, .capacity = m->vote_result.capacity};
        return put(out, n, &w, sizeof w);
    }
    case MESSAGE_TIMEOUT_NOW:
        return put(out, n, &m->timeout_now, sizeof m->timeout_now);
    default:
        return encode_lease(m, out, n);
    }
}

void message_encode_entry(const struct message_entry *entry, void *out)
{
    const struct wire_entry w = {.term = entry->term, .len = entry->len, .type = entry->type};

    memcpy(out, &w, sizeof w);
}
