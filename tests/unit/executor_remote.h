/* For tests of the executor: requests of other nodes' sessions, and the replies to them. */
#ifndef LOCKSTEP_TESTS_UNIT_EXECUTOR_REMOTE_H
#define LOCKSTEP_TESTS_UNIT_EXECUTOR_REMOTE_H

#include "cmd/lockstepd/util/channels.h"
#include "tests/unit/executor_fixture.h"

static bool ask_for_record; /* in forwarded requests */
static uint64_t remote_session = 9;

/* A REQUEST frame of a node for `term`, of its session `remote_session`. */
static void forwarded_request(uint64_t peer, uint64_t term, uint64_t number, const struct store_request *request)
{
    struct store_record *record = store_record_new(request);
    uint8_t bytes[512] = {EXECUTOR_CHANNEL, 1, 1};
    const uint32_t one = 1;
    const uint64_t id = remote_session;

    ck_assert_uint_le(40 + record->len + 7, sizeof bytes);
    memcpy(bytes + 4, &one, 4);
    memcpy(bytes + 8, &term, 8);
    memcpy(bytes + 16, &number, 8);
    memcpy(bytes + 24, &id, 8);
    memcpy(bytes + 32, &record->len, 4);
    bytes[36] = 2;
    bytes[37] = WIRE_RECORD;
    bytes[38] = ask_for_record;
    memcpy(bytes + 40, record->bytes, record->len);
    ck_assert(executor_receive(ex, peer, bytes, 40 + ((record->len + 7) & ~7u)));
    free(record);
}

static void forwarded_by(uint64_t peer, uint64_t term, uint64_t number, const char *command)
{
    struct iovec argv[8];
    char line[128];

    (void)snprintf(line, sizeof line, "%s", command);
    const unsigned argc = split(line, argv);
    forwarded_request(peer, term, number,
                      &(struct store_request){.command = store_command_find(argv[0].iov_base, argv[0].iov_len),
                                              .argv = argv,
                                              .argc = argc});
}

static void forwarded(uint64_t term, uint64_t number, const char *command)
{
    forwarded_by(2, term, number, command);
}

__attribute__((unused)) static uint32_t reply_flags(unsigned frame)
{
    ck_assert_uint_lt(frame, n_frames);
    ck_assert_uint_eq(frames[frame].bytes[2], 2);
    return (uint32_t)number_at(frames[frame].bytes + 36, 4);
}

__attribute__((unused)) static uint64_t reply_number(unsigned frame)
{
    ck_assert_uint_lt(frame, n_frames);
    return number_at(frames[frame].bytes + 16, 8);
}

#endif
