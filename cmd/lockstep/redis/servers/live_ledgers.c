/* Copies the ledgers of a source that is a Lockstep. DUMP can't express them, so they come from a snapshot of each
 * group that has some. They are copied once, after all other keys: a ledger with money is never replaced. */
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/ledger/copy/extract.h"
#include "cmd/lockstep/ledger/copy/upload.h"
#include "cmd/lockstep/redis/servers/live.h"
#include "cmd/lockstep/storage/spool.h"

struct wanted {
    const struct name *name;
    struct source *source;
    char group[NODE_GROUP_NAME_MAX];
    bool is_done;
};

struct ledger_copy {
    struct live *live;
    struct wanted *wanted;
    size_t n;
    struct ledger_client client;
    struct upload upload;
    uint64_t added; /* entries of the ledger that is being copied */
    struct group_data dataset;
};

static void choose(struct ledger_copy *c, const struct wanted *w)
{
    c->client =
        (struct ledger_client){.target = &c->live->import->target, .key = w->name->text, .database = w->name->database};
}

static void leave_out(struct ledger_copy *c, struct wanted *w, const char *why)
{
    w->is_done = true;
    c->live->import->refused++;
    import_report(c->live->import, w->name->database, w->name->text, "the ledger was left out: %s", why);
}

static bool record_cb(void *ctx, const struct record *record)
{
    struct ledger_copy *c = ctx;
    if (c->upload.records == 0) {
        c->added = record_number(record, "added");
    }
    return upload_add(&c->upload, record, c->upload.records + 1);
}

static bool upload_ledger(struct ledger_copy *c, struct store *store)
{
    struct ledger_client *client = &c->client;
    const bool is_other_type =
        !ledger_client_info(client, &(struct record){0}) && ledger_client_error_is(client, "WRONGTYPE");
    if ((is_other_type && !ledger_client_call(client, LEDGER_ARGS("DEL", ledger_key_arg), NULL)) ||
        !upload_begin(&c->upload, client)) {
        return false;
    }
    if (!extract_records(client, store, record_cb, c)) {
        upload_abort(&c->upload);
        return false;
    }
    return upload_commit(&c->upload);
}

/* Checks that the source has no newer entries than the snapshot. COMMIT has verified the copy itself. */
static void check_current(struct ledger_copy *c, const struct wanted *w)
{
    struct import *import = c->live->import;
    struct record info = {0};
    struct iovec reply;
    const bool is_known = source_stream_info(w->source, w->name, &reply) && record_append_reply(&info, reply);
    if (is_known && record_number(&info, "entries-added") == c->added) {
        import->equal++;
        return;
    }
    import->different++;
    import_report(import, w->name->database, w->name->text,
                  "differs: %s. Stop the ledger's clients, remove the copy with LEDGER.DROP, and import again",
                  is_known ? "the source has newer entries" : w->source->error);
}

static bool is_due(const struct ledger_copy *c, const struct wanted *w)
{
    return !w->is_done && strcmp(w->group, c->dataset.fetch.group) == 0;
}

static bool store_cb(void *ctx, struct store *store)
{
    struct ledger_copy *c = ctx;
    for (struct wanted *w = c->wanted; w < c->wanted + c->n; w++) {
        choose(c, w);
        if (!is_due(c, w) || !extract_has_key(&c->client, store)) {
            continue;
        }
        if (!upload_ledger(c, store)) {
            leave_out(c, w, c->client.error);
            continue;
        }
        w->is_done = true;
        c->live->import->keys++;
        if (c->live->import->checks) {
            check_current(c, w);
        }
    }
    return true;
}

/* Until connection_use(NULL), connections to nodes go to the source. */
static void aim_at_source(struct ledger_copy *c, const char *group)
{
    const struct source_access *access = &c->live->servers[0].access;
    connection_use(&(struct connection_login){access->user, access->password, access->uses_tls ? &access->tls : NULL});
    c->dataset = (struct group_data){
        .backup = "",
        .seeds = {.at = {access->address}, .n = 1},
        .fetch = {.group = group, .timeout_ms = c->live->query->timeout_ms, .quiet = c->live->import->quiet}};
}

static void copy_group(struct ledger_copy *c, const char *group)
{
    struct group_data *d = &c->dataset;
    struct spool spool;
    aim_at_source(c, group);
    d->beside = spool.path;
    bool ok = spool_open(&spool, "source", d->error) && group_data_init(d);
    connection_use(NULL);
    for (unsigned i = 0; ok && i < d->set.n; i++) {
        ok = group_data_load(d, i, store_cb, c);
    }
    group_data_fini(d);
    d->beside = NULL;
    spool_close(&spool);
    ledger_client_fail(&c->client, "it needs a snapshot of the source, as for lockstep backup: %s",
                       ok ? "that lacks the key" : d->error);
    for (struct wanted *w = c->wanted; w < c->wanted + c->n; w++) {
        if (is_due(c, w)) {
            leave_out(c, w, c->client.error);
        }
    }
}

void live_copy_ledgers(struct live *live)
{
    struct ledger_copy *c = record_allocated(calloc(1, sizeof *c));
    c->live = live;
    c->n = live->ledgers.n;
    c->wanted = record_allocated(calloc(c->n + 1, sizeof *c->wanted));
    aim_at_source(c, "");
    for (size_t i = 0; i < c->n; i++) {
        struct wanted *w = &c->wanted[i];
        const bool has_one_group = i > 0 && !c->wanted[0].is_done && c->wanted[0].group[0] == '\0';
        w->name = &live->ledgers.at[i];
        w->source = &live->servers[topology_owner(&live->topology, w->name->text)].source;
        choose(c, w);
        if (!has_one_group && !extract_group(&c->client, &c->dataset, w->group)) {
            leave_out(c, w, c->client.error);
        }
    }
    connection_use(NULL);
    for (size_t i = 0; i < c->n; i++) {
        if (!c->wanted[i].is_done) {
            copy_group(c, c->wanted[i].group);
        }
    }
    free(c->wanted);
    free(c);
}
