/* For tests of scripts: a trial whose effects are applied. Include it in one file per test program. */
#ifndef LOCKSTEP_TESTS_UNIT_SCRIPT_PROBE_H
#define LOCKSTEP_TESTS_UNIT_SCRIPT_PROBE_H

#include "store/script.h"
#include "tests/unit/store_probe.h"

static struct probe probe;
static struct store_scripts *scripts;
static const char *ask_error; /* what the host says */
static unsigned n_asked;
static uint64_t memory_left, memory_max;
static struct store_batch effects;
static struct reply_record replies;

static const char *ask_cb(void *ctx)
{
    (void)ctx;
    n_asked++;
    return ask_error;
}

static void setup(void)
{
    const struct store_script_host host = {.ask = ask_cb};
    probe_init(&probe);
    scripts = store_scripts_new(probe.store, &host);
    ck_assert_ptr_nonnull(scripts);
    ask_error = NULL;
    n_asked = 0;
    memory_left = memory_max = UINT64_MAX;
    reply_record_init(&replies);
}

static void teardown(void)
{
    reply_record_fini(&replies);
    store_scripts_free(scripts);
    probe_fini(&probe);
}

/* --- Steps -------------------------------------------------------------------------------------------------------- */

static inline void begin(void)
{
    store_batch_init(&effects, PROBE_BATCH_BYTES_MAX);
    reply_record_clear(&replies);
    const struct store_speculation trial = {.time_ms = probe.time_ms,
                                            .level = probe.level,
                                            .memory_left = memory_left,
                                            .memory_max = memory_max,
                                            .no_memory = "OOM no memory",
                                            .all_groups = "CROSSSLOT all groups"};
    store_speculation_begin(scripts, &trial);
}

/* Run a command whose words are given. */
static enum store_speculation_result run_words(const char *const *words, unsigned n)
{
    struct iovec argv[16];
    for (unsigned i = 0; i < n; i++) {
        argv[i] = (struct iovec){.iov_base = (void *)(uintptr_t)words[i], .iov_len = strlen(words[i])};
    }
    const struct store_request request = {
        .command = store_command_find(argv[0].iov_base, argv[0].iov_len), .argv = argv, .argc = n};
    return store_speculation_run(scripts, &request, &effects, &replies);
}

#define RUN(...)                                                                                                       \
    run_words((const char *const[]){__VA_ARGS__}, sizeof((const char *const[]){__VA_ARGS__}) / sizeof(const char *))

/* Apply the effects, and give the replies of the scripts as text. */
static const char *end(void)
{
    struct reply_reader reader;
    store_speculation_end(scripts);
    probe_seal(&probe, &effects, NULL);
    probe.len = 0;
    reply_reader_init(&reader, replies.data, replies.len);
    while (reader.left > 0) {
        reply_play(&reader, &probe.base);
    }
    return probe.text;
}

static inline const char *eval(const char *script)
{
    begin();
    ck_assert_int_eq(RUN("EVAL", script, "1", "key", "arg"), STORE_SPECULATION_ANSWERED);
    return end();
}

static inline const char *ask(const char *const *words, unsigned n)
{
    begin();
    ck_assert_int_eq(run_words(words, n), STORE_SPECULATION_ANSWERED);
    return end();
}

#define ASK(...)                                                                                                       \
    ask((const char *const[]){__VA_ARGS__}, sizeof((const char *const[]){__VA_ARGS__}) / sizeof(const char *))

#endif
