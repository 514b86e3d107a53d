/* For tests of indexes: formatted commands, and a restart from a snapshot. */
#ifndef LOCKSTEP_TESTS_UNIT_SEARCH_PROBE_H
#define LOCKSTEP_TESTS_UNIT_SEARCH_PROBE_H

#include "store/search.h"
#include "tests/unit/snapshot_probe.h"
#include "tests/unit/store_probe.h"

__attribute__((format(printf, 2, 3))) static const char *say(struct probe *probe, const char *format, ...)
{
    char line[4096];
    va_list args;
    va_start(args, format);
    ck_assert_int_lt(vsnprintf(line, sizeof line, format, args), sizeof line);
    va_end(args);
    return probe_script(probe, line);
}

static inline void reload(struct probe *probe)
{
    struct bytes stream = snapshot_all(probe->store);
    struct store *loaded = probe_store(42);
    ck_assert_int_eq(load_into(loaded, &stream, 1000, stream.len, NULL), STORE_OK);
    store_replace(probe->store, loaded);
    bytes_fini(&stream);
}

#endif
