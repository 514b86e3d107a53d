/* Reads a ledger's journal page by page. Each page is checked to continue what was read before, so that a ledger which
 * was replaced or restored meanwhile is noticed. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_JOURNAL_H
#define LOCKSTEP_LOCKSTEP_LEDGER_JOURNAL_H

#include "cmd/lockstep/ledger/ledger_client.h"
#include "cmd/lockstep/ledger/chain.h"
#include "cmd/lockstep/ledger/money.h"
#include "store/timed_id.h"

#define JOURNAL_ID_MAX 48u
#define JOURNAL_PAGE_ENTRIES 1000u

/* The last entry that was read. It is all zeros if none was read. */
struct journal_position {
    uint64_t n;
    char id[JOURNAL_ID_MAX];
    uint64_t hash; /* the hash of the fields that the chain covers */
};
void journal_position_set(struct journal_position *position, const struct record *entry);
/* Returns the time in an entry id, or 0 for a null id. */
uint64_t journal_id_ms(struct iovec id);
/* Normalizes a transfer's id, so that all spellings of a UUID give the same bytes. Borrows from `id` or `text`. */
struct iovec journal_canonical_id(struct iovec id, char text[TIMED_ID_TEXT_MAX]);

#define JOURNAL_SEAL_MAX 129u

/* The reply to LEDGER.INFO. */
struct journal_info {
    uint64_t added, watermark_ms;
    uint64_t keep_s; /* the ledger's KEEP; UINT64_MAX: none */
    uint64_t bytes;
    bool has_timed_ids, is_suspended;
    struct journal_position trimmed;
    struct chain start, after_trimmed;
    /* These fields describe the consumer that was asked for. */
    bool has_consumer;
    struct journal_position acknowledged;
    char seal[JOURNAL_SEAL_MAX];
};
bool journal_info(struct ledger_client *client, const char *consumer, struct journal_info *info);

enum journal_status {
    JOURNAL_OK,
    JOURNAL_TRIMMED,  /* the entry after the position is gone */
    JOURNAL_DIVERGED, /* the journal never had the entry at the position */
    JOURNAL_FAILED    /* client->error says why */
};
/* Gets the ledger's chain after entry `n`. chain->exists is false if the journal does not reach that entry. */
bool journal_chain_at(struct ledger_client *client, uint64_t n, struct chain *chain);

/* Limits pages to the month of the first entry. Zero-initialize it. */
struct journal_month {
    uint64_t end_ms;
    bool is_over; /* the next entry is in a later month */
};
/* Appends a line for each entry of the next whole transfers, if there are any, and advances the position. `month` may
 * be NULL. */
enum journal_status journal_fetch(struct ledger_client *client, struct journal_position *position, struct lines *to,
                                  struct journal_month *month);
/* Acknowledges the entries up to `position` for a consumer. `chain` and `seal` may be NULL. */
bool journal_acknowledge(struct ledger_client *client, const char *consumer, const struct journal_position *position,
                         const struct chain *chain, const char *seal);
/* Takes [id, fields] from a reply. Returns false if there is none. */
bool journal_take(struct reply_cursor *reply, struct record *entry);

enum journal_side { JOURNAL_FROM, JOURNAL_TO, JOURNAL_SIDES };

/* What an entry does. Borrows from its record. */
struct journal_leg {
    bool moves, reserves, releases; /* if none is set, the entry changes a setting */
    money_t amount;
    struct iovec accounts[JOURNAL_SIDES];
    money_t before[JOURNAL_SIDES], after[JOURNAL_SIDES]; /* balances */
};
bool journal_leg_of(struct ledger_client *client, const struct record *entry, struct journal_leg *leg);

#endif
