/* The change feed as a source: events for Kafka, or the changes of a mirror for PostgreSQL. A position is
 * "PLACES@CLUSTER": the last entry and the history id of each shard, as in the file of `lockstep feed` but on one line,
 * and the cluster's uuid, which a restore changes. While the initial copy runs it begins with "copy:", and that copy
 * begins again after an interruption. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/client/request.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/feed_reader.h"
#include "cmd/sync/lockstep/feed_mirror.h"
#include "cmd/sync/text.h"

#define COPYING "copy:"
#define RETRY_MS 200u
#define LOSSES_MAX 5u
#define SCAN_MS 200u
#define CLUSTER_BYTES 33u

enum stage { STAGE_CLEAR, STAGE_COPY, STAGE_FOLLOW };

struct feed {
    struct sync *sync;
    struct feed_reader reader;
    struct mirror mirror;
    const char *prefix;
    bool mirrors;
    enum stage stage;
    char cluster[CLUSTER_BYTES]; /* the cluster's uuid, or "" while it is unknown */
    bool has_moved;              /* the position has changed since the last batch */
    unsigned losses;             /* how often a node was lost since the last progress */
    char stream[];
};

/* --- Getting entries ---------------------------------------------------------------------------------------------- */

static enum sync_status check_cluster(struct feed *f)
{
    const char *cluster = f->reader.at[0].source.cluster;

    if (f->cluster[0] == '\0') {
        (void)snprintf(f->cluster, sizeof f->cluster, "%s", cluster);
    } else if (cluster[0] != '\0' && strcmp(cluster, f->cluster) != 0) {
        return sync_fail(
            f->sync, SYNC_STOP,
            "the stored position is of another cluster (%s, not %s): check --addr, --name and --region. If the "
            "cluster was restored or created again, start once with --reset",
            f->cluster, cluster);
    }
    return SYNC_OK;
}

/* Handles an outcome of the reader. Returns SYNC_OK if the reader may be called again. */
static enum sync_status check_outcome(struct feed *f, enum feed_outcome outcome)
{
    const struct feed_reader *reader = &f->reader;
    const bool is_off = reader->failure == FEED_FAILURE_OFF;

    f->losses = outcome == FEED_SOME ? 0 : f->losses;
    const enum sync_status status = check_cluster(f);
    if (status != SYNC_OK || (outcome != FEED_LOST && outcome != FEED_FAILED)) {
        return status;
    }
    if (outcome == FEED_LOST && strstr(reader->error, "NOPERM") != NULL) {
        return sync_fail(f->sync, SYNC_STOP, "%s; the user needs +lockstep|status, with shards also +lockstep|shard",
                         reader->error);
    }
    if ((outcome == FEED_LOST || is_off) && ++f->losses < LOSSES_MAX) {
        pause_ms(is_off ? 2 * RETRY_MS : 0); /* the feed may just have been switched on */
        return SYNC_OK;
    }
    switch (reader->failure) {
    case FEED_FAILURE_OFF:
        return sync_fail(f->sync, SYNC_STOP, "the change feed is off: run `lockstep cli CONFIG SET feed yes` (%s)",
                         reader->error);
    case FEED_FAILURE_GAP:
        return sync_fail(
            f->sync, SYNC_STOP,
            "no node has the changes after %s any more (%s). Raise feed-size, and start once with --reset: %s",
            reader->positions.at[reader->shard].position, reader->error,
            f->mirrors ? "that empties the table, and copies the keys again" : "those changes are not sent");
    case FEED_FAILURE_FOREIGN:
        return sync_fail(f->sync, SYNC_STOP, "%s", reader->error);
    case FEED_FAILURE_DOWN:
        return sync_fail(f->sync, SYNC_AGAIN, "start the nodes that are down, or use --reset; Lockstep at %s",
                         reader->error);
    default:
        return sync_fail(f->sync,
                         outcome == FEED_LOST || strstr(reader->error, ": BUSY ") != NULL ? SYNC_AGAIN : SYNC_STOP,
                         "Lockstep: %s", reader->error);
    }
}

static enum sync_status malformed(struct feed *f)
{
    return sync_fail(f->sync, SYNC_STOP, "a node has sent something else than changes: report this");
}

static enum sync_status begin(struct feed *f)
{
    while (!sync_is_stopping()) {
        const enum feed_outcome outcome = feed_reader_begin(&f->reader);
        const enum sync_status status = check_outcome(f, outcome);
        if (status != SYNC_OK || outcome == FEED_SOME) {
            return status;
        }
        pause_ms(RETRY_MS);
    }
    return sync_fail(f->sync, SYNC_AGAIN, "interrupted");
}

/* --- Opening ------------------------------------------------------------------------------------------------------ */

static void feed_close(void *source)
{
    struct feed *f = source;

    feed_reader_fini(&f->reader);
    mirror_close(&f->mirror);
    free(f);
}

/* Replaces each byte that occurs in `from` by the corresponding byte of `to`. */
static void translate(char *text, const char *from, const char *to)
{
    while ((text = strpbrk(text, from)) != NULL) {
        *text = to[strchr(from, *text) - from];
    }
}

static enum sync_status parse_position(struct feed *f, const char *position)
{
    const size_t len = strcspn(position, "@");

    if (position[len] == '@' && len > 0) {
        char *lines = allocated(strndup(position, len));
        translate(lines, ",;", " \n");
        FILE *file = allocated(fmemopen(lines, len, "r"));
        f->reader.has_begun = feed_positions_read(&f->reader.positions, file);
        (void)fclose(file);
        free(lines);
        (void)snprintf(f->cluster, sizeof f->cluster, "%s", position + len + 1);
    }
    return f->reader.has_begun
               ? SYNC_OK
               : sync_fail(f->sync, SYNC_STOP, "the stored position %s is not of the change feed: use another --name",
                           position);
}

static void set_position(const struct feed *f, struct batch *batch)
{
    char *position = NULL;
    size_t len = 0;
    FILE *out = allocated(open_memstream(&position, &len));
    const bool ok = fputs(f->stage == STAGE_FOLLOW ? "" : COPYING, out) >= 0 &&
                    feed_positions_write(&f->reader.positions, out) && fputs(f->cluster, out) >= 0;

    (void)allocated(fclose(out) == 0 && ok ? position : NULL);
    position[len - strlen(f->cluster) - 1] = '@'; /* replaces the last line break */
    translate(position, " \n", ",;");
    batch_set_position(batch, position);
    free(position);
}

static void warn_cb(const char *message)
{
    sync_log("%s", message);
}

static enum sync_status feed_open(struct sync *sync, const char *position, void **source)
{
    const char *prefix = sync->settings->prefix != NULL ? sync->settings->prefix : "";
    const bool is_copying = position != NULL && strncmp(position, COPYING, strlen(COPYING)) == 0;
    const char *id = is_copying ? position + strlen(COPYING) : position;

    struct feed *f = allocated(calloc(1, sizeof *f + sizeof FEED_STREAM + strlen(prefix)));
    f->sync = sync;
    f->prefix = prefix;
    f->mirrors = sync->settings->direction == TO_POSTGRES;
    f->stage = f->mirrors && id == NULL ? STAGE_CLEAR : is_copying ? STAGE_COPY : STAGE_FOLLOW;
    f->has_moved = id == NULL;
    (void)stpcpy(stpcpy(f->stream, FEED_STREAM), prefix);
    f->reader.seeds = sync->settings->seeds;
    f->reader.stream = f->stream;
    f->reader.region = sync->settings->region;
    f->reader.timeout_ms = sync->settings->timeout_ms;
    f->reader.once = sync->settings->is_once;
    f->reader.is_connector = true;
    feed_positions_init(&f->reader.positions, FEED_NOW);
    f->reader.remedy =
        "Check --addr, --name and --region. If the cluster was restored or created again, start once with --reset";
    f->reader.warns = warn_cb;
    enum sync_status status = id != NULL ? parse_position(f, id) : SYNC_OK;
    feed_reader_init(&f->reader);
    if (status == SYNC_OK) {
        status = begin(f);
    }
    if (status == SYNC_OK && f->mirrors) {
        /* Read keys in the feed's own region: another one may not have merged the change yet. */
        status = mirror_open(&f->mirror, sync, prefix,
                             f->reader.region != NULL ? &f->reader.at[0].source.seeds : &sync->settings->seeds);
    }
    if (status != SYNC_OK) {
        feed_close(f);
        return status;
    }
    sync->is_copying = f->stage != STAGE_FOLLOW;
    sync->copied = 0;
    *source = f;
    return SYNC_OK;
}

static enum sync_status feed_check(struct sync *sync)
{
    void *source = NULL;
    enum sync_status status = feed_open(sync, NULL, &source);
    struct feed *f = source;
    struct batch batch = {0};
    bool is_done;

    if (f == NULL) {
        return status;
    }
    sync_print(sync, "Lockstep: the change feed is on, at revision %" PRIu64 "\n", f->reader.at[0].end);
    if (f->mirrors) {
        status = mirror_scan(&f->mirror, &batch, &is_done);
    }
    batch_fini(&batch);
    feed_close(f);
    return status;
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

/* True if the entry changes a client's key. Messages, fills, and writes to the connector's own keys don't. */
static bool is_change(const struct feed *f, const struct stream_item *item)
{
    static const char *const others[] = {"fill", "xseen", "publish", "spublish"};
    const struct iovec op = stream_item_field(item, "op");
    const bool is_of_first_database = stream_item_number(item, "db") == 0;

    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        if (text_is(op, others[i])) {
            return false;
        }
    }
    return is_of_first_database ? !mirror_is_own_key(f->sync, stream_item_field(item, "key")) : !f->mirrors;
}

static void add_clear(const struct feed *f, struct iovec slots, struct iovec together, struct batch *batch)
{
    const struct change_field field = {request_arg("together"), together};

    batch_add(batch, &(struct change){.kind = CHANGE_CLEAR,
                                      .key = request_arg(f->prefix),
                                      .value = slots,
                                      .fields = &field,
                                      .n_fields = together.iov_len > 0});
}

static enum sync_status take(struct feed *f, struct stream_item *item, struct batch *batch)
{
    const struct iovec op = stream_item_field(item, "op"), key = stream_item_field(item, "key");

    if (!f->mirrors) {
        const char *shard = f->reader.at[f->reader.shard].source.shard;
        if (shard[0] != '\0' && item->n_fields < STREAM_FIELDS_MAX) {
            item->fields[item->n_fields++] = (struct change_field){request_arg("shard"), request_arg(shard)};
        }
        stream_item_add(item, key.iov_base != NULL ? key : request_arg(f->prefix), batch);
    } else if (text_is(op, "flush")) {
        sync_log("the keys were flushed: deleting their rows");
        add_clear(f, stream_item_field(item, "slots"), stream_item_field(item, "together"), batch);
    } else if (text_is(op, "swapdb")) {
        return sync_fail(f->sync, SYNC_STOP,
                         "SWAPDB has replaced all keys: start once with --reset, which empties the table and copies "
                         "them again");
    } else if (key.iov_base != NULL) {
        return mirror_take(&f->mirror, item, batch);
    }
    return SYNC_OK;
}

/* Takes whole transactions from the last reply. The flush of a mirror is a batch of its own. */
static enum sync_status take_entries(struct feed *f, struct batch *batch, size_t bytes_max)
{
    enum sync_status status = SYNC_OK;

    for (bool is_full = false; status == SYNC_OK && f->reader.n_entries > 0 && !is_full;) {
        struct reply_cursor next = f->reader.entries, again = next;
        struct feed_entry entry = {.kind = FEED_ENTRY_CHANGE};
        struct stream_item item;
        if (!stream_item_read(&next, &item)) {
            return malformed(f);
        }
        const struct iovec op = stream_item_field(&item, "op");
        memcpy(entry.id, item.id, sizeof entry.id);
        if (stream_item_field(&item, "key").iov_base == NULL &&
            !feed_entry_read(&again, &entry)) { /* an entry without a key may be a move */
            return malformed(f);
        }
        const bool counts = entry.kind == FEED_ENTRY_CHANGE && is_change(f, &item);
        const bool clears = counts && f->mirrors && text_is(op, "flush");
        if (clears && batch->n > 0) {
            break;
        }
        status = counts ? take(f, &item, batch) : SYNC_OK;
        is_full = clears || (batch->bytes >= bytes_max && stream_item_number(&item, "left") == 0);
        f->has_moved = true;
        feed_reader_pass(&f->reader, &entry, &next);
    }
    return status == SYNC_OK && f->mirrors ? mirror_read(&f->mirror, batch) : status;
}

static enum sync_status copy(struct feed *f, struct batch *batch, size_t bytes_max)
{
    const uint64_t until_ms = now_ms() + SCAN_MS;
    enum sync_status status = SYNC_OK;
    bool is_done = false;

    if (f->stage == STAGE_CLEAR) {
        add_clear(f, (struct iovec){0}, (struct iovec){0}, batch);
    }
    while (f->stage == STAGE_COPY && status == SYNC_OK && !is_done && batch->bytes < bytes_max && now_ms() < until_ms) {
        status = mirror_scan(&f->mirror, batch, &is_done);
    }
    f->stage = is_done ? STAGE_FOLLOW : STAGE_COPY;
    f->sync->is_copying = !is_done;
    f->has_moved = false;
    set_position(f, batch);
    return status;
}

static enum sync_status feed_read(void *source, struct batch *batch, size_t bytes_max, unsigned wait_ms)
{
    struct feed *f = source;
    enum sync_status status = SYNC_OK;

    if (f->stage != STAGE_FOLLOW) {
        return copy(f, batch, bytes_max);
    }
    if (f->reader.n_entries == 0 && !f->has_moved) { /* the first position is stored at once */
        const enum feed_outcome outcome = feed_reader_poll(&f->reader, wait_ms);
        f->has_moved = outcome == FEED_SOME;
        status = check_outcome(f, outcome);
    }
    if (status == SYNC_OK) {
        status = take_entries(f, batch, bytes_max);
    }
    if (status == SYNC_OK && f->has_moved) {
        set_position(f, batch);
    }
    f->has_moved = false;
    const uint64_t current_ms = feed_reader_current_ms(&f->reader, &f->sync->backlog);
    f->losses = current_ms > f->sync->current_ms ? 0 : f->losses;
    f->sync->current_ms = current_ms;
    f->sync->is_drained = current_ms != 0 || feed_reader_is_at_end(&f->reader);
    return status;
}

const struct source_ops feed_source = {.check = feed_check, .open = feed_open, .read = feed_read, .close = feed_close};
