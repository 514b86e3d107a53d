/* Fetching a snapshot:
 *
 * 1. The leader sends an OFFER (fetch_offer.c).
 * 2. OPENING: the partial file is opened, or a new one created.
 * 3. PULLING: this node asks for a window of chunks, which arrive in order.
 * 4. CHECKING: the whole file is synced, read back and renamed.
 * 5. INSTALLING (install.c). Then the sender is sent a DONE.
 *
 * What has arrived is kept as long as it is of use: after lost links, after restarts (the checksums in the partial file
 * show how far it is complete), and after changes of leader.
 *
 * If a chunk is lost, a new round begins at the next chunk needed. Each chunk names its round, so one gap leads to one
 * new round. Every chunk is checked against the one before it, whoever sent it. */
#include "consensus/snapshot/fetch.h"

#include <assert.h>
#include <string.h>

#include "consensus/replica/internal.h"

/* Backoff after consecutive rounds without progress: 1, 2, 4 ... election timeouts. */
#define QUIET_SHIFT_MAX 3u
/* Interval of keepalives to the sender while the file is verified and installed. */
#define KEEPALIVE_US 1000000u

/* Files that are too large for this node's memory are refused for a time that doubles each time, within these
 * bounds. */
#define LIMIT_MIN_US 60000000u
#define LIMIT_MAX_US 3600000000u

static void arm(struct replica *r)
{
    const struct replica_fetch *f = &r->fetch;
    uint64_t at = f->asked_us + KEEPALIVE_US;

    if (f->phase == FETCH_IDLE) {
        r->env->ops->timer_stop(r->env, &r->fetch.timer);
        return;
    }
    if (f->phase == FETCH_PULLING) {
        const uint64_t since = f->contact_us > f->asked_us ? f->contact_us : f->asked_us;
        at = since + (replica_timeout_us(r) << (f->quiet < QUIET_SHIFT_MAX ? f->quiet : QUIET_SHIFT_MAX));
    }
    r->env->ops->timer_set(r->env, &r->fetch.timer, at);
}

static void ask(struct replica *r)
{
    struct replica_fetch *f = &r->fetch;
    struct message m = {.type = MESSAGE_SNAPSHOT_ASK, .term = r->core.term};

    f->asked_us = replica_now_us(r);
    m.snapshot_ask = (struct message_snapshot_ask){.file = f->file, .send_time = f->asked_us, .round = f->round};
    if (f->phase == FETCH_PULLING) {
        const struct snapshot_position next = snapshot_receiver_next(f->receiver);
        m.snapshot_ask.at = (struct message_position){next.number, next.offset, next.payload, next.check};
        m.snapshot_ask.window = (uint32_t)snapshot_receiver_capacity(f->receiver, fetch_window_bytes(&f->window));
    }
    (void)replica_send(r, f->peer, &m);
    arm(r);
}

/* Begin again at the next chunk needed. */
static void begin_round(struct replica *r)
{
    struct replica_fetch *f = &r->fetch;

    f->round++;
    f->broken = true;
    f->dropped = false;
    fetch_window_init(&f->window, replica_timeout_us(r));
    ask(r);
}

void fetch_switch_peer(struct replica *r, const struct replica_peer *peer)
{
    r->fetch.peer = peer->id;
    r->fetch.quiet = 0;
    begin_round(r);
}

void fetch_answer(struct replica *r, uint64_t to, const uint8_t file_id[16], enum message_refusal why, uint64_t index)
{
    struct message m = {.type = why == 0 ? MESSAGE_SNAPSHOT_DONE : MESSAGE_SNAPSHOT_REFUSED, .term = r->core.term};

    if (why == 0) {
        memcpy(m.snapshot_done.file_id, file_id, sizeof m.snapshot_done.file_id);
    } else {
        m.snapshot_refused = (struct message_snapshot_refused){.index = index, .why = why};
        memcpy(m.snapshot_refused.file_id, file_id, sizeof m.snapshot_refused.file_id);
    }
    (void)replica_send(r, to, &m);
}

void fetch_stop(struct replica *r)
{
    struct replica_fetch *f = &r->fetch;

    if (f->receiver != NULL) {
        snapshot_receiver_close(f->receiver, false);
        f->receiver = NULL;
    }
    f->phase = FETCH_IDLE;
    arm(r);
}

static uint64_t memory_bytes(const struct replica *r)
{
    return r->config.windows != NULL ? r->config.windows->memory_bytes : 0;
}

bool fetch_is_too_large(struct replica *r, uint64_t file_bytes)
{
    const struct fetch_limit *limit = &r->fetch.limit;

    return limit->file_bytes != 0 && file_bytes >= limit->file_bytes && replica_now_us(r) < limit->until_us &&
           memory_bytes(r) <= limit->memory_bytes;
}

static void note_too_large(struct replica *r)
{
    struct fetch_limit *limit = &r->fetch.limit;
    const uint64_t pause_us = limit->pause_us == 0 ? LIMIT_MIN_US : 2 * limit->pause_us;

    limit->pause_us = pause_us < LIMIT_MAX_US ? pause_us : LIMIT_MAX_US;
    limit->until_us = replica_now_us(r) + limit->pause_us;
    limit->file_bytes = r->fetch.file_bytes;
    limit->memory_bytes = memory_bytes(r);
}

void replica_fetch_installed(struct replica *r, enum message_refusal why, bool dataset_is_bad)
{
    struct replica_fetch *f = &r->fetch;

    if (f->phase != FETCH_INSTALLING) {
        return;
    }
    if (dataset_is_bad) {
        memcpy(f->bad_id, f->file.id, sizeof f->bad_id);
    }
    if (why == MESSAGE_REFUSED_NO_SPACE) {
        note_too_large(r);
    } else if (why == 0) {
        f->limit = (struct fetch_limit){0};
    }
    fetch_answer(r, f->peer, f->file.id, why, 0);
    fetch_stop(r);
}

void replica_fetch_advance(struct replica *r)
{
    const struct replica_fetch *f = &r->fetch;

    if (f->phase != FETCH_IDLE && f->phase != FETCH_INSTALLING &&
        replica_log_contains(r, f->file.index, f->file.term) && !replica_rebuild_wants(r, f->file.index)) {
        fetch_answer(r, f->peer, f->file.id, (enum message_refusal)0, 0);
        fetch_stop(r);
    }
}

static void install(struct replica *r)
{
    r->fetch.phase = FETCH_INSTALLING;
    ask(r); /* a keepalive: the sender must keep waiting */
    replica_install_begin(r, r->fetch.file.index, r->fetch.file.term);
}

static void done_cb(void *ctx, enum snapshot_status status, const char *error, const struct snapshot_end *end)
{
    struct replica *r = ctx;
    struct replica_fetch *f = &r->fetch;

    if (r->dead) {
        return;
    }
    if (status != SNAPSHOT_OK) {
        replica_print(r, status == SNAPSHOT_CANCELED ? 2 : 0, "receiving a snapshot failed: %s", error);
        if (status == SNAPSHOT_NO_SPACE) {
            fetch_answer(r, f->peer, f->file.id, MESSAGE_REFUSED_NO_SPACE, 0);
        }
        fetch_stop(r);
        return;
    }
    if (!snapshot_dir_add(r->snapshots.dir, f->file.index, f->file.term, end->file_bytes)) {
        replica_fail_no_memory(r);
        return;
    }
    struct snapshot_receiver *receiver = f->receiver;
    f->receiver = NULL;
    install(r);
    snapshot_receiver_close(receiver, false); /* closed last: the receiver keeps the file from being pruned */
}

static void opened_cb(void *ctx, const struct snapshot_meta *meta, const struct snapshot_position *next)
{
    struct replica *r = ctx;
    struct replica_fetch *f = &r->fetch;

    (void)meta;
    if (r->dead) {
        return;
    }
    f->phase = FETCH_PULLING;
    f->position = next->offset;
    f->contact_us = replica_now_us(r);
    f->round++;
    f->dropped = false;
    f->broken = next->number > 0;
    if (f->broken) {
        replica_print(r, 2, "continuing to fetch the snapshot of index %llu, at byte %llu of %llu",
                      (unsigned long long)f->file.index, (unsigned long long)next->offset,
                      (unsigned long long)f->file_bytes);
    }
    ask(r);
}

/* The receiver accepts chunks again: the disk was the bottleneck, not the link. */
static void ready_cb(void *ctx)
{
    struct replica *r = ctx;
    struct replica_fetch *f = &r->fetch;

    if (r->dead || f->phase != FETCH_PULLING) {
        return;
    }
    f->contact_us = replica_now_us(r);
    if (f->dropped) {
        begin_round(r);
        f->broken = false;
    } else {
        ask(r);
    }
}

void fetch_begin(struct replica *r, const struct replica_peer *peer, const struct message_snapshot_offer *offer,
                 const struct snapshot_meta *meta)
{
    struct replica_fetch *f = &r->fetch;
    const struct snapshot_receiver_events events = {.opened = opened_cb, .ready = ready_cb, .done = done_cb, .ctx = r};
    const struct snapshot_receiver_config config = {
        .env = r->env, .dir = r->snapshots.dir, .header = offer->header, .header_len = offer->header_len};

    assert(f->phase == FETCH_IDLE);
    f->file = (struct message_file){.index = meta->index, .term = meta->term};
    memcpy(f->file.id, meta->file_id, sizeof f->file.id);
    f->peer = peer->id;
    f->file_bytes = offer->file_bytes;
    f->position = 0;
    f->connection = 0;
    f->round++;
    f->quiet = 0;
    f->contact_us = f->asked_us = replica_now_us(r);
    fetch_window_init(&f->window, replica_timeout_us(r));
    if (snapshot_dir_has(r->snapshots.dir, meta->index, meta->term)) {
        install(r); /* an earlier attempt got as far as the finished file, or this node took the same snapshot itself */
        return;
    }
    if (snapshot_receiver_open(&config, &events, &f->receiver) != SNAPSHOT_OK) {
        return; /* out of memory, or a file of that name is being removed: the leader offers it again */
    }
    f->phase = FETCH_OPENING;
    replica_print(r, 2, "%s: fetching the snapshot of index %llu (%llu bytes) from node %llu",
                  replica_rebuild_wants(r, meta->index) ? "rebuilding this node's data"
                                                        : "this node is too far behind for the leader's log",
                  (unsigned long long)meta->index, (unsigned long long)offer->file_bytes, (unsigned long long)peer->id);
    arm(r);
}

static void took(struct replica *r, uint64_t connection, const struct message_snapshot_chunk *piece)
{
    struct replica_fetch *f = &r->fetch;
    const struct snapshot_position next = snapshot_receiver_next(f->receiver);

    f->contact_us = replica_now_us(r);
    f->quiet = 0;
    f->bytes += piece->len;
    f->resumed += f->position > 0 && (f->broken || (f->connection != 0 && connection != f->connection));
    f->broken = false;
    f->connection = connection;
    if (next.offset == f->position) {
        f->phase = FETCH_CHECKING; /* the chunk was the trailer */
        f->position = f->file_bytes;
    } else {
        f->position = next.offset;
        fetch_window_taken(&f->window, piece->len, piece->send_time, f->contact_us);
    }
    ask(r);
}

void replica_fetch_chunk(struct replica *r, const struct replica_peer *peer, const struct message_snapshot_chunk *piece)
{
    struct replica_fetch *f = &r->fetch;
    const struct snapshot_position at = {piece->at.number, piece->at.offset, piece->at.payload, piece->at.check};

    if (f->phase != FETCH_PULLING || peer->id != f->peer ||
        memcmp(piece->file_id, f->file.id, sizeof f->file.id) != 0) {
        return;
    }
    const struct snapshot_position next = snapshot_receiver_next(f->receiver);
    if (at.number < next.number) {
        f->bytes_again += piece->len;
        return;
    }
    if (at.number > next.number) {
        f->bytes_again += piece->len;
        if (piece->round == f->round) {
            begin_round(r); /* an earlier chunk was lost */
        }
        return;
    }
    switch (snapshot_receiver_put(f->receiver, &at, piece->data, piece->len)) {
    case SNAPSHOT_OK:
        took(r, peer->connection, piece);
        break;
    case SNAPSHOT_BUSY:
        f->bytes_again += piece->len; /* no buffer space: the chunk is asked for again after ready_cb */
        f->dropped = true;
        f->contact_us = replica_now_us(r);
        break;
    default:
        f->bytes_again += piece->len; /* bad checksum: the timer asks for the chunk again */
        break;
    }
}

void replica_fetch_refused(struct replica *r, const struct replica_peer *peer,
                           const struct message_snapshot_refused *refused)
{
    const struct replica_fetch *f = &r->fetch;

    if (f->phase != FETCH_PULLING || peer->id != f->peer || memcmp(refused->file_id, f->file.id, 16) != 0 ||
        (refused->why != MESSAGE_REFUSED_GONE && refused->why != MESSAGE_REFUSED_DAMAGED)) {
        return;
    }
    replica_print(r, 1, "node %llu has stopped sending the snapshot of index %llu", (unsigned long long)peer->id,
                  (unsigned long long)f->file.index);
    fetch_stop(r); /* the leader offers another one */
}

void replica_fetch_connected(struct replica *r, const struct replica_peer *peer)
{
    if (r->fetch.phase == FETCH_PULLING && peer->id == r->fetch.peer) {
        begin_round(r);
    }
}

static void timer_cb(struct env_timer *timer)
{
    struct replica *r = timer->data;
    struct replica_fetch *f = &r->fetch;

    if (r->dead || f->phase == FETCH_IDLE) {
        return;
    }
    if (f->phase != FETCH_PULLING) {
        ask(r);
    } else if (snapshot_receiver_capacity(f->receiver, 1) == 0) {
        f->contact_us = replica_now_us(r); /* the delay is this node's disk, not the sender */
        ask(r);
    } else {
        f->quiet++;
        begin_round(r);
    }
}

bool replica_fetch_init(struct replica *r)
{
    r->fetch.timer = (struct env_timer){.data = r, .cb = timer_cb};
    return r->env->ops->timer_init(r->env, &r->fetch.timer) == ENV_OK;
}

void replica_fetch_fini(struct replica *r)
{
    if (r->fetch.receiver != NULL) {
        snapshot_receiver_close(r->fetch.receiver, true); /* a later run of this node continues with the file */
    }
    r->env->ops->timer_fini(r->env, &r->fetch.timer);
}

bool replica_fetch_is_idle(const struct replica *r)
{
    return r->fetch.phase == FETCH_IDLE;
}

uint64_t replica_fetch_bytes_left(const struct replica *r)
{
    const struct replica_fetch *f = &r->fetch;

    return f->phase != FETCH_IDLE && f->position < f->file_bytes ? f->file_bytes - f->position : 0;
}

void replica_fetch_info(const struct replica *r, struct replica_info *info)
{
    static const char *const phases[] = {[FETCH_IDLE] = "none",
                                         [FETCH_OPENING] = "opening",
                                         [FETCH_PULLING] = "pulling",
                                         [FETCH_CHECKING] = "checking",
                                         [FETCH_INSTALLING] = "installing"};
    const struct replica_fetch *f = &r->fetch;

    info->snapshot_fetch = phases[f->phase];
    if (f->phase != FETCH_IDLE) {
        info->snapshot_fetch_index = f->file.index;
        info->snapshot_fetch_bytes = f->position;
        info->snapshot_fetch_total = f->file_bytes;
    }
    info->snapshot_resumed = f->resumed;
    info->snapshot_bytes_received = f->bytes;
    info->snapshot_bytes_again = f->bytes_again;
}
