/* The sums of whole values, for digests (value.h). */
#include "store/keyspace/key.h"
#include "store/value/tree/sum.h"
#include "store/value/value.h"

uint64_t value_sum_add(const struct value_type *type, uint64_t sum, uint64_t n, const struct cursor *run)
{
    const uint8_t *at = run->run;
    if (type->order.mark == NULL) {
        return sum_list_join(sum, n, sum_list_run(at, run->run_n));
    }
    for (unsigned i = 0; i < run->run_n; i++) {
        struct iovec element;
        at = packed_read(at, &element);
        sum += sum_element(element.iov_base, element.iov_len);
    }
    return sum;
}

uint64_t value_sum(const struct key *key)
{
    struct value value;
    struct cursor cursor;
    const struct large *large = key_large(key);
    if (large != NULL) {
        return large->tree.digest;
    }
    value_open(&value, key, key_type(key));
    (void)value_at(&value, 0, &cursor);
    return value_sum_add(value.type, 0, 0, &cursor);
}
