#include "cmd/lockstepd/executor/transactions/frames.h"

#include <assert.h>
#include <string.h>

static_assert(sizeof(struct txn_head) == 56, "wire format");
static_assert(sizeof(union txn_times) == 16, "wire format");

bool txn_frame_read(struct iovec frame, struct txn_head *head, struct iovec *body)
{
    if (frame.iov_len < sizeof *head) {
        return false;
    }
    memcpy(head, frame.iov_base, sizeof *head);
    *body = (struct iovec){(uint8_t *)frame.iov_base + sizeof *head, frame.iov_len - sizeof *head};
    const bool has_body = head->kind == TXN_RUN || head->kind == TXN_PREPARE || head->kind == TXN_REPLY ||
                          head->kind == TXN_VOTE || head->kind == TXN_CLAIM;
    const unsigned kind_max = store_batch_source(head->id) != 0 ? TXN_CONFLICT : TXN_RELEASE;
    const size_t times = head->has_times != 0 ? sizeof(union txn_times) : 0;
    return head->kind >= TXN_RUN && head->kind <= kind_max && body->iov_len >= times &&
           body->iov_len <= (has_body                    ? times + TXN_BODY_BYTES_MAX
                             : head->kind == TXN_RELEASE ? times
                                                         : 0);
}

bool txn_take_times(const struct txn_head *head, struct iovec *body, union txn_times *times)
{
    if (head->has_times != 0) {
        memcpy(times, body->iov_base, sizeof *times);
        *body = (struct iovec){(uint8_t *)body->iov_base + sizeof *times, body->iov_len - sizeof *times};
    }
    return head->has_times != 0;
}
