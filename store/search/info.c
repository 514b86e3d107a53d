/* FT.INFO: one group's statistics, and the reply from those of all. Clients read some items by position, so their order
 * is RediSearch's. */
#include "store/search/hidden.h"
#include "store/search/backfill.h"
#include "store/search/part.h"

/* A partial result is an array of the stored definition, these sums, the last failure and its key. */
enum sum { SUM_DOCUMENTS, SUM_FAILED, SUM_POSTINGS, SUM_BYTES, SUM_BUILDING, SUM_DISCARDED, SUM_PROGRESS, SUMS };
#define PROGRESS_WHOLE 1000000

/* While the count pauses, a backfill may change the index. */
static uint64_t count_visible(struct store *store, const struct search_content *c, bool have_failed)
{
    const uint64_t hidden = search_count_hidden(store, c, have_failed);
    const uint64_t all = have_failed ? c->n_failed : c->n_documents;
    return all > hidden ? all - hidden : 0;
}

void part_of_info(struct store *store, const struct search_index *index, struct store_reply *to)
{
    const struct search_content *c = &index->content;
    struct buffer stored = {0};
    uint64_t sums[SUMS] = {[SUM_POSTINGS] = c->terms.count + c->texts.n_postings,
                           [SUM_BYTES] = search_index_charged_bytes(index),
                           [SUM_BUILDING] = index->state < SEARCH_READY,
                           [SUM_DISCARDED] = index->state == SEARCH_DISCARDED,
                           [SUM_PROGRESS] = (uint64_t)(search_backfill_progress(index) * PROGRESS_WHOLE)};

    sums[SUM_DOCUMENTS] = count_visible(store, c, false);
    sums[SUM_FAILED] = count_visible(store, c, true);
    (void)search_definition_encode(&stored, index->definition.about.argv, index->definition.about.argc);
    to->ops->aggregate(to, STORE_ARRAY, SUMS + 3);
    part_put_text(to, buffer_bytes(&stored));
    for (unsigned i = 0; i < SUMS; i++) {
        to->ops->integer(to, (int64_t)sums[i]);
    }
    part_put_text(to, arg_of(index->last_failure.text));
    part_put_text(to, arg_of(index->last_failed_key));
    buffer_fini(&stored);
}

/* --- The reply ---------------------------------------------------------------------------------------------------- */

struct info {
    struct search_definition definition;
    uint64_t sums[SUMS];
    unsigned n_parts;
    struct iovec stored, failure, failed_key;
};

static void put_string(struct store_reply *to, const char *label, struct iovec text)
{
    to->ops->status(to, label);
    part_put_text(to, text);
}

static void put_integer(struct store_reply *to, const char *label, uint64_t number)
{
    to->ops->status(to, label);
    to->ops->integer(to, (int64_t)number);
}

static void put_real(struct store_reply *to, const char *label, double number)
{
    to->ops->status(to, label);
    to->ops->real(to, number);
}

static void put_head(struct store_reply *to, const char *label, enum store_aggregate kind, size_t n)
{
    to->ops->status(to, label);
    to->ops->aggregate(to, kind, n);
}

static void put_list(struct store_reply *to, const char *label, const struct iovec *texts, unsigned n)
{
    put_head(to, label, STORE_ARRAY, n);
    for (unsigned i = 0; i < n; i++) {
        part_put_text(to, texts[i]);
    }
}

static void put_field(struct store_reply *to, int proto, const struct search_field *field)
{
    static const size_t pairs_of_type[] = {
        [SEARCH_TAG] = 4, [SEARCH_NUMERIC] = 3, [SEARCH_TEXT] = 4, [SEARCH_GEO] = 3, [SEARCH_VECTOR] = 7};
    const size_t n_pairs = pairs_of_type[field->type] + (field->is_hnsw ? 2 : 0);
    const size_t n_flags = (size_t)__builtin_popcount(field->flags);

    to->ops->aggregate(to, proto > 2 ? STORE_MAP : STORE_ARRAY, proto > 2 ? n_pairs + 1 : 2 * n_pairs + n_flags);
    put_string(to, "identifier", field->location.identifier);
    put_string(to, "attribute", field->name);
    put_string(to, "type", arg_of(search_type_names[field->type]));
    if (field->type == SEARCH_TAG) {
        put_string(to, "SEPARATOR", field->separator);
    } else if (field->type == SEARCH_TEXT) {
        put_real(to, "WEIGHT", field->weight);
    } else if (field->type == SEARCH_VECTOR) {
        put_string(to, "algorithm", arg_of(field->is_hnsw ? "HNSW" : "FLAT"));
        put_string(to, "data_type", arg_of("FLOAT32"));
        put_integer(to, "dim", field->dimensions);
        put_string(to, "distance_metric", arg_of(search_metric_names[field->metric]));
    }
    if (field->is_hnsw) {
        put_integer(to, "M", field->m);
        put_integer(to, "ef_construction", field->ef_construction);
    }
    if (proto > 2) {
        put_head(to, "flags", STORE_ARRAY, n_flags);
    }
    for (unsigned flags = field->flags; flags != 0; flags &= flags - 1) {
        to->ops->status(to, search_flag_names[__builtin_ctz(flags)]);
    }
}

static void write_cb(void *ctx, struct store_reply *to, int proto)
{
    const struct info *info = ctx;
    const struct search_definition *d = &info->definition;
    const bool has_language = strcmp(d->language, "english") != 0;

    to->ops->aggregate(to, STORE_MAP, d->stop_words != NULL ? 12 : 11);
    put_string(to, "index_name", d->about.argv[1]);
    put_head(to, "index_options", STORE_ARRAY, 0);
    put_head(to, "index_definition", STORE_MAP, has_language ? 4 : 3);
    put_string(to, "key_type", arg_of(d->type == KEYSPACE_HASH ? "HASH" : "JSON"));
    put_list(to, "prefixes", d->about.prefixes, d->about.n_prefixes);
    if (has_language) {
        put_string(to, "default_language", arg_of(d->language));
    }
    put_real(to, "default_score", d->score);
    put_head(to, "attributes", STORE_ARRAY, d->n_fields);
    for (unsigned i = 0; i < d->n_fields; i++) {
        put_field(to, proto, &d->fields[i]);
    }
    put_integer(to, "num_docs", info->sums[SUM_DOCUMENTS]);
    put_integer(to, "num_records", info->sums[SUM_POSTINGS]);
    put_real(to, "total_index_memory_sz_mb", (double)info->sums[SUM_BYTES] / (1024 * 1024));
    put_integer(to, "hash_indexing_failures", info->sums[SUM_FAILED]);
    put_integer(to, "indexing", info->sums[SUM_BUILDING] > 0);
    put_real(to, "percent_indexed", (double)info->sums[SUM_PROGRESS] / PROGRESS_WHOLE / info->n_parts);
    if (d->stop_words != NULL) {
        put_list(to, "stopwords_list", d->stop_words, d->n_stop_words);
    }
    put_head(to, "Index Errors", STORE_MAP, 4);
    put_integer(to, "indexing failures", info->sums[SUM_FAILED]);
    put_string(to, "last indexing error", info->failure);
    put_string(to, "last indexing error key", info->failed_key);
    put_string(to, "background indexing status", arg_of(info->sums[SUM_DISCARDED] > 0 ? "OOM failure" : "OK"));
}

static void read_part(struct part_reader *part, struct info *info)
{
    part_take_array(part, SUMS + 3);
    const struct iovec stored = part_take_text(part);
    if (info->n_parts++ > 0 && !arg_equal(stored, info->stored)) {
        part_fail(part, STORE_SEARCH_OTHER_VERSION);
    }
    info->stored = stored;
    for (unsigned i = 0; i < SUMS; i++) {
        info->sums[i] += part_take_number(part);
    }
    const struct iovec failure = part_take_text(part), failed_key = part_take_text(part);
    if (failure.iov_len > 0) {
        info->failure = failure;
        info->failed_key = failed_key;
    }
}

void store_search_merge_info(const struct reply_reader *parts, unsigned n, struct store_reply *to)
{
    struct info info = {.failure = arg_of("N/A"), .failed_key = arg_of("N/A")};
    struct part_reader part = {0};
    struct search_error error = {{0}};

    for (unsigned i = 0; i < n; i++) {
        part.reader = parts[i];
        read_part(&part, &info);
    }
    if (search_definition_init(&info.definition, info.stored, &error) && part.error.iov_base == NULL) {
        store_reply_forms(to, (struct store_forms){write_cb, &info});
    } else {
        part_fail(&part, PART_MALFORMED);
        to->ops->error(to, part.error.iov_base, part.error.iov_len);
    }
    search_definition_fini(&info.definition);
}
