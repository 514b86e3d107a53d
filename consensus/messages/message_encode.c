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
    case MESSAGE_ECHO:
        return (uint8_t)((m->echo.accepted ? FLAG_ACCEPTED : 0) | (m->echo.snapshot_waits ? FLAG_WAITS : 0) |
                         (m->echo.snapshot_writes ? FLAG_WRITES : 0) | (m->echo.disk_full ? FLAG_FULL : 0) |
                         (m->echo.has_delays ? FLAG_DELAYS : 0) | (m->echo.is_idle ? FLAG_IDLE : 0));
    case MESSAGE_VERDICT:
        return m->verdict.disputed ? FLAG_DISPUTED : 0;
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
    case MESSAGE_ECHO:
        return encode_formula(m->echo.formula);
    case MESSAGE_VERDICT:
        return encode_formula(m->verdict.formula);
    case MESSAGE_SNAPSHOT_ASK:
        return encode_formula(m->snapshot_ask.formula);
    case MESSAGE_APPEND:
    case MESSAGE_ENTRIES:
        return m->append.n_entries;
    case MESSAGE_INVENTORY:
        return m->inventory.n_ranges;
    case MESSAGE_SNAPSHOT_OFFER:
        return m->snapshot_offer.header_len;
    case MESSAGE_SNAPSHOT_PIECE:
        return m->snapshot_piece.len;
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
                             .stamp = ask->stamp,
                             .window = ask->window,
                             .round = ask->round};
        memcpy(w.file_id, ask->file.id, sizeof w.file_id);
        return put(out, n, &w, sizeof w);
    }
    case MESSAGE_SNAPSHOT_PIECE: {
        const struct message_snapshot_piece *piece = &m->snapshot_piece;
        struct wire_piece w = {.at = encode_position(&piece->at), .stamp = piece->stamp, .round = piece->round};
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
    case MESSAGE_PING: {
        const struct wire_ping w = {m->ping.stamp};
        return put(out, n, &w, sizeof w);
    }
    case MESSAGE_ECHO: {
        const struct wire_delays delays = {m->echo.delays.write_us, m->echo.delays.core_us};
        const struct wire_echo w = {.stamp = m->echo.stamp,
                                    .instant = m->echo.instant,
                                    .received = m->echo.received,
                                    .wall_ms = m->echo.wall_ms,
                                    .applied = m->echo.applied,
                                    .digest_index = m->echo.digest_index,
                                    .digest = m->echo.digest};
        n = put(out, n, &w, sizeof w);
        return m->echo.has_delays ? put(out, n, &delays, sizeof delays) : n;
    }
    case MESSAGE_TIME: {
        const struct wire_time w = {m->time.instant, m->time.ms};
        return put(out, n, &w, sizeof w);
    }
    case MESSAGE_PULL: {
        const struct wire_pull w = {m->pull.index};
        return put(out, n, &w, sizeof w);
    }
    case MESSAGE_REMOVED: {
        const struct wire_removed w = {m->removed.index};
        return put(out, n, &w, sizeof w);
    }
    case MESSAGE_VERDICT: {
        const struct wire_verdict w = {m->verdict.index, m->verdict.digest};
        return put(out, n, &w, sizeof w);
    }
    default:
        return encode_snapshot(m, out, n);
    }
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
    case MESSAGE_ENTRIES_ASK:
        return put(out, n, &m->entries_ask, sizeof m->entries_ask);
    case MESSAGE_ENTRIES:
    case MESSAGE_APPEND: {
        const struct wire_append w = {.prev_index = m->append.prev_index,
                                      .prev_term = m->append.prev_term,
                                      .commit = m->append.commit,
                                      .stamp = m->append.stamp,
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
    case MESSAGE_TIMEOUT_NOW: {
        const struct wire_timeout_now w = {m->timeout_now.last_index, m->timeout_now.last_term};
        return put(out, n, &w, sizeof w);
    }
    default:
        return encode_lease(m, out, n);
    }
}

void message_encode_entry(const struct message_entry *entry, void *out)
{
    const struct wire_entry w = {.term = entry->term, .len = entry->len, .type = entry->type};

    memcpy(out, &w, sizeof w);
}
