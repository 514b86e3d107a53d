#include "cmd/lockstepd/executor/reads/read_token.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/util/uuid.h"
#include "store/arg.h"

#define UUID_DIGITS (UUID_TEXT_BYTES - 1)

/* Parses the first part of a token. Returns its length without the following comma, or 0 if it is malformed. */
static size_t read_part(struct iovec text, struct read_token_part *part)
{
    const char *begin = text.iov_base;
    const char *comma = text.iov_len > 0 ? memchr(begin, ',', text.iov_len) : NULL;
    const size_t len = comma != NULL ? (size_t)(comma - begin) : text.iov_len;
    char uuid[UUID_TEXT_BYTES] = "";
    int64_t revision;

    if (len <= UUID_DIGITS + 1 || begin[UUID_DIGITS] != ':' ||
        !uuid_parse(memcpy(uuid, begin, UUID_DIGITS), part->uuid)) {
        return 0;
    }
    const struct iovec digits = {(char *)text.iov_base + UUID_DIGITS + 1, len - UUID_DIGITS - 1};
    if (!arg_integer(digits, &revision) || revision < 0) {
        return 0;
    }
    part->revision = (uint64_t)revision;
    return len;
}

static struct iovec without_front(struct iovec text, size_t len)
{
    return (struct iovec){(char *)text.iov_base + len, text.iov_len - len};
}

bool read_token_check(struct iovec text)
{
    struct read_token_part part;

    for (unsigned n = 0; n < READ_TOKEN_GROUPS_MAX; n++) {
        const size_t len = read_part(text, &part);
        if (len == 0 || len == text.iov_len) {
            return len != 0;
        }
        text = without_front(text, len + 1);
    }
    return false;
}

bool read_token_next(struct iovec *text, struct read_token_part *part)
{
    const size_t len = text->iov_len > 0 ? read_part(*text, part) : 0;

    *text = without_front(*text, len < text->iov_len ? len + 1 : len);
    return len > 0;
}

unsigned read_token_write(const struct read_token_part *part, bool first, char text[READ_TOKEN_PART_BYTES + 1])
{
    char uuid[UUID_TEXT_BYTES];

    uuid_format(part->uuid, uuid);
    return (unsigned)snprintf(text, READ_TOKEN_PART_BYTES + 1, "%s%s:%" PRIu64, first ? "" : ",", uuid, part->revision);
}
