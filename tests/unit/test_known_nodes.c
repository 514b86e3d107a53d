/* Which disk every other node had: remembered across restarts, and never taken for granted. */
#include <check.h>
#include <errno.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/lockstepd/node/links/known_nodes.h"
#include "cmd/lockstepd/util/disk_work.h"
#include "tests/unit/suite.h"

static const uint8_t cluster[16] = {0xc0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15};
static char dir[64];
static char error[KNOWN_NODES_ERROR_MAX];

static void path_of(char *path, size_t size, const char *name)
{
    (void)snprintf(path, size, "%s/%s", dir, name);
}

static void setup(void)
{
    (void)snprintf(dir, sizeof dir, "known-nodes-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    error[0] = '\0';
}

static void teardown(void)
{
    char path[128];

    path_of(path, sizeof path, "mirror-nodes");
    (void)unlink(path);
    path_of(path, sizeof path, "nodes");
    (void)unlink(path);
    path_of(path, sizeof path, "nodes.new");
    (void)unlink(path);
    (void)rmdir(path);
    ck_assert_int_eq(rmdir(dir), 0);
}

static struct known_nodes *reopen(struct known_nodes *known)
{
    known_nodes_free(known);
    ck_assert_msg(known_nodes_open(&known, dir, cluster, error) == KNOWN_NODES_OK, "%s", error);
    return known;
}

static bool below_100(void *ctx, uint64_t id)
{
    (void)ctx;
    return id < 100;
}

static bool every(void *ctx, uint64_t id)
{
    (void)ctx;
    (void)id;
    return true;
}

/* If the disk is slow, the node is accepted only when it comes again. */
static enum known_nodes_status meet_copy(struct known_nodes *known, uint64_t id, uint32_t copy, uint64_t incarnation)
{
    const struct known_node node = {id, copy, incarnation};
    const enum known_nodes_status status = known_nodes_meet(known, &node, every, NULL);

    if (status != KNOWN_NODES_IO || errno != EINPROGRESS) {
        return status;
    }
    ck_assert(disk_work_drain(60000));
    return known_nodes_meet(known, &node, every, NULL);
}

static enum known_nodes_status meet(struct known_nodes *known, uint64_t id, uint64_t incarnation)
{
    return meet_copy(known, id, 1, incarnation);
}

static void read_file(char *text, size_t size)
{
    char path[128];

    path_of(path, sizeof path, "nodes");
    FILE *file = fopen(path, "re");
    ck_assert_ptr_nonnull(file);
    const size_t n = fread(text, 1, size - 1, file);
    text[n] = '\0';
    ck_assert_int_eq(fclose(file), 0);
}

static void write_file(const char *text, size_t len)
{
    char path[128];

    path_of(path, sizeof path, "nodes");
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    ck_assert_uint_eq(fwrite(text, 1, len, file), len);
    ck_assert_int_eq(fclose(file), 0);
}

START_TEST(a_disk_is_remembered)
{
    struct known_nodes *known = reopen(NULL);

    ck_assert_int_eq(meet(known, 2, 0x1122), KNOWN_NODES_OK);
    ck_assert_int_eq(meet(known, 3, UINT64_MAX), KNOWN_NODES_OK);
    for (int run = 0; run < 2; run++) {
        ck_assert_int_eq(meet(known, 2, 0x1122), KNOWN_NODES_OK);
        ck_assert_int_eq(meet(known, 2, 0x1123), KNOWN_NODES_OTHER);
        ck_assert_int_eq(meet(known, 3, UINT64_MAX), KNOWN_NODES_OK);
        ck_assert_int_eq(meet(known, 3, 1), KNOWN_NODES_OTHER);
        known = reopen(known);
    }
    known_nodes_free(known);
}
END_TEST

START_TEST(a_newer_copy_replaces_an_older_one)
{
    struct known_nodes *known = reopen(NULL);

    ck_assert_uint_eq(known_nodes_copy(known, 2), 0);
    ck_assert_int_eq(meet(known, 2, 0x1122), KNOWN_NODES_OK);
    ck_assert_uint_eq(known_nodes_copy(known, 2), 1);
    ck_assert_int_eq(meet_copy(known, 2, 3, 0x3344), KNOWN_NODES_OK);
    for (int run = 0; run < 2; run++) {
        ck_assert_uint_eq(known_nodes_copy(known, 2), 3);
        ck_assert_int_eq(meet_copy(known, 2, 3, 0x3344), KNOWN_NODES_OK);
        ck_assert_int_eq(meet_copy(known, 2, 3, 0x1122), KNOWN_NODES_OTHER);
        ck_assert_int_eq(meet_copy(known, 2, 2, 0x3344), KNOWN_NODES_REPLACED);
        ck_assert_int_eq(meet(known, 2, 0x1122), KNOWN_NODES_REPLACED);
        known = reopen(known);
    }
    known_nodes_free(known);
}
END_TEST

START_TEST(the_file_is_what_the_formats_say)
{
    static const char expected[] = "lockstep-nodes 1\n"
                                   "cluster c00102030405060708090a0b0c0d0e0f\n"
                                   "node 2 0000000000001122\n"
                                   "node 18446744073709551615 ffffffffffffffff\n"
                                   "end ef9caa8962fecc8e\n";
    static const char second_copy[] = "node 2.2 0000000000003344\n";
    char text[512];
    struct known_nodes *known = reopen(NULL);

    ck_assert_int_eq(meet(known, 2, 0x1122), KNOWN_NODES_OK);
    ck_assert_int_eq(meet(known, UINT64_MAX, UINT64_MAX), KNOWN_NODES_OK);
    known_nodes_free(known);
    read_file(text, sizeof text);
    ck_assert_str_eq(text, expected);
    known = reopen(NULL);
    ck_assert_int_eq(meet_copy(known, 2, 2, 0x3344), KNOWN_NODES_OK);
    known_nodes_free(known);
    read_file(text, sizeof text);
    ck_assert_ptr_nonnull(strstr(text, second_copy));
}
END_TEST

START_TEST(damage_is_refused)
{
    char text[512];
    struct known_nodes *known = reopen(NULL);

    ck_assert_int_eq(meet(known, 2, 0x1122), KNOWN_NODES_OK);
    known_nodes_free(known);
    read_file(text, sizeof text);
    const size_t len = strlen(text);
    for (size_t i = 0; i < len; i++) {
        write_file(text, i);
        ck_assert_msg(known_nodes_open(&known, dir, cluster, error) == KNOWN_NODES_DAMAGED, "cut off at %zu", i);
        ck_assert_ptr_null(known);
        text[i] ^= 1;
        write_file(text, len);
        ck_assert_msg(known_nodes_open(&known, dir, cluster, error) == KNOWN_NODES_DAMAGED, "changed at %zu", i);
        ck_assert_ptr_nonnull(strstr(error, "fresh id"));
        text[i] ^= 1;
    }
    write_file(text, len);
    known_nodes_free(reopen(NULL));
}
END_TEST

START_TEST(another_cluster_is_refused)
{
    const uint8_t other[16] = {1};
    struct known_nodes *known = reopen(NULL);

    ck_assert_int_eq(meet(known, 2, 0x1122), KNOWN_NODES_OK);
    known_nodes_free(known);
    ck_assert_int_eq(known_nodes_open(&known, dir, other, error), KNOWN_NODES_DAMAGED);
}
END_TEST

START_TEST(what_cannot_be_noted_is_not_known)
{
    char path[128];
    struct known_nodes *known = reopen(NULL);

    path_of(path, sizeof path, "nodes.new");
    ck_assert_int_eq(mkdir(path, 0700), 0); /* in the way of the new file, also for root */
    ck_assert_int_eq(meet(known, 2, 1), KNOWN_NODES_IO);
    ck_assert_int_eq(errno, EISDIR);
    ck_assert_int_eq(rmdir(path), 0);
    ck_assert_int_eq(meet(known, 2, 2), KNOWN_NODES_OK);
    known = reopen(known);
    ck_assert_int_eq(meet(known, 2, 1), KNOWN_NODES_OTHER);
    known_nodes_free(known);
}
END_TEST

START_TEST(removed_nodes_make_room)
{
    const struct known_node late = {1000, 1, 1};
    struct known_nodes *known = reopen(NULL);

    for (uint64_t id = 1; id <= KNOWN_NODES_MAX; id++) {
        ck_assert_int_eq(meet(known, id, id), KNOWN_NODES_OK);
    }
    ck_assert_int_eq(meet(known, 1000, 1), KNOWN_NODES_NO_MEMORY);
    known = reopen(known);
    ck_assert_int_eq(known_nodes_meet(known, &late, below_100, NULL), KNOWN_NODES_OK);
    known = reopen(known);
    for (uint64_t id = 1; id < 100; id++) {
        ck_assert_int_eq(meet(known, id, id + 1), KNOWN_NODES_OTHER);
    }
    ck_assert_int_eq(meet(known, 1000, 2), KNOWN_NODES_OTHER);
    known_nodes_free(known);
}
END_TEST

static sem_t disk;

static bool hang_cb(const char *folder, const char *name, const void *bytes, size_t len)
{
    (void)folder, (void)name, (void)bytes, (void)len;
    return sem_wait(&disk) == 0;
}

START_TEST(a_node_is_accepted_only_when_a_disk_that_hung_has_stored_it)
{
    struct known_nodes *known;

    ck_assert_int_eq(known_nodes_open(&known, dir, cluster, error), KNOWN_NODES_OK);
    ck_assert_int_eq(meet(known, 2, 22), KNOWN_NODES_OK);
    ck_assert_int_eq(sem_init(&disk, 0, 0), 0);
    ck_assert_int_eq(disk_work_write(hang_cb, dir, "other", "", 0), EINPROGRESS);
    ck_assert_int_eq(known_nodes_meet(known, &(struct known_node){3, 1, 33}, every, NULL), KNOWN_NODES_IO);
    ck_assert_int_eq(known_nodes_meet(known, &(struct known_node){3, 1, 33}, every, NULL), KNOWN_NODES_IO);
    ck_assert_int_eq(meet(known, 2, 22), KNOWN_NODES_OK);
    ck_assert_int_eq(sem_post(&disk), 0);
    ck_assert(disk_work_drain(60000));
    ck_assert_int_eq(meet(known, 3, 33), KNOWN_NODES_OK);
    known_nodes_free(known);
    ck_assert_int_eq(known_nodes_open(&known, dir, cluster, error), KNOWN_NODES_OK);
    ck_assert_int_eq(meet(known, 3, 34), KNOWN_NODES_OTHER);
    known_nodes_free(known);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("known_nodes");
    TCase *cases = tcase_create("known_nodes");

    tcase_add_checked_fixture(cases, setup, teardown);
    tcase_add_test(cases, a_disk_is_remembered);
    tcase_add_test(cases, a_newer_copy_replaces_an_older_one);
    tcase_add_test(cases, the_file_is_what_the_formats_say);
    tcase_add_test(cases, damage_is_refused);
    tcase_add_test(cases, another_cluster_is_refused);
    tcase_add_test(cases, what_cannot_be_noted_is_not_known);
    tcase_add_test(cases, removed_nodes_make_room);
    tcase_add_test(cases, a_node_is_accepted_only_when_a_disk_that_hung_has_stored_it);
    suite_add_tcase(suite, cases);
    return suite_run(suite);
}
