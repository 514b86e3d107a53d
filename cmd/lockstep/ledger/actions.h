/* The actions of `lockstep ledger`. Each returns an exit code. With EXIT_FAILED, the caller prints client->error. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_ACTIONS_H
#define LOCKSTEP_LOCKSTEP_LEDGER_ACTIONS_H

#include <limits.h>

#include "cmd/lockstep/command.h"
#include "cmd/lockstep/ledger/ledger_client.h"
#include "cmd/lockstep/ledger/chain.h"
#include "cmd/lockstep/ledger/listing.h"
#include "cmd/lockstep/ledger/period.h"

/* In the archive location of several ledgers, this placeholder stands for each ledger's key. */
#define LEDGER_KEY_MARK "{key}"
/* Writes the pattern to `place`, with the key instead of LEDGER_KEY_MARK, and returns `place`. */
const char *ledger_archive_location(char place[PATH_MAX], const char *pattern, const char *key);

/* Texts that were not given are NULL. */
struct ledger_options {
    const char *operand; /* the operand after the keys */
    char *archive, *backup, *consumer, *match, *from, *to, *clearing, *head_text;
    char **keys; /* the keys of an audit or a replay */
    unsigned n_keys;
    struct chain head;
    struct period period; /* the period from `from` to `to` */
    enum listing_format format;
    uint32_t database;           /* UINT32_MAX: not given */
    uint32_t interval_s, hold_s; /* 0: not given */
    bool once, edited, quiet, adopt, reindex, append, expire_ids;
};

int action_list(struct ledger_client *client, const struct ledger_options *options);
int action_accounts(struct ledger_client *client, const struct ledger_options *options);
int action_statement(struct ledger_client *client, const struct ledger_options *options);
int action_find(struct ledger_client *client, const struct ledger_options *options);
int action_archive(struct ledger_client *client, const struct ledger_options *options);
int action_audit(struct ledger_client *client, const struct ledger_options *options);
int action_replay(struct ledger_client *client, const struct ledger_options *options);
int action_extend(struct ledger_client *client, const struct ledger_options *options);
int action_export(struct ledger_client *client, const struct ledger_options *options);
int action_import(struct ledger_client *client, const struct ledger_options *options);

#endif
