/* Sends log entries to the peers. For each peer, libraft only names the first entry to send. This file finds the
 * entries, in memory or on disk, and sends them in order as one or more frames, bounded by bytes and count.
 *
 * Each peer has one range of entries that are still to be sent. libraft's messages to a peer in pipeline mode are
 * contiguous, so each extends the range. A message that does not continue the range replaces it: libraft has gone back
 * after a rejection. If a frame is dropped, the range is emptied. libraft then learns of the gap from the follower's
 * next rejection.
 *
 * At most inflight_bytes_max are in flight to a peer: sent, and not confirmed. The rest of the range waits, as it does
 * for the window that all groups share (window.h).
 *
 * A frame is a copy, and copying a large entry takes milliseconds. So only one large entry is copied per loop
 * iteration, for one peer.
 *
 * A change that takes the vote from a voter is sent to that voter only after it is committed. With the change in its
 * log, the voter can't campaign any more, and refuses its vote to all whose log lacks the change. If this
 * voter were the only one with the change in its log, no leader could be elected, although all nodes are up. (In the
 * Raft thesis, section 4.2.2, such a server campaigns. With libraft it does not.) */
#include "consensus/entries/replicate.h"

#include <assert.h>

#include "consensus/replica/core_step.h"

/* Entries of this size and more are copied one per loop iteration. */
#define LARGE_BYTES (1024u * 1024)
/* A peer that keeps refusing entries is retried with backoff, up to every 2^5 heartbeats. */
#define REFUSED_SHIFT_MAX 5u
/* After this many errors of the disk in a row, a peer gets a snapshot instead of old entries. */
#define FAILED_READS_MAX 3u
/* Minimum interval between log messages about such disk errors, for each peer. */
#define LOG_INTERVAL_US 60000000u
/* The delay of a timer that must fire in the next loop iteration. A timer that is due at once would fire in this
 * one. */
#define NEXT_ITERATION_US 1000u
/* A commit is announced to a learner only after this long without a frame: under load the next entry carries it. */
#define ANNOUNCE_US 5000u

static void pump(struct replica *r, struct replica_peer *peer);

/* Send entries[0..n) as one frame after `prev_index`. */
static bool send_append(struct replica *r, struct replica_peer *peer, uint64_t prev_index,
                        const struct message_entry *entries, unsigned n)
{
    const uint64_t now_us = replica_now_us(r);
    /* Until a follower has a drop, it must not learn that the dropped entries are committed: it would apply them. */
    const uint64_t commit = core_raft(r)->commit_index, dropped = drops_after(&r->log.drops, prev_index + n).first;
    struct message m = {.type = MESSAGE_APPEND, .term = r->core.term};

    replica_loss_introduce(r, peer);
    m.append = (struct message_append){.wants_delays = true,
                                       .prev_index = prev_index,
                                       .prev_term = prev_index == 0 ? 0 : wal_term_of(r->log.wal, prev_index),
                                       .commit = commit < dropped ? commit : dropped - 1,
                                       .send_time = replica_heartbeat_ack_request(r, peer, now_us, n > 0),
                                       .exposed = r->exposure.index,
                                       .permit = replica_schedule_permit_of(r, peer->id),
                                       .n_entries = n};
    assert(prev_index == 0 || m.append.prev_term != 0);
    if (m.append.send_time != 0) {
        replica_leases_grant(r, peer, now_us, &m.append);
    }
    peer->replicate.frame_us = now_us;
    peer->replicate.announced = prev_index + n < r->exposure.index ? prev_index + n : r->exposure.index;
    return replica_send_entries(r, peer->id, &m, entries);
}

void replica_replicate_heartbeat(struct replica *r, struct replica_peer *peer, uint64_t prev_index)
{
    if (prev_index != 0 && wal_term_of(r->log.wal, prev_index) == 0) {
        return; /* the entry is compacted; libraft handles this peer */
    }
    (void)send_append(r, peer, prev_index, NULL, 0);
}

/* Send the next `n` entries of the range, which are in r->send.entries. Returns false if the frame was dropped. */
static bool send_next(struct replica *r, struct replica_peer *peer, unsigned n)
{
    struct peer_replicate *p = &peer->replicate;

    p->sent_send_time = r->heartbeat_ack.last_send_time;
    if (!send_append(r, peer, p->next - 1, r->send.entries, n)) {
        replica_replicate_forget(peer);
        return false;
    }
    for (unsigned i = 0; i < n; i++) {
        p->flight_bytes += r->send.entries[i].len;
        p->held_bytes += r->send.entries[i].len;
    }
    p->next += n;
    p->sent_last = p->next - 1;
    p->sent_last_us = replica_now_us(r);
    return true;
}

void replica_replicate_forget(struct replica_peer *peer)
{
    peer->replicate.sent_last = 0;
    peer->replicate.next = 1;
    peer->replicate.last = 0;
    peer->replicate.ticket = 0;
    peer->replicate.flight_bytes = 0;
    peer->replicate.confirmed = 0;
    peer->replicate.refused = 0;
}

/* Begin a new range after `prev`. */
static void restart(struct peer_replicate *p, uint64_t prev, uint64_t last)
{
    const bool was_sent = p->next > prev + 1;

    p->refused = p->probing && prev == p->begun ? p->refused + was_sent : 0;
    p->begun = prev;
    p->next = prev + 1;
    p->last = last;
    p->flight_bytes = 0;
    p->confirmed = prev;
}

static bool flight_is_full(const struct replica *r, const struct peer_replicate *p)
{
    return p->flight_bytes >= (p->probing ? 1 : r->config.inflight_bytes_max);
}

static bool wants(const struct replica_peer *peer)
{
    return peer->replicate.next <= peer->replicate.last;
}

static bool is_voter_of(const struct raft_configuration *conf, uint64_t id)
{
    for (unsigned i = 0; i < conf->n; i++) {
        if (conf->servers[i].id == id) {
            return conf->servers[i].role == RAFT_VOTER;
        }
    }
    return false;
}

/* The last entry that the peer may have now. */
static uint64_t sendable_last(const struct replica *r, const struct replica_peer *peer)
{
    const struct raft *raft = core_raft(r);
    const uint64_t change = raft->configuration_uncommitted_index;
    const uint64_t last = peer->replicate.last;
    const bool withheld = change > raft->commit_index && !peer->voter && change <= last &&
                          is_voter_of(&raft->configuration_committed, peer->id);

    return withheld && !PLANT(PLANT_SEND_DEMOTION) ? change - 1 : last;
}

/* Old entries that this peer needs can't be read. libraft asks for them again with the next heartbeat. */
static void read_failed(struct replica *r, struct replica_peer *peer, enum wal_status status)
{
    struct peer_replicate *p = &peer->replicate;
    const uint64_t now_us = replica_now_us(r), next = p->next;

    replica_replicate_forget(peer);
    p->failed_reads = status == WAL_IO ? p->failed_reads + 1 : 0;
    if (p->logged_us == 0 || now_us >= p->logged_us + LOG_INTERVAL_US) {
        p->logged_us = now_us;
        replica_print(r, 0, "can't read entry %llu of the log for node %llu, which lags: %s", (unsigned long long)next,
                      (unsigned long long)peer->id, replica_log_reason(status));
    }
    if (now_us >= p->frame_us + replica_heartbeat_us(r) / 2) {
        replica_replicate_heartbeat(r, peer, next - 1); /* else the peer loses its leader, and refuses snapshots */
    }
    if (status == WAL_CORRUPT || p->failed_reads >= FAILED_READS_MAX) {
        replica_ship_offer_from(r, peer, next);
    }
}

static void send_read(struct wal_read *read, enum wal_status status, const struct wal_entry *entries, unsigned n)
{
    struct replica_peer *peer = read->data;
    struct replica *r = peer->replica;
    struct peer_replicate *p = &peer->replicate;

    p->reading = false;
    if (r->dead) {
        return;
    }
    if (status == WAL_CORRUPT) {
        replica_heal_entry(r, read->first);
    }
    if (r->dead || !replica_leads(r) || (status == WAL_CORRUPT && (!wants(peer) || p->next != read->first))) {
        replica_replicate_forget(peer);
        return;
    }
    if (status != WAL_OK) {
        read_failed(r, peer, status);
        return;
    }
    p->failed_reads = 0;
    const uint64_t last = sendable_last(r, peer);
    if (n > 0 && p->next <= last && entries[0].index == p->next && p->next >= r->compaction.log_start) {
        unsigned k = 0;
        for (; k < n && k < MESSAGE_ENTRIES_MAX && entries[k].index <= last; k++) {
            r->send.entries[k] = (struct message_entry){entries[k].term, (uint8_t)entries[k].type,
                                                        (uint32_t)entries[k].len, entries[k].data};
        }
        if (!send_next(r, peer, k)) {
            return;
        }
    }
    pump(r, peer);
}

static void read_cb(struct wal_read *read, enum wal_status status, const struct wal_entry *entries, unsigned n)
{
    send_read(read, status, entries, n);
    wal_read_trim(read);
}

/* Start reading entries that are no longer in memory, up to `last` at most. */
static void read_more(struct replica *r, struct replica_peer *peer, uint64_t last, uint64_t bytes)
{
    const uint64_t first_in_memory = log_tail_first(&r->log.tail);
    struct peer_replicate *p = &peer->replicate;

    last = last < first_in_memory ? last : first_in_memory - 1;
    p->read.data = peer;
    p->read.cb = read_cb;
    const enum wal_status status =
        wal_read_start(r->log.wal, &p->read, p->next, last, REPLICA_READ_BYTES, MESSAGE_ENTRIES_MAX);
    if (status != WAL_OK) {
        read_failed(r, peer, status);
        return;
    }
    p->reading = true;
    p->read_bytes = bytes;
}

/* Collect the entries from `first` on that are in memory and fit one frame. Returns their number. */
static unsigned collect_frame(struct replica *r, uint64_t first, uint64_t last, size_t *bytes)
{
    unsigned n = 0;

    *bytes = 0;
    for (uint64_t i = first; i <= last && n < MESSAGE_ENTRIES_MAX; i++, n++) {
        const struct log_tail_entry *e = log_tail_at(&r->log.tail, i);
        if (e == NULL || (n > 0 && *bytes + e->len > MESSAGE_APPEND_BYTES)) {
            break;
        }
        r->send.entries[n] = (struct message_entry){e->term, e->type, e->len, e->data};
        *bytes += e->len;
    }
    return n;
}

/* Send as much of the peer's range as is in memory. */
static void pump(struct replica *r, struct replica_peer *peer)
{
    struct peer_replicate *p = &peer->replicate;
    uint64_t ticket = p->ticket;

    p->ticket = 0;
    if (p->next < r->compaction.log_start) {
        replica_replicate_forget(
            peer); /* these entries were dropped meanwhile: next time libraft asks for a snapshot */
        return;
    }
    for (uint64_t last = sendable_last(r, peer); p->next <= last && !flight_is_full(r, p);) {
        size_t bytes;
        const unsigned n = collect_frame(r, p->next, last, &bytes);
        bytes = n > 0 ? bytes : replica_log_read_bytes(r, p->next);
        if ((n > 0 && bytes >= LARGE_BYTES && r->replicate.large_copied) ||
            !replica_window_admits(r, peer->id, bytes, &ticket)) {
            p->ticket = ticket;
            r->env->ops->timer_set(r->env, &r->replicate.timer, replica_now_us(r) + NEXT_ITERATION_US);
            return;
        }
        if (n == 0) {
            read_more(r, peer, last, bytes);
            return;
        }
        replica_replicate_copied(r, bytes);
        if (!send_next(r, peer, n)) {
            return;
        }
    }
}

/* True if the entries after `prev`, up to the range's next one, are already in flight. If the peer has not acknowledged
 * them an election timeout after their arrival, they are sent again. */
static bool is_under_way(const struct replica *r, const struct peer_replicate *p, uint64_t prev, uint64_t now_us)
{
    return p->sent_last != 0 && prev <= p->sent_last && now_us < p->sent_last_us + replica_timeout_us(r);
}

/* True if it is too early to resend the entries after `prev`, which the peer has refused (its disk may be full). */
static bool is_backing_off(const struct replica *r, const struct peer_replicate *p, uint64_t prev, uint64_t now_us)
{
    const unsigned shift = p->refused < REFUSED_SHIFT_MAX ? p->refused : REFUSED_SHIFT_MAX;

    return p->probing && prev == p->begun && p->refused > 0 &&
           now_us < p->sent_last_us + (replica_heartbeat_us(r) << shift);
}

void replica_replicate(struct replica *r, struct replica_peer *peer, uint64_t prev, unsigned n)
{
    struct peer_replicate *p = &peer->replicate;
    const uint64_t now_us = replica_now_us(r);

    if (wants(peer) && p->next < r->compaction.log_start) {
        replica_replicate_forget(peer); /* the entries were dropped, and a heartbeat can't refer to them */
    }
    if (peer->heartbeat_ack.send_time <= p->sent_send_time) {
        p->sent_last_us = now_us; /* a large entry may take long on its way */
    }
    const bool under_way = is_under_way(r, p, prev, now_us);
    const bool nothing_new = n == 0 || (under_way && prev + n <= p->sent_last) || is_backing_off(r, p, prev, now_us);

    if (!nothing_new && ((wants(peer) && prev == p->last) || (under_way && p->sent_last + 1 == p->next))) {
        p->last = prev + n > p->last ? prev + n : p->last;
    } else if (!nothing_new) {
        restart(p, prev, prev + n);
    }
    if (!nothing_new && !p->reading && p->next <= sendable_last(r, peer) && !flight_is_full(r, p)) {
        pump(r, peer);
        /* Send no heartbeat if a frame has just left or a disk read is pending. With a heartbeat queued, a link with a
         * short queue would refuse the entries, again and again. */
        if (p->frame_us >= now_us || p->reading) {
            return;
        }
    }
    /* Entries serve as heartbeats, unless they have to be read from disk first: that may take long. When too many
     * entries are in flight, libraft sends an empty message at each proposal; one every half heartbeat is enough. */
    if (now_us >= p->frame_us + replica_heartbeat_us(r) / 2 || peer->heartbeat_ack.send_time == 0) {
        replica_replicate_heartbeat(r, peer, wants(peer) ? p->next - 1 : prev);
    }
}

void replica_replicate_withheld(struct replica *r)
{
    for (unsigned i = 0; i < r->peers.n; i++) {
        struct replica_peer *peer = &r->peers.list[i];

        if (peer->id != 0 && wants(peer) && !peer->replicate.reading) {
            pump(r, peer);
        }
    }
}

void replica_replicate_confirmed(struct replica *r, struct replica_peer *peer)
{
    struct peer_replicate *p = &peer->replicate;
    uint64_t match;

    if (!replica_core_match(r, peer->id, &match)) {
        return;
    }
    match = match < p->next ? match : p->next - 1;
    p->probing = p->probing && match <= p->confirmed;
    while (p->confirmed < match) {
        const uint64_t i = ++p->confirmed;
        const uint32_t len = i >= wal_first(r->log.wal) ? wal_len_of(r->log.wal, i) : 0;
        p->flight_bytes -= len < p->flight_bytes ? len : p->flight_bytes;
    }
    if (p->confirmed + 1 == p->next) {
        p->flight_bytes = 0;
    }
    if (wants(peer) && !p->reading) {
        pump(r, peer);
    }
}

void replica_replicate_confirms(struct replica_peer *peer)
{
    peer->replicate.confirmed_over = peer->connection;
}

bool replica_replicate_has_confirmed(const struct replica_peer *peer)
{
    return peer->replicate.confirmed_over == peer->connection;
}

void replica_replicate_rejected(struct replica_peer *peer)
{
    peer->replicate.sent_last = 0;
    peer->replicate.probing = true;
}

bool replica_replicate_is_reading(const struct replica_peer *peer)
{
    return peer->replicate.reading;
}

/* What the peer has rejected is no longer in flight. */
struct window_use replica_replicate_window_use(struct replica *r, uint64_t id)
{
    const struct replica_peer *peer = replica_leads(r) ? replica_peer_by_id(r, id) : NULL;

    if (peer == NULL) {
        return (struct window_use){0};
    }
    const struct peer_replicate *p = &peer->replicate;
    return (struct window_use){(p->sent_last != 0 ? p->flight_bytes : 0) + (p->reading ? p->read_bytes : 0), p->ticket};
}

void replica_replicate_copied(struct replica *r, size_t bytes)
{
    r->replicate.large_copied = r->replicate.large_copied || bytes >= LARGE_BYTES;
}

void replica_announce_commits(struct replica *r)
{
    r->replicate.announces = true;
}

/* Push the exposed index to learners: asking for it (replica_pull) costs a round trip between regions. */
static void announce(struct replica *r)
{
    const uint64_t now_us = replica_now_us(r);
    uint64_t next_us = UINT64_MAX;

    for (unsigned i = 0; i < r->peers.n; i++) {
        struct replica_peer *peer = &r->peers.list[i];
        const struct peer_replicate *p = &peer->replicate;
        if (peer->id == 0 || peer->voter || p->probing || wants(peer) || p->announced >= p->sent_last ||
            p->announced >= r->exposure.index) {
            continue;
        }
        if (now_us >= p->frame_us + ANNOUNCE_US) {
            replica_replicate_heartbeat(r, peer, p->sent_last);
        } else if (p->frame_us + ANNOUNCE_US < next_us) {
            next_us = p->frame_us + ANNOUNCE_US;
        }
    }
    if (next_us != UINT64_MAX && !r->replicate.large_copied) { /* else the timer may be set for sooner */
        r->env->ops->timer_set(r->env, &r->replicate.timer, next_us);
    }
}

/* A peer keeps entries in memory until it may apply them. If they are large, it must not wait for the next frame to
 * learn that: meanwhile other groups would send theirs. */
static void release(struct replica *r, struct replica_peer *peer)
{
    struct peer_replicate *p = &peer->replicate;

    if (p->held_bytes >= LARGE_BYTES && peer->id != 0 && p->sent_last != 0 && r->exposure.index >= p->sent_last) {
        p->held_bytes = 0;
        if (p->announced < p->sent_last) {
            replica_replicate_heartbeat(r, peer, p->sent_last);
        }
    }
}

void replica_replicate_iteration_end(struct replica *r)
{
    const bool leads = replica_leads(r);

    for (unsigned i = 0; leads && i < r->peers.n; i++) {
        release(r, &r->peers.list[i]);
    }
    if (r->replicate.announces && leads) {
        announce(r);
    }
    r->replicate.large_copied = false;
}

static void timer_cb(struct env_timer *timer)
{
    struct replica *r = timer->data;

    if (!r->dead && replica_leads(r)) {
        replica_replicate_withheld(r);
    }
}

void replica_replicate_lead_begins(struct replica *r)
{
    for (unsigned i = 0; i < r->peers.n; i++) {
        replica_replicate_forget(&r->peers.list[i]);
        r->peers.list[i].replicate.frame_us = 0;
    }
}

void replica_replicate_begin(struct replica_peer *peer)
{
    peer->replicate = (struct peer_replicate){.read = peer->replicate.read};
    replica_replicate_forget(peer);
}

bool replica_replicate_init(struct replica *r)
{
    r->replicate.timer = (struct env_timer){.data = r, .cb = timer_cb};
    return r->env->ops->timer_init(r->env, &r->replicate.timer) == ENV_OK;
}

void replica_replicate_fini(struct replica *r)
{
    for (unsigned i = 0; i < r->peers.n && r->log.wal != NULL; i++) {
        wal_read_fini(r->log.wal, &r->peers.list[i].replicate.read);
    }
    r->env->ops->timer_fini(r->env, &r->replicate.timer);
}
