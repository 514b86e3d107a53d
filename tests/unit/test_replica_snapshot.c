/* A lone replica with a toy state machine on an env in memory: taking snapshots, failing to, and starting from them. */
#include "consensus/repair/damage.h"
#include "tests/unit/replica_toy.h"
#include "tests/unit/suite.h"

static void file_name(char name[64], uint64_t index, uint64_t term)
{
    snprintf(name, 64, "snapshot-%016llx-%016llx", (unsigned long long)index, (unsigned long long)term);
}

static void damage(uint64_t index, uint64_t term)
{
    char name[64];
    size_t size = 0;

    file_name(name, index, term);
    uint8_t *data = mem_env_file(mem, name, &size);
    ck_assert_ptr_nonnull(data);
    data[4096 + 60] ^= 1; /* of the first block */
}

/* --- Taking ------------------------------------------------------------------------------------------------------- */

START_TEST(it_is_answered_once_it_is_durable)
{
    struct asked asked;
    char name[64];
    size_t size;

    write_entries(3);
    ask(&asked);
    for (unsigned i = 0; i < 20; i++) { /* the disk does nothing */
        replica_iteration_end(replica);
        mem_env_advance(mem, 1000);
    }
    ck_assert_uint_eq(asked.answers, 0);
    ck_assert(replica_snapshot_is_taken(replica));
    turns(20);
    ck_assert_uint_eq(asked.answers, 1);
    ck_assert_int_eq(asked.status, REPLICA_OK);
    ck_assert_uint_eq(asked.info.index, replica_applied(replica));
    file_name(name, asked.info.index, asked.info.term);
    ck_assert_ptr_nonnull(mem_env_file(mem, name, &size));
    ck_assert_uint_eq(asked.info.file_bytes, size);
    ck_assert_uint_eq(look().snapshot.index, asked.info.index);
}
END_TEST

START_TEST(without_a_change_the_last_one_serves)
{
    write_entries(3);
    const uint64_t index = take();
    ck_assert_uint_eq(take(), index);
    ck_assert_uint_eq(look().snapshots_taken, 1);
}
END_TEST

START_TEST(what_was_asked_for_meanwhile_sees_what_was_applied_meanwhile)
{
    struct asked first, second;

    write_entries(3);
    ask(&first);
    replica_iteration_end(replica); /* the cut is fixed */
    const uint64_t at_cut = replica_applied(replica);
    write_entries(1);
    ask(&second);
    turns(50);
    ck_assert_uint_eq(first.info.index, at_cut);
    ck_assert_uint_ge(second.info.index, at_cut + 1);
}
END_TEST

START_TEST(a_request_may_be_taken_back)
{
    struct asked asked;

    write_entries(1);
    ask(&asked);
    replica_snapshot_cancel(replica, &asked.request);
    turns(50);
    ck_assert_uint_eq(asked.answers, 0);
}
END_TEST

START_TEST(the_writer_holds_it_back)
{
    struct asked asked;

    toy.filler = 8u << 20;
    write_entries(1);
    ask(&asked);
    for (unsigned i = 0; i < 200; i++) { /* the disk does nothing */
        replica_iteration_end(replica);
        mem_env_advance(mem, 1000);
    }
    ck_assert_uint_lt(look().snapshot_bytes_written, 2u << 20);
    turns(200);
    ck_assert_int_eq(asked.status, REPLICA_OK);
    close_replica();
    open_replica(); /* and every byte is in its place */
    turns(200);
    ck_assert(!replica_is_loading(replica));
    ck_assert_uint_eq(look().snapshot.index, asked.info.index);
}
END_TEST

START_TEST(its_rate_is_kept)
{
    struct asked asked;

    toy.filler = 4u << 20;
    config.snapshots.rate = 1u << 20;
    replica_snapshot_configure(replica, &config.snapshots);
    write_entries(1);
    ask(&asked);
    turns(2000); /* two seconds */
    ck_assert_uint_eq(asked.answers, 0);
    ck_assert_uint_ge(look().snapshot_bytes_written, 1u << 20);
    ck_assert_uint_le(look().snapshot_bytes_written, 5u << 19);
    turns(3000);
    ck_assert_int_eq(asked.status, REPLICA_OK);
}
END_TEST

START_TEST(the_size_of_the_log_asks_for_one)
{
    config.snapshots.log_bytes = 10 * sizeof(struct toy_entry);
    replica_snapshot_configure(replica, &config.snapshots);
    write_entries(9);
    turns(50);
    ck_assert_uint_eq(look().snapshots_taken, 0);
    write_entries(2);
    turns(50);
    ck_assert_uint_eq(look().snapshots_taken, 1);
    ck_assert_uint_lt(look().log_bytes_since, 4 * sizeof(struct toy_entry));
}
END_TEST

static uint64_t content, replay;

static uint64_t content_cb(void *ctx)
{
    (void)ctx;
    return content;
}

static uint64_t replay_cb(void *ctx)
{
    (void)ctx;
    return replay;
}

/* One more entry leads to these figures. Gives the number of snapshots so far. */
static uint64_t snapshots_at(uint64_t content_mb, uint64_t replay_mb)
{
    snapshots.dataset_bytes = content_cb;
    snapshots.replay_bytes = replay_cb;
    config.snapshots.log_bytes = 10u << 20;
    replica_snapshot_configure(replica, &config.snapshots);
    content = content_mb << 20;
    replay = replay_mb << 20;
    write_entries(1);
    turns(50);
    return look().snapshots_taken;
}

START_TEST(work_above_the_log_size_and_the_content_asks_for_one)
{
    ck_assert_uint_eq(snapshots_at(1, 9), 0);
    ck_assert_uint_eq(snapshots_at(1, 11), 1);
    ck_assert_uint_eq(snapshots_at(100, 110), 1);
    ck_assert_uint_eq(snapshots_at(100, 112), 2);
    ck_assert_uint_eq(snapshots_at(100, 112), 2);
}
END_TEST

START_TEST(shrunk_content_asks_for_one_until_one_succeeds)
{
    ck_assert_uint_eq(snapshots_at(100, 0), 0);
    ck_assert_uint_eq(snapshots_at(25, 0), 0);
    toy.overflow = true;
    ck_assert_uint_eq(snapshots_at(1, 0), 0);
    ck_assert_uint_eq(look().snapshots_failed, 1);
    toy.overflow = false;
    turns(6000);
    ck_assert_uint_eq(look().snapshots_taken, 1);
    ck_assert_uint_eq(snapshots_at(0, 0), 1);
}
END_TEST

static bool is_shrinking_cb(void *ctx)
{
    (void)ctx;
    return content > 1u << 20;
}

START_TEST(content_that_is_still_shrinking_asks_for_none)
{
    snapshots.is_shrinking = is_shrinking_cb;
    ck_assert_uint_eq(snapshots_at(1000, 0), 0);
    ck_assert_uint_eq(snapshots_at(100, 500), 0);
    ck_assert_uint_eq(snapshots_at(1, 500), 1);
    ck_assert_uint_eq(snapshots_at(100, 1000), 2); /* more is added than removed */
}
END_TEST

START_TEST(content_that_shrinks_further_ends_the_pause_after_a_failure)
{
    ck_assert_uint_eq(snapshots_at(1000, 0), 0);
    toy.overflow = true;
    ck_assert_uint_eq(snapshots_at(200, 0), 0);
    toy.overflow = false;
    ck_assert_uint_eq(snapshots_at(100, 0), 0);
    ck_assert_uint_eq(snapshots_at(40, 0), 1);
}
END_TEST

START_TEST(age_asks_for_one_if_anything_changed)
{
    config.snapshots.age_s = 1;
    replica_snapshot_configure(replica, &config.snapshots);
    write_entries(1);
    turns(1200);
    ck_assert_uint_eq(look().snapshots_taken, 1);
    turns(3000);
    ck_assert_uint_eq(look().snapshots_taken, 1);
}
END_TEST

/* Changes the dataset, and returns the number of snapshots `seconds` later. */
static uint64_t snapshots_after(uint64_t seconds)
{
    write_entries(1);
    for (uint64_t i = 0; i < seconds * 10; i++) {
        mem_env_advance(mem, 99000);
        turns(1);
    }
    turns(50);
    return look().snapshots_taken;
}

START_TEST(the_first_age_follows_from_the_dataset_and_the_rate)
{
    snapshots.dataset_bytes = content_cb;
    content = 3u << 20;
    config.snapshots = (struct replica_snapshot_config){.age_s = 1, .age_grows = true, .rate = 1u << 20};
    replica_snapshot_configure(replica, &config.snapshots);
    ck_assert_uint_eq(snapshots_after(58), 0);
    ck_assert_uint_eq(snapshots_after(3), 1);
    ck_assert_uint_eq(snapshots_after(2), 2); /* that one was quick, so the configured age holds */
}
END_TEST

START_TEST(a_slow_snapshot_puts_off_the_next_unless_the_age_is_fixed)
{
    const bool grows = _i == 1;
    struct asked asked;

    write_entries(1);
    ask(&asked);
    replica_iteration_end(replica);
    mem_env_advance(mem, 2000000); /* the disk does nothing */
    turns(50);
    ck_assert_uint_eq(look().snapshots_taken, 1);
    config.snapshots.age_s = 30;
    config.snapshots.age_grows = grows;
    replica_snapshot_configure(replica, &config.snapshots);
    ck_assert_uint_eq(snapshots_after(38), grows ? 1 : 2);
    ck_assert_uint_eq(snapshots_after(4), 2);
}
END_TEST

/* --- The log ------------------------------------------------------------------------------------------------------ */

START_TEST(the_log_before_it_goes)
{
    config.snapshots.keep_bytes = 0;
    replica_snapshot_configure(replica, &config.snapshots);
    write_entries(60);
    ck_assert_uint_eq(look().first, 1);
    const uint64_t index = take();
    turns(50);
    ck_assert_uint_gt(look().first, 30);
    ck_assert_uint_le(look().first, index + 1);
    write_entries(20); /* and goes on */
    const uint64_t sum = toy.sum;
    close_replica();
    open_replica();
    turns(100);
    ck_assert_uint_eq(toy.sum, sum);
}
END_TEST

START_TEST(what_is_kept_for_followers_stays)
{
    config.snapshots.keep_bytes = 40 * sizeof(struct toy_entry);
    replica_snapshot_configure(replica, &config.snapshots);
    write_entries(100);
    const uint64_t index = take();
    turns(50);
    ck_assert_uint_gt(look().first, 1);
    ck_assert_uint_le(look().first, index - 30);
}
END_TEST

/* --- Failing ------------------------------------------------------------------------------------------------------ */

START_TEST(outrun_by_writes_it_is_tried_again)
{
    struct asked asked;

    write_entries(1);
    toy.overflow = true;
    ask(&asked);
    turns(20);
    ck_assert_uint_eq(asked.answers, 1);
    ck_assert_int_eq(asked.status, REPLICA_BUSY);
    ck_assert_uint_eq(look().snapshots_failed, 1);
    toy.overflow = false;
    config.snapshots.log_bytes = 1;
    replica_snapshot_configure(replica, &config.snapshots);
    turns(100);
    ck_assert_uint_eq(look().snapshots_taken, 0); /* not at once */
    turns(6000);
    ck_assert_uint_eq(look().snapshots_taken, 1);
}
END_TEST

START_TEST(once_outrun_the_rate_does_not_hold_until_one_succeeds)
{
    struct asked asked;

    toy.filler = 4u << 20;
    config.snapshots.rate = 1u << 20;
    replica_snapshot_configure(replica, &config.snapshots);
    for (unsigned i = 0; i < 3; i++) {
        toy.overflow = i == 0;
        write_entries(1);
        ask(&asked);
        turns(2000);
        ck_assert_uint_eq(look().snapshots_taken, i > 0);
        turns(4000);
        ck_assert_int_eq(asked.status, i > 0 ? REPLICA_OK : REPLICA_BUSY);
    }
}
END_TEST

/* Begins a second attempt that can't end yet, after the first has lacked memory. */
static void begin_retry(struct asked *asked)
{
    write_entries(1);
    toy.waits = true;
    toy.keeps = REPLICA_VIEW_KEEPS_MUCH;
    ask(asked);
    turns(20);
    write_entries(1);
    ck_assert_uint_eq(toy.revision, 2);
    toy.keeps = REPLICA_VIEW_KEEPS_TOO_MUCH;
    turns(2);
    ck_assert_int_eq(asked->status, REPLICA_BUSY);
    turns(6000);
    ask(asked);
    turns(20);
    write_entries(1);
    ck_assert_uint_eq(toy.revision, 2);
}

START_TEST(entries_wait_for_a_retry_until_it_has_memory)
{
    struct asked asked;

    begin_retry(&asked);
    toy.keeps = REPLICA_VIEW_KEEPS_LITTLE;
    turns(2);
    ck_assert_uint_eq(toy.revision, 3);
    toy.keeps = REPLICA_VIEW_KEEPS_MUCH;
    turns(2);
    write_entries(1);
    ck_assert_uint_eq(toy.revision, 3);
    toy.waits = false;
    turns(100);
    ck_assert_int_eq(asked.status, REPLICA_OK);
    ck_assert_uint_eq(toy.revision, 4);
}
END_TEST

START_TEST(entries_do_not_wait_for_a_snapshot_without_progress)
{
    struct asked asked;

    begin_retry(&asked);
    turns(4000);
    ck_assert_uint_eq(toy.revision, 2);
    turns(2000);
    ck_assert_uint_eq(look().snapshots_failed, 2);
    ck_assert_uint_eq(toy.revision, 3);
}
END_TEST

/* It is asked now and then, and the loop does other things meanwhile. */
START_TEST(a_state_machine_may_take_its_time)
{
    struct asked asked;

    write_entries(1);
    toy.waits = true;
    ask(&asked);
    turns(1000);
    ck_assert_uint_eq(asked.answers, 0);
    ck_assert_uint_gt(toy.n_waits, 10);
    ck_assert_uint_le(toy.n_waits, 1000 / 5 + 1);
    toy.waits = false;
    turns(100);
    ck_assert_uint_eq(asked.answers, 1);
    ck_assert_int_eq(asked.status, REPLICA_OK);
}
END_TEST

START_TEST(broken_content_is_told)
{
    struct asked asked;

    write_entries(1);
    toy.broken = true;
    ask(&asked);
    turns(20);
    ck_assert_int_eq(asked.status, REPLICA_CORRUPT);
    ck_assert_uint_eq(look().snapshot.index, 0);
}
END_TEST

/* The request of this kind, once it comes, fails. */
static void fail_at(enum env_disk_op op, enum env_status status, enum replica_status expected)
{
    struct asked asked;

    write_entries(1);
    const unsigned files = mem_env_file_count(mem);
    ask(&asked);
    bool failed = false;
    for (unsigned i = 0; i < 1000 && !failed; i++) {
        replica_iteration_end(replica);
        mem_env_advance(mem, 1000);
        failed = mem_env_complete_op(mem, op, status);
        if (!failed && mem_env_pending(mem) > 0) {
            mem_env_complete(mem, 0, ENV_OK);
        }
    }
    ck_assert(failed);
    turns(50);
    ck_assert_uint_eq(asked.answers, 1);
    ck_assert_int_eq(asked.status, expected);
    ck_assert_uint_eq(mem_env_file_count(mem), files); /* nothing is left behind */
    ck_assert_uint_eq(look().first, 1);
    ck_assert_uint_eq(look().snapshot.index, 0);
    (void)take(); /* works again */
}

START_TEST(a_full_disk_costs_nothing_but_time)
{
    fail_at(ENV_DISK_BULK_CREATE, ENV_NO_SPACE, REPLICA_NO_SPACE);
}
END_TEST

static enum replica_status propose_one(void)
{
    struct toy_entry *entry = calloc(1, sizeof *entry);

    ck_assert_ptr_nonnull(entry);
    entry->time_ms = replica_cluster_time(replica);
    const enum replica_status status = replica_propose(replica, entry, sizeof *entry, &proposals[n_proposals++]);
    if (status != REPLICA_OK) {
        free(entry);
    }
    return status;
}

/* The entry may be the one that frees the disk. */
START_TEST(entries_wait_while_a_snapshot_holds_the_reserve)
{
    struct asked asked;

    close_replica();
    config.space_reserve_bytes = 1u << 20;
    open_replica();
    turns(5);
    write_entries(1);
    ask(&asked);
    replica_iteration_end(replica);
    mem_env_capacity(mem, 0);
    ck_assert_int_eq(propose_one(), REPLICA_BUSY);
    turns(50);
    ck_assert_int_eq(asked.status, REPLICA_NO_SPACE);
    ck_assert_int_eq(propose_one(), REPLICA_BUSY); /* its file may still be there */
    turns(2000);
    ck_assert_int_eq(propose_one(), REPLICA_NO_SPACE); /* so something else has taken the room */
    mem_env_capacity(mem, UINT64_MAX);
    write_entries(1);
}
END_TEST

START_TEST(a_failed_sync_costs_nothing_but_time)
{
    fail_at(ENV_DISK_SYNC, ENV_IO, REPLICA_IO);
}
END_TEST

START_TEST(a_failed_rename_costs_nothing_but_time)
{
    fail_at(ENV_DISK_RENAME, ENV_IO, REPLICA_IO);
}
END_TEST

START_TEST(closing_ends_it)
{
    struct asked asked;

    toy.filler = 8u << 20;
    write_entries(1);
    ask(&asked);
    replica_iteration_end(replica);
    close_replica();
    ck_assert_uint_eq(asked.answers, 1);
    ck_assert_int_eq(asked.status, REPLICA_BUSY);
}
END_TEST

/* --- Starting ----------------------------------------------------------------------------------------------------- */

START_TEST(a_start_loads_it_and_replays_the_rest)
{
    write_entries(5);
    const uint64_t index = take();
    write_entries(4);
    const struct toy before = toy;
    close_replica();
    open_replica();
    ck_assert(replica_is_loading(replica));
    ck_assert_int_eq(look().role, REPLICA_DOWN);
    struct asked asked = {.request = {.data = &asked, .cb = asked_cb}};
    ck_assert_int_eq(replica_snapshot_take(replica, &asked.request), REPLICA_BUSY);
    turns(100);
    ck_assert(!replica_is_loading(replica));
    ck_assert_uint_eq(toy.sum, before.sum);
    ck_assert_uint_eq(toy.revision, before.revision);
    ck_assert_uint_eq(look().snapshot.index, index);
    write_entries(2);
}
END_TEST

START_TEST(a_damaged_one_falls_back_to_the_one_before)
{
    write_entries(5);
    const uint64_t older = take();
    write_entries(5);
    const uint64_t newer = take();
    const uint64_t sum = toy.sum;
    const uint64_t term = look().snapshot.term;
    close_replica();
    damage(newer, term);
    open_replica();
    while (look().snapshot.index == 0) {
        turns(1);
    }
    ck_assert_uint_eq(look().snapshot.index, older);
    turns(200);
    ck_assert(!replica_is_loading(replica));
    ck_assert_uint_eq(toy.sum, sum); /* the log had the rest */
    ck_assert_uint_ge(look().snapshot.index, newer);
    char name[64];
    file_name(name, newer, term);
    ck_assert_ptr_null(mem_env_file(mem, name, NULL)); /* a new one has replaced it */
    file_name(name, older, term);
    ck_assert_ptr_nonnull(mem_env_file(mem, name, NULL));
}
END_TEST

START_TEST(without_any_the_whole_log_serves)
{
    write_entries(5);
    const uint64_t index = take();
    const uint64_t sum = toy.sum;
    const uint64_t term = look().snapshot.term;
    close_replica();
    damage(index, term);
    open_replica();
    turns(100);
    ck_assert(!replica_is_loading(replica));
    ck_assert_uint_eq(toy.sum, sum);
}
END_TEST

/* The log begins behind the only snapshot. Gives the snapshot's index. */
static uint64_t drop_log(void)
{
    config.snapshots.keep_bytes = 0;
    replica_snapshot_configure(replica, &config.snapshots);
    write_entries(60);
    const uint64_t index = take();
    turns(50);
    return index;
}

START_TEST(a_log_that_does_not_reach_back_stops_the_node)
{
    const uint64_t index = drop_log();
    const uint64_t term = look().snapshot.term;
    close_replica();
    damage(index, term);
    open_replica();
    turns(100);
    ck_assert_ptr_nonnull(strstr(mem_env_log(mem), "fail-stop: entries from 1 to"));
    ck_assert_int_eq(mem_env_cause(mem), ENV_CAUSE_GROUP);
    replica_close(replica);
    replica = NULL;
}
END_TEST

START_TEST(one_that_cant_be_read_is_not_damaged)
{
    const char *error = "";

    (void)drop_log();
    const uint64_t sum = toy.sum;
    close_replica();
    mem_env_fail_reads_of(mem, "snapshot-");
    ck_assert_int_eq(replica_open(mem_env_env(mem), &config, &replica, &error), REPLICA_IO);
    ck_assert_msg(strstr(error, "Check the disk") != NULL && strstr(error, "Remove this node") == NULL, "%s", error);
    mem_env_run(mem);
    mem_env_fail_reads_of(mem, NULL);
    open_replica();
    mem_env_fail_reads_of(mem, "snapshot-"); /* while it is loaded */
    turns(100);
    ck_assert_ptr_nonnull(strstr(mem_env_log(mem), "fail-stop: "));
    ck_assert_int_eq(mem_env_cause(mem), ENV_CAUSE_READ);
    replica_close(replica);
    mem_env_restart(mem);
    mem_env_fail_reads_of(mem, NULL);
    open_replica();
    turns(100);
    ck_assert_uint_eq(toy.sum, sum);
}
END_TEST

START_TEST(a_log_that_cant_be_read_back_says_why)
{
    close_replica();
    mem_env_free(mem);
    mem = mem_env_new(7);
    open_replica();
    mem_env_fail_reads(mem, true);
    turns(5);
    ck_assert_ptr_nonnull(strstr(mem_env_log(mem), "read back from the log: the disk reports an error"));
    ck_assert_int_eq(mem_env_cause(mem), ENV_CAUSE_READ);
    replica_close(replica);
    replica = NULL;
}
END_TEST

START_TEST(an_error_of_the_disk_is_the_machines)
{
    struct toy_entry *entry = calloc(1, sizeof *entry);

    ck_assert_ptr_nonnull(entry);
    ck_assert_int_eq(replica_propose(replica, entry, sizeof *entry, &proposals[n_proposals++]), REPLICA_OK);
    replica_iteration_end(replica);
    ck_assert(mem_env_complete_op(mem, ENV_DISK_WRITE, ENV_IO));
    ck_assert_ptr_nonnull(strstr(mem_env_log(mem), "fail-stop: writing the log failed"));
    ck_assert_int_eq(mem_env_cause(mem), ENV_CAUSE_MACHINE);
    replica_close(replica);
    replica = NULL;
}
END_TEST

START_TEST(content_that_is_not_what_the_file_says_is_damage)
{
    toy.lies = true;
    write_entries(5);
    (void)take();
    const uint64_t sum = toy.sum;
    close_replica();
    open_replica();
    turns(100);
    ck_assert(!replica_is_loading(replica));
    ck_assert_uint_eq(toy.sum, sum); /* from the log */
    struct replica_damage_info found;
    replica_damage_info(replica, &found);
    ck_assert_uint_eq(found.found, 1);
}
END_TEST

/* After an upgrade the files here are of the version before. */
START_TEST(a_digest_of_another_formula_says_nothing)
{
    write_entries(5);
    const uint64_t index = take();
    const uint64_t sum = toy.sum;
    close_replica();
    toy_formula = fsm.digest_formula = 2;
    open_replica();
    turns(100);
    ck_assert(!replica_is_loading(replica));
    ck_assert_uint_eq(toy.sum, sum);
    ck_assert_uint_eq(look().snapshot.index, index);
    toy_formula = 0;
}
END_TEST

START_TEST(closing_ends_loading)
{
    toy.filler = 8u << 20;
    write_entries(1);
    (void)take();
    close_replica();
    open_replica();
    turns(1);
    ck_assert(replica_is_loading(replica));
    close_replica();
}
END_TEST

/* A supervisor starts it again: what made the first start refuse must still be seen. */
START_TEST(a_node_that_lost_its_votes_is_refused_each_time)
{
    static const struct replica_server three[] = {{.id = 1, .address = "a", .voter = true},
                                                  {.id = 2, .address = "b", .voter = true},
                                                  {.id = 3, .address = "c", .voter = true}};
    const char *error = "";

    close_replica();
    mem_env_free(mem);
    mem = mem_env_new(8);
    config.servers = three;
    config.n_servers = 3;
    open_replica();
    turns(5);
    ck_assert_uint_eq(look().last, 1); /* of the first term, as long as nobody was elected */
    close_replica();
    mem_env_file_remove(mem, "state");
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(replica_open(mem_env_env(mem), &config, &replica, &error), REPLICA_CORRUPT);
        ck_assert_ptr_nonnull(strstr(error, "must not vote again"));
        replica = NULL;
        mem_env_run(mem);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("replica_snapshot");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, it_is_answered_once_it_is_durable);
    tcase_add_test(tcase, without_a_change_the_last_one_serves);
    tcase_add_test(tcase, what_was_asked_for_meanwhile_sees_what_was_applied_meanwhile);
    tcase_add_test(tcase, a_request_may_be_taken_back);
    tcase_add_test(tcase, the_writer_holds_it_back);
    tcase_add_test(tcase, its_rate_is_kept);
    tcase_add_test(tcase, entries_wait_for_a_retry_until_it_has_memory);
    tcase_add_test(tcase, entries_do_not_wait_for_a_snapshot_without_progress);
    tcase_add_test(tcase, once_outrun_the_rate_does_not_hold_until_one_succeeds);
    tcase_add_test(tcase, the_size_of_the_log_asks_for_one);
    tcase_add_test(tcase, content_that_shrinks_further_ends_the_pause_after_a_failure);
    tcase_add_test(tcase, work_above_the_log_size_and_the_content_asks_for_one);
    tcase_add_test(tcase, shrunk_content_asks_for_one_until_one_succeeds);
    tcase_add_test(tcase, content_that_is_still_shrinking_asks_for_none);
    tcase_add_test(tcase, age_asks_for_one_if_anything_changed);
    tcase_add_test(tcase, the_first_age_follows_from_the_dataset_and_the_rate);
    tcase_add_loop_test(tcase, a_slow_snapshot_puts_off_the_next_unless_the_age_is_fixed, 0, 2);
    tcase_add_test(tcase, the_log_before_it_goes);
    tcase_add_test(tcase, what_is_kept_for_followers_stays);
    tcase_add_test(tcase, outrun_by_writes_it_is_tried_again);
    tcase_add_test(tcase, a_state_machine_may_take_its_time);
    tcase_add_test(tcase, broken_content_is_told);
    tcase_add_test(tcase, a_full_disk_costs_nothing_but_time);
    tcase_add_test(tcase, entries_wait_while_a_snapshot_holds_the_reserve);
    tcase_add_test(tcase, a_failed_sync_costs_nothing_but_time);
    tcase_add_test(tcase, a_failed_rename_costs_nothing_but_time);
    tcase_add_test(tcase, closing_ends_it);
    tcase_add_test(tcase, a_start_loads_it_and_replays_the_rest);
    tcase_add_test(tcase, a_damaged_one_falls_back_to_the_one_before);
    tcase_add_test(tcase, without_any_the_whole_log_serves);
    tcase_add_test(tcase, a_log_that_does_not_reach_back_stops_the_node);
    tcase_add_test(tcase, one_that_cant_be_read_is_not_damaged);
    tcase_add_test(tcase, a_log_that_cant_be_read_back_says_why);
    tcase_add_test(tcase, an_error_of_the_disk_is_the_machines);
    tcase_add_test(tcase, content_that_is_not_what_the_file_says_is_damage);
    tcase_add_test(tcase, a_digest_of_another_formula_says_nothing);
    tcase_add_test(tcase, closing_ends_loading);
    tcase_add_test(tcase, a_node_that_lost_its_votes_is_refused_each_time);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
