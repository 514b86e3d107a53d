/* The subscribers of the whole cluster: two nodes, and frames between them that may be lost. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/refusable.h"
#include "cmd/lockstepd/node/subscriber_counts.h"
#include "net/resp.h"
#include "tests/unit/golden.h"
#include "tests/unit/suite.h"

#define MANY 5000u /* more than one loop iteration takes */

/* Node i has the id i + 1. */
static struct subscriber_counts *nodes[2];
static struct resp_buffer inboxes[2]; /* frames, each behind its length */
static bool is_lossy;

static bool is_full;
static unsigned n_refusals;

bool heap_has_capacity(size_t queued, size_t bytes)
{
    (void)bytes;
    n_refusals += is_full && queued > 0;
    return !is_full || queued == 0;
}

static bool send_cb(void *ctx, uint64_t peer, struct iovec frame)
{
    (void)ctx;
    if (!is_lossy) {
        resp_buffer_append(&inboxes[peer - 1], &frame.iov_len, sizeof frame.iov_len);
        resp_buffer_append(&inboxes[peer - 1], frame.iov_base, frame.iov_len);
    }
    return true;
}

/* Until nothing more happens. */
static void exchange(void)
{
    for (bool goes_on = true; goes_on;) {
        goes_on = false;
        for (unsigned i = 0; i < 2; i++) {
            for (size_t at = 0, len; at < inboxes[i].len; at += sizeof len + len) {
                memcpy(&len, inboxes[i].data + at, sizeof len);
                ck_assert(subscriber_counts_receive(nodes[i], 2 - i, inboxes[i].data + at + sizeof len, len));
            }
            resp_buffer_clear(&inboxes[i]);
            goes_on = subscriber_counts_work(nodes[i]) || inboxes[1 - i].len > 0 || goes_on;
        }
    }
}

static void tick(void)
{
    subscriber_counts_tick(nodes[0]);
    subscriber_counts_tick(nodes[1]);
    exchange();
}

static void link_nodes(bool connected)
{
    subscriber_counts_linked(nodes[0], 2, connected);
    subscriber_counts_linked(nodes[1], 1, connected);
    exchange();
}

static struct iovec text(const char *name)
{
    return (struct iovec){(void *)(uintptr_t)name, strlen(name)};
}

static uint64_t count(unsigned node, const char *name)
{
    return subscriber_counts_of(topic_find(subscriber_counts_topics(nodes[node]), 0, text(name)));
}

static void setup(void)
{
    is_lossy = false;
    nodes[0] = subscriber_counts_new(send_cb, NULL);
    nodes[1] = subscriber_counts_new(send_cb, NULL);
    link_nodes(true);
}

static void teardown(void)
{
    for (unsigned i = 0; i < 2; i++) {
        subscriber_counts_linked(nodes[i], 2 - i, false);
        while (subscriber_counts_work(nodes[i])) {
        }
        for (unsigned kind = 0; kind < TOPIC_KINDS; kind++) {
            const struct list *own = &subscriber_counts_topics(nodes[i])->of_kind[kind];
            while (!list_empty(own)) {
                subscriber_counts_remove(nodes[i], kind, topic_name(LIST_OWNER(own->next, struct topic, link)));
            }
        }
        subscriber_counts_free(nodes[i]);
        resp_buffer_fini(&inboxes[i]);
    }
}

START_TEST(both_nodes_have_the_sum)
{
    ck_assert(subscriber_counts_add(nodes[0], 0, text("a")));
    ck_assert(subscriber_counts_add(nodes[0], 0, text("a")));
    ck_assert(subscriber_counts_add(nodes[1], 0, text("a")));
    ck_assert(subscriber_counts_add(nodes[1], 1, text("a"))); /* another kind */
    exchange();
    ck_assert_uint_eq(count(0, "a"), 3);
    ck_assert_uint_eq(count(1, "a"), 3);
    subscriber_counts_remove(nodes[1], 0, text("a"));
    subscriber_counts_remove(nodes[1], 1, text("a"));
    for (unsigned i = 0; i < 2 * SUBSCRIBERS_SILENT_TICKS; i++) {
        tick();
        ck_assert_uint_eq(count(1, "a"), 2);
    }
    ck_assert_uint_eq(subscriber_counts_topics(nodes[0])->topics.n, 1);
}
END_TEST

/* `_i` 1: the link breaks. */
START_TEST(lost_frames_are_made_up_for)
{
    char name[16];
    for (unsigned i = 0; i < MANY; i++) {
        (void)snprintf(name, sizeof name, "c%u", i);
        ck_assert(subscriber_counts_add(nodes[0], 0, text(name)));
    }
    exchange();
    if (_i == 1) {
        link_nodes(false);
        ck_assert_uint_eq(subscriber_counts_topics(nodes[1])->topics.n, 0);
    }
    is_lossy = true;
    subscriber_counts_remove(nodes[0], 0, text("c7"));
    ck_assert(subscriber_counts_add(nodes[0], 0, text("new")));
    exchange();
    is_lossy = false;
    if (_i == 1) {
        link_nodes(true);
    } else {
        tick();
    }
    ck_assert_uint_eq(count(1, "c7"), 0);
    ck_assert_uint_eq(count(1, "new"), 1);
    ck_assert_uint_eq(subscriber_counts_topics(nodes[1])->topics.n, MANY);
}
END_TEST

START_TEST(counts_that_did_not_fit_are_asked_for_again_only_later)
{
    char name[16];
    is_full = true;
    for (unsigned i = 0; i < 10 * MANY; i++) {
        (void)snprintf(name, sizeof name, "c%u", i);
        ck_assert(subscriber_counts_add(nodes[0], 0, text(name)));
    }
    exchange();
    for (unsigned i = 0; i < 20; i++) {
        tick();
    }
    ck_assert_uint_eq(n_refusals, 1);
    ck_assert_uint_eq(count(1, name), 0);
    is_full = false;
    for (unsigned i = 0; i < 20; i++) {
        tick();
    }
    ck_assert_uint_eq(count(1, name), 1);
}
END_TEST

START_TEST(a_silent_node_counts_no_longer_and_holds_up_nobody)
{
    ck_assert(subscriber_counts_add(nodes[0], 0, text("a")));
    uint64_t question = subscriber_counts_ask(nodes[1]);
    ck_assert(!subscriber_counts_is_answered(nodes[1], question));
    exchange();
    ck_assert(subscriber_counts_is_answered(nodes[1], question));
    is_lossy = true;
    ck_assert(!subscriber_counts_is_answered(nodes[1], subscriber_counts_ask(nodes[1])));
    for (unsigned i = 0; i < SUBSCRIBERS_SILENT_TICKS; i++) {
        ck_assert_uint_eq(count(1, "a"), 1);
        tick();
    }
    ck_assert_uint_eq(count(1, "a"), 0);
    ck_assert(subscriber_counts_is_answered(nodes[1], subscriber_counts_ask(nodes[1])));
    is_lossy = false;
    tick();
    ck_assert_uint_eq(count(1, "a"), 1);
}
END_TEST

START_TEST(a_report_has_its_format_and_a_damaged_one_is_refused)
{
    uint8_t golden[64];
    const size_t len = golden_read("census-v1.hex", golden, sizeof golden);
    ck_assert(subscriber_counts_add(nodes[0], 0, text("news")));
    ck_assert(subscriber_counts_add(nodes[0], 0, text("news")));
    ck_assert(subscriber_counts_add(nodes[0], 1, text("n*")));
    exchange();
    subscriber_counts_linked(nodes[0], 2, true);
    ck_assert(!subscriber_counts_work(nodes[0]));
    ck_assert_uint_eq(inboxes[1].len, sizeof len + len);
    ck_assert_mem_eq(inboxes[1].data + sizeof len, golden, len);
    for (size_t n = 1; n <= len; n++) {
        uint8_t *cut = malloc(n);
        memcpy(cut, golden, n);
        ck_assert_int_eq(subscriber_counts_receive(nodes[1], 1, cut, n), n == 16 || n == 32 || n == len);
        for (size_t i = 0; i < n; i++) { /* for the sanitizers */
            cut[i] ^= 0xff;
            (void)subscriber_counts_receive(nodes[1], 1, cut, n);
            cut[i] ^= 0xff;
        }
        free(cut);
    }
}
END_TEST

START_TEST(a_node_knows_whether_it_has_all_topics_of_a_peer)
{
    static char long_name[SUBSCRIBERS_NAME_BYTES_MAX + 1];

    ck_assert(subscriber_counts_add(nodes[0], 0, text("a")));
    ck_assert_uint_eq(subscriber_counts_reported(nodes[0]), 0);
    exchange();
    ck_assert(subscriber_counts_has_report(nodes[1], 1, subscriber_counts_reported(nodes[0])));
    const struct list *interest = topic_find(subscriber_counts_topics(nodes[1]), 0, text("a"))->interests.next;
    ck_assert_uint_eq(subscriber_counts_peer_of(nodes[1], LIST_OWNER(interest, struct interest, topic_link)), 1);

    is_lossy = true;
    ck_assert(subscriber_counts_add(nodes[0], 0, text("b")));
    exchange();
    is_lossy = false;
    ck_assert(!subscriber_counts_has_report(nodes[1], 1, subscriber_counts_reported(nodes[0])));
    const uint64_t losses = subscriber_counts_losses(nodes[1]);
    tick();
    ck_assert_uint_gt(subscriber_counts_losses(nodes[1]), losses);
    ck_assert(subscriber_counts_has_report(nodes[1], 1, subscriber_counts_reported(nodes[0])));

    ck_assert(subscriber_counts_add(nodes[0], 0, (struct iovec){long_name, sizeof long_name}));
    exchange();
    ck_assert(!subscriber_counts_has_report(nodes[1], 1, subscriber_counts_reported(nodes[0])));
    subscriber_counts_remove(nodes[0], 0, (struct iovec){long_name, sizeof long_name});
    exchange();
    ck_assert(subscriber_counts_has_report(nodes[1], 1, subscriber_counts_reported(nodes[0])));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("census");
    TCase *tests = tcase_create("census");
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_test(tests, both_nodes_have_the_sum);
    tcase_add_loop_test(tests, lost_frames_are_made_up_for, 0, 2);
    tcase_add_test(tests, counts_that_did_not_fit_are_asked_for_again_only_later);
    tcase_add_test(tests, a_silent_node_counts_no_longer_and_holds_up_nobody);
    tcase_add_test(tests, a_report_has_its_format_and_a_damaged_one_is_refused);
    tcase_add_test(tests, a_node_knows_whether_it_has_all_topics_of_a_peer);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
