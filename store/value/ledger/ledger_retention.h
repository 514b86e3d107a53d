/* Inside store/: how long a ledger keeps entries and remembers ids (docs/reference/ledger.md, section Retention). */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_RETENTION_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_RETENTION_H

#include "store/value/ledger/ledger_element.h"
#include "store/value/ledger/ledger_journal.h"

/* How far the time in an id may be ahead of its entries. */
#define LEDGER_ID_AHEAD_MS UINT64_C(60000)

/* Returns the watermark, or 0 if nothing is forgotten. No forgotten id that was accepted or refused under TIMEDIDS has
 * a later time. */
static inline uint64_t ledger_watermark_ms(const struct value *ledger)
{
    const uint64_t forgotten_ms = ledger_forgotten_ms(ledger);
    const struct iovec head = value_first(ledger);
    const uint64_t refused_ms = head.iov_len == HEAD_EXTENDED_BYTES ? head_number(head, HEAD_REFUSED) : 0;
    return forgotten_ms > 0 && forgotten_ms + LEDGER_ID_AHEAD_MS > refused_ms ? forgotten_ms + LEDGER_ID_AHEAD_MS
                                                                              : refused_ms;
}

/* Applies the new flags, KEEP or DEDUP in `head`, the ledger's head. With LEDGER_EXTENDED, KEEP starts the chain. */
void ledger_configure(struct value_change *ledger, struct ledger_head *head);
/* Schedules retention work. Call when trimming may have become possible: after a change of consumers, or the first
 * entry of an empty journal. */
void ledger_schedule(struct value_change *ledger);
/* Does a bounded part of the due retention work. Returns its cost in keys for keyspace_advance; 0 if none was due. */
unsigned ledger_retain(struct value_change *ledger);
/* XTRIM: removes the entries before `id` that retention allows, at most `limit`, but at least those of one transfer.
 * Returns their number. */
uint64_t ledger_trim(struct value_change *ledger, struct stream_id id, uint64_t limit);
/* True if the next steps of trimming would remove the transfer with this first entry. */
bool ledger_is_ripe(const struct value_change *ledger, const struct ledger_entry *first);

#endif
