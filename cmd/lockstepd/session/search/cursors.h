/* The cursors of FT.AGGREGATE. A cursor holds the finished result at the client's node, so all its pages are of one
 * moment, and the groups keep nothing for it. It belongs to a user, not to a connection. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SEARCH_CURSORS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SEARCH_CURSORS_H

#include "cmd/lockstepd/session/session.h"
#include "store/search_shared.h"

struct search_cursor;

/* The arguments of FT.CURSOR. */
struct cursor_request {
    bool deletes;
    uint64_t id;
    uint32_t count; /* the rows per page; 0 keeps the cursor's current count */
};

/* The functions that return a text return NULL on success, and else an error. */
const char *cursor_parse_request(const struct iovec *argv, unsigned argc, struct cursor_request *request);
/* Replies with the first page of `rows` (store_search_merge_aggregate), and takes the record if rows are left.
 * `definition` is the definition of the index. */
const char *cursor_open(struct session *session, struct reply_record *rows, struct store_search_paging paging,
                        struct iovec definition, struct store_reply *to);
/* Finds a cursor of the session's user. It is borrowed until the loop runs again. */
const char *cursor_find(const struct session *session, uint64_t id, struct search_cursor **cursor);
struct iovec cursor_definition(const struct search_cursor *cursor);
/* Replies with the next page. Frees the cursor after its last row. */
void cursor_read(struct search_cursor *cursor, uint32_t count, struct store_reply *to);
void cursor_free(struct search_cursor *cursor);
/* Call when the node stops, before its timeouts are closed. */
void cursors_free(struct sessions *sessions);

#endif
