#include "cmd/lockstepd/session/shards/relay/source.h"

#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/routing/seal.h"
#include "cmd/lockstepd/node/subscriber_counts.h"
#include "cmd/lockstepd/node/shards/shard_list.h"
#include "cmd/lockstepd/session/messages/notify.h"
#include "cmd/lockstepd/session/messages/subscribe.h"
#include "cmd/lockstepd/session/sessions.h"
#include "consensus/plant.h"
#include "store/settings.h"

/* A stream closes if its node has sent no RELAY_ASK for this long. */
#define IDLE_TICKS (RELAY_SILENT_TICKS + 50u)
#define JOINING_TICKS 300u
/* How long a standby waits for a confirmation, which takes up to a tick plus a round trip between regions. */
#define HOLD_TICKS 5u
/* While the log grows, the replica that a node listens to sends it a mark at this interval. */
#define MARK_TICKS 5u
/* Messages are dropped while the link has more than this to send. The receiver sees the gap. */
#define LINK_BYTES_MAX ((uint64_t)32 * 1024 * 1024)

bool relay_head_read(const uint8_t *frame, size_t len, struct relay_head *head)
{
    if (len < sizeof *head) {
        return false;
    }
    memcpy(head, frame, sizeof *head);
    const size_t body_bytes = len - sizeof *head;
    return head->version == RELAY_VERSION && head->type >= RELAY_SUBSCRIBER_COUNTS && head->type <= RELAY_CONFIRM &&
           head->kind < MESSAGE_KINDS && head->channel_bytes <= body_bytes &&
           (body_bytes == 0 || head->type == RELAY_SUBSCRIBER_COUNTS || head->type == RELAY_MESSAGE) &&
           !relay_is_before(head->last, head->after);
}
/* Ordinals for the messages of each change. Part of the format. */
#define ORDINALS_PER_CHANGE 16u

static_assert(NOTIFY_MESSAGES_MAX <= ORDINALS_PER_CHANGE, "each notification has a position");

/* The position after all messages so far, and before all later ones. */
static struct relay_position now(const struct relay_source *s)
{
    const uint64_t applying = executor_applying(group_executor(shards_group(s->shards)));

    if (applying == 0) {
        return (struct relay_position){replica_applied(group_replica(shards_group(s->shards))) + 1, 0};
    }
    return (struct relay_position){
        applying, applying == s->index ? s->n_changes * ORDINALS_PER_CHANGE + ORDINALS_PER_CHANGE - 1 : 0};
}

/* --- Held frames -------------------------------------------------------------------------------------------------- */

struct held_frame {
    struct list link;
    struct relay_position last;
    uint64_t due_tick;
    size_t len;
    uint8_t bytes[];
};

static void transmit(const struct relay_source *s, const struct relay_stream *stream, const struct iovec *pieces,
                     unsigned n)
{
    if (shards_link_bytes(s->shards, stream->to) < LINK_BYTES_MAX) {
        (void)shards_send(s->shards, stream->to, pieces, n);
    }
}

/* Returns the stream's oldest held frame, or NULL if there is none. */
static struct held_frame *oldest_held(const struct relay_stream *stream)
{
    return list_empty(&stream->held) ? NULL : LIST_OWNER(stream->held.next, struct held_frame, link);
}

static void drop_oldest(struct relay_stream *stream)
{
    struct held_frame *frame = oldest_held(stream);

    assert(frame != NULL);
    assert(stream->held_bytes >= frame->len);
    stream->held_bytes -= frame->len;
    list_remove(&frame->link);
    free(frame);
}

/* Sends the held frames that are due, and further ones until at most `bytes_max` are left. */
static void send_held(const struct relay_source *s, struct relay_stream *stream, size_t bytes_max)
{
    for (struct held_frame *frame; (frame = oldest_held(stream)) != NULL; drop_oldest(stream)) {
        if (stream->held_bytes <= bytes_max && frame->due_tick > s->ticks) {
            break;
        }
        transmit(s, stream, &(struct iovec){frame->bytes, frame->len}, 1);
    }
}

/* Holds a frame back in the stream. Returns false if the frame is too large, or memory runs out. */
static bool hold(const struct relay_source *s, struct relay_stream *stream, const struct iovec pieces[3])
{
    const size_t len = pieces[0].iov_len + pieces[1].iov_len + pieces[2].iov_len;
    struct held_frame *frame = len <= RELAY_HELD_BYTES_MAX ? malloc(sizeof *frame + len) : NULL;

    if (frame == NULL) {
        return false;
    }
    *frame = (struct held_frame){.last = s->newest, .due_tick = s->ticks + HOLD_TICKS};
    for (unsigned i = 0; i < 3; i++) {
        if (pieces[i].iov_len > 0) {
            memcpy(frame->bytes + frame->len, pieces[i].iov_base, pieces[i].iov_len);
            frame->len += pieces[i].iov_len;
        }
    }
    list_push(&stream->held, &frame->link);
    stream->held_bytes += len;
    send_held(s, stream, RELAY_HELD_BYTES_MAX);
    return true;
}

/* Sends or holds the frame of the newest message. A replica that lags may find it confirmed already. */
static void put_frame(const struct relay_source *s, struct relay_stream *stream, const struct iovec pieces[3])
{
    if (relay_is_before(stream->confirmed, s->newest) && !(stream->is_standby && hold(s, stream, pieces))) {
        send_held(s, stream, 0);
        transmit(s, stream, pieces, 3);
    }
}

void relay_source_confirm(struct relay_source *s, struct relay_stream *stream, const struct relay_head *confirm)
{
    stream->confirmed = confirm->last;
    stream->is_standby = confirm->kind == RELAY_STANDBY;
    while (oldest_held(stream) != NULL &&
           (!relay_is_before(stream->confirmed, oldest_held(stream)->last) || PLANT(PLANT_STANDBY_FORGETS))) {
        drop_oldest(stream);
    }
    send_held(s, stream, stream->is_standby ? RELAY_HELD_BYTES_MAX : 0);
}

void relay_source_flush(struct relay_source *s)
{
    for (struct list *l = s->streams.next; l != &s->streams; l = l->next) {
        send_held(s, LIST_OWNER(l, struct relay_stream, link), 0);
    }
}

void relay_stream_init(struct relay_stream *stream, uint64_t counts_id)
{
    *stream = (struct relay_stream){.counts_id = counts_id};
    list_init(&stream->link);
    list_init(&stream->held);
}

void relay_stream_close(struct relay_stream *stream)
{
    while (oldest_held(stream) != NULL) {
        drop_oldest(stream);
    }
    list_remove(&stream->link);
}

/* --- Messages ----------------------------------------------------------------------------------------------------- */

static void match_cb(void *ctx, const struct topic *topic)
{
    const struct relay_source *s = ctx;

    for (const struct list *l = topic->interests.next; l != &topic->interests; l = l->next) {
        struct relay_stream *stream =
            s->find(s->ctx, subscriber_counts_peer_of(s->census, LIST_OWNER(l, struct interest, topic_link)));
        if (stream != NULL) {
            stream->is_matched = true;
        }
    }
}

/* A node whose topics are not known for sure gets every message. */
static void send_message(struct relay_source *s, enum message_kind kind, unsigned place, struct iovec channel,
                         struct iovec text)
{
    struct relay_head head = relay_head_of(RELAY_MESSAGE);
    const struct iovec pieces[] = {{&head, sizeof head}, channel, text};

    s->newest = (struct relay_position){s->index, s->n_changes * ORDINALS_PER_CHANGE + place};
    head.kind = (uint8_t)kind;
    head.channel_bytes = (uint32_t)channel.iov_len;
    head.last = s->newest;
    subscriptions_match(s->sessions->subscriptions, kind, channel, match_cb, s);
    for (struct list *l = s->streams.next; l != &s->streams; l = l->next) {
        struct relay_stream *stream = LIST_OWNER(l, struct relay_stream, link);
        if (stream->is_matched || !stream->has_topics || stream->losses != subscriber_counts_losses(s->census)) {
            head.question = stream->question;
            head.after = stream->after;
            put_frame(s, stream, pieces);
            stream->after = head.last;
            stream->is_matched = false;
        }
    }
}

static void notify_far_cb(void *ctx, unsigned place, struct iovec channel, struct iovec message)
{
    send_message(ctx, MESSAGE_NOTIFICATION, place, channel, message);
}

static void changed_cb(void *ctx, struct group *group, const struct store_change *change)
{
    struct relay_source *s = ctx;
    const uint64_t index = executor_applying(group_executor(group));

    if (group != shards_group(s->shards) || s->has_skipped) {
        return;
    }
    s->n_changes = index == s->index ? s->n_changes + 1 : 1;
    s->index = index;
    if (change->event == STORE_EVENT_REPLACED) {
        s->has_skipped = true;
    } else if (change->event == STORE_EVENT_PUBLISH) {
        send_message(s, MESSAGE_PUBLISHED, 0, change->name, change->message);
    } else if (change->event == STORE_EVENT_SPUBLISH) {
        send_message(s, MESSAGE_OF_SHARD_CHANNEL, 0, change->name, change->message);
    } else if (s->sessions->config->keyspace_events != 0) {
        notify_change(s->sessions->config->keyspace_events, change, notify_far_cb, s);
    }
}

/* --- Streams ------------------------------------------------------------------------------------------------------ */

static void send_mark(const struct relay_source *s, struct relay_stream *stream)
{
    struct relay_head head = relay_head_of(RELAY_MARK);

    assert(!s->has_skipped);
    send_held(s, stream, 0);
    head.kind = s->is_sealed ? RELAY_SEALED : 0;
    head.question = stream->question;
    head.after = stream->after;
    head.last = stream->marked = now(s);
    stream->unmarked_ticks = 0;
    (void)shards_send(s->shards, stream->to, &(struct iovec){&head, sizeof head}, 1);
}

/* True if this shard has yet to join the cluster, and so has had no client. */
static bool is_joining(const struct relay_source *s)
{
    return shards_is_outside(s->shards) && !store_is_sharded(group_store(shards_group(s->shards)));
}

/* Starts observing changes, or resumes after a snapshot. Returns false if it must wait: either an entry is half
 * applied, so that its changes can't be numbered, or the node is replaying its log, and would send old messages. */
static bool listen_if_ready(struct relay_source *s)
{
    struct replica *replica = group_replica(shards_group(s->shards));

    if (s->listens && !s->has_skipped) {
        return true;
    }
    if (executor_applying(group_executor(shards_group(s->shards))) != 0 || replica_is_loading(replica) ||
        replica_fresh_us(replica) == 0) {
        return false;
    }
    if (!s->listens) {
        listen_begin(&s->listening, s->sessions->node);
    }
    s->listens = true;
    s->has_skipped = false;
    s->newest = is_joining(s) ? (struct relay_position){0, 0} : now(s);
    for (struct list *l = s->streams.next; l != &s->streams && !PLANT(PLANT_STANDBY_SKIPS); l = l->next) {
        struct relay_stream *stream = LIST_OWNER(l, struct relay_stream, link);
        stream->after = s->newest;
        send_mark(s, stream);
    }
    return true;
}

/* True if this shard will log no more messages. Being empty is not enough, since its leader may not know of the removal
 * yet. That leader logs the shard's draining row after its last message. */
static bool is_sealed(const struct relay_source *s)
{
    struct group *group = shards_group(s->shards);
    char name[SHARD_SETTING_NAME_BYTES];
    struct store_setting setting;
    struct shard_row row;

    if (!seal_is_on(group_executor(group)) || replica_feature_level(group_replica(group)) < LEVEL_SEALED_SHARDS) {
        return false;
    }
    shard_setting_name(shards_own(s->shards), name);
    return store_setting_find(group_store(s->sessions->first_group), name, &setting) &&
           shard_row_parse(&row, setting.value) && row.shard.is_draining;
}

/* A span of the log covers only the topics known when it began. So a RELAY_ASK with a new number begins a new span. */
void relay_source_ask(struct relay_source *s, struct relay_stream *stream, const struct relay_head *ask)
{
    relay_source_confirm(s, stream, ask);
    if (!listen_if_ready(s)) {
        return;
    }
    if (relay_stream_is_open(stream)) {
        send_mark(s, stream);
    }
    if (!relay_stream_is_open(stream) || stream->question != ask->question) {
        list_move(&s->streams, &stream->link);
        stream->question = ask->question;
        stream->after = s->newest;
        stream->is_matched = false;
        send_mark(s, stream);
    }
    stream->has_topics = subscriber_counts_has_report(s->census, stream->counts_id, ask->counts_frame);
    stream->losses = subscriber_counts_losses(s->census);
    stream->idle_ticks = 0;
}

static void stop_listening(struct relay_source *s)
{
    if (s->listens) {
        listen_end(&s->listening, s->sessions->node);
    }
    s->listens = false;
}

/* True if the stream needs a mark. A sealed shard may be retired before the next RELAY_ASK. In other shards, marks keep
 * the receiver's position recent, so that it has no gap if this node restarts. */
static bool is_mark_due(const struct relay_source *s, const struct relay_stream *stream)
{
    return !s->has_skipped && (s->is_sealed || (!stream->is_standby && stream->unmarked_ticks >= MARK_TICKS &&
                                                relay_is_before(stream->marked, now(s))));
}

/* A new shard observes changes from before its first client, so it can prove to older subscribers that they have missed
 * nothing. */
void relay_source_tick(struct relay_source *s)
{
    s->ticks++;
    s->is_sealed = is_sealed(s);
    if (!list_empty(&s->streams)) {
        (void)listen_if_ready(s);
    }
    for (struct list *l = s->streams.next, *next; l != &s->streams; l = next) {
        struct relay_stream *stream = LIST_OWNER(l, struct relay_stream, link);
        next = l->next;
        stream->unmarked_ticks++;
        send_held(s, stream, RELAY_HELD_BYTES_MAX);
        if (++stream->idle_ticks >= IDLE_TICKS) {
            relay_stream_close(stream);
        } else if (is_mark_due(s, stream)) {
            send_mark(s, stream);
        }
    }
    if (is_joining(s) && listen_if_ready(s)) {
        s->joining_ticks = JOINING_TICKS;
    } else if (s->joining_ticks > 0) {
        s->joining_ticks--;
    } else if (list_empty(&s->streams)) {
        stop_listening(s);
    }
}

/* Positions count changes, so the nodes of all regions must observe the same ones. */
void relay_source_init(struct relay_source *s, struct sessions *sessions, struct shards *shards)
{
    *s = (struct relay_source){.sessions = sessions,
                               .shards = shards,
                               .census = subscriptions_subscriber_counts(sessions->subscriptions),
                               .listening = {.changed = changed_cb, .wants_all = true, .ctx = s}};
    list_init(&s->streams);
}

void relay_source_stop(struct relay_source *s)
{
    while (!list_empty(&s->streams)) {
        relay_stream_close(LIST_OWNER(s->streams.next, struct relay_stream, link));
    }
    stop_listening(s);
}
