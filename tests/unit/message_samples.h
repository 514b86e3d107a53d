/* For tests of the codec: one message of each type with every field set, and the whole frame of a message. */
#ifndef LOCKSTEP_TESTS_UNIT_MESSAGE_SAMPLES_H
#define LOCKSTEP_TESTS_UNIT_MESSAGE_SAMPLES_H

#include <check.h>
#include <string.h>

#include "consensus/messages/message.h"

#define SAMPLE_FRAME_MAX (512u * 1024)
#define SAMPLE_ENTRIES 3u
#define SAMPLES (MESSAGE_TERM_START + 0u)

static const struct message_entry sample_entries[SAMPLE_ENTRIES] = {
    {.term = 3, .type = 3, .len = 9, .data = "configure"},
    {.term = 5, .type = 1, .len = 16, .data = "a command of 16."},
    {.term = 7, .type = 2, .len = 0, .data = ""},
};

static const struct message_link sample_links[] = {{0x21, {0x22, 0}}, {0x23, {UINT32_MAX, 0}}};
static const struct message_health sample_health = {.send_time = 0x11,
                                                    .echo = 0x12,
                                                    .metrics = {0x13, 0x14, 0x15, 0x16, 0x17, 0x18, true, true},
                                                    .is_chosen = true,
                                                    .n_links = 2,
                                                    .links = sample_links};
static const struct log_range sample_ranges[] = {{3, 0x21, 0x22, 2}, {7, 0x23, 0x24, 0}};

#define SAMPLE_FILE_ID                                                                                                 \
    {                                                                                                                  \
        0xa0, 0xa1, 0xa2, 0xa3, 0xa4, 0xa5, 0xa6, 0xa7, 0xa8, 0xa9, 0xaa, 0xab, 0xac, 0xad, 0xae, 0xaf                 \
    }

static inline struct message sample_of_catching_up(enum message_type type)
{
    struct message m = {.type = type, .term = 7};
    const struct message_position at = {0x31, 0x32, 0x33, 0x34};
    switch (type) {
    case MESSAGE_SNAPSHOT_OFFER:
        m.snapshot_offer = (struct message_snapshot_offer){
            .log_first = 0x21, .file_bytes = 0x22, .header_len = 11, .header = "eleven byte"};
        break;
    case MESSAGE_SNAPSHOT_ASK:
        m.snapshot_ask = (struct message_snapshot_ask){.file = {.id = SAMPLE_FILE_ID, .index = 0x41, .term = 6},
                                                       .at = at,
                                                       .send_time = 0x42,
                                                       .window = 0x43,
                                                       .round = 0x44};
        break;
    case MESSAGE_SNAPSHOT_CHUNK:
        m.snapshot_chunk = (struct message_snapshot_chunk){
            .file_id = SAMPLE_FILE_ID, .at = at, .send_time = 0x51, .round = 0x52, .len = 5, .data = "block"};
        break;
    case MESSAGE_SNAPSHOT_DONE:
        m.snapshot_done = (struct message_snapshot_done){SAMPLE_FILE_ID};
        break;
    case MESSAGE_SNAPSHOT_REFUSED:
        m.snapshot_refused = (struct message_snapshot_refused){SAMPLE_FILE_ID, 0x61, MESSAGE_REFUSED_OTHER};
        break;
    case MESSAGE_FLOOR:
        m.position = (struct log_position){6, 0x91};
        break;
    case MESSAGE_TERM_START:
        m.term_start = (struct message_term_start){{{6, 0x91}, 0x92}, true};
        break;
    default:
        ck_abort_msg("no sample of type %d", (int)type);
    }
    return m;
}

static inline struct message sample_of(enum message_type type)
{
    struct message m = {.type = type, .term = 7};
    switch (type) {
    case MESSAGE_INVENTORY:
        m.inventory = (struct message_inventory){
            .last = {5, 0x11}, .led = {4, 0x12}, .has_floor = true, .n_ranges = 2, .ranges = sample_ranges};
        break;
    case MESSAGE_HEALTH:
        m.health = sample_health;
        break;
    case MESSAGE_STALLED:
        return (struct message){.type = type, .term = m.term, .stalled = {0x11, 0x12, 0x13, 0x14, 0x15}};
    case MESSAGE_ENTRIES_ASK:
        m.entries_ask = sample_ranges[0];
        break;
    case MESSAGE_ENTRIES:
    case MESSAGE_APPEND:
        m.append = (struct message_append){.prev_index = 0x11,
                                           .prev_term = 2,
                                           .commit = 0x12,
                                           .send_time = 0x13,
                                           .exposed = 0x14,
                                           .instant = 0x15,
                                           .grant_us = 0x16,
                                           .needs = 0x17,
                                           .n_entries = SAMPLE_ENTRIES};
        break;
    case MESSAGE_APPEND_RESULT:
        m.append_result = (struct message_append_result){0x11, 0x12, 0x13, 0x14};
        break;
    case MESSAGE_VOTE:
        m.vote = (struct message_vote){0x11, 0x12, 0x13, true, true};
        break;
    case MESSAGE_VOTE_RESULT:
        m.vote_result = (struct message_vote_result){true, true, 0x11, 0x12};
        break;
    case MESSAGE_TIMEOUT_NOW:
        m.timeout_now = (struct message_timeout_now){0x11, 0x12};
        break;
    case MESSAGE_PING:
        m.ping = (struct message_ping){0x11};
        break;
    case MESSAGE_HEARTBEAT_ACK:
        m.heartbeat_ack = (struct message_heartbeat_ack){.send_time = 0x11,
                                                         .accepted = true,
                                                         .instant = 0x12,
                                                         .received = 0x13,
                                                         .wall_ms = 0x14,
                                                         .applied = 0x15,
                                                         .digest_index = 0x16,
                                                         .digest = 0x17};
        break;
    case MESSAGE_PULL:
        m.pull = (struct message_pull){0x11};
        break;
    case MESSAGE_REMOVED:
        m.removed = (struct message_removed){0x11};
        break;
    case MESSAGE_TIME:
        m.time = (struct message_time){.instant = 0x11, .ms = 0x12};
        break;
    case MESSAGE_DIGEST_RESULT:
        m.digest_result = (struct message_digest_result){.index = 0x11, .digest = 0x12, .disputed = true};
        break;
    default:
        return sample_of_catching_up(type);
    }
    return m;
}

static inline size_t sample_put(uint8_t *frame, size_t n, const void *data, size_t len)
{
    ck_assert_uint_le(n + message_padded(len), SAMPLE_FRAME_MAX);
    memset(frame + n, 0, message_padded(len));
    if (len > 0)
        memcpy(frame + n, data, len);
    return n + message_padded(len);
}

/* The whole frame into `frame` (SAMPLE_FRAME_MAX bytes); returns its length. */
static inline size_t frame_of(const struct message *m, const struct message_entry *entries, uint8_t *frame)
{
    size_t n = message_encode(m, frame);
    ck_assert_uint_le(n, MESSAGE_HEAD_MAX);
    if (m->type == MESSAGE_APPEND || m->type == MESSAGE_ENTRIES) {
        for (unsigned i = 0; i < m->append.n_entries; i++, n += MESSAGE_ENTRY_HEAD)
            message_encode_entry(&entries[i], frame + n);
        for (unsigned i = 0; i < m->append.n_entries; i++)
            n = sample_put(frame, n, entries[i].data, entries[i].len);
    } else if (m->type == MESSAGE_INVENTORY) {
        n = sample_put(frame, n, m->inventory.ranges, m->inventory.n_ranges * sizeof(struct log_range));
    } else if (m->type == MESSAGE_HEALTH) {
        n = sample_put(frame, n, m->health.links, m->health.n_links * sizeof(struct message_link));
    } else if (m->type == MESSAGE_SNAPSHOT_OFFER) {
        n = sample_put(frame, n, m->snapshot_offer.header, m->snapshot_offer.header_len);
    } else if (m->type == MESSAGE_SNAPSHOT_CHUNK) {
        n = sample_put(frame, n, m->snapshot_chunk.data, m->snapshot_chunk.len);
    }
    return n;
}

#endif
