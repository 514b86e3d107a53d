#include "cmd/lockstepd/console/health_poll.h"
#include "cmd/lockstepd/node/shards/idle_links.h"
#include "cmd/lockstepd/node/shards/places.h"

#include <assert.h>
#include <stdlib.h>

#define LATE_MS 4000u       /* a report counts until the next one is overdue by this much */
#define RELAY_LATE_MS 1500u /* a follower polls if its leader has not relayed a report that is overdue by this much */
#define REUSE_MS 250u       /* polls within this time get the same report */
#define VIEWS_MS 30000u
#define LINK_BYTES_MAX (1u << 20) /* a link with a longer queue gets no polls and no reports */

enum poll_kind { POLL_REQUEST = 1, POLL_REPORT, POLL_RELAYED };

struct wire_poll {
    uint8_t channel, kind, with_view;
    uint8_t shard; /* for POLL_RELAYED, the shard that made the report */
    uint8_t unused[4];
    /* When the poll was sent, by the poller's clock. A report repeats this time, so that a delayed report does not pass
     * for fresh. In POLL_RELAYED, this is the time elapsed since the poll. */
    uint64_t asked_ms;
};
static_assert(sizeof(struct wire_poll) == 16, "wire format");

struct polled_link {
    uint64_t id;
    uint64_t down_ms; /* when the link went down; 0 while it is up */
};

struct polled {
    uint64_t since; /* the value of shards_since; 0 if there is no such shard */
    uint64_t met_ms, asked_ms;
    uint64_t leaderless_ms; /* since when one of its groups has had no leader; 0: all have one */
    struct polled_link links[REPLICA_SERVERS_MAX];
    unsigned second;                /* index of the member that is polled besides the leader */
    uint64_t reporter, reported_ms; /* the sender of `report`, and when it was polled; 0 if there is none */
    bool is_relayed;                /* this node's leader has relayed a report of this shard */
    struct resp_buffer bytes;
    struct health_report report;
};

struct own_report {
    struct resp_buffer bytes;
    uint64_t until_ms;
};

struct health_poll {
    struct shards_module module;
    struct shards *shards;
    const uv_loop_t *loop;
    health_poll_report_cb *report;
    void *ctx;
    struct own_report own[2]; /* this node's report without the view, and with it */
    uint64_t views_until_ms;
    unsigned n_shards, next;
    struct polled polled[STORE_SHARDS_MAX];
};

static const struct shard *other_shard(const struct health_poll *poll, unsigned number)
{
    return shards_are_on(poll->shards) && number != shards_own(poll->shards) ? shards_get(poll->shards, number) : NULL;
}

static void send_frame(struct health_poll *poll, struct shard_peer to, struct wire_poll head, struct iovec body)
{
    head.channel = SHARD_CHANNEL_HEALTH;
    if (shards_link_bytes(poll->shards, to) < LINK_BYTES_MAX) {
        (void)shards_send(poll->shards, to, (struct iovec[]){{&head, sizeof head}, body}, body.iov_len > 0 ? 2 : 1);
    }
}

/* --- Links and leaders -------------------------------------------------------------------------------------------- */

static uint64_t link_down_ms(const struct polled *p, uint64_t id, uint64_t now_ms)
{
    for (unsigned i = 0; i < REPLICA_SERVERS_MAX; i++) {
        if (p->links[i].id == id && p->links[i].down_ms != 0) {
            return p->links[i].down_ms;
        }
    }
    return now_ms;
}

/* Returns the first group from `at` on in which the shard has no leader, or NULL if there is none. */
static const struct shards *next_leaderless(const struct shards *at, unsigned number)
{
    while (at != NULL && shards_get(at, number)->is_led) {
        at = shards_next(at);
    }
    return at;
}

static void follow_shard(struct health_poll *poll, unsigned number, uint64_t now_ms)
{
    const struct shard *shard = other_shard(poll, number);
    const uint64_t since = shard != NULL ? shards_since(poll->shards, number) : 0;
    struct polled *p = &poll->polled[number];
    struct polled_link links[REPLICA_SERVERS_MAX] = {{0}};

    if (since != p->since) {
        resp_buffer_fini(&p->bytes);
        *p = (struct polled){.since = since, .met_ms = now_ms};
    }
    if (shard == NULL) {
        return;
    }
    poll->n_shards++;
    for (unsigned i = 0; i < shard->n_members; i++) {
        const struct shard_member *m = &shard->members[i];
        links[i] = (struct polled_link){m->id, m->is_linked ? 0 : link_down_ms(p, m->id, now_ms)};
    }
    memcpy(p->links, links, sizeof links);
    if (next_leaderless(poll->shards, number) == NULL) {
        p->leaderless_ms = 0;
    } else if (p->leaderless_ms == 0) {
        p->leaderless_ms = now_ms;
    }
}

/* --- Polling ------------------------------------------------------------------------------------------------------ */

/* Chooses the follower to poll: the same one while it answers, or else the next. Returns 0 if there is none. */
static uint64_t choose_second(struct polled *p, const struct shard *shard, uint64_t leader)
{
    p->second += p->reported_ms != p->asked_ms;
    for (unsigned tries = 0; tries < shard->n_members; tries++, p->second++) {
        const struct shard_member *m = &shard->members[p->second % shard->n_members];
        if (m->is_linked && m->id != leader) {
            return m->id;
        }
    }
    return 0;
}

static void ask(struct health_poll *poll, const struct shard *shard, uint64_t now_ms)
{
    struct polled *p = &poll->polled[shard->number];
    const struct wire_poll head = {
        .kind = POLL_REQUEST, .with_view = now_ms < poll->views_until_ms, .asked_ms = now_ms};
    const uint64_t leader = shard->is_led ? shard->leader : 0;
    const bool leader_answers = leader != 0 && p->reporter == leader && p->reported_ms == p->asked_ms;
    const uint64_t ids[] = {leader, leader_answers ? 0 : choose_second(p, shard, leader)};

    p->asked_ms = now_ms;
    for (unsigned i = 0; i < 2; i++) {
        if (ids[i] != 0) {
            send_frame(poll, (struct shard_peer){shard->number, ids[i]}, head, (struct iovec){0});
        }
    }
}

/* True if this node's leader is expected to relay the next report. The console's views are not relayed. */
static bool awaits_relay(const struct health_poll *poll, unsigned number, uint64_t now_ms)
{
    const struct polled *p = &poll->polled[number];

    return p->is_relayed && p->reported_ms == p->asked_ms && now_ms >= poll->views_until_ms &&
           now_ms - p->reported_ms <= health_poll_round_s(poll) * 1000 + RELAY_LATE_MS &&
           !idle_links_informs_followers(poll->shards);
}

void health_poll_tick(struct health_poll *poll)
{
    const uint64_t now_ms = uv_now(poll->loop);
    const unsigned most = now_ms < poll->views_until_ms ? HEALTH_POLL_VIEWS_PER_S : HEALTH_POLL_SHARDS_PER_S;

    poll->n_shards = 0;
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        follow_shard(poll, number, now_ms);
    }
    for (unsigned i = 0, asked = 0; i < STORE_SHARDS_MAX && asked < most; i++) {
        const struct shard *shard = other_shard(poll, poll->next++ % STORE_SHARDS_MAX);
        if (shard != NULL && !awaits_relay(poll, shard->number, now_ms)) {
            ask(poll, shard, now_ms);
            asked++;
        }
    }
}

void health_poll_want_views(struct health_poll *poll)
{
    poll->views_until_ms = uv_now(poll->loop) + VIEWS_MS;
}

/* Returns false if the report is malformed. */
static bool store_report(struct polled *p, uint64_t reporter, uint64_t asked_ms, struct iovec bytes)
{
    if (bytes.iov_len > HEALTH_REPORT_BYTES_MAX) {
        return false;
    }
    resp_buffer_clear(&p->bytes);
    resp_buffer_append(&p->bytes, bytes.iov_base, bytes.iov_len);
    const bool ok = !p->bytes.failed && health_report_read(&p->report, (struct iovec){p->bytes.data, p->bytes.len});
    p->reporter = reporter;
    p->reported_ms = ok ? asked_ms : 0;
    return ok || p->bytes.failed;
}

static void relay_report(struct health_poll *poll, unsigned number)
{
    const struct shard *own = shards_get(poll->shards, shards_own(poll->shards));
    const struct polled *p = &poll->polled[number];
    const struct wire_poll head = {
        .kind = POLL_RELAYED, .shard = (uint8_t)number, .asked_ms = uv_now(poll->loop) - p->reported_ms};

    for (const struct shard_member *m = own->members; m < own->members + own->n_members; m++) {
        if (m->id != own->leader) {
            send_frame(poll, (struct shard_peer){own->number, m->id}, head,
                       (struct iovec){p->bytes.data, p->bytes.len});
        }
    }
}

static bool take_relayed(struct health_poll *poll, struct shard_peer from, struct wire_poll head, struct iovec bytes)
{
    const struct shard *shard =
        from.shard == shards_own(poll->shards) && head.shard < STORE_SHARDS_MAX ? other_shard(poll, head.shard) : NULL;
    const uint64_t now_ms = uv_now(poll->loop);
    struct polled *p = shard != NULL ? &poll->polled[head.shard] : NULL;

    if (p == NULL || head.asked_ms > now_ms - p->met_ms || now_ms < poll->views_until_ms) {
        return true;
    }
    p->is_relayed = true;
    p->asked_ms = now_ms - head.asked_ms;
    return store_report(p, shard->leader, p->asked_ms, bytes);
}

/* Stores a report unless it is stale. Of two answers to one poll, the leader's wins. Returns false if it is
 * malformed. */
static bool take_report(struct health_poll *poll, struct shard_peer from, uint64_t asked_ms, struct iovec bytes)
{
    const struct shard *shard = other_shard(poll, from.shard);
    struct polled *p = &poll->polled[from.shard];

    if (shard == NULL || asked_ms > p->asked_ms || asked_ms < p->met_ms || asked_ms < p->reported_ms ||
        (asked_ms == p->reported_ms && from.id != shard->leader)) {
        return true;
    }
    const bool is_valid = store_report(p, from.id, asked_ms, bytes);
    if (is_valid && p->reported_ms != 0 && idle_links_informs_followers(poll->shards)) {
        relay_report(poll, from.shard);
    }
    return is_valid;
}

static void find_leaderless(const struct health_poll *poll, unsigned number, struct state_shard *shard)
{
    for (const struct shards *at = next_leaderless(poll->shards, number); at != NULL;
         at = next_leaderless(shards_next(at), number)) {
        unsigned slots = 0;
        for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
            slots += shards_owner(at, slot, NULL) == number;
        }
        if (shard->leaderless_group == NULL || slots > shard->slots) {
            shard->leaderless_group = group_name(shards_group(at));
            shard->slots = slots;
        }
    }
}

uint64_t health_poll_round_s(const struct health_poll *poll)
{
    return (poll->n_shards + HEALTH_POLL_SHARDS_PER_S - 1) / HEALTH_POLL_SHARDS_PER_S;
}

bool health_poll_get(const struct health_poll *poll, unsigned number, struct state_shard *shard)
{
    const struct polled *p = &poll->polled[number];
    const uint64_t now_ms = uv_now(poll->loop);

    *shard = (struct state_shard){.listed = other_shard(poll, number)};
    if (shard->listed == NULL) {
        return false;
    }
    find_leaderless(poll, number, shard);
    if (p->since != shards_since(poll->shards, number)) {
        return true; /* the shard is newer than the last tick */
    }
    const uint64_t age_ms = now_ms - (p->reported_ms != 0 ? p->reported_ms : p->met_ms);
    if (age_ms > health_poll_round_s(poll) * 1000 + LATE_MS) {
        shard->unreported_s = age_ms / 1000;
    }
    if (shard->leaderless_group != NULL && p->leaderless_ms != 0) {
        shard->leaderless_s = (now_ms - p->leaderless_ms) / 1000;
    }
    for (unsigned i = 0; i < shard->listed->n_members; i++) {
        const struct shard_member *m = &shard->listed->members[i];
        shard->places[i] = shards_place(poll->shards, (struct shard_peer){number, m->id});
        shard->silent_s[i] = m->is_linked ? 0 : (now_ms - link_down_ms(p, m->id, now_ms)) / 1000;
        if (m->is_linked && p->reported_ms != 0 && shard->unreported_s == 0) {
            shard->report = &p->report; /* a report counts only while some node of the shard is linked */
        }
    }
    return true;
}

/* --- The module --------------------------------------------------------------------------------------------------- */

static void answer(struct health_poll *poll, struct shard_peer from, struct wire_poll head)
{
    struct own_report *own = &poll->own[head.with_view != 0];

    if (uv_now(poll->loop) >= own->until_ms) {
        own->until_ms = uv_now(poll->loop) + REUSE_MS;
        resp_buffer_clear(&own->bytes);
        poll->report(poll->ctx, &own->bytes, head.with_view != 0);
    }
    head.kind = POLL_REPORT;
    if (!own->bytes.failed && own->bytes.len <= HEALTH_REPORT_BYTES_MAX) {
        send_frame(poll, from, head, (struct iovec){own->bytes.data, own->bytes.len});
    }
}

/* Frames of unknown kinds are ignored, since they come from a later version. */
static bool frame_cb(void *ctx, struct shard_peer from, const uint8_t *frame, size_t len)
{
    struct wire_poll head;

    if (len < sizeof head) {
        return false;
    }
    memcpy(&head, frame, sizeof head);
    if (head.kind == POLL_REQUEST) {
        answer(ctx, from, head);
    }
    const struct iovec body = {(void *)(uintptr_t)(frame + sizeof head), len - sizeof head};
    if (head.kind == POLL_RELAYED) {
        return take_relayed(ctx, from, head, body);
    }
    return head.kind != POLL_REPORT || take_report(ctx, from, head.asked_ms, body);
}

static void free_cb(void *ctx)
{
    struct health_poll *poll = ctx;

    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        resp_buffer_fini(&poll->polled[number].bytes);
    }
    resp_buffer_fini(&poll->own[0].bytes);
    resp_buffer_fini(&poll->own[1].bytes);
    free(poll);
}

struct health_poll *health_poll_attach(struct shards *shards, const uv_loop_t *loop, health_poll_report_cb *report,
                                       void *ctx)
{
    struct health_poll *poll = calloc(1, sizeof *poll);

    if (poll == NULL) {
        return NULL;
    }
    poll->module =
        (struct shards_module){.ctx = poll, .channel = SHARD_CHANNEL_HEALTH, .frame = frame_cb, .free = free_cb};
    poll->shards = shards;
    poll->loop = loop;
    poll->report = report;
    poll->ctx = ctx;
    shards_attach(shards, &poll->module);
    return poll;
}
