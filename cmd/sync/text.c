#include "cmd/sync/text.h"

#include <string.h>

bool text_equal(struct iovec a, struct iovec b)
{
    return a.iov_len == b.iov_len && (a.iov_len == 0 || memcmp(a.iov_base, b.iov_base, a.iov_len) == 0);
}

bool text_is(struct iovec bytes, const char *text)
{
    return bytes.iov_base != NULL && bytes.iov_len == strlen(text) && memcmp(bytes.iov_base, text, bytes.iov_len) == 0;
}

/* Returns the length of the non-ASCII UTF-8 character at `at`, or 0 if it is invalid. */
static size_t character_len(const uint8_t *at, size_t left)
{
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    const size_t len = *at < 0xc0 ? 0 : *at < 0xe0 ? 2 : *at < 0xf0 ? 3 : *at < 0xf8 ? 4 : 0;
    uint32_t code = *at & (0x7fu >> len);

    if (len > left) {
        return 0;
    }
    for (size_t i = 1; i < len; i++) {
        if ((at[i] & 0xc0) != 0x80) {
            return 0;
        }
        code = code << 6 | (at[i] & 0x3fu);
    }
    return code < least[len] || code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff) ? 0 : len;
}

bool text_is_utf8(struct iovec bytes)
{
    const uint8_t *at = bytes.iov_base;
    size_t len = 1;

    for (size_t i = 0; i < bytes.iov_len && len > 0; i += len) {
        uint64_t word = UINT64_MAX; /* ASCII is passed eight bytes at a time */
        if (bytes.iov_len - i >= sizeof word) {
            memcpy(&word, at + i, sizeof word);
        }
        len = (word & UINT64_C(0x8080808080808080)) == 0 ? sizeof word
              : at[i] < 0x80                             ? 1
                                                         : character_len(at + i, bytes.iov_len - i);
    }
    return len > 0;
}

void text_append_json(struct resp_buffer *to, struct iovec bytes, bool is_utf8)
{
    static const char digits[] = "0123456789abcdef";
    const uint8_t *at = bytes.iov_base;
    size_t done = 0;

    resp_buffer_append(to, "\"", 1);
    for (size_t i = 0; i < bytes.iov_len; i++) {
        if (at[i] == '"' || at[i] == '\\') {
            resp_buffer_append(to, at + done, i - done);
            resp_buffer_append(to, "\\", 1);
            done = i;
        } else if (at[i] < ' ' || (at[i] >= 0x80 && !is_utf8)) {
            const char escape[] = {'\\', 'u', '0', '0', digits[at[i] >> 4], digits[at[i] & 15]};
            resp_buffer_append(to, at + done, i - done);
            resp_buffer_append(to, escape, sizeof escape);
            done = i + 1;
        }
    }
    if (done < bytes.iov_len) {
        resp_buffer_append(to, at + done, bytes.iov_len - done);
    }
    resp_buffer_append(to, "\"", 1);
}
