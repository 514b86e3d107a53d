#include "store/search/estimate.h"

#include "store/keyspace/pause.h"
#include "store/keyspace/state.h"
#include "store/tier/lookup.h"

/* The first round of a sample ends at either limit, and each later one doubles the sample. Writes wait meanwhile: for
 * some tens of milliseconds in two rounds, and for about half a second in all. */
#define FIRST_DOCUMENTS 1024u
#define FIRST_WORK (128 * PAUSE_EVERY)
#define WORK_MAX (4096 * PAUSE_EVERY)
#define MARGIN 1.1

/* The first keys in the order of their hashes, in two scratch indexes: one with the added fields only, one with none.
 */
struct sample {
    struct store *store;
    struct search_index *with, *without;
    uint64_t cursor, n_documents, work;
    uint64_t documents_end, work_end; /* of the current step */
};

static double charged(const struct sample *s)
{
    return (double)search_index_charged_bytes(s->with) - (double)search_index_charged_bytes(s->without);
}

static bool add_key_cb(void *ctx, struct key *key)
{
    struct sample *s = ctx;
    const struct search_definition *definition = &s->with->definition;

    s->work += KEYSPACE_WORK_KEY;
    if (key_type(key) == definition->type && search_definition_covers(definition, key_name(key))) {
        const struct key *opened = tier_open(s->store, key);
        s->work += search_index_update(s->with, key_name(key), opened, s->store->time_ms) +
                   search_index_update(s->without, key_name(key), opened, s->store->time_ms) +
                   (opened != key ? PAUSE_EVERY : 0);
        s->n_documents++;
        tier_close(s->store, key, opened);
    }
    return s->work < s->work_end && s->n_documents < s->documents_end;
}

static void add_round(struct sample *s)
{
    const uint64_t work_end = s->work + (s->work > FIRST_WORK ? s->work : FIRST_WORK);

    s->documents_end = s->n_documents + (s->n_documents > FIRST_DOCUMENTS ? s->n_documents : FIRST_DOCUMENTS);
    while (s->cursor != TABLE_CURSOR_END && s->work < work_end && s->n_documents < s->documents_end &&
           pause_after(s->store, PAUSE_EVERY)) {
        s->work_end = s->work + PAUSE_EVERY;
        s->cursor = table_walk(database_table(s->store, 0), s->cursor, add_key_cb, s);
        s->work += KEYSPACE_WORK_KEY;
    }
}

/* The result has the fields from `first` on. */
static struct search_index *scratch_new(const struct store *store, struct iovec altered, unsigned first)
{
    struct search_index *index = search_index_new(altered, store->nodes.secret_seed, &(struct search_error){{0}});

    for (unsigned i = 0; index != NULL && i < first && i < index->definition.n_fields; i++) {
        index->definition.fields[i].flags = SEARCH_NOINDEX;
    }
    return index;
}

/* Adds a round, and assumes that the remaining keys cost as much as those of that round. */
static double extrapolate(struct sample *s)
{
    const double before = charged(s), begin = (double)s->cursor;

    add_round(s);
    const double end = (double)s->cursor, rate = end > begin ? (charged(s) - before) / (end - begin) : 0;
    return charged(s) + MARGIN * rate * ((double)TABLE_CURSOR_END - end);
}

uint64_t search_estimate_growth(struct store *store, const struct search_definition *old, struct iovec altered,
                                uint64_t free_bytes)
{
    struct sample s = {.store = store,
                       .with = scratch_new(store, altered, old->n_fields),
                       .without = scratch_new(store, altered, SEARCH_FIELDS_MAX)};

    if (s.with == NULL || s.without == NULL) { /* both fail if the definition is invalid */
        return 0;
    }
    add_round(&s);
    double bytes = extrapolate(&s);
    while (bytes > (double)free_bytes && charged(&s) <= (double)free_bytes && 2 * s.work <= WORK_MAX &&
           !store->given_up) {
        bytes = extrapolate(&s);
    }
    search_index_free(s.with, store->memory);
    search_index_free(s.without, store->memory);
    return bytes <= 0 ? 0 : bytes < (double)INT64_MAX ? (uint64_t)bytes : INT64_MAX;
}
