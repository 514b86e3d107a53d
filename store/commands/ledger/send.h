/* Inside store/: LEDGER.SEND, a transfer between two ledgers. It consists of two *halves* with the same id: ordinary
 * transfers, each with the ledger's clearing account for the other one. Both are tried before either is made. The same
 * steps run within a shard and across shards. */
#ifndef LOCKSTEP_STORE_COMMANDS_LEDGER_SEND_H
#define LOCKSTEP_STORE_COMMANDS_LEDGER_SEND_H

#include "store/commands/ledger/text.h"

enum send_side { SEND_SOURCE, SEND_DESTINATION, SEND_SIDES };

struct send_command {
    unsigned argc;
    struct iovec argv[11];
};

/* A parsed LEDGER.SEND. It points into the call's arguments and into itself, so it must not be moved. */
struct send {
    struct send_command halves[SEND_SIDES], openings[SEND_SIDES];
    struct iovec unit;
    char clearings[SEND_SIDES][LEDGER_NAME_BYTES_MAX];
};
/* Parses the call's arguments. Returns false after an error reply. */
bool send_parse(struct store_call *call, struct send *send);

/* The result of a dry run of one half. These values are part of the format of operations. */
enum send_result {
    SEND_PAYS,
    SEND_PAID,
    SEND_REFUSES,
    SEND_REFUSED,
    SEND_LACKS_PAYER,
    SEND_LACKS_PAYEE,
    SEND_LACKS_BOTH
};
/* A result's low bits are its enum send_result. The rest must match in both ledgers: TIMEDIDS, and the unit's hash. */
#define SEND_RESULT_MASK 15
#define SEND_TIMED_IDS 16
#define SEND_GUESSED 32 /* the coordinator has guessed the result, and knows nothing of the rest */
#define SEND_UNIT_SHIFT 8
/* Dry-runs the command of a half. Replies its enum send_result, or an error that the ledger would not remember. */
void send_try_half(struct store_call *call);

struct send_host {
    /* Dry-runs both halves. Returns false if an error has been replied, or the request has ended. */
    bool (*try_halves)(void *ctx, const struct send *send, int64_t verdicts[SEND_SIDES]);
    /* Runs a command that can't fail, and drops its reply. */
    void (*run)(void *ctx, const struct send_command *command);
    /* Runs the command whose reply the client gets. */
    void (*answer)(void *ctx, const struct send_command *command, bool must_succeed);
    void *ctx;
};
/* Executes a LEDGER.SEND through `host`. Errors are replied to `call`. */
void send_run(struct store_call *call, const struct send *send, const struct send_host *host);

#endif
