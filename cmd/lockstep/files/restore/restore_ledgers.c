#include "cmd/lockstep/files/restore/restore_ledgers.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "store/ledger.h"
#include "store/ledger_search.h"

struct found_ledger {
    unsigned database;
    struct iovec key; /* a copy, since a suspension may move the key */
};

struct finding {
    const struct store *store;
    struct found_ledger *at; /* NULL in the first pass, which only counts */
    size_t n;
    bool lacks_memory;
};

static void found_cb(void *ctx, unsigned database, struct iovec key)
{
    struct finding *f = ctx;
    struct store_ledger_stats stats;

    if (!store_ledger_stats(f->store, database, key, &stats) || stats.consumers == 0) {
        return;
    }
    if (f->at != NULL) {
        void *copy = malloc(key.iov_len + 1);
        if (copy == NULL) {
            f->lacks_memory = true;
            return;
        }
        f->at[f->n] = (struct found_ledger){database, {memcpy(copy, key.iov_base, key.iov_len), key.iov_len}};
    }
    f->n++;
}

static int compare(const void *left, const void *right)
{
    const struct found_ledger *a = left, *b = right;
    const size_t a_len = a->key.iov_len, b_len = b->key.iov_len;
    const int order = memcmp(a->key.iov_base, b->key.iov_base, a_len < b_len ? a_len : b_len);

    if (a->database != b->database) {
        return a->database < b->database ? -1 : 1;
    }
    return order != 0 ? order : (a_len > b_len) - (a_len < b_len);
}

/* Finds all ledgers, and sorts them. Each suspension takes a revision, so all nodes need the same order, which the
 * search does not guarantee. */
static bool find_sorted(struct finding *f, struct store *store)
{
    struct store_ledger_search search = {.each = found_cb, .ctx = f};

    (void)store_ledger_search(store, &search, UINT64_MAX);
    f->at = calloc(f->n + 1, sizeof *f->at);
    f->n = 0;
    if (f->at == NULL) {
        return false;
    }
    (void)store_ledger_search(store, &search, UINT64_MAX);
    qsort(f->at, f->n, sizeof *f->at, compare);
    return !f->lacks_memory;
}

/* A key that does not fit ends with "...". */
static void key_format(char text[RESTORE_LEDGERS_KEY_BYTES], struct iovec key)
{
    const unsigned char *bytes = key.iov_base;
    size_t i = 0, len = 0;

    for (; i < key.iov_len && len + sizeof "\\xff..." <= RESTORE_LEDGERS_KEY_BYTES; i++) {
        const bool is_plain = bytes[i] >= ' ' && bytes[i] <= '~' && bytes[i] != '\\';
        len += (size_t)snprintf(text + len, RESTORE_LEDGERS_KEY_BYTES - len, is_plain ? "%c" : "\\x%02x", bytes[i]);
    }
    (void)snprintf(text + len, RESTORE_LEDGERS_KEY_BYTES - len, "%s", i < key.iov_len ? "..." : "");
}

bool restore_ledgers_take(struct restore_ledgers *ledgers, struct store *store, unsigned level,
                          char error[NEW_CLUSTER_ERROR_MAX])
{
    struct finding f = {.store = store};

    if (ledgers->suspends && level < LEVEL_TERMS) {
        (void)snprintf(error, NEW_CLUSTER_ERROR_MAX,
                       "--suspend-ledgers needs data of feature level %u, and the backup has level %u. Restore without "
                       "it, and keep the ledgers' clients stopped until lockstep ledger replay has finished",
                       LEVEL_TERMS, level);
        return false;
    }
    const bool ok = find_sorted(&f, store);
    for (size_t i = 0; i < f.n; i++) {
        if (ledgers->count < RESTORE_LEDGERS_NAMED) {
            ledgers->named[ledgers->count].database = f.at[i].database;
            key_format(ledgers->named[ledgers->count].key, f.at[i].key);
        }
        ledgers->count++;
        if (ok && ledgers->suspends) {
            store_ledger_suspend(store, f.at[i].database, f.at[i].key);
        }
        free(f.at[i].key.iov_base);
    }
    free(f.at);
    if (!ok) {
        (void)snprintf(error, NEW_CLUSTER_ERROR_MAX, "out of memory");
    }
    return ok;
}

void restore_ledgers_print(const struct restore_ledgers *ledgers, bool has_other_shards)
{
    if (ledgers->count == 0) {
        return;
    }
    printf("Archived ledgers%s, which may lack their newest transfers:\n", has_other_shards ? " of this shard" : "");
    for (unsigned i = 0; i < ledgers->count && i < RESTORE_LEDGERS_NAMED; i++) {
        printf("  database %u: %s\n", ledgers->named[i].database, ledgers->named[i].key);
    }
    if (ledgers->count > RESTORE_LEDGERS_NAMED) {
        printf("  and %" PRIu64 " more\n", ledgers->count - RESTORE_LEDGERS_NAMED);
    }
    printf("When the cluster runs, replay each: lockstep ledger replay KEY ARCHIVE\n%s\n",
           ledgers->suspends ? "They are suspended until then. To resume one without a replay: LEDGER.CONFIG KEY RESUME"
                             : "Keep their clients stopped until then.");
}

json_t *restore_ledgers_json(const struct restore_ledgers *ledgers)
{
    json_t *named = json_array();

    for (unsigned i = 0; i < ledgers->count && i < RESTORE_LEDGERS_NAMED; i++) {
        (void)json_array_append_new(
            named, json_pack("{s:i, s:s}", "database", (int)ledgers->named[i].database, "key", ledgers->named[i].key));
    }
    return json_pack("{s:I, s:b, s:o}", "count", (json_int_t)ledgers->count, "suspended", ledgers->suspends, "first",
                     named);
}
