/* Inside the executor: the bytes of forwarded requests and their replies between nodes of feature level 1. From level 2
 * on requests travel as records (store/store.h), and replies that the other node reads are recorded
 * (store/reply_record.h). This file can be deleted when no node of level 1 has to be understood any more. Layout:
 * docs/internals/FORMATS.md, section Forwarding. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_LEVEL1_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_LEVEL1_H

#include "cmd/lockstepd/executor/remote/wire.h"
#include "store/reply_record.h"
#include "store/store.h"

/* Appends the arguments of a record. Returns false if memory runs out. */
bool level1_write(struct resp_buffer *to, const struct store_record *record);
/* Parses the output of level1_write into a malloc'd record, checking every length. Returns NULL if the bytes are
 * malformed or memory runs out. */
struct store_record *level1_read(const uint8_t *bytes, size_t len, bool transaction);

/* As wire_request_append, in the form of level 1. */
void level1_request_append(struct resp_buffer *items, const struct wire_request *request,
                           const struct store_record *record, bool transaction);
/* Writes a rendered reply to a sink. If the reply is malformed, writes `error` instead. */
void level1_play_reply(const struct wire_reply *reply, const char *error, struct store_reply *to);

#endif
