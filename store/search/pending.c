#include "store/search/pending.h"

#include <assert.h>
#include <stdlib.h>
#include <xxhash.h>

#include "store/prefixes.h"
#include "store/search/aggregate/aggregate.h"
#include "store/search/backfill.h"
#include "store/search/hidden.h"
#include "store/search/query/select.h"
#include "store/slots.h"
#include "store/tier/lookup.h"

#define RUNNING_MAX 16u
#define RESULTS_MAX 64u
/* Once this many queries are queued, further requests wait without a queued query of their own. */
#define QUEUED_MAX 1024u
#define BEGUN_PER_STEP_MAX 4u
#define UPDATES_PER_SLICE 16u
#define SLICES_MAX 8u
#define ARGUMENT_BYTES_MAX ((size_t)128 * 1024)
/* A query is ready when at most this many documents have changed. Under a flood of writes, its command does the
 * rest. */
#define CHANGES_MAX 256u
#define REVISIONS_MAX 4u
/* A query keeps this many extra rows, which take the place of rows that change. */
#define SPARE_ROWS 32u
#define TICKS_UNTAKEN 40u  /* lifetime of an unused query; its request may be waiting for a leader or a lock */
#define TICKS_UNRENEWED 5u /* idle ticks until a query gets no more slices: its client has probably gone */
#define TICKS_TAKEN 2u     /* lifetime after the first use, for equal requests that have waited too */
#define NO_VIEW UINT64_MAX

/* A query that ends in its first slice is BRIEF: after any change it is cheaper to run again. One that is QUEUED
 * has only its arguments. */
enum pending_state { BRIEF, QUEUED, RUNNING, READY, STATES };

struct pending {
    struct query query; /* first */
    struct pending *next;
    struct search_index *index;
    struct search_watch watch;
    enum pending_kind kind;
    enum pending_state state;
    bool is_lent;
    unsigned revisions, ticks_left;
    uint64_t view; /* the store's moment when an aggregation found its matches, or NO_VIEW */
    uint64_t placement;
    uint64_t hash; /* the hash of the arguments */
    unsigned argc;
    struct iovec argv[];
};

uint64_t store_search_moment(const struct store *store)
{
    return 1 + store_revision(store) + store_time_ms(store);
}

void store_search_set_since(struct store *store, uint64_t since)
{
    store->local.search_since = since;
}

/* A digest of what decides which keys this group answers for, and how it reads a query. */
static uint64_t placement_of(const struct store *store, const struct search_index *index)
{
    return store_slots_digest(store) + store_prefixes_digest(store) +
           search_meets_copy(store, &index->definition.about) + 2 * (uint64_t)query_default_dialect(store);
}

static void end_query(struct pending *p)
{
    if (p->state != QUEUED) {
        search_index_unwatch(p->index, &p->watch);
        agg_fini(p->query.aggregation);
        query_fini(&p->query);
    }
    p->state = QUEUED;
    p->view = NO_VIEW;
}

static void drop(struct search_catalog *catalog, struct pending *p)
{
    struct pending **link = &catalog->pending;

    assert(!p->is_lent);
    while (*link != p) {
        link = &(*link)->next;
    }
    *link = p->next;
    end_query(p);
    free(p);
}

static void will_change_cb(struct search_watch *watch, uint32_t id, const struct key *key)
{
    const struct pending *p = (const void *)((const char *)watch - offsetof(struct pending, watch));
    const struct key *opened = tier_open(p->query.store, key);

    agg_loader_save(p->query.aggregation->loader, id, opened);
    tier_close(p->query.store, key, opened);
}

/* Runs one time slice. Returns true if no work is left, except for changed documents. The store's work counter is saved
 * and restored, since other paused work may be using it. */
static bool run_slice(struct pending *p)
{
    struct query *q = &p->query;
    const uint64_t work = q->store->local.work;

    q->store->local.work = 0;
    bool is_done = select_step(q);
    if (is_done && q->aggregation != NULL && p->view == NO_VIEW && p->watch.n_changes == 0) {
        p->view = store_search_moment(q->store);
    }
    if (p->view != NO_VIEW) {
        is_done = agg_step(q->aggregation);
        p->watch.will_change = is_done ? NULL : will_change_cb;
    }
    q->store->local.work = work;
    return is_done;
}

static void begin(struct pending *p, struct store *store, uint32_t spare_rows)
{
    const uint64_t work = store->local.work;

    search_index_watch(p->index, &p->watch);
    p->placement = placement_of(store, p->index);
    p->revisions = 0;
    p->query = (struct query){.store = store, .index = p->index, .is_sliced = true, .spare_rows = spare_rows};
    (void)(p->kind == PENDING_SEARCH ? query_read(&p->query, p->argv, p->argc)
                                     : agg_read(&p->query, p->argv, p->argc,
                                                p->kind == PENDING_AGGREGATION        ? AGG_REPLY
                                                : p->kind == PENDING_AGGREGATION_PART ? AGG_PART
                                                                                      : AGG_PACKED_PART));
    store->local.work = work;
    p->query.budget_ns = QUERY_SLICED_BUDGETS * query_budget_ns(store);
    p->state = run_slice(p) ? BRIEF : RUNNING;
    p->ticks_left = p->state == BRIEF ? TICKS_TAKEN : p->ticks_left;
}

static bool is_valid(const struct pending *p)
{
    return !p->watch.is_cleared && p->placement == placement_of(p->query.store, p->index) &&
           (p->state != BRIEF || p->watch.n_changes == 0);
}

/* Restarts the query with more spare rows. Its budget is not renewed, so it can't restart for ever. */
static void start_over(struct pending *p)
{
    struct store *store = p->query.store;
    const uint32_t spare_rows = p->query.spare_rows;
    const int64_t budget_ns = p->query.budget_ns;

    end_query(p);
    begin(p, store, spare_rows < QUERY_ROWS_MAX / 8 ? 8 * spare_rows : spare_rows);
    p->query.budget_ns = budget_ns - QUERY_SLICE_NS;
}

static bool revise(struct pending *p)
{
    const bool has_changes = p->watch.n_changes > 0 && p->view == NO_VIEW && search_ok(&p->query.error);

    p->watch.n_changes = 0;
    return !has_changes || select_revise(&p->query, &p->watch.changed);
}

static uint64_t hash_of(const struct iovec *argv, unsigned argc)
{
    uint64_t hash = 0;
    for (unsigned i = 2; i < argc; i++) {
        hash = XXH3_64bits_withSeed(argv[i].iov_base, argv[i].iov_len, hash);
    }
    return hash;
}

/* Finds the oldest matching query that is recent enough, so that later requests don't delay earlier ones. */
static struct pending *find(const struct store *store, const struct pending_call *call)
{
    const uint64_t hash = hash_of(call->argv, call->argc),
                   since = call->since != 0 ? call->since : store_search_moment(store);
    struct pending *found = NULL;

    for (struct pending *p = store->local.search->pending; p != NULL; p = p->next) {
        unsigned i = 2;
        while (p->hash == hash && p->argc == call->argc && i < p->argc && arg_equal(p->argv[i], call->argv[i])) {
            i++;
        }
        if (i == call->argc && p->index == call->index && p->kind == call->kind && p->view >= since && !p->is_lent) {
            found = p;
        }
    }
    return found;
}

/* Creates a pending query. Returns NULL if the arguments are too long, or memory is exhausted. */
static struct pending *pending_new(const struct pending_call *call)
{
    const struct iovec *argv = call->argv;
    const unsigned argc = call->argc;
    size_t bytes = argc * sizeof *argv;

    for (unsigned i = 0; i < argc; i++) {
        bytes += argv[i].iov_len;
    }
    struct pending *p = bytes <= ARGUMENT_BYTES_MAX ? malloc(sizeof *p + bytes) : NULL;
    if (p == NULL) {
        return NULL;
    }
    p->index = call->index;
    p->kind = call->kind;
    p->view = NO_VIEW;
    p->ticks_left = TICKS_UNTAKEN;
    p->is_lent = false;
    p->hash = hash_of(argv, argc);
    p->argc = argc;
    char *to = (char *)(p->argv + argc);
    for (unsigned i = 0; i < argc; to += argv[i++].iov_len) {
        p->argv[i] =
            (struct iovec){argv[i].iov_len > 0 ? memcpy(to, argv[i].iov_base, argv[i].iov_len) : to, argv[i].iov_len};
    }
    return p;
}

/* Admits the newest query, which has had its first slice. Returns true if its command may run. */
static bool admit(struct search_catalog *catalog)
{
    struct pending *newest = catalog->pending, *stalest = NULL;
    const bool is_long = newest->state == RUNNING;
    unsigned n[STATES] = {0};

    for (struct pending *p = newest->next; p != NULL; p = p->next) {
        n[p->state]++;
        if ((p->state == BRIEF || p->state == READY) && !p->is_lent &&
            (stalest == NULL || p->ticks_left <= stalest->ticks_left)) {
            stalest = p;
        }
    }
    if (n[BRIEF] + n[READY] >= RESULTS_MAX && stalest != NULL) {
        drop(catalog, stalest);
    }
    catalog->n_begun += is_long;
    if (is_long && n[RUNNING] + n[QUEUED] >= RUNNING_MAX) {
        end_query(newest);
    }
    return !is_long;
}

static bool is_crowded(const struct search_catalog *catalog)
{
    unsigned n = 0;

    for (const struct pending *p = catalog->pending; p != NULL; p = p->next) {
        n += p->state == QUEUED;
    }
    return n >= QUEUED_MAX;
}

enum store_readiness pending_prepare(struct store *store, const struct pending_call *call)
{
    struct search_catalog *catalog = store->local.search;

    if (call->kind != PENDING_SEARCH && call->since == 0) {
        return STORE_QUERY_IS_EARLY;
    }
    struct pending *p = find(store, call);
    if (p != NULL && p->state == READY && p->view == NO_VIEW && is_valid(p) &&
        !select_can_revise(&p->query, &p->watch.changed)) {
        start_over(p);
    }
    for (; p != NULL && p->state != QUEUED && !is_valid(p); p = find(store, call)) {
        drop(catalog, p);
    }
    if (p != NULL && (p->state == QUEUED || p->state == RUNNING)) {
        p->ticks_left = TICKS_UNTAKEN; /* its client still waits */
        return STORE_QUERY_RUNS;
    }
    if (p == NULL && (catalog->n_begun >= BEGUN_PER_STEP_MAX || is_crowded(catalog))) {
        return STORE_QUERY_RUNS;
    }
    p = p == NULL ? pending_new(call) : NULL;
    if (p == NULL) {
        return STORE_QUERY_READY;
    }
    p->next = catalog->pending;
    catalog->pending = p;
    begin(p, store, SPARE_ROWS);
    return admit(catalog) ? STORE_QUERY_READY : STORE_QUERY_RUNS;
}

bool store_search_has_long_queries(const struct store *store)
{
    const struct pending *p = store->local.search != NULL ? store->local.search->pending : NULL;

    while (p != NULL && p->state == BRIEF) {
        p = p->next;
    }
    return p != NULL;
}

static bool may_run(const struct store *store, const struct pending *p)
{
    return p->index->state == SEARCH_READY && (p->view != NO_VIEW || !search_backfill_is_due(store, p->index));
}

/* Picks the oldest query that has not begun, if another may run. Otherwise the running ones go round-robin. */
static struct pending *choose(struct store *store)
{
    struct pending *running[RUNNING_MAX], *queued = NULL;
    unsigned n = 0;

    for (struct pending *p = store->local.search->pending; p != NULL; p = p->next) {
        if (p->ticks_left + TICKS_UNRENEWED <= TICKS_UNTAKEN) {
            continue;
        }
        if (p->state == RUNNING && may_run(store, p)) {
            running[n++ % RUNNING_MAX] = p;
        } else if (p->state == QUEUED && p->index->state == SEARCH_READY) {
            queued = p;
        }
    }
    if (n < RUNNING_MAX && queued != NULL && may_run(store, queued)) {
        return queued;
    }
    return n == 0 ? NULL : running[store->local.search->next_pending++ % (n < RUNNING_MAX ? n : RUNNING_MAX)];
}

/* Queries get about as much time as the writes since the last step have taken, so that they catch up. */
static bool run_share(struct pending *p)
{
    const uint64_t n = p->index->n_updates / UPDATES_PER_SLICE;
    bool is_done = run_slice(p);

    p->index->n_updates = 0;
    for (uint64_t i = 0; i < n && i < SLICES_MAX && !is_done; i++) {
        is_done = run_slice(p);
    }
    return is_done;
}

/* A view needs the matches of one moment, so this checks the last changes with no log entry applied in between. Each
 * attempt gets twice the time of the one before. */
static void catch_up(struct pending *p)
{
    for (unsigned i = 0; i < SLICES_MAX / 2 << p->revisions && p->view == NO_VIEW; i++) {
        (void)run_slice(p);
    }
    p->revisions += p->revisions < REVISIONS_MAX;
}

/* For a query without work left: true if its command may handle the documents that have changed since. */
static bool is_ready(struct pending *p)
{
    return p->kind == PENDING_SEARCH ? p->watch.n_changes <= CHANGES_MAX || p->revisions++ == REVISIONS_MAX
                                     : p->view != NO_VIEW;
}

enum store_backfill pending_step(struct store *store)
{
    struct pending *p = choose(store);
    const bool has_put_off = store->local.search->n_begun >= BEGUN_PER_STEP_MAX;

    store->local.search->n_begun = 0;
    if (p == NULL) {
        return STORE_BACKFILL_IDLE;
    }
    const bool is_done = p->state == RUNNING && is_valid(p) && run_share(p);
    if (p->state == QUEUED) {
        begin(p, store, SPARE_ROWS);
    } else if (is_done && is_ready(p)) {
        p->state = READY;
        p->ticks_left = TICKS_UNTAKEN;
    } else if (!is_valid(p) || (is_done && !revise(p))) {
        start_over(p);
    } else if (is_done && p->kind != PENDING_SEARCH) {
        catch_up(p);
    }
    return p->state == RUNNING && !has_put_off ? STORE_BACKFILL_BUSY : STORE_BACKFILL_ENDED;
}

void pending_tick(struct search_catalog *catalog)
{
    for (struct pending *p = catalog->pending, *next; p != NULL; p = next) {
        next = p->next;
        if (p->watch.is_cleared || --p->ticks_left == 0) {
            drop(catalog, p);
        }
    }
}

void pending_drop_all(struct search_catalog *catalog, const struct search_index *index)
{
    for (struct pending *p = catalog->pending, *next; p != NULL; p = next) {
        next = p->next;
        if (p->index == index) {
            drop(catalog, p);
        }
    }
}

struct query *pending_take(struct store *store, const struct pending_call *call)
{
    struct pending *p = find(store, call);

    if (p == NULL || p->state == RUNNING || p->state == QUEUED) {
        return NULL;
    }
    p->query.budget_ns = QUERY_REPLY_BUDGETS * query_budget_ns(store);
    if (!is_valid(p) || !revise(p) || (p->view != NO_VIEW && agg_loader_needs_pauses(p->query.aggregation->loader))) {
        drop(store->local.search, p);
        return NULL;
    }
    p->is_lent = true;
    p->query.is_sliced = false;
    return &p->query;
}

void pending_give_back(struct query *query)
{
    struct pending *p = (struct pending *)query;

    p->is_lent = false;
    query->is_sliced = true;
    query->budget_ns = QUERY_SLICED_BUDGETS * query_budget_ns(query->store);
    p->ticks_left = p->ticks_left < TICKS_TAKEN ? p->ticks_left : TICKS_TAKEN;
    if (p->state == BRIEF || (p->view == NO_VIEW && !search_ok(&query->error))) {
        drop(query->store->local.search, p);
    }
}
