/* A point of a ledger's hash chain, which the tools recompute from entries. Pure. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_CHAIN_H
#define LOCKSTEP_LOCKSTEP_LEDGER_CHAIN_H

#include "cmd/lockstep/ledger/record.h"
#include "store/ledger_chain.h"

#define CHAIN_HASH_MAX (2 * sizeof(struct ledger_hash) + 1)

/* The struct is all zeros if there is no chain. */
struct chain {
    bool exists;
    struct ledger_identity identity;
    uint64_t start; /* the number of entries before the chain began */
    uint64_t n;     /* the last entry that `hash` covers; at least `start` */
    struct ledger_hash hash;
};

/* Builds a chain from the fields "id" and "chain-start", and `hash_field`, which has the hash after entry `n`. */
struct chain chain_of(const struct record *record, const char *hash_field, uint64_t n);
struct chain_text {
    char identity[CHAIN_HASH_MAX], start[RECORD_DIGITS_MAX], hash[CHAIN_HASH_MAX];
};
struct chain_text chain_format(const struct chain *chain);
/* Appends "id", "chain-start" and "hash", which borrow `text`. */
void chain_append(struct record *record, const struct chain *chain, struct chain_text *text);
/* Parses "N:HASH". The result has no chain id. */
bool chain_parse_head(const char *text, struct chain *head);

bool chain_is_same_ledger(const struct chain *a, const struct chain *b);
bool chain_is_same_point(const struct chain *a, const struct chain *b);
/* True for the fields that an entry may have, but the chain does not cover. Older archivers left those out. */
bool chain_omits(struct iovec field);
/* Advances the chain if this is its next entry. Returns false if that entry is invalid. */
bool chain_add(struct chain *chain, const struct record *entry);

#endif
