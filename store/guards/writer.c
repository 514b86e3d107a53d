/* Records the reply of a command for its idempotency record. */
#include "store/guards/receipt.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/keyspace/state.h"

void receipt_writer_begin(struct receipt_writer *writer, struct store *store, struct store_reply *to)
{
    writer->store = store;
    writer->random = store->read_random;
    store->read_random = store->revision; /* the reply is replicated now: equal on all replicas */
    reply_tee_init(&writer->tee, to, RECEIPT_REPLY_MAX);
}

void receipt_writer_end(struct receipt_writer *writer, const struct receipt *receipt)
{
    const struct iovec reply = {.iov_base = writer->tee.record.data, .iov_len = writer->tee.record.len};
    writer->store->read_random = writer->random;
    if (writer->tee.record.lacks_memory) {
        memory_exhausted(RECEIPT_REPLY_MAX);
    }
    if (receipt != NULL) {
        receipt_put(writer->store, receipt, writer->tee.record.failed ? NULL : &reply);
    }
    reply_record_fini(&writer->tee.record);
}
