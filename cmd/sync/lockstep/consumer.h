/* The connector as a consumer of a ledger, whose acknowledgements let the ledger trim its journal. A ledger gets the
 * consumer only if it has KEEP, or from its owner. Nodes and users without these commands are no error. One thread. */
#ifndef LOCKSTEP_SYNC_LOCKSTEP_CONSUMER_H
#define LOCKSTEP_SYNC_LOCKSTEP_CONSUMER_H

#include "cmd/sync/lockstep/link.h"

#define CONSUMER_NAME_BYTES 112u
#define CONSUMER_PERMISSIONS "+ledger.info +ledger.consumer +ledger.ack"

struct consumer {
    /* public, read only */
    char name[CONSUMER_NAME_BYTES];
    uint64_t due_ms; /* when to call consumer_attach again; scale of now_ms */
    bool exists, is_suspended;
    uint64_t acknowledged, trimmed; /* numbers of entries */
    uint64_t added;
    char last_id[48]; /* the id of the journal's newest entry, or "" if the journal is empty */
    /* private */
    struct link *link;
    char pin[CONSUMER_NAME_BYTES + 8]; /* a second consumer, which stops trimming while the first is created anew */
    bool has_pin;
};

/* Borrows the link, which need not be open yet. */
void consumer_init(struct consumer *consumer, struct link *link, const struct sync_settings *settings);
/* Reads the ledger's state, and sets `is_archive` and `is_wide` of the link's sync. Changes nothing. */
enum sync_status consumer_inspect(struct consumer *consumer);
/* Calls consumer_inspect; then creates the consumer if the ledger wants one, or rewinds it if it is past `sent`. */
enum sync_status consumer_attach(struct consumer *consumer, uint64_t sent);
/* Asks whether the cluster's feature level lets XRANGE send terms and units. An error reply is in `reply`. */
enum sync_status consumer_ask_terms(struct consumer *consumer, struct reply_item *reply, bool *has_terms);
/* Acknowledges entries up to `n`. Sets `*is_foreign` if that fails because no entry has this number and id. */
enum sync_status consumer_acknowledge(struct consumer *consumer, uint64_t n, const char *id, bool *is_foreign);

#endif
