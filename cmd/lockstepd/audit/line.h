/* One line of the audit log: a JSON object.
 *
 *   {"time":"2026-01-31T12:00:00.123Z","node":1,"user":"alice","client":"10.0.0.9:50312","event":"config",
 *    "details":{"command":"config set","arguments":["maxclients","500"],"result":"ok"}}
 *
 * Pure: knows neither the file nor sessions. */
#ifndef LOCKSTEP_LOCKSTEPD_AUDIT_LINE_H
#define LOCKSTEP_LOCKSTEPD_AUDIT_LINE_H

#include <stdint.h>
#include <sys/uio.h>

#include "net/resp.h"

#define AUDIT_TEXT_MAX 256u /* bytes that are written of an argument, a key or a name */

struct audit_head {
    uint64_t time_ms; /* Unix time */
    uint64_t node;
    struct iovec user;  /* empty: none */
    const char *client; /* address and port; NULL: none */
    const char *event;
};

/* Appends the line up to its details. */
void audit_line_begin(struct resp_buffer *line, const struct audit_head *head);
/* Appends a member of the details. Longer texts are cut, and end in "...". */
void audit_line_text(struct resp_buffer *line, const char *name, struct iovec text);
void audit_line_number(struct resp_buffer *line, const char *name, uint64_t number);
/* These three append a member whose value is a list of texts. */
void audit_line_list_begin(struct resp_buffer *line, const char *name);
void audit_line_list_add(struct resp_buffer *line, struct iovec text);
void audit_line_list_end(struct resp_buffer *line);
/* Appends the end, with the newline. */
void audit_line_end(struct resp_buffer *line);

#endif
