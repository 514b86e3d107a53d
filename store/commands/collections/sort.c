/* SORT and SORT_RO: the elements of a list, set or sorted set, in order, or values that belong to them. Elements
 * compare as numbers or as bytes, whatever the locale, and equal ones by their bytes. So all replicas store the same
 * list. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "base/number.h"
#include "store/arg.h"
#include "store/commands/collections/collection.h"
#include "store/commands/collections/sort_options.h"
#include "store/commands/merge_sort.h"
#include "store/commands/number.h"
#include "store/entry/allocate.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/value/zset.h"

/* Bounds (docs/COMPATIBILITY.md): a small command must not keep a node busy for long, nor take all of its memory. */
#define REPLIES_MAX ((uint64_t)16 * 1024 * 1024)
#define WEIGHT_BYTES_MAX ((uint64_t)1024 * 1024 * 1024) /* total size of the BY weights, with ALPHA */
#define NAME_BYTES_MAX ((uint64_t)1024 * 1024 * 1024)   /* total size of the elements in GET's key names */

/* Marks a compressed weight. It is expanded for each comparison, since all of them might not fit into memory. */
#define WEIGHT_COMPRESSED UINT32_MAX
/* Borrowed weights (keyspace_borrow) are copied whole, up to WHOLE_BYTES in all. Of further weights only the first
 * PREFIX_BYTES are copied, up to COPIES_BYTES in all. These are marked WEIGHT_LENT, and are looked up again for each
 * comparison that their prefix does not decide. */
#define WHOLE_BYTES ((size_t)4 * 1024 * 1024)
#define COPIES_BYTES ((size_t)5 * 1024 * 1024)
#define PREFIX_BYTES ((size_t)64)
#define WEIGHT_LENT (UINT32_MAX - 1)

static const char no_prefix[] = "";

/* Element and weight are borrowed from the dataset. There may be millions of items, so their lengths, which are below
 * 512 MiB, take 4 bytes. */
struct sort_item {
    const char *element;
    union {
        double score;
        const char *weight;           /* the weight for ALPHA, or NULL if the element has none */
        const struct key *compressed; /* the weight's key, if `weight_len` is WEIGHT_COMPRESSED */
    };
    uint32_t element_len, weight_len;
};
static_assert(STORE_VALUE_BYTES_MAX <= UINT32_MAX, "lengths fit");

struct sort {
    struct store_call *call;
    struct sort_options options;
    struct sort_finder finder, second; /* the second is for the other side of a comparison */
    struct sort_item *items;
    struct iovec *gets; /* the GET patterns; empty for one that can't find a value */
    char *copies;       /* a buffer of COPIES_BYTES for borrowed weights, or NULL */
    size_t copied_bytes;
    uint64_t n;
    uint64_t from, to; /* the range of items that LIMIT selects */
};

/* Allocates. If memory runs out, SORT with STORE ends the process; a plain SORT replies an error, and gets NULL. */
static void *take_memory(const struct sort *sort, size_t bytes)
{
    const bool is_admitted = keyspace_admits(sort->call->store, 0, sort->options.in_order ? bytes : 2 * bytes);
    void *memory = is_admitted ? malloc(bytes) : NULL;
    if (memory == NULL && is_admitted && sort->options.stores) {
        memory_exhausted(bytes);
    } else if (memory == NULL) {
        reply_error(sort->call, "ERR out of memory: SORT takes %zu bytes", bytes);
    }
    return memory;
}

static struct iovec item_element(const struct sort_item *item)
{
    return (struct iovec){.iov_base = (char *)(uintptr_t)item->element, .iov_len = item->element_len};
}

static struct plain item_weight(const struct sort *sort, struct sort_finder *finder, const struct sort_item *item)
{
    struct iovec bytes = {(char *)(uintptr_t)item->weight, item->weight_len};

    if (item->weight_len == WEIGHT_LENT && !sort_finder_value(finder, sort->options.by, item_element(item), &bytes)) {
        bytes.iov_len = 0; /* the command has been aborted */
    }
    return item->weight_len == WEIGHT_COMPRESSED ? plain_open(sort->call->store, item->compressed)
                                                 : (struct plain){.bytes = bytes};
}

/* --- Elements ----------------------------------------------------------------------------------------------------- */

static struct iovec element_of(const struct value *value, const struct cursor *cursor)
{
    struct zset_member member;
    if (value->type->type != KEYSPACE_ZSET) {
        return cursor->element;
    }
    zset_member_read(&member, cursor->element);
    return member.name;
}

/* Opens the collection to be sorted. Returns false after replying an error. */
static bool open_value(struct store_call *call, struct value *value)
{
    const struct key *key = keyspace_find_read(call->store, call->argv[1]);
    const enum keyspace_type type = key != NULL ? key_type(key) : KEYSPACE_LIST;
    if (type != KEYSPACE_LIST && type != KEYSPACE_SET && type != KEYSPACE_ZSET) {
        reply_wrong_type(call);
        return false;
    }
    value_open(value, key, type);
    return true;
}

/* Sets `from` and `to` by clamping LIMIT's offset and count to the `count` elements. */
static void choose_range(struct sort *sort, uint64_t count)
{
    const int64_t offset = sort->options.offset > 0 ? sort->options.offset : 0;
    const uint64_t from = (uint64_t)offset < count ? (uint64_t)offset : count;
    const uint64_t left = count - from;
    const bool limited = sort->options.count >= 0 && (uint64_t)sort->options.count < left;
    sort->from = from;
    sort->to = from + (limited ? (uint64_t)sort->options.count : left);
}

/* Loads the items; only those of the requested range if no sorting is needed. */
static bool load_items(struct sort *sort, const struct value *value)
{
    const bool in_order = sort->options.in_order, backwards = in_order && sort->options.descending;
    const uint64_t first = in_order ? sort->from : 0;
    struct cursor cursor;
    sort->n = in_order ? sort->to - sort->from : value->count;
    sort->items = take_memory(sort, (sort->n + 1) * sizeof *sort->items);
    if (sort->items == NULL) {
        return false;
    }
    bool more = sort->n > 0 && value_at(value, backwards ? value->count - 1 - first : first, &cursor);
    for (uint64_t i = 0; i < sort->n && more; i++) {
        const struct iovec element = element_of(value, &cursor);
        sort->items[i] = (struct sort_item){.element = element.iov_base, .element_len = (uint32_t)element.iov_len};
        if (!keyspace_should_continue(sort->call->store, KEYSPACE_WORK_ELEMENT)) {
            return false;
        }
        more = backwards ? cursor_previous(&cursor) : cursor_next(&cursor);
    }
    if (in_order) {
        sort->from = 0;
        sort->to = sort->n;
    }
    return true;
}

/* --- Comparing ---------------------------------------------------------------------------------------------------- */

/* Parses a weight as Redis does with strtod: leading spaces are allowed, and what follows a zero byte is ignored. */
static bool parse_score(struct iovec text, double *score)
{
    const char *at = text.iov_base;
    size_t len = text.iov_len > 0 ? strnlen(at, text.iov_len) : 0;
    if (len == 0) {
        *score = 0;
        return true;
    }
    for (; len > 0 && (*at == ' ' || (*at >= '\t' && *at <= '\r')); at++, len--) {
    }
    return number_parse_double((struct iovec){.iov_base = (char *)at, .iov_len = len}, score);
}

static void keep_lent_weight(struct sort *sort, struct sort_item *item, struct iovec weight)
{
    const bool is_whole = weight.iov_len <= PREFIX_BYTES || sort->copied_bytes + weight.iov_len <= WHOLE_BYTES;
    const size_t len = is_whole ? weight.iov_len : PREFIX_BYTES;

    sort->copies = sort->copies != NULL ? sort->copies : malloc(COPIES_BYTES);
    if (sort->copies == NULL || len > COPIES_BYTES - sort->copied_bytes) {
        item->weight = no_prefix;
        item->weight_len = WEIGHT_LENT;
        return;
    }
    item->weight = memcpy(sort->copies + sort->copied_bytes, weight.iov_base, len);
    item->weight_len = is_whole ? (uint32_t)len : WEIGHT_LENT;
    sort->copied_bytes += len;
}

/* Loads the weight that each item is sorted by. Returns false after replying an error. */
static bool load_weights(struct sort *sort)
{
    const bool by = sort->options.by.iov_base != NULL;
    uint64_t bytes = 0;
    for (uint64_t i = 0; i < sort->n; i++) {
        struct sort_item *item = &sort->items[i];
        struct iovec value = item_element(item);
        const bool found = !by || sort_finder_value(&sort->finder, sort->options.by, value, &value);
        bytes += found ? value.iov_len : 0;
        if (sort->options.alpha && found && sort->finder.loan.is_open) {
            keep_lent_weight(sort, item, value);
        } else if (sort->options.alpha && sort->finder.expanded != NULL) {
            item->compressed = sort->finder.expanded;
            item->weight_len = WEIGHT_COMPRESSED;
        } else if (sort->options.alpha) {
            item->weight = found ? value.iov_base : NULL;
            item->weight_len = found ? (uint32_t)value.iov_len : 0;
        } else if (!found) {
            item->score = 0;
        } else if (!parse_score(value, &item->score)) {
            reply_error(sort->call, "ERR One or more scores can't be converted into double");
            return false;
        }
        if (by && bytes > WEIGHT_BYTES_MAX) {
            reply_error(sort->call, "ERR SORT compares at most %llu bytes that BY finds",
                        (unsigned long long)WEIGHT_BYTES_MAX);
            return false;
        }
        if (!keyspace_should_continue(sort->call->store, by ? KEYSPACE_WORK_KEY : KEYSPACE_WORK_ELEMENT)) {
            return false;
        }
    }
    sort_finder_return(&sort->finder);
    return true;
}

/* How many bytes at the start of the weight can be read at `item->weight`. */
static size_t known_bytes(const struct sort_item *item)
{
    if (item->weight_len == WEIGHT_LENT) {
        return item->weight == no_prefix ? 0 : PREFIX_BYTES;
    }
    return item->weight_len == WEIGHT_COMPRESSED ? 0 : item->weight_len;
}

static int compare_weights(struct sort *sort, const struct sort_item *left, const struct sort_item *right)
{
    if (left->weight_len == WEIGHT_LENT || right->weight_len == WEIGHT_LENT) {
        const int order = memcmp(left->weight, right->weight, (size_t)min_u64(known_bytes(left), known_bytes(right)));
        if (order != 0) {
            return order < 0 ? -1 : 1;
        }
    }
    const struct plain a = item_weight(sort, &sort->finder, left);
    const struct plain b = item_weight(sort, &sort->second, right);
    const int order = arg_compare(a.bytes, b.bytes);
    if (a.copy != NULL || b.copy != NULL || left->weight_len == WEIGHT_LENT || right->weight_len == WEIGHT_LENT) {
        sort_finder_return(&sort->second);
        sort_finder_return(&sort->finder);
        plain_close(&a);
        plain_close(&b);
        (void)keyspace_should_continue(sort->call->store, 0);
    }
    return order;
}

static int compare_items(void *ctx, const void *a, const void *b)
{
    struct sort *sort = ctx;
    const struct sort_item *left = a, *right = b;
    int order = 0;
    if (!sort->options.alpha) {
        order = (left->score > right->score) - (left->score < right->score);
    } else if (sort->options.by.iov_base != NULL) {
        const bool has_left = left->weight != NULL, has_right = right->weight != NULL;
        order = has_left && has_right ? compare_weights(sort, left, right) : has_left - has_right;
    }
    if (order == 0) {
        order = arg_compare(item_element(left), item_element(right));
    }
    return sort->options.descending ? -order : order;
}

/* Sorts the items by their weights. Returns false if an error has been replied, or the read was cancelled. */
static bool sort_items(struct sort *sort)
{
    const struct merge_sort by = {.item_bytes = sizeof *sort->items, .compare = compare_items, .ctx = sort};
    if (!load_weights(sort)) {
        return false;
    }
    void *arrays[2] = {sort->items, take_memory(sort, (sort->n + 1) * sizeof *sort->items)};
    if (arrays[1] == NULL) {
        return false;
    }
    const bool goes_on = merge_sort(sort->call->store, arrays, sort->n, &by);
    sort->items = arrays[0];
    free(arrays[1]);
    return goes_on;
}

/* --- Results ------------------------------------------------------------------------------------------------------ */

/* Collects the GET patterns once, since parsing the arguments again for each element could take long. */
static void load_gets(struct sort *sort)
{
    const struct store_call *call = sort->call;
    unsigned at = 2, n = 0;
    enum sort_pattern kind;
    struct iovec pattern;
    sort->gets = must_malloc((sort->options.gets + 1) * sizeof *sort->gets);
    while (n < sort->options.gets &&
           (kind = sort_options_pattern(call->argv, call->argc, &at, &pattern)) != SORT_NO_PATTERN) {
        if (kind == SORT_GET) {
            sort->gets[n++] = pattern.iov_len == 1 || sort_pattern_names_keys(pattern) ? pattern : (struct iovec){0};
        }
    }
    assert(n == sort->options.gets);
}

/* Limits the bytes that the GET patterns copy from elements into key names. Returns false after replying an error. */
static bool names_ok(const struct sort *sort)
{
    const bool wraps = sort->call->level < LEVEL_BOUNDS; /* old log entries keep the old overflow */
    uint64_t bytes = 0;
    for (uint64_t i = sort->from; i < sort->to && sort->options.gets > 0 && bytes <= NAME_BYTES_MAX; i++) {
        const uint64_t more = (uint64_t)sort->items[i].element_len * sort->options.gets;
        bytes += wraps ? (uint32_t)more : more;
    }
    if (bytes > NAME_BYTES_MAX) {
        reply_error(sort->call, "ERR SORT puts at most %llu bytes of elements into patterns: use LIMIT",
                    (unsigned long long)NAME_BYTES_MAX);
    }
    return bytes <= NAME_BYTES_MAX;
}

/* Calls `each` for every result, with an iov_base of NULL for a value that is missing, until it returns false. */
static void each_result(struct sort *sort, bool (*each)(void *ctx, struct iovec value), void *ctx)
{
    for (uint64_t i = sort->from; i < sort->to; i++) {
        const struct iovec element = item_element(&sort->items[i]);
        struct iovec value;
        if (sort->options.gets == 0 && !each(ctx, element)) {
            return;
        }
        for (unsigned k = 0; k < sort->options.gets; k++) {
            const bool found = sort_finder_value(&sort->finder, sort->gets[k], element, &value);
            if (!each(ctx, found ? value : (struct iovec){0}) ||
                !keyspace_should_continue(sort->call->store, KEYSPACE_WORK_KEY + element.iov_len)) {
                return;
            }
        }
    }
}

static bool reply_cb(void *ctx, struct iovec value)
{
    struct store_call *call = ctx;
    if (value.iov_base != NULL) {
        reply_bulk(call, value);
    } else {
        reply_null(call);
    }
    return keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT);
}

static bool add_bytes_cb(void *ctx, struct iovec value)
{
    uint64_t *bytes = ctx;
    *bytes += value.iov_len + KEYSPACE_ELEMENT_BYTES_MAX;
    return *bytes <= SORT_STORED_BYTES_MAX;
}

static bool append_cb(void *ctx, struct iovec value)
{
    struct value_change *list = ctx;
    struct cursor cursor;
    char none[1];
    if (!keyspace_admits(list->store, value_bytes(&list->value) + value.iov_len, 0)) {
        return false;
    }
    value.iov_base = value.iov_base != NULL ? value.iov_base : none; /* a missing value is stored as an empty one */
    (void)value_at(&list->value, list->value.count, &cursor);
    value_insert(list, &cursor, (struct chunks){.at = &value, .n = 1});
    return keyspace_should_continue(list->store, KEYSPACE_WORK_KEY);
}

static void store_results(struct sort *sort)
{
    struct store_call *call = sort->call;
    struct value_change list;
    uint64_t bytes = 0;
    if (sort->options.gets > 0) {
        each_result(sort, add_bytes_cb, &bytes);
        sort_finder_return(&sort->finder);
    }
    if (bytes > SORT_STORED_BYTES_MAX) {
        reply_error(call, "ERR SORT stores at most %u bytes that GET finds: use LIMIT", SORT_STORED_BYTES_MAX);
        return;
    }
    value_change_begin_new(&list, call->store, sort->options.to, KEYSPACE_LIST);
    each_result(sort, append_cb, &list);
    sort_finder_return(&sort->finder);
    const uint64_t n = list.value.count;
    value_change_end(&list, n > 0 ? STORE_EVENT_SORTSTORE : STORE_EVENT_DEL);
    reply_integer(call, (int64_t)n);
}

static void give_results(struct sort *sort)
{
    const uint64_t each = sort->options.gets > 0 ? sort->options.gets : 1, n = (sort->to - sort->from) * each;
    if (!names_ok(sort)) {
        return;
    }
    load_gets(sort);
    if (sort->options.stores) {
        store_results(sort);
    } else if (n > REPLIES_MAX) {
        reply_error(sort->call, "ERR SORT replies at most %llu values: use LIMIT", (unsigned long long)REPLIES_MAX);
    } else {
        reply_array(sort->call, n);
        each_result(sort, reply_cb, sort->call);
    }
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

void cmd_sort(struct store_call *call)
{
    struct sort sort = {.call = call};
    struct value value;
    if (!sort_options_parse(call, &sort.options) || !open_value(call, &value)) {
        return;
    }
    if (call->reply == NULL && !sort.options.stores) {
        return; /* no client waits for the reply */
    }
    if (sort.options.in_order && value.type->type == KEYSPACE_SET) {
        /* A set has no defined order, so sort it by its bytes even if no sorting was requested. */
        sort.options.in_order = false;
        sort.options.alpha = true;
    }
    choose_range(&sort, value.count);
    if ((sort.options.in_order ? sort.to - sort.from : value.count) > SORT_ELEMENTS_MAX) {
        reply_error(call, "ERR SORT takes at most %u elements", SORT_ELEMENTS_MAX);
        return;
    }
    sort_finder_init(&sort.finder, call->store);
    sort_finder_init(&sort.second, call->store);
    if (load_items(&sort, &value) && (sort.options.in_order || sort_items(&sort))) {
        give_results(&sort);
    }
    sort_finder_fini(&sort.second);
    sort_finder_fini(&sort.finder);
    free(sort.copies);
    free(sort.items);
    free(sort.gets);
}

/* Calls `each` for the keys that a pattern refers to. Reopens `source` each time: `each` may add keys to the store. */
static void each_key(struct sort_finder *finder, struct iovec source, struct iovec pattern,
                     void (*each)(void *ctx, struct iovec key), void *ctx)
{
    struct cursor cursor;
    struct value value;
    for (uint64_t rank = 0; keyspace_should_continue(finder->store, KEYSPACE_WORK_KEY); rank++) {
        const struct key *key = keyspace_find(finder->store, source);
        if (key == NULL || key_type(key) == KEYSPACE_STRING) {
            return;
        }
        value_open(&value, key, key_type(key));
        if (!value_at(&value, rank, &cursor)) {
            return;
        }
        each(ctx, sort_finder_key(finder, pattern, element_of(&value, &cursor)));
    }
}

bool sort_reaches(struct store *store, const struct iovec *argv, unsigned argc,
                  void (*each)(void *ctx, struct iovec key), void *ctx)
{
    struct sort_finder finder;
    struct iovec pattern;
    unsigned at = 2;
    bool reaches = false;
    sort_finder_init(&finder, store);
    while (sort_options_pattern(argv, argc, &at, &pattern) != SORT_NO_PATTERN) {
        if (sort_pattern_names_keys(pattern)) {
            reaches = true;
            if (store == NULL) {
                break;
            }
            each_key(&finder, argv[1], pattern, each, ctx);
        }
    }
    sort_finder_fini(&finder);
    return reaches;
}
