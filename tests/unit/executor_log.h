/* For tests of the executor: the log of another leader, with the writes that this node has sent it. */
#ifndef LOCKSTEP_TESTS_UNIT_EXECUTOR_LOG_H
#define LOCKSTEP_TESTS_UNIT_EXECUTOR_LOG_H

#include "base/levels.h"
#include "store/request_ids.h"
#include "tests/unit/executor_fixture.h"

/* Flags of replies: pinned, since other versions read them. */
enum { NOT_LEADER = 1, OTHER_PREFIXES = 4, HAS_WRITTEN = 8, NOT_KNOWN = 128, REFUSED = 256, STALE_USER = 512 };

struct log_entry {
    void *data;
    size_t len;
};

/* An entry with one record and its stamp. */
static struct log_entry entry_of(const void *record_bytes, size_t len, const struct store_request_id *stamp)
{
    struct store_record *record = store_record_copy(record_bytes, len);
    struct store_request_ids stamps = {.data = NULL};
    struct store_batch batch;
    struct log_entry entry;

    store_batch_init(&batch, 65536);
    ck_assert_int_eq(store_batch_add_record(&batch, record), STORE_OK);
    ck_assert_int_eq(store_batch_seal(&batch, 1000000, STORE_LEVEL_MAX, &entry.data, &entry.len), STORE_OK);
    store_request_ids_add(&stamps, stamp);
    entry.len = store_entry_add_request_ids(&entry.data, entry.len, &stamps);
    ck_assert_uint_ne(entry.len, 0);
    store_request_ids_fini(&stamps);
    free(record);
    return entry;
}

/* The entry in which the leader logs request `i` of a frame. */
static struct log_entry entry_of_sent(unsigned frame, unsigned i)
{
    struct wire_reader reader = frame_reader(frame);
    struct wire_request item;

    for (unsigned k = 0; k <= i; k++) {
        ck_assert(wire_next_request(&reader, &item));
    }
    return entry_of(
        item.bytes, item.len,
        &(struct store_request_id){.session = reader.route.node_session, .number = item.number, .count = 1});
}

static void entry_apply(struct log_entry entry)
{
    ck_assert(executor_apply(ex, ++fake.applied, entry.data, entry.len, NULL));
    free(entry.data);
}

/* This node applies that entry. */
__attribute__((unused)) static void commit_sent(unsigned frame, unsigned i)
{
    entry_apply(entry_of_sent(frame, i));
}

/* The last frame holds nothing but a fence for this node, which logs it. */
__attribute__((unused)) static void commit_fence(uint64_t peer)
{
    assert_sent(n_frames - 1, peer, "EXEC");
    commit_sent(n_frames - 1, 0);
}

/* The leader's process ends, and another node leads. */
__attribute__((unused)) static void replace_leader(uint64_t leader)
{
    fake.unlinked = true;
    executor_peer_state(ex, fake.leader, false);
    turn();
    fake.unlinked = false;
    set_leader(leader, fake.term + 1);
    turn();
}

#endif
