/* Inside store/: refusals under TIMEDIDS, after the ten minutes of their records. They are ordered by their ids, and so
 * by time. The oldest are forgotten after DEDUP, or when there are too many, and the watermark then passes their ids.
 * So a refused id never pays.
 *
 * Where a function changes `head`, the caller writes it. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_REFUSAL_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_REFUSAL_H

#include "store/value/ledger/ledger_record.h"

#define LEDGER_REFUSALS_MAX 1000000u

/* Neither sets `record->id`. */
bool refusal_parse(struct iovec element, struct timed_id *id, struct record *record);
bool refusal_find(const struct value *ledger, const struct timed_id *id, struct record *record);

void refusal_add(struct value_change *ledger, struct ledger_head *head, const struct timed_id *id,
                 const struct record *record);
void refusal_remove(struct value_change *ledger, const struct timed_id *id);

/* The next three write the head themselves. This one keeps a refusal whose ten minutes are over, if the ledger has
 * TIMEDIDS. */
void refusal_keep(struct value_change *ledger, const struct record *record);
/* Remembers a refusal that a restore has lost. False, and nothing has changed: its id is remembered or expired, or the
 * ledger would have forgotten it by now. */
bool refusal_restore(struct value_change *ledger, const struct record *record);
/* Does nothing without TIMEDIDS, or if the watermark is at least `ms`. */
void refusals_raise_watermark(struct value_change *ledger, uint64_t ms);

/* When refusals_purge has work next. */
uint64_t refusals_due_ms(const struct value *ledger, const struct ledger_head *head);
/* Forgets all that are due, and removes some. Gives the number of those. */
unsigned refusals_purge(struct value_change *ledger, struct ledger_head *head);

#endif
