/* The replicated part of the table as bytes, for snapshots and the digest. Words have 8 bytes.
 *
 *   words    shard, begun, given; ended and opened of each source. No shard is its own source, so those two
 *            words hold the ballot, and 1 if it recovers
 *   runs     of slots with one owner and epoch, up to the last slot: length (2 bytes), owner (1), epoch (8)
 *   text     the prefixes that stay together, if any
 *   bitmap   the slots of the move
 *   words    the move's stage, source, target, epoch, until_ms, checksum, revision, token, time_ms, batches */
#include <assert.h>

#include "store/entry/format.h"
#include "store/slots/runs.h"

#define HEAD_BYTES (8u * (3 + 2 * STORE_SHARDS_MAX))
#define RUN_BYTES 11u
#define MOVE_FIELDS 10u
#define MOVE_BYTES (sizeof(struct slot_set) + 8u * MOVE_FIELDS)
static_assert(HEAD_BYTES + KEY_SLOTS * RUN_BYTES + TOGETHER_TEXT_BYTES + MOVE_BYTES <= SLOTS_BYTES_MAX,
              "the bound is one");

static uint8_t *put(uint8_t *to, const void *from, size_t len)
{
    memcpy(to, from, len);
    return to + len;
}

static const uint8_t *take(const uint8_t *from, void *to, size_t len)
{
    memcpy(to, from, len);
    return from + len;
}

static uint8_t *runs_encode(uint8_t *to, const struct slots *slots)
{
    for (unsigned first = 0, end; first < KEY_SLOTS; first = end) {
        end = runs_end(slots, first);
        const uint16_t n = (uint16_t)(end - first);
        to = entry_store64(put(put(to, &n, sizeof n), &slots->owners[first], 1), slots->epochs[first]);
    }
    return to;
}

size_t slots_encode(uint8_t *to, const struct slots *slots)
{
    const struct store_move *m = &slots->move;
    const uint64_t words[MOVE_FIELDS] = {m->stage,    m->source,   m->target, m->epoch,   m->until_ms,
                                         m->checksum, m->revision, m->token,  m->time_ms, m->batches};
    uint8_t *at = entry_store64(entry_store64(entry_store64(to, slots->shard), slots->begun), slots->given);

    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        at = entry_store64(at, i == slots->shard ? slots->ballot : slots->ended[i]);
    }
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        at = entry_store64(at, i == slots->shard ? slots->is_recovering : slots->opened[i]);
    }
    at = runs_encode(at, slots);
    at += together_format(&slots->together, (char *)at);
    at = put(put(at, &m->slots, sizeof m->slots), words, sizeof words);
    return (size_t)(at - to);
}

/* Decodes the runs of slots, and then the prefixes that stay together. */
static bool runs_decode(const uint8_t *from, size_t len, struct slots *slots)
{
    unsigned slot = 0;

    for (; len >= RUN_BYTES && slot < KEY_SLOTS; from += RUN_BYTES, len -= RUN_BYTES) {
        const unsigned n = entry_load16(from);
        const uint64_t epoch = entry_load64(from + 3);
        if (n > KEY_SLOTS - slot || from[2] >= STORE_SHARDS_MAX || epoch > SLOTS_EPOCH_MAX) {
            return false;
        }
        for (const unsigned end = slot + n; slot < end; slot++) {
            slots->owners[slot] = from[2];
            slots->epochs[slot] = epoch;
        }
    }
    return slot == KEY_SLOTS && together_parse(&slots->together, (struct iovec){(void *)(uintptr_t)from, len}) == NULL;
}

static bool move_decode(const uint8_t *from, struct store_move *move)
{
    uint64_t w[MOVE_FIELDS];

    (void)take(from + sizeof move->slots, w, sizeof w);
    if (w[0] > STORE_MOVE_READY || w[1] >= STORE_SHARDS_MAX || w[2] >= STORE_SHARDS_MAX || w[3] > SLOTS_EPOCH_MAX) {
        return false;
    }
    *move = (struct store_move){.stage = (enum store_move_stage)w[0],
                                .source = (unsigned)w[1],
                                .target = (unsigned)w[2],
                                .epoch = w[3],
                                .until_ms = w[4],
                                .checksum = w[5],
                                .revision = w[6],
                                .token = w[7],
                                .time_ms = w[8],
                                .batches = w[9]};
    (void)take(from, &move->slots, sizeof move->slots);
    return true;
}

struct slots *slots_decode(const uint8_t *from, size_t len)
{
    if (len < HEAD_BYTES + MOVE_BYTES || entry_load64(from) >= STORE_SHARDS_MAX) {
        return NULL;
    }
    struct slots *slots = slots_new((unsigned)entry_load64(from));
    slots->begun = entry_load64(from + 8);
    slots->given = entry_load64(from + 16);
    const uint8_t *runs = take(take(from + 24, slots->ended, sizeof slots->ended), slots->opened, sizeof slots->opened);
    const uint64_t recovers = slots->opened[slots->shard];
    slots->is_recovering = recovers != 0;
    slots->ballot = slots->ended[slots->shard];
    slots->ended[slots->shard] = slots->opened[slots->shard] = 0;
    if (recovers > 1 || slots->begun > SLOTS_EPOCH_MAX || !runs_decode(runs, len - HEAD_BYTES - MOVE_BYTES, slots) ||
        !move_decode(from + len - MOVE_BYTES, &slots->move)) {
        slots_free(slots);
        return NULL;
    }
    return slots;
}
