/* The table of commands: one row holds everything that is known about a command. Clients (COMMAND INFO and DOCS),
 * access control and the log derive what they need from this row, such as the arity and the keys that the command
 * touches.
 *
 * store/commands/commands.def holds the rows of the commands that the store executes. A server may keep a table of its
 * own, with rows of the same kind, for commands that it answers by itself. Constant data. Any thread. */
#ifndef LOCKSTEP_STORE_COMMAND_H
#define LOCKSTEP_STORE_COMMAND_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/uio.h>

struct store;
struct store_call;
struct store_growth;
struct store_reply;

/* The Redis version that is reported to clients and scripts. Lockstep has most commands of later versions too, but from
 * 8.0 on clients take JSON and search for granted. */
#define REDIS_VERSION "7.4.0"
#define REDIS_VERSION_NUM 0x00070400

/* Flags that COMMAND INFO reports have their Redis name as the first word of the comment. The others are internal. */
enum command_flags {
    COMMAND_WRITE = 1u << 0,          /* write: goes through the log */
    COMMAND_READ = 1u << 1,           /* readonly: never changes state; store_read executes it */
    COMMAND_DENYOOM = 1u << 2,        /* denyoom: may grow memory; the caller refuses it at the memory limit */
    COMMAND_ADMIN = 1u << 3,          /* admin */
    COMMAND_NOSCRIPT = 1u << 4,       /* noscript */
    COMMAND_LOADING = 1u << 5,        /* loading: allowed while the dataset is loaded */
    COMMAND_STALE = 1u << 6,          /* stale: needs no data */
    COMMAND_FAST = 1u << 7,           /* fast */
    COMMAND_NO_AUTH = 1u << 8,        /* no_auth */
    COMMAND_ALLOW_BUSY = 1u << 9,     /* allow_busy */
    COMMAND_ALL_KEYS = 1u << 10,      /* touches keys that it does not name, such as KEYS and FLUSHALL */
    COMMAND_CLOCK = 1u << 11,         /* the reply counts down as time goes by: see store_set_read_time */
    COMMAND_IN_MULTI = 1u << 12,      /* executed at once even inside a transaction, such as EXEC */
    COMMAND_NO_MULTI = 1u << 13,      /* refused inside a transaction */
    COMMAND_HIDDEN = 1u << 14,        /* COMMAND does not list it */
    COMMAND_SKIP_SLOWLOG = 1u << 15,  /* skip_slowlog */
    COMMAND_INTERNAL = 1u << 16,      /* only nodes may send it; clients get "unknown command" */
    COMMAND_SCRIPT = 1u << 17,        /* the leader executes it before it is logged, as EVAL (store/script.h) */
    COMMAND_SKIP_MONITOR = 1u << 18,  /* skip_monitor */
    COMMAND_ANY_KEYS = 1u << 19,      /* no_mandatory_keys: a call may name none */
    COMMAND_BLOCKING = 1u << 20,      /* blocking */
    COMMAND_PUBSUB = 1u << 21,        /* pubsub */
    COMMAND_LOGGED = 1u << 22,        /* goes through the log, although it changes nothing: PUBLISH */
    COMMAND_LEDGER = 1u << 23,        /* may write to a ledger that holds money, unlike all other commands */
    COMMAND_GUARD = 1u << 24,         /* a prefix of another command: IDMP, CHECK (store/guards/guard.h) */
    COMMAND_LENDS = 1u << 25,         /* a `bulk` in its reply is the whole reply, and lives as long as the value */
    COMMAND_INSPECTS = 1u << 26,      /* a read that shows a revision or layout, so overdue fields must expire first */
    COMMAND_SETS_STRINGS = 1u << 27,  /* arguments become whole strings, so they may be compressed */
    COMMAND_IGNORES_VALUES = 1u << 28 /* needs no values: see store_command_ignores_values */
};

/* What the server must know of a command beyond its flags. Test these bits rather than a name. */
enum command_traits {
    TRAIT_SETS_STATE = 1u << 0,       /* later commands of the connection depend on it, as on SELECT */
    TRAIT_BEFORE_USERS = 1u << 1,     /* a joining node accepts it before it knows the cluster's users */
    TRAIT_WHILE_SUBSCRIBED = 1u << 2, /* a RESP2 client may send it while it is subscribed */
    TRAIT_TRANSFER = 1u << 3,         /* it pays in a ledger, once for each id */
    /* Commands that the session treats specially */
    TRAIT_SELECT = 1u << 4,
    TRAIT_WATCH = 1u << 5,
    TRAIT_EXEC = 1u << 6,
    TRAIT_DISCARD = 1u << 7,
    TRAIT_PING = 1u << 8,
    /* Properties of data commands */
    TRAIT_ISSUES_TOKEN = 1u << 9,    /* it issues a fencing token or a fill token */
    TRAIT_ACCEPTS_TOKEN = 1u << 10,  /* it has the option IFFILL, which checks a fill token */
    TRAIT_READS_VALUE = 1u << 11,    /* it is flagged as a write, but clients use it to read a key */
    TRAIT_BLOCKING_POP = 1u << 12,   /* it pops an element, and has a timeout argument in seconds */
    TRAIT_MULTI_POP = 1u << 13,      /* its arguments end with: numkeys key... end [COUNT count] */
    TRAIT_NAMES_ENDS = 1u << 14,     /* its arguments name the ends of both lists, LEFT or RIGHT */
    TRAIT_RELATIVE_IDS = 1u << 15,   /* its stream ids may be $ or +, which refer to the end of the stream */
    TRAIT_KEY_PATTERNS = 1u << 16,   /* its options BY and GET take patterns of key names */
    TRAIT_BULK_DELETE = 1u << 17,    /* it may delete all keys of a database or of an index */
    TRAIT_DECREMENTS = 1u << 18,     /* it subtracts from a counter */
    TRAIT_LOCAL_REPLY = 1u << 19,    /* the replies of its subcommands may differ between replicas */
    TRAIT_IDMP_LOOKUP = 1u << 20,    /* it looks up the result of an earlier request or transfer by its id */
    TRAIT_SCRIPT_BY_TEXT = 1u << 21, /* it runs the script in its first argument */
    TRAIT_SCRIPT_BY_SHA = 1u << 22,  /* it runs a cached script by its SHA-1 */
    TRAIT_FUNCTIONS = 1u << 23,      /* it calls or manages functions */
    /* Commands that set up a connection, or that limits on clients treat specially */
    TRAIT_LOGIN = 1u << 24,          /* it can log in as a user */
    TRAIT_HELLO = 1u << 25,          /* it logs in only with the option AUTH, and without arguments it sets nothing */
    TRAIT_HANDSHAKE = 1u << 26,      /* client libraries send it by themselves when they connect */
    TRAIT_CLUSTER_STATUS = 1u << 27, /* operators' tools send it, although it is not flagged admin */
    TRAIT_BORROWS = 1u << 28 /* it gets its KEY_RO strings from keyspace_borrow, so a speculation need not copy them */
};

/* Identifies the few commands that code treats specially. Unlike `number`, an id is never stored or sent. */
enum command_id {
    COMMAND_ID_NONE,
    COMMAND_ID_ACL_SETUSER,
    COMMAND_ID_ARRIVE,
    COMMAND_ID_BATCH,
    COMMAND_ID_CLIENT,
    COMMAND_ID_CLUSTER,
    COMMAND_ID_CONFIG_SET,
    COMMAND_ID_DEL,
    COMMAND_ID_FLUSHALL,
    COMMAND_ID_IDMP_RECORD,
    COMMAND_ID_INCRBY,
    COMMAND_ID_LOCK,
    COMMAND_ID_LOG,
    COMMAND_ID_MERGE,
    COMMAND_ID_PUBLISH,
    COMMAND_ID_RESTORE,
    COMMAND_ID_SCRIPT,
    COMMAND_ID_SCRIPT_WRITES,
    COMMAND_ID_SET,
    COMMAND_ID_SETTINGS,
    COMMAND_ID_SLOTS,
    COMMAND_ID_SNAPSHOT,
    COMMAND_ID_SWAPDB,
    COMMAND_ID_USERS,
    COMMAND_ID_XREADGROUP
};

/* Categories of access control, in Redis's order. A row names those that its flags don't imply. */
enum store_category {
    CATEGORY_KEYSPACE = 1u << 0,
    CATEGORY_READ = 1u << 1,
    CATEGORY_WRITE = 1u << 2,
    CATEGORY_SET = 1u << 3,
    CATEGORY_SORTEDSET = 1u << 4,
    CATEGORY_LIST = 1u << 5,
    CATEGORY_HASH = 1u << 6,
    CATEGORY_STRING = 1u << 7,
    CATEGORY_BITMAP = 1u << 8,
    CATEGORY_HYPERLOGLOG = 1u << 9,
    CATEGORY_GEO = 1u << 10,
    CATEGORY_STREAM = 1u << 11,
    CATEGORY_PUBSUB = 1u << 12,
    CATEGORY_ADMIN = 1u << 13,
    CATEGORY_FAST = 1u << 14,
    CATEGORY_SLOW = 1u << 15,
    CATEGORY_BLOCKING = 1u << 16,
    CATEGORY_DANGEROUS = 1u << 17,
    CATEGORY_CONNECTION = 1u << 18,
    CATEGORY_TRANSACTION = 1u << 19,
    CATEGORY_SCRIPTING = 1u << 20,
    CATEGORY_JSON = 1u << 21,
    CATEGORY_BLOOM = 1u << 22,
    CATEGORY_SEARCH = 1u << 23
};
#define CATEGORIES 24u
extern const char *const store_category_names[CATEGORIES]; /* indexed by bit number; without the @ */

/* How a command uses keys, in the terms of Redis's key specifications. */
enum store_key_use {
    KEY_RO = 1u << 0, /* read only */
    KEY_RW = 1u << 1, /* read and written */
    KEY_OW = 1u << 2, /* overwritten, whatever the value was */
    KEY_RM = 1u << 3, /* removed */
    KEY_ACCESS = 1u << 4,
    KEY_UPDATE = 1u << 5,
    KEY_INSERT = 1u << 6,
    KEY_DELETE = 1u << 7,
    KEY_VARIABLE = 1u << 8, /* the use depends on the options */
    KEY_NOT_KEY = 1u << 9   /* the name of a channel, which belongs to a group as a key does */
};
#define KEY_USES 10u
extern const char *const store_key_use_names[KEY_USES]; /* indexed by bit number */

/* A key range selects every `step`-th argument from `first` to `last`, which counts from the end if it is negative.
 * `use` is 0 in an unused range. `last` may also be one of these values:
 * - KEYS_COUNTED: the argument before the first key says how many keys there are.
 * - KEYS_AFTER_STORE: the key follows the last token STORE or STOREDIST from `first` on, if there is one.
 * - KEYS_AFTER_STREAMS: the first half of the arguments after the token STREAMS are keys. Clients are told to look for
 *   that token from `first` on.
 * - KEYS_AFTER_GUARDS: the keys are those of the conditions, and of the wrapped command.
 * - KEYS_OF_CONDITIONS: the arguments are the conditions of EXEC, and the keys are theirs. */
#define KEYS_COUNTED INT16_MAX
#define KEYS_AFTER_STORE (INT16_MAX - 1)
#define KEYS_AFTER_STREAMS (INT16_MAX - 2)
#define KEYS_AFTER_GUARDS (INT16_MAX - 3)
#define KEYS_OF_CONDITIONS (INT16_MAX - 4)
struct store_key_range {
    int16_t first, last, step;
    uint16_t use;
};
#define COMMAND_KEY_RANGES 2u

/* An upper bound on a command's reply, which IDMP must store (store/guards/idmp_record.h). Errors are always short. */
enum store_reply_size {
    REPLY_SIZE_ANY,     /* unbounded, except that a command without KEY_ACCESS replies only a number or a word */
    REPLY_SIZE_NUMBER,  /* an integer, or the text of a `double` */
    REPLY_SIZE_NUMBERS, /* up to two texts of a `long double` */
    REPLY_SIZE_TAKEN    /* one removed element, perhaps with its key; unbounded if the call has a count */
};

/* How a command is executed if its keys are in several shards (store/cross.h). */
enum store_cross {
    CROSS_NONE,        /* it has at most one key, or only nodes send it */
    CROSS_SPLIT,       /* each shard executes its part, and the replies are merged */
    CROSS_CHECK_FIRST, /* as CROSS_SPLIT, but only if a condition holds in all shards */
    CROSS_FIRST_MATCH, /* it is executed for the first key that exists */
    CROSS_ELEMENT,     /* an element is removed from one key, and added to the other */
    CROSS_COPY,        /* it is executed on copies of the values, and its changes are written back */
    CROSS_REFUSED
};

struct store_command {
    const char *name;      /* lower case; "object|encoding" is a subcommand, and follows the row of its container */
    uint16_t number;       /* identifies the command in log entries; 0 if it is never logged */
    uint16_t level;        /* the feature level that introduced the command; 0 if all levels have it */
    int16_t arity;         /* as in Redis: negative means "at least"; counts the name, and that of a subcommand */
    uint8_t name_len;      /* the length of `name`; set only in the store's own rows */
    uint8_t options_level; /* the feature level that added its optional arguments, or 0 */
    uint32_t flags, traits;
    enum command_id id;
    uint32_t categories; /* in addition to those implied by the flags: see store_command_categories */
    struct store_key_range keys[COMMAND_KEY_RANGES];
    /* For a write: an upper bound on what a call adds to the dataset (store/growth.h). If NULL, a COMMAND_DENYOOM
     * command adds at most its arguments and one key, and any other command adds nothing. */
    uint64_t (*growth)(struct store_growth *growth, const struct iovec *argv, unsigned argc);
    /* Calls `each` for the keys that a call touches without naming them, as SORT with BY does. `each` may copy keys
     * into the store. With a NULL store, only returns whether there may be any. NULL if the command has none. */
    bool (*reaches)(struct store *store, const struct iovec *argv, unsigned argc,
                    void (*each)(void *ctx, struct iovec key), void *ctx);
    /* For a command that writes only with the STORE option: the name of its read-only variant. */
    const char *read_only;
    /* The command whose permission a user needs for this one, or NULL if the command has its own. */
    const char *permission;
    enum store_reply_size reply_size; /* applies only to a command that writes */
    enum store_cross cross;
    const char *group; /* the group in COMMAND DOCS, such as "string" or "generic" */
    const char *since; /* version of Redis that introduced it */
    const char *summary;
    const char *complexity;
    const char *tips;                      /* command tips for cluster clients, separated by blanks; may be NULL */
    const char *arguments;                 /* the syntax of the arguments (see store_command_arguments); may be NULL */
    void (*exec)(struct store_call *call); /* NULL for a container, or if the store does not execute the command */
};

/* --- Finding rows ------------------------------------------------------------------------------------------------- */

/* store_command_find (store/store.h) finds a row by its name. */

/* Returns row `i` of the store's table, or NULL past the end. Subcommands follow their containers. */
const struct store_command *store_command_at(unsigned i);
/* Returns the row of a container's subcommand argv[1], or NULL if there is none. */
const struct store_command *store_subcommand_find(const struct store_command *command, const struct iovec *argv,
                                                  unsigned argc);
/* Returns the row under which a call is counted in statistics: the command wrapped in IDMP or CHECK, the subcommand of
 * a container, or else `command` itself. */
const struct store_command *store_command_measured(const struct store_command *command, const struct iovec *argv,
                                                   unsigned argc);
/* True if `row` is a subcommand of `command`. */
bool store_command_contains(const struct store_command *command, const struct store_command *row);

/* --- What follows from a row -------------------------------------------------------------------------------------- */

/* True if the command has any of these bits of command_traits. */
static inline bool store_command_has(const struct store_command *command, uint32_t traits)
{
    return (command->traits & traits) != 0;
}
/* True if `argc` passes Redis's arity check. */
static inline bool store_command_arity_ok(const struct store_command *command, unsigned argc)
{
    return command->arity >= 0 ? argc == (unsigned)command->arity : argc >= (unsigned)-command->arity;
}
/* Returns the feature level that a call needs: nodes of a lower one would stop at its record in the log. */
static inline unsigned store_command_level(const struct store_command *command, unsigned argc)
{
    return command->options_level != 0 && argc > (unsigned)-command->arity ? command->options_level : command->level;
}
/* store_changes_users is true for this command (store/settings.h), and false for NULL, which means a transaction. */
#define STORE_USERS_COMMAND "lockstep.users"
static inline bool store_changes_users(const struct store_command *command)
{
    return command != NULL && command->id == COMMAND_ID_USERS;
}
/* Makes Redis's checks before a command is queued or executed: its arity and, for a container, the subcommand and its
 * arity. If a check fails, writes the error to `reply` and returns false. */
bool store_command_check(const struct store_command *command, const struct iovec *argv, unsigned argc,
                         struct store_reply *reply);
/* Returns the command's ACL categories, as bits of store_category. */
uint32_t store_command_categories(const struct store_command *command);

/* Calls `each` for every key that a call names, in the order of the arguments, with bits of store_key_use. The arity of
 * the command must have been checked. Returns false if the call touches keys that it does not name. */
bool store_command_keys(const struct store_command *command, const struct iovec *argv, unsigned argc,
                        void (*each)(void *ctx, struct iovec key, unsigned use), void *ctx);

/* True if the call at most deletes or replaces its keys, or reads their type, length, revision or deadline. Then it
 * need not wait for cold values (store/tier.h). */
bool store_command_ignores_values(const struct store_command *command, const struct iovec *argv, unsigned argc);

/* Unwrap IDMP and CHECK: returns the wrapped command, and advances `argv` and `argc` to it. Any other command is
 * returned as it is. Returns NULL if nothing is wrapped, or if the call will be refused. */
const struct store_command *store_command_guarded(const struct store_command *command, const struct iovec **argv,
                                                  unsigned *argc);

/* Check an IDMP or CHECK that is queued in a transaction, where it applies to the whole transaction and must not wrap a
 * command. Returns NULL, or the error text. */
const char *store_guard_refusal(const struct iovec *argv, unsigned argc);
/* True if all arguments of this EXEC are valid conditions. */
bool store_conditions_ok(const struct iovec *argv, unsigned argc);

/* True if the call is a CHECK, without IDMP, that wraps a command that changes nothing. */
bool store_guard_reads(const struct iovec *argv, unsigned argc);

/* Returns the row to execute for a client's call: a read-only row if the call needs no log entry (SORT and the like
 * without STORE, or CHECK around a read), else `command`. */
const struct store_command *store_command_as_read(const struct store_command *command, const struct iovec *argv,
                                                  unsigned argc);

/* Returns the argv index of the key after the last STORE or STOREDIST from `first` on, or 0 if there is none. */
unsigned store_command_stored_key(const struct iovec *argv, unsigned argc, unsigned first);
/* Returns the argv index of the first key after STREAMS in XREAD or XREADGROUP. `*n` keys are followed by as many ids.
 * Returns 0 if there are no keys, or not as many ids as keys. */
unsigned store_command_streams(const struct iovec *argv, unsigned argc, unsigned *n);

enum store_argument_type {
    ARGUMENT_STRING,
    ARGUMENT_INTEGER,
    ARGUMENT_DOUBLE,
    ARGUMENT_KEY,
    ARGUMENT_PATTERN,
    ARGUMENT_UNIX_TIME,
    ARGUMENT_PURE_TOKEN, /* the token alone */
    ARGUMENT_ONEOF,      /* one of the arguments inside */
    ARGUMENT_BLOCK       /* all of the arguments inside, in order */
};
extern const char *const store_argument_type_names[]; /* indexed by type: "string", "pure-token" */

/* A substring of a row's syntax text; not NUL-terminated. */
struct store_substring {
    const char *text;
    size_t len; /* 0 if the substring is absent */
};

/* One argument of a command's syntax. */
struct store_argument {
    struct store_substring name;  /* for a pure token, the token itself; reported in lower case */
    struct store_substring token; /* the keyword that precedes the argument */
    struct store_substring since; /* version of Redis that introduced it, if it is younger than the command */
    enum store_argument_type type;
    bool optional;
    bool multiple;       /* the argument may be repeated */
    bool multiple_token; /* each repetition includes the token */
    int key_range;       /* for a key, the index of its range in command.keys, or -1 if it has none */
    unsigned inside;     /* number of direct children, which follow in depth-first order */
};
#define COMMAND_ARGUMENTS_MAX 64u

/* Reads a row's `arguments` into `to`, and returns how many there are. `*outermost` of them are at the top level.
 *
 *   key value              names; `key` is of type key, others are strings
 *   offset:integer         another type
 *   EX seconds:integer     with a token before it
 *   KEEPTTL                a token alone
 *   CH change:pure-token   the same, if clients are told another name. Tokens are in capitals, or =, ~, * and $
 *   [GET@6.2.0]            optional; since a version
 *   key...                 may be repeated; `GET pattern...+`: together with its token
 *   condition<NX|XX>       one of them
 *   pair(key value)...     a block */
unsigned store_command_arguments(const struct store_command *command, struct store_argument to[COMMAND_ARGUMENTS_MAX],
                                 unsigned *outermost);

#endif
