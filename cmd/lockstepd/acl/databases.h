/* Database permissions: the rules `db=`, `alldbs` and `resetdbs`, and which databases a command uses. A set of
 * databases is a mask with one bit for each. Any thread. Source: the ACL chapter of Valkey 9.1's documentation. */
#ifndef LOCKSTEP_LOCKSTEPD_ACL_DATABASES_H
#define LOCKSTEP_LOCKSTEPD_ACL_DATABASES_H

#include "cmd/lockstepd/calls/table.h"
#include "store/store.h"

#define ACL_ALL_DATABASES ((UINT32_C(1) << STORE_DATABASES) - 1)

/* The databases of one selector. A zeroed struct means `alldbs`. */
struct acl_databases {
    /* public, read only */
    uint32_t denied;
    /* The rule as in ACL LIST, "db=1,3" or "resetdbs", or NULL for `alldbs`. It keeps numbers beyond
     * STORE_DATABASES. */
    char *rule;
};

void acl_databases_fini(struct acl_databases *databases);
bool acl_databases_is_rule(const char *rule);
/* Replaces the databases by those of a rule that acl_databases_is_rule accepts. Returns NULL, or an error text. */
const char *acl_databases_apply(struct acl_databases *databases, const char *rule);

/* Checks the databases that a call uses. `leaf` is its subcommand, if it has one. Returns iov_base NULL if none is
 * denied. Otherwise returns the denied number if an argument names it, or else the name of the command. */
struct iovec acl_databases_check(const struct acl_databases *databases, const struct command_entry *leaf,
                                 const struct store_queued *call);
/* Returns the mask of the database whose keyspace notifications use this channel, or 0 for any other channel. */
uint32_t acl_databases_of_channel(struct iovec channel);

#endif
