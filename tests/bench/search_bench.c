/* The CPU time of queries, in the store alone. search_numpy.py measures the same vector scan with NumPy.
 *
 *   search_bench queries DOCUMENTS           each query has other random values; selective ones match 10 documents
 *   search_bench vectors COUNT DIMENSIONS    the 10 nearest by cosine */
#include <stdarg.h>

#include "base/levels.h"
#include "store/arg.h"
#include "store/command.h"
#include "store/search.h"
#include "tests/bench/measure.h"

#define DURATION_NS 500000000u

static struct store *store;
static struct reply_record reply;
static float vector[4096];
static unsigned dimensions;

static void require(bool holds, const char *what)
{
    if (!holds) {
        fprintf(stderr, "search_bench: %s\n", what);
        exit(1);
    }
}

/* Arguments are separated by semicolons, and `?` stands for the vector. Returns the CPU time. */
__attribute__((format(printf, 1, 2))) static uint64_t run(const char *format, ...)
{
    struct iovec argv[32];
    unsigned argc = 0;
    char line[256];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    for (char *rest = line; rest != NULL; argc++) {
        const char *word = strsep(&rest, ";");
        argv[argc] = word[0] == '?' ? (struct iovec){vector, dimensions * sizeof *vector} : arg_of(word);
    }
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    const uint64_t began_ns = now_ns();
    if ((command->flags & COMMAND_WRITE) == 0) {
        reply_record_clear(&reply);
        store_read(store, command, argv, argc, &reply.reply);
        return now_ns() - began_ns;
    }
    struct store_batch batch;
    void *entry = NULL;
    size_t len = 0;
    store_batch_init(&batch, 1 << 20);
    require(store_batch_add(&batch, argv, argc) == STORE_OK &&
                store_batch_seal(&batch, 1, STORE_LEVEL_MAX, &entry, &len) == STORE_OK,
            "out of memory");
    store_apply(store, entry, len, NULL);
    free(entry);
    store_batch_fini(&batch);
    return now_ns() - began_ns;
}

/* Each %u in the query becomes the same random number below `n`. */
static void measure(const char *name, const char *query, unsigned n)
{
    uint64_t ns = 0, runs = 0;
    char line[200];

    for (reply.reply.has_error = false; ns < DURATION_NS; runs++) {
        const unsigned number = (unsigned)(mix(runs) % n);
        (void)snprintf(line, sizeof line, query, number, number);
        ns += run("FT.SEARCH;i;%s;DIALECT;2", line);
    }
    printf("%-32s %9.1f us%s\n", name, (double)ns / 1000 / (double)runs, reply.reply.has_error ? ", and fails" : "");
}

static void measure_queries(unsigned n)
{
    const unsigned owners = n / 10;
    struct store_footprint footprint;
    uint64_t ns = 0;

    run("FT.CREATE;i;PREFIX;1;item:;SCHEMA;owner;TAG;state;TAG;price;NUMERIC;SORTABLE;title;TEXT");
    run("FT.INFO;i");
    for (unsigned i = 0; i < n; i++) {
        const unsigned owner = (unsigned)(i * UINT64_C(2654435761) % owners);
        ns += run("HSET;item:%u;owner;u%u;state;s%u;price;%u.5;title;red shoe m%u", i, owner, (unsigned)(mix(i) % 2),
                  owner, owner);
    }
    store_footprint(store, &footprint);
    printf("HSET: %.1f us. Bytes per document: %.0f without the index, %.0f charged with it, %.0f held\n",
           (double)ns / 1000 / n, (double)store_memory(store) / n, (double)store_charged_memory(store) / n,
           (double)footprint.bytes / n);
    measure("selective tag", "@owner:{u%u}", owners);
    measure("selective range, and common tag", "@state:{s0|s1} @price:[%u %u.9]", owners);
    measure("selective word, and common word", "shoe m%u", owners);
    measure("half of all, sorted", "@state:{s%u};SORTBY;price;DESC", 2);
    measure("word in all documents", "shoe", 1);
    measure("negation", "-@state:{s%u}", 2);
    measure("fuzzy word", "%%m%u%%", owners);
}

static void measure_vectors(unsigned n)
{
    run("FT.CREATE;i;SCHEMA;v;VECTOR;FLAT;6;TYPE;FLOAT32;DIM;%u;DISTANCE_METRIC;COSINE", dimensions);
    run("FT.INFO;i");
    for (unsigned i = 0; i < n; i++) {
        for (unsigned j = 0; j < dimensions; j++) {
            vector[j] = (float)(mix((uint64_t)i * dimensions + j) % 2001) / 1000 - 1;
        }
        run("HSET;item:%u;v;?", i);
    }
    measure("10 nearest", "*=>[KNN 10 @v $v];PARAMS;2;v;?;NOCONTENT", 1);
    measure("within a radius", "@v:[VECTOR_RANGE 0.1 $v];PARAMS;2;v;?;NOCONTENT", 1);
}

int main(int argc, char **argv)
{
    const unsigned n = argc > 2 ? (unsigned)strtoul(argv[2], NULL, 10) : 0;
    dimensions = argc > 3 ? (unsigned)strtoul(argv[3], NULL, 10) : 0;
    require(n >= 10 && dimensions <= 4096 && strcmp(argv[1], dimensions > 0 ? "vectors" : "queries") == 0,
            "usage: search_bench queries DOCUMENTS | vectors COUNT DIMENSIONS");
    store = store_new(&(struct store_config){0});
    require(store != NULL, "out of memory");
    reply_record_init(&reply);
    static struct store_reply_ops ops;
    ops = *reply.reply.ops;
    ops.forms = NULL; /* only RESP2, as a connection takes only one form */
    reply.reply.ops = &ops;
    (dimensions > 0 ? measure_vectors : measure_queries)(n);
    reply_record_fini(&reply);
    store_free(store);
    return 0;
}
