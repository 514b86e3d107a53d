/* Whom a node polls for health reports, how often, and which reports it believes. The directory is faked: 64 shards of
 * three nodes, of which node 1 leads. */
#include <check.h>

#include "cmd/lockstepd/console/health_poll.h"
#include "cmd/lockstepd/node/shards/idle_links.h"
#include "cmd/lockstepd/node/shards/places.h"
#include "tests/unit/suite.h"

static uv_loop_t loop;
static struct health_poll *polling;
static struct shards_module *module;
static struct shard listed[STORE_SHARDS_MAX];
static uint64_t since, link_bytes;
static struct sent {
    struct shard_peer to;
    uint8_t bytes[64];
    size_t len;
} sent[4 * HEALTH_POLL_VIEWS_PER_S]; /* two polls per shard, and their answers */
static unsigned n_sent, n_reports, n_views;
static bool informs_followers;

bool idle_links_informs_followers(const struct shards *shards)
{
    (void)shards;
    return informs_followers;
}

void shards_attach(struct shards *shards, struct shards_module *attached)
{
    (void)shards;
    module = attached;
}

bool shards_are_on(const struct shards *shards)
{
    (void)shards;
    return true;
}

unsigned shards_own(const struct shards *shards)
{
    (void)shards;
    return 0;
}

const struct shard *shards_get(const struct shards *shards, unsigned number)
{
    (void)shards;
    return &listed[number];
}

uint64_t shards_since(const struct shards *shards, unsigned number)
{
    (void)shards;
    return since + number;
}

struct shards *shards_next(const struct shards *shards)
{
    (void)shards;
    return NULL;
}

struct group *shards_group(const struct shards *shards)
{
    (void)shards;
    return NULL;
}

const char *group_name(const struct group *group)
{
    (void)group;
    return "";
}

unsigned shards_owner(const struct shards *shards, unsigned slot, uint64_t *epoch)
{
    (void)shards;
    if (epoch != NULL) {
        *epoch = 1;
    }
    return slot % STORE_SHARDS_MAX;
}

const struct place *shards_place(const struct shards *shards, struct shard_peer peer)
{
    (void)shards, (void)peer;
    return NULL;
}

uint64_t shards_link_bytes(const struct shards *shards, struct shard_peer to)
{
    (void)shards;
    (void)to;
    return link_bytes;
}

bool shards_send(struct shards *shards, struct shard_peer to, const struct iovec *pieces, unsigned n)
{
    (void)shards;
    ck_assert_uint_lt(n_sent, sizeof sent / sizeof sent[0]);
    struct sent *frame = &sent[n_sent++];
    *frame = (struct sent){.to = to};
    for (unsigned i = 0; i < n; i++) {
        ck_assert_uint_le(frame->len + pieces[i].iov_len, sizeof frame->bytes);
        memcpy(frame->bytes + frame->len, pieces[i].iov_base, pieces[i].iov_len);
        frame->len += pieces[i].iov_len;
    }
    return true;
}

static void report_cb(void *ctx, struct resp_buffer *out, bool with_view)
{
    static const struct warnings none = {.is_checked = true};

    (void)ctx;
    n_reports++;
    n_views += with_view;
    health_report_write(out, &none, (struct state_levels){0}, 0, 0, 0);
}

static void setup(void)
{
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        listed[i] = (struct shard){.number = i, .leader = 1, .is_led = true, .n_members = 3};
        for (unsigned k = 0; k < 3; k++) {
            listed[i].members[k] = (struct shard_member){.id = k + 1, .is_linked = true};
        }
    }
    since = 1;
    link_bytes = 0;
    informs_followers = false;
    polling = health_poll_attach((struct shards *)(void *)listed, &loop, report_cb, NULL);
}

static void teardown(void)
{
    module->free(module->ctx);
}

static void receive(const struct sent *frame)
{
    ck_assert(module->frame(module->ctx, frame->to, frame->bytes, frame->len));
}

/* Frames to the nodes with this id come back, so the module answers its own polls. The counters are those of the last
 * second. */
static void run(unsigned seconds, uint64_t answering_id)
{
    for (; seconds > 0; seconds--) {
        loop.time += 1000;
        n_sent = n_reports = n_views = 0;
        health_poll_tick(polling);
        for (unsigned i = 0; i < n_sent; i++) {
            if (sent[i].to.id == answering_id) {
                receive(&sent[i]);
            }
        }
    }
}

static unsigned count_reported(void)
{
    struct state_shard shard;
    unsigned n = 0;

    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        n += health_poll_get(polling, i, &shard) && shard.report != NULL;
    }
    return n;
}

#define ROUND_S (STORE_SHARDS_MAX / HEALTH_POLL_SHARDS_PER_S)

START_TEST(a_follower_polls_only_when_a_relayed_report_is_overdue)
{
    struct sent relayed = {.len = 0};

    informs_followers = true;
    run(1, 1);
    for (unsigned i = 0; i < n_sent; i++) {
        relayed = sent[i].to.shard == 0 ? sent[i] : relayed;
    }
    ck_assert_uint_gt(relayed.len, 0);
    informs_followers = false;
    for (relayed.bytes[3] = 1; relayed.bytes[3] < STORE_SHARDS_MAX; relayed.bytes[3]++) { /* the shard */
        receive(&relayed);
    }
    for (unsigned i = 0; i <= ROUND_S; i++) {
        run(1, 1);
        ck_assert_uint_eq(n_sent, 0);
        ck_assert_uint_eq(count_reported(), STORE_SHARDS_MAX - 1);
    }
    run(1, 1);
    ck_assert_uint_eq(n_sent, 2 * HEALTH_POLL_SHARDS_PER_S);
}
END_TEST

START_TEST(traffic_is_bounded_and_all_shards_stay_checked)
{
    run(ROUND_S, 1);
    for (unsigned i = 0; i < 2 * ROUND_S; i++) {
        ck_assert_uint_eq(count_reported(), STORE_SHARDS_MAX - 1);
        run(1, 1);
        ck_assert_uint_eq(n_sent, 2 * HEALTH_POLL_SHARDS_PER_S);
        ck_assert_uint_eq(n_reports, 1);
    }
    health_poll_want_views(polling);
    run(1, 1);
    ck_assert_uint_eq(n_views, 1);
    run(30, 1);
    ck_assert_uint_eq(n_views, 0);
    link_bytes = 1u << 20;
    run(1, 1);
    ck_assert_uint_eq(n_sent, 0);
}
END_TEST

START_TEST(the_only_node_that_answers_is_found_and_kept)
{
    run(2 * ROUND_S, 3);
    for (unsigned i = 0; i < 2 * ROUND_S; i++) {
        run(1, 3);
        ck_assert_uint_eq(count_reported(), STORE_SHARDS_MAX - 1);
        ck_assert_uint_eq(n_sent, 3 * HEALTH_POLL_SHARDS_PER_S);
    }
}
END_TEST

START_TEST(old_reports_do_not_count)
{
    run(ROUND_S, 1);
    run(1, 0);
    const struct sent delayed = sent[0];
    run(ROUND_S + 5, 0);
    receive(&delayed);
    receive(&sent[n_sent - 1]);
    ck_assert_uint_eq(count_reported(), 0);
    run(ROUND_S, 1);
    since++; /* other shards have taken the numbers */
    ck_assert_uint_eq(count_reported(), 0);
    run(1, 0);
    ck_assert_uint_eq(count_reported(), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("health_poll");
    TCase *tcase = tcase_create("health_poll");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, traffic_is_bounded_and_all_shards_stay_checked);
    tcase_add_test(tcase, the_only_node_that_answers_is_found_and_kept);
    tcase_add_test(tcase, a_follower_polls_only_when_a_relayed_report_is_overdue);
    tcase_add_test(tcase, old_reports_do_not_count);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
