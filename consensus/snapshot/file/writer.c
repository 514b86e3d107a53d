/* Writing a snapshot. Payload is gathered into blocks. While one block is filled, the one before it is compressed, and
 * the one before that is written. Compressing (ENV_DISK_WORK) and writing happen on other threads, so the loop only
 * copies bytes. At any time, at most one block is being compressed, and at most one is being written: clients' commands
 * need the same processors and the same disk, and longer bursts would delay them.
 *
 *   CREATE   the file, under a temporary name
 *   HEADER
 *   BODY     the blocks, and the trailer
 *   SYNC
 *   RENAME   gives the file its name
 *
 * A crash at any step leaves either the finished file or a temporary one, which the next start removes. After a
 * failure, or if the writer is closed early, CLEANUP waits for the requests in flight, then closes and removes the
 * file.
 *
 * Disk writes are whole disk blocks, and the blocks of the file are not aligned to them. So the last, partial disk
 * block of one write is carried over to the beginning of the next. The bytes of a buffer don't change while they are
 * written. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/snapshot/file/internal.h"
#include "consensus/snapshot/file/pack.h"

#define BUFFERS 3u

enum buffer_state {
    BUFFER_FREE, /* empty, or being filled */
    BUFFER_FULL, /* waits to be packed */
    BUFFER_PACKING,
    BUFFER_PACKED, /* waits to be written */
    BUFFER_WRITING
};

struct buffer {
    enum buffer_state state;
    bool last;
    uint8_t *raw;
    size_t raw_len;
    uint8_t *out;
    size_t out_len;
    uint64_t offset;
};

enum phase { PHASE_CREATE, PHASE_HEADER, PHASE_BODY, PHASE_SYNC, PHASE_RENAME, PHASE_CLEANUP, PHASE_DONE };

struct snapshot_writer {
    struct env *env;
    struct snapshot_writer_events events;
    char name[SNAPSHOT_NAME_BYTES];
    char name_tmp[SNAPSHOT_NAME_BYTES];
    char error[SNAPSHOT_ERROR_BYTES];
    enum phase phase;
    enum snapshot_status status;
    bool closing;  /* the owner has closed it: call nothing back */
    bool starving; /* append has taken less than it was given */
    bool finishing;
    bool ended;    /* the last buffer is sealed */
    bool replaced; /* a stale temporary file was removed */
    bool created;
    unsigned in_flight;
    struct env_file *file;
    struct env_disk_req control_req; /* create, header, sync, rename, remove */
    struct env_disk_req pack_req;
    struct env_disk_req write_req;
    uint8_t *header;
    size_t header_len;

    struct buffer buffers[BUFFERS];
    unsigned fill; /* `fill`, `pack` and `write` name the next buffer for each step */
    unsigned pack;
    unsigned write;

    /* While `pack_req` is in flight, this belongs to the thread that packs. */
    struct snapshot_packer packer;

    struct snapshot_use use; /* claims the finished file's name */
};

static void tick(struct snapshot_writer *writer);

static void writer_free(struct snapshot_writer *writer)
{
    for (unsigned i = 0; i < BUFFERS; i++) {
        free(writer->buffers[i].raw);
        free(writer->buffers[i].out);
    }
    free(writer->header);
    snapshot_use_end(&writer->use);
    free(writer);
}

static void fail(struct snapshot_writer *writer, enum env_status status, const char *doing)
{
    if (writer->status == SNAPSHOT_OK) {
        writer->status = snapshot_status_of(status);
        snprintf(writer->error, sizeof writer->error, "can't %s %s: %s", doing, writer->name_tmp,
                 snapshot_status_text(writer->status));
    }
}

/* Runs on another thread. */
static void pack_work(struct env_disk_req *req)
{
    struct snapshot_writer *writer = req->data;
    struct buffer *buffer = &writer->buffers[writer->pack];
    const struct snapshot_payload payload = {buffer->raw, buffer->raw_len, buffer->last};

    buffer->out_len = snapshot_pack(&writer->packer, &payload, buffer->out, &buffer->offset);
}

static void submit(struct snapshot_writer *writer, struct env_disk_req *req)
{
    req->data = writer;
    writer->in_flight++;
    writer->env->ops->submit(writer->env, req);
}

static void control(struct snapshot_writer *writer, enum env_disk_op op,
                    void (*cb)(struct env_disk_req *req, enum env_status status))
{
    writer->control_req = (struct env_disk_req){.op = op, .file = writer->file, .name = writer->name_tmp, .cb = cb};
    writer->control_req.name_to = writer->name;
    submit(writer, &writer->control_req);
}

static void header_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct snapshot_writer *writer = req->data;
    writer->in_flight--;
    if (status != ENV_OK) {
        fail(writer, status, "write");
    }
    writer->phase = PHASE_BODY;
    tick(writer);
}

static void create_done_cb(struct env_disk_req *req, enum env_status status);

static void stale_removed_cb(struct env_disk_req *req, enum env_status status)
{
    struct snapshot_writer *writer = req->data;
    writer->in_flight--;
    if (status != ENV_OK) {
        fail(writer, status, "replace");
    }
    if (writer->closing || writer->status != SNAPSHOT_OK) {
        tick(writer);
        return;
    }
    control(writer, ENV_DISK_BULK_CREATE, create_done_cb);
}

static void create_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct snapshot_writer *writer = req->data;
    writer->in_flight--;
    if (status == ENV_EXISTS && !writer->replaced && !writer->closing) {
        writer->replaced = true; /* left by a process that died while it wrote this snapshot */
        control(writer, ENV_DISK_REMOVE, stale_removed_cb);
        return;
    }
    if (status == ENV_OK) {
        writer->file = req->file;
        writer->created = true;
    } else {
        fail(writer, status, "create");
    }
    if (writer->closing || writer->status != SNAPSHOT_OK) {
        tick(writer);
        return;
    }
    writer->phase = PHASE_HEADER;
    writer->write_req = (struct env_disk_req){.op = ENV_DISK_WRITE,
                                              .file = writer->file,
                                              .buf = writer->header,
                                              .len = writer->header_len,
                                              .cb = header_done_cb};
    submit(writer, &writer->write_req);
}

static void pack_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct snapshot_writer *writer = req->data;
    struct buffer *buffer = &writer->buffers[writer->pack];
    writer->in_flight--;
    if (status != ENV_OK) {
        fail(writer, status, "compress");
    }
    assert(buffer->state == BUFFER_PACKING);
    buffer->state = BUFFER_PACKED;
    writer->pack = (writer->pack + 1) % BUFFERS;
    tick(writer);
}

static void write_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct snapshot_writer *writer = req->data;
    struct buffer *buffer = &writer->buffers[writer->write];
    writer->in_flight--;
    if (status != ENV_OK) {
        fail(writer, status, "write");
    }
    assert(buffer->state == BUFFER_WRITING);
    buffer->state = BUFFER_FREE;
    buffer->raw_len = 0;
    if (buffer->last) {
        writer->phase = PHASE_SYNC;
    }
    writer->write = (writer->write + 1) % BUFFERS;
    tick(writer);
}

static void rename_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct snapshot_writer *writer = req->data;
    writer->in_flight--;
    if (status != ENV_OK) {
        fail(writer, status, "rename");
    } else {
        writer->created = false;                          /* there is no temporary file any more */
        writer->use.writes = false;                       /* the file is finished, and held until close */
        if (writer->closing && writer->use.dir != NULL) { /* list the file, so that it gets pruned */
            (void)snapshot_dir_add(writer->use.dir, writer->use.index, writer->use.term,
                                   writer->packer.trailer.end.file_bytes);
        }
    }
    writer->phase = PHASE_CLEANUP;
    tick(writer);
}

static void sync_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct snapshot_writer *writer = req->data;
    writer->in_flight--;
    writer->env->ops->close(writer->env, writer->file);
    writer->file = NULL;
    if (status != ENV_OK) {
        fail(writer, status, "sync");
    }
    if (writer->closing || writer->status != SNAPSHOT_OK) {
        tick(writer);
        return;
    }
    writer->phase = PHASE_RENAME;
    control(writer, ENV_DISK_RENAME, rename_done_cb);
}

static void remove_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct snapshot_writer *writer = req->data;
    writer->in_flight--;
    if (status != ENV_OK && status != ENV_CANCELED) {
        char text[120];
        snprintf(text, sizeof text, "snapshot: can't remove %s", writer->name_tmp);
        writer->env->ops->log(writer->env, 1, text);
    }
    tick(writer);
}

static void seal(struct snapshot_writer *writer, bool last)
{
    struct buffer *buffer = &writer->buffers[writer->fill];
    assert(buffer->state == BUFFER_FREE);
    buffer->state = BUFFER_FULL;
    buffer->last = last;
    writer->fill = (writer->fill + 1) % BUFFERS;
}

/* After `finish`: the last buffer gets the trailer, whether it holds payload or not. */
static void end_body(struct snapshot_writer *writer)
{
    if (writer->finishing && !writer->ended && writer->buffers[writer->fill].state == BUFFER_FREE) {
        writer->ended = true;
        seal(writer, true);
    }
}

static void start_pack(struct snapshot_writer *writer)
{
    struct buffer *buffer = &writer->buffers[writer->pack];
    if (buffer->state != BUFFER_FULL) {
        return;
    }
    buffer->state = BUFFER_PACKING;
    writer->pack_req = (struct env_disk_req){.op = ENV_DISK_WORK, .work = pack_work, .cb = pack_done_cb};
    submit(writer, &writer->pack_req);
}

static void start_write(struct snapshot_writer *writer)
{
    struct buffer *buffer = &writer->buffers[writer->write];
    if (buffer->state != BUFFER_PACKED) {
        return;
    }
    buffer->state = BUFFER_WRITING;
    writer->write_req = (struct env_disk_req){.op = ENV_DISK_WRITE,
                                              .file = writer->file,
                                              .offset = buffer->offset,
                                              .buf = buffer->out,
                                              .len = buffer->out_len,
                                              .cb = write_done_cb};
    submit(writer, &writer->write_req);
}

static void cleanup(struct snapshot_writer *writer)
{
    if (writer->in_flight > 0) {
        return;
    }
    if (writer->file != NULL) {
        writer->env->ops->close(writer->env, writer->file);
        writer->file = NULL;
    }
    if (writer->created) {
        writer->created = false;
        control(writer, ENV_DISK_REMOVE, remove_done_cb);
        return;
    }
    writer->phase = PHASE_DONE;
    if (writer->closing) {
        writer_free(writer);
        return;
    }
    bool ok = writer->status == SNAPSHOT_OK;
    writer->events.done(writer->events.ctx, writer->status, ok ? NULL : writer->error,
                        ok ? &writer->packer.trailer.end : NULL);
}

static void tick(struct snapshot_writer *writer)
{
    if (writer->closing || writer->status != SNAPSHOT_OK) {
        writer->phase = PHASE_CLEANUP;
    }
    if (writer->phase == PHASE_CLEANUP) {
        cleanup(writer);
        return;
    }
    if (writer->phase == PHASE_BODY) {
        end_body(writer);
        start_pack(writer);
        start_write(writer);
    }
    if (writer->phase == PHASE_SYNC) {
        control(writer, ENV_DISK_SYNC, sync_done_cb);
        return;
    }
    if (writer->starving && !writer->finishing && snapshot_writer_capacity(writer) > 0) {
        writer->starving = false;
        writer->events.ready(writer->events.ctx); /* the callback may close the writer: touch nothing after it */
    }
}

static bool buffers_alloc(struct snapshot_writer *writer, const struct snapshot_meta *meta)
{
    for (unsigned i = 0; i < BUFFERS; i++) {
        writer->buffers[i].raw = malloc(SNAPSHOT_BLOCK_BYTES);
        writer->buffers[i].out = snapshot_alloc(snapshot_pack_bytes_max());
        if (writer->buffers[i].raw == NULL || writer->buffers[i].out == NULL) {
            return false;
        }
    }
    writer->header_len = snapshot_header_bytes(meta->configuration_len);
    writer->header = snapshot_alloc(writer->header_len);
    return writer->header != NULL;
}

enum snapshot_status snapshot_writer_open(struct env *env, struct snapshot_dir *dir, const struct snapshot_meta *meta,
                                          const struct snapshot_writer_events *events, struct snapshot_writer **out)
{
    struct snapshot_writer *writer = calloc(1, sizeof *writer);
    if (writer == NULL) {
        return SNAPSHOT_NO_MEMORY;
    }
    if (!buffers_alloc(writer, meta)) {
        writer_free(writer);
        return SNAPSHOT_NO_MEMORY;
    }
    if (dir != NULL && !snapshot_dir_claim(dir, &writer->use, meta->index, meta->term)) {
        writer_free(writer);
        return SNAPSHOT_BUSY;
    }
    writer->env = env;
    writer->events = *events;
    snapshot_name_format(writer->name, meta->index, meta->term, "");
    snapshot_name_format(writer->name_tmp, meta->index, meta->term, ".tmp");
    struct snapshot_meta own = *meta;
    uint64_t id[2] = {env->ops->random(env), env->ops->random(env)};
    memcpy(own.file_id, id, sizeof own.file_id);
    snapshot_packer_init(&writer->packer, own.file_id, writer->header_len,
                         snapshot_header_encode(writer->header, &own));
    control(writer, ENV_DISK_BULK_CREATE, create_done_cb);
    *out = writer;
    return SNAPSHOT_OK;
}

size_t snapshot_writer_capacity(const struct snapshot_writer *writer)
{
    size_t room = 0;
    if (writer->finishing || writer->status != SNAPSHOT_OK) {
        return 0;
    }
    for (unsigned i = 0; i < BUFFERS; i++) {
        const struct buffer *buffer = &writer->buffers[(writer->fill + i) % BUFFERS];
        if (buffer->state != BUFFER_FREE) {
            break;
        }
        room += SNAPSHOT_BLOCK_BYTES - buffer->raw_len;
    }
    return room;
}

size_t snapshot_writer_append(struct snapshot_writer *writer, const void *data, size_t len)
{
    assert(!writer->finishing);
    const uint8_t *from = data;
    size_t taken = 0;
    bool sealed = false;
    while (taken < len && writer->status == SNAPSHOT_OK) {
        struct buffer *buffer = &writer->buffers[writer->fill];
        if (buffer->state != BUFFER_FREE) {
            break;
        }
        size_t n =
            len - taken < SNAPSHOT_BLOCK_BYTES - buffer->raw_len ? len - taken : SNAPSHOT_BLOCK_BYTES - buffer->raw_len;
        memcpy(buffer->raw + buffer->raw_len, from + taken, n);
        buffer->raw_len += n;
        taken += n;
        if (buffer->raw_len == SNAPSHOT_BLOCK_BYTES) {
            seal(writer, false);
            sealed = true;
        }
    }
    if (taken < len) {
        writer->starving = true;
    }
    if (sealed && writer->phase == PHASE_BODY) {
        start_pack(writer);
    }
    return taken;
}

void snapshot_writer_finish(struct snapshot_writer *writer, uint64_t digest)
{
    assert(!writer->finishing);
    writer->finishing = true;
    writer->packer.trailer.end.digest = digest;
    end_body(writer);
    if (writer->phase == PHASE_BODY && writer->status == SNAPSHOT_OK) {
        start_pack(writer);
    }
}

void snapshot_writer_close(struct snapshot_writer *writer)
{
    if (writer == NULL) {
        return;
    }
    assert(!writer->closing);
    writer->closing = true;
    if (writer->phase == PHASE_DONE) {
        writer_free(writer);
    } else if (writer->in_flight == 0) {
        tick(writer);
    }
}
