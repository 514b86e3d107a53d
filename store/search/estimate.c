#include "store/search/estimate.h"

#include "store/keyspace/mutation.h"
#include "store/keyspace/pause.h"
#include "store/keyspace/state.h"
#include "store/search/catalog.h"
#include "store/search/hooks.h"
#include "store/search/source.h"
#include "store/tier/lookup.h"
#include "store/tier/stub.h"

/* Each round doubles the work of the sample. Writes wait meanwhile: for some tens of milliseconds in the first two
 * rounds, and for about half a second in all. */
#define FIRST_WORK (128 * PAUSE_EVERY)
#define WORK_MAX (4096 * PAUSE_EVERY)
#define FIELD_WORK KEYSPACE_WORK_KEY
/* A round with fewer documents says too little about the rest. */
#define ROUND_DOCUMENTS_MIN 100u
#define MARGIN 1.1
/* The margin for estimating a whole index. It is low because the old fields may well have fitted, and the estimate of
 * their text can be twice too high. */
#define WHOLE_MARGIN 0.5
#define VICTIMS_MAX 8192u
#define STRIDE UINT64_C(2654435761) /* a prime, so its multiples visit each place of a queue once */

static bool is_evictable(const struct store *store, unsigned database, const struct key *key)
{
    return store->local.policy != STORE_NOEVICTION && !database_is_protected(store, database) &&
           (!store_policy_is_volatile(store->local.policy) || key_deadline_get(key) != KEYSPACE_NO_DEADLINE) &&
           key_type(key) != KEYSPACE_LEDGER && !keyspace_is_lock(key);
}

/* A sample of the candidates for eviction in one database, and what evicting them would free. */
struct victims {
    const struct store *store;
    unsigned database;
    uint64_t n, key_bytes, posting_bytes;
};

static bool add_victim_cb(void *ctx, struct key *key)
{
    struct victims *v = ctx;

    if (is_evictable(v->store, v->database, key)) {
        v->key_bytes += mutation_logical_bytes(key) - (v->store->local.search->is_tiered ? stub_saving(key) : 0);
        v->posting_bytes += v->database == 0 ? search_key_bytes(v->store, key_name(key)) : 0;
    }
    return ++v->n < VICTIMS_MAX;
}

uint64_t search_estimate_lasting(const struct store *store)
{
    const bool is_volatile = store_policy_is_volatile(store->local.policy);
    double bytes = (double)store_charged_memory(store), postings = 1;

    for (unsigned i = 0; i < store->local.search->n; i++) {
        postings += (double)store->local.search->indexes[i]->content.charged_bytes;
    }
    const double with_dictionaries = (bytes - (double)store_memory(store)) / postings;
    for (unsigned i = 0; store->local.policy != STORE_NOEVICTION && i < store->n_databases && i < STORE_DATABASES;
         i++) {
        const uint64_t n = is_volatile ? database_deadlines(store, i)->n : database_table(store, i)->n_keys;
        struct victims v = {.store = store, .database = i};
        for (uint64_t cursor = 0; v.n < n && v.n < VICTIMS_MAX && cursor != TABLE_CURSOR_END;) {
            if (is_volatile) {
                const struct key *key = deadlines_at(database_deadlines(store, i), (uint32_t)(v.n * STRIDE % n));
                (void)add_victim_cb(&v, (struct key *)(uintptr_t)key);
            } else {
                cursor = table_walk(database_table(store, i), cursor, add_victim_cb, &v);
            }
        }
        const double freed = (double)v.key_bytes + with_dictionaries * (double)v.posting_bytes;
        bytes -= v.n > 0 ? freed * (double)n / (double)v.n : 0;
    }
    return bytes > 1 ? (uint64_t)bytes : 1;
}

/* The first keys in the order of their hashes, in two scratch indexes: one with the added fields, and one with none. */
struct sample {
    struct store *store;
    struct search_index *with, *without; /* `without` stays empty if all fields are added */
    unsigned first;
    uint64_t cursor, n_documents, work, step_end;
};

static double charged(const struct sample *s)
{
    return (double)search_index_charged_bytes(s->with) - (double)search_index_charged_bytes(s->without);
}

/* True if the document has an added field. Other documents don't grow, and are skipped quickly so that the sample also
 * finds a rare field. */
static bool has_added_field(struct sample *s, const struct key *key)
{
    const struct search_definition *d = &s->with->definition;
    struct search_source source = {0};
    const bool is_live = search_source_open(&source, key, s->store->time_ms);
    bool has = s->first == 0;

    for (unsigned i = s->first; is_live && !has && i < d->n_fields; i++) {
        has = (d->fields[i].flags & SEARCH_INDEXMISSING) != 0 ||
              search_source_select(&source, &d->fields[i].location, false);
        s->work += FIELD_WORK;
    }
    s->work += search_source_work(&source);
    search_source_fini(&source);
    return has;
}

static bool add_key_cb(void *ctx, struct key *key)
{
    struct sample *s = ctx;
    const struct search_definition *definition = &s->with->definition;

    s->work += KEYSPACE_WORK_KEY;
    if (key_type(key) == definition->type && search_definition_covers(definition, key_name(key)) &&
        !is_evictable(s->store, 0, key)) {
        const struct key *opened = tier_open(s->store, key);
        if (has_added_field(s, opened)) {
            s->work += search_index_update(s->with, key_name(key), opened, s->store->time_ms);
            s->work += s->first > 0 ? search_index_update(s->without, key_name(key), opened, s->store->time_ms) : 0;
            s->n_documents++;
        }
        s->work += opened != key ? PAUSE_EVERY / 4 : 0;
        tier_close(s->store, key, opened);
    }
    return s->work < s->step_end;
}

static void add_round(struct sample *s)
{
    const uint64_t work_end = s->work + (s->work > FIRST_WORK ? s->work : FIRST_WORK);

    s->n_documents = 0;
    while (s->cursor != TABLE_CURSOR_END && s->work < work_end && pause_after(s->store, PAUSE_EVERY)) {
        s->step_end = s->work + PAUSE_EVERY;
        s->cursor = table_walk(database_table(s->store, 0), s->cursor, add_key_cb, s);
        s->work += KEYSPACE_WORK_KEY;
    }
}

/* Samples one more round, and returns the estimate for all keys. The remaining keys are assumed to cost as much as
 * those of this round, since earlier rounds have paid for the common words. */
static double extrapolate(struct sample *s)
{
    const double before = charged(s), begin = (double)s->cursor;

    add_round(s);
    const double end = (double)s->cursor;
    const double rate = s->n_documents >= ROUND_DOCUMENTS_MIN ? (charged(s) - before) / (end - begin)
                                                              : charged(s) / (end > 0 ? end : 1);
    return charged(s) + (s->first > 0 ? MARGIN : WHOLE_MARGIN) * rate * ((double)TABLE_CURSOR_END - end);
}

/* Creates a scratch index with the fields from `first` on. */
static struct search_index *scratch_new(const struct store *store, struct iovec altered, unsigned first)
{
    struct search_index *index = search_index_new(altered, store->nodes.secret_seed, &(struct search_error){{0}});

    for (unsigned i = 0; index != NULL && i < first && i < index->definition.n_fields; i++) {
        index->definition.fields[i].flags = SEARCH_NOINDEX;
    }
    return index;
}

uint64_t search_estimate_growth(struct store *store, struct iovec altered, unsigned first, uint64_t free_bytes)
{
    struct sample s = {.store = store,
                       .with = scratch_new(store, altered, first),
                       .without = scratch_new(store, altered, SEARCH_FIELDS_MAX),
                       .first = first};

    if (s.with == NULL || s.without == NULL) { /* both fail if the definition is invalid */
        return 0;
    }
    add_round(&s);
    double bytes = extrapolate(&s);
    while (bytes > (double)free_bytes && charged(&s) <= (double)free_bytes && 2 * s.work <= WORK_MAX &&
           !store->running.given_up) {
        bytes = extrapolate(&s);
    }
    search_index_free(s.with, store->memory);
    search_index_free(s.without, store->memory);
    return bytes <= 0 ? 0 : bytes < (double)INT64_MAX ? (uint64_t)bytes : INT64_MAX;
}
