/* The file of one peer: opened, offered, and sent chunk by chunk, as the peer asks. Memory: one chunk and a header per
 * peer, and the window in the link's queue. */
#include "consensus/snapshot/ship_file.h"

#include <assert.h>
#include <string.h>

#include "consensus/replica/internal.h"
#include "consensus/snapshot/fetch_window.h"

static_assert(MESSAGE_SNAPSHOT_HEADER_MAX == SNAPSHOT_HEADER_BYTES_MAX, "a header fits a frame");
static_assert(MESSAGE_SNAPSHOT_CHUNK_MAX == SNAPSHOT_CHUNK_BYTES_MAX, "a piece fits a frame");

void ship_refuse(struct replica *r, uint64_t to, const struct message_file *file, enum message_refusal why)
{
    struct message m = {.type = MESSAGE_SNAPSHOT_REFUSED, .term = r->core.term, .snapshot_refused = {.why = why}};

    memcpy(m.snapshot_refused.file_id, file->id, sizeof file->id);
    (void)replica_send(r, to, &m);
}

void ship_file_offer(struct ship *ship)
{
    struct replica *r = ship->replica;
    struct message m = {.type = MESSAGE_SNAPSHOT_OFFER, .term = r->core.term};

    m.snapshot_offer = (struct message_snapshot_offer){.log_first = r->compaction.log_start,
                                                       .file_bytes = ship->file_bytes,
                                                       .header_len = ship->header_len,
                                                       .header = ship->header};
    ship->offered_us = replica_now_us(r);
    replica_loss_send_term_starts(r, ship->peer);
    (void)replica_send_data(r, ship->peer, &m, ship->header, ship->header_len);
}

uint64_t ship_file_due_us(const struct ship *ship)
{
    const uint64_t free_us = ship->replica->ship.free_us;

    if (ship->phase != SHIP_OPEN || ship->reading || ship->ended || ship->at.offset >= ship->limit) {
        return UINT64_MAX;
    }
    return ship->retry_us > free_us ? ship->retry_us : free_us;
}

void ship_file_pump(struct ship *ship)
{
    if (replica_now_us(ship->replica) < ship_file_due_us(ship)) {
        return;
    }
    if (snapshot_source_read(ship->source, &ship->at) == SNAPSHOT_OK) {
        ship->reading = true;
    } else {
        ship->ended = true; /* the requested position holds no chunk */
        ship_refuse(ship->replica, ship->peer, &ship->file, MESSAGE_REFUSED_DAMAGED);
    }
}

static bool same_position(const struct snapshot_position *a, const struct snapshot_position *b)
{
    return a->number == b->number && a->offset == b->offset && a->payload == b->payload && a->check == b->check;
}

static bool send_chunk(struct ship *ship, const void *data, size_t len)
{
    struct replica *r = ship->replica;
    struct message m = {.type = MESSAGE_SNAPSHOT_CHUNK, .term = r->core.term};
    const struct snapshot_position *at = &ship->at;

    m.snapshot_chunk = (struct message_snapshot_chunk){.at = {at->number, at->offset, at->payload, at->check},
                                                       .send_time = ship->ask.send_time,
                                                       .round = ship->ask.round,
                                                       .len = (uint32_t)len,
                                                       .data = data};
    memcpy(m.snapshot_chunk.file_id, ship->file.id, sizeof ship->file.id);
    return replica_send_data(r, ship->peer, &m, data, (uint32_t)len);
}

static void chunk_cb(void *ctx, enum snapshot_status status, const struct snapshot_position *at, const void *data,
                     size_t len, const struct snapshot_position *next, bool last)
{
    struct ship *ship = ctx;
    struct replica *r = ship->replica;

    ship->reading = false;
    if (r->dead) {
        return;
    }
    if (!same_position(at, &ship->at)) { /* another position was asked for meanwhile */
        ship_file_pump(ship);
    } else if (status != SNAPSHOT_OK) {
        ship_give_up(ship, status, snapshot_source_error(ship->source));
    } else if (!send_chunk(ship, data, len)) {
        ship->retry_us = replica_now_us(r) + replica_heartbeat_us(r);
    } else {
        r->ship.bytes_sent += len;
        if (r->config.snapshots.ship_rate != 0) {
            r->ship.free_us =
                fetch_next_send_us(r->ship.free_us, replica_now_us(r), len, r->config.snapshots.ship_rate);
        }
        ship->at = *next;
        ship->ended = last;
        ship_file_pump(ship);
    }
    ship_arm(r);
}

void ship_file_follow(struct ship *ship, bool begin)
{
    const struct message_snapshot_ask *ask = &ship->ask;
    const uint32_t window = ask->window < FETCH_WINDOW_MAX ? ask->window : FETCH_WINDOW_MAX;

    if (begin || ship->at.offset == 0) { /* offset 0: the round began with a keepalive, which has no position */
        ship->at = (struct snapshot_position){ask->at.number, ask->at.offset, ask->at.payload, ask->at.check};
        ship->ended = false;
        ship->retry_us = 0;
        ship->limit = ask->at.offset + window;
    } else if (ask->at.offset + window > ship->limit) {
        ship->limit = ask->at.offset + window;
    }
    ship_file_pump(ship);
}

static void opened_cb(void *ctx, const struct snapshot_meta *meta, const struct snapshot_end *end, const void *header,
                      size_t header_len)
{
    struct ship *ship = ctx;
    struct replica *r = ship->replica;

    if (r->dead) {
        return;
    }
    ship->phase = SHIP_OPEN;
    ship->header = header;
    ship->header_len = (uint32_t)header_len;
    ship->file_bytes = end->file_bytes;
    memcpy(ship->file.id, meta->file_id, sizeof ship->file.id);
    if (!ship->asked) {
        if (replica_leads(r) || replica_exchange_is_on(r)) {
            replica_print(r, 2,
                          "node %llu is too far behind for this log: offering the snapshot of index %llu (%llu bytes)",
                          (unsigned long long)ship->peer, (unsigned long long)ship->file.index,
                          (unsigned long long)ship->file_bytes);
            ship_file_offer(ship);
        }
    } else if (memcmp(ship->ask.file.id, ship->file.id, sizeof ship->file.id) != 0) {
        ship_refuse(r, ship->peer, &ship->ask.file, MESSAGE_REFUSED_GONE);
        ship_free(ship);
    } else {
        ship_file_follow(ship, true);
    }
    ship_arm(r);
}

static void failed_cb(void *ctx, enum snapshot_status status, const char *error)
{
    struct ship *ship = ctx;
    struct replica *r = ship->replica;

    if (!r->dead) {
        ship_give_up(ship, status, error);
        ship_arm(r);
    }
}

enum snapshot_status ship_file_open(struct ship *ship)
{
    const struct snapshot_source_events events = {
        .opened = opened_cb, .piece = chunk_cb, .failed = failed_cb, .ctx = ship};
    char name[SNAPSHOT_NAME_BYTES];

    snapshot_name_format(name, ship->file.index, ship->file.term, "");
    return snapshot_source_open(ship->replica->env, ship->replica->snapshots.dir, name, &events, &ship->source);
}

bool ship_has_file(const struct ship *ship)
{
    return ship->phase == SHIP_OPENING || ship->phase == SHIP_OPEN;
}

void ship_file_close(struct ship *ship)
{
    if (ship_has_file(ship)) {
        snapshot_source_close(ship->source); /* its read may be in flight: till then the file is in use */
        ship->source = NULL;
        ship->header = NULL;
        ship->reading = false;
    }
}
