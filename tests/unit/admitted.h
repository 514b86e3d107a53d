/* For tests: what a leader would admit for a write. */
#ifndef LOCKSTEP_TESTS_UNIT_ADMITTED_H
#define LOCKSTEP_TESTS_UNIT_ADMITTED_H

#include <assert.h>

#include "base/levels.h"
#include "store/script.h"

static inline const char *admitted_ask_cb(void *ctx)
{
    (void)ctx;
    return NULL;
}

/* The write's worst case, or else what it adds in a speculation right after the store's time. */
static inline uint64_t admitted_bytes(struct store *store, const struct store_request *request)
{
    struct store_growth growth = {.store = store};
    store_growth_bound(&growth, request);
    if (!growth.is_unbounded) {
        return growth.bytes + growth.loose_bytes;
    }
    struct store_scripts *scripts = store_scripts_new(store, &(struct store_script_host){.ask = admitted_ask_cb});
    struct store_batch entry;
    struct reply_record replies;
    store_batch_init(&entry, 1u << 24);
    reply_record_init(&replies);
    store_speculation_begin(
        scripts,
        &(struct store_speculation){.time_ms = store_time_ms(store) + 1, .level = STORE_LEVEL_MAX, .no_memory = "OOM"});
    const struct store_measure measure = {.free_bytes = UINT64_MAX, .most_bytes = UINT64_MAX};
    const enum store_speculation_result result =
        store_speculation_measure(scripts, request, &measure, &entry, &replies);
    assert(result == STORE_SPECULATION_LOGGED || result == STORE_SPECULATION_ANSWERED);
    const uint64_t bytes = store_speculation_growth(scripts).bytes;
    store_speculation_end(scripts);
    store_scripts_free(scripts);
    reply_record_fini(&replies);
    store_batch_fini(&entry);
    return bytes;
}

#endif
