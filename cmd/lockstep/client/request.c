#include "cmd/lockstep/client/request.h"

#include <stdint.h>
#include <string.h>

#include "base/array.h"

#define HEAD_BYTES 32u /* the space for the RESP header of a command or an argument */
#define GROWTH_BYTES ((size_t)64 * 1024)

static bool reserve(struct requests *requests, size_t more)
{
    return requests->capacity - requests->len >= more ||
           ARRAY_RESIZE(requests->data, requests->capacity, 2 * requests->capacity + more + GROWTH_BYTES);
}

/* Writes a RESP header such as "$5\r\n", and returns its end. With sprintf, this would dominate for short arguments. */
static char *put_head(char *to, char type, size_t number)
{
    char digits[HEAD_BYTES];
    size_t n = 0;

    do {
        digits[n++] = (char)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    *to++ = type;
    while (n > 0) {
        *to++ = digits[--n];
    }
    *to++ = '\r';
    *to++ = '\n';
    return to;
}

bool requests_add(struct requests *requests, const struct iovec *argv, unsigned argc)
{
    size_t len = HEAD_BYTES;
    for (unsigned i = 0; i < argc; i++) {
        len += HEAD_BYTES + argv[i].iov_len;
    }
    if (!reserve(requests, len)) {
        return false;
    }
    char *to = requests->data + requests->len;
    to = put_head(to, '*', argc);
    for (unsigned i = 0; i < argc; i++) {
        to = put_head(to, '$', argv[i].iov_len);
        if (argv[i].iov_len > 0) {
            memcpy(to, argv[i].iov_base, argv[i].iov_len);
        }
        to += argv[i].iov_len;
        *to++ = '\r';
        *to++ = '\n';
    }
    requests->len = (size_t)(to - requests->data);
    return true;
}

struct iovec request_arg(const char *text)
{
    return (struct iovec){.iov_base = (void *)(uintptr_t)text, .iov_len = strlen(text)};
}
