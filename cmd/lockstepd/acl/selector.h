/* A set of permissions: commands, keys, channels and databases. A user has one or more of them, and a command must fit
 * into one. Any thread. Source: the ACL chapter of Redis's documentation. */
#ifndef LOCKSTEP_LOCKSTEPD_ACL_SELECTOR_H
#define LOCKSTEP_LOCKSTEPD_ACL_SELECTOR_H

#include <stdint.h>

#include "cmd/lockstepd/acl/databases.h"
#include "cmd/lockstepd/acl/string_list.h"
#include "cmd/lockstepd/calls/table.h"
#include "net/resp.h"

#define ACL_COMMANDS_MAX 1024u /* entries of the command table */

/* What a key pattern allows. */
enum acl_access { ACL_READ = 1u << 0, ACL_WRITE = 1u << 1 };

/* A zeroed selector allows nothing. */
struct acl_selector {
    /* public, read only */
    bool all_keys, all_channels;
    bool all_commands;           /* the command rules begin with +@all, not with -@all */
    struct acl_strings keys;     /* as ACL LIST shows them: ~pattern, %R~pattern, %W~pattern, %RW~* */
    struct acl_strings channels; /* &pattern */
    struct acl_strings rules;    /* the command rules in order: +get -@write +select|0 */
    struct acl_databases databases;
    /* private */
    struct acl_strings first_arguments;       /* "select|0": allowed with this argument */
    uint64_t commands[ACL_COMMANDS_MAX / 64]; /* a bit for each allowed command, by command_table_index */
};

void acl_selector_fini(struct acl_selector *selector);

/* Error texts, worded as in Redis. acl_selector_apply and acl_user_apply return one of these. */
extern const char acl_no_memory[], acl_syntax_error[], acl_unknown_command[];

/* Changes the selector by one rule, such as "+get" or "~cache:*". Returns NULL, or the text of an error. */
const char *acl_selector_apply(struct acl_selector *selector, const struct command_table *table, const char *rule);

/* Keeps a rule about a command that this version does not have: it is written again, and does nothing. */
const char *acl_selector_keep(struct acl_selector *selector, const char *rule);

/* True if the selector allows this command, regardless of its keys. `row` is the subcommand, if there is one. */
bool acl_selector_has_command(const struct acl_selector *selector, const struct command_table *table,
                              const struct command_entry *row, const struct iovec *argv, unsigned argc);
bool acl_selector_has_key(const struct acl_selector *selector, struct iovec key, unsigned access);
/* True if the selector allows the channel. A PSUBSCRIBE pattern must equal one of the selector's, byte for byte. */
bool acl_selector_has_channel(const struct acl_selector *selector, struct iovec channel, bool is_pattern);
/* True if the selector grants `access` to every key with this prefix. */
bool acl_selector_has_prefix(const struct acl_selector *selector, struct iovec prefix, unsigned access);
/* True if the selector may read every key of its databases. SORT needs that for BY and GET. */
bool acl_selector_reads_any_key(const struct acl_selector *selector);
/* True if the selector may read every key of every database. */
bool acl_selector_reads_all(const struct acl_selector *selector);
bool acl_selector_allows_all(const struct acl_selector *selector);

/* These write the parts of ACL GETUSER and of ACL LIST. */
void acl_selector_write_commands(const struct acl_selector *selector, struct resp_buffer *to);
void acl_selector_write_keys(const struct acl_selector *selector, struct resp_buffer *to, char separator);
void acl_selector_write_channels(const struct acl_selector *selector, struct resp_buffer *to, char separator);
void acl_selector_write_databases(const struct acl_selector *selector, struct resp_buffer *to);
/* Writes the rules that turn an empty selector into this one. */
void acl_selector_write(const struct acl_selector *selector, struct resp_buffer *to, char separator);

#endif
