#include "tests/sim/sites/oracle.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#define STOCK "b:stock"
#define MEMBER (ORACLE_TARGETS - 1)

static const struct target {
    const char *read, *add, *add_end; /* the number stands between the two halves */
    double unit;
    const char *removals[3];
} targets[ORACLE_TARGETS] = {
    {"GET u:count", "INCRBY u:count", "", 1, {"DEL u:count", "SET u:count 0", "PEXPIREAT u:count 1"}},
    {"GET u:real", "INCRBYFLOAT u:real", "", 0.25, {"DEL u:real", "SET u:real 0", "SET u:real 0.0"}},
    {"HGET u:counts f", "HINCRBY u:counts f", "", 1, {"DEL u:counts", "HDEL u:counts f", "HSET u:counts f 0 g 0"}},
    {"ZSCORE u:scores m", "ZINCRBY u:scores", " m", 0.5, {"DEL u:scores", "ZREM u:scores m", "ZADD u:scores 0 m 0 n"}},
    {"SISMEMBER u:members m", "SADD u:members m", "", 1, {"DEL u:members", "SREM u:members m", "SREM u:members m 1"}},
};

static unsigned origin_of(struct oracle *oracle, const struct site *site)
{
    unsigned i = 0;
    while (i < oracle->n_origins && oracle->origins[i].origin != site->origin) {
        i++;
    }
    if (i == oracle->n_origins) {
        assert(i < ORACLE_ORIGINS_MAX);
        oracle->origins[oracle->n_origins++].origin = site->origin;
    }
    return i;
}

static bool is_alive(const struct oracle *oracle, unsigned origin)
{
    bool is_found = false;
    for (unsigned i = 0; i < oracle->sites->config.n; i++) {
        is_found = is_found || oracle->sites->at[i].origin == oracle->origins[origin].origin;
    }
    return is_found;
}

/* 0 for a null. */
static double number_of(const char *reply)
{
    return strtod(reply + 1, NULL);
}

/* --- Increments and removals -------------------------------------------------------------------------------------- */

static uint64_t bits_read(struct site *site, unsigned t)
{
    const double value = number_of(site_ask(site, "%s", targets[t].read)) / targets[t].unit;
    return value >= 0 && value < 0x1p63 && value == (double)(uint64_t)value ? (uint64_t)value : UINT64_MAX;
}

/* Does the site's vector tell all that it has seen? */
static bool is_exact(const struct site *site)
{
    return site->sites->n_lost == 0 && site_info(site)->n_contexts == 0;
}

/* The writes that the vector covers, without those of which it covers a removal. */
static uint64_t bits_due(const struct oracle *oracle, const struct site *site, unsigned t)
{
    const struct store_merge_info *info = site_info(site);
    uint64_t bits = 0;
    for (unsigned bit = 0; bit < oracle->n_writes[t]; bit++) {
        const struct oracle_write *write = &oracle->writes[t][bit];
        bool is_due = info_stamp(info, oracle->origins[write->origin].origin) >= write->timestamp;
        for (unsigned i = 0; i < oracle->n_origins; i++) {
            is_due &= write->removed[i] == 0 || info_stamp(info, oracle->origins[i].origin) < write->removed[i];
        }
        bits |= (uint64_t)is_due << bit;
    }
    return bits;
}

/* The writes of which some origin has made a removal. */
static uint64_t bits_removed(const struct oracle *oracle, unsigned t, bool by_living)
{
    uint64_t bits = 0;
    for (unsigned i = 0; i < oracle->n_origins; i++) {
        for (unsigned bit = 0; bit < oracle->n_writes[t] && (!by_living || is_alive(oracle, i)); bit++) {
            bits |= (uint64_t)(oracle->writes[t][bit].removed[i] != 0) << bit;
        }
    }
    return bits;
}

static void expect_none(const struct site *site, unsigned t, uint64_t bits, const char *what)
{
    if (bits != 0) {
        sim_world_violation(site->sites->world, "oracle", "%s at %c: the writes %#" PRIx64 " %s", targets[t].read,
                            'A' + site->id, bits, what);
    }
}

/* Gives the writes that the site shows. */
static uint64_t check_target(struct oracle *oracle, struct site *site, unsigned t)
{
    struct oracle_origin *origin = &oracle->origins[origin_of(oracle, site)];
    const uint64_t due = bits_due(oracle, site, t), bits = bits_read(site, t);
    if (t == MEMBER) {
        expect_none(site, t, is_exact(site) && bits != (due != 0) ? due | bits : 0, "don't match the member");
        return due;
    }
    expect_none(site, t, bits >> oracle->n_writes[t] << oracle->n_writes[t], "were never made");
    expect_none(site, t, is_exact(site) ? bits ^ due : 0, "don't match the vector");
    expect_none(site, t, bits & origin->gone[t], "have come back");
    origin->shown[t] |= bits;
    origin->gone[t] |= origin->shown[t] & ~bits;
    expect_none(site, t, origin->gone[t] & ~bits_removed(oracle, t, false), "are gone, but nobody has removed them");
    return bits;
}

/* The site's last write has removed these. */
static void note_removal(struct oracle *oracle, struct site *site, unsigned t, uint64_t bits)
{
    const unsigned origin = origin_of(oracle, site);
    for (unsigned bit = 0; bit < oracle->n_writes[t]; bit++) {
        if ((bits >> bit & 1) != 0) {
            oracle->writes[t][bit].removed[origin] = site_info(site)->last_write;
        }
    }
}

void oracle_write(struct oracle *oracle, struct site *site, struct sim_random *random)
{
    const unsigned t = (unsigned)sim_random_below(random, ORACLE_TARGETS), bit = oracle->n_writes[t];
    const struct target *target = &targets[t];
    const uint64_t seen = check_target(oracle, site, t);
    if (bit < ORACLE_BITS && sim_random_below(random, 3) > 0) {
        (void)site_ask(site, "%s %.17g%s", target->add, (double)(UINT64_C(1) << bit) * target->unit, target->add_end);
        oracle->writes[t][oracle->n_writes[t]++] =
            (struct oracle_write){.origin = origin_of(oracle, site), .timestamp = site_info(site)->last_write};
    } else if (t != MEMBER || site_info(site)->n_contexts == 0) {
        (void)site_ask(site, "%s", target->removals[sim_random_below(random, 3)]);
        note_removal(oracle, site, t, seen);
    }
    (void)check_target(oracle, site, t);
}

void oracle_flush(struct oracle *oracle, struct site *site)
{
    uint64_t seen[ORACLE_TARGETS];
    if (site_info(site)->n_contexts > 0) {
        return;
    }
    for (unsigned t = 0; t < ORACLE_TARGETS; t++) {
        seen[t] = check_target(oracle, site, t);
    }
    site_expect(site, "+OK", "FLUSHALL");
    site_expect(site, "*2 :0 :0", "DBSIZE; @1 DBSIZE");
    for (unsigned t = 0; t < ORACLE_TARGETS; t++) {
        note_removal(oracle, site, t, seen[t]);
    }
    oracle->has_destroyed_units = true;
}

/* --- The bounded counter ------------------------------------------------------------------------------------------ */

/* The most units that there can be. Any of the last sales of a lost origin may be forgotten. */
static int64_t units_max(const struct oracle *oracle)
{
    int64_t units = 0;
    for (unsigned i = 0; i < oracle->n_origins; i++) {
        units += is_alive(oracle, i) ? oracle->origins[i].units : oracle->origins[i].units_max;
    }
    return units;
}

void oracle_trade(struct oracle *oracle, struct site *site, struct sim_random *random)
{
    struct oracle_origin *origin = &oracle->origins[origin_of(oracle, site)];
    const int64_t n = (int64_t)sim_random_range(random, 1, 6), known = (int64_t)number_of(site_ask(site, "GET " STOCK));
    if (sim_random_below(random, 100) == 0) {
        (void)site_ask(site, "DEL " STOCK);
        oracle->has_destroyed_units = true;
        return;
    }
    const int64_t by = sim_random_below(random, 3) == 0 ? n : -n;
    const char *reply = site_ask(site, "%s " STOCK " %" PRId64, by > 0 ? "INCRBY" : "DECRBY", n);
    if (reply[0] == ':') {
        origin->units += by;
        origin->units_max = origin->units > origin->units_max ? origin->units : origin->units_max;
    }
    const bool is_right = known + by < 0    ? strcmp(reply, "-" STORE_SUM_SHORT) == 0
                          : reply[0] == ':' ? (int64_t)number_of(reply) == known + by
                                            : by < 0 && strcmp(reply, "-" STORE_SHARE_SHORT) == 0;
    if (!is_right || known < 0 || units_max(oracle) < 0) {
        sim_world_violation(site->sites->world, "escrow",
                            "%c knows %" PRId64 " units, adds %" PRId64 " and replies <%s>; %" PRId64 " are left",
                            'A' + site->id, known, by, reply, units_max(oracle));
    }
}

/* --- Checks ------------------------------------------------------------------------------------------------------- */

void oracle_check(struct oracle *oracle, struct site *site)
{
    for (unsigned t = 0; t < ORACLE_TARGETS; t++) {
        (void)check_target(oracle, site, t);
    }
}

void oracle_check_end(struct oracle *oracle)
{
    struct sites *sites = oracle->sites;
    for (struct site *site = sites->at; site < sites->at + sites->config.n; site++) {
        oracle_check(oracle, site);
    }
    for (unsigned t = 0; t < MEMBER; t++) {
        const uint64_t bits = bits_read(sites->at, t);
        uint64_t shown = 0;
        for (unsigned i = 0; i < oracle->n_origins; i++) {
            shown |= is_alive(oracle, i) ? oracle->origins[i].shown[t] : 0;
        }
        expect_none(sites->at, t, shown & ~bits_removed(oracle, t, false) & ~bits, "are lost");
        expect_none(sites->at, t, bits_removed(oracle, t, true) & bits, "were removed");
    }
    const int64_t units = (int64_t)number_of(site_ask(sites->at, "GET " STOCK)), due = units_max(oracle);
    if (units < 0 || units > due || (units < due && sites->n_lost == 0 && !oracle->has_destroyed_units)) {
        sim_world_violation(sites->world, "escrow", "%" PRId64 " units are left, and %" PRId64 " in the books", units,
                            due);
    }
}
