#include "store/value/ledger/ledger_id.h"

#include "store/plant.h"
#include "store/settings.h"
#include "store/value/ledger/ledger_refusal.h"
#include "store/value/ledger/ledger_retention.h"

/* The head's `spelled_ms` is set this far ahead of an id's time, so that the head is rarely rewritten. */
#define SPELLED_STEP_MS UINT64_C(60000)

static bool may_be_spelled(struct iovec head, const struct timed_id *id, unsigned spelling)
{
    return head.iov_len < HEAD_EXTENDED_BYTES || timed_id_ms(id) <= head_number(head, HEAD_SPELLED + spelling);
}

static bool find_respelled(const struct value *ledger, unsigned flags, struct ledger_id *id, struct record *record)
{
    const struct iovec head = value_first(ledger);
    for (unsigned i = 0; i < SPELLINGS; i++) {
        if ((i != id->timed.spelling || id->timed.is_mixed) && may_be_spelled(head, &id->timed, i) &&
            record_find(ledger, flags, timed_id_format(&id->timed, i, id->buffer), record)) {
            id->text = record->id;
            return true;
        }
    }
    if (id->timed.is_mixed) {
        id->text = timed_id_format(&id->timed, id->timed.spelling, id->buffer);
    }
    const bool is_refused = refusal_find(ledger, &id->timed, record);
    record->id = id->text;
    return is_refused;
}

enum ledger_outcome ledger_id_find(const struct value *ledger, unsigned flags, struct iovec text, struct ledger_id *id,
                                   struct record *record)
{
    id->text = text;
    id->is_timed = (flags & LEDGER_TIMED_IDS) != 0 && timed_id_parse(text, &id->timed);
    if (record_find(ledger, flags, text, record)) {
        return LEDGER_DONE;
    }
    if (!id->is_timed) {
        return (flags & LEDGER_TIMED_IDS) != 0 ? LEDGER_ID_NOT_TIMED : LEDGER_ID_NEW;
    }
    if ((flags & LEDGER_EXTENDED) != 0 && find_respelled(ledger, flags, id, record)) {
        return LEDGER_DONE;
    }
    const bool is_expired =
        timed_id_ms(&id->timed) <= ledger_watermark_ms(ledger) && !STORE_PLANT(STORE_PLANT_LEDGER_NO_WATERMARK);
    return is_expired ? LEDGER_ID_EXPIRED : LEDGER_ID_NEW;
}

bool ledger_id_time(const struct store *store, unsigned flags, const struct ledger_id *id, uint64_t *time_ms)
{
    uint64_t wall_ms;
    *time_ms = store_time_ms(store);
    if (!id->is_timed || timed_id_ms(&id->timed) <= *time_ms + LEDGER_ID_AHEAD_MS) {
        return true;
    }
    *time_ms = timed_id_ms(&id->timed) - LEDGER_ID_AHEAD_MS;
    return (flags & LEDGER_EXTENDED) != 0 && store_setting_number(store, TIMED_ID_CLOCK_SETTING, &wall_ms) &&
           *time_ms <= wall_ms;
}

void ledger_id_note(struct value_change *ledger, unsigned flags, const struct ledger_id *id)
{
    struct ledger_head head;
    if (id->is_timed && (flags & LEDGER_EXTENDED) != 0 &&
        !may_be_spelled(value_first(&ledger->value), &id->timed, id->timed.spelling)) {
        const uint64_t until_ms = timed_id_ms(&id->timed) + SPELLED_STEP_MS;
        ledger_head_read(&ledger->value, &head);
        head.spelled_ms[id->timed.spelling] = until_ms < LEDGER_NEVER_MS ? until_ms : LEDGER_NEVER_MS;
        ledger_head_write(ledger, &head);
    }
}
