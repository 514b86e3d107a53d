/* The payments between the ledgers of a replay (clearing.h): finds their halves in the archives, pairs them by id, and
 * chooses the last point at which each payment is in both ledgers or in neither. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_REPLAY_HALVES_H
#define LOCKSTEP_LOCKSTEP_LEDGER_REPLAY_HALVES_H

#include "cmd/lockstep/ledger/replay/replay.h"

enum half_state { HALF_LOST, HALF_MADE, HALF_LEFT_OUT };

/* If the partner ledger's archive lacks the other half, what the partner itself reports about the id. */
enum half_answer {
    ANSWER_LACKS,
    ANSWER_HAS,
    ANSWER_MAY_HAVE_FORGOTTEN,
    ANSWER_PAYS_OFF,  /* it has transfers with other ids that cancel this one (payoff.h) */
    ANSWER_DENIED,    /* the partner, or its archive, could not be read */
    ANSWER_NO_PAYMENT /* neither a ledger nor an archive has the key: the account only looks like a clearing account */
};

struct half {
    uint64_t n, ms; /* the number and time of the first entry of the half's change */
    struct replay_ledger *ledger;
    struct replay_ledger *partner; /* NULL if the partner is not part of the replay */
    struct half *mate;             /* the other half in the partner's archive; NULL: there is none */
    struct half *next_part;        /* the parts of a settlement form a ring; NULL: it is in none */
    bool is_asked;                 /* the partner exists, and has given the answer */
    enum half_state state;
    enum half_answer answer; /* valid only if there is no mate */
    money_t amount;          /* the amount by which the clearing account grows */
    /* private */
    bool is_compared; /* the search for settlements has seen it */
    uint8_t id_len, partner_len, suffix_len;
    size_t text_at;
};

/* Fills `halves` of all ledgers, whose forks are known. */
bool halves_collect(struct replay *replay);
/* Sets `cut_n` of all ledgers. */
void halves_choose_cutoff(struct replay *replay);

static inline struct half *halves_begin(const struct replay_ledger *ledger)
{
    return (void *)ledger->halves.data;
}

static inline size_t halves_count(const struct replay_ledger *ledger)
{
    return ledger->halves.len / sizeof(struct half);
}

/* Finds the halves of the change that begins with entry `n`, and returns their number. */
size_t halves_of_change(const struct replay_ledger *ledger, uint64_t n, struct half **first);
/* True if the partner neither has the other half, nor will get it. */
bool half_is_alone(const struct half *half);
struct iovec half_id(const struct replay *replay, const struct half *half);
struct iovec half_partner_key(const struct replay *replay, const struct half *half);
/* Returns what follows the partner's key in the name of the clearing account: ":UNIT", or nothing. */
struct iovec half_suffix(const struct replay *replay, const struct half *half);
/* Returns a lower bound on the other half's time. A replay can append a half long after its payment, which only a timed
 * id reveals. */
uint64_t half_earliest_ms(const struct replay *replay, const struct half *half);

/* Names each payment that only one ledger has after the changes, and compares the sums of the clearing accounts. */
bool halves_check(struct replay *replay);

#endif
