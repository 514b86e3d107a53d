#include "cmd/lockstepd/control/copies/state.h"

#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/files/shard_text.h"
#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/node/join/records.h"
#include "store/arg.h"
#include "store/command.h"
#include "store/libraries.h"

/* No more users are added to a command above this size, which is half of the smallest max-entry-size. */
#define COMMAND_BYTES (32u * 1024)
#define PREFIX_BYTES (sizeof STORE_USER_PREFIX - 1)
#define ITEM_ELEMENTS 3u

/* These values are part of the encoded format. */
enum kind { KIND_USER = 1, KIND_NUMBER, KIND_TEXT, KIND_LIBRARY };

struct copies_item {
    enum kind kind;
    struct iovec name, value; /* the name of a user has no prefix */
    uint64_t revision;        /* set only for an item that was read from a store */
};

/* --- A store's items ---------------------------------------------------------------------------------------------- */

struct cursor {
    unsigned setting, library;
};

static bool is_shard_row(struct iovec name)
{
    const size_t len = sizeof SHARD_ROW_SETTING_PREFIX - 1;

    return name.iov_len > len && isdigit(((const unsigned char *)name.iov_base)[len]) &&
           memcmp(name.iov_base, SHARD_ROW_SETTING_PREFIX, len) == 0;
}

/* Converts a setting to an item. Returns false if the setting is not shared, but kept by each shard for itself. */
static bool item_of(const struct store_setting *setting, struct copies_item *item)
{
    if (is_shard_row(setting->name)) {
        return false; /* skips the slow option lookup, which every pull would do for every shard's row */
    }
    *item = (struct copies_item){.name = setting->name, .value = setting->value, .revision = setting->revision};
    if (arg_begins_with(setting->name, arg_of(STORE_USER_PREFIX))) {
        item->kind = KIND_USER;
        item->name = (struct iovec){(char *)item->name.iov_base + PREFIX_BYTES, item->name.iov_len - PREFIX_BYTES};
        return true;
    }
    const struct config_option *option = config_option_named(setting->name);
    item->kind = setting->type == STORE_SETTING_NUMBER ? KIND_NUMBER : KIND_TEXT;
    return (option != NULL && option->change == CONFIG_CLUSTER) ||
           arg_begins_with(setting->name, arg_of(RECORD_SHARED));
}

static bool next_item(const struct store *store, struct cursor *cursor, struct copies_item *item)
{
    struct store_setting setting;
    struct store_library library;

    while (store_setting_at(store, cursor->setting, &setting)) {
        cursor->setting++;
        if (item_of(&setting, item)) {
            return true;
        }
    }
    if (!store_library_next(store, &cursor->library, &library)) {
        return false;
    }
    *item = (struct copies_item){KIND_LIBRARY, library.name, library.text, library.revision};
    return true;
}

static bool find_setting(const struct store *store, const char *prefix, struct iovec name,
                         struct store_setting *setting)
{
    char whole[STORE_SETTING_NAME_MAX + 1];
    const size_t len = strlen(prefix);

    if (name.iov_len > 0 && name.iov_len <= STORE_SETTING_NAME_MAX - len) {
        memcpy(whole, prefix, len);
        memcpy(whole + len, name.iov_base, name.iov_len);
        whole[len + name.iov_len] = '\0';
        if (store_setting_find(store, whole, setting)) {
            return true;
        }
    }
    *setting = (struct store_setting){.value = arg_of("")};
    return false;
}

bool copies_find_user(const struct store *store, struct iovec name, struct store_setting *setting)
{
    return find_setting(store, STORE_USER_PREFIX, name, setting);
}

struct copies_mark copies_state_mark(const struct store *store)
{
    struct copies_mark mark = {.n = 0};
    struct copies_item item;

    for (struct cursor cursor = {0, 0}; next_item(store, &cursor, &item); mark.n++) {
        mark.newest = item.revision > mark.newest ? item.revision : mark.newest;
    }
    return mark;
}

uint64_t copies_state_version(const struct store *store)
{
    uint64_t version;

    return store_setting_number(store, COPIES_VERSION_SETTING, &version) ? version : 0;
}

/* --- As a reply --------------------------------------------------------------------------------------------------- */

void copies_state_write(const struct store *store, uint64_t version, struct store_reply *reply)
{
    struct copies_item item;

    reply->ops->aggregate(reply, STORE_ARRAY, 1 + ITEM_ELEMENTS * copies_state_mark(store).n);
    reply->ops->integer(reply, (int64_t)version);
    for (struct cursor cursor = {0, 0}; next_item(store, &cursor, &item);) {
        reply->ops->integer(reply, item.kind);
        reply->ops->bulk(reply, item.name.iov_base, item.name.iov_len);
        reply->ops->bulk(reply, item.value.iov_base, item.value.iov_len);
    }
}

static int compare_cb(const void *first, const void *second)
{
    const struct copies_item *a = first, *b = second;

    if (a->kind != b->kind) {
        return a->kind < b->kind ? -1 : 1;
    }
    if (a->name.iov_len != b->name.iov_len) {
        return a->name.iov_len < b->name.iov_len ? -1 : 1;
    }
    return memcmp(a->name.iov_base, b->name.iov_base, a->name.iov_len);
}

static bool take(struct reply_reader *reader, enum reply_kind kind, struct reply_element *element)
{
    reply_next(reader, element);
    return element->kind == kind;
}

/* Parses one item. Refuses an item that no store could hold, since it would be submitted again forever. */
static bool read_item(struct reply_reader *reader, struct copies_item *item)
{
    struct reply_element kind, name, value;

    if (!take(reader, REPLY_INTEGER, &kind) || !take(reader, REPLY_BULK, &name) || !take(reader, REPLY_BULK, &value) ||
        kind.integer < KIND_USER || kind.integer > KIND_LIBRARY) {
        return false;
    }
    *item = (struct copies_item){.kind = (enum kind)kind.integer, .name = name.text, .value = value.text};
    return name.text.iov_len > 0 && memchr(name.text.iov_base, '\0', name.text.iov_len) == NULL &&
           (item->kind != KIND_USER || value.text.iov_len > 0);
}

static bool read_items(struct copies_state *state, struct reply_reader *reader)
{
    for (size_t i = 0; i < state->n; i++) {
        if (!read_item(reader, &state->items[i])) {
            return false;
        }
    }
    qsort(state->items, state->n, sizeof *state->items, compare_cb);
    for (size_t i = 1; i < state->n; i++) {
        if (compare_cb(&state->items[i - 1], &state->items[i]) == 0) {
            return false;
        }
    }
    return true;
}

struct copies_state *copies_state_new(const struct reply_reader *reply)
{
    struct reply_reader reader = *reply;
    struct reply_element all, version;

    if (!take(&reader, REPLY_ARRAY, &all) || all.n % ITEM_ELEMENTS != 1 || !take(&reader, REPLY_INTEGER, &version) ||
        version.integer <= 0) {
        return NULL;
    }
    struct copies_state *state = malloc(sizeof *state + reader.left);
    if (state == NULL) {
        return NULL;
    }
    state->version = (uint64_t)version.integer;
    state->is_only_libraries = false;
    state->n = all.n / ITEM_ELEMENTS;
    state->items = calloc(state->n + 1, sizeof *state->items);
    memcpy(state->bytes, reader.at, reader.left);
    reader.at = state->bytes;
    if (state->items == NULL || !read_items(state, &reader)) {
        copies_state_free(state);
        return NULL;
    }
    return state;
}

void copies_state_keep_libraries(struct copies_state *state)
{
    state->is_only_libraries = true;
}

void copies_state_free(struct copies_state *state)
{
    if (state != NULL) {
        free(state->items);
        free(state);
    }
}

/* --- Differences -------------------------------------------------------------------------------------------------- */

static bool lacks(const struct copies_state *state, const struct copies_item *item)
{
    return bsearch(item, state->items, state->n, sizeof *item, compare_cb) == NULL;
}

static void begin(struct copies_command *command, const char *name, const char *how)
{
    command->argc = 0;
    command->bytes = 0;
    command->argv[command->argc++] = arg_of(name);
    if (how != NULL) {
        command->argv[command->argc++] = arg_of(how);
    }
}

static bool has_capacity(const struct copies_command *command)
{
    return command->argc / 3 < COPIES_ITEMS_PER_COMMAND && command->bytes < COMMAND_BYTES;
}

/* Formats a number for the item that is added to `command` next. */
static struct iovec number_of(struct copies_command *command, uint64_t number)
{
    char *text = command->numbers[command->argc / 3];

    (void)snprintf(text, sizeof command->numbers[0], "%" PRIu64, number);
    return arg_of(text);
}

static void add(struct copies_command *command, struct iovec name, struct iovec middle, struct iovec value)
{
    assert(has_capacity(command));
    command->argv[command->argc++] = name;
    command->argv[command->argc++] = middle;
    command->argv[command->argc++] = value;
    command->bytes += name.iov_len + middle.iov_len + value.iov_len;
}

/* Builds the next command that changes users, if any differ. Removals come first, since they free capacity. */
static bool next_users(const struct copies_state *state, const struct store *store, struct copies_command *command)
{
    struct store_setting known;
    struct copies_item own;

    begin(command, STORE_USERS_COMMAND, NULL);
    for (struct cursor cursor = {0, 0}; has_capacity(command) && next_item(store, &cursor, &own);) {
        if (own.kind == KIND_USER && lacks(state, &own)) {
            add(command, own.name, number_of(command, own.revision), arg_of(""));
        }
    }
    for (const struct copies_item *item = state->items; item < state->items + state->n && has_capacity(command);
         item++) {
        if (item->kind == KIND_USER &&
            (!copies_find_user(store, item->name, &known) || !arg_equal(known.value, item->value))) {
            add(command, item->name, number_of(command, known.revision), item->value);
        }
    }
    return command->argc > 1;
}

/* Builds the next command that changes options, if any differ. Options are never removed. An option that only a newer
 * version knows is stored, too. */
static bool next_options(const struct copies_state *state, const struct store *store, struct copies_command *command)
{
    struct store_setting known;

    begin(command, STORE_SETTINGS_COMMAND, "always");
    for (const struct copies_item *item = state->items; item < state->items + state->n && has_capacity(command);
         item++) {
        if ((item->kind == KIND_NUMBER || item->kind == KIND_TEXT) &&
            (!find_setting(store, "", item->name, &known) || !arg_equal(known.value, item->value))) {
            add(command, item->name, arg_of(item->kind == KIND_NUMBER ? "number" : "text"), item->value);
        }
    }
    return command->argc > 2;
}

static bool next_library(const struct copies_state *state, const struct store *store, struct copies_command *command)
{
    struct store_library known;

    for (unsigned cursor = 0; store_library_next(store, &cursor, &known);) {
        if (lacks(state, &(struct copies_item){.kind = KIND_LIBRARY, .name = known.name})) {
            begin(command, STORE_LIBRARY_COMMAND, "forget");
            command->argv[command->argc++] = known.name;
            return true;
        }
    }
    for (const struct copies_item *item = state->items; item < state->items + state->n; item++) {
        if (item->kind == KIND_LIBRARY &&
            (!store_library_find(store, item->name, &known) || !arg_equal(known.text, item->value))) {
            begin(command, STORE_LIBRARY_COMMAND, "library");
            command->argv[command->argc++] = item->name;
            command->argv[command->argc++] = item->value;
            return true;
        }
    }
    return false;
}

bool copies_state_next(const struct copies_state *state, const struct store *store, struct copies_command *command)
{
    if (copies_state_version(store) >= state->version) {
        return false;
    }
    if ((state->is_only_libraries || (!next_users(state, store, command) && !next_options(state, store, command))) &&
        !next_library(state, store, command)) {
        begin(command, STORE_SETTINGS_COMMAND, "always");
        add(command, arg_of(COPIES_VERSION_SETTING), arg_of("number"), number_of(command, state->version));
    }
    return true;
}
