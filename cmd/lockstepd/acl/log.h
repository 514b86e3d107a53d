/* What clients were refused: ACL LOG. Each node has a log of its own. Equal refusals within a minute are one entry.
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_ACL_LOG_H
#define LOCKSTEP_LOCKSTEPD_ACL_LOG_H

#include "cmd/lockstepd/acl/check.h"

#define ACL_LOG_ENTRIES_MAX 128u /* Redis's acllog-max-len */
#define ACL_LOG_TEXT_MAX 512u    /* bytes that are kept of an object, a user's name and a client */

enum acl_context { ACL_TOPLEVEL, ACL_IN_MULTI, ACL_IN_SCRIPT };

struct acl_refusal {
    uint64_t id, count;
    uint64_t created_ms, updated_ms; /* Unix time */
    enum acl_result reason;
    enum acl_context context;
    char object[ACL_LOG_TEXT_MAX], user[ACL_LOG_TEXT_MAX], client[ACL_LOG_TEXT_MAX];
};

/* A zeroed struct is an empty log. */
struct acl_log {
    /* public, read only */
    struct acl_refusal *entries[ACL_LOG_ENTRIES_MAX]; /* the newest first */
    unsigned n;
    uint64_t totals[ACL_WRONG_PASSWORD + 1]; /* refusals since the node started, by reason */
    /* private */
    uint64_t next_id;
};

/* Adds a copy of `like`, ignoring its id, count and `created_ms`. If memory runs out, only counts the refusal. */
void acl_log_add(struct acl_log *log, const struct acl_refusal *like);
void acl_log_clear(struct acl_log *log); /* the totals stay */

#endif
