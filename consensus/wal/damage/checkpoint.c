#include "consensus/wal/damage/checkpoint.h"

#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "consensus/little_endian.h"

static const char magic[8] = {'L', 'S', 'T', 'P', 'C', 'K', 'P', '1'};

enum { AT_SALT = 8, AT_SEQ = 16, AT_TERM = 24, AT_INDEX = 32, AT_CHECK = 40, AT_COMMIT = 48, AT_COMMIT_CHECK = 56 };

struct checkpoints {
    struct env *env;
    uint64_t incarnation;
    struct env_file *files[CHECKPOINT_FILES]; /* NULL if the file has to be created */
    uint64_t seqs[CHECKPOINT_FILES];
    uint8_t *block;
    struct env_disk_req req;
    unsigned turn; /* the file of the last write */
    uint64_t writing_seq;
    bool is_writing, is_closing, has_failed;
};

const char *checkpoint_name(unsigned file)
{
    return file == 0 ? "checkpoint-a" : "checkpoint-b";
}

static void encode(uint8_t *block, uint64_t incarnation, const struct wal_end *end)
{
    memset(block, 0, ENV_BLOCK);
    memcpy(block, magic, sizeof magic);
    le_put32(block + AT_SALT, end->salt);
    le_put64(block + AT_SEQ, end->seq);
    le_put64(block + AT_TERM, end->last.term);
    le_put64(block + AT_INDEX, end->last.index);
    le_put64(block + AT_CHECK, XXH3_64bits_withSeed(block, AT_CHECK, incarnation));
    if (end->commit != 0) {
        le_put64(block + AT_COMMIT, end->commit);
        le_put64(block + AT_COMMIT_CHECK, XXH3_64bits_withSeed(block, AT_COMMIT_CHECK, incarnation));
    }
}

bool checkpoint_decode(const uint8_t *block, uint64_t incarnation, struct wal_end *end)
{
    *end = (struct wal_end){.salt = le_get32(block + AT_SALT),
                            .seq = le_get64(block + AT_SEQ),
                            .last = {le_get64(block + AT_TERM), le_get64(block + AT_INDEX)}};
    if (le_get64(block + AT_COMMIT_CHECK) == XXH3_64bits_withSeed(block, AT_COMMIT_CHECK, incarnation)) {
        end->commit = le_get64(block + AT_COMMIT);
    }
    return memcmp(block, magic, sizeof magic) == 0 &&
           le_get64(block + AT_CHECK) == XXH3_64bits_withSeed(block, AT_CHECK, incarnation);
}

/* Reads a checkpoint file, and gives its open `*handle` on ENV_OK. Returns ENV_NOT_FOUND if the file is missing or
 * damaged. */
static enum env_status read_file(struct checkpoints *c, unsigned file, struct env_file **handle, struct wal_end *end)
{
    struct env *env = c->env;
    uint64_t size;
    enum env_status status = env->ops->open(env, checkpoint_name(file), handle, &size);

    if (status == ENV_OK) {
        status = size == ENV_BLOCK ? env->ops->read_sync(env, *handle, 0, c->block, ENV_BLOCK) : ENV_NOT_FOUND;
        status = status == ENV_OK && !checkpoint_decode(c->block, c->incarnation, end) ? ENV_NOT_FOUND : status;
        if (status != ENV_OK) {
            env->ops->close(env, *handle);
        }
    }
    *handle = status == ENV_OK ? *handle : NULL;
    return status;
}

static struct checkpoints *checkpoints_new(struct env *env, uint64_t incarnation)
{
    struct checkpoints *c = malloc(sizeof *c);
    uint8_t *block = aligned_alloc(ENV_BLOCK, ENV_BLOCK);

    if (c == NULL || block == NULL) {
        free(c);
        free(block);
        return NULL;
    }
    *c = (struct checkpoints){.env = env, .incarnation = incarnation, .block = block};
    return c;
}

enum env_status checkpoints_read(struct env *env, uint64_t incarnation, struct wal_end *end, unsigned *intact)
{
    struct checkpoints *c = checkpoints_new(env, incarnation);
    enum env_status error = c != NULL ? ENV_OK : ENV_NO_MEMORY;

    *intact = 0;
    for (unsigned i = 0; i < CHECKPOINT_FILES && c != NULL; i++) {
        struct wal_end found;
        const enum env_status status = read_file(c, i, &c->files[i], &found);
        if (status == ENV_OK && (found.seq == 0 || end->seq == 0 || found.salt == end->salt)) {
            *end = found.seq > end->seq ? found : *end;
            ++*intact;
        } else if (status != ENV_OK && status != ENV_NOT_FOUND) {
            error = status;
        }
    }
    checkpoints_close(c);
    return *intact > 0 && error == ENV_IO ? ENV_OK : error;
}

/* Replaces a checkpoint file by a new one, so that a bad sector is not used again. */
static enum env_status create(struct checkpoints *c, unsigned file, const struct wal_end *end)
{
    struct env *env = c->env;
    struct env_file *handle;
    enum env_status status = env->ops->remove_sync(env, checkpoint_name(file));

    if (status == ENV_OK || status == ENV_NOT_FOUND) {
        status = env->ops->create(env, checkpoint_name(file), ENV_BLOCK, &handle);
    }
    if (status != ENV_OK) {
        return status;
    }
    encode(c->block, c->incarnation, end);
    status = env->ops->write_sync(env, handle, 0, c->block, ENV_BLOCK);
    if (status != ENV_OK) {
        env->ops->close(env, handle);
        return status;
    }
    c->files[file] = handle;
    c->seqs[file] = end->seq;
    return ENV_OK;
}

enum env_status checkpoints_open(struct env *env, uint64_t incarnation, const struct wal_end *end,
                                 struct checkpoints **checkpoints)
{
    struct checkpoints *c = checkpoints_new(env, incarnation);
    enum env_status status = c != NULL ? ENV_OK : ENV_NO_MEMORY;

    for (unsigned i = 0; i < CHECKPOINT_FILES && status == ENV_OK; i++) {
        struct wal_end found;
        if (read_file(c, i, &c->files[i], &found) == ENV_OK &&
            (found.seq == 0 || (found.salt == end->salt && found.seq <= end->seq))) {
            c->seqs[i] = found.seq;
        } else {
            checkpoints_renew(c, i);
            status = create(c, i, end);
        }
    }
    if (status != ENV_OK) {
        checkpoints_close(c);
        c = NULL;
    }
    *checkpoints = c;
    return status;
}

void checkpoints_close(struct checkpoints *c)
{
    if (c == NULL) {
        return;
    }
    for (unsigned i = 0; i < CHECKPOINT_FILES; i++) {
        checkpoints_renew(c, i);
    }
    c->is_closing = true;
    if (!c->is_writing) {
        free(c->block);
        free(c);
    }
}

/* The log itself is as durable without a checkpoint, so a failure does not stop the node. */
static void note_result(struct checkpoints *c, enum env_status status)
{
    if (status != ENV_OK && status != ENV_CANCELED && !c->has_failed) {
        c->env->ops->log(c->env, 1, "a checkpoint of the log can't be written: check the disk. Trying again");
    }
    c->has_failed = status != ENV_OK;
}

static void written_cb(struct env_disk_req *req, enum env_status status)
{
    struct checkpoints *c = req->data;

    c->is_writing = false;
    if (c->is_closing) {
        checkpoints_close(c);
        return;
    }
    if (status == ENV_OK && c->files[c->turn] != NULL) {
        c->seqs[c->turn] = c->writing_seq;
    }
    note_result(c, status);
}

void checkpoints_store(struct checkpoints *c, const struct wal_end *end)
{
    if (c->is_writing) {
        return;
    }
    for (unsigned i = 0; i < CHECKPOINT_FILES; i++) {
        if (c->files[i] == NULL) {
            note_result(c, create(c, i, end));
        }
    }
    c->turn = (c->turn + 1) % CHECKPOINT_FILES;
    if (c->files[c->turn] != NULL && c->seqs[c->turn] < end->seq) {
        encode(c->block, c->incarnation, end);
        c->req = (struct env_disk_req){.op = ENV_DISK_WRITE,
                                       .is_background = true,
                                       .file = c->files[c->turn],
                                       .buf = c->block,
                                       .len = ENV_BLOCK,
                                       .data = c,
                                       .cb = written_cb};
        c->is_writing = true;
        c->writing_seq = end->seq;
        c->env->ops->submit(c->env, &c->req);
    }
}

uint64_t checkpoints_stored(const struct checkpoints *c, unsigned file)
{
    return c->seqs[file];
}

void checkpoints_renew(struct checkpoints *c, unsigned file)
{
    if (c->files[file] != NULL) {
        c->env->ops->close(c->env, c->files[file]);
    }
    c->files[file] = NULL;
    c->seqs[file] = 0;
}
