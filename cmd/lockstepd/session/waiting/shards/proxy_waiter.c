#include "cmd/lockstepd/session/waiting/shards/proxy_waiter.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/work/pause.h"
#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/waiting/waiter.h"
#include "consensus/plant.h"
#include "store/blocking.h"
#include "store/slots.h"

static_assert(sizeof(struct proxy_waiter_head) == 16, "wire format");

/* A blocked client's entry in this shard's queues. Its wait holds the arguments of `register`, and is WAIT_BUSY from a
 * wake-up to the next registration. */
struct proxy_waiter {
    struct waiter waiter; /* must be first */
    struct session *session;
    struct proxy_waiter **holder;
    struct timeout silence; /* the timeout for the client's node to answer a wake-up */
    struct waited_key keys[];
};

void proxy_waiter_free(struct proxy_waiter *in)
{
    if (in == NULL) {
        return;
    }
    struct waiter *w = &in->waiter;
    w->took = PLANT(PLANT_TURN_KEPT);
    remote_waiters_leave(w);
    waiter_leave(w);
    wait_stop(&w->wait);
    timeout_clear(&in->session->owner->timeouts, &in->silence);
    *in->holder = NULL;
    wait_free(&w->wait);
}

/* --- Calls -------------------------------------------------------------------------------------------------------- */

static bool is_reader(const struct waiter *w)
{
    return w->kind == WAITS_FOR_STREAM && !waiter_is_consumer(w);
}

static bool has_lost_keys(const struct waiter *w)
{
    const struct store *store = group_store(w->group);

    for (unsigned i = 0; i < w->n_keys; i++) {
        const struct iovec name = w->keys[i].name;
        const enum store_slot_state state =
            store_is_sharded(store) ? store_slot_state(store, store_key_slot(store, name)) : STORE_SLOT_OPEN;
        if ((state != STORE_SLOT_OPEN && state != STORE_SLOT_FROZEN) ||
            node_group_of_key(w->blocks->sessions->node, name) != w->group) {
            return true;
        }
    }
    return false;
}

static bool has_new_entries(const struct waiter *w)
{
    const struct iovec *key = w->wait.argv + PROXY_WAITER_KEYS;

    for (unsigned i = 0; i < w->n_keys; i++, key += 2) {
        if (store_stream_has_after(group_store(w->group), w->database, key[0], key[1])) {
            return true;
        }
    }
    return false;
}

static void silence_cb(struct timeout *timeout)
{
    proxy_waiter_free(LIST_OWNER(timeout, struct proxy_waiter, silence));
}

static void call(struct proxy_waiter *in)
{
    struct sessions *sessions = in->session->owner;
    const struct reply_position place = replies_reserve(in->session);

    resp_buffer_append(place.out, PROXY_WAITER_WAKEUP, sizeof PROXY_WAITER_WAKEUP - 1);
    replies_written(in->session, &place);
    timeout_set(&sessions->timeouts, &in->silence, uv_now(sessions->loop) + remote_waiters_answer_ms(&in->waiter));
}

static void park(struct waiter *w)
{
    w->found = w->early = w->more = false;
    wait_park_without_timer(&w->wait);
    remote_waiters_register(w);
    if (w->claims) {
        wait_park_for(&w->wait, waiter_claim_poll_ms(w), false);
    }
}

static void try_cb(struct wait *wait)
{
    struct proxy_waiter *in = (struct proxy_waiter *)wait;
    struct waiter *w = &in->waiter;

    if (has_lost_keys(w)) {
        replies_error(in->session, ERROR_SLOT_MOVING);
        proxy_waiter_free(in);
    } else if (!w->found && executor_store_is_busy(group_executor(w->group))) {
        wait_park(wait, true);
    } else if (w->found || (is_reader(w) ? has_new_entries(w) : waiter_may_take(w))) {
        call(in);
    } else {
        park(w);
    }
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

/* Creates a proxy waiter. Returns NULL if the arguments are malformed, or memory is exhausted. */
static struct proxy_waiter *proxy_waiter_new(struct session *s, const struct iovec *words, unsigned n)
{
    struct proxy_waiter_head head;

    if (n <= PROXY_WAITER_KEYS || (n - PROXY_WAITER_KEYS) % 2 != 0 || words[PROXY_WAITER_HEAD].iov_len != sizeof head) {
        return NULL;
    }
    memcpy(&head, words[PROXY_WAITER_HEAD].iov_base, sizeof head);
    const unsigned n_keys = (n - PROXY_WAITER_KEYS) / 2;
    const bool is_valid =
        head.is_consumer != 0 ? head.kind == WAITS_FOR_STREAM : head.kind <= WAITS_FOR_STREAM && head.claims == 0;
    struct proxy_waiter *in = is_valid ? wait_new(NULL, sizeof *in + n_keys * sizeof in->keys[0], words, n) : NULL;
    if (in == NULL) {
        return NULL;
    }
    struct waiter *w = &in->waiter;
    in->session = s;
    in->silence.fired = silence_cb;
    w->blocks = s->owner->blocks;
    w->group = s->at->group;
    w->database = s->settings.database;
    w->kind = (enum waits_for)head.kind;
    w->consumers = head.is_consumer != 0 ? w->wait.argv[PROXY_WAITER_CONSUMERS] : (struct iovec){NULL, 0};
    w->claims = head.claims != 0;
    w->idle_min_ms = head.idle_min_ms;
    w->keys = in->keys;
    w->n_keys = n_keys;
    w->came = ++w->blocks->last_came;
    for (unsigned i = 0; i < n_keys; i++) {
        in->keys[i].name = w->wait.argv[PROXY_WAITER_KEYS + 2 * i];
    }
    w->wait.run = try_cb;
    wait_init(&w->wait, s->owner);
    waiter_enter(w);
    return in;
}

/* Checks whether an element has arrived since the client's try. A leader that knows the proxy waiter checks that by
 * itself. An entry that can be claimed is left to the timer, since the try may just have failed to claim it. */
static void check_keys(struct waiter *w)
{
    if (is_reader(w) || has_lost_keys(w)) {
        wait_wake(&w->wait);
    } else if (!w->is_registered && waiter_may_take(w) && !(w->claims && waiter_claim_in_ms(w) == 0)) {
        waiter_wake_first(w);
    }
}

/* Replies once this node has applied the last try, by a linearizable read, which also waits for locked slots. */
static void await_applied(struct proxy_waiter *in)
{
    struct session *s = in->session;
    struct iovec *argv = waiter_name_keys(&in->waiter, "exists");
    struct exec_request *request = argv != NULL ? replies_expect(s, NULL) : NULL;

    if (request != NULL) {
        request->is_internal_read = true;
        executor_submit_as(&s->at->exec, request, s->at->exec.user, EXEC_LINEARIZABLE,
                           &(struct store_request){.command = store_command_find(argv->iov_base, argv->iov_len),
                                                   .argv = argv,
                                                   .argc = in->waiter.n_keys + 1,
                                                   .database = s->settings.database});
    } else {
        replies_error(s, ERROR_NO_MEMORY);
    }
    free(argv);
}

void proxy_waiter_serve(struct proxy_waiter **holder, struct session *s, const struct iovec *words, unsigned n)
{
    struct proxy_waiter *in = *holder != NULL ? *holder : proxy_waiter_new(s, words, n);

    if (in == NULL || (*holder != NULL && in->waiter.wait.state != WAIT_BUSY)) {
        replies_error(s, ERROR_TRYAGAIN);
        return;
    }
    if (n == 1) {
        await_applied(in);
        return;
    }
    *holder = in;
    in->holder = holder;
    timeout_clear(&s->owner->timeouts, &in->silence);
    park(&in->waiter);
    if (!PLANT(PLANT_WAKE_UP_LOST)) {
        check_keys(&in->waiter);
    }
}
