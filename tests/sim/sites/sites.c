#include "tests/sim/sites/sites.h"

#include <assert.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "store/slots.h"
#include "store/snapshot.h"

#define ROUND_MS 100u
#define ROUNDS_MAX 300u
#define QUIET_ROUNDS 3u
#define COMMANDS_MAX 20000u /* of a merger, before it must be idle */
#define STATES 4096u

#define FORMAT_LINE(line, format)                                                                                      \
    char line[DATASET_LINE_BYTES_MAX];                                                                                 \
    va_list args;                                                                                                      \
    va_start(args, format);                                                                                            \
    (void)vsnprintf(line, sizeof(line), format, args);                                                                 \
    va_end(args)

static char name_of(const struct site *site)
{
    return (char)('A' + site->id);
}

/* --- Checks ------------------------------------------------------------------------------------------------------- */

/* The sums that a group had with some vector. A later one may take the place. */
struct sites_state {
    uint64_t vector_hash, checksum;
    char site;
};

const struct store_merge_info *site_info(const struct site *site)
{
    static struct store_merge_info info;
    store_merge_info(site->dataset.store, &info);
    return &info;
}

uint64_t info_stamp(const struct store_merge_info *info, uint32_t origin)
{
    for (unsigned i = 0; i < info->n_origins; i++) {
        if (info->origins[i].origin == origin) {
            return info->origins[i].timestamp;
        }
    }
    return 0;
}

static uint64_t checksum_of(const struct site *site)
{
    struct store_merge_sums sums;
    store_merge_sums(site->dataset.store, &sums);
    return sums.checksum + sums.keys;
}

/* Of those that the store serves. */
static uint64_t hash_of_slots(const struct store *store)
{
    uint64_t sum = 0;
    for (unsigned slot = 0, end; store_is_sharded(store) && slot < KEY_SLOTS; slot = end) {
        end = store_slot_run_end(store, slot);
        sum += store_slot_state(store, slot) <= STORE_SLOT_FROZEN
                   ? (uint64_t)end * end * end - (uint64_t)slot * slot * slot
                   : 0;
    }
    return sum;
}

static void check_cells(struct site *site)
{
    const struct store_merge_info *info = site_info(site);
    struct sim_random hash = {.state = 1};
    sim_world_trace(site->sites->world, site->id, site->dataset.n_entries, store_digest(site->dataset.store));
    if (info->n_contexts > 0) {
        return;
    }
    for (unsigned i = 0; i < info->n_origins; i++) {
        if (info->origins[i].timestamp != 0) {
            hash = sim_random_fork(&hash, info->origins[i].origin);
            hash = sim_random_fork(&hash, info->origins[i].timestamp);
        }
    }
    hash = sim_random_fork(&hash, hash_of_slots(site->dataset.store));
    const struct sites_state now = {hash.state, checksum_of(site), name_of(site)};
    struct sites_state *known = &site->sites->states[now.vector_hash % STATES];
    if (known->vector_hash == now.vector_hash && known->checksum != now.checksum) {
        sim_world_violation(site->sites->world, "equal vectors", "%c has other cells than %c had with the same vector",
                            now.site, known->site);
    }
    *known = now;
}

static void check_digest(const struct site *site, const struct site *other)
{
    const struct site_copy *copy = &site->copies[other->id];
    if (store_digest(copy->store) != other->dataset.log[copy->n_entries - 1].digest) {
        sim_world_violation(site->sites->world, "digests", "%c's copy of %c differs after entry %u", name_of(site),
                            name_of(other), copy->n_entries);
    }
}

/* --- Clients ------------------------------------------------------------------------------------------------------ */

struct site_dataset *site_dataset(struct site *site)
{
    const uint64_t now_ms = SITES_START_MS + site->sites->world->now_us / 1000 + (uint64_t)site->skew_ms;
    site->dataset.time_ms = now_ms > site->dataset.time_ms ? now_ms : site->dataset.time_ms;
    return &site->dataset;
}

const char *site_ask(struct site *site, const char *format, ...)
{
    FORMAT_LINE(line, format);
    const unsigned n_entries = site->dataset.n_entries;
    const char *reply = dataset_ask(site_dataset(site), line);
    if (site->dataset.n_entries != n_entries) {
        sim_world_log(site->sites->world, "%c: %.150s -> %.60s", name_of(site), line, reply);
        check_cells(site);
    }
    return reply;
}

void site_expect(struct site *site, const char *reply, const char *format, ...)
{
    FORMAT_LINE(line, format);
    const char *got = site_ask(site, "%s", line);
    const size_t len = strlen(reply);
    if (strncmp(got, reply, reply[len - 1] == ' ' ? len : len + 1) != 0) {
        sim_world_violation(site->sites->world, "replies", "%c answers <%.200s> with <%.300s>, not <%.300s>",
                            name_of(site), line, got, reply);
    }
}

void sites_expect(struct sites *sites, const char *reply, const char *format, ...)
{
    FORMAT_LINE(line, format);
    for (unsigned i = 0; i < sites->config.n; i++) {
        site_expect(&sites->at[i], reply, "%s", line);
    }
}

/* --- Mergers ------------------------------------------------------------------------------------------------------ */

/* The merger's number for a copy. */
static unsigned index_of(const struct site *site, unsigned id)
{
    assert(id != site->id);
    return id < site->id ? id : id - 1;
}

static void merger_start(struct site *site)
{
    const struct sites_config *of = &site->sites->config;
    struct store_merger_config config = {.own = site->dataset.store,
                                         .command_bytes_max =
                                             of->command_bytes_max != 0 ? of->command_bytes_max : 65536,
                                         .queue_bytes_max = of->queue_bytes_max != 0 ? of->queue_bytes_max : 1u << 20,
                                         .beat_ms = of->beat_ms,
                                         .silence_ms = of->silence_ms};
    for (unsigned i = 0; i < of->n; i++) {
        if (i != site->id) {
            config.copies[config.n_copies++] = site->copies[i].store;
        }
    }
    site->merger = store_merger_new(&config);
    assert(site->merger != NULL);
}

static uint64_t comparisons_of(const struct site *site)
{
    struct store_merger_stats stats;
    store_merger_stats(site->merger, &stats);
    return stats.comparisons;
}

uint64_t sites_comparisons(const struct sites *sites)
{
    uint64_t n = sites->comparisons;
    for (unsigned i = 0; i < sites->config.n; i++) {
        n += comparisons_of(&sites->at[i]);
    }
    return n;
}

static void drop_late(struct site *site)
{
    while (site->n_late > 0) {
        free(site->late[--site->n_late]);
    }
}

static void end_term(struct site *site)
{
    drop_late(site);
    for (; site->n_late < site->n_proposed; site->n_late++) {
        site->late[site->n_late] = site->proposed[site->n_late];
        store_merger_ended(site->merger, false);
    }
    site->n_proposed = 0;
    site->term++;
}

static void merger_stop(struct site *site)
{
    end_term(site);
    site->sites->comparisons += comparisons_of(site);
    store_merger_free(site->merger);
}

void site_elect(struct site *site, bool restarts)
{
    sim_world_log(site->sites->world, "%c: a new term%s, %u commands are late", name_of(site),
                  restarts ? " at another node" : "", site->n_proposed);
    if (restarts) {
        merger_stop(site);
        merger_start(site);
    } else {
        end_term(site);
    }
}

bool site_propose(struct site *site)
{
    struct store_merger_view view = {
        .leads = site->term, .now_ms = site_dataset(site)->time_ms, .memory_max = site->memory_max};
    struct store_merger_command command;
    if (site->n_proposed == SITE_COMMANDS_MAX) {
        return false;
    }
    for (unsigned i = 0; i < site->sites->config.n; i++) {
        if (i != site->id) {
            const struct site_copy *copy = &site->copies[i];
            const bool is_lost = copy->origin != site->sites->at[i].origin;
            view.copies[index_of(site, i)] = is_lost           ? STORE_COPY_LOST
                                             : copy->is_absent ? STORE_COPY_ABSENT
                                                               : STORE_COPY_READY;
        }
    }
    const enum store_merger_next next = store_merger_next(site->merger, &view, &command);
    if (next == STORE_MERGER_PROPOSE) {
        const struct store_request request = {.command =
                                                  store_command_find(command.argv[0].iov_base, command.argv[0].iov_len),
                                              .argv = command.argv,
                                              .argc = command.argc};
        site->proposed[site->n_proposed] = store_record_new(&request);
        assert(site->proposed[site->n_proposed] != NULL);
        site->n_proposed++;
    }
    return next != STORE_MERGER_IDLE;
}

/* The form of the command, and the first byte of its last argument, which is the kind of a payload. */
static void log_command(struct site *site, const struct store_record *record, bool is_ok)
{
    struct store_request_reader reader = {0};
    if (store_request_read(&reader, record->bytes)) {
        const struct iovec form = reader.request.argv[1], last = reader.request.argv[reader.request.argc - 1];
        const char kind = (char)(last.iov_len > 0 ? *(const char *)last.iov_base : 0);
        sim_world_log(site->sites->world, "%c merges: %.*s %c, %zu bytes%s", name_of(site), (int)form.iov_len,
                      (const char *)form.iov_base, kind > ' ' && kind <= '~' ? kind : '?', last.iov_len,
                      is_ok ? "" : ": refused");
    }
    store_request_reader_fini(&reader);
}

static void append(struct site *site, struct store_record *const *records, unsigned n, bool *is_ok)
{
    dataset_append(site_dataset(site), records, n, is_ok);
    for (unsigned i = 0; i < n; i++) {
        log_command(site, records[i], is_ok[i]);
    }
    check_cells(site);
}

void site_commit(struct site *site, unsigned n)
{
    bool is_ok[SITE_COMMANDS_MAX];
    n = n < site->n_proposed ? n : site->n_proposed;
    if (n == 0) {
        return;
    }
    append(site, site->proposed, n, is_ok);
    for (unsigned i = 0; i < n; i++) {
        free(site->proposed[i]);
        store_merger_ended(site->merger, is_ok[i]);
    }
    site->n_proposed -= n;
    for (unsigned i = 0; i < site->n_proposed; i++) {
        site->proposed[i] = site->proposed[i + n];
    }
}

void site_commit_late(struct site *site)
{
    bool is_ok[SITE_COMMANDS_MAX];
    if (site->n_late > 0) {
        sim_world_log(site->sites->world, "%c: the late commands arrive", name_of(site));
        append(site, site->late, site->n_late, is_ok);
        drop_late(site);
    }
}

/* --- Copies ------------------------------------------------------------------------------------------------------- */

static void copy_begin(struct site *site, const struct site *other)
{
    struct site_copy *copy = &site->copies[other->id];
    *copy = (struct site_copy){.store = site_dataset_store_new(), .origin = other->origin, .is_cut = copy->is_cut};
}

/* False: the copy must stay as it is. A copy of a lost group gives way to one of the successor. */
static bool copy_may_change(struct site *site, const struct site *other)
{
    struct site_copy *copy = &site->copies[other->id];
    if (!copy->is_cut && copy->origin != other->origin) {
        merger_stop(site);
        store_free(copy->store);
        copy_begin(site, other);
        copy->is_absent = true;
        merger_start(site);
    }
    return !copy->is_cut && (copy->is_absent || !store_merger_pins_copy(site->merger, index_of(site, other->id)));
}

void site_install(struct site *site, struct site *other)
{
    struct site_copy *copy = &site->copies[other->id];
    if (!copy_may_change(site, other)) {
        return;
    }
    struct store *loaded = dataset_snapshot(&other->dataset);
    if (loaded == NULL) {
        sim_world_violation(site->sites->world, "digests", "a snapshot of %c can't be loaded", name_of(other));
        return;
    }
    sim_world_log(site->sites->world, "%c installs a snapshot of %c", name_of(site), name_of(other));
    store_replace(copy->store, loaded);
    copy->n_entries = other->dataset.n_entries;
    copy->is_absent = false;
    check_digest(site, other);
}

void site_follow(struct site *site, struct site *other, unsigned n)
{
    struct site_copy *copy = &site->copies[other->id];
    if (copy_may_change(site, other) && copy->is_absent) {
        site_install(site, other);
        return;
    }
    const unsigned before = copy->n_entries;
    for (; n > 0 && copy->n_entries < other->dataset.n_entries && copy_may_change(site, other); n--) {
        const struct dataset_entry *entry = &other->dataset.log[copy->n_entries++];
        store_apply(copy->store, entry->data, entry->len, NULL);
        check_digest(site, other);
    }
    if (copy->n_entries != before) {
        sim_world_log(site->sites->world, "%c follows %c to entry %u of %u", name_of(site), name_of(other),
                      copy->n_entries, other->dataset.n_entries);
    }
}

/* --- Beginning and end -------------------------------------------------------------------------------------------- */

/* Neither in the order of the sites nor in that of time. */
static uint32_t origin_new(const struct sites *sites, unsigned number)
{
    return (uint32_t)(sim_random_fork(&sites->world->random, number).state >> 40 << 8) + number + 1;
}

void sites_init(struct sites *sites, struct sim_world *world, const struct sites_config *config)
{
    *sites = (struct sites){.world = world, .config = *config, .states = calloc(STATES, sizeof *sites->states)};
    assert(config->n >= 2 && config->n <= SITES_MAX && sites->states != NULL);
    for (unsigned i = 0; i < config->n; i++) {
        struct site *site = &sites->at[i];
        *site = (struct site){.sites = sites, .id = i, .origin = origin_new(sites, i), .term = 1};
        dataset_init(&site->dataset, NULL, 0);
        site->dataset.time_ms = SITES_START_MS / 2;
        site->skew_ms = -(int64_t)site->dataset.time_ms; /* so a clock may be set back later */
        site_expect(site, "*6 +OK +OK +OK +OK +OK +OK",
                    "lockstep.prefix first '' main; lockstep.merge become %" PRIu32 "; lockstep.prefix merge u: 1 0 +; "
                    "lockstep.prefix merge d: 1 0 +d; lockstep.prefix merge b: 1 0 +b; lockstep.prefix merge r: 1 0 +r",
                    site->origin);
        site->skew_ms = 0;
    }
    sites->n_first_entries = sites->at[0].dataset.n_entries;
    for (struct site *site = sites->at; site < sites->at + config->n; site++) {
        for (unsigned i = 0; i < config->n; i++) {
            if (i != site->id) {
                copy_begin(site, &sites->at[i]);
            }
        }
        merger_start(site);
        for (unsigned i = 0; i < config->n; i++) {
            if (i != site->id) {
                site_follow(site, &sites->at[i], UINT_MAX);
            }
        }
    }
}

void sites_fini(struct sites *sites)
{
    for (struct site *site = sites->at; site < sites->at + sites->config.n; site++) {
        merger_stop(site);
        drop_late(site);
        for (unsigned i = 0; i < sites->config.n; i++) {
            if (i != site->id) {
                store_free(site->copies[i].store);
            }
        }
        site_dataset_fini(&site->dataset);
    }
    free(sites->states);
}

void site_recover(struct site *site, unsigned n_entries)
{
    struct sites *sites = site->sites;
    struct site_dataset lost = site->dataset;
    const uint32_t earlier = site->origin;
    assert(n_entries >= sites->n_first_entries && n_entries <= lost.n_entries);
    sim_world_log(sites->world, "%c is lost, and recovered from entry %u of %u", name_of(site), n_entries,
                  lost.n_entries);
    merger_stop(site);
    drop_late(site);
    dataset_init(&site->dataset, &lost, n_entries);
    site_dataset_fini(&lost);
    site->origin = origin_new(sites, SITES_MAX + sites->n_lost++);
    site_expect(site, "*2 +OK +OK", "lockstep.merge become %" PRIu32 "; lockstep.merge retire %" PRIu32, site->origin,
                earlier);
    merger_start(site);
}

/* --- Many steps --------------------------------------------------------------------------------------------------- */

void site_work(struct site *site)
{
    for (unsigned n = 0; site_propose(site) || site->n_proposed > 0; n++) {
        site_commit(site, UINT_MAX);
        if (n == COMMANDS_MAX) {
            sim_world_violation(site->sites->world, "liveness", "the merger of %c is never idle", name_of(site));
        }
        if (site->sites->world->violated) {
            return;
        }
    }
}

static void pass(struct sites *sites, uint64_t ms)
{
    (void)sim_world_step(sites->world, sites->world->now_us + 1000 * ms);
}

static bool has_all_of(const struct site *site, const struct site *other)
{
    const struct store_merge_info theirs = *site_info(other), *mine = site_info(site);
    bool has_all = true;
    for (unsigned i = 0; i < theirs.n_origins; i++) {
        has_all = has_all && info_stamp(mine, theirs.origins[i].origin) >= theirs.origins[i].timestamp;
    }
    return has_all;
}

void site_hear(struct site *site, struct site *other)
{
    for (unsigned round = 0; round < ROUNDS_MAX && !site->sites->world->violated; round++) {
        site_follow(site, other, UINT_MAX);
        site_work(site);
        if (has_all_of(site, other)) {
            return;
        }
        pass(site->sites, ROUND_MS);
    }
    sim_world_violation(site->sites->world, "liveness", "%c never has the changes of %c", name_of(site),
                        name_of(other));
}

static void run_round(struct sites *sites)
{
    for (struct site *site = sites->at; site < sites->at + sites->config.n; site++) {
        for (unsigned i = 0; i < sites->config.n; i++) {
            if (i != site->id) {
                site_follow(site, &sites->at[i], UINT_MAX);
            }
        }
        site_work(site);
    }
}

void sites_run(struct sites *sites, uint64_t ms)
{
    const uint64_t round_ms = ms / 50 > ROUND_MS ? ms / 50 : ROUND_MS;
    for (uint64_t passed = 0; passed < ms && !sites->world->violated; passed += round_ms) {
        pass(sites, round_ms);
        run_round(sites);
    }
}

void site_isolate(struct site *site)
{
    for (unsigned i = 0; i < site->sites->config.n; i++) {
        site->copies[i].is_cut = site->sites->at[i].copies[site->id].is_cut = true;
    }
}

/* Are all lost origins sealed that `other` knows? One that was lost together with its successor's record of it, before
 * any group had heard of it, has left nothing to seal. */
static bool has_sealed_lost(const struct store_merge_info *info, const struct site *other)
{
    const struct store_merge_info *known = site_info(other);
    for (unsigned i = 0; i < known->n_origins; i++) {
        const uint32_t origin = known->origins[i].origin;
        bool lives = false;
        for (unsigned k = 0; k < other->sites->config.n; k++) {
            lives = lives || other->sites->at[k].origin == origin;
        }
        if (!lives && info_stamp(info, origin) != STORE_MERGE_SEALED) {
            return false;
        }
    }
    return true;
}

/* NULL, or what the site still waits for. */
static const char *lack_of(const struct site *site)
{
    const struct store_merge_info info = *site_info(site);
    bool has_sealed = true;
    for (const struct site *other = site->sites->at; other < site->sites->at + site->sites->config.n; other++) {
        if (info_stamp(&info, other->origin) < site_info(other)->last_write) {
            return "lacks writes of another group";
        }
        has_sealed = has_sealed && has_sealed_lost(&info, other);
    }
    return info.n_contexts > 0 ? "keeps a context" : !has_sealed ? "has not sealed an origin" : NULL;
}

/* Gives whether no site waits for anything. Then they must be equal. */
static bool check_converged(struct sites *sites, bool is_overdue)
{
    for (const struct site *site = sites->at; site < sites->at + sites->config.n; site++) {
        const char *lack = lack_of(site);
        if (lack != NULL && is_overdue) {
            sim_world_violation(sites->world, "liveness", "%c %s", name_of(site), lack);
        }
        if (lack != NULL) {
            return false;
        }
    }
    for (const struct site *site = sites->at + 1; site < sites->at + sites->config.n; site++) {
        if (checksum_of(site) != checksum_of(sites->at)) {
            sim_world_violation(sites->world, "convergence", "A and %c have all writes, but other cells",
                                name_of(site));
        }
    }
    return true;
}

void sites_settle(struct sites *sites)
{
    sim_world_log(sites->world, "all links heal");
    for (unsigned i = 0; i < SITES_MAX * SITES_MAX; i++) {
        sites->at[i / SITES_MAX].copies[i % SITES_MAX].is_cut = false;
    }
    for (unsigned round = 0, n_quiet = 0; n_quiet < QUIET_ROUNDS && !sites->world->violated; round++) {
        run_round(sites);
        n_quiet = check_converged(sites, round >= ROUNDS_MAX) ? n_quiet + 1 : 0;
        pass(sites, ROUND_MS);
    }
}
