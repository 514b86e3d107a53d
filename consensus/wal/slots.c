/* Two slots, one rule: an acknowledged state is in both.
 *
 * A write of state n+1 makes slot A durable, then slot B, and then ends. Whatever depends on state n+1 (a vote, a
 * message of the new term, an entry in the log) happens after its end. So these are all the possibilities:
 *
 *     A      B      the last acknowledged state
 *     n      n      n
 *     torn   n      n    crash while A was written
 *     n+1    n      n    crash before B was written
 *     n+1    torn   n    crash while B was written
 *     n+1    n+1    n or n+1
 *
 * So an intact slot is never older than the last acknowledged state, whatever the other slot holds. One bad slot can be
 * repaired from the good one, whether a write was torn or the disk has lost the bytes. It is safe to use n+1 even if it
 * was never acknowledged: a vote that was never sent binds only this node.
 *
 * This order of writes leaves no other combination. A slot that is older than that has lost a write, and is repaired
 * like a bad one. But if the newest state may be gone, this node could vote twice in a term. So opening fails if one of
 * these is true:
 *
 * - Both slots are bad.
 * - Both have the same sequence number and different contents.
 * - The newer one has a lower term, or a lower count of starts.
 * - The slots belong to different nodes.
 *
 * (This file can't notice that a whole durable write is lost in both slots. So entries/log.c also compares the stored
 * term with that of the log.)
 *
 * Before it returns, opening completes an interrupted write or repairs the bad slot. Otherwise this node could act on
 * state n+1 while only A has it. If A were lost then, state n would come back. */
#include "consensus/wal/slots.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "consensus/little_endian.h"

#define SLOTS_NAME_NEW "state.new"
#define SLOTS_VERSION_PLAIN 1u
/* The highest version. It has the plain layout, and is written while the directory is being repaired. */
#define SLOTS_VERSION_MAX 3u
/* The version written by slots_mark_encode. No format of slots ever has this number. */
#define SLOTS_VERSION_MARK 2u

static const char slot_magic[8] = {'L', 'S', 'T', 'P', 'S', 'L', 'O', 'T'};

/* The offsets of a slot's fields, which all lie in the first 512-byte sector of its block. In every version, the
 * checksum covers that sector. */
enum {
    SLOT_VERSION = 8,
    SLOT_SEQ = 16,
    SLOT_CLUSTER = 24,
    SLOT_ID = 40,
    SLOT_INCARNATION = 48,
    SLOT_STARTS = 56,
    SLOT_TERM = 64,
    SLOT_VOTE = 72,
    SLOT_COPY = 80, /* a stored 0 is read as 1, since older slots lack this field */
    SLOT_FLAGS = 88,
    SLOT_LOG_SALT = 92,
    SLOT_LOG_SEQ = 96,
    SLOT_LOG_LAST = 104,
    SLOT_FLOOR = 120,
    SLOT_PROMISE = 136,
    SLOT_REPAIRS = 140,
    SLOT_REPAIRED = 144,
    SLOT_LED = 152,
    SLOT_LOG_COMMIT = 168,
    SLOT_TERM_STARTS = 176,
    SLOT_TERM_NONCES = 432,
    SLOT_CHECK = 504
};
enum { FLAG_CHECKED = 1, FLAG_CLOSED = 2, FLAG_SETS_ASIDE = 4 };
static_assert(SLOT_CHECK + 8 == 512, "a slot is one sector");

struct slots {
    struct env *env;
    struct env_file *file;
    uint8_t *block; /* ENV_BLOCK bytes, aligned: the slot that was written last */
    uint64_t seq;
    bool failed; /* a write failed: what is on disk is unknown until the next open */
    bool is_writing, is_closed;
    struct env_disk_req req;
    void (*done)(void *ctx, enum slots_status status);
    void *ctx;
};

enum slot_condition { SLOT_GOOD, SLOT_BAD, SLOT_NEWER };

struct slot {
    enum slot_condition condition;
    uint32_t version;
    uint64_t seq, check;
    struct slots_state state;
};

static void put_position(uint8_t *at, struct log_position position)
{
    le_put64(at, position.term);
    le_put64(at + 8, position.index);
}

static struct log_position get_position(const uint8_t *at)
{
    return (struct log_position){le_get64(at), le_get64(at + 8)};
}

static void slot_encode(uint8_t *block, uint64_t seq, const struct slots_state *state)
{
    memset(block, 0, ENV_BLOCK);
    memcpy(block, slot_magic, sizeof slot_magic);
    le_put64(block + SLOT_VERSION,
             state->sets_aside || state->floor.term != 0 ? SLOTS_VERSION_MAX : SLOTS_VERSION_PLAIN);
    le_put64(block + SLOT_SEQ, seq);
    memcpy(block + SLOT_CLUSTER, state->cluster, sizeof state->cluster);
    le_put64(block + SLOT_ID, state->id);
    le_put64(block + SLOT_INCARNATION, state->incarnation);
    le_put64(block + SLOT_STARTS, state->starts);
    le_put64(block + SLOT_TERM, state->term);
    le_put64(block + SLOT_VOTE, state->vote);
    le_put64(block + SLOT_COPY, state->copy > 1 ? state->copy : 0);
    le_put32(block + SLOT_FLAGS, (state->is_checked ? FLAG_CHECKED : 0u) | (state->is_closed ? FLAG_CLOSED : 0u) |
                                     (state->sets_aside ? FLAG_SETS_ASIDE : 0u));
    le_put32(block + SLOT_LOG_SALT, state->log.salt);
    le_put64(block + SLOT_LOG_SEQ, state->log.seq);
    put_position(block + SLOT_LOG_LAST, state->log.last);
    le_put64(block + SLOT_LOG_COMMIT, state->log.commit);
    put_position(block + SLOT_FLOOR, state->floor);
    put_position(block + SLOT_LED, state->led);
    le_put32(block + SLOT_PROMISE, state->promise_ms);
    le_put32(block + SLOT_REPAIRS, state->repairs);
    le_put64(block + SLOT_REPAIRED, state->repaired_s);
    for (unsigned i = 0; i < SLOTS_TERM_STARTS; i++) {
        put_position(block + SLOT_TERM_STARTS + 16 * (size_t)i, state->term_starts[i].first);
        le_put32(block + SLOT_TERM_NONCES + 4 * (size_t)i, state->term_starts[i].nonce);
    }
    le_put64(block + SLOT_CHECK, XXH3_64bits(block, SLOT_CHECK));
}

void slots_mark_encode(uint8_t bytes[SLOTS_MARK_BYTES])
{
    memset(bytes, 0, SLOTS_MARK_BYTES);
    for (uint8_t *slot = bytes; slot < bytes + SLOTS_MARK_BYTES; slot += ENV_BLOCK) {
        memcpy(slot, slot_magic, sizeof slot_magic);
        le_put64(slot + SLOT_VERSION, SLOTS_VERSION_MARK);
        le_put64(slot + SLOT_CHECK, XXH3_64bits(slot, SLOT_CHECK));
    }
}

static void slot_decode(const uint8_t *block, struct slot *slot)
{
    memset(slot, 0, sizeof *slot);
    slot->condition = SLOT_BAD;
    if (memcmp(block, slot_magic, sizeof slot_magic) != 0 ||
        le_get64(block + SLOT_CHECK) != XXH3_64bits(block, SLOT_CHECK)) {
        return;
    }
    slot->version = (uint32_t)le_get64(block + SLOT_VERSION);
    if (le_get64(block + SLOT_VERSION) > SLOTS_VERSION_MAX || slot->version == SLOTS_VERSION_MARK) {
        slot->condition = SLOT_NEWER;
        return;
    }
    slot->seq = le_get64(block + SLOT_SEQ);
    memcpy(slot->state.cluster, block + SLOT_CLUSTER, sizeof slot->state.cluster);
    slot->state.id = le_get64(block + SLOT_ID);
    slot->state.incarnation = le_get64(block + SLOT_INCARNATION);
    slot->state.starts = le_get64(block + SLOT_STARTS);
    slot->state.term = le_get64(block + SLOT_TERM);
    slot->state.vote = le_get64(block + SLOT_VOTE);
    const uint64_t copy = le_get64(block + SLOT_COPY);
    slot->state.copy = copy > 0 ? (uint32_t)copy : 1;
    const uint32_t flags = le_get32(block + SLOT_FLAGS);
    slot->state.is_checked = (flags & FLAG_CHECKED) != 0;
    slot->state.is_closed = (flags & FLAG_CLOSED) != 0;
    slot->state.sets_aside = (flags & FLAG_SETS_ASIDE) != 0;
    slot->state.log = (struct wal_end){le_get32(block + SLOT_LOG_SALT), le_get64(block + SLOT_LOG_SEQ),
                                       get_position(block + SLOT_LOG_LAST), le_get64(block + SLOT_LOG_COMMIT)};
    slot->state.floor = get_position(block + SLOT_FLOOR);
    slot->state.led = get_position(block + SLOT_LED);
    slot->state.promise_ms = le_get32(block + SLOT_PROMISE);
    slot->state.repairs = le_get32(block + SLOT_REPAIRS);
    slot->state.repaired_s = le_get64(block + SLOT_REPAIRED);
    for (unsigned i = 0; i < SLOTS_TERM_STARTS; i++) {
        slot->state.term_starts[i] = (struct term_start){get_position(block + SLOT_TERM_STARTS + 16 * (size_t)i),
                                                         le_get32(block + SLOT_TERM_NONCES + 4 * (size_t)i)};
    }
    slot->check = le_get64(block + SLOT_CHECK);
    slot->condition = slot->seq > 0 && slot->state.id > 0 ? SLOT_GOOD : SLOT_BAD;
}

static bool state_same_node(const struct slots_state *a, const struct slots_state *b)
{
    return memcmp(a->cluster, b->cluster, sizeof a->cluster) == 0 && a->id == b->id && a->copy == b->copy &&
           a->incarnation == b->incarnation;
}

/* Returns NULL if one of these two good slots can have followed the other. Otherwise returns what is wrong. */
static const char *slots_contradiction(const struct slot *a, const struct slot *b)
{
    const struct slot *newer = a->seq > b->seq ? a : b, *older = newer == a ? b : a;

    if (!state_same_node(&a->state, &b->state)) {
        return "its two slots belong to different nodes";
    }
    if (a->seq == b->seq) {
        return a->check == b->check ? NULL : "its two slots differ though they have the same number";
    }
    if (newer->state.term < older->state.term || newer->state.starts < older->state.starts) {
        return "its newer slot holds an older state";
    }
    return NULL;
}

static enum slots_status status_of(enum env_status status)
{
    switch (status) {
    case ENV_OK:
        return SLOTS_OK;
    case ENV_NOT_FOUND:
        return SLOTS_EMPTY;
    case ENV_NO_MEMORY:
        return SLOTS_NO_MEMORY;
    default:
        return SLOTS_IO;
    }
}

static struct slots *slots_new(struct env *env)
{
    struct slots *slots = calloc(1, sizeof *slots);
    if (slots == NULL) {
        return NULL;
    }
    slots->env = env;
    slots->block = aligned_alloc(ENV_BLOCK, ENV_BLOCK);
    if (slots->block == NULL) {
        free(slots);
        return NULL;
    }
    return slots;
}

void slots_close(struct slots *slots)
{
    if (slots == NULL) {
        return;
    }
    if (slots->file != NULL) {
        slots->env->ops->close(slots->env, slots->file);
        slots->file = NULL;
    }
    slots->is_closed = true;
    if (!slots->is_writing) {
        free(slots->block);
        free(slots);
    }
}

static enum env_status write_slot(struct slots *slots, unsigned which)
{
    return slots->env->ops->write_sync(slots->env, slots->file, (uint64_t)which * ENV_BLOCK, slots->block, ENV_BLOCK);
}

/* Makes slot A durable, and then slot B. The proof at the top of this file relies on that order. */
static enum env_status write_both(struct slots *slots, uint64_t seq, const struct slots_state *state)
{
    slot_encode(slots->block, seq, state);
    enum env_status status = write_slot(slots, 0);
    if (status == ENV_OK) {
        status = write_slot(slots, 1);
    }
    return status;
}

/* The file gets its name only when both slots are in it, so a start never finds it empty or half-written. */
enum slots_status slots_renew(struct slots *slots, const struct slots_state *state)
{
    struct env *env = slots->env;
    struct env_file *file;

    assert(!slots->is_writing);
    enum env_status status = env->ops->remove_sync(env, SLOTS_NAME_NEW);
    if (status == ENV_OK || status == ENV_NOT_FOUND) {
        status = env->ops->create(env, SLOTS_NAME_NEW, SLOTS_BYTES, &file);
    }
    if (status == ENV_OK) {
        if (slots->file != NULL) {
            env->ops->close(env, slots->file);
        }
        slots->file = file;
        status = write_both(slots, ++slots->seq, state);
        status = status == ENV_OK ? env->ops->rename_sync(env, SLOTS_NAME_NEW, SLOTS_NAME) : status;
        slots->failed = status != ENV_OK;
    }
    return status == ENV_OK ? SLOTS_OK : status == ENV_NO_MEMORY ? SLOTS_NO_MEMORY : SLOTS_IO;
}

enum slots_status slots_create(struct env *env, const struct slots_state *state, struct slots **out)
{
    assert(state->id != 0);
    assert(state->incarnation != 0);
    assert(state->copy != 0);
    struct slots *slots = slots_new(env);
    const enum slots_status status = slots != NULL ? slots_renew(slots, state) : SLOTS_NO_MEMORY;
    if (status != SLOTS_OK) {
        slots_close(slots);
        return status;
    }
    *out = slots;
    return SLOTS_OK;
}

uint64_t slots_seq(const struct slots *slots)
{
    return slots->seq;
}

bool slots_match(const struct slots *slots, const uint8_t *bytes)
{
    return memcmp(bytes, slots->block, SLOT_CHECK + 8) == 0 && memcmp(bytes + ENV_BLOCK, bytes, SLOT_CHECK + 8) == 0;
}

/* Reads both slots. An unreadable slot counts as merely bad if the other one is readable and good. */
static enum slots_status read_slots(struct slots *slots, struct slot pair[2])
{
    bool has_failed = false;

    for (unsigned i = 0; i < 2; i++) {
        if (slots->env->ops->read_sync(slots->env, slots->file, (uint64_t)i * ENV_BLOCK, slots->block, ENV_BLOCK) !=
            ENV_OK) {
            has_failed = true;
            memset(slots->block, 0, ENV_BLOCK);
        }
        slot_decode(slots->block, &pair[i]);
    }
    return has_failed && pair[0].condition == SLOT_BAD && pair[1].condition == SLOT_BAD ? SLOTS_IO : SLOTS_OK;
}

static const char *slots_validate(const struct slot pair[2])
{
    if (pair[0].condition == SLOT_BAD && pair[1].condition == SLOT_BAD) {
        return "both of its slots are damaged";
    }
    if (pair[0].condition == SLOT_GOOD && pair[1].condition == SLOT_GOOD) {
        return slots_contradiction(&pair[0], &pair[1]);
    }
    return NULL;
}

static enum slots_status adopt_slot(struct slots *slots, const struct slot pair[2], unsigned take)
{
    const struct slot *other = &pair[1 - take];
    slots->seq = pair[take].seq;
    slot_encode(slots->block, slots->seq, &pair[take].state);
    if (other->condition == SLOT_GOOD && other->seq == pair[take].seq) {
        return SLOTS_OK;
    }
    const bool was_interrupted = other->condition == SLOT_GOOD && take == 0 && other->seq + 1 == slots->seq;
    char text[120];
    snprintf(text, sizeof text, "slots: %s slot %c of %s from the other one",
             was_interrupted ? "completing" : "repairing damaged", 'A' + (int)(1 - take), SLOTS_NAME);
    slots->env->ops->log(slots->env, was_interrupted ? 2 : 1, text);
    return write_slot(slots, 1 - take) == ENV_OK ? SLOTS_OK : SLOTS_IO;
}

enum slots_status slots_open(struct env *env, struct slots **out, struct slots_state *state, const char **error)
{
    static _Thread_local char text[400];
    *error = text;
    snprintf(text, sizeof text, "out of memory");
    struct slots *slots = slots_new(env);
    if (slots == NULL) {
        return SLOTS_NO_MEMORY;
    }
    snprintf(text, sizeof text, "can't read or write %s. check the disk, then start this node again", SLOTS_NAME);
    struct slot pair[2];
    uint64_t size;
    enum slots_status status = status_of(env->ops->open(env, SLOTS_NAME, &slots->file, &size));
    if (status != SLOTS_OK) {
        slots->file = NULL;
        goto err;
    }
    status = read_slots(slots, pair);
    if (status != SLOTS_OK) {
        goto err;
    }
    for (unsigned i = 0; i < 2; i++) {
        if (pair[i].condition == SLOT_NEWER) {
            snprintf(text, sizeof text, "%s has format version %u; this version reads up to %u: start a newer version",
                     SLOTS_NAME, pair[i].version, SLOTS_VERSION_MAX);
            status = SLOTS_VERSION;
            goto err;
        }
    }
    const char *wrong = slots_validate(pair);
    if (wrong != NULL) {
        snprintf(text, sizeof text,
                 "%s, which holds this node's term and vote, is damaged: %s. The node could vote twice. Do not delete "
                 "or edit the file. Remove this node from the cluster, keep its directory, and start it under a fresh "
                 "id with an empty directory.",
                 SLOTS_NAME, wrong);
        status = SLOTS_CORRUPT;
        goto err;
    }
    const unsigned take =
        pair[0].condition != SLOT_GOOD || (pair[1].condition == SLOT_GOOD && pair[1].seq > pair[0].seq);
    status = adopt_slot(slots, pair, take);
    if (status != SLOTS_OK) {
        goto err;
    }
    *state = pair[take].state;
    *out = slots;
    *error = NULL;
    return SLOTS_OK;
err:
    slots_close(slots);
    return status;
}

enum slots_status slots_write(struct slots *slots, const struct slots_state *state)
{
    assert(!slots->is_writing);
    if (slots->failed) {
        return SLOTS_IO;
    }
    enum env_status status = write_both(slots, slots->seq + 1, state);
    if (status != ENV_OK) {
        slots->failed = true;
        return SLOTS_IO;
    }
    slots->seq++;
    return SLOTS_OK;
}

static void written_cb(struct env_disk_req *req, enum env_status status);

static void submit_slot(struct slots *slots, unsigned which)
{
    slots->req = (struct env_disk_req){.op = ENV_DISK_WRITE,
                                       .file = slots->file,
                                       .offset = (uint64_t)which * ENV_BLOCK,
                                       .buf = slots->block,
                                       .len = ENV_BLOCK,
                                       .data = slots,
                                       .cb = written_cb};
    slots->is_writing = true;
    slots->env->ops->submit(slots->env, &slots->req);
}

static void written_cb(struct env_disk_req *req, enum env_status status)
{
    struct slots *slots = req->data;

    slots->is_writing = false;
    if (slots->is_closed) {
        slots_close(slots);
    } else if (status == ENV_OK && req->offset == 0) {
        submit_slot(slots, 1);
    } else {
        slots->failed = slots->failed || status != ENV_OK;
        slots->seq += !slots->failed;
        slots->done(slots->ctx, slots->failed ? SLOTS_IO : SLOTS_OK);
    }
}

void slots_write_start(struct slots *slots, const struct slots_state *state,
                       void (*done)(void *ctx, enum slots_status status), void *ctx)
{
    assert(!slots->is_writing);
    slots->done = done;
    slots->ctx = ctx;
    slot_encode(slots->block, slots->seq + 1, state);
    submit_slot(slots, 0);
}
