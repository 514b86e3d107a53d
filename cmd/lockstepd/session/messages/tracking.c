#include "cmd/lockstepd/session/messages/tracking.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "cmd/lockstepd/acl/user.h"
#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/session/messages/own_changes.h"
#include "cmd/lockstepd/session/messages/push.h"
#include "cmd/lockstepd/session/messages/tracking_state.h"
#include "cmd/lockstepd/session/session.h"
#include "store/overdue.h"
#include "store/prepared.h"

#define FORGET_MAX 2000u /* reads forgotten per loop iteration, so that other clients need not wait */
/* After this many comparisons of names with prefixes, the invalidations are sent although the command or transaction is
 * still running: the store may pause in between. */
#define COMPARED_MAX 65536u

/* The set of keys that a client has read. To forget all at once, the client abandons the set to trackings->left, where
 * it is freed incrementally. */
struct reader {
    struct list link;          /* in trackings->left */
    struct tracking *tracking; /* NULL once the client has abandoned the set */
    struct list reads;         /* interests in keys of any database, oldest first. Their values are bits of read_flag */
};

/* The kinds of topics. The limit on tracked keys applies to each kind separately. */
enum {
    OWN_KEYS,   /* keys that this node's clients have read, in any shard */
    SERVED_KEYS /* keys that remote sessions track for clients of other nodes */
};

enum read_flag {
    READ_FOLLOWS_OWN = 1, /* the read may follow a write of its client that this node has not applied yet */
    READ_IS_NEW = 2       /* only the client's latest command has named the key */
};

/* --- Messages ----------------------------------------------------------------------------------------------------- */

/* The session that gets the client's invalidations, or NULL. A RESP2 client can get them only on another connection,
 * which subscribes to a channel. */
static struct session *receiver_of(const struct tracking *t)
{
    struct session *to = t->redirect != 0 ? t->to : t->session;

    return to != NULL && (push_proto(to) == 3 || (t->redirect != 0 && !list_empty(&to->subscriptions))) ? to : NULL;
}

/* Sends an invalidation message. `keys` is a RESP array of key names, or a RESP null. */
static void send_invalidation(const struct tracking *t, struct shared *keys)
{
    static const struct push_head invalidate = {.n = 2, .word = "invalidate"},
                                  broken = {.n = 2, .word = "tracking-redir-broken"},
                                  message = {3, "message", {TRACKING_CHANNEL, sizeof TRACKING_CHANNEL - 1}};
    struct session *to = receiver_of(t);
    struct shared *id = NULL;

    if (to != NULL) {
        push_send(to, push_proto(to) == 3 ? &invalidate : &message, keys);
    } else if (t->redirect != 0 && t->to == NULL && t->session->settings.proto == 3) {
        resp_write_integer(push_body(&id), (int64_t)t->redirect);
        push_send(t->session, &broken, id);
        shared_release(id);
    }
}

/* Notifies the client that any key may have changed. */
static void send_null_invalidation(const struct tracking *t)
{
    const struct session *to = receiver_of(t);
    struct shared *null = NULL;

    resp_write_null(push_body(&null), to != NULL ? push_proto(to) : 3);
    send_invalidation(t, null);
    shared_release(null);
}

void tracking_invalidate(struct session *s, uint64_t n, const void *names, size_t len)
{
    struct shared *keys = NULL;

    resp_write_array(push_body(&keys), n);
    resp_buffer_append(push_body(&keys), names, len);
    send_invalidation(s->tracking, keys);
    shared_release(keys);
}

/* --- What clients have read --------------------------------------------------------------------------------------- */

static void read_forget(struct trackings *all, struct interest *read)
{
    struct tracking *t = LIST_OWNER(read->party, struct reader, reads)->tracking;

    if (t != NULL) {
        t->bytes -= interest_bytes(read);
    }
    all->n_served -= read->topic->kind == SERVED_KEYS;
    interest_remove(&all->reads, read);
}

/* Invalidates a key for all its readers, forgets it, and returns their number. `group` is NULL if the key has not
 * changed. With NOLOOP a client gets no invalidation for its own change, and may have read the key since, so its read
 * stays. */
static unsigned key_changed(struct trackings *all, struct topic *key, const struct group *group)
{
    const struct iovec name = topic_name(key);
    struct shared *keys = NULL;
    unsigned n = 0;

    resp_write_array(push_body(&keys), 1);
    resp_write_bulk(push_body(&keys), name.iov_base, name.iov_len);
    for (struct list *l = key->interests.next, *next; l != NULL; l = next, n++) {
        struct interest *read = LIST_OWNER(l, struct interest, topic_link);
        const struct tracking *t = LIST_OWNER(read->party, struct reader, reads)->tracking;
        bool stays = false;
        next = l->next != &key->interests ? l->next : NULL;
        if (t != NULL && !t->gets_all_invalidations && t->own != NULL && group != NULL) {
            own_changes_add(t->own, &all->open, group, name);
            stays = (read->value & READ_FOLLOWS_OWN) != 0 && own_changes_are_coming(t->own, group);
        } else if (t != NULL && !t->gets_all_invalidations) {
            send_invalidation(t, keys);
        }
        if (!stays) {
            read_forget(all, read); /* the last one frees the key */
        }
    }
    shared_release(keys);
    return n;
}

/* Frees at most `max` reads of an abandoned reader, and returns how many. */
static unsigned reader_forget(struct trackings *all, struct reader *reader, unsigned max)
{
    unsigned n = 0;

    for (; n < max && !list_empty(&reader->reads); n++) {
        read_forget(all, LIST_OWNER(reader->reads.next, struct interest, party_link));
    }
    if (list_empty(&reader->reads)) {
        list_remove(&reader->link);
        free(reader);
    }
    return n;
}

static bool is_full(const struct trackings *all, unsigned kind)
{
    const uint64_t max = all->sessions->config->tracking_keys_max;

    return max != 0 && all->reads.n_topics[kind] > max;
}

void trackings_trim(struct trackings *all)
{
    unsigned n = 0;

    while (n < FORGET_MAX && !list_empty(&all->left)) {
        n += reader_forget(all, LIST_OWNER(all->left.next, struct reader, link), FORGET_MAX - n);
    }
    for (unsigned kind = OWN_KEYS; kind <= SERVED_KEYS; kind++) {
        while (n < FORGET_MAX && is_full(all, kind)) {
            n += key_changed(all, LIST_OWNER(all->reads.of_kind[kind].next, struct topic, link), NULL);
        }
    }
    if (n >= FORGET_MAX) {
        deferred_schedule(&all->sessions->steps, &all->step);
    }
}

static void step_cb(struct deferred_call *step)
{
    trackings_trim(LIST_OWNER(step, struct trackings, step));
}

/* Abandons the client's reader, so that none of its earlier reads is tracked any more. */
static void leave_reads(struct trackings *all, struct tracking *t)
{
    if (t->reader != NULL) {
        t->reader->tracking = NULL;
        list_push(&all->left, &t->reader->link);
        t->reader = NULL;
        t->bytes = t->prefix_bytes;
        deferred_schedule(&all->sessions->steps, &all->step);
    }
}

/* Gives the client a reader if it has none. Returns false if memory runs out. */
static bool make_reader(struct tracking *t)
{
    if (t->reader == NULL) {
        t->reader = calloc(1, sizeof *t->reader);
        if (t->reader != NULL) {
            t->reader->tracking = t;
            list_init(&t->reader->link);
            list_init(&t->reader->reads);
        }
    }
    return t->reader != NULL;
}

/* Records that the client has read the key. Returns false if memory runs out. */
static bool remember(struct trackings *all, struct tracking *t, struct iovec name, bool follows_own)
{
    if (!list_empty(&all->left)) { /* those of former clients must go at least as fast as new ones come */
        (void)reader_forget(all, LIST_OWNER(all->left.next, struct reader, link), 2);
    }
    const unsigned kind = t->session->at->exec.reports ? SERVED_KEYS : OWN_KEYS;
    const size_t before = all->reads.pairs.n;
    struct interest *read = make_reader(t) ? interest_add(&all->reads, &t->reader->reads, kind, name) : NULL;

    if (read != NULL) {
        const bool is_new = all->reads.pairs.n > before;
        read->value = (follows_own ? READ_FOLLOWS_OWN : 0) | (is_new ? READ_IS_NEW : read->value & READ_IS_NEW);
        t->bytes += is_new ? interest_bytes(read) : 0;
        all->n_served += is_new && kind == SERVED_KEYS;
        list_move(&all->reads.of_kind[kind], &read->topic->link);
    }
    if (is_full(all, kind)) { /* evict later, so that an invalidation of the key just read follows the reply */
        deferred_schedule(&all->sessions->steps, &all->step);
    }
    return read != NULL;
}

static void take_key(void *ctx, struct iovec name, unsigned use)
{
    struct session *s = ctx;
    struct tracking *t = s->tracking;
    const bool may_write = s->in_multi || (use & KEY_RW) != 0; /* a transaction or script may write, then read */

    if (!conn_is_closing(s->conn) &&
        !remember(s->owner->trackings, t, name,
                  t->own != NULL && (may_write || own_changes_are_coming(t->own, s->at->group)))) {
        conn_close(s->conn, "out of memory: the client could not be notified of changes any more");
    }
}

/* True if the command's keys are tracked as read. That includes GETFILL, which writes at most a lease. */
static bool reads_keys(const struct store_command *command)
{
    return command->keys[0].use != 0 &&
           ((command->flags & (COMMAND_READ | COMMAND_SCRIPT)) != 0 || store_command_has(command, TRAIT_READS_VALUE));
}

/* Keeps (`stay`) or drops the reads that the client's latest command has added. */
static void keep_or_drop_new_reads(const struct session *s, bool stay)
{
    struct reader *reader = s->tracking != NULL ? s->tracking->reader : NULL;

    for (struct list *l = reader != NULL ? reader->reads.prev : NULL; l != NULL && l != &reader->reads;) {
        struct interest *read = LIST_OWNER(l, struct interest, party_link);
        l = (read->value & READ_IS_NEW) != 0 ? l->prev : NULL;
        read->value &= ~(uint32_t)READ_IS_NEW;
        if (l != NULL && !stay) {
            read_forget(s->owner->trackings, read);
        }
    }
}

void tracking_read_nothing(struct session *s)
{
    keep_or_drop_new_reads(s, false);
}

/* Calls `each` for the keys of a read. Returns false if it is no read, or the client does not track single keys. */
static bool each_read_key(struct session *s, struct store_request in, void (*each)(void *, struct iovec, unsigned))
{
    if (s->tracking == NULL || s->tracking->scope.mode == TRACKING_BCAST) {
        return false;
    }
    const struct store_command *command = store_command_guarded(in.command, &in.argv, &in.argc);
    command = command != NULL ? store_command_as_read(command, in.argv, in.argc) : NULL;
    if (command == NULL || !reads_keys(store_command_measured(command, in.argv, in.argc))) {
        return false;
    }
    (void)store_command_keys(command, in.argv, in.argc, each, s);
    return true;
}

void tracking_read_again(struct session *s, const struct store_command *command, const struct iovec *argv,
                         unsigned argc)
{
    const struct store_request in = {.command = command, .argv = argv, .argc = argc};

    if (!each_read_key(s, in, take_key)) {
        return;
    }
    s->at->has_copies = true;
    if (s->at->flushed_lock != 0 && store_request_meets_lock(group_store(s->at->group), &in)) {
        s->at->flushed_lock = 0; /* a `stale` read may get the old value again */
    }
}

static void disown_key(void *session, struct iovec name, unsigned use)
{
    struct shared *keys = NULL;

    (void)use;
    resp_write_array(push_body(&keys), 1);
    resp_write_bulk(push_body(&keys), name.iov_base, name.iov_len);
    send_invalidation(((struct session *)session)->tracking, keys);
    shared_release(keys);
}

void tracking_invalidate_reads(struct session *s, const struct store_request *in)
{
    for (unsigned i = 0; i < store_request_count(in); i++) {
        const struct store_request one = store_request_at(in, i);
        if (one.command != NULL && store_command_arity_ok(one.command, one.argc)) {
            (void)each_read_key(s, one, disown_key);
        }
    }
}

bool tracking_covers_request(const struct session *s)
{
    const struct tracking *t = s->tracking;

    return t != NULL && t->is_exception == (t->scope.mode == TRACKING_OPTIN);
}

void tracking_read(struct session *s, const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    keep_or_drop_new_reads(s, true);
    if (tracking_covers_request(s)) {
        tracking_read_again(s, command, argv, argc);
    }
    if ((command->flags & COMMAND_SCRIPT) == 0) {
        keep_or_drop_new_reads(s, true);
    }
}

void tracking_routed(struct session *s, const struct command_entry *entry)
{
    if (s->tracking == NULL) {
        return;
    }
    if (!s->in_multi && (entry == NULL || entry->row->id != COMMAND_ID_CLIENT)) {
        s->tracking->is_exception = false;
    }
}

/* --- Changes ------------------------------------------------------------------------------------------------------ */

/* Reads the name at `*at`, and advances past it. Returns false at the end of `names`. */
static bool next_name(const struct resp_buffer *names, size_t *at, struct iovec *name)
{
    if (*at == names->len) {
        return false;
    }
    memcpy(&name->iov_len, names->data + *at, sizeof name->iov_len);
    name->iov_base = names->data + *at + sizeof name->iov_len;
    *at += sizeof name->iov_len + name->iov_len;
    return true;
}

/* The changed keys with one prefix. Clients often have the same prefix, and then share the message. */
struct broadcast {
    struct iovec prefix; /* iov_base is NULL before the first prefix */
    struct shared *keys;
    size_t n;
};

/* Sends one message about all changed keys with this prefix, if there are any. */
static void invalidate_prefix(const struct tracking *t, struct iovec prefix, struct broadcast *last)
{
    const struct resp_buffer *names = &t->session->owner->trackings->names;
    struct iovec name;

    if (last->prefix.iov_base == NULL || !arg_equal(last->prefix, prefix)) {
        shared_release(last->keys);
        *last = (struct broadcast){.prefix = prefix};
        for (size_t at = 0; next_name(names, &at, &name);) {
            last->n += arg_begins_with(name, prefix);
        }
    }
    if (last->n > 0 && last->keys == NULL) {
        resp_write_array(push_body(&last->keys), last->n);
        for (size_t at = 0; next_name(names, &at, &name);) {
            if (arg_begins_with(name, prefix)) {
                resp_write_bulk(push_body(&last->keys), name.iov_base, name.iov_len);
            }
        }
    }
    if (last->n > 0) {
        send_invalidation(t, last->keys);
    }
}

static void invalidate_names(struct trackings *all)
{
    struct resp_buffer *names = &all->names;
    struct broadcast last = {.n = 0};

    if (names->len == 0 && !names->failed) {
        return;
    }
    for (const struct list *l = all->unread.next; l != &all->unread; l = l->next) {
        const struct tracking *t = LIST_OWNER(l, struct tracking, unread_link);
        if (session_forwards(t->session)) {
            continue; /* its remote session in this shard gets the invalidation */
        }
        if (names->failed) {
            send_null_invalidation(t); /* out of memory: it is not known which keys have changed */
        } else if (t->gets_all_invalidations && t->own == NULL) {
            invalidate_prefix(t, (struct iovec){"", 0}, &last);
        }
        for (unsigned i = 0; i < t->scope.n_prefixes && !names->failed && t->own == NULL; i++) {
            invalidate_prefix(t, t->scope.prefixes[i], &last);
        }
    }
    shared_release(last.keys);
    resp_buffer_clear(names);
    all->n_names = 0;
}

/* Sends an invalidation of all keys, after which the client caches nothing. */
static void invalidate_all(struct trackings *all, struct tracking *t)
{
    struct session_part *part = &t->session->first;

    do {
        part->has_copies = false;
        part = part->next;
    } while (part != NULL);
    if (t->own != NULL) {
        own_changes_drop(t->own);
    }
    send_null_invalidation(t);
    leave_reads(all, t);
    all->n_get_all_invalidations -= t->gets_all_invalidations;
    t->gets_all_invalidations = false;
    if (t->scope.mode != TRACKING_BCAST) {
        list_remove(&t->unread_link);
    }
}

bool tracking_is_bcast(const struct session *s)
{
    return s->tracking != NULL && s->tracking->scope.mode == TRACKING_BCAST;
}

void tracking_invalidate_all(struct session *s)
{
    invalidate_all(s->owner->trackings, s->tracking);
}

void trackings_invalidate_all(struct trackings *all)
{
    for (struct list *l = all->all.next; l != &all->all; l = l->next) {
        invalidate_all(all, LIST_OWNER(l, struct tracking, link));
    }
    resp_buffer_clear(&all->names);
    all->n_names = 0;
}

/* Holds back an invalidation for each NOLOOP client that also tracks keys that it has not read. */
static void add_unread(struct trackings *all, const struct group *group, struct iovec name)
{
    for (const struct list *l = all->unread.next; l != &all->unread; l = l->next) {
        const struct tracking *t = LIST_OWNER(l, struct tracking, unread_link);
        bool wants = t->gets_all_invalidations;
        for (unsigned i = 0; i < t->scope.n_prefixes && !wants && t->own != NULL; i++) {
            wants = arg_begins_with(name, t->scope.prefixes[i]);
        }
        if (wants && t->own != NULL && !session_forwards(t->session)) {
            own_changes_add(t->own, &all->open, group, name);
        }
    }
}

static void changed(struct trackings *all, const struct group *group, struct iovec name)
{
    if (!list_empty(&all->unread)) {
        resp_buffer_append(&all->names, &name.iov_len, sizeof name.iov_len);
        resp_buffer_append(&all->names, name.iov_base, name.iov_len);
        all->n_names++;
    }
    if (all->n_noloop > 0) {
        add_unread(all, group, name);
    }
    for (unsigned kind = OWN_KEYS; kind <= SERVED_KEYS; kind++) {
        struct topic *key = topic_find(&all->reads, kind, name);
        if (key != NULL) {
            key_changed(all, key, group);
        }
    }
    if (all->n_names * (all->n_prefixes + all->n_get_all_invalidations) >= COMPARED_MAX) {
        invalidate_names(all);
    }
}

static void changed_cb(void *ctx, struct group *group, const struct store_change *change)
{
    switch (change->event) {
    case STORE_EVENT_PUBLISH:
    case STORE_EVENT_SPUBLISH:
    case STORE_EVENT_SETTINGS:
    case STORE_EVENT_PREFIXES:
    case STORE_EVENT_SLOTS: /* shards/forward/forward.c invalidates when slots have left */
    case STORE_EVENT_SCRIPTS:
    case STORE_EVENT_FILL:
    case STORE_EVENT_XSEEN:
        return;
    default:
        if (change->name.iov_base != NULL) {
            changed(ctx, group, change->name);
        } else {
            trackings_invalidate_all(ctx);
        }
    }
}

static void flush_caches_of(struct trackings *all, const struct group *group)
{
    for (struct list *l = all->all.next; l != &all->all; l = l->next) {
        struct tracking *t = LIST_OWNER(l, struct tracking, link);
        bool has_copies = t->scope.mode == TRACKING_BCAST || t->gets_all_invalidations;
        const struct session_part *part = &t->session->first;
        do {
            has_copies = has_copies || (part->has_copies && part->group == group);
            part = part->next;
        } while (part != NULL);
        if (has_copies) {
            invalidate_all(all, t);
        }
    }
}

static void expired_cb(void *ctx, struct iovec name)
{
    struct trackings *all = ctx;

    changed(all, all->checked_group, name);
}

/* While expiry has a backlog, keys expire before the store reports them, so they are invalidated here. */
static void invalidate_unreported_expiry(struct trackings *all, struct group *group)
{
    const struct store *store = group_store(group);
    const bool is_checked = group == all->checked_group && store_time_ms(store) == all->checked_ms;

    all->checked_group = group;
    all->checked_ms = store_time_ms(store);
    if (!is_checked && !store_each_unreported_expiry(store, expired_cb, all)) {
        flush_caches_of(all, group);
    }
}

static void command_ended_cb(void *ctx, struct group *group)
{
    struct trackings *all = ctx;

    invalidate_unreported_expiry(all, group);
    invalidate_names(all);
    own_changes_command_ended(&all->open, group);
}

/* --- Begin and end ------------------------------------------------------------------------------------------------ */

struct trackings *trackings_new(struct sessions *sessions)
{
    struct trackings *all = calloc(1, sizeof *all);

    if (all != NULL) {
        all->sessions = sessions;
        all->listening.changed = changed_cb;
        all->listening.settled = command_ended_cb;
        all->listening.ctx = all;
        all->step.run = step_cb;
        deferred_init(&all->step);
        list_init(&all->all);
        list_init(&all->unread);
        list_init(&all->left);
        interests_init(&all->reads);
        list_init(&all->open);
    }
    return all;
}

void trackings_free(struct trackings *all)
{
    if (all != NULL) {
        deferred_cancel(&all->step);
        while (!list_empty(&all->left)) {
            (void)reader_forget(all, LIST_OWNER(all->left.next, struct reader, link), UINT_MAX);
        }
        resp_buffer_fini(&all->names);
        interests_fini(&all->reads);
        free(all);
    }
}

void trackings_stats(const struct trackings *all, struct tracking_stats *stats)
{
    *stats =
        (struct tracking_stats){.keys = all->reads.n_topics[OWN_KEYS], .reads = all->reads.pairs.n - all->n_served};
    for (const struct list *l = all->all.next; l != &all->all; l = l->next) {
        const struct tracking *t = LIST_OWNER(l, struct tracking, link);
        stats->clients += t->session->remote == NULL;
        stats->prefixes += t->session->remote == NULL ? t->scope.n_prefixes : 0;
    }
}

static struct tracking *begin(struct session *s)
{
    struct trackings *all = s->owner->trackings;
    struct tracking *t = calloc(1, sizeof *t);

    if (t != NULL) {
        t->session = s;
        list_init(&t->to_link);
        list_init(&t->unread_link);
        list_push(&all->all, &t->link);
        listen_begin(&all->listening, s->owner->node);
        s->tracking = t;
    }
    return t;
}

struct own_changes *tracking_own_changes(const struct session *s)
{
    return s->tracking != NULL ? s->tracking->own : NULL;
}

/* Turns NOLOOP on or off. Returns false if memory runs out. */
static bool set_noloop(struct trackings *all, struct tracking *t, bool noloop)
{
    if (noloop && t->own == NULL) {
        t->own = own_changes_new(t->session);
        all->n_noloop += t->own != NULL;
    } else if (!noloop && t->own != NULL) {
        own_changes_free(t->own);
        t->own = NULL;
        all->n_noloop--;
    }
    return noloop == (t->own != NULL);
}

void tracking_end(struct session *s)
{
    struct trackings *all = s->owner->trackings;
    struct tracking *t = s->tracking;

    if (t == NULL) {
        return;
    }
    (void)set_noloop(all, t, false);
    leave_reads(all, t);
    for (unsigned i = 0; i < t->scope.n_prefixes; i++) {
        free(t->scope.prefixes[i].iov_base);
    }
    free(t->scope.prefixes);
    all->n_prefixes -= t->scope.n_prefixes;
    all->n_get_all_invalidations -= t->gets_all_invalidations;
    list_remove(&t->link);
    list_remove(&t->unread_link);
    list_remove(&t->to_link);
    listen_end(&all->listening, s->owner->node);
    s->tracking = NULL;
    free(t);
}

void tracking_closed(struct session *s)
{
    tracking_end(s);
    while (!list_empty(&s->redirected)) {
        struct tracking *t = LIST_OWNER(s->redirected.next, struct tracking, to_link);
        list_remove(&t->to_link);
        t->to = NULL;
    }
}

bool tracking_may_redirect(const struct session *from, const struct session *to)
{
    return !from->login.user->has_database_rules || from->login.user == to->login.user;
}

static void check_redirect(struct tracking *t)
{
    if (t != NULL && t->to != NULL && !tracking_may_redirect(t->session, t->to)) {
        list_remove(&t->to_link);
        t->to = NULL;
        conn_close(t->session->conn, "its invalidations would go to another user");
    }
}

void tracking_user_changed(struct session *s)
{
    check_redirect(s->tracking);
    for (struct list *l = s->redirected.next, *next; l != &s->redirected; l = next) {
        next = l->next;
        check_redirect(LIST_OWNER(l, struct tracking, to_link));
    }
}

size_t tracking_bytes(const struct session *s)
{
    const struct tracking *t = s->tracking;

    return t != NULL ? sizeof *t + t->bytes + (t->own != NULL ? own_changes_bytes(t->own) : 0) : 0;
}

const char *tracking_flags(const struct session *s)
{
    const struct tracking *t = s->tracking;
    const bool broken = t != NULL && t->redirect != 0 && t->to == NULL;

    return t == NULL ? "" : t->scope.mode == TRACKING_BCAST ? (broken ? "tRB" : "tB") : broken ? "tR" : "t";
}

int64_t tracking_redirect(const struct session *s)
{
    return s->tracking != NULL ? (int64_t)s->tracking->redirect : -1;
}

/* Adds a BCAST prefix for the client. Returns false if memory runs out. */
static bool add_prefix(struct trackings *all, struct tracking *t, struct iovec prefix)
{
    struct iovec *prefixes =
        array_reserve(t->scope.prefixes, t->scope.n_prefixes, &t->prefixes_capacity, sizeof *prefixes);
    void *copy = malloc(prefix.iov_len + 1);

    t->scope.prefixes = prefixes != NULL ? prefixes : t->scope.prefixes;
    if (prefixes == NULL || copy == NULL) {
        free(copy);
        return false;
    }
    memcpy(copy, prefix.iov_base, prefix.iov_len);
    prefixes[t->scope.n_prefixes++] = (struct iovec){copy, prefix.iov_len};
    t->prefix_bytes += sizeof *prefixes + prefix.iov_len;
    t->bytes += sizeof *prefixes + prefix.iov_len;
    all->n_prefixes++;
    return true;
}

bool tracking_begin(struct session *s, const struct tracking_scope *scope, bool noloop)
{
    struct trackings *all = s->owner->trackings;
    struct tracking *t = s->tracking != NULL ? s->tracking : begin(s);
    bool ok = t != NULL && set_noloop(all, t, noloop);

    for (unsigned i = 0; ok && i < scope->n_prefixes; i++) {
        ok = tracking_has_prefix(&t->scope, scope->prefixes[i]) || add_prefix(all, t, scope->prefixes[i]);
    }
    if (!ok) {
        tracking_end(s);
        return false;
    }
    t->scope.mode = scope->mode;
    if (scope->mode == TRACKING_BCAST) {
        list_move(&all->unread, &t->unread_link);
    }
    return true;
}

/* --- With shards -------------------------------------------------------------------------------------------------- */

const struct tracking_scope *tracking_scope_of(const struct session *s)
{
    return &s->tracking->scope;
}

static void mirror_key(void *session, struct iovec name, unsigned use)
{
    const struct session *s = session;

    (void)use;
    (void)remember(s->owner->trackings, s->tracking, name, false); /* on failure, the remote session still tracks it */
}

static void forget_key(const struct session *s, struct iovec name)
{
    struct trackings *all = s->owner->trackings;
    const struct reader *reader = s->tracking->reader;
    struct interest *read = reader != NULL ? interest_find(&all->reads, &reader->reads, OWN_KEYS, name) : NULL;

    if (read != NULL) {
        read_forget(all, read);
    }
}

static void forget_written_key(void *session, struct iovec name, unsigned use)
{
    if ((use & KEY_RO) == 0) {
        forget_key(session, name);
    }
}

void tracking_mirror(struct session *s, const struct store_request *in, bool is_tracked)
{
    for (unsigned i = 0; s->tracking != NULL && i < store_request_count(in); i++) {
        const struct store_request one = store_request_at(in, i);
        if (s->tracking->own != NULL) { /* with NOLOOP no invalidation will come */
            (void)store_command_keys(one.command, one.argv, one.argc, forget_written_key, s);
        }
        if (is_tracked) {
            (void)each_read_key(s, one, mirror_key);
        }
    }
    keep_or_drop_new_reads(s, true);
}

/* Forgets the client's reads of `keys`, which is a RESP array of names. */
static void forget_keys(const struct session *s, struct iovec keys)
{
    struct reply_record record;
    struct reply_element name;

    reply_record_init(&record);
    if (s->tracking->reader != NULL && render_read(&record, keys.iov_base, keys.iov_len) && !record.failed) {
        for (struct reply_reader names = reply_view_of(&record).rest; names.left > 0;) {
            reply_next(&names, &name);
            if (name.kind == REPLY_BULK) {
                forget_key(s, name.text);
            }
        }
    }
    reply_record_fini(&record);
}

void tracking_pass_on(struct session *s, struct iovec keys)
{
    struct shared *body = NULL;

    if (s->tracking != NULL && arg_begins_with(keys, arg_of("*"))) {
        resp_buffer_append(push_body(&body), keys.iov_base, keys.iov_len);
        send_invalidation(s->tracking, body);
        shared_release(body);
        forget_keys(s, keys);
    } else if (s->tracking != NULL) {
        tracking_invalidate_all(s);
    }
}

void tracking_set_next(struct session *s, bool is_tracked)
{
    if (s->tracking != NULL) {
        s->tracking->is_exception = is_tracked;
    }
}
