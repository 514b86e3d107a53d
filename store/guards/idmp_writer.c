/* Records the reply of a command for its idempotency record. */
#include "store/guards/idmp_record.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/keyspace/state.h"

void idmp_writer_begin(struct idmp_writer *writer, struct store *store, struct store_reply *to)
{
    writer->store = store;
    writer->random = store->local.read_random;
    store->local.read_random = store->revision; /* the reply is stored, so all replicas need the same seed */
    reply_tee_init(&writer->tee, to, IDMP_RECORD_REPLY_MAX);
}

void idmp_writer_end(struct idmp_writer *writer, const struct idmp_record *receipt)
{
    const struct iovec reply = {.iov_base = writer->tee.record.data, .iov_len = writer->tee.record.len};
    writer->store->local.read_random = writer->random;
    if (writer->tee.record.lacks_memory) {
        memory_exhausted(IDMP_RECORD_REPLY_MAX);
    }
    if (receipt != NULL) {
        idmp_record_put(writer->store, receipt, writer->tee.record.failed ? NULL : &reply);
    }
    reply_record_fini(&writer->tee.record);
}
