/* Inside lockstepd: all commands, those of the store and those that a node answers by itself. Knows nothing of
 * what they do. Constant once made; any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_CALLS_TABLE_H
#define LOCKSTEP_LOCKSTEPD_CALLS_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/uio.h>

#include "store/command.h"

struct call;

/* The subcommands of a container are the entries behind it. */
struct command_entry {
    const struct store_command *row;
    const char *name; /* row->name */
    size_t name_len;
    void (*run)(struct call *call); /* how a node answers it by itself; NULL: the store executes it */
    bool stored;                    /* the store can execute it, so it may stand in the log */
    bool is_container;              /* `run` only chooses a subcommand */
    unsigned number; /* of the row: first come those of the store, in the order of store_command_at, then the others */
};

/* What a node answers by itself. */
struct own_commands {
    const struct own_row {
        struct store_command row;
        void (*run)(struct call *call);
    } * rows;
    const struct own_answer { /* commands of the store that go through the node first */
        const char *name;
        void (*run)(struct call *call);
    } * answered;
    unsigned n_rows, n_answered;
    void (*container)(struct call *call); /* `run` of the rows that only hold subcommands */
};

struct command_table;

/* Borrows `own`. NULL if memory is exhausted. */
struct command_table *command_table_new(const struct own_commands *own);
void command_table_free(struct command_table *table);
/* Case-insensitive; NULL if unknown. Subcommands are found by command_find_sub. */
const struct command_entry *command_table_find(const struct command_table *table, const void *name, size_t len);
/* Entry `i` in the order of the rows, subcommands included; NULL after the last. */
const struct command_entry *command_table_at(const struct command_table *table, unsigned i);
/* `i`, for an entry of this table. */
unsigned command_table_index(const struct command_table *table, const struct command_entry *entry);
unsigned command_table_count(const struct command_table *table);

/* Bits of store_category. The flags of a container are about its way through the log, and say nothing here. */
uint32_t command_categories(const struct command_entry *command);

/* The subcommand that `word` names; NULL if there is none, or `command` is no container. */
const struct command_entry *command_find_sub(const struct command_entry *command, struct iovec word);
/* The subcommand that a call names, or else the command itself. */
const struct command_entry *command_leaf(const struct command_entry *command, const struct iovec *argv, unsigned argc);
/* The entry behind `at`, which is `container` or one of its subcommands, if that is one too; else NULL. */
const struct command_entry *command_next_sub(const struct command_entry *container, const struct command_entry *at);

/* Run a command that has `run`. Its arity is checked already. */
void command_run(const struct command_entry *command, struct call *call);

#endif
