/* A ledger in the store alone, without network or log. Ids are UUIDs. Usage:
 *
 *   ledger_bench transfer [accounts [option]...]   one transfer; the options are those of LEDGER.CONFIG
 *   ledger_bench ids count                         memory of one remembered id
 *   ledger_bench queries entries                   a lookup, a past balance and a page of a statement
 *
 * The variable LEVEL sets the feature level: at 9, there is no hash chain.
 * To count the instructions of the measured transfers: valgrind --tool=callgrind --toggle-collect=measured_apply */
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "base/levels.h"
#include "store/arg.h"
#include "store/command.h"
#include "store/store.h"
#include "tests/bench/measure.h"

#define START_MS UINT64_C(1800000000000)
/* Commands of one log entry. Entries are a second apart. */
#define BATCH 256u
/* After the warm-up, a ledger with DEDUP 600 forgets as many ids as it gets. */
#define WARM_UP (720u * BATCH)
#define MEASURED (240u * BATCH)
#define QUERIES 20000u
#define WORDS_MAX 16u
#define ID_BYTES 48u

struct bench {
    struct store *store;
    struct store_batch batch;
    uint64_t accounts, transfers, time_ms, spent_ns;
    unsigned level;
    bool is_measuring;
};

static void require(bool ok, const char *what)
{
    if (!ok) {
        fprintf(stderr, "ledger_bench: %s\n", what);
        exit(1);
    }
}

__attribute__((noinline)) static void measured_apply(struct bench *bench, const void *data, size_t len)
{
    const uint64_t start_ns = now_ns();
    store_apply(bench->store, data, len, NULL);
    bench->spent_ns += now_ns() - start_ns;
}

static void flush(struct bench *bench)
{
    void *data = NULL;
    size_t len = 0;
    require(store_batch_seal(&bench->batch, bench->time_ms, bench->level, &data, &len) == STORE_OK, "no memory");
    if (bench->is_measuring) {
        measured_apply(bench, data, len);
    } else {
        store_apply(bench->store, data, len, NULL);
    }
    free(data);
}

/* A write joins the batch, and a read is timed. */
__attribute__((format(printf, 2, 3))) static void run(struct bench *bench, const char *format, ...)
{
    struct iovec argv[WORDS_MAX] = {0};
    unsigned argc = 0;
    char line[256];
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof line, format, args);
    va_end(args);
    for (char *word = strtok(line, " "); word != NULL && argc < WORDS_MAX; word = strtok(NULL, " ")) {
        argv[argc++] = arg_of(word);
    }
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    require(command != NULL, "unknown command");
    if ((command->flags & COMMAND_WRITE) == 0) {
        const uint64_t start_ns = now_ns();
        store_read(bench->store, command, argv, argc, NULL);
        bench->spent_ns += now_ns() - start_ns;
        return;
    }
    require(store_batch_add(&bench->batch, argv, argc) == STORE_OK, "invalid command");
    if (store_batch_count(&bench->batch) == BATCH) {
        flush(bench);
    }
}

static uint64_t time_of(uint64_t transfer)
{
    return START_MS + transfer / BATCH * 1000;
}

static const char *id_of(uint64_t transfer, char id[ID_BYTES])
{
    const uint64_t ms = time_of(transfer);
    snprintf(id, ID_BYTES, "%08" PRIx64 "-%04" PRIx64 "-7000-8000-%012" PRIx64, ms >> 16, ms & 0xffff,
             mix(transfer) >> 16);
    return id;
}

static void open_accounts(struct bench *bench)
{
    for (uint64_t i = 0; i < bench->accounts; i++) {
        run(bench, "ledger.open books account:%09" PRIu64 " nofloor", i);
    }
    flush(bench);
}

static void transfer(struct bench *bench, uint64_t n)
{
    char id[ID_BYTES];
    for (; n > 0; n--) {
        const uint64_t i = bench->transfers++;
        const uint64_t from = mix(i + 1) % bench->accounts, more = 1 + mix(~i) % (bench->accounts - 1);
        bench->time_ms = time_of(i);
        run(bench, "ledger.transfer books %s account:%09" PRIu64 " account:%09" PRIu64 " %" PRIu64, id_of(i, id), from,
            (from + more) % bench->accounts, 1 + i % 1000);
    }
}

static void measure_transfers(struct bench *bench, int argc, char **argv)
{
    char options[128] = "";
    for (int i = 3; i < argc; i++) {
        snprintf(options + strlen(options), sizeof options - strlen(options), " %s", argv[i]);
    }
    if (argc > 3) {
        run(bench, "ledger.config books%s", options);
    }
    open_accounts(bench);
    transfer(bench, WARM_UP);
    const double before = (double)store_memory(bench->store);
    bench->is_measuring = true;
    transfer(bench, MEASURED);
    printf("%u transfers: each takes %.0f ns, and adds %.0f bytes\n", MEASURED, (double)bench->spent_ns / MEASURED,
           ((double)store_memory(bench->store) - before) / MEASURED);
}

static void measure_ids(struct bench *bench, uint64_t n)
{
    run(bench, "ledger.config books keep 1 dedup 100000000 noarchive");
    open_accounts(bench);
    const uint64_t counted = store_memory(bench->store), resident = rss_bytes();
    for (unsigned tenth = 0; tenth < 10; tenth++) {
        transfer(bench, n / 10);
        printf("%9" PRIu64 " ids: each takes %.1f bytes of maxmemory, and %.1f of RSS\n", bench->transfers,
               (double)(store_memory(bench->store) - counted) / (double)bench->transfers,
               (double)(rss_bytes() - resident) / (double)bench->transfers);
    }
}

static void measure_queries(struct bench *bench, uint64_t entries)
{
    static const char *const names[] = {"GET", "BALANCEAT", "STATEMENT of 20"};
    char id[ID_BYTES];
    open_accounts(bench);
    transfer(bench, entries);
    flush(bench);
    for (unsigned query = 0; query < 3; query++) {
        bench->spent_ns = 0;
        for (uint64_t i = 1; i <= QUERIES; i++) {
            const uint64_t at = mix(i) % entries, account = i % bench->accounts;
            if (query == 0) {
                run(bench, "ledger.get books %s", id_of(at, id));
            } else if (query == 1) {
                run(bench, "ledger.balanceat books %" PRIu64 " account:%09" PRIu64, time_of(at), account);
            } else {
                run(bench, "ledger.statement books account:%09" PRIu64 " - %" PRIu64 " count 20", account, time_of(at));
            }
        }
        printf("%s: %.1f us\n", names[query], (double)bench->spent_ns / QUERIES / 1000);
    }
}

int main(int argc, char **argv)
{
    struct bench bench = {
        .store = store_new(&(struct store_config){.hash_seed = 42}), .accounts = 1000, .time_ms = START_MS};
    const char *level = getenv("LEVEL");
    bench.level = level != NULL ? (unsigned)strtoul(level, NULL, 10) : STORE_LEVEL_MAX;
    const char *what = argc > 1 ? argv[1] : "transfer";
    const uint64_t n = argc > 2 ? strtoull(argv[2], NULL, 10) : bench.accounts;
    require(bench.store != NULL && n >= 10, "the number must be at least 10");
    store_batch_init(&bench.batch, 1 << 20);
    if (strcmp(what, "ids") == 0) {
        measure_ids(&bench, n);
    } else if (strcmp(what, "queries") == 0) {
        measure_queries(&bench, n);
    } else {
        require(strcmp(what, "transfer") == 0, "name transfer, ids or queries");
        bench.accounts = n;
        measure_transfers(&bench, argc, argv);
    }
    store_batch_fini(&bench.batch);
    store_free(bench.store);
    return 0;
}
