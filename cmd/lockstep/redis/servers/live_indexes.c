/* Creates the indexes of a running server in the cluster. No command dumps a definition, so it comes from FT.INFO. */
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstep/progress.h"
#include "cmd/lockstep/redis/servers/index_info.h"
#include "cmd/lockstep/redis/servers/live.h"
#include "store/arg.h"
#include "store/search_shared.h"

#define LEFT_OUT "some indexes were left out, wholly or in part: the messages name them"

static void mark_incomplete(struct import *import, const char *why)
{
    import->incomplete = import->incomplete != NULL ? import->incomplete : why;
}

/* Reports an index or alias that is left out. Unlike for keys, there is no limit on these messages. */
static void leave_out(struct import *import, const char *what, struct iovec name, struct iovec why)
{
    progress_clear();
    fputs("lockstep import: ", stderr);
    reply_print_quoted(stderr, name.iov_base, name.iov_len);
    fprintf(stderr, " in database 0: left out the %s: %.*s\n", what, (int)(why.iov_len < 300 ? why.iov_len : 300),
            (const char *)why.iov_base);
    mark_incomplete(import, LEFT_OUT);
}

static bool call(struct live *live, const struct iovec *argv, unsigned argc, struct reply_item *reply)
{
    return target_call(&live->import->target, &(struct target_request){.argv = argv, .argc = argc}, reply);
}

/* Drops the index of this name. An alias of this name is deleted first, so that the alias's index survives. */
static bool drop(struct live *live, struct iovec name)
{
    struct reply_item reply;
    return call(live, (const struct iovec[]){arg_of("FT.ALIASDEL"), name}, 2, &reply) &&
           call(live, (const struct iovec[]){arg_of("FT.DROPINDEX"), name}, 2, &reply);
}

static bool put_alias(struct live *live, struct iovec alias, struct iovec index)
{
    struct reply_item reply;
    const bool ok = call(live, (const struct iovec[]){arg_of("FT.ALIASUPDATE"), alias, index}, 3, &reply);
    if (ok && reply_is_error(&reply)) {
        leave_out(live->import, "alias", alias, reply_item_bytes(&reply));
    }
    return ok;
}

static bool copy_aliases(struct live *live, const struct index_command *command)
{
    struct reply_item alias;
    bool ok = true;
    for (struct reply_cursor aliases = command->aliases; ok && reply_read(&aliases, &alias);) {
        ok = put_alias(live, reply_item_bytes(&alias), command->argv[1]) &&
             (names_add(&live->aliases, 0, reply_item_bytes(&alias)) || import_no_memory(live->import));
    }
    return ok;
}

/* Reads the aliases of the cluster's index of this name. */
static bool read_aliases(struct live *live, struct iovec name, struct names *to)
{
    struct index_command *own = malloc(sizeof *own);
    struct reply_item item;
    if (own == NULL) {
        return import_no_memory(live->import);
    }
    bool ok = call(live, (const struct iovec[]){arg_of("FT.INFO"), name}, 2, &item);
    const bool is_found = ok && reply_is_aggregate(&item) && index_info_read(own, live->import->target.inside) &&
                          arg_equal(own->argv[1], name);
    while (ok && is_found && reply_read(&own->aliases, &item)) {
        ok = names_add(to, 0, reply_item_bytes(&item)) || import_no_memory(live->import);
    }
    free(own);
    return ok;
}

static bool replace(struct live *live, const struct index_command *command)
{
    const struct iovec name = command->argv[1];
    struct names aliases = {0};
    struct reply_item reply;
    bool ok =
        read_aliases(live, name, &aliases) && drop(live, name) && call(live, command->argv, command->argc, &reply);
    if (ok && reply_is_error(&reply)) {
        leave_out(live->import, "index", name, reply_item_bytes(&reply));
    }
    for (size_t i = 0; ok && i < aliases.n; i++) {
        ok = put_alias(live, aliases.at[i].text, name);
    }
    names_clear(&aliases);
    return ok;
}

/* Creates the index. An existing one is replaced, unless this import has created it with the same definition. */
static bool create(struct live *live, const struct index_command *command)
{
    struct store_index *parsed = store_index_parse(command->argv, command->argc);
    const bool is_valid = parsed != NULL;
    uint64_t version = is_valid ? parsed->version : 0;
    const struct iovec hash = {&version, sizeof version};
    struct reply_item reply;
    store_index_free(parsed);
    bool ok = call(live, command->argv, command->argc, &reply);
    const bool exists = ok && arg_is(reply_item_bytes(&reply), "Index already exists");
    const bool is_current = exists && names_has(&live->definitions, 0, hash);
    if (exists && is_valid && !is_current) {
        ok = replace(live, command);
    } else if (ok && !is_current && reply_is_error(&reply)) {
        leave_out(live->import, "index", command->argv[1],
                  exists && !is_valid ? arg_of("its definition is not supported, so the cluster keeps its own")
                                      : reply_item_bytes(&reply));
        return true;
    }
    return ok && (names_add(&live->definitions, 0, hash) || import_no_memory(live->import)) &&
           copy_aliases(live, command);
}

/* Sends a command, and stores the last scalar of its array reply. Returns false if there is none, or on a refusal. */
static bool ask_last(struct source *source, const char *const *words, struct reply_item *last)
{
    struct reply_cursor reply;
    struct reply_item item;
    bool has_one = false;
    for (const bool ok = source_ask_array(source, words, &reply); ok && reply_read(&reply, &item);) {
        if (!reply_is_aggregate(&item) && !item.is_null) {
            *last = item;
            has_one = true;
        }
    }
    source->error[0] = '\0';
    return has_one;
}

static bool copy_index(struct live *live, struct source *source, struct iovec name)
{
    struct import *import = live->import;
    struct reply_item synonym;
    struct index_command *command = malloc(sizeof *command);
    char *text = strndup(name.iov_base, name.iov_len);
    struct reply_cursor info;
    bool ok = true;
    if (command == NULL || text == NULL) {
        ok = import_no_memory(import);
    } else if (!source_ask_array(source, (const char *const[]){"FT.INFO", text, NULL}, &info)) {
        leave_out(import, "index", name, arg_of(source->error));
        source->error[0] = '\0';
    } else if (!index_info_read(command, info)) {
        leave_out(import, "index", name, arg_of("the reply to FT.INFO can't be read"));
    } else {
        ok = create(live, command);
    }
    if (ok && ask_last(source, (const char *const[]){"FT.SYNDUMP", text, NULL}, &synonym)) {
        leave_out(import, "synonyms", name, arg_of("write them into your queries, as (a | b)"));
    }
    free(command);
    free(text);
    return ok;
}

/* Warns that FT._LIST was refused, unless the server has no search module. */
static void note_refusal(struct import *import, struct source *source)
{
    char refusal[SOURCE_ERROR_MAX];
    memcpy(refusal, source->error, sizeof refusal);
    char *info = source_ask_text(source, "INFO", "modules");
    if (info != NULL && strstr(info, "name=search,") != NULL) {
        import_fail("warning: indexes, if there are any, are not copied (%s)", refusal);
        mark_incomplete(import, "the indexes could not be listed");
    }
    free(info);
    source->error[0] = '\0';
}

/* What the cluster has before the import changes its default dialect. */
struct own_search {
    char dialect;
    bool has_other_indexes;
};

static bool read_own_search(struct live *live, const struct names *copied, struct own_search *own)
{
    struct reply_item item;
    bool ok = call(live, (const struct iovec[]){arg_of("FT._LIST")}, 1, &item);

    *own = (struct own_search){.dialect = '1'};
    if (ok && reply_is_aggregate(&item)) {
        for (struct reply_cursor list = live->import->target.inside; reply_read(&list, &item);) {
            own->has_other_indexes = own->has_other_indexes || !names_has(copied, 0, reply_item_bytes(&item));
        }
    }
    ok = ok &&
         call(live, (const struct iovec[]){arg_of("CONFIG"), arg_of("GET"), arg_of(STORE_SEARCH_DIALECT)}, 3, &item);
    if (ok && reply_is_aggregate(&item)) {
        for (struct reply_cursor pair = live->import->target.inside; reply_read(&pair, &item);) {
            own->dialect = item.len == 1 ? item.text[0] : own->dialect;
        }
    }
    return ok;
}

/* Sets the cluster's default dialect, unless that could change the meaning of queries that it already serves. */
static bool set_dialect(struct live *live, const struct names *copied, struct iovec dialect)
{
    const struct iovec argv[] = {arg_of("CONFIG"), arg_of("SET"), arg_of(STORE_SEARCH_DIALECT), dialect};
    struct iovec why = arg_of("the cluster has other indexes, or a default of its own");
    struct own_search own;
    struct reply_item reply;

    if (!read_own_search(live, copied, &own)) {
        return false;
    }
    if (arg_equal(dialect, (struct iovec){&own.dialect, 1})) {
        return true;
    }
    if (own.dialect == '1' && !own.has_other_indexes) {
        if (!call(live, argv, 4, &reply)) {
            return false;
        }
        if (!reply_is_error(&reply)) {
            import_fail("note: set " STORE_SEARCH_DIALECT " to %.*s, as on the server", (int)dialect.iov_len,
                        (const char *)dialect.iov_base);
            return true;
        }
        why = reply_item_bytes(&reply);
    }
    import_fail(
        "left out DEFAULT_DIALECT %.*s: here it is %c, so queries without DIALECT can match other documents (%.*s)",
        (int)dialect.iov_len, (const char *)dialect.iov_base, own.dialect, (int)why.iov_len,
        (const char *)why.iov_base);
    mark_incomplete(live->import,
                    "DEFAULT_DIALECT was left out: pass DIALECT with each query, or set " STORE_SEARCH_DIALECT);
    return true;
}

/* Copies the default dialect. Redis 8 has moved that setting from FT.CONFIG to CONFIG, so both are tried. */
static bool copy_dialect(struct live *live, struct source *source, const struct names *copied)
{
    struct reply_item dialect, reply;
    const bool is_lockstep =
        ask_last(source, (const char *const[]){"CONFIG", "GET", STORE_SEARCH_BUDGET, NULL}, &reply);

    if (!is_lockstep) {
        import_fail("note: RediSearch does not reveal aliases and PHONETIC, so they are not copied");
    }
    if (!ask_last(source, (const char *const[]){"FT.CONFIG", "GET", "DEFAULT_DIALECT", NULL}, &dialect) &&
        !ask_last(source, (const char *const[]){"CONFIG", "GET", STORE_SEARCH_DIALECT, NULL}, &dialect)) {
        if (!is_lockstep) {
            import_fail("warning: the server does not reveal its DEFAULT_DIALECT. Set " STORE_SEARCH_DIALECT " to it");
        }
        return true;
    }
    return set_dialect(live, copied, reply_item_bytes(&dialect));
}

/* Copies the indexes of the first server, since all primaries of a Redis Cluster have the same ones. */
bool live_copy_indexes(struct live *live)
{
    struct source *source = &live->servers[0].source;
    struct names names = {0};
    struct reply_cursor list;
    struct reply_item name;
    bool ok = source_select(source, 0);
    if (ok && !source_ask_array(source, (const char *const[]){"FT._LIST", NULL}, &list)) {
        note_refusal(live->import, source);
        return true;
    }
    while (ok && reply_read(&list, &name)) {
        ok = names_add(&names, 0, reply_item_bytes(&name)) || import_no_memory(live->import);
    }
    for (size_t i = 0; ok && i < live->indexes.n; i++) {
        ok = names_has(&names, 0, live->indexes.at[i].text) || drop(live, live->indexes.at[i].text);
    }
    struct names copied = live->aliases;
    live->aliases = (struct names){0};
    for (size_t i = 0; ok && i < names.n; i++) {
        ok = copy_index(live, source, names.at[i].text);
    }
    for (size_t i = 0; ok && i < copied.n; i++) {
        ok = names_has(&live->aliases, 0, copied.at[i].text) ||
             call(live, (const struct iovec[]){arg_of("FT.ALIASDEL"), copied.at[i].text}, 2, &name);
    }
    names_clear(&copied);
    ok = ok && (names.n == 0 || copy_dialect(live, source, &names));
    names_clear(&live->indexes);
    live->indexes = names;
    return ok;
}
