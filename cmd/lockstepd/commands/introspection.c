/* COMMAND: describes the commands, their arguments and the positions of their keys. Clients use it for routing and
 * completion. Everything comes from the rows of the command table. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "cmd/lockstepd/calls/modules.h"
#include "cmd/lockstepd/commands/container.h"
#include "cmd/lockstepd/session/session.h"
#include "store/glob.h"

/* How COMMAND INFO names the flags, in its order. */
static const struct {
    unsigned flag;
    const char *word;
} flag_names[] = {
    {COMMAND_WRITE, "write"},
    {COMMAND_READ, "readonly"},
    {COMMAND_DENYOOM, "denyoom"},
    {COMMAND_ADMIN, "admin"},
    {COMMAND_PUBSUB, "pubsub"},
    {COMMAND_NOSCRIPT, "noscript"},
    {COMMAND_BLOCKING, "blocking"},
    {COMMAND_LOADING, "loading"},
    {COMMAND_STALE, "stale"},
    {COMMAND_SKIP_MONITOR, "skip_monitor"},
    {COMMAND_SKIP_SLOWLOG, "skip_slowlog"},
    {COMMAND_FAST, "fast"},
    {COMMAND_NO_AUTH, "no_auth"},
    {COMMAND_ALLOW_BUSY, "allow_busy"},
    {COMMAND_ANY_KEYS, "no_mandatory_keys"},
};
#define FLAG_NAMES (sizeof flag_names / sizeof flag_names[0])

static const struct command_table *call_table(const struct call *call)
{
    return call->session->owner->commands;
}

static bool is_subcommand(const struct command_entry *entry)
{
    return strchr(entry->name, '|') != NULL;
}

/* True if COMMAND lists the entry at the top level. */
static bool is_listed(const struct command_entry *entry)
{
    return !is_subcommand(entry) && (entry->row->flags & COMMAND_HIDDEN) == 0;
}

static const struct command_entry *find_listed(const struct call *call, struct iovec name)
{
    const struct command_entry *entry = command_table_find(call_table(call), name.iov_base, name.iov_len);
    return entry != NULL && is_listed(entry) ? entry : NULL;
}

static unsigned count_listed(const struct call *call)
{
    unsigned n = 0;
    const struct command_entry *entry;
    for (unsigned i = 0; (entry = command_table_at(call_table(call), i)) != NULL; i++) {
        n += is_listed(entry) ? 1 : 0;
    }
    return n;
}

static void for_all_listed(struct call *call, void (*each)(struct call *call, const struct command_entry *entry))
{
    const struct command_entry *entry;
    for (unsigned i = 0; (entry = command_table_at(call_table(call), i)) != NULL; i++) {
        if (is_listed(entry)) {
            each(call, entry);
        }
    }
}

static unsigned count_subcommands(const struct command_entry *container)
{
    unsigned n = 0;
    for (const struct command_entry *sub = container; (sub = command_next_sub(container, sub)) != NULL;) {
        n++;
    }
    return n;
}

/* --- COMMAND INFO ------------------------------------------------------------------------------------------------- */

static void reply_bits(struct call *call, unsigned bits, const char *const *names, const char *prefix)
{
    char text[64];
    resp_write_set(call->out, call->proto, (size_t)__builtin_popcount(bits));
    for (; bits != 0; bits &= bits - 1) {
        (void)snprintf(text, sizeof text, "%s%s", prefix, names[__builtin_ctz(bits)]);
        resp_write_status(call->out, text);
    }
}

/* True if the positions of the keys depend on the arguments (Redis's flag `movablekeys`). */
static bool moves_keys(const struct store_command *row)
{
    return row->reaches != NULL || row->keys[0].last >= KEYS_OF_CONDITIONS || row->keys[1].last >= KEYS_OF_CONDITIONS;
}

static void reply_flags(struct call *call, const struct store_command *row)
{
    const unsigned flags = row->flags;
    size_t n = moves_keys(row) ? 1 : 0;
    for (size_t i = 0; i < FLAG_NAMES; i++) {
        n += (flags & flag_names[i].flag) != 0;
    }
    resp_write_set(call->out, call->proto, n);
    for (size_t i = 0; i < FLAG_NAMES; i++) {
        if ((flags & flag_names[i].flag) != 0) {
            resp_write_status(call->out, flag_names[i].word);
        }
    }
    if (moves_keys(row)) {
        resp_write_status(call->out, "movablekeys");
    }
}

static void reply_tips(struct call *call, const char *tips)
{
    size_t n = tips != NULL ? 1 : 0;
    for (const char *at = tips; at != NULL && (at = strchr(at, ' ')) != NULL; at++) {
        n++;
    }
    resp_write_set(call->out, call->proto, n);
    for (; n > 0; n--) {
        const size_t len = strcspn(tips, " ");
        resp_write_bulk(call->out, tips, len);
        tips += len + 1;
    }
}

static void reply_number(struct call *call, const char *name, int value)
{
    call_bulk_text(call, name);
    resp_write_integer(call->out, value);
}

static void reply_find_keys(struct call *call, const struct store_key_range *range)
{
    const bool counted = range->last == KEYS_COUNTED;
    const bool streams = range->last == KEYS_AFTER_STREAMS;
    call_bulk_text(call, "find_keys");
    resp_write_map(call->out, call->proto, 2);
    call_pair_text(call, "type", counted ? "keynum" : "range");
    call_bulk_text(call, "spec");
    resp_write_map(call->out, call->proto, 3);
    if (counted) {
        reply_number(call, "keynumidx", 0);
        reply_number(call, "firstkey", 1);
    } else {
        reply_number(call, "lastkey", streams ? -1 : range->last < 0 ? range->last : range->last - range->first);
    }
    reply_number(call, "keystep", range->step);
    if (!counted) {
        reply_number(call, "limit", streams ? 2 : 0); /* the keys are the first half of the remaining arguments */
    }
}

/* The keys follow `keyword`, or are at a fixed index if it is NULL. */
static void reply_begin_search(struct call *call, const struct store_key_range *range, const char *keyword)
{
    call_bulk_text(call, "begin_search");
    resp_write_map(call->out, call->proto, 2);
    call_pair_text(call, "type", keyword != NULL ? "keyword" : "index");
    call_bulk_text(call, "spec");
    resp_write_map(call->out, call->proto, keyword != NULL ? 2 : 1);
    if (keyword != NULL) {
        call_pair_text(call, "keyword", keyword);
        reply_number(call, "startfrom", range->first);
    } else {
        reply_number(call, "index", range->last == KEYS_COUNTED ? range->first - 1 : range->first);
    }
}

/* Writes one key specification: where the search for keys begins, and which arguments from there on are keys. */
static void reply_key_range(struct call *call, const struct store_key_range *range, const char *keyword)
{
    resp_write_map(call->out, call->proto, 3);
    call_bulk_text(call, "flags");
    reply_bits(call, range->use, store_key_use_names, "");
    reply_begin_search(call, range, keyword);
    reply_find_keys(call, range);
}

/* Counts the key ranges that have a key specification. The STORE key of SORT, and the keys of conditions and of wrapped
 * commands, have none: clients ask COMMAND GETKEYS for those. */
static unsigned count_key_ranges(const struct store_command *row)
{
    unsigned n = 0;
    while (n < COMMAND_KEY_RANGES && row->keys[n].use != 0 && row->keys[n].last != KEYS_AFTER_STORE &&
           row->keys[n].last != KEYS_AFTER_GUARDS && row->keys[n].last != KEYS_OF_CONDITIONS) {
        n++;
    }
    return n;
}

/* True if the keys have fixed positions. Clients find other keys by the key specifications. */
static bool is_fixed(const struct store_key_range *range)
{
    return range->last < KEYS_OF_CONDITIONS;
}

/* Writes the fields of a COMMAND INFO entry that come before the subcommands. */
static void reply_row(struct call *call, const struct store_command *row)
{
    const unsigned n_ranges = count_key_ranges(row);
    resp_write_array(call->out, 10);
    call_bulk_text(call, row->name);
    resp_write_integer(call->out, row->arity);
    reply_flags(call, row);
    const bool fixed = is_fixed(&row->keys[0]);
    const bool last_fixed = n_ranges > 0 && is_fixed(&row->keys[n_ranges - 1]);
    resp_write_integer(call->out, fixed ? row->keys[0].first : 0);
    resp_write_integer(call->out, last_fixed ? row->keys[n_ranges - 1].last : fixed ? row->keys[0].last : 0);
    resp_write_integer(call->out, fixed ? row->keys[0].step : 0);
    reply_bits(call, store_command_categories(row), store_category_names, "@");
    reply_tips(call, row->tips);
    const bool stores_places = row->keys[1].last == KEYS_AFTER_STORE && (row->categories & CATEGORY_GEO) != 0;
    resp_write_set(call->out, call->proto, n_ranges + (stores_places ? 2 : 0));
    for (unsigned i = 0; i < n_ranges; i++) {
        reply_key_range(call, &row->keys[i], row->keys[i].last == KEYS_AFTER_STREAMS ? "STREAMS" : NULL);
    }
    if (stores_places) {
        struct store_key_range one = row->keys[1];
        one.last = one.first;
        reply_key_range(call, &one, "STORE");
        reply_key_range(call, &one, "STOREDIST");
    }
}

static void reply_info(struct call *call, const struct command_entry *entry)
{
    const unsigned n = count_subcommands(entry);
    struct store_command row = *entry->row;
    row.flags &= n > 0 ? COMMAND_LOADING | COMMAND_STALE : ~0u; /* a container's other flags are internal */
    reply_row(call, &row);
    if (n > 0) {
        resp_write_array(call->out, n);
    } else {
        resp_write_set(call->out, call->proto, 0);
    }
    for (const struct command_entry *sub = entry; (sub = command_next_sub(entry, sub)) != NULL;) {
        reply_row(call, sub->row);
        resp_write_set(call->out, call->proto, 0);
    }
}

/* Refuses a request with more names than there are commands: it has duplicates, and could keep the node busy. */
static bool names_too_many(struct call *call)
{
    const bool too_many = call->argc > 2 + command_table_count(call->session->owner->commands);

    if (too_many) {
        call_error(call, "ERR More commands are named than there are");
    }
    return too_many;
}

void run_command_info(struct call *call)
{
    if (names_too_many(call)) {
        return;
    }
    if (call->argc <= 2) {
        resp_write_array(call->out, count_listed(call));
        for_all_listed(call, reply_info);
        return;
    }
    resp_write_array(call->out, call->argc - 2);
    for (unsigned i = 2; i < call->argc; i++) {
        const struct command_entry *entry = find_listed(call, call->argv[i]);
        if (entry != NULL) {
            reply_info(call, entry);
        } else {
            resp_write_null_array(call->out, call->proto);
        }
    }
}

/* COMMAND without arguments is COMMAND INFO for all commands. */
void run_command(struct call *call)
{
    if (call->argc == 1) {
        run_command_info(call);
    } else {
        command_container(call);
    }
}

void run_command_count(struct call *call)
{
    resp_write_integer(call->out, count_listed(call));
}

/* --- COMMAND DOCS ------------------------------------------------------------------------------------------------- */

static void reply_substring(struct call *call, const char *name, struct store_substring word)
{
    call_bulk_text(call, name);
    resp_write_bulk(call->out, word.text, word.len);
}

static void reply_argument_flags(struct call *call, const struct store_argument *a)
{
    call_bulk_text(call, "flags");
    resp_write_set(call->out, call->proto, (size_t)a->optional + a->multiple + a->multiple_token);
    if (a->optional) {
        resp_write_status(call->out, "optional");
    }
    if (a->multiple) {
        resp_write_status(call->out, "multiple");
    }
    if (a->multiple_token) {
        resp_write_status(call->out, "multiple_token");
    }
}

/* Writes the fields of one argument. Its nested arguments follow as its last field. */
static void reply_argument(struct call *call, const struct store_argument *a)
{
    const bool flags = a->optional || a->multiple;
    char name[64];
    size_t len = a->name.len < sizeof name ? a->name.len : sizeof name;
    for (size_t i = 0; i < len; i++) {
        name[i] = (char)tolower((unsigned char)a->name.text[i]);
    }
    resp_write_map(call->out, call->proto,
                   2 + (size_t)(a->key_range >= 0) + (a->token.len > 0) + (a->since.len > 0) + flags + (a->inside > 0));
    reply_substring(call, "name", (struct store_substring){name, len});
    call_pair_text(call, "type", store_argument_type_names[a->type]);
    if (a->key_range >= 0) {
        reply_number(call, "key_spec_index", a->key_range);
    }
    if (a->token.len > 0) {
        reply_substring(call, "token", a->token);
    }
    if (a->since.len > 0) {
        reply_substring(call, "since", a->since);
    }
    if (flags) {
        reply_argument_flags(call, a);
    }
    if (a->inside > 0) {
        call_bulk_text(call, "arguments");
        resp_write_array(call->out, a->inside);
    }
}

/* Writes a command's documentation and arguments as a map, to which the caller adds `more` fields. */
static void reply_texts(struct call *call, const struct store_command *row, size_t more)
{
    struct store_argument arguments[COMMAND_ARGUMENTS_MAX];
    unsigned outermost;
    const unsigned n = store_command_arguments(row, arguments, &outermost);
    resp_write_map(call->out, call->proto, 3 + (size_t)(row->complexity != NULL) + (size_t)(n > 0) + more);
    call_pair_text(call, "summary", row->summary);
    call_pair_text(call, "since", row->since);
    call_pair_text(call, "group", row->group);
    if (row->complexity != NULL) {
        call_pair_text(call, "complexity", row->complexity);
    }
    if (n > 0) {
        call_bulk_text(call, "arguments");
        resp_write_array(call->out, outermost);
    }
    for (unsigned i = 0; i < n; i++) {
        reply_argument(call, &arguments[i]);
    }
}

static void reply_docs(struct call *call, const struct command_entry *entry)
{
    const unsigned n = count_subcommands(entry);
    call_bulk_text(call, entry->name);
    reply_texts(call, entry->row, n > 0);
    if (n > 0) {
        call_bulk_text(call, "subcommands");
        resp_write_map(call->out, call->proto, n);
    }
    for (const struct command_entry *sub = entry; (sub = command_next_sub(entry, sub)) != NULL;) {
        call_bulk_text(call, sub->name);
        reply_texts(call, sub->row, 0);
    }
}

void run_command_docs(struct call *call)
{
    unsigned n = 0;
    if (names_too_many(call)) {
        return;
    }
    if (call->argc == 2) {
        resp_write_map(call->out, call->proto, count_listed(call));
        for_all_listed(call, reply_docs);
        return;
    }
    for (unsigned i = 2; i < call->argc; i++) {
        n += find_listed(call, call->argv[i]) != NULL ? 1 : 0;
    }
    resp_write_map(call->out, call->proto, n);
    for (unsigned i = 2; i < call->argc; i++) {
        const struct command_entry *entry = find_listed(call, call->argv[i]);
        if (entry != NULL) {
            reply_docs(call, entry);
        }
    }
}

/* --- COMMAND LIST ------------------------------------------------------------------------------------------------- */

enum list_filter { LIST_ALL, LIST_MODULE, LIST_PATTERN, LIST_CATEGORY };

#define LIST_PATTERN_MAX 256u /* in bytes; all command names are much shorter */

static bool in_category(const struct command_entry *entry, struct iovec category)
{
    for (uint32_t bits = command_categories(entry); bits != 0; bits &= bits - 1) {
        if (arg_is(category, store_category_names[__builtin_ctz(bits)])) {
            return true;
        }
    }
    return false;
}

static bool list_matches(const struct command_entry *entry, enum list_filter filter, struct iovec value)
{
    if ((entry->row->flags & COMMAND_HIDDEN) != 0) { /* subcommands are listed, too */
        return false;
    }
    switch (filter) {
    case LIST_ALL:
        return true;
    case LIST_PATTERN:
        return value.iov_len <= LIST_PATTERN_MAX &&
               glob_match(value, (struct iovec){(void *)(uintptr_t)entry->name, entry->name_len});
    case LIST_CATEGORY:
        return in_category(entry, value);
    default:
        return (entry->row->categories & modules_category(value)) != 0;
    }
}

void run_command_list(struct call *call)
{
    enum list_filter filter = LIST_ALL;
    struct iovec value = {.iov_base = NULL, .iov_len = 0};
    if (call->argc == 5 && arg_is(call->argv[2], "filterby")) {
        value = call->argv[4];
        if (arg_is(call->argv[3], "pattern")) {
            filter = LIST_PATTERN;
        } else if (arg_is(call->argv[3], "aclcat")) {
            filter = LIST_CATEGORY;
        } else if (arg_is(call->argv[3], "module")) {
            filter = LIST_MODULE;
        }
    }
    if (call->argc != 2 && filter == LIST_ALL) {
        call_syntax_error(call);
        return;
    }
    unsigned n = 0;
    const struct command_entry *entry;
    for (unsigned i = 0; (entry = command_table_at(call_table(call), i)) != NULL; i++) {
        n += list_matches(entry, filter, value) ? 1 : 0;
    }
    resp_write_set(call->out, call->proto, n);
    for (unsigned i = 0; (entry = command_table_at(call_table(call), i)) != NULL; i++) {
        if (list_matches(entry, filter, value)) {
            call_bulk_text(call, entry->name);
        }
    }
}

/* --- COMMAND GETKEYS ---------------------------------------------------------------------------------------------- */

struct key_list {
    struct call *call;
    bool with_flags;
    size_t n;
};

static void count_key(void *ctx, struct iovec key, unsigned use)
{
    (void)key;
    (void)use;
    ((struct key_list *)ctx)->n++;
}

static void reply_key(void *ctx, struct iovec key, unsigned use)
{
    const struct key_list *list = ctx;
    if (list->with_flags) {
        resp_write_array(list->call->out, 2);
    }
    resp_write_bulk(list->call->out, key.iov_base, key.iov_len);
    if (list->with_flags) {
        reply_bits(list->call, use, store_key_use_names, "");
    }
}

/* True if this command can have keys at all. */
static bool has_keys(const struct command_entry *entry)
{
    bool keys = entry->row->keys[0].use != 0;
    for (const struct command_entry *sub = entry; !keys && (sub = command_next_sub(entry, sub)) != NULL;) {
        keys = sub->row->keys[0].use != 0;
    }
    return keys;
}

static void getkeys(struct call *call, bool with_flags)
{
    const struct command_entry *entry = find_listed(call, call->argv[2]);
    const struct iovec *argv = call->argv + 2;
    const unsigned argc = call->argc - 2;
    struct key_list list = {.call = call, .with_flags = with_flags};
    if (entry == NULL) {
        call_error(call, "ERR Invalid command specified");
    } else if (!has_keys(entry)) {
        call_error(call, "ERR The command has no key arguments");
    } else if (!store_command_arity_ok(entry->row, argc)) {
        call_error(call, "ERR Invalid number of arguments specified for command");
    } else {
        (void)store_command_keys(entry->row, argv, argc, count_key, &list);
        if (list.n == 0 && (entry->row->flags & COMMAND_ANY_KEYS) == 0) {
            call_error(call, "ERR Invalid arguments specified for command");
            return;
        }
        resp_write_array(call->out, list.n);
        (void)store_command_keys(entry->row, argv, argc, reply_key, &list);
    }
}

void run_command_getkeys(struct call *call)
{
    getkeys(call, false);
}

void run_command_getkeysandflags(struct call *call)
{
    getkeys(call, true);
}
