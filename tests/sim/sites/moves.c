#include "tests/sim/sites/moves.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "store/arg.h"
#include "store/merge_slots.h"
#include "tests/sim/sim_command.h"

#define BATCH_BYTES 2048u

static const struct store_move *move_of(const struct site_move *m)
{
    return store_move(m->source->dataset.store);
}

static bool execute(struct site *site, const struct iovec *argv, unsigned argc)
{
    struct store_record *record = store_record_new(&(struct store_request){
        .command = store_command_find(argv[0].iov_base, argv[0].iov_len), .argv = argv, .argc = argc});
    bool is_ok;

    assert(record != NULL);
    dataset_append(site_dataset(site), &record, 1, &is_ok);
    free(record);
    return is_ok;
}

/* The words of `line`, and then any bytes. */
static bool execute_with(struct site *site, const char *line, struct iovec bytes)
{
    struct iovec argv[SIM_ARGS_MAX];
    const unsigned argc = sim_command_words(argv, line);

    argv[argc] = bytes;
    return execute(site, argv, argc + 1);
}

static void require(struct moves *moves, bool holds, const char *what)
{
    if (!holds) {
        sim_world_violation(moves->world, "moves", "expected: %s", what);
    }
}

struct site *moves_owner(struct moves *moves, unsigned region, char tag)
{
    for (unsigned shard = 0; shard < 2; shard++) {
        struct site *site = &moves->shards[shard].at[region];
        if (store_slot_state(site->dataset.store, key_slot(&tag, 1)) == STORE_SLOT_OPEN) {
            return site;
        }
    }
    return NULL;
}

void moves_begin(struct moves *moves, unsigned region, char tag)
{
    struct site_move *m = &moves->of[region];
    const unsigned source = moves_owner(moves, region, tag) == &moves->shards[1].at[region], slot = key_slot(&tag, 1);

    *m = (struct site_move){.source = &moves->shards[source].at[region],
                            .target = &moves->shards[1 - source].at[region]};
    (void)site_ask(m->source, "lockstep.slots begin %u %u", 1 - source, slot);
    site_expect(m->target, "+OK", "lockstep.slots expect %u %" PRIu64 " %u 0 0", source, move_of(m)->epoch, slot);
    m->migration = store_migration_begin(m->source->dataset.store);
    assert(m->migration != NULL);
}

bool moves_send(struct moves *moves, unsigned region)
{
    struct site_move *m = &moves->of[region];
    struct store_migration_progress progress;
    char line[128];

    store_migration_step(m->migration, BATCH_BYTES);
    if (store_migration_batch(m->migration).iov_len > 0) {
        (void)snprintf(line, sizeof line, "lockstep.arrive %u %" PRIu64 " %" PRIu64, move_of(m)->source,
                       move_of(m)->epoch, ++m->batches);
        require(moves, execute_with(m->target, line, store_migration_batch(m->migration)), "a batch arrives");
        store_migration_clear(m->migration);
    }
    store_migration_progress(m->migration, &progress);
    return !progress.is_broken && (!progress.has_walked || progress.backlog_bytes > 0);
}

bool moves_ready(struct moves *moves, unsigned region)
{
    struct site_move *m = &moves->of[region];
    const struct store_move *move = move_of(m);
    char line[128];

    site_expect(m->source, "+OK", "lockstep.slots freeze %" PRIu64 " %" PRIu64, move->epoch, 2 * SITES_START_MS);
    while (moves_send(moves, region)) {
    }
    (void)snprintf(line, sizeof line, "lockstep.slots ready %u %" PRIu64 " %" PRIu64 " %" PRIu64, move->source,
                   move->epoch, m->batches, move->checksum);
    return execute_with(m->target, line, store_merge_state(m->source->dataset.store));
}

static void drop_leftovers(struct moves *moves, struct site *site)
{
    struct store_leftovers found = {0};

    while (store_leftovers_next(site->dataset.store, &found)) {
        require(moves, found.argc == 0 || execute(site, found.argv, found.argc), "leftovers are dropped");
    }
    require(moves, store_leftover_keys(site->dataset.store) == 0, "no leftovers stay");
}

void moves_end(struct moves *moves, unsigned region, bool gives)
{
    struct site_move *m = &moves->of[region];
    const struct store_move *move = move_of(m);

    store_migration_end(m->migration);
    site_expect(m->source, "+OK", "lockstep.slots %s %" PRIu64, gives ? "give" : "abort", move->epoch);
    if (gives) {
        while (site_dataset(m->target)->time_ms < move->time_ms) {
            (void)sim_world_step(moves->world, moves->world->now_us + 1000);
        }
        site_expect(m->target, "+OK", "lockstep.slots open %u %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64,
                    move->source, move->epoch, move->revision, move->token, move->time_ms);
    } else {
        site_expect(m->target, "+OK", "lockstep.slots cancel %u %" PRIu64, move->source, move->epoch);
    }
    site_expect(m->source, "+OK", "lockstep.slots finish %" PRIu64, move->epoch);
    drop_leftovers(moves, gives ? m->source : m->target);
    *m = (struct site_move){0};
}

void moves_move(struct moves *moves, unsigned region, char tag)
{
    moves_begin(moves, region, tag);
    require(moves, moves_ready(moves, region), "the target is ready");
    moves_end(moves, region, !moves->world->violated);
}

void moves_settle(struct moves *moves)
{
    for (const char *tag = MOVES_TAGS; *tag != '\0'; tag++) {
        for (unsigned region = 1; region < MOVES_REGIONS; region++) {
            if (moves_owner(moves, region, *tag)->sites != moves_owner(moves, 0, *tag)->sites) {
                moves_move(moves, region, *tag);
            }
        }
    }
    sites_settle(&moves->shards[1]);
    sites_settle(&moves->shards[0]);
}

void moves_init(struct moves *moves, struct sim_world *world)
{
    const struct sites_config config = {.n = MOVES_REGIONS,
                                        .command_bytes_max = 1024,
                                        .queue_bytes_max = world->seed % 2 == 0 ? 1024 : 0,
                                        .beat_ms = 200};

    *moves = (struct moves){.world = world};
    for (unsigned shard = 0; shard < 2; shard++) {
        sites_init(&moves->shards[shard], world, &config);
        sites_expect(&moves->shards[shard], "+OK", "lockstep.slots %s", shard == 0 ? "first" : "join 1");
    }
    moves_move(moves, 0, 't');
    moves_settle(moves);
}

void moves_fini(struct moves *moves)
{
    sites_fini(&moves->shards[0]);
    sites_fini(&moves->shards[1]);
}
