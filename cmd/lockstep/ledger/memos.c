#include "cmd/lockstep/ledger/memos.h"

#include <inttypes.h>
#include <stdlib.h>

#include "cmd/lockstep/ledger/archive/checkpoint.h"
#include "cmd/lockstep/ledger/ledger_reader.h"

static struct hold *wanted(const struct memos *m, struct iovec id)
{
    return named_find(&m->wanted.holds, (struct named){id, 0});
}

void memos_want(struct memos *m, struct iovec id)
{
    if (wanted(m, id) == NULL) {
        balances_hold(&m->wanted, &(struct hold){.key.name = id, .is_inferred = true});
        m->n_missing++;
    }
}

static void found_cb(void *ctx, void *item)
{
    struct memos *m = ctx;
    const struct hold *found = item, *hold = wanted(m, found->key.name);
    if (hold != NULL && hold->is_inferred && !found->is_inferred) {
        balances_hold(&m->wanted, &(struct hold){.key.name = found->key.name, .memo = found->memo});
        m->n_missing--;
    }
}

struct asking {
    struct ledger_client *client;
    struct balances found;
    bool ok;
};

static void answered_cb(void *ctx, uint64_t tag, const struct reply_item *reply)
{
    struct asking *a = ctx;
    struct record r = {0};
    (void)tag;
    if (reply_is_aggregate(reply) && record_append_reply(&r, ledger_client_reply(a->client)) &&
        record_get(&r, "legs").iov_base != NULL) {
        balances_hold(&a->found, &(struct hold){.key.name = record_get(&r, "id"), .memo = record_get(&r, "data")});
    }
}

static void ask_cb(void *ctx, void *item)
{
    struct asking *a = ctx;
    const struct iovec argv[] = {request_arg("LEDGER.GET"), a->client->key, ((const struct hold *)item)->key.name};
    a->ok = a->ok && target_add(a->client->target,
                                &(struct target_request){.database = a->client->database, .argv = argv, .argc = 3});
}

bool memos_ask(struct memos *m, struct ledger_client *client)
{
    struct asking a = {.client = client, .ok = true};
    client->target->answered = answered_cb;
    client->target->ctx = &a;
    named_each(m->wanted.holds, ask_cb, &a);
    const bool ok = (a.ok && target_finish(client->target)) || ledger_client_unreachable(client);
    client->target->ctx = NULL;
    named_each(a.found.holds, found_cb, m);
    balances_fini(&a.found);
    return ok;
}

static bool search(struct memos *m, struct ledger_client *client, const char *archive, uint64_t ms)
{
    enum ledger_reader_status status = LEDGER_READER_ENTRY;
    struct balances open = {0};
    struct journal_leg leg;
    struct ledger_reader h;
    bool found = false, ok = ledger_reader_init(&h, client, archive, false) &&
                             ledger_reader_seek_checkpoint(&h, ms, &found) &&
                             (found || ledger_client_fail(client, "the archive has no checkpoint before the period")) &&
                             ledger_reader_next(&h) == LEDGER_READER_ENTRY && h.checkpoint != NULL &&
                             checkpoint_read_holds(&h.segments, h.checkpoint, &open);
    while (ok && status == LEDGER_READER_ENTRY && h.ms < ms && (ok = journal_leg_of(client, &h.entry, &leg))) {
        balances_follow_holds(&open, &h.entry, &leg);
        status = ledger_reader_next_past(&h);
    }
    ok = ok && (status == LEDGER_READER_ENTRY || status == LEDGER_READER_END) && ledger_reader_prove(&h);
    if (ok) {
        named_each(open.holds, found_cb, m);
    }
    ledger_reader_fini(&h);
    balances_fini(&open);
    return ok;
}

void memos_fill(struct memos *m, struct ledger_client *client, const char *archive, uint64_t ms, struct lines *rows)
{
    struct lines filled = {0}, room = {0};
    struct record row;
    const bool has_failed = m->n_missing > 0 && archive != NULL && !search(m, client, archive, ms);
    if (m->n_missing > 0) {
        fprintf(stderr, "lockstep ledger statement: note: the data of %" PRIu64 " transfers was not found: %s\n",
                m->n_missing,
                has_failed        ? client->error
                : archive == NULL ? "give --archive"
                                  : "give an earlier --from");
    }
    for (size_t at = 0; record_from_lines(&row, rows, &at, &room);) {
        const struct hold *hold = wanted(m, record_get(&row, "id"));
        if (hold != NULL && hold->memo.iov_len > 0 && record_get(&row, "data").iov_base == NULL) {
            record_append(&row, "data", hold->memo);
        }
        record_to_json(&filled, &row);
    }
    free(room.data);
    free(rows->data);
    *rows = filled;
}

void memos_fini(struct memos *m)
{
    balances_fini(&m->wanted);
    m->n_missing = 0;
}
