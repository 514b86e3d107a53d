/* The head of a ledger: its first element. */
#include "store/value/ledger/ledger_journal.h"
#include "store/value/ledger/ledger_order.h"

#define NUMBERS_OF(head)                                                                                               \
    {                                                                                                                  \
        &(head)->due_ms, &(head)->forgotten_ms, &(head)->keep_s, &(head)->dedup_s, &(head)->step_ms,                   \
            &(head)->cutoff_ms, &(head)->blocks, &(head)->tombstones, &(head)->batches, &(head)->stage,                \
            &(head)->refused_ms, &(head)->newest_refusal_ms, &(head)->spelled_ms[0], &(head)->spelled_ms[1],           \
            &(head)->spelled_ms[2], &(head)->spelled_ms[3], &(head)->spelled_ms[4], &(head)->spelled_ms[5],            \
            &(head)->token, &(head)->chain_start                                                                       \
    }

unsigned ledger_head_flags(const struct value *ledger)
{
    return element_flags(value_first(ledger));
}

uint64_t ledger_forgotten_ms(const struct value *ledger)
{
    const struct iovec element = value_first(ledger);
    struct stream_head journal;
    if ((element_flags(element) & LEDGER_KEEPS) != 0) {
        return head_number(element, HEAD_FORGOTTEN);
    }
    stream_head_read(ledger, &journal); /* without KEEP, an id is forgotten when its entry is trimmed */
    return journal.deleted.ms;
}

void ledger_head_read(const struct value *ledger, struct ledger_head *head)
{
    uint64_t *const numbers[HEAD_ALL_NUMBERS] = NUMBERS_OF(head);
    struct cursor cursor;
    *head = (struct ledger_head){.dedup_s = LEDGER_DEDUP_SECONDS_DEFAULT, .due_ms = LEDGER_NEVER_MS};
    if (ledger->count == 0) {
        return;
    }
    const struct iovec element = value_first(ledger);
    head->flags = element_flags(element);
    const bool is_extended = (head->flags & LEDGER_EXTENDED) != 0;
    for (unsigned i = 0; i < (is_extended ? HEAD_ALL_NUMBERS : HEAD_NUMBERS) && head->flags != 0; i++) {
        *numbers[i] = head_number(element, i);
    }
    if (is_extended) {
        memcpy(&head->chain, (const uint8_t *)element.iov_base + HEAD_CHAIN_OFFSET, sizeof head->chain);
    }
    stream_head_read(ledger, &head->journal);
    ledger_journal_end(ledger, &head->journal, &cursor);
    head->forgotten_ms = ledger_forgotten_ms(ledger);
}

void ledger_head_write(struct value_change *ledger, const struct ledger_head *head)
{
    const uint64_t *const numbers[HEAD_ALL_NUMBERS] = NUMBERS_OF(head);
    const size_t len = head_bytes(head->flags);
    uint8_t bytes[HEAD_SUSPENDED_BYTES] = {ELEMENT_HEAD};
    struct cursor cursor;
    if (head->flags == 0) {
        stream_head_write(ledger, &head->journal);
        return;
    }
    uint8_t *to = stream_id_write(stream_id_write(bytes + 1, head->journal.last), head->journal.deleted);
    to = stream_number_write(to, head->journal.added, 8) + STREAM_NUMBER_BYTES;
    *to++ = (uint8_t)head->flags;
    for (unsigned i = 0; i < HEAD_ALL_NUMBERS; i++) {
        to = stream_number_write(to, *numbers[i], STREAM_NUMBER_BYTES);
    }
    memcpy(to, &head->chain, sizeof head->chain);
    bytes[HEAD_EXTENDED_BYTES] = (uint8_t)(head->flags >> 8);
    const bool index_stays = ledger->value.count > 0 && value_at(&ledger->value, 0, &cursor) &&
                             element_flags(cursor.element) == head->flags &&
                             head_number(cursor.element, HEAD_DUE) == head->due_ms;
    if (!index_stays || !value_overwrite(ledger, &cursor, (struct iovec){bytes + 1, len - 1})) {
        ledger_put(ledger, (struct iovec){bytes, len});
    }
    ledger->value.timed = true;
}
