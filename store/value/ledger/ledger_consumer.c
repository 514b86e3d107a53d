#include "store/value/ledger/ledger_consumer.h"

#include "store/value/ledger/ledger_order.h"

#define POSITION_BYTES (8 + STREAM_ID_BYTES)

bool consumer_parse(struct iovec element, struct ledger_consumer *consumer)
{
    struct reader r = read_from(element);
    *consumer = (struct ledger_consumer){.name = take_text(&r, LEDGER_NAME_BYTES_MAX)};
    if (consumer->name.iov_len == 0 || take_rest(&r).iov_len < POSITION_BYTES) {
        return false;
    }
    consumer->n = stream_number_read(r.at, 8);
    consumer->entry = stream_id_read(r.at + 8);
    r.at += POSITION_BYTES;
    consumer->seal = take_rest(&r);
    return consumer->seal.iov_len <= LEDGER_SEAL_BYTES_MAX;
}

bool ledger_consumer_read(const struct value *ledger, struct iovec name, struct ledger_consumer *consumer)
{
    struct cursor cursor;
    const bool found = ledger_find(ledger, ELEMENT_CONSUMER, name, &cursor) && consumer_parse(cursor.element, consumer);
    consumer->name = name;
    return found;
}

void ledger_consumer_write(struct value_change *ledger, const struct ledger_consumer *consumer)
{
    uint8_t bytes[POSITION_BYTES + LEDGER_SEAL_BYTES_MAX];
    const size_t len = POSITION_BYTES + name_copy((char *)bytes + POSITION_BYTES, consumer->seal).iov_len;
    (void)stream_id_write(stream_number_write(bytes, consumer->n, 8), consumer->entry);
    ledger_put_named(ledger, ELEMENT_CONSUMER, consumer->name, (struct iovec){bytes, len});
}

bool ledger_slowest_consumer(const struct value *ledger, struct ledger_consumer *slowest)
{
    struct ledger_consumer consumer;
    struct cursor cursor;
    bool found = false;
    for (bool more = ledger_first(ledger, ELEMENT_CONSUMER, &cursor); more; more = ledger_next(&cursor)) {
        if (consumer_parse(cursor.element, &consumer) && (!found || consumer.n < slowest->n)) {
            *slowest = consumer;
            found = true;
        }
    }
    return found;
}
