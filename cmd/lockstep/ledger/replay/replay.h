/* What the parts of `lockstep ledger replay` share: the state of each ledger. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_REPLAY_REPLAY_H
#define LOCKSTEP_LOCKSTEP_LEDGER_REPLAY_REPLAY_H

#include "cmd/lockstep/ledger/balances.h"
#include "cmd/lockstep/ledger/replay/fork.h"

struct replay_ledger {
    struct ledger_client client; /* the clients of all ledgers share one target */
    char place[PATH_MAX];
    struct fork fork;
    struct lines settings; /* the newest archived settings (archive/settings.h); empty: there are none */
    /* The plan */
    bool is_exact;       /* its changes get their old numbers and times. Otherwise they are appended */
    uint64_t cut_n;      /* the entry from which on changes are left out; UINT64_MAX: none is */
    struct lines halves; /* an array of struct half (halves.h), in the order of their entries */
    /* The result */
    uint64_t n_replayed, n_present, n_left_out;
    uint64_t exact_n;      /* the last entry that was sent with its old number */
    uint64_t keeps_s[2];   /* the KEEP that the ledger had, and the one that it has got from the archive */
    bool keeps_less;       /* KEEP was set back to keeps_s[0] for lack of memory */
    uint64_t trimmed_n;    /* how many entries were trimmed when memory was last full */
    uint64_t cut_segment;  /* the file with entry `cut_n` */
    struct lines left_out; /* the entries, each with its `ledger` and `error` */
    struct balances open;  /* the replayed holds whose deadlines the archive lacks */
};

struct replay {
    const struct ledger_options *options;
    struct ledger_client *client; /* gets the error */
    struct replay_ledger *ledgers;
    unsigned n;
    bool is_side_by_side;         /* a half may be refused, so it is sent together with its mate */
    struct replay_ledger *failed; /* the ledger whose error was passed on by replay_fail */
    struct lines texts;           /* the texts of the halves */
    uint64_t n_halves;            /* payments that only one ledger has in the end */
    uint64_t n_overruled;         /* ids whose outcomes have changed */
    bool is_unchecked;            /* a partner could not be asked */
    bool is_incomplete;           /* the replay is incomplete, and the reason has been printed */
};

#define REPLAY_HOLD_S_DEFAULT (7u * 24 * 60 * 60)

static inline uint32_t replay_hold_s(const struct replay *replay)
{
    return replay->options->hold_s > 0 ? replay->options->hold_s : REPLAY_HOLD_S_DEFAULT;
}

/* Passes on the error of a ledger. Returns false. */
bool replay_fail(struct replay *replay, struct replay_ledger *ledger);
/* Prints a line on standard error. `ledger` may be NULL. */
__attribute__((format(printf, 3, 4))) void replay_note(const struct replay *replay, const struct replay_ledger *ledger,
                                                       const char *format, ...);

/* Reads the archived settings, and creates the ledger if it is missing and the archive has all of it (settings.c). */
bool replay_prepare(struct replay *replay, struct replay_ledger *ledger);
/* Gives the ledger its archived settings and consumers, as planned (settings.c). */
bool replay_settings(struct replay *replay, struct replay_ledger *ledger);
/* Warns if the planned changes won't fit into memory (memory.c). */
void replay_plan_memory(struct replay *replay, struct replay_ledger *ledger);
/* After -OOM, waits until the ledger has trimmed entries. If it trims none, fails and sets its error (memory.c). */
bool replay_await_memory(struct replay_ledger *ledger);
/* After the last change: undoes what replay_await_memory has done to KEEP. */
bool replay_restore_keep(struct replay_ledger *ledger);
/* Sends the changes of all ledgers, as planned (sender.c). */
bool replay_changes(struct replay *replay);
/* Restores the ids that the lost ledger had refused, or had let expire (refusals.c). */
bool replay_refusals(struct replay *replay, struct replay_ledger *ledger);
/* Prints the result, and gives the exit code (report.c). */
int replay_report(const struct replay *replay);

#endif
