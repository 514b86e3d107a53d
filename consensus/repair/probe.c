#include "consensus/repair/probe.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "consensus/snapshot/file/snapshot.h"

struct probe {
    struct env *env;
    void (*done)(void *ctx, enum env_status status, const uint8_t *bytes);
    void *ctx;
    char name[SNAPSHOT_NAME_BYTES]; /* snapshots have the longest file names */
    uint64_t offset;
    size_t len;
    uint8_t *buf;
    struct env_disk_req req;
    bool is_reading, is_closing;
};

struct probe *probe_open(struct env *env, void (*done)(void *ctx, enum env_status status, const uint8_t *bytes),
                         void *ctx)
{
    struct probe *probe = malloc(sizeof *probe);
    uint8_t *buf = aligned_alloc(ENV_BLOCK, PROBE_BYTES_MAX);

    if (probe == NULL || buf == NULL) {
        free(probe);
        free(buf);
        return NULL;
    }
    *probe = (struct probe){.env = env, .done = done, .ctx = ctx, .buf = buf};
    return probe;
}

void probe_close(struct probe *probe)
{
    if (probe != NULL && probe->is_reading) {
        probe->is_closing = true;
    } else if (probe != NULL) {
        free(probe->buf);
        free(probe);
    }
}

static void finish(struct probe *probe, enum env_status status)
{
    probe->is_reading = false;
    if (probe->is_closing) {
        probe_close(probe);
    } else {
        probe->done(probe->ctx, status, probe->buf);
    }
}

static void read_cb(struct env_disk_req *req, enum env_status status)
{
    struct probe *probe = req->data;

    probe->env->ops->close(probe->env, req->file);
    finish(probe, status);
}

static void opened_cb(struct env_disk_req *req, enum env_status status)
{
    struct probe *probe = req->data;

    if (status != ENV_OK) {
        finish(probe, status);
    } else if (probe->is_closing || probe->len == 0) {
        read_cb(req, probe->is_closing ? ENV_CANCELED : ENV_OK);
    } else {
        *req = (struct env_disk_req){.op = ENV_DISK_READ,
                                     .file = req->file,
                                     .offset = probe->offset,
                                     .buf = probe->buf,
                                     .len = probe->len,
                                     .data = probe,
                                     .cb = read_cb};
        probe->env->ops->submit(probe->env, req);
    }
}

void probe_read(struct probe *probe, const char *name, uint64_t offset, size_t len)
{
    assert(!probe->is_reading);
    assert(len <= PROBE_BYTES_MAX);
    (void)snprintf(probe->name, sizeof probe->name, "%s", name);
    probe->offset = offset;
    probe->len = len;
    probe->is_reading = true;
    probe->req = (struct env_disk_req){
        .op = ENV_DISK_BULK_OPEN, .is_uncached = true, .name = probe->name, .data = probe, .cb = opened_cb};
    probe->env->ops->submit(probe->env, &probe->req);
}
