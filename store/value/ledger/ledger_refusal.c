#include "store/value/ledger/ledger_refusal.h"

#include "store/value/ledger/ledger_id.h"
#include "store/value/ledger/ledger_order.h"
#include "store/value/ledger/ledger_retention.h"

/* A refusal consists of the kind, the id, the hash of the arguments, and one byte for the reason and the leg. */
#define REFUSAL_BYTES (1 + STREAM_ID_BYTES + 8 + 1)
#define PURGE_INTERVAL_MS UINT64_C(60000)
#define PURGE_MAX 64u

static struct iovec label_of(uint8_t bytes[STREAM_ID_BYTES], const struct timed_id *id)
{
    (void)stream_number_write(stream_number_write(bytes, id->high, 8), id->low, 8);
    return (struct iovec){bytes, STREAM_ID_BYTES};
}

static uint64_t time_of(struct iovec element)
{
    return stream_number_read((const uint8_t *)element.iov_base + 1, STREAM_NUMBER_BYTES);
}

bool refusal_parse(struct iovec element, struct timed_id *id, struct record *record)
{
    const uint8_t *at = element.iov_base;
    if (element.iov_len != REFUSAL_BYTES) {
        return false;
    }
    *id = (struct timed_id){.high = stream_number_read(at + 1, 8), .low = stream_number_read(at + 9, 8)};
    *record = (struct record){.state = STATE_REFUSED,
                              .arguments = stream_number_read(at + 1 + STREAM_ID_BYTES, 8),
                              .outcome = at[REFUSAL_BYTES - 1] & 15,
                              .leg = at[REFUSAL_BYTES - 1] >> 4};
    return record->outcome != LEDGER_DONE && record->outcome <= LEDGER_FINAL_MAX;
}

bool refusal_find(const struct value *ledger, const struct timed_id *id, struct record *record)
{
    const struct iovec head = value_first(ledger);
    uint8_t label[STREAM_ID_BYTES];
    struct cursor cursor;
    return head.iov_len == HEAD_EXTENDED_BYTES && timed_id_ms(id) <= head_number(head, HEAD_NEWEST_REFUSAL) &&
           timed_id_ms(id) > head_number(head, HEAD_REFUSED) &&
           ledger_find(ledger, ELEMENT_REFUSAL, label_of(label, id), &cursor) &&
           refusal_parse(cursor.element, &(struct timed_id){0}, record);
}

static void forget_until(struct ledger_head *head, uint64_t ms)
{
    head->refused_ms = ms > head->refused_ms ? ms : head->refused_ms;
}

void refusal_add(struct value_change *ledger, struct ledger_head *head, const struct timed_id *id,
                 const struct record *record)
{
    uint8_t bytes[REFUSAL_BYTES] = {ELEMENT_REFUSAL};
    struct cursor oldest;
    (void)label_of(bytes + 1, id);
    *stream_number_write(bytes + 1 + STREAM_ID_BYTES, record->arguments, 8) =
        (uint8_t)(record->outcome | record->leg << 4);
    ledger_put(ledger, (struct iovec){bytes, sizeof bytes});
    if (timed_id_ms(id) > head->newest_refusal_ms) {
        head->newest_refusal_ms = timed_id_ms(id);
    }
    if (ledger->value.count > LEDGER_REFUSALS_MAX &&
        ledger_count(&ledger->value, ELEMENT_REFUSAL) > LEDGER_REFUSALS_MAX &&
        ledger_first(&ledger->value, ELEMENT_REFUSAL, &oldest)) {
        forget_until(head, time_of(oldest.element));
        value_remove(ledger, &oldest);
    }
}

void refusal_remove(struct value_change *ledger, const struct timed_id *id)
{
    uint8_t label[STREAM_ID_BYTES];
    (void)ledger_remove(ledger, ELEMENT_REFUSAL, label_of(label, id));
}

static bool has_timed_ids(const struct value *ledger)
{
    const unsigned wanted = LEDGER_TIMED_IDS | LEDGER_EXTENDED;
    return (ledger_flags(ledger) & wanted) == wanted;
}

void refusal_keep(struct value_change *ledger, const struct record *record)
{
    struct ledger_head head;
    struct timed_id id;
    if (has_timed_ids(&ledger->value) && timed_id_parse(record->id, &id)) {
        ledger_head_read(&ledger->value, &head);
        refusal_add(ledger, &head, &id, record);
        ledger_head_write(ledger, &head);
        ledger_schedule(ledger);
    }
}

bool refusal_restore(struct value_change *ledger, const struct record *record)
{
    const unsigned flags = ledger_flags(&ledger->value);
    struct record restored = *record, known;
    struct ledger_id id;
    if (ledger_id_find(&ledger->value, flags, record->id, &id, &known) != LEDGER_ID_NEW) {
        return false;
    }
    if (record->due_ms <= store_time_ms(ledger->store)) {
        refusal_keep(ledger, record);
        return id.is_timed;
    }
    restored.id = id.text;
    ledger_id_note(ledger, flags, &id);
    record_write(ledger, &restored, NULL);
    return true;
}

void refusals_raise_watermark(struct value_change *ledger, uint64_t ms)
{
    struct ledger_head head;
    if (has_timed_ids(&ledger->value) && ms > ledger_watermark_ms(&ledger->value)) {
        ledger_head_read(&ledger->value, &head);
        forget_until(&head, ms);
        ledger_head_write(ledger, &head);
        ledger_schedule(ledger);
    }
}

uint64_t refusals_due_ms(const struct value *ledger, const struct ledger_head *head)
{
    struct cursor oldest;
    if (head->newest_refusal_ms == 0 || !ledger_first(ledger, ELEMENT_REFUSAL, &oldest)) {
        return LEDGER_NEVER_MS;
    }
    const uint64_t id_ms = time_of(oldest.element);
    return id_ms <= head->refused_ms ? 0 : id_ms + head->dedup_s * 1000 + PURGE_INTERVAL_MS;
}

unsigned refusals_purge(struct value_change *ledger, struct ledger_head *head)
{
    const uint64_t time_ms = store_time_ms(ledger->store), dedup_ms = head->dedup_s * 1000;
    struct cursor oldest;
    unsigned n = 0;
    if (refusals_due_ms(&ledger->value, head) > time_ms) {
        return 0;
    }
    if (time_ms > dedup_ms) {
        forget_until(head, time_ms - dedup_ms < head->newest_refusal_ms ? time_ms - dedup_ms : head->newest_refusal_ms);
    }
    for (; n < PURGE_MAX && ledger_first(&ledger->value, ELEMENT_REFUSAL, &oldest) &&
           time_of(oldest.element) <= head->refused_ms;
         n++) {
        value_remove(ledger, &oldest);
    }
    return n;
}
