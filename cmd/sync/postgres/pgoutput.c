#include "cmd/sync/postgres/pgoutput.h"

#include <string.h>

#define EPOCH_MS UINT64_C(946684800000) /* PostgreSQL counts from the year 2000 */

struct input {
    const uint8_t *at;
    size_t left;
    bool ok;
};

static struct iovec take_bytes(struct input *in, uint64_t len)
{
    const struct iovec bytes = {.iov_base = (void *)(uintptr_t)in->at, .iov_len = (size_t)len};

    if (!in->ok || len > in->left) {
        in->ok = false;
        return (struct iovec){0};
    }
    in->at += len;
    in->left -= (size_t)len;
    return bytes;
}

static uint64_t take_integer(struct input *in, unsigned len)
{
    const struct iovec bytes = take_bytes(in, len);
    uint64_t value = 0;

    for (size_t i = 0; i < bytes.iov_len; i++) {
        value = value << 8 | ((const uint8_t *)bytes.iov_base)[i];
    }
    return value;
}

static struct iovec take_string(struct input *in)
{
    const struct iovec text = take_bytes(in, in->left > 0 ? strnlen((const char *)in->at, in->left) : 0);

    (void)take_bytes(in, 1);
    return text;
}

static void take_width(struct input *in, struct pgoutput_tuple *tuple)
{
    const uint64_t n = take_integer(in, 2);

    in->ok = in->ok && n <= PGOUTPUT_COLUMNS_MAX;
    tuple->n = in->ok ? (unsigned)n : 0;
    tuple->is_present = true;
}

static void take_tuple(struct input *in, struct pgoutput_tuple *tuple)
{
    take_width(in, tuple);
    for (unsigned i = 0; i < tuple->n; i++) {
        const uint64_t form = take_integer(in, 1);
        tuple->cells[i] = (struct pgoutput_cell){.is_unchanged = form == 'u'};
        if (form == 't') {
            tuple->cells[i].text = take_bytes(in, take_integer(in, 4));
        } else if (form != 'n' && form != 'u') {
            in->ok = false;
        }
    }
}

static void take_relation(struct input *in, struct pgoutput_message *message)
{
    message->relation = (uint32_t)take_integer(in, 4);
    (void)take_string(in);   /* schema */
    (void)take_string(in);   /* name */
    (void)take_bytes(in, 1); /* the kind of replica identity */
    take_width(in, &message->after);
    for (unsigned i = 0; i < message->after.n; i++) {
        const bool is_identity = (take_integer(in, 1) & 1) != 0;
        message->after.cells[i] = (struct pgoutput_cell){.text = take_string(in), .is_identity = is_identity};
        (void)take_bytes(in, 8); /* type and modifier */
    }
}

static void take_row(struct input *in, uint64_t type, struct pgoutput_message *message)
{
    message->relation = (uint32_t)take_integer(in, 4);
    uint64_t part = take_integer(in, 1);

    if (type != 'I' && (part == 'K' || part == 'O')) {
        take_tuple(in, &message->before);
        if (type == 'D') {
            return;
        }
        part = take_integer(in, 1);
    }
    in->ok = in->ok && type != 'D' && part == 'N';
    take_tuple(in, &message->after);
}

static enum pgoutput_kind take_payload(struct input *in, struct pgoutput_message *message)
{
    const uint64_t type = take_integer(in, 1);

    switch (type) {
    case 'B':
        message->lsn = take_integer(in, 8);
        message->commit_ms = take_integer(in, 8) / 1000 + EPOCH_MS;
        message->xid = (uint32_t)take_integer(in, 4);
        return PGOUTPUT_BEGIN;
    case 'C':
        (void)take_bytes(in, 9); /* flags, and the LSN that BEGIN had */
        message->lsn = take_integer(in, 8);
        (void)take_bytes(in, 8); /* time */
        return PGOUTPUT_COMMIT;
    case 'R':
        take_relation(in, message);
        return PGOUTPUT_RELATION;
    case 'I':
    case 'U':
    case 'D':
        take_row(in, type, message);
        return PGOUTPUT_ROW;
    case 'T': {
        const uint64_t n = take_integer(in, 4);
        (void)take_bytes(in, 1); /* options */
        message->truncated = take_bytes(in, 4 * n);
        return PGOUTPUT_TRUNCATE;
    }
    default:
        in->ok = in->ok && (type == 'O' || type == 'Y');
        (void)take_bytes(in, in->left);
        return PGOUTPUT_OTHER;
    }
}

bool pgoutput_decode(const void *bytes, size_t len, struct pgoutput_message *message)
{
    struct input in = {bytes, len, true};
    const uint64_t type = take_integer(&in, 1);

    message->before.is_present = message->after.is_present = false;
    message->lsn = take_integer(&in, 8);
    (void)take_bytes(&in, 8);
    if (type == 'k') {
        message->kind = PGOUTPUT_KEEPALIVE;
        message->wants_reply = take_integer(&in, 1) != 0;
    } else {
        (void)take_bytes(&in, 8);
        message->kind = take_payload(&in, message);
    }
    return (type == 'k' || type == 'w') && in.ok && in.left == 0;
}

bool pgoutput_truncates(const struct pgoutput_message *message, uint32_t relation)
{
    struct input in = {message->truncated.iov_base, message->truncated.iov_len, true};

    while (in.ok && in.left > 0) {
        if (take_integer(&in, 4) == relation) {
            return true;
        }
    }
    return false;
}

void pgoutput_status(uint8_t bytes[PGOUTPUT_STATUS_BYTES], uint64_t received, uint64_t flushed, uint64_t unix_ms)
{
    const uint64_t fields[] = {received, flushed, flushed,
                               (unix_ms - EPOCH_MS) * 1000}; /* written, flushed, applied; the clock */

    bytes[0] = 'r';
    for (unsigned i = 0; i < sizeof fields; i++) {
        bytes[1 + i] = (uint8_t)(fields[i / 8] >> (56 - 8 * (i % 8)));
    }
    bytes[PGOUTPUT_STATUS_BYTES - 1] = 0; /* do not request a reply */
}
