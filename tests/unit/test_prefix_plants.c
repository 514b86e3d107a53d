/* Groups that give prefixes to each other while clients read and write, and while whoever gives or opens a prefix may
 * stop at any step. A client sends each command to any group, as if its node knew nothing of prefixes. Whatever a group
 * executes must be as if there was a single group. The same runs must find bugs that are planted (store/plant.h). */
#include "base/levels.h"
#include "store/plant.h"
#include "store/prefixes.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

#define GROUPS 3u
#define NODES 2u /* that have a copy of each group; any of them may lead it */
#define ENTRIES_MAX 4096u
#define STEPS 3000u
#define FREEZE_MS 50u

int store_plant;

static const char *const names[GROUPS] = {"x", "y", "z"};
static const char *const prefixes[] = {"a", "ab", "abc", "b", "bc"}; /* nested */
static const char *const keys[] = {"a1", "ab1", "abc1", "abcd", "b1", "bc1", "c"};
#define N_PREFIXES (sizeof prefixes / sizeof prefixes[0])
#define N_KEYS (sizeof keys / sizeof keys[0])

struct group {
    struct {
        void *data;
        size_t len;
    } log[ENTRIES_MAX]; /* committed */
    unsigned n_entries;
    struct store *copies[NODES];
    unsigned applied[NODES];
    unsigned leader; /* its copy is always up to date */
};

/* Somebody who gives a prefix away: first the freeze, then the rest. */
struct giver {
    bool active;
    unsigned group, prefix, to;
    int64_t revision;
};

struct world {
    struct group groups[GROUPS];
    struct giver giver;
    unsigned values[N_KEYS]; /* what a single group would hold; 0: no key */
    unsigned random, n_values;
    uint64_t time_ms;
    unsigned n_given;
    const char *violation; /* NULL: none */
};

static unsigned random_below(struct world *w, unsigned n)
{
    w->random = w->random * 1664525u + 1013904223u;
    return (w->random >> 8) % n;
}

static struct iovec text(const char *string)
{
    return (struct iovec){(void *)(uintptr_t)string, strlen(string)};
}

/* --- Groups ------------------------------------------------------------------------------------------------------- */

/* What became of the only command of an entry. */
struct outcome {
    struct probe probe; /* the reply; without a store */
    bool executed;
};

static struct store_reply *begin_cb(void *ctx, unsigned i)
{
    struct outcome *outcome = ctx;
    (void)i;
    outcome->executed = true;
    return &outcome->probe.base;
}

static void not_here_cb(void *ctx, unsigned i, const struct store_prefix *row)
{
    (void)ctx, (void)i, (void)row;
}

static void catch_up(struct group *group, unsigned node, unsigned index, struct outcome *outcome)
{
    const struct store_apply_hooks hooks = {.ctx = outcome, .begin = begin_cb, .not_here = not_here_cb};
    while (group->applied[node] < index) {
        const unsigned i = group->applied[node]++;
        store_apply(group->copies[node], group->log[i].data, group->log[i].len,
                    outcome != NULL && i + 1 == index ? &hooks : NULL);
    }
}

/* One command becomes a committed entry, and the leader applies it. The reply is in outcome->probe.text. */
static void execute(struct world *w, struct group *group, const struct iovec *argv, unsigned argc,
                    struct outcome *outcome)
{
    struct store_batch batch;
    ck_assert_uint_lt(group->n_entries, ENTRIES_MAX);
    store_batch_init(&batch, PROBE_BATCH_BYTES_MAX);
    ck_assert_int_eq(store_batch_add(&batch, argv, argc), STORE_OK);
    ck_assert_int_eq(store_batch_seal(&batch, w->time_ms, STORE_LEVEL_MAX, &group->log[group->n_entries].data,
                                      &group->log[group->n_entries].len),
                     STORE_OK);
    store_batch_fini(&batch);
    group->n_entries++;
    *outcome = (struct outcome){.probe = {.base = {.ops = &probe_ops}}};
    catch_up(group, group->leader, group->n_entries, outcome);
}

/* Returns the integer of the reply, -1 for an error. */
static int64_t change(struct world *w, struct group *group, const struct iovec *argv, unsigned argc)
{
    struct outcome outcome;
    execute(w, group, argv, argc, &outcome);
    const int64_t value = outcome.probe.text[0] == ':'   ? strtoll(outcome.probe.text + 1, NULL, 10)
                          : outcome.probe.text[0] == '-' ? -1
                                                         : 0;
    free(outcome.probe.text);
    return value;
}

static void world_init(struct world *w, unsigned seed)
{
    *w = (struct world){.random = seed, .time_ms = PROBE_START_MS};
    for (unsigned g = 0; g < GROUPS; g++) {
        for (unsigned node = 0; node < NODES; node++) {
            w->groups[g].copies[node] = store_new(&(struct store_config){.hash_seed = 1});
        }
        const struct iovec first[] = {text(STORE_PREFIX_COMMAND), text("first"), text(""), text("x")};
        ck_assert(g == 0 || change(w, &w->groups[g], first, 4) == 0);
    }
}

static void world_fini(struct world *w)
{
    for (unsigned g = 0; g < GROUPS; g++) {
        for (unsigned i = 0; i < w->groups[g].n_entries; i++) {
            free(w->groups[g].log[i].data);
        }
        for (unsigned node = 0; node < NODES; node++) {
            store_free(w->groups[g].copies[node]);
        }
    }
}

/* --- Clients ------------------------------------------------------------------------------------------------------ */

static void write_somewhere(struct world *w)
{
    struct group *group = &w->groups[random_below(w, GROUPS)];
    const unsigned key = random_below(w, N_KEYS);
    const bool deletes = random_below(w, 2) == 0;
    struct outcome outcome;
    char value[16];
    (void)snprintf(value, sizeof value, "%u", ++w->n_values);
    const struct iovec argv[] = {text(deletes ? "DEL" : "SET"), text(keys[key]), text(value)};
    execute(w, group, argv, deletes ? 2 : 3, &outcome);
    if (outcome.executed) {
        w->values[key] = deletes ? 0 : w->n_values;
    }
    free(outcome.probe.text);
}

/* As a leader does under a lease. */
static void read_somewhere(struct world *w)
{
    const struct group *group = &w->groups[random_below(w, GROUPS)];
    struct store *store = group->copies[group->leader];
    const unsigned key = random_below(w, N_KEYS);
    const struct iovec argv[] = {text("GET"), text(keys[key])};
    const struct store_request request = {.command = store_command_find("get", 3), .argv = argv, .argc = 2};
    struct probe probe = {.base = {.ops = &probe_ops}};
    struct store_prefix row;
    struct iovec at;
    if (!store_is_here(store, &request, &row, &at)) {
        return;
    }
    store_read(store, request.command, argv, 2, &probe.base);
    const unsigned value = probe.text[0] == '$' ? (unsigned)strtoul(probe.text + 1, NULL, 10) : 0;
    if (value != w->values[key]) {
        w->violation = "a read is stale";
    }
    free(probe.text);
}

/* --- Prefixes ----------------------------------------------------------------------------------------------------- */

static void begin_to_give(struct world *w)
{
    char until[24];
    struct giver *g = &w->giver;
    *g = (struct giver){.group = random_below(w, GROUPS), .prefix = random_below(w, N_PREFIXES)};
    g->to = (g->group + 1 + random_below(w, GROUPS - 1)) % GROUPS;
    (void)snprintf(until, sizeof until, "%llu", (unsigned long long)w->time_ms + FREEZE_MS);
    const struct iovec argv[] = {text(STORE_PREFIX_COMMAND), text("freeze"), text(prefixes[g->prefix]), text(until)};
    g->revision = change(w, &w->groups[g->group], argv, 4);
    g->active = g->revision > 0;
}

/* The giver may also have stopped: then the freeze ends by itself. */
static void go_on_giving(struct world *w)
{
    char revision[24];
    const struct giver *g = &w->giver;
    (void)snprintf(revision, sizeof revision, "%lld", (long long)g->revision);
    const struct iovec argv[] = {text(STORE_PREFIX_COMMAND), text("give"), text(prefixes[g->prefix]), text(revision),
                                 text(names[g->to])};
    const struct iovec back[] = {argv[0], text("reopen"), argv[2], argv[3]};
    if (random_below(w, 4) > 0) {
        const bool given = change(w, &w->groups[g->group], argv, 5) == 0;
        w->n_given += given;
        if (!given && random_below(w, 2) == 0) {
            (void)change(w, &w->groups[g->group], back, 4);
        }
    }
    w->giver.active = false;
}

/* The leader of a group looks at its node's copy of another one, which may be old. */
static void open_something(struct world *w)
{
    char numbers[2][STORE_PREFIX_NUMBER_BYTES];
    static struct iovec argv[STORE_PREFIX_OPENING_MAX];
    const unsigned to = random_below(w, GROUPS), from = (to + 1 + random_below(w, GROUPS - 1)) % GROUPS;
    const unsigned node = w->groups[to].leader;
    const struct store_prefix_opening opening = {.giver = w->groups[from].copies[node],
                                                 .receiver = w->groups[to].copies[node],
                                                 .giver_name = text(names[from]),
                                                 .receiver_name = text(names[to])};
    const unsigned argc = store_prefix_open_next(&opening, argv, numbers);
    if (argc > 0) {
        (void)change(w, &w->groups[to], argv, argc);
    }
}

static void move_something(struct world *w)
{
    struct group *group = &w->groups[random_below(w, GROUPS)];
    const unsigned node = random_below(w, NODES);
    if (random_below(w, 4) == 0) { /* another node leads, when it has applied everything */
        catch_up(group, node, group->n_entries, NULL);
        group->leader = node;
    } else {
        catch_up(group, node, group->applied[node] + random_below(w, group->n_entries - group->applied[node] + 1),
                 NULL);
    }
}

static void step(struct world *w)
{
    w->time_ms += random_below(w, 5);
    switch (random_below(w, 16)) {
    case 0:
        if (w->giver.active) {
            go_on_giving(w);
        } else {
            begin_to_give(w);
        }
        break;
    case 1:
        open_something(w);
        break;
    case 2:
    case 3:
        move_something(w);
        break;
    default:
        if (random_below(w, 2) == 0) {
            write_somewhere(w);
        } else {
            read_somewhere(w);
        }
    }
}

/* What is wrong in a random run; NULL: nothing. */
static const char *run(unsigned seed, unsigned *n_given)
{
    static struct world w;
    world_init(&w, seed);
    for (unsigned i = 0; i < STEPS && w.violation == NULL; i++) {
        step(&w);
    }
    *n_given += w.n_given;
    world_fini(&w);
    return w.violation;
}

/* --- Tests -------------------------------------------------------------------------------------------------------- */

START_TEST(several_groups_are_like_one)
{
    unsigned n_given = 0;
    store_plant = STORE_PLANT_NONE;
    for (unsigned seed = 1; seed <= 50; seed++) {
        const char *violation = run(seed, &n_given);
        ck_assert_msg(violation == NULL, "seed %u: %s", seed, violation);
    }
    ck_assert_uint_gt(n_given, 50);
}
END_TEST

START_TEST(a_planted_bug_is_found)
{
    static const int plants[] = {STORE_PLANT_GIVE_UNSCANNED, STORE_PLANT_PREFIX_UNCHECKED_READS};
    unsigned n_given = 0, seed = 1;
    store_plant = plants[_i];
    while (seed <= 10 && run(seed, &n_given) == NULL) {
        seed++;
    }
    ck_assert_uint_le(seed, 10);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("prefix_plants");
    TCase *tests = tcase_create("prefixes");
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, several_groups_are_like_one);
    tcase_add_loop_test(tests, a_planted_bug_is_found, 0, 2);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
