/* Whether a group that was added may be replaced, while time passes between any two questions to the replica. */
#include <string.h>

#include "cmd/lockstepd/node/groups/additions.h"
#include "cmd/lockstepd/node/groups/lost/successors.h"
#include "cmd/lockstepd/node/groups/routing.h"
#include "store/prefixes.h"
#include "store/settings.h"
#include "tests/unit/fake_damage.h"
#include "tests/unit/suite.h"

#define TIMEOUT_US 300000u
#define QUESTIONS_MAX 8u

/* Node 1 leads the only group that it has. The group `orders` began on node 2, and has a prefix. */
static struct {
    uint64_t silence_us; /* of node 2 */
    bool third_is_silent;
    unsigned replacements;
} f;

static struct iovec text(const char *words)
{
    return (struct iovec){(void *)(uintptr_t)words, strlen(words)};
}

void replica_info(struct replica *replica, struct replica_info *info)
{
    (void)replica;
    f.silence_us++;
    *info = (struct replica_info){.id = 1, .n_servers = 3, .servers = {{.id = 1}, {.id = 2}, {.id = 3}}};
    info->peers[1].ack_age_us = f.silence_us;
    info->peers[2].ack_age_us = f.third_is_silent ? f.silence_us : 0;
}

uint32_t replica_election_timeout_ms(const struct replica *replica)
{
    (void)replica;
    return TIMEOUT_US / 1000;
}

bool store_setting_at(const struct store *store, unsigned i, struct store_setting *setting)
{
    (void)store;
    *setting =
        (struct store_setting){.name = text("group-orders"), .value = text("00000000000000000000000000000001 us 2")};
    return i == 0;
}

bool store_setting_find(const struct store *store, const char *name, struct store_setting *setting)
{
    return store_setting_at(store, 0, setting) && strcmp(name, setting->name.iov_base) == 0;
}

bool group_is_current(struct group *group)
{
    (void)group;
    return true;
}
void routing_each(struct node *node, void (*each)(void *ctx, const struct routing_row *row), void *ctx)
{
    (void)node, (void)each, (void)ctx;
}
bool store_prefix_at(const struct store *store, unsigned i, struct store_prefix *row)
{
    (void)store;
    *row = (struct store_prefix){.state = STORE_PREFIX_AWAY, .group = text("orders")};
    return i == 0;
}

bool successor_is_recorded(struct group *group, const uint8_t uuid[16])
{
    (void)group, (void)uuid;
    return false;
}

bool successor_is_tombstone(struct group *group, const uint8_t uuid[16])
{
    (void)group, (void)uuid;
    return false;
}

bool successor_record(struct node *node, struct group *group, enum successor_stage step, const char *uuid,
                      const char *value)
{
    (void)node, (void)group, (void)uuid, (void)value;
    f.replacements += step == SUCCESSOR_CLOSE;
    return true;
}

bool successor_is_followed(struct group *group, const uint8_t uuid[16])
{
    (void)group, (void)uuid;
    return true;
}

void successor_follow(struct group *group, uint8_t uuid[16], char home[CONFIG_REGION_MAX + 1], uint64_t *source)
{
    (void)group, (void)uuid, (void)home, (void)source;
}

/* The node has one group, whose parts only the functions above see. */
#define FAKE(declaration, result)                                                                                      \
    declaration                                                                                                        \
    {                                                                                                                  \
        return result;                                                                                                 \
    }
#pragma GCC diagnostic ignored "-Wunused-parameter"
FAKE(unsigned node_groups(const struct node *node), 1)
FAKE(struct group *node_group(struct node *node, unsigned i), NULL)
FAKE(struct group *node_first_group(struct node *node), NULL)
FAKE(struct config *node_config(struct node *node), NULL)
FAKE(const char *group_name(const struct group *group), "eu")
FAKE(const uint8_t *group_uuid(const struct group *group), NULL)
FAKE(bool group_is_retired(const struct group *group), false)
FAKE(struct env *group_env(struct group *group), NULL)
FAKE(struct store *group_store(struct group *group), NULL)
FAKE(struct replica *group_replica(struct group *group), NULL)
FAKE(struct executor *group_executor(struct group *group), NULL)
FAKE(uint64_t replica_leader(const struct replica *replica), 1)
FAKE(uint64_t replica_fresh_us(struct replica *replica), 0)
FAKE(bool replica_is_loading(const struct replica *replica), false)
FAKE(bool executor_command(struct executor *executor, const struct iovec *argv, unsigned argc,
                           enum executor_if_moved if_moved),
     false)

/* Node 2 counts as lost from the `question`th question on. Returns the node that stands in the way, or 0. */
static uint64_t add_again(unsigned question, uint64_t given_up, enum addition_status expected)
{
    const struct addition a = {.name = "orders", .uuid = {2}, .home = "eu", .source = 1, .given_up = given_up};
    uint64_t obstacle = 0;

    f.silence_us = 2 * TIMEOUT_US + 1 - question;
    f.replacements = 0;
    const enum addition_status status = addition_record(NULL, &a, &obstacle);
    ck_assert(status == expected || (question > 1 && status == ADDITION_OK));
    return obstacle;
}

START_TEST(a_group_with_keys_stays_whenever_its_node_falls_silent)
{
    f.third_is_silent = false;
    ck_assert_uint_eq(add_again(1, 0, ADDITION_KEPT), 2);
    (void)add_again((unsigned)_i, 0, ADDITION_KEPT);
    ck_assert_uint_eq(f.replacements, 0);
}
END_TEST

START_TEST(a_group_that_may_run_elsewhere_stays_whenever_its_node_falls_silent)
{
    f.third_is_silent = true;
    ck_assert_uint_eq(add_again(1, 2, ADDITION_MAY_RUN), 3);
    (void)add_again((unsigned)_i, 2, ADDITION_MAY_RUN);
    ck_assert_uint_eq(f.replacements, 0);
}
END_TEST

START_TEST(a_group_is_replaced_once_its_node_is_lost_and_given_up)
{
    f.third_is_silent = false;
    (void)add_again(QUESTIONS_MAX, 2, ADDITION_OK);
    ck_assert_uint_eq(f.replacements, 0);
    (void)add_again(1, 2, ADDITION_OK);
    ck_assert_uint_eq(f.replacements, 1);
}
END_TEST

START_TEST(a_recorded_group_takes_its_room_before_the_node_has_it)
{
    ck_assert(!addition_is_new(NULL, "orders"));
    ck_assert(addition_is_new(NULL, "stock"));
    ck_assert_uint_eq(additions_count_groups(NULL), 2);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("additions");
    TCase *tcase = tcase_create("replacing");
    tcase_add_loop_test(tcase, a_group_with_keys_stays_whenever_its_node_falls_silent, 1, QUESTIONS_MAX);
    tcase_add_loop_test(tcase, a_group_that_may_run_elsewhere_stays_whenever_its_node_falls_silent, 1, QUESTIONS_MAX);
    tcase_add_test(tcase, a_group_is_replaced_once_its_node_is_lost_and_given_up);
    tcase_add_test(tcase, a_recorded_group_takes_its_room_before_the_node_has_it);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
