/* The bytes in a tunnel between a client's node and a remote session: messages in one direction, and replies in the
 * other. Format: docs/internals/FORMATS.md, section Tunnels. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_ROUTER_WIRE_H
#define LOCKSTEP_LOCKSTEPD_ROUTER_WIRE_H

#include "cmd/lockstepd/executor/outcome.h"
#include "cmd/lockstepd/observe/trace.h"
#include "net/resp.h"
#include "store/request_ids.h"

#define FORWARD_MESSAGE_BYTES_MAX ((size_t)128 * 1024 * 1024)
#define FORWARD_PROTOCOL 1u /* Lockstep 0.3.0 speaks protocol 0 (legacy.h) */

/* The kinds from FORWARD_COMMAND on are requests: each gets exactly one reply. */
enum forward_kind {
    FORWARD_OPEN = 1,    /* the first message: the client's address, and the prefixes of BCAST */
    FORWARD_UNBLOCK,     /* as CLIENT UNBLOCK */
    FORWARD_INPUT_ENDED, /* the client can send nothing more */
    FORWARD_COMMAND,     /* the arguments, as the client has sent them */
    FORWARD_RECORD,      /* a struct store_record's bytes: a transaction, or a command that the node has made */
    FORWARD_PING,        /* replies OK */
    FORWARD_KINDS
};

enum forward_flags {
    FORWARD_TRACKS = 1u << 0,        /* open: with CLIENT TRACKING. A request: its keys are tracked */
    FORWARD_BCAST = 1u << 1,         /* open: CLIENT TRACKING with BCAST */
    FORWARD_INTERNAL_READ = 1u << 1, /* a record: exec_request.is_internal_read */
    FORWARD_NOLOOP = 1u << 2,        /* open: CLIENT TRACKING with NOLOOP */
    FORWARD_INVALIDATES = 1u << 3,   /* open: changes were missed, so begin with an invalidation of all keys */
    FORWARD_MODE_CHOSEN = 1u << 4,   /* a request: session.read_mode_is_chosen */
    FORWARD_WITH_ERROR = 1u << 5,    /* unblock: CLIENT UNBLOCK ... ERROR */
    FORWARD_PROVISIONAL = 1u << 6,   /* a request: session.is_provisional, with its password_mark */
    FORWARD_NO_EVICT = 1u << 7       /* a request: CLIENT NO-EVICT */
};

/* The bits of forward_head.options, for a request in protocol 1. */
enum forward_options {
    FORWARD_WANTS = 3u,          /* these bits are enum wire_wants */
    FORWARD_REPORTS = 1u << 2,   /* the client's node counts the calls and the tracked keys */
    FORWARD_IMPATIENT = 1u << 3, /* a record: exec_request.is_impatient */
    FORWARD_TIMED = 1u << 4,     /* it is sampled, and asks for FORWARD_PHASES. Lockstep 0.4.0 ignores that */
    FORWARD_SCRATCH = 1u << 5 /* with FORWARD_TIMED: the report may have PHASE_SCRATCH. Lockstep 0.5.0 ignores that */
};

/* The header of a message. The body follows; each argument in it is preceded by its length, in 4 bytes. */
struct forward_head {
    uint32_t len; /* the length of the body */
    uint32_t n_words;
    uint8_t kind, flags;
    uint8_t proto, database, read_mode; /* these and the later fields are for requests */
    union {
        struct {
            uint8_t reach; /* enum exec_reach */
            uint8_t options;
        };
        uint8_t legacy[2]; /* used only by protocol 0 (legacy.h) */
    };
    uint8_t protocol;
    uint64_t user, password_mark, stale_max_us;
    struct store_tag tag; /* set for a request that may write, and for a barrier; else zeros */
    char group[16];       /* the group's name, padded with NULs. Protocol 0 ends before this field */
};

static inline size_t forward_head_bytes(const struct forward_head *head)
{
    return head->protocol != 0 ? sizeof *head : offsetof(struct forward_head, group);
}

enum forward_parsed { FORWARD_WHOLE, FORWARD_PARTIAL, FORWARD_MALFORMED };

size_t forward_args_bytes(const struct iovec *words, unsigned n);
void forward_args_write(uint8_t *to, const struct iovec *words, unsigned n);
/* Reads and validates the header, and says whether the input has the whole message. */
enum forward_parsed forward_head_read(struct iovec input, struct forward_head *head);
/* Splits the body into arguments, which point into it. Returns false if it does not consist of `n` arguments. */
bool forward_args_read(struct iovec body, struct iovec *words, unsigned n);

enum forward_reply_kind {
    FORWARD_REPLY = 1,
    FORWARD_DECLINED,     /* a reply whose request was not executed; the tunnel is about to close */
    FORWARD_INVALIDATION, /* an array of keys, or null, as RESP3 */
    FORWARD_CALL,         /* a report of executor/remote/calls.h. Only with FORWARD_REPORTS */
    FORWARD_BLOCKED,      /* the oldest request has begun to block. The one byte of payload is unused */
    FORWARD_PHASES        /* a struct forward_phases, before or after the reply */
};

struct forward_phases {
    uint64_t number; /* the request's position among its tunnel's requests with FORWARD_TIMED, from 1 on */
    struct trace_report report;
};
#define FORWARD_PHASES_SHORT_BYTES (sizeof(uint64_t) + TRACE_REPORT_SHORT_BYTES) /* without FORWARD_SCRATCH */

struct forward_reply {
    enum forward_reply_kind kind;
    enum exec_outcome outcome; /* EXEC_UNDECIDED: answered without the executor's queue, so it has changed nothing */
    struct iovec resp;
};

void forward_reply_write(struct resp_buffer *out, const struct forward_reply *reply);
/* If the input begins with a whole reply, `*reply` borrows it, and `*len` is its length in the input. */
enum forward_parsed forward_reply_read(struct iovec input, struct forward_reply *reply, size_t *len);

#endif
