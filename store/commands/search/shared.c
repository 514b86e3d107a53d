/* The commands of store/search_shared.h. */
#include "store/entry/allocate.h"
#include "store/search_shared.h"

#include <assert.h>
#include <stdlib.h>

#include "store/commands/call.h"
#include "store/commands/search/search.h"
#include "store/recovery.h"
#include "store/search/backfill.h"
#include "store/search/catalog.h"
#include "store/search/hidden.h"
#include "store/slots.h"

static_assert(offsetof(struct search_definition, about) == 0, "one pointer is both");

struct store_index *store_index_decode(struct iovec definition)
{
    struct search_definition *decoded = must_malloc(sizeof *decoded);
    if (!search_definition_init(decoded, definition, &(struct search_error){{0}})) {
        store_index_free(&decoded->about);
        return NULL;
    }
    return &decoded->about;
}

struct store_index *store_index_parse(const struct iovec *argv, unsigned argc)
{
    struct buffer stored = {0};
    struct store_index *index = search_definition_encode(&stored, &(struct store_index){.argv = argv, .argc = argc})
                                    ? store_index_decode(buffer_bytes(&stored))
                                    : NULL;
    buffer_fini(&stored);
    return index;
}

struct store_index *store_index_alter(const struct store_index *index, const struct iovec *argv, unsigned argc)
{
    enum { FIRST_FIELD = 4 }; /* FT.ALTER index SCHEMA ADD */
    struct buffer all = {0};

    if (argc <= FIRST_FIELD) {
        return NULL;
    }
    buffer_add(&all, arg_span(index->argv, index->argc * sizeof *argv));
    buffer_add(&all, arg_span(argv + FIRST_FIELD, (argc - FIRST_FIELD) * sizeof *argv));
    struct store_index *altered = store_index_parse((const void *)all.data, (unsigned)(all.len / sizeof *argv));
    buffer_fini(&all);
    return altered;
}

void store_index_free(struct store_index *index)
{
    if (index != NULL) {
        search_definition_fini((struct search_definition *)index);
        free(index);
    }
}

bool store_index_fits_level(const struct store_index *index, unsigned level)
{
    struct buffer stored = {0};
    const bool fits = search_definition_encode(&stored, index) &&
                      search_definition_check(buffer_bytes(&stored), level, &(struct search_error){{0}});
    buffer_fini(&stored);
    return fits;
}

bool store_index_continues(const struct store_index *index, const struct store_index *old)
{
    bool is_equal = old->argc <= index->argc;
    for (unsigned i = 1; is_equal && i < old->argc; i++) {
        is_equal = arg_equal(old->argv[i], index->argv[i]);
    }
    return is_equal;
}

bool store_index_overlaps(const struct store_index *index, struct iovec prefix)
{
    bool overlaps = false;
    for (unsigned i = 0; i < index->n_prefixes && !overlaps; i++) {
        overlaps = arg_begins_with(index->prefixes[i], prefix) || arg_begins_with(prefix, index->prefixes[i]);
    }
    return overlaps;
}

/* Executes another command, with the arguments from `skipped` on. */
static void call_as(const struct store_call *call, const char *name, unsigned skipped)
{
    struct store_call inner = *call;
    inner.command = store_command_find(name, strlen(name));
    inner.argv += skipped;
    inner.argc -= skipped;
    if (store_command_arity_ok(inner.command, inner.argc)) {
        inner.command->exec(&inner);
    } else {
        reply_syntax_error(&inner);
    }
}

/* Finds the slots whose keys are visible. Returns false if some are frozen for a move or a recovery, so that their keys
 * must not change. */
static bool find_slots(const struct store *store, struct slot_set *slots)
{
    bool are_open = !store_is_recovering(store);
    *slots = (struct slot_set){{0}};
    for (unsigned slot = 0, end; slot < KEY_SLOTS; slot = end) {
        const enum store_slot_state state = store_is_sharded(store) ? store_slot_state(store, slot) : STORE_SLOT_OPEN;
        end = store_slot_run_end(store, slot);
        (void)slot_set_put(slots, slot, end, state == STORE_SLOT_OPEN || state == STORE_SLOT_FROZEN);
        are_open = are_open && state != STORE_SLOT_FROZEN;
    }
    return are_open;
}

/* Replies the covered slots: none while keys are copied to another group, to force a retry. `index` may be NULL. */
static void reply_slots(struct store_call *call, const struct slot_set *slots, const struct store_index *index)
{
    struct buffer bytes = {0};
    struct iovec group;
    static const struct slot_set none;
    slots = index != NULL && search_meets_copy(call->store, index) ? &none : slots;
    buffer_add(&bytes, arg_span(slots, sizeof *slots));
    for (unsigned cursor = 0; index != NULL && search_next_assigned_group(call->store, index, &cursor, &group);) {
        buffer_add(&bytes, group);
        buffer_add(&bytes, arg_span("", 1));
    }
    reply_bulk(call, buffer_bytes(&bytes));
    buffer_fini(&bytes);
}

/* --- Reads -------------------------------------------------------------------------------------------------------- */

static void reply_definition(struct store_call *call, const struct store_index *index)
{
    struct buffer stored = {0};
    (void)search_definition_encode(&stored, index);
    reply_bulk(call, buffer_bytes(&stored));
    buffer_fini(&stored);
}

void cmd_indexes(struct store_call *call)
{
    struct store_index index;
    unsigned n = 0;
    reply_array_open(call);
    for (; store_index_at(call->store, n, &index); n++) {
        reply_definition(call, &index);
    }
    reply_array_close(call, n);
}

/* Begins the reply: the covered slots, the catalog's digest, the definition. The caller adds its partial result. */
static void reply_coverage(struct store_call *call, bool is_packed)
{
    struct store_index index;
    struct slot_set slots;
    const bool exists = store_index_find(call->store, call->argv[1], &index);
    (void)find_slots(call->store, &slots);
    reply_array(call, is_packed ? 5 : 4);
    reply_slots(call, &slots, exists ? &index : NULL);
    reply_integer(call, (int64_t)(search_catalog_digest(call->store) >> 1));
    if (exists) {
        reply_definition(call, &index);
    } else {
        reply_text(call, "");
    }
    if (is_packed) {
        reply_integer(call, query_default_dialect(call->store));
    }
}

void cmd_query(struct store_call *call)
{
    reply_coverage(call, false);
    call_as(call, STORE_SEARCH_PART_COMMAND, 0);
}

void cmd_query_info(struct store_call *call)
{
    reply_coverage(call, false);
    call_as(call, STORE_SEARCH_INFO_PART_COMMAND, 0);
}

void cmd_query_aggregate(struct store_call *call)
{
    reply_coverage(call, false);
    search_aggregate(call, AGG_PART);
}

void cmd_query_tags(struct store_call *call)
{
    reply_coverage(call, false);
    search_list_tags(call, AGG_PART);
}

void cmd_packed_search(struct store_call *call)
{
    reply_coverage(call, true);
    search_documents(call, AGG_PACKED_PART);
}

void cmd_packed_aggregate(struct store_call *call)
{
    reply_coverage(call, true);
    search_aggregate(call, AGG_PACKED_PART);
}

void cmd_packed_tags(struct store_call *call)
{
    reply_coverage(call, true);
    search_list_tags(call, AGG_PACKED_PART);
}

/* --- Writes ------------------------------------------------------------------------------------------------------- */

static void copy(struct store_call *call, struct store_index *const *wanted, unsigned n)
{
    struct search_error error = {{0}};
    uint64_t versions[SEARCH_INDEXES_MAX] = {0};
    struct search_size before[SEARCH_INDEXES_MAX] = {0};
    for (unsigned i = 0; i < n; i++) {
        const struct search_index *old = search_catalog_find(call->store, wanted[i]->argv[1]);
        versions[i] = wanted[i]->version;
        before[i] = search_backfill_known_size(old != NULL && old->definition.about.argc < wanted[i]->argc &&
                                                       store_index_continues(wanted[i], &old->definition.about)
                                                   ? old
                                                   : NULL);
    }
    search_catalog_keep(call->store, versions, n);
    for (unsigned i = 0; i < n && search_ok(&error); i++) {
        search_catalog_put(call->store, wanted[i], &error);
        if (search_ok(&error) && before[i].n_fields > 0) {
            search_catalog_find(call->store, wanted[i]->argv[1])->before = before[i];
        }
    }
    search_reply_outcome(call, &error);
}

static void drop(struct store_call *call, const struct store_index *expected)
{
    struct search_index *index = search_catalog_find(call->store, expected->argv[1]);
    if (index == NULL || index->definition.about.version != expected->version) {
        reply_error(call, STORE_INDEX_UNKNOWN); /* another client has dropped it */
        return;
    }
    search_catalog_drop(call->store, index);
    reply_ok(call);
}

static void purge(struct store_call *call, const struct store_index *index)
{
    struct slot_set slots;
    if (find_slots(call->store, &slots) && !search_meets_copy(call->store, index)) {
        search_delete_documents(call->store, (const struct search_definition *)index);
    } else {
        slots = (struct slot_set){{0}};
    }
    reply_slots(call, &slots, index);
}

void cmd_index(struct store_call *call)
{
    struct store_index *given[SEARCH_INDEXES_MAX];
    const struct iovec how = call->argv[1];
    unsigned n = 0;
    if (arg_is(how, "create")) {
        call_as(call, "ft.create", 1);
        return;
    }
    while (n < SEARCH_INDEXES_MAX && n + 2 < call->argc && (given[n] = store_index_decode(call->argv[n + 2])) != NULL) {
        n++;
    }
    bool is_valid = n + 2 == call->argc;
    for (unsigned i = 0; is_valid && i < n; i++) {
        is_valid = store_index_fits_level(given[i], call->level);
    }
    if (is_valid && arg_is(how, "copy")) {
        copy(call, given, n);
    } else if (is_valid && n == 1 && arg_is(how, "drop")) {
        drop(call, given[0]);
    } else if (is_valid && n == 1 && arg_is(how, "purge")) {
        purge(call, given[0]);
    } else {
        reply_syntax_error(call);
    }
    while (n > 0) {
        store_index_free(given[--n]);
    }
}

void cmd_alter_index(struct store_call *call)
{
    static const char *const names[] = {"ft.alter", "ft.aliasadd", "ft.aliasupdate", "ft.aliasdel"};
    const uint64_t digest = search_catalog_digest(call->store);

    if (!arg_equal(call->argv[1], arg_span(&digest, sizeof digest))) {
        reply_integer(call, 0);
        return;
    }
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (arg_is(call->argv[2], names[i])) {
            call_as(call, names[i], 2);
            return;
        }
    }
    reply_syntax_error(call);
}
