#include "consensus/repair/snapshot_check.h"

#include "consensus/replica/internal.h"

/* A file counts as damaged after this many read errors. */
#define ERRORS_MAX 2u

static void begin(struct snapshot_check *check);

static void opened_cb(void *ctx, const struct snapshot_meta *meta, const struct snapshot_end *end)
{
    (void)ctx;
    (void)meta;
    (void)end;
}

static void ready_cb(void *ctx)
{
    struct snapshot_check *check = ctx;
    const void *data;
    size_t n;

    while (snapshot_reader_position(check->reader) < check->allowed &&
           (n = snapshot_reader_peek(check->reader, &data)) > 0) {
        snapshot_reader_consume(check->reader, n);
    }
}

static void done_cb(void *ctx, enum snapshot_status status, const char *error)
{
    struct snapshot_check *check = ctx;
    struct replica *r = check->replica;

    if (status == SNAPSHOT_IO && !r->dead && ++check->errors < ERRORS_MAX) {
        snapshot_check_close(check);
        begin(check);
        return;
    }
    const bool is_damaged = status == SNAPSHOT_DAMAGED || status == SNAPSHOT_NOT_FOUND || status == SNAPSHOT_IO;
    if (is_damaged && !r->dead) {
        replica_heal_snapshot(r, check->file, error);
    }
    snapshot_check_close(check);
    check->state = status == SNAPSHOT_OK ? SNAPSHOT_CHECK_GOOD
                   : is_damaged          ? SNAPSHOT_CHECK_DAMAGED
                                         : SNAPSHOT_CHECK_FAILED;
}

static void begin(struct snapshot_check *check)
{
    const struct snapshot_reader_events events = {
        .opened = opened_cb, .ready = ready_cb, .done = done_cb, .ctx = check, .is_uncached = true};
    struct replica *r = check->replica;
    char name[SNAPSHOT_NAME_BYTES];

    snapshot_name_format(name, check->file.index, check->file.term, "");
    if (snapshot_reader_open(r->env, r->snapshots.dir, name, &events, &check->reader) != SNAPSHOT_OK) {
        check->reader = NULL;
        check->state = SNAPSHOT_CHECK_FAILED;
    }
}

void snapshot_check_open(struct snapshot_check *check, struct replica *r, struct log_position file)
{
    *check = (struct snapshot_check){.state = SNAPSHOT_CHECK_RUNNING, .file = file, .replica = r};
    begin(check);
}

uint64_t snapshot_check_allow(struct snapshot_check *check, uint64_t bytes)
{
    if (check->reader == NULL) {
        return 0;
    }
    /* The reader can't save up unused allowance, and what it has read ahead counts against the next one. */
    const uint64_t position = snapshot_reader_position(check->reader), before = check->allowed;
    const uint64_t from = before < position ? before : position;
    check->allowed = bytes < UINT64_MAX - from ? from + bytes : UINT64_MAX;
    ready_cb(check);
    return check->allowed > before ? check->allowed - before : 0;
}

void snapshot_check_close(struct snapshot_check *check)
{
    snapshot_reader_close(check->reader);
    check->reader = NULL;
}
