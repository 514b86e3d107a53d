#include "tests/sim/sim_knobs.h"

#include <assert.h>
#include <stdio.h>

#include "consensus/members/feature_level.h"
#include "tests/sim/sim_random.h"

struct sim_knobs sim_knobs;

static uint64_t applying_index;

const struct store_budgets *store_budgets(void)
{
    static struct store_budgets raised;

    if (sim_knobs.raised_tick_keys <= sim_knobs.store.tick_keys || applying_index <= sim_knobs.raised_after) {
        return &sim_knobs.store;
    }
    raised = sim_knobs.store;
    raised.tick_keys = sim_knobs.raised_tick_keys;
    return &raised;
}

void sim_knobs_raise_ticks(uint64_t index, unsigned tick_keys)
{
    assert(sim_knobs.raised_tick_keys == 0);
    sim_knobs.raised_after = index;
    sim_knobs.raised_tick_keys = tick_keys;
}

void sim_knobs_set_index(uint64_t index)
{
    applying_index = index;
}

const struct work_limits *work_limits(void)
{
    return &sim_knobs.server;
}

struct sim_knobs sim_knobs_default(void)
{
    return (struct sim_knobs){.store = STORE_BUDGETS_DEFAULT, .server = WORK_LIMITS_DEFAULT};
}

/* Half of the draws keep `usual`, a quarter give `low`, and the others up to `high`. */
static unsigned vary(struct sim_random *random, size_t usual, unsigned low, unsigned high)
{
    const uint64_t draw = sim_random_below(random, 4);

    return (unsigned)(draw < 2 ? usual : draw == 2 ? low : sim_random_range(random, low, high));
}

static void draw_budgets(struct sim_random *random, struct store_budgets *b)
{
    if (sim_random_chance(random, 750000)) { /* together, because one large budget clears any backlog */
        b->entry_keys = vary(random, 1, 0, 3);
        b->record_keys = vary(random, 0, 1, 2);
        b->tick_keys = vary(random, 2, 1, 6);
    }
    b->step_fields = vary(random, b->step_fields, 1, 4);
    b->step_legs = vary(random, b->step_legs, 1, 4);
    b->backlog_steps = vary(random, b->backlog_steps, 1, 4);
    b->frame_bytes = vary(random, b->frame_bytes, 1, 400);
}

static void draw_limits(struct sim_random *random, struct work_limits *l)
{
    l->entries_in_flight = vary(random, l->entries_in_flight, 1, 16);
    l->round_trips = vary(random, l->round_trips, 1, 6);
    l->victims = vary(random, l->victims, 1, 8);
    l->forward_bytes = vary(random, l->forward_bytes, 1, 2000);
    l->move_bytes = vary(random, l->move_bytes, 2048, 16384);
}

struct sim_knobs sim_knobs_draw(uint64_t seed)
{
    struct sim_knobs knobs = sim_knobs_default();
    struct sim_random random;

    sim_random_init(&random, seed);
    random = sim_random_fork(&random, 580);
    if (sim_random_chance(&random, 900000)) {
        draw_budgets(&random, &knobs.store);
        draw_limits(&random, &knobs.server);
        knobs.batch_bytes = sim_random_chance(&random, 500000) ? vary(&random, 0, 256, 4096) : 0;
    }
    knobs.level = sim_random_chance(&random, 200000) ? feature_level_max - 1 : 0;
    knobs.server.slow_commit_us = sim_random_chance(&random, 700000) ? 1 : knobs.server.slow_commit_us;
    knobs.compresses = sim_random_chance(&random, 500000);
    knobs.server.window_us = vary(&random, knobs.server.window_us, 1, 20);
    knobs.server.shared_window_us = vary(&random, knobs.server.shared_window_us, 1, 20);
    knobs.server.one_shot_bytes =
        sim_random_chance(&random, 200000) ? vary(&random, 1, 1, 200) : knobs.server.one_shot_bytes;
    knobs.server.first_key_coordinates = sim_random_chance(&random, 500000);
    return knobs;
}

/* A store that keeps to its limits must be able to spill every value, so it gets large segments and enough of them. */
struct sim_tiering sim_knobs_draw_tiering(uint64_t seed, bool is_certain)
{
    struct sim_random random;

    sim_random_init(&random, seed);
    random = sim_random_fork(&random, 581);
    if (!sim_random_chance(&random, 300000) && !is_certain) {
        return (struct sim_tiering){0};
    }
    struct sim_tiering t = {.starts_ppm = sim_random_chance(&random, 250000) ? 1000000 : 600000};
    t.spills_all = sim_random_chance(&random, 750000);
    t.most.buffer_bytes = vary(&random, 2u << 20, 1, 20000);
    if (t.spills_all) {
        t.segment_bytes = STORE_TIER_BLOCK << sim_random_below(&random, 6);
        t.n_segments = vary(&random, 1024, 8, 64);
        t.most.keep_bytes = sim_random_chance(&random, 500000) ? 1 : 1u << 20; /* with room, each read promotes */
    } else {
        t.segment_bytes = STORE_TIER_SEGMENT_BYTES;
        t.n_segments = 64;
        t.most.keep_bytes = sim_random_range(&random, 1, 8000);
        t.most.wait_bytes = t.most.keep_bytes + sim_random_range(&random, 1, 30000);
        t.most.stop_bytes = t.most.wait_bytes + sim_random_range(&random, 1, 100000);
    }
    return t;
}

void sim_knobs_print(const struct sim_knobs *knobs)
{
    const struct store_budgets *b = &knobs->store;
    const struct work_limits *l = &knobs->server;

    printf("  knobs: entry_keys %u, record_keys %u, tick_keys %u, step_fields %u, step_legs %u, backlog_steps %u, ",
           b->entry_keys, b->record_keys, b->tick_keys, b->step_fields, b->step_legs, b->backlog_steps);
    printf("frame_bytes %u, entries_in_flight %u, round_trips %u, victims %u, forward_bytes %zu, move_bytes %zu, ",
           b->frame_bytes, l->entries_in_flight, l->round_trips, l->victims, l->forward_bytes, l->move_bytes);
    printf("one_shot_bytes %zu, window_us %u, shared_window_us %u, ", l->one_shot_bytes, l->window_us,
           l->shared_window_us);
    printf("first_key_coordinates %d, ", l->first_key_coordinates);
    printf("slow_commit_us %u, batch_bytes %u, level %u, compresses %d\n", l->slow_commit_us, knobs->batch_bytes,
           knobs->level, knobs->compresses);
}
