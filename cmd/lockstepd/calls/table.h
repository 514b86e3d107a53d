/* Inside lockstepd: all commands, those of the store and those that a node answers by itself. Knows nothing of
 * what they do. Constant once made; any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_CALLS_TABLE_H
#define LOCKSTEP_LOCKSTEPD_CALLS_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/uio.h>

#include "store/command.h"

struct call;

/* What must be confirmed as current before a subcommand runs (session/confirm.h). */
enum confirm_flag {
    /* The groups whose local replicas must be current */
    CONFIRM_FIRST = 1u << 0,     /* the first group */
    CONFIRM_OPTIONS = 1u << 1,   /* the first group, if an argument names a cluster-wide option or has a '*' */
    CONFIRM_UNSHARDED = 1u << 2, /* the first group, unless there are shards: then their leaders are asked */
    CONFIRM_NAMED = 1u << 3,     /* the group that a trailing `GROUP name` names, or else the first */
    CONFIRM_ALL = 1u << 4,       /* all groups but merge groups */
    CONFIRM_LED = 1u << 5,       /* the groups that this node leads: a deposed leader decides nothing */
    /* Modifiers */
    CONFIRM_READ = 1u << 6,         /* like a read of keys, it follows earlier requests, and READMODE STALE opts out */
    CONFIRM_OR_RUN = 1u << 7,       /* it is never refused, and waits for no election: see confirm_has_failed */
    CONFIRM_OR_LEADERLESS = 1u << 8 /* it runs unconfirmed if the wait ends without a leader of the first group */
};

struct confirm_rule {
    const char *name;   /* the name of the subcommand's row; NULL ends a list */
    const char *action; /* its first argument; NULL: any */
    unsigned flags;     /* bits of confirm_flag */
};

/* A container is a command with subcommands, such as CONFIG. Their entries follow its own in the table. */
struct command_entry {
    const struct store_command *row;
    const char *name; /* row->name */
    size_t name_len;
    void (*run)(struct call *call);         /* how a node answers it by itself; NULL: the store executes it */
    const struct confirm_rule *rules;       /* own_commands.rules, from the first one for this row on; NULL: none */
    const struct command_entry *permission; /* the entry that ACL rules are asked about: usually this one */
    bool stored;                            /* the store can execute the command, so it may appear in the log */
    bool is_container;                      /* `run` only chooses a subcommand */
    uint32_t state_bit;                     /* a bit of its own if the row has TRAIT_SETS_STATE; otherwise 0 */
    unsigned number; /* index of the row: the store's commands come first (as in store_command_at), then the others */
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
    const struct confirm_rule *rules; /* the first that matches a call counts */
    unsigned n_rows, n_answered;
    void (*container)(struct call *call); /* `run` of the rows that only hold subcommands */
};

struct command_table;

/* Builds the table, which borrows `own`. Returns NULL if memory runs out. */
struct command_table *command_table_new(const struct own_commands *own);
void command_table_free(struct command_table *table);
/* Finds a command by its name in any letter case, or returns NULL. Use command_find_sub for subcommands. */
const struct command_entry *command_table_find(const struct command_table *table, const void *name, size_t len);
/* Returns entry `i` in the order of the rows, subcommands included, or NULL after the last. */
const struct command_entry *command_table_at(const struct command_table *table, unsigned i);
/* Returns the index of an entry in this table: the inverse of command_table_at. */
unsigned command_table_index(const struct command_table *table, const struct command_entry *entry);
unsigned command_table_count(const struct command_table *table);

/* Returns the bits of store_category. A container's flags are ignored: they only describe how it is replicated. */
uint32_t command_categories(const struct command_entry *command);

/* True if the command reads or writes the dataset, or uses the channels of pub/sub. */
static inline bool command_needs_data(const struct command_entry *entry)
{
    return entry->run == NULL || entry->row->keys[0].use != 0 ||
           (entry->row->flags & (COMMAND_PUBSUB | COMMAND_ALL_KEYS)) != 0;
}

/* Returns the subcommand that `word` names, or NULL if there is none or `command` is no container. */
const struct command_entry *command_find_sub(const struct command_entry *command, struct iovec word);
/* Returns the subcommand that a call names, or else the command itself. */
const struct command_entry *command_leaf(const struct command_entry *command, const struct iovec *argv, unsigned argc);
/* Returns the subcommand after `at`, which is `container` or one of its subcommands, or NULL at the end. */
const struct command_entry *command_next_sub(const struct command_entry *container, const struct command_entry *at);

/* Returns the bits of confirm_flag for a call, or 0 if it runs at once. */
unsigned command_confirm_flags(const struct command_entry *command, const struct iovec *argv, unsigned argc);

/* Runs a command that has `run`. The caller has checked its arity. */
void command_run(const struct command_entry *command, struct call *call);

#endif
