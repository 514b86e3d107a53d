#include "cmd/lockstepd/node/links/waiter_message.h"

#include <assert.h>
#include <string.h>

#include "cmd/lockstepd/util/channels.h"

#define VERSION 1u
#define NO_NAME UINT32_MAX /* sent in place of the length if there is no name */

struct head {
    uint8_t channel, version, type, took;
    uint32_t n_names;
    uint64_t term, ticket;
    /* These fields are 0 unless the message is WAITER_BLOCKED. */
    uint32_t database, kind;
};
static_assert(sizeof(struct head) == 32, "wire format");

static void append_name(struct resp_buffer *frame, struct iovec name)
{
    const uint32_t len = name.iov_base != NULL ? (uint32_t)name.iov_len : NO_NAME;

    resp_buffer_append(frame, &len, sizeof len);
    resp_buffer_append(frame, name.iov_base, name.iov_len);
}

void waiter_message_encode(const struct waiter_message *m, struct resp_buffer *frame)
{
    const struct head head = {.channel = WAITERS_CHANNEL,
                              .version = VERSION,
                              .type = (uint8_t)m->type,
                              .took = m->took,
                              .n_names = m->n_names,
                              .term = m->term,
                              .ticket = m->ticket,
                              .database = m->database,
                              .kind = m->kind};

    assert(m->n_names <= WAITER_KEYS_MAX);
    resp_buffer_append(frame, &head, sizeof head);
    if (m->type == WAITER_BLOCKED) {
        append_name(frame, m->consumers);
    }
    for (uint32_t i = 0; i < m->n_names; i++) {
        append_name(frame, m->names[i]);
    }
}

/* The unread part of a frame. */
struct rest {
    const uint8_t *at;
    size_t len;
};

static bool take_name(struct rest *rest, struct iovec *name)
{
    uint32_t len;

    if (rest->len < sizeof len) {
        return false;
    }
    memcpy(&len, rest->at, sizeof len);
    rest->at += sizeof len;
    rest->len -= sizeof len;
    if (len == NO_NAME) {
        *name = (struct iovec){NULL, 0};
        return true;
    }
    if (len > rest->len) {
        return false;
    }
    *name = (struct iovec){(void *)(uintptr_t)rest->at, len};
    rest->at += len;
    rest->len -= len;
    return true;
}

bool waiter_message_decode(const void *frame, size_t len, struct waiter_message *m)
{
    struct head head;

    if (len < sizeof head) {
        return false;
    }
    memcpy(&head, frame, sizeof head);
    const bool stands = head.type == WAITER_BLOCKED;
    if (head.channel != WAITERS_CHANNEL || head.version != VERSION || head.type < WAITER_BLOCKED ||
        head.type > WAITER_REFUSED || head.n_names > WAITER_KEYS_MAX || (head.n_names > 0) != stands) {
        return false;
    }
    *m = (struct waiter_message){.type = (enum waiter_message_type)head.type,
                                 .term = head.term,
                                 .ticket = head.ticket,
                                 .took = head.took != 0,
                                 .kind = (uint8_t)head.kind,
                                 .database = head.database,
                                 .n_names = head.n_names};
    struct rest rest = {(const uint8_t *)frame + sizeof head, len - sizeof head};
    bool is_good = !stands || take_name(&rest, &m->consumers);
    for (uint32_t i = 0; i < m->n_names && is_good; i++) {
        is_good = take_name(&rest, &m->names[i]) && m->names[i].iov_base != NULL;
    }
    return is_good && rest.len == 0;
}
