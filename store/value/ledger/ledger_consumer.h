/* Inside store/: the consumers of a journal, whose acknowledgements gate trimming. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_CONSUMER_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_CONSUMER_H

#include "store/value/ledger/ledger.h"

#define LEDGER_CONSUMERS_MAX 32u
#define LEDGER_SEAL_BYTES_MAX LEDGER_NAME_BYTES_MAX

struct ledger_consumer {
    struct iovec name;
    uint64_t n; /* the number of the newest entry that the consumer has acknowledged */
    struct stream_id entry;
    struct iovec seal; /* a token by which the consumer recognizes what it has stored; may be empty */
};

/* Decodes a consumer, whose name and seal are borrowed from the element. */
bool consumer_parse(struct iovec element, struct ledger_consumer *consumer);
/* Reads a consumer, whose `name` then borrows the argument. Returns false if there is no such consumer. */
bool ledger_consumer_read(const struct value *ledger, struct iovec name, struct ledger_consumer *consumer);
/* Adds or updates a consumer. Only its seal can change its size, so acknowledgements need no memory. */
void ledger_consumer_write(struct value_change *ledger, const struct ledger_consumer *consumer);
/* Finds the consumer that has acknowledged the least. Returns false if there are no consumers. */
bool ledger_slowest_consumer(const struct value *ledger, struct ledger_consumer *slowest);

#endif
