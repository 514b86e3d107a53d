#include "store/snapshot/tokens.h"

/* In the record of a fill, the name is the hash of the key's name, and the value is the token. */
#define HASH_BYTES 16u
#define TOKEN_BYTES 8u
#define FILL_BYTES (SNAPSHOT_RECORD_HEADER_BYTES + 8u + HASH_BYTES + TOKEN_BYTES)

size_t snapshot_tokens_bytes(const struct tokens *tokens)
{
    if (tokens->last == 0) {
        return 0;
    }
    return snapshot_record_bytes(tokens->forget_ms != 0) + TOKEN_BYTES + (size_t)tokens->n_fills * FILL_BYTES;
}

uint8_t *snapshot_tokens_encode(uint8_t *to, const struct tokens *tokens)
{
    if (tokens->last == 0) {
        return to;
    }
    struct snapshot_record record = {.kind = SNAPSHOT_TOKENS,
                                     .type = SNAPSHOT_LAST_TOKEN,
                                     .value_len = TOKEN_BYTES,
                                     .has_deadline = tokens->forget_ms != 0,
                                     .deadline_ms = tokens->forget_ms};
    to = entry_store64(snapshot_record_encode(to, &record), tokens->last);
    for (unsigned i = 0; tokens->n_fills > 0 && i < FILL_BUCKETS * FILLS_PER_BUCKET; i++) {
        const struct fill *fill = fill_at(tokens, i);
        if (fill != NULL) {
            record = (struct snapshot_record){.kind = SNAPSHOT_TOKENS,
                                              .type = SNAPSHOT_FILL,
                                              .name_len = HASH_BYTES,
                                              .value_len = TOKEN_BYTES,
                                              .has_deadline = true,
                                              .deadline_ms = fill->until_ms};
            to = entry_store64(entry_store64(snapshot_record_encode(to, &record), fill->hash[0]), fill->hash[1]);
            to = entry_store64(to, fill->token);
        }
    }
    return to;
}

bool snapshot_tokens_decode(const struct snapshot_record *record, const uint8_t *payload, struct tokens *tokens)
{
    const uint64_t time_ms = record->has_deadline ? record->deadline_ms : 0;
    if (record->revision != 0 || record->value_len != TOKEN_BYTES || time_ms > INT64_MAX) {
        return false;
    }
    if (record->type == SNAPSHOT_LAST_TOKEN) {
        const uint64_t last = entry_load64(payload);
        if (record->name_len != 0 || last == 0 || last > INT64_MAX || tokens->last != 0) {
            return false;
        }
        tokens_set(tokens, last, time_ms);
        return true;
    }
    if (record->name_len != HASH_BYTES) {
        return false;
    }
    const struct fill fill = {.hash = {entry_load64(payload), entry_load64(payload + 8)},
                              .token = entry_load64(payload + HASH_BYTES),
                              .until_ms = time_ms};
    return fill_add(tokens, &fill);
}
