/* Inside store/: what the coordinator asks of the shard that owns some keys, which may be itself. A frame is a sequence
 * of operations (docs/internals/FORMATS.md, section Frames of a speculation). */
#ifndef LOCKSTEP_STORE_CROSS_OPERATION_H
#define LOCKSTEP_STORE_CROSS_OPERATION_H

#include "store/cross.h"

/* The header has kind and flags (1 byte each), operand (2), and the client's request number (4). A record follows. */
#define OPERATION_HEADER_BYTES 8u

/* These values are part of the format. */
enum operation_kind {
    OPERATION_RUN = 1, /* executes the command */
    OPERATION_PROBE,   /* TYPE, but replies the error of a write if the key is a protected ledger */
    OPERATION_FETCH,   /* DUMP, but in the format of value.h */
    OPERATION_SLOTS,   /* DBSIZE, but replies the number of open slots */
    OPERATION_TEXTS,   /* logs a change of scripts or functions */
    /* Checks. Each replies an array: empty if it passes, else with the reply to the client. */
    OPERATION_WATCH,       /* a transaction with one watched key */
    OPERATION_CONDITION,   /* GUARD_EXEC_COMMAND with one condition */
    OPERATION_IDMP_LOOKUP, /* IDMP_LOOKUP_COMMAND; passes if there is no idempotency record */
    OPERATION_DRY_RUN,     /* XREADGROUP or JSON.MSET; passes if the command would succeed */
    OPERATION_CHECK_MEMORY /* a command with keys of any shards; passes if there is memory for it */
};

enum operation_flags {
    OPERATION_QUIET = 1u << 0,         /* the reply is not sent */
    OPERATION_ESSENTIAL = 1u << 1,     /* an error reply fails the speculation, as other shards do their parts */
    OPERATION_CHECKS_MEMORY = 1u << 2, /* a command that adds data fails the speculation if memory is full */
    OPERATION_IN_TRANSACTION = 1u << 3,
    OPERATION_USES_RESERVE = 1u << 4, /* may use the reserve above maxmemory (store/cross_admission.h) */
    OPERATION_MAY_REFUSE = 1u << 5    /* lack of memory is only an error reply; the speculation goes on */
};

struct operation {
    enum operation_kind kind;
    unsigned flags;
    /* For OPERATION_IDMP_LOOKUP, the slot of the record, which is locked besides the slots of the keys. For
     * OPERATION_FETCH, the binary logarithm of a size above which the value is of no use. */
    unsigned operand;
    struct store_request request;
};

/* Returns an operation whose command is named by argv[0]. Borrows `argv`. */
struct operation operation_of(enum operation_kind kind, const struct iovec *argv, unsigned argc, unsigned database);
/* True if an operation from another node is safe to execute. Its record must have passed store_record_check. */
bool operation_is_valid(const struct operation *operation, unsigned level);
/* Executes the operation on the overlay, and appends one reply, unless the request is aborted. */
void operation_execute(struct store_scripts *s, const struct operation *operation, struct reply_record *reply);

/* A participant's refusal has the detail 0 for a full disk, 1 for maxmemory, and this plus N if database N is full. */
#define REPORT_FULL_DATABASE 2u

#endif
