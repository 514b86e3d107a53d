/* The cluster's state as JSON, for the console's page and LOCKSTEP WARNINGS. docs/guides/console.md describes the
 * document. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONSOLE_DOCUMENT_H
#define LOCKSTEP_LOCKSTEPD_CONSOLE_DOCUMENT_H

#include "cmd/lockstepd/console/warnings.h"
#include "net/resp.h"

struct acl_user;
struct sessions;

/* What the reader may see beside the state of the cluster. */
struct document_permissions {
    const char *user;   /* the logged-in user; NULL: no login is required */
    bool slow_commands; /* the user may run SLOWLOG GET */
    bool hot_keys;      /* the user may run HOTKEYS GET */
    bool key_names;     /* the user may see key names in warnings */
};
/* True if the user may see key names in warnings, which requires permission to read all keys. */
bool document_names_keys(const struct acl_user *user);

/* Writes the whole document. If memory runs out, `out` is marked as failed. */
void document_write(struct resp_buffer *out, struct sessions *sessions, const struct document_permissions *permissions);
/* Appends the health report of this node's shard. This is a health_poll_report_cb. */
void document_write_report(void *sessions, struct resp_buffer *out, bool with_view);

struct findings {
    struct cluster_state facts;
    struct warnings warnings;
};
/* Runs cluster_state_measure and warnings_find. Gives the result (free), or NULL if memory runs out. */
struct findings *findings_measure(struct sessions *sessions);
/* Writes the warnings as a JSON array. Unless `key_names` is set, first removes key names from `warnings`. */
void document_write_warnings(struct resp_buffer *out, struct warnings *warnings, bool key_names);

#endif
