/* The counter-example for each rule of docs/internals/MERGE_MOVES.md, and a random run. */
#include <inttypes.h>
#include <stdio.h>

#include "tests/sim/merge/state.h"
#include "tests/sim/sites/moves.h"

enum { A, B, C };
enum { SOURCE, TARGET };

static void increment(struct moves *m, unsigned region)
{
    (void)site_ask(moves_owner(m, region, 'm'), "INCR u:{m}n");
}

static void expect_count(struct moves *m, const char *reply)
{
    moves_settle(m);
    site_expect(moves_owner(m, A, 'm'), reply, "INCRBY u:{m}n 0");
}

static void any_slots(struct moves *m)
{
    moves_move(m, A, 'm');
    increment(m, A);
    increment(m, B);
    sites_run(&m->shards[SOURCE], 500);
    sites_run(&m->shards[TARGET], 500);
    expect_count(m, ":2");
}

static void old_steps(struct moves *m)
{
    moves_move(m, A, 'm');
    increment(m, B);
    sites_run(&m->shards[TARGET], 300);
    expect_count(m, ":1");
}

static void vector_stays(struct moves *m)
{
    increment(m, B);
    sites_run(&m->shards[TARGET], 500);
    moves_move(m, A, 'm');
    expect_count(m, ":1");
}

static void no_context(struct moves *m)
{
    site_expect(moves_owner(m, B, 'm'), "+OK", "SET u:{m}n 5");
    sites_run(&m->shards[SOURCE], 300);
    site_expect(moves_owner(m, A, 'm'), ":1", "DEL u:{m}n");
    moves_move(m, A, 'm');
    expect_count(m, ":0");
}

static void undecided(struct moves *m)
{
    moves_begin(m, A, 'm');
    (void)moves_ready(m, A);
    increment(m, B);
    sites_run(&m->shards[TARGET], 500);
    moves_end(m, A, true);
    expect_count(m, ":1");
}

static void stamps_repeat(struct moves *m)
{
    moves_begin(m, A, 'm');
    (void)moves_ready(m, A);
    site_expect(moves_owner(m, A, 's'), "+OK", "SET u:{s}k v");
    site_hear(moves_owner(m, B, 's'), moves_owner(m, A, 's'));
    moves_end(m, A, true);
    increment(m, A);
    expect_count(m, ":1");
}

/* Shares, hidden keys, reset markers and idempotency records. */
static void all_state(struct moves *m)
{
    site_expect(moves_owner(m, A, 'm'), "*3 :9 +OK :5",
                "INCRBY b:{m}stock 9; SET u:{m}brief v PX 900; INCRBY u:{m}n 5");
    sites_run(&m->shards[SOURCE], 300);
    site_isolate(moves_owner(m, B, 'm'));
    site_expect(moves_owner(m, A, 'm'), "*3 :1 :6 :6", "PERSIST u:{m}brief; INCR u:{m}n; DECRBY b:{m}stock 3");
    site_expect(moves_owner(m, B, 'm'), ":1", "DEL u:{m}n");
    site_expect(moves_owner(m, B, 'm'), ":7", "IDMP shop 1 DECRBY b:{m}stock 2");
    sites_run(&m->shards[SOURCE], 1000);
    moves_move(m, B, 'm');
    site_expect(moves_owner(m, B, 'm'), ":0", "EXISTS u:{m}brief");
    site_expect(moves_owner(m, B, 'm'), ":7", "IDMP shop 1 DECRBY b:{m}stock 2");
    site_expect(moves_owner(m, B, 'm'), ":6", "DECR b:{m}stock");
    site_expect(moves_owner(m, B, 'm'), "-TRYAGAIN ", "DECR b:{m}stock");
    moves_move(m, A, 'm');
    expect_count(m, ":1");
    sites_expect(&m->shards[TARGET], "*2 :1 :3", "EXISTS u:{m}brief; INCRBY b:{m}stock 0");
}

static void cut_after(struct moves *m)
{
    struct sites *target = &m->shards[TARGET];

    site_isolate(&target->at[C]);
    moves_move(m, A, 'm');
    moves_move(m, B, 'm');
    sites_run(target, 1000);
    const uint64_t before = sites_comparisons(target);
    increment(m, A);
    increment(m, B);
    sites_run(target, 1000);
    site_expect(&target->at[B], ":2", "INCRBY u:{m}n 0");
    if (site_info(&target->at[A])->n_contexts == 0 || sites_comparisons(target) != before) {
        sim_world_violation(m->world, "moves", "expected: linked regions merge steps, though they keep contexts");
    }
    expect_count(m, ":2");
}

static void renew(struct site *site)
{
    site_recover(site, site->dataset.n_entries);
}

static void origins(struct moves *m)
{
    increment(m, B);
    renew(&m->shards[TARGET].at[B]);
    sites_settle(&m->shards[TARGET]);
    for (unsigned region = A; region <= B; region++) {
        moves_begin(m, region, 'm');
        if (moves_ready(m, region)) {
            sim_world_violation(m->world, "moves", "slots move to a shard that has sealed a living origin");
        }
        moves_end(m, region, false);
    }
    renew(&m->shards[SOURCE].at[B]);
    sites_expect(&m->shards[SOURCE], "+OK", "lockstep.merge retire %" PRIu32, m->shards[SOURCE].at[A].copies[B].origin);
    moves_move(m, A, 'm');
    expect_count(m, ":1");
}

/* --- The random run ----------------------------------------------------------------------------------------------- */

struct run {
    struct moves *m;
    struct sim_random random;
    unsigned counts[sizeof MOVES_TAGS], n_members[sizeof MOVES_TAGS], next_member;
    bool is_removed[512];
};

static unsigned draw(struct run *r, unsigned n)
{
    return (unsigned)sim_random_below(&r->random, n);
}

/* Long names make large hashes of cells, which move in pieces. Concurrent long values make cells that exceed a piece.
 */
static void write_loose(struct run *r, struct site *site, char tag)
{
    const unsigned choice = draw(r, 12), field = draw(r, 12), key = draw(r, 2);

    if (choice < 4) {
        (void)site_ask(site, "HINCRBY u:{%c}h %0600u 1", tag, field);
    } else if (choice < 6) {
        (void)site_ask(site, "HDEL u:{%c}h %0600u", tag, field);
    } else if (choice < 8) {
        (void)site_ask(site, choice == 6 ? "HSET u:{%c}h f%u %01200u" : "SET u:{%c}k%u %01200u", tag, key, field);
    } else if (choice < 11) {
        (void)site_ask(site, "%s u:{%c}k%u", choice == 8 ? "DEL" : "INCR", tag, key);
    } else {
        (void)site_ask(site, "PEXPIRE u:{%c}%s %u", tag, key == 0 ? "k0" : "h", field * 50);
    }
}

static void write_any(struct run *r, unsigned region, unsigned i)
{
    const char tag = MOVES_TAGS[i];
    const unsigned choice = draw(r, 6), member = draw(r, r->next_member + 1);
    struct site *site = moves_owner(r->m, region, tag);

    if (site == NULL) {
        return;
    }
    if (choice == 0) {
        (void)site_ask(site, "INCR u:{%c}n; SADD u:{%c}set %u", tag, tag, r->next_member++);
        r->counts[i]++;
        r->n_members[i]++;
    } else if (choice > 1) {
        write_loose(r, site, tag);
    } else if (strcmp(site_ask(site, "SREM u:{%c}set %u", tag, member), ":1") == 0 && !r->is_removed[member]) {
        r->is_removed[member] = true;
        r->n_members[i]--;
    }
}

static void move_on(struct run *r, unsigned region, char tag)
{
    struct moves *m = r->m;
    const struct site *source = m->of[region].source, *other = moves_owner(m, (region + 1) % MOVES_REGIONS, tag);

    if (source == NULL) {
        if (draw(r, 8) == 0 || (other != NULL && other->sites != moves_owner(m, region, tag)->sites)) {
            moves_begin(m, region, tag);
        }
    } else if (store_move(source->dataset.store)->stage == STORE_MOVE_FROZEN) {
        moves_end(m, region, draw(r, 5) != 0);
    } else if (draw(r, 3) != 0) {
        (void)moves_send(m, region);
    } else if (!moves_ready(m, region)) {
        sim_world_violation(m->world, "moves", "a target is not ready");
    }
}

static void act(struct run *r)
{
    const unsigned choice = draw(r, 24), region = draw(r, MOVES_REGIONS), tag = draw(r, sizeof MOVES_TAGS - 1);
    struct sites *shard = &r->m->shards[draw(r, 2)];
    struct site *site = &shard->at[region], *other = &shard->at[(region + 1 + draw(r, 2)) % MOVES_REGIONS];

    if (choice < 10) {
        write_any(r, region, tag);
    } else if (choice < 15) {
        move_on(r, region, MOVES_TAGS[tag]);
    } else if (choice < 20) {
        site_follow(site, other, draw(r, 30));
        site_commit(site, draw(r, 4));
        for (unsigned n = draw(r, 6); n > 0 && site_propose(site); n--) {
        }
    } else if (choice == 20) {
        site_install(site, other);
    } else if (choice == 21) {
        site_commit_late(site);
        site_elect(site, draw(r, 2) == 0);
    } else if (choice == 22) {
        (void)sim_world_step(r->m->world, r->m->world->now_us + 150000);
    } else {
        sites_run(shard, 100);
    }
}

static void check_nothing_stays(struct sites *shard)
{
    site_expect(shard->at, "+OK", "FLUSHALL");
    sites_settle(shard);
    for (unsigned region = 0; region < MOVES_REGIONS; region++) {
        if (!merge_is_empty(shard->at[region].dataset.store)) {
            sim_world_violation(shard->world, "moves", "cells or a count of markers stay after a flush");
        }
    }
}

static void random_run(struct moves *m)
{
    struct run r = {.m = m, .random = sim_random_fork(&m->world->random, 600)};
    char reply[32];

    for (unsigned i = 0; i < 2 * MOVES_REGIONS; i++) {
        m->shards[i % 2].at[i / 2].skew_ms = draw(&r, 100);
    }
    for (unsigned i = 0; i + 1 < sizeof r.is_removed && !m->world->violated; i++) {
        act(&r);
    }
    for (unsigned region = 0; region < MOVES_REGIONS; region++) {
        if (m->of[region].source != NULL) {
            moves_end(m, region, false);
        }
    }
    moves_settle(m);
    for (unsigned i = 0; MOVES_TAGS[i] != '\0'; i++) {
        (void)snprintf(reply, sizeof reply, "*2 :%u :%u", r.counts[i], r.n_members[i]);
        site_expect(moves_owner(m, A, MOVES_TAGS[i]), reply, "INCRBY u:{%c}n 0; SCARD u:{%c}set", MOVES_TAGS[i],
                    MOVES_TAGS[i]);
    }
    check_nothing_stays(&m->shards[0]);
    check_nothing_stays(&m->shards[1]);
}

static const struct moves_scenario rows[] = {
    {{"merge-move-random", "regions move merged keys by themselves, with random clients and faults", 3, 3, NULL},
     random_run},
    {{"merge-move-any-slots", "two regions write a slot in different shards", 3, 3, NULL}, any_slots},
    {{"merge-move-old-steps", "steps wait in a queue until their group gets a slot", 3, 3, NULL}, old_steps},
    {{"merge-move-vector-stays", "the target has merged later steps than the source", 3, 3, NULL}, vector_stays},
    {{"merge-move-no-context", "the source has deleted a write that the target's vector lacks", 3, 3, NULL},
     no_context},
    {{"merge-move-undecided", "another region writes while the target is ready", 3, 3, NULL}, undecided},
    {{"merge-move-stamps-repeat", "source and target write in the same millisecond", 3, 3, NULL}, stamps_repeat},
    {{"merge-move-state", "shares, hidden keys, markers and idempotency records move in a cut", 3, 3, NULL}, all_state},
    {{"merge-move-cut-after", "two regions go on with steps while the third keeps their contexts alive", 3, 3, NULL},
     cut_after},
    {{"merge-move-origins", "a region gets a new origin in one shard after the other", 3, 3, NULL}, origins},
};

const struct moves_scenario *moves_scenario_at(unsigned i)
{
    return i < sizeof rows / sizeof *rows ? &rows[i] : NULL;
}
