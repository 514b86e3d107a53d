#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/slots.h"
#include "store/together.h"
#include "store/keyspace/state.h"
#include "store/slots/table.h"
#include "store/value/delta.h"
#include "store/value/delta_format.h"
#include "store/value/tree/diff.h"
#include "store/value/value.h"

/* The work limit of one step, in bytes read or copied, and the fixed cost of each edit. */
#define STEP_WORK ((size_t)256 * 1024)
#define EDIT_WORK 64u

#define HEAD_BYTES_MAX (2 + DELTA_STAGING_BYTES + PACKED_LENGTH_BYTES_MAX)
#define SPLICE_BYTES_MAX ((size_t)3 * PACKED_LENGTH_BYTES_MAX)
/* Bytes that a chunk needs beside those of its first element. */
#define FRAME_BYTES_MAX (HEAD_BYTES_MAX + SPLICE_BYTES_MAX + PACKED_LENGTH_BYTES_MAX)
static_assert(DELTA_CAPACITY_MIN >= 2 * FRAME_BYTES_MAX, "each piece makes progress");

struct round {
    struct tree old; /* what the receiver had at the beginning; owns its root */
    struct diff diff;
    uint64_t left_bytes; /* estimated bytes still to send */
    /* What the receiver has staged of the next element. */
    size_t staged_bytes;
    uint64_t staged_parts;
};

struct delta_sender {
    struct store *store;
    uint64_t discards; /* store->local.discards at the time when `tree` was shared */
    uint64_t name_hash[2];
    unsigned slot;
    /* What the receiver has after the round. `tree` owns its root, which is NULL if nothing was sent. */
    enum keyspace_type type;
    struct tree tree;
    uint64_t churn, revision;
    struct round *round; /* the running round, or NULL */
};

bool delta_is_for(const struct key *key)
{
    return key != NULL && key_large(key) != NULL;
}

struct delta_sender *delta_sender_new(struct store *store, unsigned database, struct iovec name)
{
    struct delta_sender *sender = malloc(sizeof *sender);
    if (sender != NULL) {
        const XXH128_hash_t hash = XXH3_128bits_withSeed(name.iov_base, name.iov_len, store->nodes.secret_seed);
        *sender = (struct delta_sender){.store = store,
                                        .name_hash = {hash.low64, hash.high64},
                                        .slot = slots_slot_in(store->slots, database, name)};
    }
    return sender;
}

/* --- Rounds ---------------------------------------------------------------------------------------------------------
 */

/* True if the sender's nodes were freed together with the store's memory. */
static bool is_discarded(const struct delta_sender *sender)
{
    return sender->tree.root != NULL && sender->discards != sender->store->local.discards;
}

static void root_drop(const struct delta_sender *sender, struct node *root)
{
    if (root != NULL && !is_discarded(sender)) {
        node_drop(&sender->store->nodes, root);
    }
}

static void round_end(struct delta_sender *sender)
{
    if (sender->round != NULL) {
        root_drop(sender, sender->round->old.root);
        free(sender->round);
        sender->round = NULL;
    }
}

/* Forgets what the receiver has, so that the next round sends everything. */
static void sender_reset(struct delta_sender *sender)
{
    round_end(sender);
    root_drop(sender, sender->tree.root);
    sender->tree = (struct tree){0};
}

void delta_sender_free(struct delta_sender *sender)
{
    if (sender != NULL) {
        sender_reset(sender);
        free(sender);
    }
}

/* True if the key can be sent as a difference from `tree`. */
static bool is_related(const struct delta_sender *sender, const struct key *key)
{
    return sender->tree.root != NULL && !is_discarded(sender) && delta_is_for(key) && key_type(key) == sender->type;
}

/* True if the key equals what was sent. The sender co-owns the root, so any change gives the key another root. Spilling
 * does so too, but keeps the revision. A stream's revision proves nothing, since a poll changes the stream and keeps
 * the revision. */
static bool is_unchanged(const struct delta_sender *sender, const struct key *key)
{
    return is_related(sender, key) && (key_large(key)->tree.root == sender->tree.root ||
                                       (sender->type != KEYSPACE_STREAM && key_revision(key) == sender->revision &&
                                        key_large(key)->tree.digest == sender->tree.digest));
}

/* Estimates the bytes that the next round will send. */
static uint64_t changed_bytes(const struct delta_sender *sender, const struct key *key)
{
    if (!is_related(sender, key)) {
        return 1 + (key != NULL ? key_value_bytes(key) : 0);
    }
    const struct large *large = key_large(key);
    const uint64_t churn = large->churn - sender->churn, all = large->tree.bytes + sender->tree.bytes;
    return is_unchanged(sender, key) ? 0 : 1 + (churn < all ? churn : all);
}

uint64_t delta_left(const struct delta_sender *sender, const struct key *key)
{
    const bool goes_on = sender->round != NULL && is_related(sender, key);
    return changed_bytes(sender, key) + (goes_on ? 1 + sender->round->left_bytes : 0);
}

static bool round_begin(struct delta_sender *sender, const struct key *key)
{
    const struct large *large = key_large(key);
    struct round *round = malloc(sizeof *round);
    if (round == NULL) {
        return false;
    }
    round->old = sender->tree;
    round->left_bytes = changed_bytes(sender, key);
    round->staged_bytes = 0;
    round->staged_parts = 0;
    memo_forget(large->memo);
    large->tree.root->owners++;
    sender->tree = large->tree;
    sender->type = key_type(key);
    sender->churn = large->churn;
    sender->revision = key_revision(key);
    sender->discards = sender->store->local.discards;
    sender->round = round;
    diff_init(&round->diff, &round->old, &sender->tree, value_type_of(sender->type)->want);
    return true;
}

/* --- Pieces ---------------------------------------------------------------------------------------------------------
 */

/* Writes the name of the staging list: hexadecimal digits that no client can predict, and two bytes that make the name
 * hash to the key's slot. */
static uint8_t *staging_write(const struct delta_sender *sender, uint8_t *to)
{
    const size_t digits = DELTA_STAGING_BYTES - 2;
    (void)snprintf((char *)to, digits + 1, "%016llx%016llx", (unsigned long long)sender->name_hash[0],
                   (unsigned long long)sender->name_hash[1]);
    to[0] = 0;   /* a leading zero does not change the CRC, so it can be the tag of a cell */
    to[1] = ' '; /* no prefix that stays together contains a space */
    unsigned tail = sender->slot;
    for (unsigned bit = 0; bit < 16; bit++) { /* the CRC's shift register runs backwards */
        tail = (tail & 1) != 0 ? (tail ^ 0x11021) >> 1 : tail >> 1;
    }
    tail ^= crc16(to, digits);
    to[digits] = (uint8_t)(tail >> 8);
    to[digits + 1] = (uint8_t)tail;
    assert(key_slot(to, DELTA_STAGING_BYTES) == sender->slot);
    return to + DELTA_STAGING_BYTES;
}

static uint8_t *head_write(const struct delta_sender *sender, uint8_t *to, unsigned flags, uint64_t count)
{
    *to++ = (uint8_t)flags;
    *to++ = (uint8_t)(flags == DELTA_STAGES ? KEYSPACE_LIST : sender->type);
    return packed_length_write(flags != 0 ? staging_write(sender, to) : to, count);
}

static uint8_t *element_write(uint8_t *to, struct iovec element)
{
    to = packed_length_write(to, element.iov_len);
    memcpy(to, element.iov_base, element.iov_len);
    return to + element.iov_len;
}

/* Writes the next part of an element that is too long for one chunk. Returns the end. */
static uint8_t *stage(struct delta_sender *sender, const struct diff_edit *edit, const struct delta_chunk *chunk)
{
    struct round *round = sender->round;
    const size_t left = edit->element.iov_len - round->staged_bytes, room = chunk->capacity - FRAME_BYTES_MAX;
    if (left == 0) {
        uint8_t *to = head_write(sender, chunk->bytes, DELTA_UNSTAGES, diff_count(&round->diff));
        to = packed_length_write(to, diff_rank(&round->diff));
        diff_take(&round->diff, edit);
        round->staged_bytes = 0;
        round->staged_parts = 0;
        return to;
    }
    const size_t most = room < STEP_WORK ? room : STEP_WORK;
    const struct iovec part = {(uint8_t *)edit->element.iov_base + round->staged_bytes, left < most ? left : most};
    uint8_t *to = head_write(sender, chunk->bytes, DELTA_STAGES, round->staged_parts);
    to = packed_length_write(packed_length_write(packed_length_write(to, round->staged_parts), 0), 1);
    round->staged_bytes += part.iov_len;
    round->staged_parts++;
    return element_write(to, part);
}

/* Splices being written into a chunk. The header numbers of the open splice are not known yet, so space for the longest
 * ones is left before its elements. */
struct splices {
    uint8_t *open;
    uint64_t kept, removed, inserted;
    size_t inserted_bytes;
};

static uint8_t *splices_end(const struct splices *s)
{
    return s->open + SPLICE_BYTES_MAX + s->inserted_bytes;
}

static void splice_close(struct splices *s)
{
    if (s->removed + s->inserted > 0) {
        uint8_t *to = packed_length_write(packed_length_write(s->open, s->kept), s->removed);
        to = packed_length_write(to, s->inserted);
        memmove(to, s->open + SPLICE_BYTES_MAX, s->inserted_bytes);
        *s = (struct splices){.open = to + s->inserted_bytes};
    }
}

static void splices_add(struct splices *s, const struct diff_edit *edit)
{
    if (edit->kind == DIFF_KEEP) {
        splice_close(s);
        s->kept += edit->n;
    } else if (edit->kind == DIFF_REMOVE) {
        s->removed += edit->n;
    } else if (edit->kind == DIFF_INSERT) {
        uint8_t *to = splices_end(s);
        s->inserted_bytes += (size_t)(element_write(to, edit->element) - to);
        s->inserted++;
    }
}

/* Writes the next edits into the chunk. Returns the chunk's end, which is its beginning if no edit was found. */
static uint8_t *splice_some(struct delta_sender *sender, const struct delta_chunk *chunk)
{
    struct diff *diff = &sender->round->diff;
    uint8_t *const first = head_write(sender, chunk->bytes, 0, diff_count(diff));
    struct splices s = {.open = first, .kept = diff_rank(diff)};
    for (size_t work = 0; work < STEP_WORK;) {
        const struct diff_edit edit = diff_peek(diff);
        if (edit.kind == DIFF_END) {
            round_end(sender);
            break;
        }
        const size_t bytes = edit.kind == DIFF_INSERT ? edit.element.iov_len : 0;
        const size_t needed = edit.kind == DIFF_INSERT ? PACKED_LENGTH_BYTES_MAX + bytes : SPLICE_BYTES_MAX;
        if (needed > chunk->capacity - (size_t)(splices_end(&s) - chunk->bytes)) {
            break;
        }
        splices_add(&s, &edit);
        diff_take(diff, &edit);
        work += EDIT_WORK + edit.read_bytes + bytes;
    }
    splice_close(&s);
    return s.open > first ? s.open : chunk->bytes;
}

static void round_step(struct delta_sender *sender, struct delta_chunk *chunk)
{
    const struct diff_edit edit = diff_peek(&sender->round->diff);
    const bool is_long = edit.kind == DIFF_INSERT && edit.element.iov_len > chunk->capacity - FRAME_BYTES_MAX;
    const uint8_t *end =
        is_long || sender->round->staged_parts > 0 ? stage(sender, &edit, chunk) : splice_some(sender, chunk);
    chunk->len = (size_t)(end - chunk->bytes);
    assert(chunk->len <= chunk->capacity);
    if (sender->round != NULL) {
        sender->round->left_bytes -= chunk->len < sender->round->left_bytes ? chunk->len : sender->round->left_bytes;
    }
}

enum delta_state delta_step(struct delta_sender *sender, const struct key *key, struct delta_chunk *chunk)
{
    assert(chunk->capacity >= DELTA_CAPACITY_MIN);
    chunk->len = 0;
    if (!is_related(sender, key)) {
        if (sender->round != NULL && sender->round->staged_parts > 0) {
            chunk->len = (size_t)(head_write(sender, chunk->bytes, DELTA_STAGES, 0) - chunk->bytes);
        }
        sender_reset(sender);
        if (!delta_is_for(key) || chunk->len > 0) {
            return delta_is_for(key) ? DELTA_MORE : DELTA_GONE;
        }
    }
    if (sender->round == NULL && !is_unchanged(sender, key) && !round_begin(sender, key)) {
        return DELTA_NO_MEMORY;
    }
    if (sender->round != NULL) {
        round_step(sender, chunk);
    }
    return sender->round == NULL && is_unchanged(sender, key) ? DELTA_EQUAL : DELTA_MORE;
}
