/* The head of the frames between a coordinator and its participants. The input is one frame. */
#include <stdlib.h>

#include "cmd/lockstepd/executor/transactions/frames.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct txn_head head;
    struct iovec body;

    if (txn_frame_read((struct iovec){(void *)(uintptr_t)data, size}, &head, &body) &&
        (head.kind < TXN_RUN || head.kind > TXN_CONFLICT || body.iov_base != data + sizeof head ||
         body.iov_len > size || sizeof head + body.iov_len != size)) {
        abort();
    }
    return 0;
}
