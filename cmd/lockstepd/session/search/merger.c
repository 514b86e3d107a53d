#include "cmd/lockstepd/session/search/merger.h"

#include <stdlib.h>

#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/util/account.h"
#include "store/search_shared.h"

struct merger {
    uv_work_t work; /* first */
    struct sessions *owner;
    struct merger *next; /* in the owner's queue, whose first one runs */
    struct wait *wait;   /* NULL: closed while it runs */
    size_t bytes;        /* of the parts */
    bool is_aggregation;
    struct reply_record reply;
    struct iovec *argv;
    unsigned argc, n_parts;
    struct reply_reader parts[]; /* and then their bytes */
};

/* The link that points to the merger in the queue, or the queue's end if the merger is not in it. */
static struct merger **link_of(struct merger *m)
{
    struct merger **link = &m->owner->mergers;

    while (*link != NULL && *link != m) {
        link = &(*link)->next;
    }
    return link;
}

void merger_close(struct merger *m)
{
    if (m != NULL && m->owner->mergers == m) {
        m->wait = NULL;
    } else if (m != NULL) {
        *link_of(m) = m->next;
        reply_record_fini(&m->reply);
        free(m->argv);
        free(m);
    }
}

static void work_cb(uv_work_t *work)
{
    struct merger *m = (struct merger *)work;

    if (m->is_aggregation) {
        store_search_merge_aggregate(m->parts, m->n_parts, m->argv, m->argc, &m->reply.reply);
    } else {
        store_search_merge_tags(m->parts, m->n_parts, &m->reply.reply);
    }
}

static void done_cb(uv_work_t *work, int status)
{
    struct merger *m = (struct merger *)work;

    (void)status; /* nothing cancels the work */
    m->owner->mergers = m->next;
    if (m->next != NULL) {
        (void)uv_queue_work(m->owner->loop, &m->next->work, work_cb, done_cb);
        m->next = NULL;
    }
    if (m->wait != NULL) {
        wait_go(m->wait);
    } else {
        merger_close(m);
    }
}

struct merger *merger_start(struct wait *wait, const struct reply_reader *parts, unsigned n, bool is_aggregation)
{
    size_t bytes = n * sizeof *parts, held = 0;

    for (unsigned i = 0; i < n; i++) {
        bytes += parts[i].left;
    }
    for (const struct merger *queued = wait->session->owner->mergers; queued != NULL; queued = queued->next) {
        held += queued->bytes;
    }
    if (!account_reserve(wait->session->owner->config->account, held, bytes)) {
        return NULL;
    }
    struct iovec *argv = args_copy(wait->argv, wait->argc);
    struct merger *m = argv != NULL ? malloc(sizeof *m + bytes) : NULL;
    if (m == NULL) {
        free(argv);
        return NULL;
    }
    *m = (struct merger){.owner = wait->session->owner,
                         .wait = wait,
                         .bytes = bytes,
                         .is_aggregation = is_aggregation,
                         .argv = argv,
                         .argc = wait->argc,
                         .n_parts = n};
    reply_record_init(&m->reply);
    uint8_t *to = (uint8_t *)(m->parts + n);
    for (unsigned i = 0; i < n; to += parts[i++].left) {
        m->parts[i] = (struct reply_reader){memcpy(to, parts[i].at, parts[i].left), parts[i].left};
    }
    *link_of(m) = m;
    if (m->owner->mergers == m) {
        (void)uv_queue_work(m->owner->loop, &m->work, work_cb, done_cb);
    }
    return m;
}

const struct reply_record *merger_reply(const struct merger *m)
{
    return &m->reply;
}
