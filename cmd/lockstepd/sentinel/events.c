/* The event channels. Events are the differences between two views, in Redis Sentinel's words. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/sentinel/internal.h"
#include "store/arg.h"
#include "store/glob.h"

#define SUBSCRIPTIONS_MAX 64u /* per client; Redis Sentinel has about 40 channels */
#define TOPIC_BYTES_MAX 64u
#define MESSAGE_BYTES_MAX 640u /* three hosts, a name and numbers */

/* --- Publishing --------------------------------------------------------------------------------------------------- */

static void deliver(const struct topic *topic, const char *channel, const char *message)
{
    const bool is_pattern = topic->kind == SENTINEL_PATTERN;

    for (const struct list *l = topic->interests.next; l != &topic->interests; l = l->next) {
        const struct list *party = LIST_OWNER(l, struct interest, topic_link)->party;
        const struct sentinel_client *c = LIST_OWNER(party, struct sentinel_client, subscriptions);
        struct resp_buffer *out = conn_output(c->conn);
        resp_write_push(out, c->proto, is_pattern ? 4 : 3);
        resp_write_text(out, is_pattern ? "pmessage" : "message");
        if (is_pattern) {
            resp_write_bulk(out, topic->name, topic->len);
        }
        resp_write_text(out, channel);
        resp_write_text(out, message);
    }
}

__attribute__((format(printf, 3, 4))) static void publish(const struct sentinel *s, const char *channel,
                                                          const char *format, ...)
{
    const struct iovec name = arg_of(channel);
    const struct list *patterns = &s->topics.of_kind[SENTINEL_PATTERN];
    const struct topic *exact = topic_find(&s->topics, SENTINEL_CHANNEL, name);
    char message[MESSAGE_BYTES_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(message, sizeof message, format, args);
    va_end(args);
    if (exact != NULL) {
        deliver(exact, channel, message);
    }
    for (const struct list *l = patterns->next; l != patterns; l = l->next) {
        if (glob_match(topic_name(LIST_OWNER(l, struct topic, link)), name)) {
            deliver(LIST_OWNER(l, struct topic, link), channel, message);
        }
    }
}

static void publish_replica(const struct sentinel *s, const char *channel, const struct member *m)
{
    const struct member *primary = primary_of(&s->view);

    publish(s, channel, "slave %s:%u %s %u @ %s %s %u", m->host, m->port, m->host, m->port, s->config->sentinel_name,
            primary->host, primary->port);
}

static void publish_sentinel(const struct sentinel *s, const char *channel, const struct member *m, unsigned port)
{
    const struct member *primary = primary_of(&s->view);
    char id[NODE_NAME_LEN + 1];

    member_name(s->node, m->id, id);
    publish(s, channel, "sentinel %s %s %u @ %s %s %u", id, m->host, port, s->config->sentinel_name, primary->host,
            primary->port);
}

/* --- Differences -------------------------------------------------------------------------------------------------- */

static void announce_primary(const struct sentinel *s, const struct primary_view *before)
{
    const char *name = s->config->sentinel_name;
    const struct member *old = primary_of(before), *new = primary_of(&s->view);
    const bool was_lost = before->state == PRIMARY_LOST, is_lost = s->view.state == PRIMARY_LOST;

    if (s->view.term != before->term) {
        publish(s, "+new-epoch", "%" PRIu64, s->view.term);
    }
    if (old != NULL && (old->port != new->port || strcmp(old->host, new->host) != 0)) {
        publish(s, "+failover-end", "master %s %s %u", name, old->host, old->port);
        publish(s, "+switch-master", "%s %s %u %s %u", name, old->host, old->port, new->host, new->port);
    } else if (is_lost != was_lost) {
        publish(s, is_lost ? "+sdown" : "-sdown", "master %s %s %u", name, new->host, new->port);
    }
}

/* Publishes the events for what has changed about member `i`. `old` is NULL for a new member. */
static void announce_member(const struct sentinel *s, unsigned i, const struct member *old, unsigned old_port)
{
    const struct member *m = &s->view.members[i];
    const unsigned port = s->sentinel_ports[i];
    const bool was_replica = old != NULL && !old->primary;
    const char *change = m->connected ? "-sdown" : "+sdown";

    if (!m->primary && !was_replica) {
        publish_replica(s, "+slave", m);
    }
    if (!m->primary && m->connected != (!was_replica || old->connected)) {
        publish_replica(s, change, m);
    }
    if (!m->self && port != 0 && port != old_port) {
        publish_sentinel(s, "+sentinel", m, port);
    } else if (!m->self && port != 0 && old != NULL && m->connected != old->connected) {
        publish_sentinel(s, change, m, port);
    }
}

void sentinel_refresh(struct sentinel *s)
{
    const struct primary_view before = s->view;
    unsigned ports_before[REPLICA_SERVERS_MAX];

    memcpy(ports_before, s->sentinel_ports, sizeof ports_before);
    primary_view_take(s->node, &s->view);
    for (unsigned i = 0; i < s->view.n; i++) {
        s->sentinel_ports[i] = node_sentinel_port(s->node, s->view.members[i].id);
    }
    if (primary_of(&s->view) == NULL) {
        return;
    }
    announce_primary(s, &before);
    for (unsigned i = 0; i < s->view.n; i++) {
        unsigned k = 0;
        while (k < before.n && before.members[k].id != s->view.members[i].id) {
            k++;
        }
        announce_member(s, i, k < before.n ? &before.members[k] : NULL, k < before.n ? ports_before[k] : 0);
    }
}

/* --- Subscribing -------------------------------------------------------------------------------------------------- */

static enum sentinel_topic kind_of(const struct call *call)
{
    return arg_is(call->argv[0], "subscribe") || arg_is(call->argv[0], "unsubscribe") ? SENTINEL_CHANNEL
                                                                                      : SENTINEL_PATTERN;
}

static void confirm(struct call *call, const char *word, const struct iovec *name, unsigned n_left)
{
    resp_write_push(call->out, call->proto, 3);
    resp_write_text(call->out, word);
    if (name != NULL) {
        resp_write_bulk(call->out, name->iov_base, name->iov_len);
    } else {
        resp_write_null(call->out, call->proto);
    }
    resp_write_integer(call->out, n_left);
}

void sentinel_run_subscribe(struct sentinel_client *c, struct call *call)
{
    struct interests *all = &c->sentinel->topics;
    const enum sentinel_topic kind = kind_of(call);

    for (unsigned i = 1; i < call->argc; i++) {
        if (interest_find(all, &c->subscriptions, kind, call->argv[i]) == NULL) {
            if (c->n_subscriptions == SUBSCRIPTIONS_MAX || call->argv[i].iov_len > TOPIC_BYTES_MAX) {
                call_error(call,
                           "ERR The Sentinel port takes %u subscriptions of up to %u bytes. For the channels of "
                           "applications, connect to the master",
                           SUBSCRIPTIONS_MAX, TOPIC_BYTES_MAX);
                return;
            }
            if (interest_add(all, &c->subscriptions, kind, call->argv[i]) == NULL) {
                call_error(call, ERROR_NO_MEMORY);
                return;
            }
            c->n_subscriptions++;
        }
        confirm(call, kind == SENTINEL_CHANNEL ? "subscribe" : "psubscribe", &call->argv[i], c->n_subscriptions);
    }
}

static void leave(struct sentinel_client *c, struct interest *interest)
{
    if (interest != NULL) {
        interest_remove(&c->sentinel->topics, interest);
        c->n_subscriptions--;
    }
}

void sentinel_run_unsubscribe(struct sentinel_client *c, struct call *call)
{
    const enum sentinel_topic kind = kind_of(call);
    const char *word = kind == SENTINEL_CHANNEL ? "unsubscribe" : "punsubscribe";
    const unsigned n_before = c->n_subscriptions;

    for (unsigned i = 1; i < call->argc; i++) {
        leave(c, interest_find(&c->sentinel->topics, &c->subscriptions, kind, call->argv[i]));
        confirm(call, word, &call->argv[i], c->n_subscriptions);
    }
    for (struct list *l = c->subscriptions.next, *next; call->argc == 1 && l != &c->subscriptions; l = next) {
        struct interest *interest = LIST_OWNER(l, struct interest, party_link);
        const struct iovec name = topic_name(interest->topic);
        next = l->next;
        if (interest->topic->kind == kind) {
            confirm(call, word, &name, c->n_subscriptions - 1);
            leave(c, interest);
        }
    }
    if (call->argc == 1 && c->n_subscriptions == n_before) {
        confirm(call, word, NULL, n_before);
    }
}

void sentinel_unsubscribe_all(struct sentinel_client *c)
{
    while (!list_empty(&c->subscriptions)) {
        leave(c, LIST_OWNER(c->subscriptions.next, struct interest, party_link));
    }
}
