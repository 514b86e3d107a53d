#include "store/keyspace/databases/database.h"

#include <assert.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/keyspace/state.h"

/* --- Sums --------------------------------------------------------------------------------------------------------- */

uint64_t database_digests(unsigned number, uint64_t key_digests, uint64_t n_keys)
{
    if (number == 0 || n_keys == 0) {
        return key_digests;
    }
    const uint64_t words[3] = {key_digests, n_keys, number};
    return XXH3_64bits(words, sizeof words);
}

static void sums_add(struct database_sums *sums, unsigned number, const struct database *database)
{
    sums->digests += database_digests(number, database->key_digests, database->table.n_keys);
    sums->n_keys += database->table.n_keys;
    sums->n_deadlines += database->deadlines.n;
    sums->logical_bytes += database->logical_bytes;
}

static void sums_take(struct database_sums *sums, unsigned number, const struct database *database)
{
    sums->digests -= database_digests(number, database->key_digests, database->table.n_keys);
    sums->n_keys -= database->table.n_keys;
    sums->n_deadlines -= database->deadlines.n;
    sums->logical_bytes -= database->logical_bytes;
}

static struct database selected_parts(const struct store *store)
{
    return (struct database){.table = store->table,
                             .deadlines = store->deadlines,
                             .key_digests = store->key_digests,
                             .logical_bytes = store->logical_bytes};
}

struct database_sums database_sums(const struct store *store)
{
    const struct database selected = selected_parts(store);
    struct database_sums sums = store->others;
    sums_add(&sums, store->selected, &selected);
    return sums;
}

/* --- Selecting ---------------------------------------------------------------------------------------------------- */

/* Move the selected database's table and queue to store->databases. The caller must select another one next. */
static void put_away(struct store *store)
{
    struct database *database = &store->databases[store->selected];
    *database = selected_parts(store);
    sums_add(&store->others, store->selected, database);
}

static void take_out(struct store *store, unsigned number)
{
    const struct database *database = &store->databases[number];
    sums_take(&store->others, number, database);
    store->table = database->table;
    store->deadlines = database->deadlines;
    store->key_digests = database->key_digests;
    store->logical_bytes = database->logical_bytes;
    store->selected = number;
}

static bool is_created(const struct database *database)
{
    return database->table.n_segments > 0;
}

/* Create a database, with its number as the table's id. SWAPDB exchanges ids, but only between existing databases, so
 * this id is still unused. */
static void create(struct store *store, unsigned number)
{
    struct database *database = &store->databases[number];
    table_init(&database->table, store->memory, store->table.seed, number);
    deadlines_init(&database->deadlines, store->memory);
    store->n_databases = number < store->n_databases ? store->n_databases : number + 1;
}

void database_select_other(struct store *store, unsigned number)
{
    assert(number < DATABASES_ALL);
    put_away(store);
    if (!is_created(&store->databases[number])) {
        create(store, number);
    }
    take_out(store, number);
}

const struct table *database_table(const struct store *store, unsigned number)
{
    assert(number < DATABASES_ALL);
    return number == store->selected ? &store->table : &store->databases[number].table;
}

const struct deadlines *database_deadlines(const struct store *store, unsigned number)
{
    return number == store->selected ? &store->deadlines : &store->databases[number].deadlines;
}

uint64_t database_bytes(const struct store *store, unsigned number)
{
    return number == store->selected ? store->logical_bytes : store->databases[number].logical_bytes;
}

static void exchange_numbers(uint64_t *a, uint64_t *b)
{
    const uint64_t before = *a;
    *a = *b;
    *b = before;
}

void database_exchange(struct store *store, unsigned a, unsigned b)
{
    const unsigned selected = store->selected;
    database_select(store, a); /* selecting creates a database, and both must exist */
    database_select(store, b);
    put_away(store);
    struct database *x = &store->databases[a], *y = &store->databases[b];
    sums_take(&store->others, a, x);
    sums_take(&store->others, b, y);
    const struct database before = *x;
    exchange_numbers(&store->protected[a], &store -> protected[b]);
    exchange_numbers(&store->protected_beneath[a], &store->protected_beneath[b]);
    *x = *y;
    *y = before;
    sums_add(&store->others, a, x);
    sums_add(&store->others, b, y);
    take_out(store, selected);
}

/* --- All ---------------------------------------------------------------------------------------------------------- */

void databases_init(struct store *store, uint64_t seed)
{
    memset(store->databases, 0, sizeof store->databases);
    memset(store->idmp_bytes, 0, sizeof store->idmp_bytes);
    store->others = (struct database_sums){0};
    store->selected = 0;
    store->n_databases = 1;
    store->key_digests = 0;
    store->logical_bytes = 0;
    table_init(&store->table, store->memory, seed, 0);
    deadlines_init(&store->deadlines, store->memory);
}

void databases_take(struct store *store, struct store *from)
{
    put_away(from);
    memcpy(store->databases, from->databases, sizeof store->databases);
    memcpy(store->idmp_bytes, from->idmp_bytes, sizeof store->idmp_bytes);
    store->others = from->others;
    store->n_databases = from->n_databases;
    take_out(store, 0);
}

void databases_fini(struct store *store, bool with_tables)
{
    put_away(store);
    for (unsigned i = 0; i < store->n_databases; i++) {
        deadlines_fini(&store->databases[i].deadlines);
        if (with_tables) {
            table_fini(&store->databases[i].table);
        }
    }
}
