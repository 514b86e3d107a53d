/* Converts numbers with yyjson, whose results don't depend on the C library. */
#include <assert.h>
#include <math.h>
#include <stdlib.h>
#include <yyjson.h>

#include "store/commands/number.h"
#include "store/value/json/text.h"

struct json_number json_number_read(struct iovec text)
{
    char terminated[JSON_NUMBER_BYTES] = {0};
    yyjson_val value;
    assert(text.iov_len < sizeof terminated);
    memcpy(terminated, text.iov_base, text.iov_len);
    const char *end = yyjson_read_number(terminated, &value, 0, NULL, NULL);
    assert(end != NULL);
    (void)end;
    const bool is_integer = yyjson_is_sint(&value) || (yyjson_is_uint(&value) && yyjson_get_uint(&value) <= INT64_MAX);
    return (struct json_number){is_integer, is_integer ? yyjson_get_sint(&value) : 0, yyjson_get_num(&value)};
}

/* Rewrites the digits of a positive number as in 1.5e17. */
static size_t to_scientific(char *text)
{
    char digits[JSON_NUMBER_BYTES] = {0};
    const size_t point = strcspn(text, ".e"), first = strspn(text, "0."), end = strcspn(text, "e");
    const long exponent =
        (long)point - (long)first - (first < point) + (text[end] == 'e' ? strtol(text + end + 1, NULL, 10) : 0);
    size_t n = 0, len = 0;
    for (size_t i = first; i < end; i++) {
        digits[n] = text[i];
        n += text[i] != '.';
    }
    while (n > 1 && digits[n - 1] == '0') {
        n--;
    }
    for (size_t i = 0; i < n; i++) {
        if (i == 1) {
            text[len++] = '.';
        }
        text[len++] = digits[i];
    }
    text[len++] = 'e';
    return len + number_format_integer(exponent, text + len);
}

/* An allocator for yyjson, which allocates once to write a number. Returns the caller's array. */
static void *lend(void *ctx, size_t bytes)
{
    return bytes <= JSON_NUMBER_BYTES ? ctx : NULL;
}

size_t json_number_write(char to[JSON_NUMBER_BYTES], struct json_number number)
{
    if (number.is_integer) {
        return number_format_integer(number.integer, to);
    }
    const yyjson_alc allocator = {.malloc = lend, .ctx = to};
    yyjson_val value = {0};
    size_t len = 0;
    assert(isfinite(number.real));
    (void)yyjson_set_real(&value, number.real);
    const char *text = yyjson_val_write_opts(&value, 0, &allocator, &len, NULL);
    assert(text == to);
    (void)text;
    /* RedisJSON uses an exponent sooner than yyjson does. */
    const double size = fabs(number.real);
    const size_t sign = number.real < 0;
    return size == 0 || (size >= 1e-5 && size < 1e16) ? len : sign + to_scientific(to + sign);
}

bool json_number_is_whole(struct iovec text)
{
    return memchr(text.iov_base, '.', text.iov_len) == NULL && memchr(text.iov_base, 'e', text.iov_len) == NULL;
}

int json_number_compare(struct iovec a, struct iovec b)
{
    const double x = json_number_read(a).real, y = json_number_read(b).real;
    if (x != y || !json_number_is_whole(a) || !json_number_is_whole(b)) {
        return (x > y) - (x < y);
    }
    /* Different integers may round to the same double, so compare their digits. */
    const int order =
        a.iov_len != b.iov_len ? (a.iov_len < b.iov_len ? -1 : 1) : memcmp(a.iov_base, b.iov_base, a.iov_len);
    return x < 0 ? -order : order;
}
