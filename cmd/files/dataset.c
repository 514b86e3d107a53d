#include "cmd/files/dataset.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/levels.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/files/spill.h"
#include "consensus/members/configuration.h"
#include "consensus/replica.h"
#include "store/merge.h"
#include "store/reply_record.h"
#include "store/slots.h"
#include "store/snapshot.h"

#define STEP_BYTES ((size_t)256 << 10)
#define COMMAND_BYTES_MAX ((size_t)1 << 30)

static bool fail(struct dataset *dataset, enum snapshot_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
static bool fail(struct dataset *dataset, enum snapshot_status status, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(dataset->error, sizeof dataset->error, format, args);
    va_end(args);
    dataset->status = status;
    return false;
}

struct store *dataset_store_new(const uint8_t cluster[16])
{
    struct store_config config;
    memcpy(&config.hash_seed, cluster, sizeof config.hash_seed);
    struct store *store = store_new(&config);
    if (store != NULL) {
        spill_attach(store);
    }
    return store;
}

static bool has_space(struct dataset *dataset)
{
    const char *error = spill_check(dataset->store);
    return error == NULL || fail(dataset, SNAPSHOT_NO_MEMORY, "%s", error);
}

/* --- Reading ----------------------------------------------------------------------------------------------------- */

struct reading {
    struct dataset *dataset;
    const char *name;
    enum dataset_depth depth;
    void (*progress)(uint64_t bytes, uint64_t of_bytes);
    struct snapshot_reader *reader;
    struct store_loader *loader;
    bool done;
};

static void load_failed(struct reading *r, enum store_status status)
{
    const char *why = store_loader_error(r->loader);
    fail(r->dataset, status == STORE_VERSION ? SNAPSHOT_VERSION : SNAPSHOT_OK,
         "%s: its checksums are right, but its data can't be loaded: %s. %s", r->name, why,
         status == STORE_VERSION
             ? "A newer version wrote it: use that version"
             : "The node that wrote it had bad memory, or a bug: use another copy, and report this");
    r->done = true;
}

bool dataset_set_header(struct dataset *dataset, const struct snapshot_meta *meta)
{
    dataset->meta = *meta;
    dataset->configuration = malloc(meta->configuration_len > 0 ? meta->configuration_len : 1);
    if (dataset->configuration != NULL && meta->configuration_len > 0) {
        memcpy(dataset->configuration, meta->configuration, meta->configuration_len);
    }
    dataset->meta.configuration = dataset->configuration;
    return dataset->configuration != NULL;
}

static void opened_cb(void *ctx, const struct snapshot_meta *meta, const struct snapshot_end *end)
{
    struct reading *r = ctx;
    struct dataset *dataset = r->dataset;
    dataset->end = *end;
    if (!dataset_set_header(dataset, meta)) {
        fail(dataset, SNAPSHOT_NO_MEMORY, "%s: out of memory", r->name);
        r->done = true;
    }
    if (r->depth == DATASET_HEADERS) {
        r->done = true;
    }
    if (r->depth != DATASET_LOADED || r->done) {
        return;
    }
    dataset->store = dataset_store_new(meta->cluster);
    r->loader = dataset->store != NULL ? store_loader_new(dataset->store, end->payload_bytes) : NULL;
    if (r->loader == NULL) {
        fail(dataset, SNAPSHOT_NO_MEMORY, "%s: out of memory", r->name);
        r->done = true;
    }
}

static void ready_cb(void *ctx)
{
    struct reading *r = ctx;
    const void *data;
    for (size_t n = 0; !r->done && (n = snapshot_reader_peek(r->reader, &data)) > 0;) {
        if (r->loader != NULL) {
            const enum store_status status = store_loader_feed(r->loader, data, n);
            if (status != STORE_OK) {
                load_failed(r, status);
                return;
            }
            if (!has_space(r->dataset)) {
                r->done = true;
                return;
            }
        }
        snapshot_reader_consume(r->reader, n);
    }
    if (r->progress != NULL) {
        r->progress(snapshot_reader_position(r->reader), r->dataset->end.file_bytes);
    }
}

static void done_cb(void *ctx, enum snapshot_status status, const char *error)
{
    struct reading *r = ctx;
    r->done = true;
    if (status != SNAPSHOT_OK) {
        /* Cut off the error's advice: it is meant for the operator of a node, but this file may be a backup. */
        const char *advice = strstr(error, snapshot_advice);
        size_t len = advice != NULL ? (size_t)(advice - error) : strlen(error);
        while (len > 0 && (error[len - 1] == ' ' || error[len - 1] == '.')) {
            len--;
        }
        fail(r->dataset, status, "%.*s", (int)len, error);
        return;
    }
    if (r->loader == NULL) {
        return;
    }
    const enum store_status loaded = store_loader_finish(r->loader);
    if (loaded != STORE_OK) {
        load_failed(r, loaded);
    } else if ((r->dataset->meta.digest_formula == STORE_DIGEST_FORMULA &&
                store_digest(r->dataset->store) != r->dataset->end.digest) ||
               store_revision(r->dataset->store) != r->dataset->meta.revision) {
        fail(r->dataset, SNAPSHOT_DAMAGED,
             "%s: its data has digest %016" PRIx64 " and revision %" PRIu64 ", but the file says %016" PRIx64
             " and %" PRIu64 ": take another copy and report this",
             r->name, store_digest(r->dataset->store), store_revision(r->dataset->store), r->dataset->end.digest,
             r->dataset->meta.revision);
    }
}

bool dataset_read(struct dataset *dataset, struct env *env, const char *name, enum dataset_depth depth,
                  void (*progress)(uint64_t bytes, uint64_t of_bytes))
{
    struct reading r = {.dataset = dataset, .name = name, .depth = depth, .progress = progress};
    const struct snapshot_reader_events events = {.opened = opened_cb, .ready = ready_cb, .done = done_cb, .ctx = &r};
    *dataset = (struct dataset){0};
    if (snapshot_reader_open(env, NULL, name, &events, &r.reader) != SNAPSHOT_OK) {
        return fail(dataset, SNAPSHOT_NO_MEMORY, "%s: out of memory", name);
    }
    while (!r.done && file_env_run_one(env)) {
    }
    if (!r.done) {
        fail(dataset, SNAPSHOT_IO, "%s: reading it stopped", name);
    }
    snapshot_reader_close(r.reader);
    store_loader_free(r.loader);
    return dataset->error[0] == '\0';
}

struct history_id dataset_history(const struct dataset *dataset)
{
    const struct snapshot_meta *meta = &dataset->meta;
    struct configuration_settings settings;

    return meta->configuration_len > 0 && configuration_check(meta->configuration, meta->configuration_len,
                                                              REPLICA_SERVERS_MAX, REPLICA_ADDRESS_MAX, &settings)
               ? settings.history
               : (struct history_id){0};
}

/* --- Entries ----------------------------------------------------------------------------------------------------- */

bool dataset_empty(struct dataset *dataset)
{
    static const uint8_t none[16];
    *dataset = (struct dataset){.store = dataset_store_new(none)};
    return dataset->store != NULL || fail(dataset, SNAPSHOT_NO_MEMORY, "out of memory");
}

/* Checks that the entry is the next one and can be applied. */
static bool entry_check(struct dataset *dataset, const struct wal_entry *entry)
{
    if (entry->index != dataset->meta.index + 1) {
        return fail(dataset, SNAPSHOT_DAMAGED, "entries %" PRIu64 " to %" PRIu64 " are missing",
                    dataset->meta.index + 1, entry->index - 1);
    }
    if (!has_space(dataset)) {
        return false;
    }
    const enum store_status status = entry->type == WAL_COMMAND ? store_entry_check(entry->data, entry->len) : STORE_OK;
    if (status == STORE_VERSION) {
        return fail(dataset, SNAPSHOT_VERSION, "entry %" PRIu64 " was written by a newer version: use that version",
                    entry->index);
    }
    return status == STORE_OK ||
           fail(dataset, SNAPSHOT_DAMAGED,
                "entry %" PRIu64 " makes no sense, although its checksum is right: report this", entry->index);
}

/* Keeps the last configuration, which belongs to the header of a snapshot. */
static bool keep_configuration(struct dataset *dataset, const struct wal_entry *entry)
{
    void *copy = malloc(entry->len);
    if (copy == NULL) {
        return fail(dataset, SNAPSHOT_NO_MEMORY, "out of memory");
    }
    memcpy(copy, entry->data, entry->len);
    free(dataset->configuration);
    dataset->configuration = copy;
    dataset->meta.configuration = copy;
    dataset->meta.configuration_len = (uint32_t)entry->len;
    dataset->meta.configuration_index = entry->index;
    return true;
}

static bool entry_done(struct dataset *dataset, const struct wal_entry *entry)
{
    dataset->meta.index = entry->index;
    dataset->meta.term = entry->term;
    dataset->meta.revision = store_revision(dataset->store);
    dataset->meta.cluster_time_ms = store_time_ms(dataset->store);
    return entry->type != WAL_CHANGE || keep_configuration(dataset, entry);
}

bool dataset_apply(struct dataset *dataset, const struct wal_entry *entry)
{
    if (!entry_check(dataset, entry)) {
        return false;
    }
    if (entry->type == WAL_COMMAND) {
        store_apply(dataset->store, entry->data, entry->len, NULL);
    }
    return entry_done(dataset, entry);
}

bool dataset_apply_until(struct dataset *dataset, const struct wal_entry *entry, uint64_t revision)
{
    uint64_t before = 0;
    if (!entry_check(dataset, entry)) {
        return false;
    }
    if (entry->type == WAL_COMMAND && !store_apply_until(dataset->store, entry->data, entry->len, revision, &before)) {
        return fail(dataset, SNAPSHOT_OK,
                    "revision %" PRIu64 " lies inside one command or transaction of entry %" PRIu64
                    ", which changes the data from revision %" PRIu64 " to %" PRIu64
                    " at once: choose one of these two",
                    revision, entry->index, before, store_revision(dataset->store));
    }
    return entry_done(dataset, entry);
}

static struct store_reply *begin_cb(void *ctx, unsigned i)
{
    (void)i;
    return &((struct reply_record *)ctx)->reply;
}

static void end_cb(void *ctx, unsigned i)
{
    (void)ctx;
    (void)i;
}

static bool execute(struct dataset *dataset, const void *entry, size_t len)
{
    struct reply_record record;
    struct reply_reader reader;
    struct reply_element reply = {.kind = REPLY_ERROR, .text = {.iov_base = ""}};
    const struct store_apply_hooks hooks = {.ctx = &record, .begin = begin_cb, .end = end_cb};

    reply_record_init(&record);
    store_apply(dataset->store, entry, len, &hooks);
    if (!record.failed && record.len > 0) {
        reply_reader_init(&reader, record.data, record.len);
        reply_next(&reader, &reply);
    }
    const bool ok = reply.kind != REPLY_ERROR || fail(dataset, SNAPSHOT_OK, "the data can't be adapted: %.*s",
                                                      (int)reply.text.iov_len, (const char *)reply.text.iov_base);
    reply_record_fini(&record);
    return ok;
}

bool dataset_command(struct dataset *dataset, const struct iovec *argv, unsigned argc)
{
    struct store_batch batch;
    void *entry = NULL;
    size_t len = 0;

    const unsigned level = store_is_sharded(dataset->store) ? LEVEL_SHARDED_MERGE : LEVEL_MERGE;
    store_batch_init(&batch, COMMAND_BYTES_MAX);
    const bool is_sealed = store_batch_add(&batch, argv, argc) == STORE_OK &&
                           store_batch_seal(&batch, store_time_ms(dataset->store), level, &entry, &len) == STORE_OK;
    store_batch_fini(&batch);
    const bool ok = is_sealed ? execute(dataset, entry, len) : fail(dataset, SNAPSHOT_NO_MEMORY, "out of memory");
    free(entry);
    return ok;
}

/* --- Copying ----------------------------------------------------------------------------------------------------- */

struct copying {
    struct store_loader *loader;
    enum store_status status;
};

static void feed_cb(void *ctx, const void *data, size_t len)
{
    struct copying *c = ctx;
    c->status = c->status == STORE_OK ? store_loader_feed(c->loader, data, len) : c->status;
}

bool dataset_copy(struct dataset *copy, const struct dataset *of)
{
    *copy = (struct dataset){.store = dataset_store_new(of->meta.cluster), .meta = of->meta};
    copy->meta.configuration = NULL;
    copy->meta.configuration_len = 0;
    struct copying c = {.loader = copy->store != NULL ? store_loader_new(copy->store, 0) : NULL, .status = STORE_OK};
    if (c.loader == NULL) {
        return false;
    }
    struct store_snapshot *cut = store_snapshot_begin(of->store, STORE_SNAPSHOT_SIDE_BYTES);
    enum store_snapshot_state state = cut != NULL ? STORE_SNAPSHOT_MORE : STORE_SNAPSHOT_OVERFLOW;
    while (state == STORE_SNAPSHOT_MORE) {
        state = store_snapshot_step(cut, STEP_BYTES, feed_cb, &c);
    }
    if (cut != NULL) {
        store_snapshot_end(cut);
    }
    const bool ok = state == STORE_SNAPSHOT_DONE && c.status == STORE_OK && store_loader_finish(c.loader) == STORE_OK;
    store_loader_free(c.loader);
    return ok;
}

/* --- Writing ----------------------------------------------------------------------------------------------------- */

struct writing {
    struct dataset *dataset;
    struct snapshot_writer *writer;
    uint8_t *held; /* bytes that the snapshot writer has not accepted yet */
    size_t held_len, held_cap, held_at;
    bool no_memory, done;
};

static void emit_cb(void *ctx, const void *data, size_t len)
{
    struct writing *w = ctx;
    if (w->held_len + len > w->held_cap && !ARRAY_RESIZE(w->held, w->held_cap, (w->held_len + len) * 2)) {
        w->no_memory = true;
        return;
    }
    memcpy(w->held + w->held_len, data, len);
    w->held_len += len;
}

static void writer_ready_cb(void *ctx)
{
    (void)ctx; /* nothing to do: append is tried after each file_env_run_one */
}

static void writer_done_cb(void *ctx, enum snapshot_status status, const char *error, const struct snapshot_end *end)
{
    struct writing *w = ctx;
    w->done = true;
    if (status != SNAPSHOT_OK) {
        fail(w->dataset, status, "%s", error);
    } else {
        w->dataset->end = *end;
    }
}

/* Passes the `held` bytes to the snapshot writer. */
static void hand_over(struct writing *w, struct env *env)
{
    while (w->held_at < w->held_len && !w->done) {
        w->held_at += snapshot_writer_append(w->writer, w->held + w->held_at, w->held_len - w->held_at);
        if (w->held_at < w->held_len && !file_env_run_one(env)) {
            return;
        }
    }
    w->held_at = w->held_len = 0;
}

static bool write_stream(struct writing *w, struct env *env, struct store_snapshot *cut)
{
    enum store_snapshot_state state = STORE_SNAPSHOT_MORE;
    struct store_view what;
    store_snapshot_view(cut, &what);
    while (state == STORE_SNAPSHOT_MORE && !w->done && !w->no_memory) {
        state = store_snapshot_step(cut, STEP_BYTES, emit_cb, w);
        hand_over(w, env);
    }
    if (w->no_memory || (state != STORE_SNAPSHOT_DONE && !w->done)) {
        return fail(w->dataset, SNAPSHOT_NO_MEMORY, "the data can't be written: %s",
                    w->no_memory ? "out of memory" : "it is not what its digest says; report this");
    }
    if (!w->done) {
        snapshot_writer_finish(w->writer, what.digest);
    }
    while (!w->done && file_env_run_one(env)) {
    }
    return w->dataset->error[0] == '\0';
}

bool dataset_write(struct dataset *dataset, struct env *env, const struct snapshot_meta *meta)
{
    struct writing w = {.dataset = dataset};
    struct snapshot_meta own = *meta;
    const struct snapshot_writer_events events = {.ready = writer_ready_cb, .done = writer_done_cb, .ctx = &w};
    own.revision = store_revision(dataset->store);
    own.cluster_time_ms = store_time_ms(dataset->store);
    own.digest_formula = STORE_DIGEST_FORMULA;
    store_snapshot_note_level(dataset->store, meta->feature_level); /* a restore copies keys into new stores */
    struct store_snapshot *cut = store_snapshot_begin(dataset->store, STORE_SNAPSHOT_SIDE_BYTES);
    dataset->error[0] = '\0';
    if (cut == NULL || snapshot_writer_open(env, NULL, &own, &events, &w.writer) != SNAPSHOT_OK) {
        if (cut != NULL) {
            store_snapshot_end(cut);
        }
        return fail(dataset, SNAPSHOT_NO_MEMORY, "out of memory");
    }
    const bool ok = write_stream(&w, env, cut);
    store_snapshot_end(cut);
    snapshot_writer_close(w.writer);
    free(w.held);
    return ok;
}

void dataset_fini(struct dataset *dataset)
{
    store_free(dataset->store);
    free(dataset->configuration);
    *dataset = (struct dataset){0};
}
