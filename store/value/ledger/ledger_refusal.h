/* Inside store/: with TIMEDIDS, refusals are kept here once their records expire after ten minutes. They are ordered by
 * their ids, and so by time. The oldest are forgotten after DEDUP, or when there are too many, and the watermark then
 * passes their ids. So a retry of a refused id never succeeds.
 *
 * Where a function changes `head`, the caller writes it. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_REFUSAL_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_REFUSAL_H

#include "store/value/ledger/ledger_record.h"

#define LEDGER_REFUSALS_MAX 1000000u

/* These two read a refusal, from an element or by its id. Neither sets `record->id`. */
bool refusal_parse(struct iovec element, struct timed_id *id, struct record *record);
bool refusal_find(const struct value *ledger, const struct timed_id *id, struct record *record);

void refusal_add(struct value_change *ledger, struct ledger_head *head, const struct timed_id *id,
                 const struct record *record);
void refusal_remove(struct value_change *ledger, const struct timed_id *id);

/* The next three functions write the head themselves. refusal_keep keeps a refusal whose ten-minute record has expired,
 * if the ledger has TIMEDIDS. */
void refusal_keep(struct value_change *ledger, const struct record *record);
/* Remembers a refusal that a restore has lost. Changes nothing and returns false if its id is remembered or expired, or
 * if the ledger would have forgotten it by now. */
bool refusal_restore(struct value_change *ledger, const struct record *record);
/* Raises the watermark to `ms`. Does nothing without TIMEDIDS, or if it is already as high. */
void refusals_raise_watermark(struct value_change *ledger, uint64_t ms);

/* Returns the time at which refusals_purge next has work. */
uint64_t refusals_due_ms(const struct value *ledger, const struct ledger_head *head);
/* Marks all expired refusals as forgotten, and removes a bounded number of them. Returns how many it removed. */
unsigned refusals_purge(struct value_change *ledger, struct ledger_head *head);

#endif
