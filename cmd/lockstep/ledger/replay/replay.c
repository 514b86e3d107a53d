/* `lockstep ledger replay`: makes the archived changes again that a restore has lost.
 *
 * An *exact* replay gives each entry its old number and id, so the hash chain and the archive go on as if nothing had
 * happened. Several ledgers stop before the first payment between them that only one archive has. If a ledger has been
 * used since the restore, its changes are appended instead, and only such payments are left out. A replay can be
 * repeated. */
#include "cmd/lockstep/ledger/replay/replay.h"

#include <inttypes.h>
#include <stdlib.h>

#include "cmd/lockstep/ledger/replay/halves.h"

bool replay_fail(struct replay *r, struct replay_ledger *l)
{
    r->failed = l;
    return r->n > 1 ? ledger_client_fail(r->client, "%.*s: %s", RECORD_SHOWN(l->client.key), l->client.error)
                    : ledger_client_fail(r->client, "%s", l->client.error);
}

static bool find_fork(struct replay *r, struct replay_ledger *l, const struct chain *head, struct fork *fork)
{
    return fork_find(&l->client, l->place, head, fork) || replay_fail(r, l);
}

/* Plans the replay without changing any ledger. `used`, unless NULL, is a ledger that has refused an exact change. */
static bool plan(struct replay *r, const struct replay_ledger *used, const struct chain *head)
{
    bool appends = r->options->append;
    for (struct replay_ledger *l = r->ledgers; l < r->ledgers + r->n; l++) {
        if (!find_fork(r, l, head, &l->fork)) {
            return false;
        }
        if (!ledger_client_ask_level(&l->client)) {
            return replay_fail(r, l);
        }
        if (l->fork.has_terms && !l->client.has_terms) {
            (void)ledger_client_fail(
                &l->client,
                "the archive is from feature level 12 or later, and the backup is older: run lockstep upgrade first");
            return replay_fail(r, l);
        }
        l->is_exact = l != used && (!l->fork.is_used || l->fork.common.n == l->fork.end.n);
        l->cut_n = UINT64_MAX;
        l->exact_n = l->n_left_out = l->left_out.len = 0;
        appends = appends || !l->is_exact;
    }
    r->is_side_by_side = r->n > 1 && appends;
    if (!halves_collect(r)) {
        return false;
    }
    if (r->n > 1 && !appends) {
        halves_choose_cutoff(r);
    }
    return true;
}

static bool verify(struct replay *r, struct replay_ledger *l)
{
    struct fork fork;
    if (l->exact_n == 0 || !l->is_exact) {
        return true;
    }
    return find_fork(r, l, &(struct chain){0}, &fork) &&
           (fork.common.n >= l->exact_n ||
            ledger_client_fail(&l->client,
                               "after the replay, the journal differs from the archive after entry %" PRIu64,
                               fork.common.n) ||
            replay_fail(r, l));
}

/* True if an exact replay was refused because a client or consumer has changed the ledger meanwhile. */
static bool has_moved_on(const struct replay_ledger *l)
{
    return l->is_exact &&
           (ledger_client_error_is(&l->client, "NOENTRY") || ledger_client_error_is(&l->client, "IDREUSED"));
}

/* Sends the changes, and plans again whenever a ledger has moved on, or has made room. */
static bool send_all(struct replay *r)
{
    const struct replay_ledger *used = NULL;
    while (!replay_changes(r)) {
        const bool is_full = ledger_client_error_is(&r->failed->client, "OOM");
        if (is_full && !replay_await_memory(r->failed)) {
            return replay_fail(r, r->failed);
        }
        if (!is_full && (used != NULL || !has_moved_on(r->failed))) {
            return false;
        }
        used = is_full ? used : r->failed;
        if (!plan(r, used, &(struct chain){0})) {
            return false;
        }
    }
    return true;
}

/* Resumes the ledger if the replay is complete. Otherwise it stays suspended, since a client's first transfer would
 * take away the operator's choice of how to continue. */
static bool resume(struct replay *r, struct replay_ledger *l, bool is_complete)
{
    struct journal_info info;
    if (!journal_info(&l->client, "", &info)) {
        return replay_fail(r, l);
    }
    if (!info.is_suspended && l->n_replayed > 0 && l->client.has_terms) {
        replay_note(r, l,
                    "note: the ledger was not suspended. If clients have used it, ids that it refused over ten minutes "
                    "ago, and captures that got -NOTPENDING, may be paid now without being named");
    }
    if (info.is_suspended && !is_complete) {
        replay_note(r, l, "note: the ledger stays suspended. To open it as it is, send LEDGER.CONFIG %.*s RESUME",
                    RECORD_SHOWN(l->client.key));
        return true;
    }
    return !l->client.has_terms ||
           ledger_client_call(&l->client, LEDGER_ARGS("LEDGER.CONFIG", ledger_key_arg, "RESUME"), NULL) ||
           replay_fail(r, l);
}

static bool run(struct replay *r)
{
    struct replay_ledger *const end = r->ledgers + r->n;
    bool ok = true, leaves_out = false;
    for (struct replay_ledger *l = r->ledgers; ok && l < end; l++) {
        ok = replay_prepare(r, l);
    }
    ok = ok && plan(r, NULL, &r->options->head);
    for (struct replay_ledger *l = r->ledgers; ok && l < end; l++) {
        ok = replay_settings(r, l);
        replay_plan_memory(r, l);
    }
    if (ok && !send_all(r)) {
        return ledger_client_fail(
            r->client, "%s. When that is resolved, run the same command again: replayed holds stay open until then",
            r->client->error);
    }
    for (struct replay_ledger *l = r->ledgers; ok && l < end; l++) {
        ok = (replay_restore_keep(l) || replay_fail(r, l)) && verify(r, l) && replay_refusals(r, l);
        leaves_out = leaves_out || l->n_left_out > 0;
    }
    ok = ok && halves_check(r);
    for (struct replay_ledger *l = r->ledgers; ok && l < end; l++) {
        ok = resume(r, l, !leaves_out && !r->is_incomplete);
    }
    return ok;
}

int action_replay(struct ledger_client *client, const struct ledger_options *options)
{
    struct replay r = {.options = options,
                       .client = client,
                       .ledgers = record_allocated(calloc(options->n_keys, sizeof *r.ledgers)),
                       .n = options->n_keys};
    for (unsigned i = 0; i < r.n; i++) {
        r.ledgers[i].client = *client;
        r.ledgers[i].client.key = request_arg(options->keys[i]);
        (void)ledger_archive_location(r.ledgers[i].place, options->operand, options->keys[i]);
    }
    const bool is_reached = r.n == 1 || ledger_client_reach_all_shards(client);
    const int code = is_reached && run(&r) ? replay_report(&r) : EXIT_FAILED;
    client->target->ctx = NULL;
    for (struct replay_ledger *l = r.ledgers; l < r.ledgers + r.n; l++) {
        balances_fini(&l->open);
        free(l->settings.data);
        free(l->halves.data);
        free(l->left_out.data);
    }
    free(r.ledgers);
    free(r.texts.data);
    return code;
}
