#include "cmd/lockstepd/session/messages/subscribe.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/subscriber_counts.h"
#include "cmd/lockstepd/node/merge/autonomy.h"
#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/messages/missed_changes.h"
#include "cmd/lockstepd/session/messages/listen.h"
#include "cmd/lockstepd/session/messages/notify.h"
#include "cmd/lockstepd/session/messages/push.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/submit.h"
#include "cmd/lockstepd/session/shards/redirect.h"
#include "cmd/lockstepd/session/waiting/rerun.h"
#include "consensus/plant.h"
#include "store/glob.h"

/* Matching a channel against a pattern takes about as many steps as both have bytes; only pathological patterns need
 * many more. Extra steps are limited per pattern, and for all patterns per message: a pattern that exceeds them does
 * not match. Otherwise one message could stall all nodes. */
#define GLOB_STEPS_PER_BYTE 4u
#define GLOB_MORE_STEPS ((size_t)64 * 1024)
#define GLOB_MORE_STEPS_OF_ALL ((size_t)1024 * 1024)
#define GLOB_STEPS_AT_ONCE 1024u
/* The longest that SUBSCRIBE waits for the node to catch up after a start. */
#define CATCH_UP_MS_MAX 5000u
/* The longest that PUBSUB waits for the subscriber counts of other nodes. */
#define COUNTS_MS_MAX 1000u

static_assert(SUBSCRIPTION_KINDS == TOPIC_KINDS, "a kind of topic for each kind of subscription");

struct subscriptions {
    struct sessions *sessions;
    struct listening listening;
    struct interests here; /* the interests in session->subscriptions of all this node's sessions */
    struct subscriber_counts *census;
    struct deferred_call step;               /* deferred work of `census` */
    bool lacks_groups;                       /* when the last client subscribed, some groups had not caught up */
    const struct subscriptions_relay *relay; /* NULL if there is no relay */
    size_t n_relayed;                        /* subscriptions that get messages of other shards */
    struct list announcements;               /* commands that wait to make such subscriptions */
};

/* --- The counts of the whole cluster ------------------------------------------------------------------------------ */

static bool send_cb(void *ctx, uint64_t peer, struct iovec frame)
{
    struct sessions *owner = ctx;
    const struct subscriptions_relay *relay = owner->subscriptions->relay;

    if ((peer & SUBSCRIPTIONS_FAR_PEER) != 0) {
        return relay != NULL && relay->send(relay->ctx, peer, frame);
    }
    return !uv_is_closing((uv_handle_t *)&owner->cron) &&
           node_send_optional(owner->node, owner->first_group, peer, frame);
}

/* Reports changed subscriber counts. A node sends frames before replies, so other nodes learn of a subscription before
 * its client gets the reply. */
static void report(struct subscriptions *all)
{
    if (subscriber_counts_work(all->census)) {
        deferred_schedule(&all->sessions->steps, &all->step);
    }
}

static void step_cb(struct deferred_call *step)
{
    report(LIST_OWNER(step, struct subscriptions, step));
}

bool subscriptions_receive(struct subscriptions *all, uint64_t peer, const void *frame, size_t len)
{
    const bool is_valid = subscriber_counts_receive(all->census, peer, frame, len);

    report(all);
    return is_valid;
}

void subscriptions_linked(struct subscriptions *all, uint64_t peer, bool connected)
{
    subscriber_counts_linked(all->census, peer, connected);
    deferred_schedule(&all->sessions->steps, &all->step);
}

void subscriptions_tick(struct subscriptions *all)
{
    subscriber_counts_tick(all->census);
    report(all);
}

/* --- Messages ----------------------------------------------------------------------------------------------------- */

/* True if `name` matches the pattern. `*more` is the number of extra steps that are left for all patterns together. */
static bool fits(const struct topic *pattern, struct iovec name, size_t *more)
{
    const size_t least = *more > GLOB_MORE_STEPS ? *more - GLOB_MORE_STEPS : 0;
    const size_t at_once = GLOB_STEPS_AT_ONCE + pattern->len; /* a single [...] may span the whole pattern */
    struct glob glob;

    glob_begin(&glob, topic_name(pattern), name);
    enum glob_result result = glob_continue(&glob, GLOB_STEPS_PER_BYTE * (pattern->len + name.iov_len + 1));
    while (result == GLOB_MORE && *more > least) {
        *more -= *more < at_once ? *more : at_once;
        result = glob_continue(&glob, at_once);
    }
    return result == GLOB_YES;
}

/* Visit the topics whose subscribers get a message to this channel. */
static void each_topic(const struct interests *all, enum subscription_kind kind, struct iovec channel,
                       void (*visit)(void *ctx, const struct topic *topic), void *ctx)
{
    const struct list *patterns = &all->of_kind[SUBSCRIBE_PATTERN];
    const struct topic *exact = topic_find(all, kind, channel);
    size_t more = GLOB_MORE_STEPS_OF_ALL;

    if (exact != NULL) {
        visit(ctx, exact);
    }
    for (const struct list *l = patterns->next; kind == SUBSCRIBE_CHANNEL && l != patterns; l = l->next) {
        if (fits(LIST_OWNER(l, struct topic, link), channel, &more)) {
            visit(ctx, LIST_OWNER(l, struct topic, link));
        }
    }
}

struct message {
    struct iovec channel, text;
    struct shared *body; /* channel and text, shared by all subscribers; NULL until it is rendered */
    bool skips_routed;   /* the message is from another shard, and cluster clients get it only there */
};

static void deliver_cb(void *ctx, const struct topic *topic)
{
    static const char *const words[] = {"message", "pmessage", "smessage"};
    const bool is_pattern = topic->kind == SUBSCRIBE_PATTERN;
    const struct push_head head = {3 + is_pattern, words[topic->kind],
                                   is_pattern ? topic_name(topic) : (struct iovec){0}};
    struct message *m = ctx;

    if (m->body == NULL) {
        struct resp_buffer *body = push_body(&m->body);
        resp_write_bulk(body, m->channel.iov_base, m->channel.iov_len);
        resp_write_bulk(body, m->text.iov_base, m->text.iov_len);
    }
    for (const struct list *l = topic->interests.next; l != &topic->interests; l = l->next) {
        const struct list *party = LIST_OWNER(l, struct interest, topic_link)->party;
        struct session *s = LIST_OWNER(party, struct session, subscriptions);
        if ((!m->skips_routed || !s->is_routed) &&
            (s->login.user->allows_all || acl_check_message(s->login.user, m->channel))) {
            push_send(s, &head, m->body);
        }
    }
}

static void deliver(const struct subscriptions *all, enum subscription_kind kind, struct message m)
{
    each_topic(&all->here, kind, m.channel, deliver_cb, &m);
    shared_release(m.body);
}

void subscriptions_publish(struct subscriptions *all, struct iovec channel, struct iovec message)
{
    deliver(all, SUBSCRIBE_CHANNEL, (struct message){.channel = channel, .text = message});
}

static void notify_here_cb(void *all, unsigned place, struct iovec channel, struct iovec message)
{
    (void)place;
    subscriptions_publish(all, channel, message);
}

static void count_cb(void *n, const struct topic *topic)
{
    *(uint64_t *)n += subscriber_counts_of(topic);
}

unsigned subscriptions_receivers(const struct subscriptions *all, const struct iovec *argv)
{
    uint64_t n = 0;

    each_topic(subscriber_counts_topics(all->census), arg_is(argv[0], "spublish") ? SUBSCRIBE_SHARD : SUBSCRIBE_CHANNEL,
               argv[1], count_cb, &n);
    return (unsigned)n;
}

/* True if the group has caught up since the start, when a node replays its log and then applies what it has missed. A
 * client that subscribed meanwhile would get old messages. */
static bool has_caught_up(struct group *group)
{
    struct replica *replica = group_replica(group);

    return group_is_retired(group) || (!replica_is_loading(replica) && replica_fresh_us(replica) != 0);
}

/* A snapshot has replaced entries that this node never applied, and their messages are lost. Subscribers find out as
 * they do in Redis: their connections close. Invalidation messages need no such help, since tracking sends one for all
 * keys. */
static void close_subscribers(const struct subscriptions *all, bool only_relayed, const char *why)
{
    const struct iovec spared = {TRACKING_CHANNEL, sizeof TRACKING_CHANNEL - 1};

    for (struct session *s = sessions_first(all->sessions); s != NULL; s = sessions_next(s)) {
        const unsigned *n = s->n_subscriptions;
        const unsigned n_spared = interest_find(&all->here, &s->subscriptions, SUBSCRIBE_CHANNEL, spared) != NULL;
        const unsigned n_shard = only_relayed && s->is_routed ? 0 : n[SUBSCRIBE_SHARD];
        if (n[SUBSCRIBE_CHANNEL] + n[SUBSCRIBE_PATTERN] + n_shard > n_spared) {
            conn_close(s->conn, why);
        }
    }
}

static void changed_cb(void *ctx, struct group *group, const struct store_change *change)
{
    struct subscriptions *all = ctx;

    if (all->lacks_groups && !has_caught_up(group)) {
        return; /* an old message */
    }
    if (change->event == STORE_EVENT_PUBLISH) {
        subscriptions_publish(all, change->name, change->message);
    } else if (change->event == STORE_EVENT_SPUBLISH) {
        deliver(all, SUBSCRIBE_SHARD, (struct message){.channel = change->name, .text = change->message});
    } else if (change->event == STORE_EVENT_REPLACED && !PLANT(PLANT_SUBSCRIBER_SKIPS)) {
        close_subscribers(all, false, "this node has skipped messages: it has installed a snapshot");
    } else if (all->sessions->config->keyspace_events != 0) {
        notify_change(all->sessions->config->keyspace_events, change, notify_here_cb, all);
    }
}

/* --- Subscribing -------------------------------------------------------------------------------------------------- */

/* Whether the command is about channels, patterns or shard channels. */
static enum subscription_kind kind_of(const struct call *call)
{
    static const struct {
        const char *command;
        enum subscription_kind kind;
    } kinds[] = {
        {"psubscribe", SUBSCRIBE_PATTERN},         {"punsubscribe", SUBSCRIBE_PATTERN},
        {"ssubscribe", SUBSCRIBE_SHARD},           {"sunsubscribe", SUBSCRIBE_SHARD},
        {"pubsub|shardchannels", SUBSCRIBE_SHARD}, {"pubsub|shardnumsub", SUBSCRIBE_SHARD},
    };

    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (strcmp(call->command->name, kinds[i].command) == 0) {
            return kinds[i].kind;
        }
    }
    return SUBSCRIBE_CHANNEL;
}

/* True if this subscription gets messages of other shards. */
static bool is_relayed(const struct session *s, enum subscription_kind kind, struct iovec name)
{
    return kind == SUBSCRIBE_SHARD ? !s->is_routed
                                   : kind == SUBSCRIBE_PATTERN || !arg_equal(name, arg_of(TRACKING_CHANNEL));
}

/* Adds a subscription to the session. Returns false if memory runs out. */
static bool enter(struct session *s, enum subscription_kind kind, struct iovec name)
{
    struct subscriptions *all = s->owner->subscriptions;
    struct interest *sub = interest_add(&all->here, &s->subscriptions, kind, name);

    if (sub == NULL || sub->value != 0) {
        return sub != NULL;
    }
    if (!subscriber_counts_add(all->census, kind, name)) {
        interest_remove(&all->here, sub);
        return false;
    }
    sub->value = 1;
    s->subscription_bytes += 2 * interest_bytes(sub); /* stored in `here` and in `census` */
    s->n_subscriptions[kind]++;
    all->n_relayed += is_relayed(s, kind, name);
    listen_begin(&all->listening, all->sessions->node);
    return true;
}

/* Updates the counts for a subscription that ends. The caller removes the interest. */
static void leave(struct session *s, const struct interest *sub)
{
    struct subscriptions *all = s->owner->subscriptions;

    subscriber_counts_remove(all->census, sub->topic->kind, topic_name(sub->topic));
    s->subscription_bytes -= 2 * interest_bytes(sub);
    s->n_subscriptions[sub->topic->kind]--;
    all->n_relayed -= is_relayed(s, sub->topic->kind, topic_name(sub->topic));
    listen_end(&all->listening, all->sessions->node);
}

/* Replies with the client's number of channels and patterns; shard channels are counted separately. Like a message,
 * this is sent even after CLIENT REPLY OFF and SKIP. */
static void reply_subscription(const struct call *call, enum subscription_kind kind, const struct iovec *name)
{
    struct session *s = call->session;
    const unsigned *n = s->n_subscriptions;
    const bool is_push = call->out == &s->owner->scratch && !call->in_exec;
    const struct reply_position place = replies_reserve(s);
    struct resp_buffer *out = is_push ? place.out : call->out;

    resp_write_push(out, call->proto, 3);
    resp_write_text(out, call->command->name);
    if (name != NULL) {
        resp_write_bulk(out, name->iov_base, name->iov_len);
    } else {
        resp_write_null(out, call->proto);
    }
    resp_write_integer(out, kind == SUBSCRIBE_SHARD ? n[kind] : n[SUBSCRIBE_CHANNEL] + n[SUBSCRIBE_PATTERN]);
    if (is_push) {
        replies_written(s, &place);
    }
}

static bool all_have_caught_up(struct sessions *owner, uint64_t since_us)
{
    bool all = true;

    (void)since_us;
    for (unsigned i = 0; i < node_groups(owner->node) && all; i++) {
        all = has_caught_up(node_group(owner->node, i)) || autonomy_skips(owner->node, node_group(owner->node, i));
    }
    return all;
}

/* True if the client may subscribe now. Otherwise the command runs again later, or has got an error reply. A group
 * without a leader does not stop clients from subscribing to the others. */
static bool may_subscribe(struct call *call)
{
    static const struct rerun_condition again = {.is_ready = all_have_caught_up, .ms_max = CATCH_UP_MS_MAX};
    struct sessions *owner = call->session->owner;
    const unsigned behind = node_groups(owner->node) - node_count_groups(owner->node, has_caught_up);
    const char *error;

    if (missed_changes_are_permanent(owner)) {
        call_error(call, ERROR_REMOVED);
    } else if (!all_have_caught_up(owner, 0) && rerun_later(call, &again)) {
        return false;
    } else if (behind == node_groups(owner->node)) {
        call_error(call, ERROR_LOADING);
    } else if (call->is_last_try &&
               (error = permissions_check_deferred(call->session, call->argv, call->argc)) != NULL) {
        call_error(call, "%s", error);
    } else {
        owner->subscriptions->lacks_groups = behind > 0;
        return true;
    }
    return false;
}

/* True if this shard owns the slot, or is about to. */
static bool is_here(const struct store *store, unsigned slot)
{
    const enum store_slot_state state = store_slot_state(store, slot);

    return state != STORE_SLOT_AWAY && state != STORE_SLOT_ARRIVING;
}

/* A subscribe command that waits until the other shards know its topics, which count as subscribed meanwhile. */
struct announcement {
    struct wait wait; /* must be the first member */
    enum subscription_kind kind;
    struct list link;   /* in subscriptions.announcements */
    unsigned n_counted; /* how many of its topics count as subscribed */
    uint64_t question;
};

static bool announced_cb(struct wait *wait, bool late)
{
    const struct announcement *a = (struct announcement *)wait;
    struct sessions *owner = wait->session->owner;
    const struct subscriptions_relay *relay = owner->subscriptions->relay;

    if (relay == NULL) {
        struct call call = wait_call(wait);
        call_error(&call, ERROR_STOPPING);
        return true;
    }
    if (!late && !(all_have_caught_up(owner, 0) && relay->is_answered(relay->ctx, a->question))) {
        return false;
    }
    relay->rely(relay->ctx, a->question);
    wait_run_again(wait);
    return true;
}

static void withdraw_cb(struct wait *wait)
{
    struct announcement *a = (struct announcement *)wait;
    struct subscriptions *all = wait->session->owner->subscriptions;

    for (unsigned i = 0; i < a->n_counted; i++) {
        subscriber_counts_remove(all->census, a->kind, wait->argv[1 + i]);
    }
    list_remove(&a->link);
    report(all);
    wait_free(wait);
}

/* True if other shards must be told of one of the command's topics. They already know a topic that has a subscriber
 * here, except for a shard channel, whose subscriber may get no relayed messages. */
static bool is_new_to_shards(const struct call *call, enum subscription_kind kind)
{
    const struct session *s = call->session;
    const struct interests *here = &s->owner->subscriptions->here;
    bool is_new = false;

    for (unsigned i = 1; i < call->argc && !is_new; i++) {
        is_new = is_relayed(s, kind, call->argv[i]) &&
                 (kind == SUBSCRIBE_SHARD ? interest_find(here, &s->subscriptions, kind, call->argv[i]) == NULL
                                          : topic_find(here, kind, call->argv[i]) == NULL);
    }
    return is_new;
}

/* Announces new topics to the other shards. Returns true if the command has got an error reply, or will run again once
 * those shards send its messages. */
static bool announce(struct call *call, enum subscription_kind kind)
{
    struct sessions *owner = call->session->owner;
    struct subscriptions *all = owner->subscriptions;

    if (!owner->is_sharded || all->relay == NULL || call->is_last_try ||
        (all_have_caught_up(owner, 0) && !is_new_to_shards(call, kind))) {
        return false;
    }
    if (call->in_exec) {
        call_error(call, ERROR_ALL_SHARDS_ALONE);
        return true;
    }
    struct announcement *a = wait_new_for(call, sizeof *a);
    if (a == NULL) {
        return true;
    }
    a->kind = kind;
    list_push(&all->announcements, &a->link);
    while (a->n_counted + 1 < call->argc && subscriber_counts_add(all->census, kind, call->argv[1 + a->n_counted])) {
        a->n_counted++;
    }
    if (a->n_counted + 1 < call->argc) {
        withdraw_cb(&a->wait);
        call_error(call, ERROR_NO_MEMORY);
        return true;
    }
    a->question = all->relay->ask(all->relay->ctx);
    a->wait.answer = announced_cb;
    a->wait.release = withdraw_cb;
    a->wait.deadline_ms = uv_now(owner->loop) + CATCH_UP_MS_MAX;
    a->wait.is_not_yet_blocked = true;
    session_wait(call->session, &a->wait);
    return true;
}

static bool is_fresh_since(struct sessions *owner, uint64_t since_us)
{
    return replica_fresh_us(group_replica(owner->first_group)) >= since_us;
}

/* Checks the slot of a cluster client's SSUBSCRIBE. Returns true if the command has got an error, or runs again
 * later. */
static bool is_of_other_shard(struct call *call)
{
    const struct session *s = call->session;
    const struct store *store = group_store(s->owner->first_group);
    const unsigned slot = store_key_slot(store, call->argv[1]);
    const struct store_request request = {.command = call->command->row, .argv = call->argv, .argc = call->argc};

    if (redirect_refuses_together(s, &request, call->out)) {
        return true;
    }
    for (unsigned i = 2; i < call->argc; i++) {
        if (store_key_slot(store, call->argv[i]) != slot) {
            call_error(call, ERROR_CROSS_SLOTS);
            return true;
        }
    }
    if (!store_is_sharded(store) || is_here(store, slot)) {
        return false;
    }
    /* If no other owner is known, this replica has not applied the end of a move. */
    const struct rerun_condition again = {
        .is_ready = is_fresh_since, .since_us = group_now_us(s->owner->first_group), .ms_max = CATCH_UP_MS_MAX};
    if (!redirect_refuses_slot(s, slot, call->out) && !rerun_later(call, &again)) {
        call_error(call, ERROR_SLOT_MOVING);
    }
    return true;
}

void run_subscribe(struct call *call)
{
    const enum subscription_kind kind = kind_of(call);
    struct session *s = call->session;

    if (kind == SUBSCRIBE_SHARD && s->is_routed && s->owner->is_sharded && is_of_other_shard(call)) {
        return;
    }
    if (announce(call, kind) || !may_subscribe(call)) {
        return;
    }
    for (unsigned i = 1; i < call->argc; i++) {
        if (!enter(call->session, kind, call->argv[i])) {
            call_error(call, ERROR_NO_MEMORY);
            break;
        }
        reply_subscription(call, kind, &call->argv[i]);
    }
    if (s->wait == NULL || s->wait->release != withdraw_cb) { /* else the announcement would be counted, too */
        report(s->owner->subscriptions);
    }
    session_update_conditions(s);
}

void run_unsubscribe(struct call *call)
{
    const enum subscription_kind kind = kind_of(call);
    struct session *s = call->session;
    struct subscriptions *all = s->owner->subscriptions;

    if (call->argc == 1 && s->n_subscriptions[kind] == 0) {
        reply_subscription(call, kind, NULL);
    }
    for (struct list *l = s->subscriptions.next, *next; call->argc == 1 && l != &s->subscriptions; l = next) {
        struct interest *sub = LIST_OWNER(l, struct interest, party_link);
        const struct iovec name = topic_name(sub->topic);
        next = l->next;
        if (sub->topic->kind == kind) {
            leave(s, sub);
            reply_subscription(call, kind, &name);
            interest_remove(&all->here, sub);
        }
    }
    for (unsigned i = 1; i < call->argc; i++) {
        struct interest *sub = interest_find(&all->here, &s->subscriptions, kind, call->argv[i]);
        if (sub != NULL) {
            leave(s, sub);
            interest_remove(&all->here, sub);
        }
        reply_subscription(call, kind, &call->argv[i]);
    }
    report(all);
    session_update_conditions(s);
}

void subscribe_reset(struct session *s)
{
    struct subscriptions *all = s->owner->subscriptions;

    if (list_empty(&s->subscriptions)) {
        return;
    }
    while (!list_empty(&s->subscriptions)) {
        struct interest *sub = LIST_OWNER(s->subscriptions.next, struct interest, party_link);
        leave(s, sub);
        interest_remove(&all->here, sub);
    }
    report(all);
}

bool subscribe_is_allowed(const struct session *s)
{
    for (const struct list *l = s->subscriptions.next; l != &s->subscriptions; l = l->next) {
        const struct topic *topic = LIST_OWNER(l, struct interest, party_link)->topic;
        if (!acl_check_channel(s->login.user, topic_name(topic), topic->kind == SUBSCRIBE_PATTERN)) {
            return false;
        }
    }
    return true;
}

/* --- Publishing --------------------------------------------------------------------------------------------------- */

/* The reply is the number of clients that listened when the command came. */
static void read_published(struct session *s, struct reply_view *reply, void *receivers, struct resp_buffer *out)
{
    if (reply == NULL) {
        resp_write_error(out, ERROR_UNKNOWN, sizeof ERROR_UNKNOWN - 1);
    } else if (reply->first.kind == REPLY_ERROR) {
        replies_render(&reply->whole, out, s->settings.proto);
    } else {
        resp_write_integer(out, (int64_t)(uintptr_t)receivers);
    }
}

/* True if the waiting client may subscribe to the channel. Its unread requests may subscribe to anything. */
static bool may_want(const struct announcement *a, struct iovec channel)
{
    size_t steps = GLOB_MORE_STEPS;
    bool may = conn_query_bytes(a->wait.session->conn) > 0;

    for (unsigned i = 1; i < a->wait.argc && !may; i++) {
        may = a->kind == SUBSCRIBE_PATTERN ? glob_match_within(a->wait.argv[i], channel, &steps) != GLOB_NO
                                           : arg_equal(a->wait.argv[i], channel);
    }
    return may;
}

static bool has_subscribed(struct sessions *owner, uint64_t client_id)
{
    const struct session *s = sessions_find(owner, client_id);

    return s == NULL || (s->wait != NULL ? s->wait->release != withdraw_cb : conn_query_bytes(s->conn) == 0);
}

/* Returns true if the command is deferred until a pending subscription is in effect. Some libraries don't await the
 * reply to SUBSCRIBE before they publish on another connection, which works with one shard. Announcements end in order,
 * so the command waits for the newest one. */
static bool waits_for_subscriber(struct call *call)
{
    const struct list *all = &call->session->owner->subscriptions->announcements;

    for (struct list *l = all->prev; l != all && call->session->settings.reply_mode == SESSION_REPLY_ON; l = l->prev) {
        const struct announcement *a = LIST_OWNER(l, struct announcement, link);
        if (may_want(a, call->argv[1])) {
            return rerun_later(
                call, &(struct rerun_condition){has_subscribed, conn_id(a->wait.session->conn), CATCH_UP_MS_MAX});
        }
    }
    return false;
}

void run_publish(struct call *call)
{
    struct session *s = call->session;
    const char *error = call->is_last_try ? permissions_check_deferred(s, call->argv, call->argc) : NULL;

    if (error != NULL) {
        call_error(call, "%s", error);
        return;
    }
    if (s->remote == NULL && waits_for_subscriber(call)) {
        return;
    }
    const bool loading = replica_is_loading(group_replica(s->at->group));
    struct exec_request *request = loading ? NULL : replies_expect(s, read_published);

    if (request == NULL) {
        call_error(call, loading ? ERROR_LOADING : ERROR_NO_MEMORY);
        return;
    }
    request->data = (void *)(uintptr_t)subscriptions_receivers(s->owner->subscriptions, call->argv);
    submit_command(s, request, call->command->row, call->argv, call->argc);
    dispatch_check_load(s);
}

/* --- Other shards ------------------------------------------------------------------------------------------------- */

void subscriptions_set_relay(struct subscriptions *all, const struct subscriptions_relay *relay)
{
    all->relay = relay;
}

struct subscriber_counts *subscriptions_subscriber_counts(struct subscriptions *all)
{
    report(all);
    return all->census;
}

static enum subscription_kind subscription_for(enum message_kind kind)
{
    return kind == MESSAGE_OF_SHARD_CHANNEL ? SUBSCRIBE_SHARD : SUBSCRIBE_CHANNEL;
}

void subscriptions_match(const struct subscriptions *all, enum message_kind kind, struct iovec channel,
                         void (*visit)(void *ctx, const struct topic *topic), void *ctx)
{
    each_topic(subscriber_counts_topics(all->census), subscription_for(kind), channel, visit, ctx);
}

bool subscriptions_need_relay(const struct subscriptions *all, bool or_soon)
{
    return all->n_relayed > 0 || (or_soon && !list_empty(&all->announcements));
}

void subscriptions_relayed(struct subscriptions *all, enum message_kind kind, struct iovec channel,
                           struct iovec message)
{
    deliver(all, subscription_for(kind),
            (struct message){.channel = channel, .text = message, .skips_routed = kind != MESSAGE_PUBLISHED});
}

void subscriptions_close_relayed(struct subscriptions *all, const char *why)
{
    close_subscribers(all, true, why);
}

/* Unsubscribes from a shard channel whose slot has moved. The client gets the message of SUNSUBSCRIBE. */
static void unsubscribe_moved(struct session *s, struct interest *sub)
{
    struct shared *body = NULL;

    leave(s, sub);
    resp_write_integer(push_body(&body), s->n_subscriptions[SUBSCRIBE_SHARD]);
    push_send(s, &(struct push_head){3, "sunsubscribe", topic_name(sub->topic)}, body);
    shared_release(body);
    interest_remove(&s->owner->subscriptions->here, sub);
    session_update_conditions(s);
}

void subscriptions_follow_slots(struct subscriptions *all)
{
    const struct store *store = group_store(all->sessions->first_group);

    for (struct session *s = sessions_first(all->sessions); s != NULL; s = sessions_next(s)) {
        const bool has_any = s->is_routed && s->n_subscriptions[SUBSCRIBE_SHARD] > 0 && store_is_sharded(store);
        for (struct list *l = s->subscriptions.next, *next; has_any && l != &s->subscriptions; l = next) {
            struct interest *sub = LIST_OWNER(l, struct interest, party_link);
            next = l->next;
            if (sub->topic->kind == SUBSCRIBE_SHARD &&
                !is_here(store, store_key_slot(store, (struct iovec){sub->topic->name, sub->topic->len}))) {
                unsubscribe_moved(s, sub);
            }
        }
    }
    report(all);
}

/* --- PUBSUB ------------------------------------------------------------------------------------------------------- */

static bool is_answered(struct sessions *owner, uint64_t question)
{
    return subscriber_counts_is_answered(owner->subscriptions->census, question);
}

/* Returns the subscriptions of all nodes' clients, or NULL if the command is deferred until the nodes confirm them. */
static const struct interests *ask_all_nodes(struct call *call)
{
    struct subscriber_counts *census = call->session->owner->subscriptions->census;

    if (!call->in_exec && !call->is_last_try) {
        const struct rerun_condition again = {
            .is_ready = is_answered, .since_us = subscriber_counts_ask(census), .ms_max = COUNTS_MS_MAX};
        if (!subscriber_counts_is_answered(census, again.since_us) && rerun_later(call, &again)) {
            return NULL;
        }
    }
    return subscriber_counts_topics(census);
}

void run_pubsub_channels(struct call *call)
{
    const enum subscription_kind kind = kind_of(call);
    const struct interests *all = ask_all_nodes(call);
    struct resp_buffer names;
    size_t n = 0, steps = GLOB_STEPS_OF_COMMAND;
    enum glob_result result = GLOB_YES;

    if (all == NULL) {
        return;
    }
    const struct list *channels = &all->of_kind[kind];
    resp_buffer_init(&names);
    for (const struct list *l = channels->next; l != channels && result != GLOB_MORE; l = l->next) {
        const struct topic *channel = LIST_OWNER(l, struct topic, link);
        steps += GLOB_STEPS_PER_BYTE * (channel->len + 1);
        if (call->argc > 2) {
            result = glob_match_within(call->argv[2], topic_name(channel), &steps);
        }
        if (result == GLOB_YES) {
            resp_write_bulk(&names, channel->name, channel->len);
            n++;
        }
    }
    if (result == GLOB_MORE) {
        call_error(call, GLOB_ERROR);
    } else {
        resp_write_array(call->out, n);
        resp_buffer_append(call->out, names.data, names.len);
    }
    resp_buffer_fini(&names);
}

void run_pubsub_numsub(struct call *call)
{
    const enum subscription_kind kind = kind_of(call);
    const struct interests *all = ask_all_nodes(call);

    if (all == NULL) {
        return;
    }
    resp_write_array(call->out, 2 * (size_t)(call->argc - 2));
    for (unsigned i = 2; i < call->argc; i++) {
        resp_write_bulk(call->out, call->argv[i].iov_base, call->argv[i].iov_len);
        resp_write_integer(call->out, (int64_t)subscriber_counts_of(topic_find(all, kind, call->argv[i])));
    }
}

void run_pubsub_numpat(struct call *call)
{
    const struct interests *all = ask_all_nodes(call);

    if (all != NULL) {
        resp_write_integer(call->out, (int64_t)all->n_topics[SUBSCRIBE_PATTERN]);
    }
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

unsigned subscriptions_count(const struct subscriptions *all, enum subscription_kind kind)
{
    return (unsigned)all->here.n_topics[kind];
}

struct subscriptions *subscriptions_new(struct sessions *sessions)
{
    struct subscriptions *all = malloc(sizeof *all);
    struct subscriber_counts *census = all != NULL ? subscriber_counts_new(send_cb, sessions) : NULL;

    if (census == NULL) {
        free(all);
        return NULL;
    }
    *all = (struct subscriptions){.sessions = sessions,
                                  .listening = {.changed = changed_cb, .wants_messages = true, .ctx = all},
                                  .census = census,
                                  .step = {.run = step_cb}};
    deferred_init(&all->step);
    list_init(&all->announcements);
    interests_init(&all->here);
    return all;
}

void subscriptions_free(struct subscriptions *all)
{
    assert(all == NULL || all->listening.n == 0);
    if (all != NULL) {
        deferred_cancel(&all->step);
        subscriber_counts_free(all->census);
        interests_fini(&all->here);
        free(all);
    }
}
