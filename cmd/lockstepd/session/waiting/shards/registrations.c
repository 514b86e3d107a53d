#include "cmd/lockstepd/session/waiting/shards/registrations.h"

#include <stdlib.h>

#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/router/operation.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/waiting/shards/proxy_waiter.h"
#include "cmd/lockstepd/util/name_hash.h"

struct registration {
    struct router_operation operation; /* must be first; has nothing pending after the proxy waiter's wake-up */
    struct list link;
    struct waiter *waiter; /* the client, or NULL if it has left and `settle` is pending */
    struct destination to; /* the shard, chosen by the client's first key in it */
    uint64_t digest;       /* a hash of the registered keys */
};

static unsigned slot_of(const struct waiter *w, unsigned key)
{
    return store_key_slot(group_store(w->blocks->sessions->first_group), w->keys[key].name);
}

static void registration_free(struct registration *r)
{
    router_operation_end(&r->operation);
    list_remove(&r->link);
    free(r);
}

static void take_cb(struct router_operation *operation, enum exec_outcome outcome, struct iovec reply)
{
    struct registration *r = (struct registration *)operation;
    struct waiter *w = r->waiter;
    const bool is_called = outcome < EXEC_NOT_KNOWN && arg_equal(reply, arg_of(PROXY_WAITER_WAKEUP));

    if (w == NULL || !is_called) {
        registration_free(r);
    }
    if (w != NULL && w->wait.state == WAIT_PARKED) {
        w->found = w->early = is_called;
        wait_retry(&w->wait, is_called);
    }
}

/* Sends a proxy waiter's request. The router treats it as a keyless read, so it may be resent at any time. */
static bool send_args(struct registration *r, const struct iovec *words, unsigned n)
{
    const struct store_request in = {.command = store_command_find("dbsize", 6), .argv = words, .argc = n};
    struct router_input input = submit_input(r->waiter->wait.session, FORWARD_COMMAND, &in, r->to.slot);

    input.to = r->to;
    input.flags = ROUTER_NEEDS_SESSION | ROUTER_BLOCKS;
    input.head.flags &= (uint8_t)~FORWARD_TRACKS;
    return router_operation_add(&r->operation, &input, false);
}

static bool send_keys(struct registration *r, const uint8_t *owners)
{
    const struct waiter *w = r->waiter;
    struct proxy_waiter_head head = {.idle_min_ms = w->idle_min_ms,
                                     .kind = (uint8_t)w->kind,
                                     .is_consumer = waiter_is_consumer(w),
                                     .claims = w->claims};
    struct iovec *words = malloc((PROXY_WAITER_KEYS + 2 * (size_t)w->n_keys) * sizeof *words);
    const bool has_ids = w->kind == WAITS_FOR_STREAM && !waiter_is_consumer(w);
    unsigned n = PROXY_WAITER_KEYS;

    if (words == NULL) {
        return false;
    }
    words[0] = arg_of(PROXY_WAITER_COMMAND);
    words[PROXY_WAITER_HEAD] = (struct iovec){&head, sizeof head};
    words[PROXY_WAITER_CONSUMERS] = w->consumers;
    for (unsigned i = 0; i < w->n_keys; i++) {
        if (owners[i] == r->to.shard) {
            words[n++] = w->keys[i].name;
            words[n++] = has_ids ? w->wait.argv[w->wait.argc - w->n_keys + i] : arg_of("");
        }
    }
    const bool is_sent = send_args(r, words, n);
    free(words);
    return is_sent;
}

/* Which shard owns which keys of a client. */
struct key_owners {
    struct group *group;
    uint8_t *owners;                    /* the shard of each key */
    uint64_t digests[STORE_SHARDS_MAX]; /* the hash of each shard's keys, or 0 if it needs no further registration */
};

static bool add(struct list *all, struct waiter *w, const struct key_owners *p, unsigned first_key)
{
    struct registration *r = calloc(1, sizeof *r);

    if (r == NULL || !router_operation_detach(&r->operation, w->blocks->sessions->forwarding->router)) {
        free(r);
        return false;
    }
    r->operation.take = take_cb;
    r->waiter = w;
    r->to = (struct destination){.group = p->group, .slot = slot_of(w, first_key), .shard = p->owners[first_key]};
    r->digest = p->digests[r->to.shard];
    list_push(all, &r->link);
    return send_keys(r, p->owners);
}

bool registrations_renew(struct list *all, struct waiter *w)
{
    const struct sessions *sessions = w->blocks->sessions;
    struct key_owners p = {.group = node_group_of_key(sessions->node, w->keys[0].name),
                           .owners = executor_is_draining(sessions->executor) ? NULL : malloc(w->n_keys)};
    bool is_complete = true;

    if (p.owners == NULL) {
        return false;
    }
    for (unsigned i = 0; i < w->n_keys; i++) {
        p.owners[i] = (uint8_t)router_owner(sessions->forwarding->router, p.group, slot_of(w, i));
        p.digests[p.owners[i]] = name_hash(w->keys[i].name, p.digests[p.owners[i]]) | 1;
    }
    for (struct list *l = all->next, *next; l != all; l = next) {
        struct registration *r = LIST_OWNER(l, struct registration, link);
        next = l->next;
        if (r->to.group == p.group && r->digest == p.digests[r->to.shard] &&
            (r->operation.n_pending > 0 || send_keys(r, p.owners))) {
            p.digests[r->to.shard] = 0;
        } else {
            registration_free(r);
        }
    }
    for (unsigned i = 0; i < w->n_keys && is_complete; i++) {
        is_complete = p.digests[p.owners[i]] == 0 || add(all, w, &p, i);
        p.digests[p.owners[i]] = 0;
    }
    free(p.owners);
    return is_complete;
}

/* Ends the registrations. A proxy waiter that has woken its client first gets a `settle` request. A participant applies
 * a pop after the client has its reply. If the proxy waiter left before that, the next waiter would be woken for the
 * same element. */
void registrations_end(struct list *all)
{
    const struct iovec settle = arg_of(PROXY_WAITER_COMMAND);

    for (struct list *l = all->next, *next; l != all; l = next) {
        struct registration *r = LIST_OWNER(l, struct registration, link);
        next = l->next;
        if (r->operation.n_pending == 0 && r->waiter->found && send_args(r, &settle, 1)) {
            r->waiter = NULL;
            list_remove(&r->link);
        } else {
            registration_free(r);
        }
    }
}
