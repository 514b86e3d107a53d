/* FT.ALTER and FT.ALIAS* in one group. They rewrite the stored definitions. */
#include <inttypes.h>

#include "store/commands/search/search.h"
#include "store/keyspace/state.h"
#include "store/script/texts.h"
#include "store/search/backfill.h"
#include "store/search/catalog.h"
#include "store/search/estimate.h"
#include "store/search_shared.h"

#define ALIASES_MAX 64u

/* Finds an index by name or alias. Returns NULL if there is none. */
static const struct search_definition *find(const struct store_call *call, struct iovec name)
{
    const struct search_index *index =
        keyspace_selected(call->store) == 0 ? search_catalog_find(call->store, name) : NULL;
    return index != NULL ? &index->definition : NULL;
}

/* Fails unless the first added argument begins a field. It could otherwise parse as an option of the last old field. */
static void check_fields(const struct search_definition *old, const struct store_index *wanted,
                         struct search_error *error)
{
    struct search_definition parsed = {0};
    struct buffer stored = {0};

    if (search_definition_encode(&stored, wanted) && search_definition_init(&parsed, buffer_bytes(&stored), error) &&
        (parsed.n_fields == old->n_fields ||
         parsed.fields[old->n_fields].location.identifier.iov_base != parsed.about.argv[old->about.argc].iov_base)) {
        search_fail(error, "ERR expected a field after SCHEMA ADD, but `%.*s` is an option",
                    SEARCH_QUOTED(wanted->argv[old->about.argc]));
    }
    search_definition_fini(&parsed);
    buffer_fini(&stored);
}

static void add_fields(struct store_call *call, struct search_error *error)
{
    const struct search_definition *old = find(call, call->argv[1]);
    struct search_options o = {call->argv + 2, call->argv + call->argc, error};
    struct buffer argv = {0};

    if (old == NULL) {
        search_fail(error, STORE_INDEX_UNKNOWN);
        return;
    }
    if (!search_option_is(&o, "SCHEMA") || !search_option_is(&o, "ADD")) {
        search_option_refuse(&o);
        return;
    }
    buffer_add(&argv, arg_span(old->about.argv, old->about.argc * sizeof *o.at));
    buffer_add(&argv, arg_span(o.at, (size_t)(o.end - o.at) * sizeof *o.at));
    const struct store_index wanted = {
        .argv = (const void *)argv.data, .argc = (unsigned)(argv.len / sizeof *o.at), .aliases = old->about.aliases};
    check_fields(old, &wanted, error);
    if (search_ok(error)) {
        search_catalog_put(call->store, &wanted, error);
    }
    buffer_fini(&argv);
}

/* What the index needs beyond its first `n_known` fields. The old fields have a lower margin, so they are estimated
 * apart. */
static uint64_t estimate(struct store *store, const struct search_definition *old, unsigned n_known,
                         struct iovec altered, uint64_t free_bytes)
{
    struct buffer stored = {0};
    uint64_t unbuilt = 0;

    if (n_known < old->n_fields && search_definition_encode(&stored, &old->about)) {
        unbuilt = search_estimate_growth(store, buffer_bytes(&stored), n_known, free_bytes);
    }
    buffer_fini(&stored);
    return unbuilt > free_bytes ? unbuilt
                                : unbuilt + search_estimate_growth(store, altered, old->n_fields, free_bytes - unbuilt);
}

/* Fails if the altered index would not fit into memory. Invalid arguments are left for FT.ALTER to report. */
static void check_memory(struct store_call *call, struct search_error *error)
{
    struct store *store = call->store;
    const struct search_definition *old = store->local.search_limit_bytes != 0 ? find(call, call->argv[1]) : NULL;
    struct store_index *altered = old != NULL ? store_index_alter(&old->about, call->argv, call->argc) : NULL;
    struct buffer stored = {0};

    if (altered != NULL && search_definition_encode(&stored, altered)) {
        const struct search_index *index = search_catalog_find(store, call->argv[1]);
        const struct search_size known = search_backfill_known_size(index);
        /* The estimate includes what was built beyond the known size, so the limit below is raised by that much. */
        const uint64_t built = search_index_charged_bytes(index);
        const uint64_t used = search_estimate_lasting(store) + search_backfill_reserved_bytes(store);
        const uint64_t limit = store->local.search_limit_bytes + (built > known.bytes ? built - known.bytes : 0);
        const uint64_t free_bytes = used < limit ? limit - used : 0;
        const uint64_t growth = estimate(store, old, known.n_fields, buffer_bytes(&stored), free_bytes);
        if (growth > free_bytes) {
            search_fail(error,
                        "OOM the index would need about %" PRIu64 " KiB more, and %" PRIu64
                        " KiB are free. The index is unchanged: delete keys or raise maxmemory first",
                        (growth + 1023) / 1024, free_bytes / 1024);
        }
    }
    store_index_free(altered);
    buffer_fini(&stored);
}

/* --- Aliases ------------------------------------------------------------------------------------------------------ */

static void append(struct buffer *aliases, struct iovec alias)
{
    const size_t bytes = packed_length_bytes(alias.iov_len) + alias.iov_len;

    (void)put_text(buffer_tail_space(aliases, bytes), alias);
    aliases->len += bytes;
}

/* Adds the call's alias to the index, or removes it. Only adding can fail. */
static void set_alias(struct store_call *call, const struct search_definition *index, bool gives,
                      struct search_error *error)
{
    struct store_index wanted = index->about;
    struct buffer aliases = {0};
    unsigned n = 0;

    for (struct iovec alias; store_index_next_alias(&wanted.aliases, &alias); n++) {
        if (!arg_equal(alias, call->argv[1])) {
            append(&aliases, alias);
        }
    }
    if (gives) {
        append(&aliases, call->argv[1]);
    }
    wanted.aliases = buffer_bytes(&aliases);
    if (gives && n >= ALIASES_MAX) {
        search_fail(error, "ERR an index has at most %u aliases", ALIASES_MAX);
    } else {
        search_catalog_put(call->store, &wanted, error);
    }
    buffer_fini(&aliases);
}

static void update_alias(struct store_call *call, struct search_error *error)
{
    const struct iovec alias = call->argv[1];
    const struct search_definition *from = find(call, alias), *to = find(call, call->argv[2]);

    if (to == NULL || !arg_equal(to->about.argv[1], call->argv[2])) {
        search_fail(error, STORE_INDEX_UNKNOWN " (or name is an alias itself)");
    } else if (alias.iov_len == 0 || alias.iov_len > SCRIPT_INDEX_NAME_MAX) {
        search_fail(error, "ERR an alias has 1 to %u bytes", SCRIPT_INDEX_NAME_MAX);
    } else if (from != NULL && arg_equal(from->about.argv[1], alias)) {
        search_fail(error, "Alias conflicts with the name of an index");
    } else if (from != to) {
        set_alias(call, to, true, error);
        if (from != NULL && search_ok(error)) {
            set_alias(call, from, false, error);
        }
    }
}

/* Returns the index that has the call's alias, or NULL if there is none. */
static const struct search_definition *find_aliased(const struct store_call *call)
{
    const struct search_definition *index = find(call, call->argv[1]);
    return index != NULL && !arg_equal(index->about.argv[1], call->argv[1]) ? index : NULL;
}

static void add_alias(struct store_call *call, struct search_error *error)
{
    if (find_aliased(call) != NULL) {
        search_fail(error, "Alias already exists");
    } else {
        update_alias(call, error);
    }
}

static void delete_alias(struct store_call *call, struct search_error *error)
{
    const struct search_definition *index = find_aliased(call);

    if (index == NULL) {
        search_fail(error, "Alias does not exist");
    } else {
        set_alias(call, index, false, error);
    }
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

static void run(struct store_call *call, void (*change)(struct store_call *call, struct search_error *error))
{
    struct search_error error = {{0}};

    if (search_is_allowed(call)) {
        change(call, &error);
        search_reply_outcome(call, &error);
    }
}

void cmd_ft_alter(struct store_call *call)
{
    run(call, add_fields);
}

void cmd_alter_fits(struct store_call *call)
{
    struct search_error error = {{0}};

    if (call->reply == NULL || !search_is_allowed(call)) {
        return;
    }
    check_memory(call, &error);
    if (!call->store->running.given_up) {
        search_reply_outcome(call, &error);
    }
}

void cmd_ft_aliasadd(struct store_call *call)
{
    run(call, add_alias);
}

void cmd_ft_aliasupdate(struct store_call *call)
{
    run(call, update_alias);
}

void cmd_ft_aliasdel(struct store_call *call)
{
    run(call, delete_alias);
}
