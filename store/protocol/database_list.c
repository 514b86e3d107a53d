/* Parses the value of `evict-databases`, for the store and for the configuration. */
#include "store/arg.h"
#include "store/database_rules.h"

bool store_parse_databases(struct iovec text, unsigned *databases)
{
    char *at = text.iov_base;
    unsigned found = 0;

    if (arg_is(text, "all")) {
        *databases = STORE_ALL_DATABASES;
        return true;
    }
    for (size_t begin = 0, end = 0; end <= text.iov_len; end++) {
        int64_t number;
        if (end < text.iov_len && at[end] != ',') {
            continue;
        }
        if (end == begin || !arg_integer((struct iovec){at + begin, end - begin}, &number) || number < 0 ||
            number >= STORE_DATABASES) {
            return false;
        }
        found |= 1u << number;
        begin = end + 1;
    }
    *databases = found;
    return true;
}
