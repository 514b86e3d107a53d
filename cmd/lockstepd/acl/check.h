/* Decides whether a user may run a command on its keys, channels and databases. Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_ACL_CHECK_H
#define LOCKSTEP_LOCKSTEPD_ACL_CHECK_H

#include "cmd/lockstepd/acl/user.h"

/* The result of a check. If a user has several selectors, Redis reports the refusal that is latest in this order. */
enum acl_result { ACL_ALLOWED, ACL_NO_DATABASE, ACL_NO_COMMAND, ACL_NO_KEY, ACL_NO_CHANNEL, ACL_WRONG_PASSWORD };

struct acl_decision {
    enum acl_result verdict;
    struct iovec object; /* the command, key, channel or database that is not allowed; borrowed from the arguments */
};

/* Checks a client's command, in the database that is selected for it. The caller has checked its arity already. */
struct acl_decision acl_check(const struct acl_user *user, const struct command_table *table,
                              const struct command_entry *entry, const struct store_queued *call);
/* Like acl_check, for a command that a script calls. */
struct acl_decision acl_check_called(const struct acl_user *user, const struct command_table *table,
                                     const struct command_entry *entry, const struct store_queued *call);
/* Checks a command that uses keys which it does not name: SORT with BY or GET, and FT.*. They need access to all keys.
 * Returns NULL if the command is allowed, or else the text of the error. */
const char *acl_check_patterns(const struct acl_user *user, const struct command_table *table,
                               const struct command_entry *entry, const struct store_queued *call);
/* True if the user may run this FT.* command on an index with this key prefix. */
bool acl_check_prefix(const struct acl_user *user, const struct command_table *table, const struct store_queued *call,
                      struct iovec prefix);
/* True if the user may use this channel, or this pattern of PSUBSCRIBE. */
bool acl_check_channel(const struct acl_user *user, struct iovec channel, bool is_pattern);
/* True if the user may receive a message on a channel to which it has subscribed. Keyspace notifications need a
 * selector that has their database and some channel that matches. */
bool acl_check_message(const struct acl_user *user, struct iovec channel);
/* Returns the mask of the databases whose events the user must not get from an XREAD of a change feed. */
uint32_t acl_check_feed(const struct acl_user *user, const struct command_table *table,
                        const struct store_queued *call);

#endif
