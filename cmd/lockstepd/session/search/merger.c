#include "cmd/lockstepd/session/search/merger.h"

#include <stdlib.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/util/account.h"
#include "store/coroutine.h"

/* The most merges that run at a time. Later ones wait, so that they don't compete for memory. */
#define RUNNING_MAX 16u
/* merger_try begins no more than this many, since each keeps its memory while it waits. */
#define BEGUN_MAX 64u
#define SLICES_PER_ITERATION 4u
#define MERGES_PER_ITERATION 64u /* the limit for merges that end within one slice */
#define STACK_BYTES ((size_t)256 * 1024)

struct merger {
    struct list link; /* in the owner's mergers, until it is done */
    struct sessions *owner;
    struct wait *wait;
    merger_function *function;
    struct store_search_merger merge;
    struct store_reply *to;
    struct coroutine *coroutine; /* NULL before the merge begins, and after it is done */
    const char *error;
    bool is_cancelled;
    struct reply_reader parts[];
};

static bool reserve_cb(void *ctx, uint64_t held, uint64_t more)
{
    const struct merger *m = ctx;

    return account_reserve(m->owner->config->account, held, more);
}

static bool pause_cb(void *ctx)
{
    const struct merger *m = ctx;

    if (!m->is_cancelled) {
        coroutine_pause(m->coroutine);
    }
    return !m->is_cancelled;
}

static void merge_cb(void *ctx)
{
    struct merger *m = ctx;

    m->error = m->function(&m->merge, m->to) ? NULL : m->merge.error;
}

/* Runs the merge for one time slice. Returns true if it is done. */
static bool run_slice(struct merger *m)
{
    if (m->coroutine != NULL) {
        return coroutine_resume(m->coroutine);
    }
    m->coroutine = coroutine_new(STACK_BYTES);
    m->owner->n_begun_mergers += m->coroutine != NULL;
    return m->coroutine == NULL || coroutine_run(m->coroutine, merge_cb, m);
}

static void stop(struct merger *m)
{
    list_remove(&m->link);
    if (m->coroutine != NULL) {
        coroutine_free(m->coroutine);
        m->coroutine = NULL;
        m->owner->n_begun_mergers--;
    }
}

/* Moves the first merge behind the others that may run. */
static void rotate(struct list *mergers)
{
    struct list *first = mergers->next, *before = first->next;

    for (unsigned i = 1; i < RUNNING_MAX && before != mergers; i++) {
        before = before->next;
    }
    list_move(before, first);
}

static void step_cb(struct deferred_call *step)
{
    struct sessions *owner = LIST_OWNER(step, struct sessions, merging);
    unsigned n_slices = 0, n_done = 0;

    while (!list_empty(&owner->mergers) && n_slices < SLICES_PER_ITERATION && n_done < MERGES_PER_ITERATION) {
        struct merger *m = LIST_OWNER(owner->mergers.next, struct merger, link);
        if (run_slice(m)) {
            stop(m);
            wait_go(m->wait);
            n_done++;
        } else {
            rotate(&owner->mergers);
            n_slices++;
        }
    }
    if (!list_empty(&owner->mergers)) {
        deferred_schedule(&owner->steps, step);
    }
}

void mergers_init(struct sessions *owner)
{
    list_init(&owner->mergers);
    owner->merging.run = step_cb;
    deferred_init(&owner->merging);
}

struct merger *merger_start(struct wait *wait, merger_function *function, const struct reply_reader *parts, unsigned n,
                            struct store_reply *to)
{
    struct sessions *owner = wait->session->owner;
    struct merger *m = malloc(sizeof *m + n * sizeof *parts);

    if (m == NULL) {
        return NULL;
    }
    *m = (struct merger){.owner = owner, .wait = wait, .function = function, .to = to, .error = ERROR_NO_MEMORY};
    m->merge = (struct store_search_merger){.argv = wait->argv,
                                            .argc = wait->argc,
                                            .parts = memcpy(m->parts, parts, n * sizeof *parts),
                                            .n_parts = n,
                                            .budget_ns = store_search_merge_budget_ns(group_store(owner->first_group)),
                                            .reserve = reserve_cb,
                                            .pause = pause_cb,
                                            .ctx = m};
    list_push(&owner->mergers, &m->link);
    deferred_schedule(&owner->steps, &owner->merging);
    return m;
}

bool merger_try(struct merger *m)
{
    const bool is_done = m->owner->n_begun_mergers < BEGUN_MAX && run_slice(m);

    if (is_done) {
        stop(m);
    }
    return is_done;
}

const char *merger_error(const struct merger *m)
{
    return m->error;
}

void merger_close(struct merger *m)
{
    if (m == NULL) {
        return;
    }
    m->is_cancelled = true;
    if (m->coroutine != NULL) {
        (void)coroutine_resume(m->coroutine); /* it only unwinds */
    }
    stop(m);
    free(m);
}
