/* FT.INFO: collects one group's statistics, and merges those of all groups into the reply. Clients read some items by
 * position, so the order is that of RediSearch. */
#include "store/search/hidden.h"
#include "store/search/backfill.h"
#include "store/search/part.h"
#include "store/search_shared.h"

/* A partial result is an array of the stored definition, these sums, the last failure and its key. */
enum sum { SUM_DOCUMENTS, SUM_FAILED, SUM_POSTINGS, SUM_BYTES, SUM_BUILDING, SUM_DISCARDED, SUM_PROGRESS, SUMS };
#define PROGRESS_WHOLE 1000000
#define MEBIBYTE (UINT64_C(1) << 20)

/* Counting hidden documents may pause, and a backfill may change the index meanwhile, so `hidden` may exceed `all`. */
static uint64_t count_visible(struct store *store, const struct search_index_data *c, bool have_failed)
{
    const uint64_t hidden = search_count_hidden(store, c, have_failed);
    const uint64_t all = have_failed ? c->n_failed : c->n_documents;
    return all > hidden ? all - hidden : 0;
}

void part_of_info(struct store *store, const struct search_index *index, struct store_reply *to)
{
    const struct search_index_data *c = &index->content;
    struct buffer stored = {0};
    uint64_t sums[SUMS] = {[SUM_POSTINGS] = c->terms.count + c->texts.n_postings,
                           [SUM_BYTES] = search_index_charged_bytes(index),
                           [SUM_BUILDING] = index->state < SEARCH_READY,
                           [SUM_DISCARDED] = index->state == SEARCH_DISCARDED,
                           [SUM_PROGRESS] = (uint64_t)(search_backfill_progress(index) * PROGRESS_WHOLE)};

    sums[SUM_DOCUMENTS] = count_visible(store, c, false);
    sums[SUM_FAILED] = count_visible(store, c, true);
    (void)search_definition_encode(&stored, &index->definition.about);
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

static const char *const other_sizes[] = {"offset_vectors_sz_mb", "doc_table_size_mb",  "sortable_values_size_mb",
                                          "key_table_size_mb",    "tag_overhead_sz_mb", "text_overhead_sz_mb"};
static const char *const gc_statistics[] = {"bytes_collected",       "total_ms_run",     "total_cycles",
                                            "average_cycle_time_ms", "last_run_time_ms", "gc_numeric_trees_missed",
                                            "gc_blocks_denied"};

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
        put_string(to, "data_type", arg_of(component_type_names[field->component]));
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

/* Writes zeros for statistics of RediSearch's own structures, which clients expect. `labels` ends with NULL. */
static void put_zeros(struct store_reply *to, const char *const *labels)
{
    for (; *labels != NULL; labels++) {
        put_integer(to, *labels, 0);
    }
}

static double ratio(uint64_t a, uint64_t b)
{
    return b > 0 ? (double)a / (double)b : 0;
}

/* Vectors are estimated as one per document and field. All other memory counts as the inverted index. */
static void put_sizes(struct store_reply *to, const struct info *info)
{
    const uint64_t *sums = info->sums;
    uint64_t vector_bytes = 0;

    for (unsigned i = 0; i < info->definition.n_fields; i++) {
        vector_bytes += sums[SUM_DOCUMENTS] * info->definition.fields[i].dimensions * sizeof(float);
    }
    vector_bytes = vector_bytes < sums[SUM_BYTES] ? vector_bytes : sums[SUM_BYTES];
    put_integer(to, "num_docs", sums[SUM_DOCUMENTS]);
    put_integer(to, "max_doc_id", sums[SUM_DOCUMENTS]);
    put_integer(to, "num_terms", 0);
    put_integer(to, "num_records", sums[SUM_POSTINGS]);
    put_real(to, "inverted_sz_mb", ratio(sums[SUM_BYTES] - vector_bytes, MEBIBYTE));
    put_real(to, "vector_index_sz_mb", ratio(vector_bytes, MEBIBYTE));
    put_integer(to, "total_inverted_index_blocks", 0);
    for (size_t i = 0; i < sizeof other_sizes / sizeof *other_sizes; i++) {
        put_real(to, other_sizes[i], 0);
    }
    put_real(to, "total_index_memory_sz_mb", ratio(sums[SUM_BYTES], MEBIBYTE));
    put_real(to, "geoshapes_sz_mb", 0);
    put_real(to, "records_per_doc_avg", ratio(sums[SUM_POSTINGS], sums[SUM_DOCUMENTS]));
    put_real(to, "bytes_per_record_avg", ratio(sums[SUM_BYTES] - vector_bytes, sums[SUM_POSTINGS]));
    put_real(to, "offsets_per_term_avg", 0);
    put_real(to, "offset_bits_per_record_avg", 0);
}

static void put_activity(struct store_reply *to, const struct info *info)
{
    put_integer(to, "hash_indexing_failures", info->sums[SUM_FAILED]);
    put_real(to, "total_indexing_time", 0);
    put_integer(to, "indexing", info->sums[SUM_BUILDING] > 0);
    put_real(to, "percent_indexed", (double)info->sums[SUM_PROGRESS] / PROGRESS_WHOLE / info->n_parts);
    put_zeros(to, (const char *const[]){"number_of_uses", "cleaning", NULL});
    put_head(to, "gc_stats", STORE_MAP, sizeof gc_statistics / sizeof *gc_statistics);
    for (size_t i = 0; i < sizeof gc_statistics / sizeof *gc_statistics; i++) {
        put_real(to, gc_statistics[i], 0);
    }
    put_head(to, "cursor_stats", STORE_MAP, 4);
    put_zeros(to, (const char *const[]){"global_idle", "global_total", "index_capacity", "index_total", NULL});
}

static void put_aliases(struct store_reply *to, struct iovec aliases)
{
    size_t n = 0;

    to->ops->status(to, "aliases");
    to->ops->open(to);
    for (struct iovec alias; store_index_next_alias(&aliases, &alias); n++) {
        part_put_text(to, alias);
    }
    to->ops->close(to, STORE_ARRAY, n);
}

static void write_cb(void *ctx, struct store_reply *to, int proto)
{
    const struct info *info = ctx;
    const struct search_definition *d = &info->definition;
    const bool has_language = strcmp(d->language, "english") != 0;

    to->ops->aggregate(to, STORE_MAP, 34u + (d->about.aliases.iov_len > 0) + (d->stop_words != NULL));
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
    put_sizes(to, info);
    put_activity(to, info);
    if (d->stop_words != NULL) {
        put_list(to, "stopwords_list", d->stop_words, d->n_stop_words);
    }
    put_head(to, "dialect_stats", STORE_MAP, 4);
    put_zeros(to, (const char *const[]){"dialect_1", "dialect_2", "dialect_3", "dialect_4", NULL});
    put_head(to, "Index Errors", STORE_MAP, 4);
    put_integer(to, "indexing failures", info->sums[SUM_FAILED]);
    put_string(to, "last indexing error", info->failure);
    put_string(to, "last indexing error key", info->failed_key);
    put_string(to, "background indexing status", arg_of(info->sums[SUM_DISCARDED] > 0 ? "OOM failure" : "OK"));
    put_head(to, "field statistics", STORE_ARRAY, d->n_fields);
    for (unsigned i = 0; i < d->n_fields; i++) {
        to->ops->aggregate(to, STORE_MAP, 2);
        put_string(to, "identifier", d->fields[i].location.identifier);
        put_string(to, "attribute", d->fields[i].name);
    }
    if (d->about.aliases.iov_len > 0) {
        put_aliases(to, d->about.aliases);
    }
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
