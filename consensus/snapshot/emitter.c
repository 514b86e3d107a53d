#include "consensus/snapshot/emitter.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* A step emits at most this many bytes more than asked for. */
#define STEP_MORE ((size_t)16 * 1024)

bool snapshot_emitter_open(struct snapshot_emitter *e, const struct replica_fsm_snapshots *fsm,
                           struct replica_view *cut)
{
    *e = (struct snapshot_emitter){.fsm = fsm, .rest = malloc(EMITTER_STEP_BYTES + STEP_MORE)};
    if (e->rest == NULL) {
        return false;
    }
    e->cut = fsm->view_begin(fsm->ctx, cut);
    if (e->cut == NULL) {
        return false;
    }
    e->digest = cut->digest;
    return true;
}

void snapshot_emitter_begin(struct snapshot_emitter *e, struct snapshot_writer *writer)
{
    assert(e->writer == NULL);
    e->writer = writer;
}

static void emit_cb(void *ctx, const void *data, size_t len)
{
    struct snapshot_emitter *e = ctx;
    const uint8_t *bytes = data;
    size_t taken = 0;

    e->bytes += len;
    if (e->rest_len == 0) {
        taken = snapshot_writer_append(e->writer, bytes, len);
    }
    if (taken < len) {
        assert(e->rest_at + e->rest_len + len - taken <= EMITTER_STEP_BYTES + STEP_MORE);
        memcpy(e->rest + e->rest_at + e->rest_len, bytes + taken, len - taken);
        e->rest_len += len - taken;
    }
}

/* Passes the leftover bytes to the writer. Returns false if the writer fills up first. */
static bool write_rest(struct snapshot_emitter *e)
{
    if (e->rest_len > 0) {
        const size_t taken = snapshot_writer_append(e->writer, e->rest + e->rest_at, e->rest_len);
        e->rest_at += taken;
        e->rest_len -= taken;
    }
    if (e->rest_len == 0) {
        e->rest_at = 0;
    }
    return e->rest_len == 0;
}

static enum emitter_status finish(struct snapshot_emitter *e)
{
    if (!write_rest(e)) {
        return EMITTER_FULL;
    }
    snapshot_writer_finish(e->writer, e->digest);
    return EMITTER_DONE;
}

enum emitter_status snapshot_emitter_step(struct snapshot_emitter *e, size_t bytes_max)
{
    if (!write_rest(e)) {
        return EMITTER_FULL;
    }
    if (e->cut == NULL) {
        return finish(e);
    }
    bytes_max = bytes_max < EMITTER_STEP_BYTES ? bytes_max : EMITTER_STEP_BYTES;
    switch (e->fsm->view_step(e->cut, bytes_max, emit_cb, e)) {
    case REPLICA_VIEW_MORE:
        return EMITTER_MORE;
    case REPLICA_VIEW_DONE:
        e->fsm->view_end(e->cut);
        e->cut = NULL;
        return finish(e);
    case REPLICA_VIEW_OVERFLOW:
        return EMITTER_OVERFLOW;
    case REPLICA_VIEW_WAITS:
        return EMITTER_WAITS;
    case REPLICA_VIEW_BROKEN:
        break;
    }
    return EMITTER_BROKEN;
}

bool snapshot_emitter_is_full(const struct snapshot_emitter *e)
{
    return e->rest_len > 0;
}

size_t snapshot_emitter_pending(const struct snapshot_emitter *e)
{
    return e->cut != NULL ? e->fsm->view_pending(e->cut) : 0;
}

enum replica_view_memory snapshot_emitter_memory(struct snapshot_emitter *e)
{
    return e->cut != NULL && e->fsm->view_memory != NULL ? e->fsm->view_memory(e->cut) : REPLICA_VIEW_KEEPS_LITTLE;
}

void snapshot_emitter_close(struct snapshot_emitter *e)
{
    if (e->cut != NULL) {
        e->fsm->view_end(e->cut);
        e->cut = NULL;
    }
    snapshot_writer_close(e->writer);
    e->writer = NULL;
    free(e->rest);
    e->rest = NULL;
    e->rest_at = 0;
    e->rest_len = 0;
}
