/* Inside the executor: encodes and decodes the frames in which commands travel to the leader, and replies back. Knows
 * nothing of what the frames do. Format: docs/internals/FORMATS.md, section Forwarding. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_WIRE_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_WIRE_H

#include <stdbool.h>
#include <stdint.h>

#include "cmd/lockstepd/executor/outcome.h"
#include "cmd/lockstepd/executor/request.h"
#include "consensus/env.h"
#include "net/resp.h"

/* A frame of reported calls is sent early when it has grown above this size. */
#define WIRE_FRAME_BYTES (1024u * 1024)
/* This is the largest reply that fits into a frame. */
#define WIRE_REPLY_BYTES_MAX (72u * 1024 * 1024)

enum wire_type {
    WIRE_REQUEST = 1, /* commands for the leader of the term in the head */
    WIRE_REPLY,
    WIRE_RESET,         /* replies may have been lost */
    WIRE_STOP,          /* the client of the session in the head does not read its replies */
    WIRE_GO,            /* that client reads its replies again */
    WIRE_WITH_PREFIXES, /* as WIRE_REQUEST, in a group with prefixes */
    WIRE_BUSY,          /* the leader works on something long, and will answer. Since feature level 3 */
    WIRE_NUMBERED,      /* as WIRE_WITH_PREFIXES, with a node session. Since feature level 8 */
    WIRE_USES,          /* keys that a follower has read. Since feature level 8 */
    WIRE_CALLS,         /* commands that the leader has executed for requests (calls.h). Since feature level 8 */
    WIRE_SCRIPT,        /* how long the leader's script has run (long_script.h). Since feature level 8 */
    WIRE_PARKED,        /* the session in the head sends nothing until its requests are back. Since feature level 9 */
    WIRE_HUNG_UP        /* the client of the session in the head has hung up */
};

/* What the sender of numbered requests wants reported in WIRE_CALLS. */
enum wire_wants {
    WIRE_WANTS_TIMES = 1u << 0, /* the duration of every call, not only of sampled and long ones */
    WIRE_WANTS_ARGS = 1u << 1   /* all arguments of the commands that scripts call */
};

/* How a request is written. */
enum wire_form {
    WIRE_COMMAND_LEVEL1, /* level1.h */
    WIRE_TRANSACTION_LEVEL1,
    WIRE_RECORD,       /* a struct store_record */
    WIRE_USER_RECORD,  /* a record preceded by a user id (exec_session.user). Since feature level 3 */
    WIRE_TAGGED_RECORD /* a record preceded by a user id (may be 0) and a tag. Since feature level 8 */
};

/* What all requests of a frame have in common. */
struct wire_route {
    uint64_t term;         /* the term of the leader that the frame is addressed to */
    uint64_t prefixes;     /* the digest of the prefixes by which the requests were checked; 0: there are none */
    uint64_t node_session; /* the node session that numbers the writes (recovery.h); 0: none */
    uint64_t floor;        /* writes of that session with lower numbers must not be executed any more */
    uint64_t wants;        /* bits of enum wire_wants */
};

struct wire_request {
    uint64_t number, session;
    int proto;             /* 2 or 3: the RESP version of the reply, unless `recorded` */
    bool recorded;         /* send the reply in recorded form (store/reply_record.h) */
    enum exec_reach reach; /* above EXEC_REACH_SLOT since feature level 9 */
    bool is_impatient;     /* exec_request.is_impatient. Since feature level 9 */
    bool is_timed;         /* the sender wants wire_reply.phases */
    enum wire_form form;   /* at most WIRE_RECORD; `user` and `tag` imply the other forms */
    struct exec_user user; /* sent with WIRE_USER_RECORD and WIRE_TAGGED_RECORD */
    const void *tag;       /* the bytes of a struct store_tag; NULL: none */
    const uint8_t *bytes;
    uint32_t len;
};

struct wire_reply {
    uint64_t number;   /* the request's number */
    uint64_t revision; /* the revision of the leader's dataset when it answered */
    /* EXEC_EXECUTED, EXEC_NOT_KNOWN, EXEC_REFUSED, or one of exec_outcome_declines. */
    enum exec_outcome outcome;
    bool has_written; /* the request itself produced `revision` */
    uint8_t clears;   /* exec_request.clears */
    bool recorded;    /* `bytes` are a whole recorded reply, not RESP */
    const uint8_t *bytes;
    uint32_t len;
    const void *phases; /* the bytes of a struct trace_report; NULL: none */
    bool has_scratch;   /* `phases` has the long form. Since LEVEL_SCRATCH_PHASES */
};
size_t wire_phases_bytes(const struct wire_reply *reply);

struct wire_call {
    uint64_t number; /* the request's number */
    uint64_t ns;     /* the call's duration, or 0 if it was not timed */
    bool is_sample;  /* meter_call.is_sample */
    bool failed;
    bool is_scripted;  /* a script made the call */
    uint8_t database;  /* the database of a script's call */
    bool is_cut;       /* the arguments are truncated */
    bool is_uncounted; /* in a tunnel: only the time is reported, since the reply counts the call */
    /* Only the receiver sets the arguments. `argc` is 0 if the call is the request itself. */
    uint32_t argc;
    const uint8_t *words; /* for wire_call_args */
};

/* --- Sending ------------------------------------------------------------------------------------------------------ */

void wire_request_append(struct resp_buffer *items, const struct wire_request *request);
/* A reply is rendered in place: append its bytes to `items` between these two calls. The first returns where the item
 * begins; the second ignores `bytes` and `len`. */
size_t wire_reply_begin(struct resp_buffer *items);
void wire_reply_end(struct resp_buffer *items, size_t item, const struct wire_reply *reply);
/* The current length of the reply that began at `item`. */
size_t wire_reply_len(const struct resp_buffer *items, size_t item);
/* Drop the bytes of the reply that began at `item`. */
void wire_reply_clear(struct resp_buffer *items, size_t item);

void wire_call_append(struct resp_buffer *items, const struct wire_call *call, const struct iovec *argv, unsigned argc);

/* Sends a frame, and returns true if the link took it. `subject` is the head's term or session. `items` may be NULL. */
bool wire_send(struct env *env, uint64_t peer, enum wire_type type, uint64_t subject, uint32_t count,
               const struct resp_buffer *items);
/* Like wire_send, for requests. Uses the oldest frame type that can express the route. */
bool wire_send_requests(struct env *env, uint64_t peer, const struct wire_route *route, uint32_t count,
                        const struct resp_buffer *items);

/* --- Receiving ---------------------------------------------------------------------------------------------------- */

struct wire_reader {
    /* public, read only */
    enum wire_type type;
    uint64_t subject;
    struct wire_route route; /* set in a frame of requests */
    const uint8_t *at;       /* the bytes that are not read yet */
    size_t left;
    /* private */
    uint32_t count; /* items left */
    bool malformed;
};

/* Borrows the frame, and reads its head. Returns false if the frame is malformed. */
bool wire_reader_init(struct wire_reader *reader, const void *frame, size_t len);
/* These read the next item, which borrows from the frame. They return false at the end, or if it is malformed. */
bool wire_next_request(struct wire_reader *reader, struct wire_request *request);
bool wire_next_reply(struct wire_reader *reader, struct wire_reply *reply);
bool wire_next_call(struct wire_reader *reader, struct wire_call *call);
/* Like wire_next_call, for one item without a frame. */
bool wire_read_call(struct iovec item, struct wire_call *call);
/* Fills `call.argc` arguments, which are borrowed from the frame. */
void wire_call_args(const struct wire_call *call, struct iovec *argv);
/* True if the whole frame has been read, and was well-formed. */
bool wire_is_complete(const struct wire_reader *reader);

#endif
