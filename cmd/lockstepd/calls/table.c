/* The table of commands, and its index by name. */
#include "cmd/lockstepd/calls/table.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"

struct command_table {
    struct command_entry *entries; /* `count` entries, followed by one without a name */
    unsigned count;
    const struct command_entry **slots; /* a hash table of the entries, keyed by name */
    uint32_t mask;
    unsigned n_state_bits;
};

/* Hashes only the length and three bytes, which tells names apart well enough and is cheap for every request. Setting
 * bit 5 folds the case of letters. It also makes some other bytes collide, which is harmless. */
static uint32_t name_hash(const unsigned char *name, size_t len)
{
    if (len == 0) {
        return 0;
    }
    const uint32_t mix =
        (name[0] | 0x20u) | (name[len / 2] | 0x20u) << 8 | (name[len - 1] | 0x20u) << 16 | ((uint32_t)len & 0xff) << 24;
    return (mix * 2654435761u) >> 16;
}

static bool name_equals(const char *lower, const unsigned char *name, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        const unsigned char c = name[i];
        if ((unsigned char)lower[i] != (c >= 'A' && c <= 'Z' ? c + 32 : c)) {
            return false;
        }
    }
    return true;
}

const struct command_entry *command_table_find(const struct command_table *table, const void *name, size_t len)
{
    for (uint32_t slot = name_hash(name, len);; slot++) {
        const struct command_entry *entry = table->slots[slot & table->mask];
        if (entry == NULL || (entry->name_len == len && name_equals(entry->name, name, len))) {
            return entry;
        }
    }
}

static void table_add(struct command_table *table, const struct command_entry *like)
{
    struct command_entry *entry = &table->entries[table->count++];
    *entry = *like;
    entry->name = like->row->name;
    entry->name_len = strlen(entry->name);
    const char *permission = entry->row->permission; /* the name of an earlier row */
    entry->permission = permission != NULL ? command_table_find(table, permission, strlen(permission)) : entry;
    assert(entry->permission != NULL);
    if ((entry->row->traits & TRAIT_SETS_STATE) != 0) {
        assert(table->n_state_bits < 31); /* session/client_state.c uses the last bit */
        entry->state_bit = 1u << table->n_state_bits++;
    }
    if (memchr(entry->name, '|', entry->name_len) != NULL) {
        return; /* a subcommand is found through its container */
    }
    assert(command_table_find(table, entry->name, entry->name_len) == NULL);
    uint32_t slot = name_hash((const unsigned char *)entry->name, entry->name_len);
    while (table->slots[slot & table->mask] != NULL) {
        slot++;
    }
    table->slots[slot & table->mask] = entry;
}

static void (*answered_by(const struct own_commands *own, const char *name))(struct call *call)
{
    for (unsigned i = 0; i < own->n_answered; i++) {
        if (strcmp(own->answered[i].name, name) == 0) {
            return own->answered[i].run;
        }
    }
    return NULL;
}

static const struct confirm_rule *find_rule(const struct confirm_rule *rule, const char *name)
{
    while (rule->name != NULL && strcmp(rule->name, name) != 0) {
        rule++;
    }
    return rule->name != NULL ? rule : NULL;
}

struct command_table *command_table_new(const struct own_commands *own)
{
    struct command_table *table = calloc(1, sizeof *table);
    size_t rows = own->n_rows, slots = 1;
    const struct store_command *stored;
    if (table == NULL) {
        return NULL;
    }
    for (unsigned i = 0; store_command_at(i) != NULL; i++) {
        rows++;
    }
    while (slots < 4 * rows) { /* a sparse table keeps probe sequences short */
        slots *= 2;
    }
    table->mask = (uint32_t)slots - 1;
    table->entries = calloc(rows + 1, sizeof *table->entries);
    table->slots = calloc(slots, sizeof *table->slots);
    if (table->entries == NULL || table->slots == NULL) {
        command_table_free(table);
        return NULL;
    }
    for (unsigned i = 0; (stored = store_command_at(i)) != NULL; i++) {
        if ((stored->flags & COMMAND_INTERNAL) != 0) {
            continue;
        }
        table_add(table, &(struct command_entry){
                             .row = stored, .run = answered_by(own, stored->name), .stored = true, .number = i});
    }
    for (unsigned i = 0; i < own->n_rows; i++) {
        table_add(table, &(struct command_entry){.row = &own->rows[i].row,
                                                 .run = own->rows[i].run,
                                                 .rules = find_rule(own->rules, own->rows[i].row.name),
                                                 .is_container = own->rows[i].run == own->container,
                                                 .number = (unsigned)(rows - own->n_rows + i)});
    }
    return table;
}

void command_table_free(struct command_table *table)
{
    if (table != NULL) {
        free(table->entries);
        free(table->slots);
        free(table);
    }
}

unsigned command_table_index(const struct command_table *table, const struct command_entry *entry)
{
    return (unsigned)(entry - table->entries);
}

unsigned command_table_count(const struct command_table *table)
{
    return table->count;
}

const struct command_entry *command_table_at(const struct command_table *table, unsigned i)
{
    return i < table->count ? &table->entries[i] : NULL;
}

const struct command_entry *command_next_sub(const struct command_entry *container, const struct command_entry *at)
{
    const struct command_entry *next = at + 1;
    return next->name != NULL && store_command_contains(container->row, next->row) ? next : NULL;
}

uint32_t command_categories(const struct command_entry *command)
{
    struct store_command row = *command->row;
    if (command_next_sub(command, command) != NULL) {
        row.flags &= COMMAND_LOADING | COMMAND_STALE;
    }
    return store_command_categories(&row);
}

const struct command_entry *command_find_sub(const struct command_entry *command, struct iovec word)
{
    const struct command_entry *sub = command_next_sub(command, command);
    while (sub != NULL && !arg_is(word, sub->name + command->name_len + 1)) {
        sub = command_next_sub(command, sub);
    }
    return sub;
}

const struct command_entry *command_leaf(const struct command_entry *command, const struct iovec *argv, unsigned argc)
{
    const bool may_contain = command->row->keys[0].use == 0 && argc > 1; /* lets most calls skip comparing names */
    const struct command_entry *sub = may_contain ? command_find_sub(command, argv[1]) : NULL;

    return sub != NULL ? sub : command;
}

unsigned command_confirm_flags(const struct command_entry *command, const struct iovec *argv, unsigned argc)
{
    const struct command_entry *leaf = command_leaf(command, argv, argc);

    for (const struct confirm_rule *rule = leaf->rules; rule != NULL; rule = find_rule(rule + 1, leaf->name)) {
        if (rule->action == NULL || (argc > 2 && arg_is(argv[2], rule->action))) {
            return rule->flags;
        }
    }
    return 0;
}

void command_run(const struct command_entry *command, struct call *call)
{
    call->command = command;
    command->run(call);
}
