#include "cmd/lockstepd/observe/slowlog.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REST_BYTES 48u /* "... (N more bytes)" */

/* Copies an argument to `to`, shortened if necessary, and returns the end of the copy. */
static char *put_arg(char *to, struct iovec arg, struct iovec *kept)
{
    const size_t len = arg.iov_len < SLOWLOG_ARG_BYTES_MAX ? arg.iov_len : SLOWLOG_ARG_BYTES_MAX;
    char *end = to + len;

    if (len > 0) {
        memcpy(to, arg.iov_base, len);
    }
    if (arg.iov_len > len) {
        end += snprintf(end, REST_BYTES, "... (%zu more bytes)", arg.iov_len - len);
    }
    *kept = (struct iovec){.iov_base = to, .iov_len = (size_t)(end - to)};
    return end;
}

static size_t kept_bytes(const struct iovec *argv, unsigned argc)
{
    size_t bytes = REST_BYTES;

    for (unsigned i = 0; i < argc; i++) {
        bytes += argv[i].iov_len <= SLOWLOG_ARG_BYTES_MAX ? argv[i].iov_len : SLOWLOG_ARG_BYTES_MAX + REST_BYTES;
    }
    return bytes;
}

void slowlog_add(struct slowlog *log, const struct slowlog_entry *call, const struct iovec *argv, uint64_t max)
{
    const bool is_cut = call->argc > SLOWLOG_ARGS_MAX;
    const unsigned argc = is_cut ? SLOWLOG_ARGS_MAX : call->argc;
    const unsigned whole = is_cut ? argc - 1 : argc; /* the last one tells how many are left out */
    const size_t address_bytes = strlen(call->address) + 1, name_bytes = strlen(call->name) + 1;
    struct slowlog_entry *e =
        malloc(sizeof *e + argc * sizeof *e->argv + address_bytes + name_bytes + kept_bytes(argv, whole) + 1);

    if (e == NULL) {
        return;
    }
    *e = *call;
    e->id = log->next_id++;
    e->argc = argc;
    e->address = (char *)(e->argv + argc);
    e->name = e->address + address_bytes;
    memcpy(e->address, call->address, address_bytes);
    memcpy(e->name, call->name, name_bytes);
    char *at = e->name + name_bytes;
    for (unsigned i = 0; i < whole; i++) {
        at = put_arg(at, argv[i], &e->argv[i]);
    }
    if (is_cut) {
        const int len = snprintf(at, REST_BYTES, "... (%u more arguments)", call->argc - whole);
        e->argv[whole] = (struct iovec){.iov_base = at, .iov_len = (size_t)len};
    }
    e->older = log->newest;
    log->newest = e;
    log->n++;
    slowlog_trim(log, max);
}

void slowlog_trim(struct slowlog *log, uint64_t max)
{
    struct slowlog_entry **at = &log->newest;

    if (log->n <= max) {
        return;
    }
    for (uint64_t i = 0; i < max; i++) {
        at = &(*at)->older;
    }
    while (*at != NULL) {
        struct slowlog_entry *oldest = *at;
        *at = oldest->older;
        free(oldest);
        log->n--;
    }
}
