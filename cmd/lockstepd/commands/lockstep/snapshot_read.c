/* LOCKSTEP SNAPSHOT READ index term offset bytes [SHARD]: returns a chunk of a finished snapshot, for backups. */
#include <stdlib.h>

#include "cmd/lockstepd/commands/lockstep/snapshot_pin.h"
#include "cmd/lockstepd/console/overview.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/node.h"
#include "cmd/lockstepd/session/session.h"
#include "consensus/env.h"

#define READ_BYTES_MAX (1024u * 1024)

/* A READ under way. Lives until the client has its answer and the disk has done its part. */
struct snapshot_read {
    struct wait wait; /* must be first */
    struct env *env;
    struct env_disk_req req;
    struct env_file *file;
    struct snapshot_use use; /* held until the file is closed */
    uint64_t offset;
    size_t len;
    void *buf;
    bool is_end;   /* the read has reached the end of the file */
    bool on_disk;  /* a request is in flight */
    bool released; /* the connection closed meanwhile */
    char name[SNAPSHOT_NAME_BYTES];
};

static void read_free(struct snapshot_read *read)
{
    if (read->file != NULL) {
        read->env->ops->close(read->env, read->file);
    }
    snapshot_use_end(&read->use);
    free(read->buf);
    free(read);
}

static void release_cb(struct wait *wait)
{
    struct snapshot_read *read = (struct snapshot_read *)wait;

    read->released = true;
    if (!read->on_disk) {
        read_free(read);
    }
}

/* Called when the disk read has ended. */
static void read_finish(struct snapshot_read *read, enum env_status status)
{
    read->on_disk = false;
    if (read->released) {
        read_free(read);
        return;
    }
    struct call call = wait_call(&read->wait);
    if (status == ENV_OK) {
        resp_write_bulk(call.out, read->buf, read->len);
        if (read->is_end) {
            overview_note_backup(read->wait.session->owner->services->overview);
        }
    } else {
        call_error(&call, "ERR that part of the snapshot can't be read: try again, or ask another node");
    }
    wait_end(&read->wait);
}

static void read_done_cb(struct env_disk_req *req, enum env_status status)
{
    read_finish(req->data, status);
}

static void open_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct snapshot_read *read = req->data;
    uint64_t size = 0;

    if (status == ENV_OK) {
        read->file = req->file;
        size = req->len;
    }
    if (status != ENV_OK || read->released || read->offset >= size) {
        read_finish(read, status == ENV_OK ? ENV_NOT_FOUND : status);
        return;
    }
    read->is_end = size - read->offset <= read->len;
    read->len = size - read->offset < read->len ? (size_t)(size - read->offset) : read->len;
    read->req = (struct env_disk_req){.op = ENV_DISK_READ,
                                      .file = read->file,
                                      .offset = read->offset,
                                      .buf = read->buf,
                                      .len = (read->len + ENV_BLOCK - 1) / ENV_BLOCK * ENV_BLOCK,
                                      .data = read,
                                      .cb = read_done_cb};
    read->env->ops->submit(read->env, &read->req);
}

static void begin_cb(struct wait *wait)
{
    struct snapshot_read *read = (struct snapshot_read *)wait;

    read->on_disk = true;
    read->req = (struct env_disk_req){.op = ENV_DISK_BULK_OPEN, .name = read->name, .data = read, .cb = open_done_cb};
    read->env->ops->submit(read->env, &read->req);
}

static struct snapshot_read *read_new(struct env *env, uint64_t offset, size_t len)
{
    struct snapshot_read *read = calloc(1, sizeof *read);

    if (read == NULL) {
        return NULL;
    }
    *read = (struct snapshot_read){.wait = {.begin = begin_cb, .release = release_cb},
                                   .env = env,
                                   .offset = offset,
                                   .len = len,
                                   .buf = aligned_alloc(ENV_BLOCK, READ_BYTES_MAX)};
    if (read->buf == NULL) {
        free(read);
        return NULL;
    }
    return read;
}

/* True if an old client could take this shard's snapshot for the whole cluster, as `lockstep backup` 0.2.0 does.
 * Version 0.3.0 sends the same commands for --one-shard, so they can't be refused. */
static bool may_pass_for_whole(const struct call *call, uint64_t index, uint64_t term)
{
    const struct store *store = group_store(call->group);
    struct replica *replica = group_replica(call->group);
    bool is_part = false;

    if (call->argc == 8 || !store_is_sharded(store)) {
        return false;
    }
    for (unsigned slot = 0; slot < KEY_SLOTS && !is_part; slot++) {
        is_part = store_slot_state(store, slot) != STORE_SLOT_OPEN;
    }
    return is_part && !snapshot_pin_is_sharded(call->session->owner->services->snapshot_pins,
                                               replica_snapshots(replica), index, term);
}

void run_lockstep_snapshot_read(struct call *call)
{
    struct sessions *owner = call->session->owner;
    struct snapshot_dir *dir = replica_snapshots(group_replica(call->group));
    int64_t n[4];

    for (unsigned i = 0; i < 4; i++) {
        if (!arg_integer(call->argv[3 + i], &n[i]) || n[i] < 0) {
            call_error(call, "ERR LOCKSTEP SNAPSHOT READ index term offset bytes: these are numbers from 0");
            return;
        }
    }
    const uint64_t index = (uint64_t)n[0], term = (uint64_t)n[1];
    if (n[2] % ENV_BLOCK != 0 || n[3] == 0 || n[3] > READ_BYTES_MAX) {
        call_error(call, "ERR the offset must be a multiple of %u, and the number of bytes 1 to %u", ENV_BLOCK,
                   READ_BYTES_MAX);
        return;
    }
    if (dir == NULL) {
        call_error(call, "ERR this node has no snapshots");
        return;
    }
    if (n[2] == 0 && may_pass_for_whole(call, index, term)) {
        node_log(owner->node, 1,
                 "%s copies a snapshot that has only one shard of the cluster. If that is lockstep backup of 0.2.0 or "
                 "older, its backups are incomplete: upgrade it",
                 conn_peer_name(call->session->conn));
    }
    struct snapshot_read *read = read_new(group_env(call->group), (uint64_t)n[2], (size_t)n[3]);
    if (read == NULL) {
        call_error(call, "ERR out of memory");
        return;
    }
    if (!snapshot_dir_pin(dir, &read->use, index, term)) {
        read_free(read);
        call_error(call, ERROR_NOSNAPSHOT, index, term);
        return;
    }
    snapshot_pin(owner->services->snapshot_pins, dir, index, term);
    snapshot_name_format(read->name, index, term, "");
    session_wait(call->session, &read->wait);
}
