/* The files behind the change feed: what is there after a restart, and what a damaged file costs. */
#include <check.h>
#include <dirent.h>
#include <string.h>
#include <unistd.h>

#include "cmd/lockstepd/feed/ring.h"
#include "tests/unit/suite.h"
#include "tests/unit/temp_dir.h"

#define BLOCK 50000u
#define SMALL ((uint64_t)1024 * 1024)

static const uint8_t group[FEED_RING_UUID_BYTES] = "group", other_group[FEED_RING_UUID_BYTES] = "other";
static uv_loop_t loop;

static void begin(void)
{
    temp_dir_make();
    ck_assert_int_eq(uv_loop_init(&loop), 0);
}

static void end(void)
{
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    temp_dir_remove();
}

static struct feed_ring *open_ring(const uint8_t *of, uint64_t bytes_max)
{
    struct feed_ring *ring = feed_ring_open(&loop, temp_dir, of, bytes_max, NULL);
    ck_assert_ptr_nonnull(ring);
    return ring;
}

/* A block of ten revisions, filled with their number. */
static void add(struct feed_ring *ring)
{
    struct resp_buffer events;
    const uint64_t to = feed_ring_end(ring) + 10;
    resp_buffer_init(&events);
    memset(resp_buffer_reserve(&events, BLOCK), (int)(to % 256), BLOCK);
    events.len = BLOCK;
    feed_ring_add(ring, to, &events);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
}

static void sync_ring(struct feed_ring *ring)
{
    feed_ring_sync(ring);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_uint_eq(feed_ring_synced(ring), feed_ring_end(ring));
}

static void closed_cb(void *ctx)
{
    *(bool *)ctx = true;
}

static void close_ring(struct feed_ring *ring)
{
    bool closed = false;
    feed_ring_close(ring, closed_cb, &closed);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert(closed);
}

/* Every block behind `begin` is there, in order. Returns how many could be read. */
static unsigned check_blocks(struct feed_ring *ring)
{
    struct feed_location place;
    struct resp_buffer events;
    unsigned n = 0;
    resp_buffer_init(&events);
    for (uint64_t at = feed_ring_begin(ring); at < feed_ring_end(ring); at = place.end) {
        ck_assert_uint_eq(feed_ring_find(ring, at, &place, 1), 1);
        ck_assert_uint_eq(place.begin, at);
        const char *bytes = place.events;
        if (bytes == NULL && feed_ring_read(temp_dir, &place, &events)) {
            ck_assert_uint_eq(events.len, BLOCK);
            bytes = events.data;
        }
        if (bytes != NULL) {
            ck_assert_int_eq((uint8_t)bytes[0], (int)(place.end % 256));
            ck_assert_int_eq((uint8_t)bytes[BLOCK - 1], (int)(place.end % 256));
            n++;
        }
    }
    resp_buffer_fini(&events);
    return n;
}

static unsigned count_files(char last[300])
{
    DIR *dir = opendir(temp_dir);
    const struct dirent *entry;
    unsigned n = 0;
    last[0] = '\0';
    while ((entry = readdir(dir)) != NULL) {
        if (strncmp(entry->d_name, "feed-", 5) == 0) {
            n++;
            if (strcmp(entry->d_name, last) > 0) {
                snprintf(last, 300, "%s", entry->d_name);
            }
        }
    }
    closedir(dir);
    return n;
}

START_TEST(what_was_synced_is_there_after_a_restart)
{
    struct feed_ring *ring = open_ring(group, 16 * SMALL);
    feed_ring_reset(ring, 100);
    for (int i = 0; i < 70; i++) {
        add(ring);
    }
    ck_assert_uint_eq(check_blocks(ring), 70);
    sync_ring(ring);
    close_ring(ring);
    for (int i = 0; i < 2; i++) {
        ring = open_ring(group, 16 * SMALL);
        ck_assert_uint_eq(feed_ring_begin(ring), 100);
        ck_assert_uint_eq(feed_ring_end(ring), 800 + 10 * (uint64_t)i);
        ck_assert_uint_eq(check_blocks(ring), 70 + (unsigned)i);
        add(ring);
        sync_ring(ring);
        close_ring(ring);
    }
}
END_TEST

START_TEST(the_oldest_blocks_go)
{
    char last[300];
    struct feed_ring *ring = open_ring(group, SMALL);
    for (int i = 0; i < 100; i++) {
        add(ring);
        ck_assert_uint_le(feed_ring_bytes(ring), SMALL + BLOCK);
    }
    ck_assert_uint_gt(feed_ring_begin(ring), 700);
    ck_assert_uint_ge(check_blocks(ring), 15);
    sync_ring(ring);
    ck_assert_uint_le(count_files(last), 22);
    feed_ring_reset(ring, 5000);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_uint_eq(feed_ring_begin(ring), 5000);
    ck_assert_uint_eq(count_files(last), 0);
    add(ring);
    ck_assert_uint_eq(check_blocks(ring), 1);
    close_ring(ring);
}
END_TEST

/* Cut or overwrite the newest file at `at`. */
static void damage(long at, bool cuts)
{
    char last[300], path[400];
    ck_assert_uint_gt(count_files(last), 0);
    snprintf(path, sizeof path, "%s/%s", temp_dir, last);
    if (cuts) {
        ck_assert_int_eq(truncate(path, at), 0);
        return;
    }
    FILE *file = fopen(path, "r+");
    ck_assert_int_eq(fseek(file, at, SEEK_SET), 0);
    ck_assert_int_ge(fputs("damaged", file), 0);
    fclose(file);
}

START_TEST(a_torn_end_costs_only_itself)
{
    struct feed_ring *ring = open_ring(group, 64 * SMALL);
    feed_ring_reset(ring, 100);
    for (int i = 0; i < 20; i++) {
        add(ring);
    }
    sync_ring(ring);
    close_ring(ring);
    damage(19 * ((long)BLOCK + 32) + 5000, _i == 0);
    ring = open_ring(group, 64 * SMALL);
    ck_assert_uint_eq(feed_ring_begin(ring), 100);
    ck_assert_uint_eq(feed_ring_end(ring), 290);
    ck_assert_uint_eq(check_blocks(ring), 19);
    add(ring);
    sync_ring(ring);
    close_ring(ring);
    ring = open_ring(group, 64 * SMALL);
    ck_assert_uint_eq(check_blocks(ring), 20);
    close_ring(ring);
}
END_TEST

START_TEST(files_of_another_group_are_removed)
{
    char last[300];
    struct feed_ring *ring = open_ring(group, SMALL);
    add(ring);
    sync_ring(ring);
    close_ring(ring);
    ck_assert_uint_eq(count_files(last), 1);
    ring = open_ring(other_group, SMALL);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_uint_eq(feed_ring_end(ring), 0);
    ck_assert_uint_eq(count_files(last), 0);
    close_ring(ring);
}
END_TEST

START_TEST(a_disk_that_fails_costs_older_changes)
{
    struct feed_ring *ring = open_ring(group, SMALL);
    add(ring);
    sync_ring(ring);
    close_ring(ring);
    ring = open_ring(group, SMALL);
    temp_dir_remove();
    add(ring);
    sync_ring(ring);
    ck_assert_uint_eq(feed_ring_begin(ring), 20);
    temp_dir_make();
    close_ring(ring);
}
END_TEST

int main(void)
{
    TCase *cases = tcase_create("feed ring");
    tcase_add_checked_fixture(cases, begin, end);
    tcase_add_test(cases, what_was_synced_is_there_after_a_restart);
    tcase_add_test(cases, the_oldest_blocks_go);
    tcase_add_loop_test(cases, a_torn_end_costs_only_itself, 0, 2);
    tcase_add_test(cases, files_of_another_group_are_removed);
    tcase_add_test(cases, a_disk_that_fails_costs_older_changes);
    Suite *suite = suite_create("feed ring");
    suite_add_tcase(suite, cases);
    return suite_run(suite);
}
