#include "cmd/lockstepd/session/shards/relay/relay.h"

#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/node/subscriber_counts.h"
#include "cmd/lockstepd/node/merge/autonomy.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/session/messages/subscribe.h"
#include "cmd/lockstepd/session/sessions.h"
#include "cmd/lockstepd/session/shards/relay/source.h"
#include "cmd/lockstepd/util/wall_clock.h"
#include "consensus/plant.h"

#define PEERS (REPLICA_SERVERS_MAX + 1u) /* the most nodes of one shard */
#define ASK_TICKS 5u                     /* interval of RELAY_ASKs while something is amiss */
/* A new subscription waits STRAGGLER_TICKS for a node if another node of its shard has answered, and SHARD_TICKS if
 * none has. */
#define STRAGGLER_TICKS 5u
#define SHARD_TICKS 30u
/* How long a RELAY_SEALED mark is trusted: the shard's removal may be cancelled. */
#define SEALED_MS 2000u
/* Messages are confirmed with the next tick, or after so many bytes. */
#define CONFIRM_BYTES (RELAY_HELD_BYTES_MAX / 8)

static_assert(STORE_SHARDS_MAX * PEERS + 2 * REPLICA_SERVERS_MAX <= SUBSCRIBERS_PEERS_MAX,
              "the census knows all nodes");

/* A node of another shard. */
struct peer {
    struct relay_stream stream; /* this shard's messages to the node; the entry is free if this has no id */
    bool is_linked;
    uint64_t answered;     /* relay_head.question of the node's last frame */
    bool is_asked;         /* no frame has come since the last RELAY_ASK */
    unsigned silent_ticks; /* ticks since its last frame, up to SHARD_TICKS */
    uint64_t n_first;      /* messages that it has sent before any other node, since the last tick */
};

struct far_shard {
    uint8_t uuid[16];
    struct relay_merge merge;
    uint64_t sealed_until_ms; /* on the clock of uv_now */
    unsigned silent_ticks;    /* for how long all its nodes have been unlinked or silent, up to SHARD_TICKS */
    struct peer *speaker;     /* the node that sends; NULL if there are no standbys, so that all nodes send */
    size_t unconfirmed_bytes; /* the size of the messages received since the last RELAY_CONFIRM */
    struct peer peers[PEERS];
};

struct relay {
    struct sessions *sessions;  /* NULL once the node has stopped */
    struct shards *own;         /* belongs to the group whose messages are relayed */
    struct relay *first, *next; /* the list of relays, one for each group of the node */
    struct shards_module module;
    struct subscriptions_relay hooks;
    struct relay_source source;
    struct far_shard *shards[STORE_SHARDS_MAX]; /* NULL for unused numbers, and for this node's shard */
    uint64_t question;
    uint64_t required; /* ignore frames with an older `question`: they may lack messages for current subscribers */
    bool is_asking;
    unsigned ticks;
    uint64_t slots; /* the last result of store_slots_digest */
};

/* --- The nodes of other shards ------------------------------------------------------------------------------------ */

static struct peer *peer_by_counts_id(const struct relay *r, uint64_t id)
{
    const uint64_t place = id & ~SUBSCRIPTIONS_FAR_PEER;
    struct far_shard *far = place != id ? r->shards[place / PEERS] : NULL;

    return far != NULL ? &far->peers[place % PEERS] : NULL;
}

static void peer_forget(struct relay *r, struct peer *peer)
{
    if (r == r->first) {
        subscriptions_linked(r->sessions->subscriptions, peer->stream.counts_id, false);
    }
    relay_stream_close(&peer->stream);
    peer->stream.to.id = peer->answered = 0;
    peer->is_linked = peer->is_asked = false;
}

static void report_loss(struct relay *r, unsigned number)
{
    node_log(r->sessions->node, 1, "messages of another shard, number %u, may be lost: subscribers are disconnected",
             number);
    subscriptions_close_relayed(r->sessions->subscriptions, "messages of another shard may be lost");
}

/* Forgets a retired shard. Subscribers stay connected only if they have received all its messages. */
static void forget_shard(struct relay *r, unsigned number)
{
    struct far_shard *far = r->shards[number];
    const bool is_complete = (uv_now(r->sessions->loop) < far->sealed_until_ms && relay_merge_is_whole(&far->merge)) ||
                             PLANT(PLANT_RETIRED_UNSEALED);

    for (unsigned i = 0; i < PEERS; i++) {
        peer_forget(r, &far->peers[i]);
    }
    free(far);
    r->shards[number] = NULL;
    if (!is_complete && subscriptions_need_relay(r->sessions->subscriptions, false) && !PLANT(PLANT_RETIRED_DEAF)) {
        report_loss(r, number);
    }
}

/* Returns the entry of another shard, or NULL if it is not listed, is this node's shard, or memory runs out. */
static struct far_shard *far_shard_of(struct relay *r, unsigned number)
{
    const struct shard *shard = shards_get(r->own, number);
    struct far_shard *far = r->shards[number];

    if (far != NULL && (shard == NULL || memcmp(far->uuid, shard->uuid, sizeof far->uuid) != 0)) {
        forget_shard(r, number);
        far = NULL;
    }
    if (far != NULL || shard == NULL || memcmp(shard->uuid, shards_uuid(r->own), sizeof shard->uuid) == 0) {
        return far;
    }
    far = r->shards[number] = calloc(1, sizeof *far);
    if (far == NULL) {
        return NULL;
    }
    memcpy(far->uuid, shard->uuid, sizeof far->uuid);
    for (unsigned i = 0; i < PEERS; i++) {
        relay_stream_init(&far->peers[i].stream, SUBSCRIPTIONS_FAR_PEER | (number * PEERS + i));
    }
    return far;
}

/* Returns the entry of a node, which is added if necessary, or NULL if that fails. */
static struct peer *peer_of(struct relay *r, struct shard_peer who)
{
    struct far_shard *far = r->sessions != NULL ? far_shard_of(r, who.shard) : NULL;
    struct peer *unused = NULL;

    for (unsigned i = 0; far != NULL && i < PEERS; i++) {
        struct peer *peer = &far->peers[i];
        if (peer->stream.to.id == who.id) {
            return peer;
        }
        const bool is_idle = !peer->is_linked && !relay_stream_is_open(&peer->stream);
        unused = is_idle && (unused == NULL || peer->stream.to.id == 0) ? peer : unused;
    }
    if (unused != NULL) {
        peer_forget(r, unused);
        unused->stream.to = who;
    }
    return unused;
}

static bool is_member(const struct shard *shard, uint64_t id)
{
    bool found = false;

    for (unsigned i = 0; i < shard->n_members && !found; i++) {
        found = shard->members[i].id == id;
    }
    return found;
}

/* After a change of the directory, another shard or group may log the next message of a key or a client. It must not
 * overtake those that standbys hold. */
static void changed_cb(void *ctx)
{
    struct relay *r = ctx;

    relay_source_flush(&r->source);
    for (unsigned number = 0; r->sessions != NULL && number < STORE_SHARDS_MAX; number++) {
        struct far_shard *far = far_shard_of(r, number);
        for (unsigned i = 0; far != NULL && i < PEERS; i++) {
            struct peer *peer = &far->peers[i];
            if (peer->is_linked && !is_member(shards_get(r->own, number), peer->stream.to.id)) {
                peer_forget(r, peer);
            }
        }
    }
    if (r->sessions != NULL && r == r->first && r->slots != store_slots_digest(group_store(r->sessions->first_group))) {
        r->slots = store_slots_digest(group_store(r->sessions->first_group));
        subscriptions_follow_slots(r->sessions->subscriptions);
    }
}

/* --- Speakers and standbys ---------------------------------------------------------------------------------------- */

static bool has_standbys(const struct relay *r, unsigned number)
{
    const struct shard *shard = shards_get(r->own, number);

    return shard != NULL && shard->level >= LEVEL_RELAY_STANDBY;
}

/* The head of a frame that gives a node its role, and this node's position. */
static struct relay_head head_for(const struct relay *r, const struct peer *peer, enum relay_type type)
{
    const struct far_shard *far = r->shards[peer->stream.to.shard];
    struct relay_head head = relay_head_of(type);

    head.kind = far->speaker != NULL && far->speaker != peer ? RELAY_STANDBY : 0;
    head.question = r->question;
    head.last = far->merge.covered;
    return head;
}

/* Sends RELAY_CONFIRM to all linked nodes of a shard except `skipped`, which may be NULL. */
static void confirm(struct relay *r, struct far_shard *far, const struct peer *skipped)
{
    for (struct peer *peer = far->peers; peer < far->peers + PEERS; peer++) {
        if (peer->is_linked && peer != skipped) {
            struct relay_head head = head_for(r, peer, RELAY_CONFIRM);
            (void)shards_send(r->own, peer->stream.to, &(struct iovec){&head, sizeof head}, 1);
        }
    }
    far->unconfirmed_bytes = 0;
}

/* Ranks a node as speaker, or returns 0 if it does not answer. The best node is the one that delivers first. Among
 * equals, the current speaker is preferred, and then the leader, which learns of a commit first. */
static uint64_t speaker_rank(const struct relay *r, const struct far_shard *far, const struct peer *peer)
{
    if (!peer->is_linked || peer->answered < r->required || peer->silent_ticks >= STRAGGLER_TICKS) {
        return 0;
    }
    const bool leads = shards_get(r->own, peer->stream.to.shard)->leader == peer->stream.to.id;
    return 4 * peer->n_first + (peer == far->speaker ? 3u : leads ? 2u : 1u);
}

/* Chooses the shard's speaker, and notifies its nodes. Any choice is safe, and so is the loss of these frames, since a
 * standby sends what it holds by itself. */
static void choose_speaker(struct relay *r, unsigned number)
{
    struct far_shard *far = r->shards[number];
    const bool may_choose = r->is_asking && has_standbys(r, number);
    struct peer *best = NULL;
    uint64_t best_rank = 0;

    for (struct peer *peer = far->peers; peer < far->peers + PEERS; peer++) {
        const uint64_t rank = may_choose ? speaker_rank(r, far, peer) : 0;
        best = rank > best_rank ? peer : best;
        best_rank = rank > best_rank ? rank : best_rank;
        peer->n_first = 0;
    }
    const bool is_new = best != far->speaker;
    far->speaker = best;
    if (may_choose && (is_new || (best != NULL && far->unconfirmed_bytes > 0))) {
        confirm(r, far, is_new ? NULL : best);
    }
}

/* --- Asking ------------------------------------------------------------------------------------------------------- */

static void ask_peer(struct relay *r, struct peer *peer, uint64_t counts_frame)
{
    struct relay_head head = head_for(r, peer, r->is_asking ? RELAY_ASK : RELAY_STOP);

    head.counts_frame = counts_frame;
    (void)shards_send(r->own, peer->stream.to, &(struct iovec){&head, sizeof head}, 1);
    peer->silent_ticks = peer->is_asked ? peer->silent_ticks : 0;
    peer->is_asked = r->is_asking;
}

/* The interval of RELAY_ASKs to a node, in ticks. Below LEVEL_RELAY_STANDBY, a node sends marks only when asked. */
static unsigned ask_ticks(const struct relay *r, const struct far_shard *far, const struct peer *peer)
{
    if (peer->answered != r->question && peer->silent_ticks < SHARD_TICKS) {
        return 1;
    }
    const bool is_well = far->speaker != NULL && !peer->is_asked && relay_merge_is_whole(&far->merge) &&
                         far->merge.ticks <= RELAY_RENEW_TICKS;
    return is_well ? RELAY_RENEW_TICKS : ASK_TICKS;
}

/* Sends RELAY_ASK to all linked nodes, or only to those for which it is due. */
static void ask_peers(struct relay *r, bool all)
{
    const uint64_t counts_frame =
        subscriber_counts_reported(subscriptions_subscriber_counts(r->sessions->subscriptions));

    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        for (unsigned i = 0; r->shards[number] != NULL && i < PEERS; i++) {
            struct peer *peer = &r->shards[number]->peers[i];
            if (peer->is_linked && (all || r->ticks % ask_ticks(r, r->shards[number], peer) == 0)) {
                ask_peer(r, peer, counts_frame);
            }
        }
    }
}

/* Numbers a new RELAY_ASK. All groups use the same numbers. */
static uint64_t ask_cb(void *ctx)
{
    const uint64_t question = ((struct relay *)ctx)->question + 1;

    for (struct relay *r = ctx; r != NULL; r = r->next) {
        r->question = question;
        r->is_asking = true;
        ask_peers(r, true);
    }
    return question;
}

static bool has_answered(const struct far_shard *far, uint64_t question)
{
    unsigned shortest = SHARD_TICKS; /* the shortest silence among nodes that have not answered */
    bool any = false, is_linked = false;

    for (const struct peer *peer = far->peers; peer < far->peers + PEERS; peer++) {
        any = any || peer->answered >= question;
        is_linked = is_linked || peer->is_linked;
        if (peer->is_linked && peer->answered < question && peer->silent_ticks < shortest) {
            shortest = peer->silent_ticks;
        }
    }
    return any ? shortest >= STRAGGLER_TICKS : (is_linked ? shortest : far->silent_ticks) >= SHARD_TICKS;
}

static bool is_answered_cb(void *ctx, uint64_t question)
{
    bool all = true;

    for (const struct relay *r = ctx; r != NULL; r = r->next) {
        if (autonomy_skips(r->sessions->node, shards_group(r->own))) {
            continue; /* after a restart, no replica in this region can answer */
        }
        for (unsigned number = 0; number < STORE_SHARDS_MAX && all; number++) {
            all = r->shards[number] == NULL || has_answered(r->shards[number], question);
        }
    }
    return all;
}

static void rely_cb(void *ctx, uint64_t question)
{
    for (struct relay *r = ctx; r != NULL; r = r->next) {
        r->required = question > r->required ? question : r->required;
    }
}

static void linked_cb(void *ctx, struct shard_peer who, bool connected)
{
    struct relay *r = ctx;
    struct peer *peer = peer_of(r, who);

    if (peer == NULL) {
        return;
    }
    peer->is_linked = connected;
    peer->is_asked = false;
    peer->silent_ticks = 0;
    if (r == r->first) {
        subscriptions_linked(r->sessions->subscriptions, peer->stream.counts_id, connected);
    }
    if (peer == r->shards[who.shard]->speaker) {
        choose_speaker(r, who.shard);
    }
    if (connected && r->is_asking) {
        ask_peer(r, peer, subscriber_counts_reported(subscriptions_subscriber_counts(r->sessions->subscriptions)));
    }
}

/* --- Frames ------------------------------------------------------------------------------------------------------- */

static bool send_counts_cb(void *ctx, uint64_t id, struct iovec frame)
{
    const struct relay *r = ctx;
    const struct peer *peer = peer_by_counts_id(r, id);
    struct relay_head head = relay_head_of(RELAY_SUBSCRIBER_COUNTS);
    const struct iovec pieces[] = {{&head, sizeof head}, frame};

    return peer != NULL && shards_send(r->own, peer->stream.to, pieces, 2);
}

/* Skips keyspace notifications of another region's merge group: they recur when this region merges the change. */
static bool is_for_subscribers(const struct relay *r, const struct relay_head *head)
{
    return head->type == RELAY_MESSAGE &&
           (head->kind != MESSAGE_NOTIFICATION || !merge_group_is_foreign(r->sessions->node, shards_group(r->own)));
}

/* Handles a RELAY_MARK or a RELAY_MESSAGE. */
static void take_span(struct relay *r, struct peer *peer, const struct relay_head *head, const uint8_t *body,
                      size_t len)
{
    struct subscriptions *subscriptions = r->sessions->subscriptions;
    struct far_shard *far = r->shards[peer->stream.to.shard];
    struct relay_merge *merge = &far->merge;

    if (head->question > r->question || head->question < r->required) {
        return;
    }
    peer->answered = head->question;
    if (head->question == r->question) {
        peer->is_asked = false;
    }
    peer->silent_ticks = 0;
    if (head->type == RELAY_MARK && head->kind == RELAY_SEALED) {
        far->sealed_until_ms = uv_now(r->sessions->loop) + SEALED_MS;
    }
    const bool has_subscribers = subscriptions_need_relay(subscriptions, false);
    const bool is_first = has_subscribers && relay_merge_take(merge, head->after, head->last);
    if (!has_subscribers) {
        relay_merge_skip(merge, head->last);
    }
    if (head->type == RELAY_MESSAGE) {
        peer->n_first += is_first;
        far->unconfirmed_bytes += sizeof *head + len;
    }
    if (far->speaker != NULL && far->unconfirmed_bytes >= CONFIRM_BYTES) {
        confirm(r, far, far->speaker);
    }
    if (is_first && is_for_subscribers(r, head)) {
        char *at = (char *)(uintptr_t)body;
        subscriptions_relayed(subscriptions, (enum message_kind)head->kind, (struct iovec){at, head->channel_bytes},
                              (struct iovec){at + head->channel_bytes, len - head->channel_bytes});
    }
}

static bool frame_cb(void *ctx, struct shard_peer from, const uint8_t *frame, size_t len)
{
    struct relay *r = ctx;
    struct relay_head head;

    if (!relay_head_read(frame, len, &head)) {
        return false;
    }
    frame += sizeof head;
    len -= sizeof head;
    struct peer *peer = peer_of(r, from);
    const struct peer *counted = peer_of(r->first, from);
    if (peer == NULL || counted == NULL) {
        return true;
    }
    peer->stream.counts_id = counted->stream.counts_id;
    if (head.type == RELAY_SUBSCRIBER_COUNTS) {
        return subscriptions_receive(r->sessions->subscriptions, peer->stream.counts_id, frame, len);
    }
    if (head.type == RELAY_ASK) {
        relay_source_ask(&r->source, &peer->stream, &head);
    } else if (head.type == RELAY_CONFIRM) {
        relay_source_confirm(&r->source, &peer->stream, &head);
    } else if (head.type == RELAY_STOP) {
        relay_stream_close(&peer->stream);
    } else {
        take_span(r, peer, &head, frame, len);
    }
    return true;
}

/* --- Time --------------------------------------------------------------------------------------------------------- */

/* While a region is partitioned, its replicas may never reach the last position that the group's leader has named. That
 * silence loses no message, and a gap still shows when the partition heals. */
static bool is_dormant(const struct relay *r, const struct far_shard *far)
{
    return relay_merge_is_whole(&far->merge) && autonomy_skips(r->sessions->node, shards_group(r->own));
}

static void tick_shard(struct relay *r, unsigned number)
{
    struct subscriptions *subscriptions = r->sessions->subscriptions;
    struct far_shard *far = r->shards[number];

    far->silent_ticks += far->silent_ticks < SHARD_TICKS;
    for (struct peer *peer = far->peers; peer < far->peers + PEERS; peer++) {
        peer->silent_ticks += peer->is_asked && peer->silent_ticks < SHARD_TICKS;
        const unsigned waited = peer->is_asked ? peer->silent_ticks : 0;
        far->silent_ticks = peer->is_linked && waited < far->silent_ticks ? waited : far->silent_ticks;
    }
    if (!r->is_asking) {
        far->merge = (struct relay_merge){.ticks = 0};
    } else if (subscriptions_need_relay(subscriptions, false) && !is_dormant(r, far) && relay_merge_tick(&far->merge)) {
        report_loss(r, number);
    }
    choose_speaker(r, number);
}

static void tick_cb(void *ctx)
{
    struct relay *r = ctx;
    bool any = false;

    if (r->sessions == NULL) {
        return;
    }
    const bool was_asking = r->is_asking;
    r->is_asking = subscriptions_need_relay(r->sessions->subscriptions, true);
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        if (far_shard_of(r, number) != NULL) {
            tick_shard(r, number);
            any = true;
        }
    }
    if (any && (r->is_asking || was_asking)) {
        r->ticks++;
        ask_peers(r, r->is_asking != was_asking);
    }
    relay_source_tick(&r->source);
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static struct relay_stream *find_cb(void *ctx, uint64_t counts_id)
{
    const struct relay *r = ctx;
    const struct peer *counted = peer_by_counts_id(r->first, counts_id);
    struct far_shard *far = counted != NULL ? r->shards[counted->stream.to.shard] : NULL;

    for (unsigned i = 0; far != NULL && i < PEERS; i++) {
        if (far->peers[i].stream.to.id == counted->stream.to.id) {
            return &far->peers[i].stream;
        }
    }
    return NULL;
}

static void stop_cb(void *ctx)
{
    struct relay *r = ctx;

    relay_source_stop(&r->source);
    subscriptions_set_relay(r->sessions->subscriptions, NULL);
    r->sessions = NULL;
}

static void free_cb(void *ctx)
{
    struct relay *r = ctx;

    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        free(r->shards[number]);
    }
    free(r);
}

/* Creates the relay for one group. Returns NULL if memory runs out. */
static struct relay *attach(struct sessions *sessions, struct shards *shards, uint64_t question)
{
    struct relay *r = malloc(sizeof *r);

    if (r == NULL) {
        return NULL;
    }
    *r = (struct relay){
        .sessions = sessions,
        .own = shards,
        .first = r,
        .module = {.ctx = r,
                   .channel = SHARD_CHANNEL_RELAY,
                   .frame = frame_cb,
                   .linked = linked_cb,
                   .changed = changed_cb,
                   .tick = tick_cb,
                   .stop = stop_cb,
                   .free = free_cb},
        .hooks = {.send = send_counts_cb, .ask = ask_cb, .is_answered = is_answered_cb, .rely = rely_cb, .ctx = r},
        .question = question,
        .required = question};
    relay_source_init(&r->source, sessions, shards);
    r->source.find = find_cb;
    r->source.ctx = r;
    shards_attach(shards, &r->module);
    return r;
}

bool relay_attach(struct sessions *sessions)
{
    /* Streams that an earlier process has asked for must not count, so RELAY_ASKs are numbered from the clock. */
    const uint64_t question = wall_clock_us();
    struct relay *first = attach(sessions, sessions->shards, question), *last = first;

    for (struct shards *at = shards_next(sessions->shards); at != NULL && last != NULL; at = shards_next(at)) {
        last->next = attach(sessions, at, question);
        last = last->next;
        if (last != NULL) {
            last->first = first;
        }
    }
    if (last != NULL) {
        subscriptions_set_relay(sessions->subscriptions, &first->hooks);
    }
    return last != NULL;
}
