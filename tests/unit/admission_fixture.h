/* What the tests of admission add to executor_fixture.h. */
#ifndef LOCKSTEP_TESTS_UNIT_ADMISSION_FIXTURE_H
#define LOCKSTEP_TESTS_UNIT_ADMISSION_FIXTURE_H

#include "tests/unit/executor_fixture.h"

#define MIB ((uint64_t)1024 * 1024)

/* Everything that was submitted is proposed, committed and applied. */
static void settle_all(void)
{
    for (unsigned i = 0; i < 4; i++) {
        mem_env_advance(mem, 1000);
        turn();
        while (fake.n_reads > 0) {
            fake_confirm(REPLICA_OK);
        }
        while (fake.first < fake.n) {
            fake_commit(ex);
        }
        fake.first = fake.n = 0;
    }
}

static struct test_request *submit_transaction(const char *const *commands, unsigned n)
{
    static char lines[8][128];
    static struct iovec argv[8][8];
    struct store_queued queued[8];
    struct test_request *t = request_new();

    for (unsigned i = 0; i < n; i++) {
        (void)snprintf(lines[i], sizeof lines[i], "%s", commands[i]);
        queued[i] = (struct store_queued){argv[i], split(lines[i], argv[i]), 0};
    }
    executor_submit_as(&session, &t->request, session.user, session.mode,
                       &(struct store_request){.commands = queued, .n_commands = n});
    return t;
}

static void run(const char *command, const char *reply)
{
    struct test_request *t = submit(command);
    settle_all();
    assert_reply(t, reply);
}

/* A cache of 1 MiB, full of keys of 35 bytes. */
static inline void fill_with_small_keys(enum store_policy policy)
{
    char line[64];
    for (unsigned i = 0; store_memory(store) < MIB - 100; i++) {
        (void)snprintf(line, sizeof line, "SET key-%05u vv", i);
        apply(line);
    }
    executor_set_maxmemory(ex, MIB, MIB / 4, policy);
}

#endif
