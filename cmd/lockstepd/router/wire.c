#include "cmd/lockstepd/router/wire.h"

#include <assert.h>
#include <string.h>

#include "cmd/lockstepd/executor/request.h"
#include "store/store.h"

static_assert(sizeof(struct forward_head) == 88, "wire format");
static_assert(sizeof(struct forward_phases) == 40, "wire format");

struct wire_reply_head {
    uint32_t len_low;
    uint16_t len_high;
    uint8_t kind, outcome;
};
static_assert(sizeof(struct wire_reply_head) == 8, "wire format");

/* The outcomes by their numbers on the wire. Any other outcome is sent as the first one. */
static const enum exec_outcome outcomes[] = {EXEC_REFUSED,       EXEC_EXECUTED,    EXEC_UNDECIDED,     EXEC_NOT_KNOWN,
                                             EXEC_TUNNEL_CLOSED, EXEC_NO_LEADER,   EXEC_DISPUTED,      EXEC_NO_GROUP,
                                             EXEC_OTHER_SHARD,   EXEC_OTHER_GROUP, EXEC_SEVERAL_SHARDS};
#define OUTCOMES (sizeof outcomes / sizeof outcomes[0])

size_t forward_args_bytes(const struct iovec *words, unsigned n)
{
    size_t bytes = 0;

    for (unsigned i = 0; i < n; i++) {
        bytes += sizeof(uint32_t) + words[i].iov_len;
    }
    return bytes;
}

void forward_args_write(uint8_t *to, const struct iovec *words, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        const uint32_t len = (uint32_t)words[i].iov_len;
        memcpy(to, &len, sizeof len);
        if (len > 0) {
            memcpy(to + sizeof len, words[i].iov_base, len);
        }
        to += sizeof len + len;
    }
}

static bool has_valid_settings(const struct forward_head *head)
{
    return (head->proto == 2 || head->proto == 3) && head->database < STORE_DATABASES &&
           (head->protocol == 0 || head->reach <= EXEC_REACH_ONE_SHOT) &&
           (head->read_mode == EXEC_LINEARIZABLE || head->read_mode == EXEC_SESSION || head->read_mode == EXEC_STALE);
}

enum forward_parsed forward_head_read(struct iovec input, struct forward_head *head)
{
    if (input.iov_len < offsetof(struct forward_head, group)) {
        return FORWARD_PARTIAL;
    }
    memcpy(head, input.iov_base, input.iov_len < sizeof *head ? input.iov_len : sizeof *head);
    const bool has_words = head->kind == FORWARD_OPEN || head->kind == FORWARD_COMMAND;
    if (head->protocol > FORWARD_PROTOCOL || head->kind == 0 || head->kind >= FORWARD_KINDS ||
        head->len > FORWARD_MESSAGE_BYTES_MAX || head->n_words > head->len / sizeof(uint32_t) ||
        has_words != (head->n_words > 0) || (head->kind >= FORWARD_COMMAND && !has_valid_settings(head))) {
        return FORWARD_MALFORMED;
    }
    return input.iov_len >= forward_head_bytes(head) + head->len ? FORWARD_WHOLE : FORWARD_PARTIAL;
}

bool forward_args_read(struct iovec body, struct iovec *words, unsigned n)
{
    char *at = body.iov_base;
    size_t left = body.iov_len;

    for (unsigned i = 0; i < n; i++) {
        uint32_t len;
        if (left < sizeof len) {
            return false;
        }
        memcpy(&len, at, sizeof len);
        if (len > left - sizeof len) {
            return false;
        }
        words[i] = (struct iovec){at + sizeof len, len};
        at += sizeof len + len;
        left -= sizeof len + len;
    }
    return left == 0;
}

void forward_reply_write(struct resp_buffer *out, const struct forward_reply *reply)
{
    const uint64_t len = reply->resp.iov_len;
    size_t number = 0;

    while (number < OUTCOMES && outcomes[number] != reply->outcome) {
        number++;
    }
    const struct wire_reply_head head = {(uint32_t)len, (uint16_t)(len >> 32), (uint8_t)reply->kind,
                                         (uint8_t)(number % OUTCOMES)};
    resp_buffer_append(out, &head, sizeof head);
    resp_buffer_append(out, reply->resp.iov_base, len);
}

enum forward_parsed forward_reply_read(struct iovec input, struct forward_reply *reply, size_t *len)
{
    struct wire_reply_head head;

    if (input.iov_len < sizeof head) {
        return FORWARD_PARTIAL;
    }
    memcpy(&head, input.iov_base, sizeof head);
    const uint64_t bytes = (uint64_t)head.len_high << 32 | head.len_low;
    if (head.kind == 0 || head.kind > FORWARD_PHASES || head.outcome >= OUTCOMES || bytes == 0 ||
        (head.kind == FORWARD_PHASES && bytes != sizeof(struct forward_phases) &&
         bytes != FORWARD_PHASES_SHORT_BYTES)) {
        return FORWARD_MALFORMED;
    }
    *reply = (struct forward_reply){
        (enum forward_reply_kind)head.kind, outcomes[head.outcome], {(char *)input.iov_base + sizeof head, bytes}};
    *len = sizeof head + bytes;
    return input.iov_len >= *len ? FORWARD_WHOLE : FORWARD_PARTIAL;
}
