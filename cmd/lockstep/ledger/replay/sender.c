/* Sends the lost changes of a replay. Each ledger has a sender, which reads its archive and pipelines the commands.
 *
 * An exact change can't be refused, so such ledgers are replayed one after the other. An appended one can. So if any of
 * several ledgers is appended to, a sender that reaches a half waits for the partner's sender, and a script then makes
 * both halves or neither. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/ledger/replay/change.h"
#include "cmd/lockstep/ledger/replay/conflicts.h"
#include "cmd/lockstep/ledger/replay/halves.h"
#include "cmd/lockstep/progress.h"

#define PAID_BEFORE "the id had paid before"

/* ARGV has the number of words of the first LEDGER.REPLAY, and then the words of both. */
static const char pair_script[] = "local n = ARGV[1] + 1\n"
                                  "local halves = {{unpack(ARGV, 2, n)}, {unpack(ARGV, n + 1)}}\n"
                                  "for _, words in ipairs(halves) do\n"
                                  "  local reply = redis.pcall(words[1], words[2], words[3], words[4], 'TRY', "
                                  "unpack(words, 6))\n"
                                  "  if type(reply) == 'table' and reply.err then return reply end\n"
                                  "end\n"
                                  "return {redis.call(unpack(halves[1])), redis.call(unpack(halves[2]))}";

struct sender {
    struct replay *replay;
    struct replay_ledger *ledger;
    struct ledger_client offline;
    struct ledger_reader reader;
    struct conflicts conflicts;
    struct progress progress;
    /* `sent` has the entries of the current file. A command's tag gives the offset of its entries there. */
    struct lines sent, room;
    /* The current change */
    struct change change;
    size_t change_at;
    uint64_t change_n;
    bool is_transfer, is_timeout;
    enum conflict conflict;
    bool has_change; /* false once the archive has no more changes */
    bool has_failed;
};

static void set_halves(const struct sender *s, uint64_t n, enum half_state state)
{
    struct half *first;
    for (size_t i = halves_of_change(s->ledger, n, &first); i-- > 0;) {
        first[i].state = state;
    }
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

static void note_left_out(struct sender *s, size_t at, struct iovec error)
{
    struct record entry;
    s->ledger->n_left_out++;
    for (bool more = true; more && record_from_lines(&entry, &s->sent, &at, &s->room);
         more = !record_has(&entry, "left", "0")) {
        set_halves(s, record_number(&entry, "n"), HALF_LEFT_OUT);
        entry.n = entry.n < RECORD_FIELDS_MAX - 2 ? entry.n : RECORD_FIELDS_MAX - 2;
        record_append(&entry, "ledger", s->ledger->client.key);
        record_append(&entry, "error", error);
        record_to_json(&s->ledger->left_out, &entry);
    }
}

/* True if the error is about this change only. Any other error would hit the following changes too. */
static bool is_refusal(const struct reply_item *reply)
{
    static const char *const codes[] = {"NOACCOUNT", "NOTSAMEUNIT", "NOFUNDS",     "OVERFLOW",   "FROZEN",
                                        "CLOSED",    "IDREUSED",    "IDEXPIRED",   "NOTPENDING", "INUSE",
                                        "NOTPAID",   "TRIMMED",     "OVERPAYMENT", "ERR"};
    bool found = false;
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        found = found || reply_has_code(reply, codes[i]);
    }
    return found;
}

/* Warns that a replayed change has overruled a refusal or a timeout. A client may have acted on the earlier outcome,
 * for example by paying under another id. */
static void note_overruled(struct sender *s, size_t at)
{
    struct record entry;
    if (record_from_lines(&entry, &s->sent, &at, &s->room)) {
        const bool had_timed_out = record_has(&entry, "kind", "post") || record_has(&entry, "kind", "void");
        s->replay->n_overruled++;
        progress_clear();
        replay_note(s->replay, s->ledger,
                    "CHANGED: \"%.*s\" had %s, and is now the archived %.*s of %.*s from %.*s to %.*s",
                    RECORD_SHOWN(record_get(&entry, "id")), had_timed_out ? "timed out" : "been refused",
                    RECORD_SHOWN(record_get(&entry, "kind")), RECORD_SHOWN(record_get(&entry, "amount")),
                    RECORD_SHOWN(record_get(&entry, "from")), RECORD_SHOWN(record_get(&entry, "to")));
    }
}

/* Records the outcome of an accepted change. `map` is the reply of WITHSTATUS, or null. */
static void note_made(struct sender *s, size_t at, struct iovec map)
{
    struct record status = {0};
    if (!record_append_reply(&status, map) || !record_has(&status, "replayed", "1")) {
        s->ledger->n_replayed++;
        if (record_has(&status, "overrules", "1")) {
            note_overruled(s, at);
        }
    } else if (journal_id_ms(record_get(&status, "entry")) < journal_id_ms(request_arg(s->ledger->fork.common.id))) {
        note_left_out(s, at, request_arg(PAID_BEFORE));
    } else {
        s->ledger->n_present++;
    }
}

/* Handles the reply to a change. `tag` is twice the offset of its entries in `sent`, plus 1 if the change is exact. */
static void answered_cb(void *ctx, uint64_t tag, const struct reply_item *reply)
{
    struct sender *s = ctx;
    if (!reply_is_error(reply)) {
        note_made(s, tag / 2, reply_is_aggregate(reply) ? ledger_client_reply(&s->ledger->client) : (struct iovec){0});
    } else if (tag % 2 == 0 && is_refusal(reply)) {
        note_left_out(s, tag / 2, reply_item_bytes(reply));
    } else {
        s->has_failed = s->has_failed || !ledger_client_refused(&s->ledger->client, reply);
    }
}

static bool finish(struct sender *s)
{
    struct ledger_client *client = &s->ledger->client;
    return (target_finish(client->target) || ledger_client_unreachable(client)) && !s->has_failed;
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

/* Awaits the replies for the current file, and acknowledges it if it was replayed exactly. The acknowledgement compares
 * the hashes, and lets the ledger trim during a long replay. */
static bool end_file(struct sender *s)
{
    struct replay_ledger *l = s->ledger;
    const struct ledger_reader *h = &s->reader;
    const bool ok = finish(s);
    s->sent.len = 0;
    if (!s->replay->options->quiet) {
        progress_bar(&s->progress);
    }
    return ok && (l->exact_n != h->n || !l->fork.is_same_chain || !l->fork.has_consumer || h->chain.n != h->n ||
                  journal_acknowledge(&l->client, h->segments.consumer, &h->segment.last, &h->chain, NULL));
}

static bool take_entry(struct sender *s)
{
    const struct record *entry = &s->reader.entry;
    struct replay_ledger *l = s->ledger;
    struct journal_leg leg;
    if (!journal_leg_of(&l->client, entry, &leg) || !change_add(&s->change, entry)) {
        return ledger_client_fail(&l->client, "entry %" PRIu64 " of the archive is invalid", s->reader.n);
    }
    s->is_transfer = record_has(entry, "kind", "transfer");
    s->is_timeout = record_has(entry, "kind", "timeout");
    if ((s->reader.n < l->cut_n || s->is_timeout) && s->change.terms.deadline_ms == 0) {
        balances_follow_holds(&l->open, entry, &leg);
    }
    record_to_json(&s->sent, entry);
    s->progress.done = ++s->progress.n;
    s->has_change = s->change.is_whole;
    s->conflict = s->has_change && !s->change.is_exact ? conflicts_check(&s->conflicts, entry) : CONFLICT_NONE;
    return true;
}

static bool fail_archive(struct sender *s)
{
    return ledger_client_fail(&s->ledger->client, "the archive can no longer be read: %s", s->offline.error);
}

/* Advances to the next change. */
static bool advance(struct sender *s)
{
    const struct fork *fork = &s->ledger->fork;
    struct ledger_reader *h = &s->reader;
    if (s->has_change && (h->n == h->segment.last.n || s->has_failed) && !end_file(s)) {
        return false;
    }
    s->has_change = false;
    s->change_at = s->sent.len;
    s->change_n = (h->n > fork->common.n ? h->n : fork->common.n) + 1;
    while (!s->has_change && s->change_n <= fork->end.n && h->n < fork->end.n) {
        if (ledger_reader_next(h) != LEDGER_READER_ENTRY) {
            return fail_archive(s);
        }
        if (h->n > fork->common.n && !take_entry(s)) {
            return false;
        }
    }
    return true;
}

/* An exact change undoes the timeouts since the restore, so that replayed captures find their holds. The first change
 * may be left out, so a TRY whose outcome is ignored does that instead. */
static bool reopen_holds(struct replay_ledger *l)
{
    char ms[RECORD_DIGITS_MAX], n[RECORD_DIGITS_MAX];
    (void)record_digits(ms, l->fork.lost_ms);
    (void)record_digits(n, l->fork.common.n + 1);
    return ledger_client_call(&l->client,
                              LEDGER_ARGS("LEDGER.REPLAY", ms, n, l->fork.common.n > 0 ? l->fork.common.id : "0", "TRY",
                                          ledger_key_arg, "lockstep-replay", "from", "to", "1"),
                              NULL) ||
           !l->client.is_transient;
}

static bool sender_init(struct sender *s, struct replay *r, struct replay_ledger *l)
{
    const struct fork *fork = &l->fork;
    *s = (struct sender){
        .replay = r,
        .ledger = l,
        .offline = {.key = l->client.key, .database = l->client.database},
        .progress = {.begun_ms = now_ms(), .things = "entries", .of = fork->end.n - fork->common.n},
        .change = {
            .key = l->client.key, .is_exact = l->is_exact, .previous = fork->common, .hold_s = replay_hold_s(r)}};
    if (fork->common.n == fork->end.n) {
        return true;
    }
    if (!ledger_reader_init(&s->reader, &s->offline, l->place, false) ||
        !ledger_reader_seek(&s->reader, fork->lost_ms)) {
        return fail_archive(s);
    }
    return (l->is_exact
                ? !r->is_side_by_side || reopen_holds(l)
                : conflicts_init(&s->conflicts, &l->client, fork->common, journal_id_ms(request_arg(fork->end.id)))) &&
           advance(s);
}

static void sender_fini(struct sender *s)
{
    ledger_reader_fini(&s->reader);
    conflicts_fini(&s->conflicts);
    change_fini(&s->change);
    free(s->sent.data);
    free(s->room.data);
    *s = (struct sender){0};
}

/* --- Sending ------------------------------------------------------------------------------------------------------ */

/* Leaves out the current change. Later changes then can't keep their old entry numbers. */
static void leave_out(struct sender *s, struct iovec error)
{
    struct replay_ledger *l = s->ledger;
    note_left_out(s, s->change_at, error);
    s->change.is_exact = false;
    l->is_exact = l->is_exact && s->change_n >= l->cut_n;
    l->cut_segment = s->change_n == l->cut_n ? s->reader.segment.number : l->cut_segment;
}

static void note_sent(struct sender *s)
{
    set_halves(s, s->change_n, HALF_MADE);
    s->ledger->exact_n = s->change.is_exact ? s->reader.n : s->ledger->exact_n;
}

static bool send_change(struct sender *s)
{
    struct ledger_client *client = &s->ledger->client;
    const struct target_request request = {.database = client->database,
                                           .argv = s->change.argv,
                                           .argc = s->change.argc,
                                           .tag = 2 * s->change_at + s->change.is_exact};
    note_sent(s);
    client->target->answered = answered_cb;
    client->target->ctx = s;
    return target_add(client->target, &request) || ledger_client_unreachable(client);
}

/* Returns why the change must not be sent, or NULL. A timeout after the cut is sent, so that its hold stays expired. */
static const char *reason_to_skip(const struct sender *s, char text[LEDGER_CLIENT_ERROR_MAX])
{
    struct half *first;
    for (size_t i = s->replay->n > 1 ? halves_of_change(s->ledger, s->change_n, &first) : 0; i-- > 0;) {
        const struct iovec partner = half_partner_key(s->replay, first + i);
        if (half_is_alone(first + i)) {
            snprintf(text, LEDGER_CLIENT_ERROR_MAX,
                     first[i].mate != NULL      ? "its half in %.*s is left out"
                     : first[i].partner != NULL ? "the archive of %.*s lacks its other half"
                                                : "its other half is in %.*s, which was not named",
                     RECORD_SHOWN(partner));
            return text;
        }
    }
    if (s->change_n >= s->ledger->cut_n && !s->is_timeout) {
        return "it follows a payment that is left out";
    }
    return s->conflict == CONFLICT_REUSED_ID       ? PAID_BEFORE
           : s->conflict == CONFLICT_NEWER_SETTING ? "the setting has changed since the restore"
                                                   : NULL;
}

/* Sends or leaves out the change, and advances. */
static bool step(struct sender *s)
{
    char text[LEDGER_CLIENT_ERROR_MAX];
    const char *obstacle = reason_to_skip(s, text);
    if (obstacle != NULL) {
        leave_out(s, request_arg(obstacle));
    } else if (s->conflict == CONFLICT_PRESENT) {
        s->ledger->n_present++;
    } else if (!send_change(s)) {
        return false;
    }
    return advance(s);
}

static bool send_pair(struct sender *const pair[2])
{
    struct ledger_client *client = &pair[0]->ledger->client;
    char digits[RECORD_DIGITS_MAX];
    struct iovec argv[6 + 2 * CHANGE_ARGS_MAX] = {
        request_arg("EVAL"), request_arg(pair_script),    request_arg("2"),
        client->key,         pair[1]->ledger->client.key, record_digits(digits, pair[0]->change.argc)};
    struct target_request request = {.database = client->database, .argv = argv, .argc = 6};
    struct reply_item reply;
    for (unsigned i = 0; i < 2; request.argc += pair[i++]->change.argc) {
        memcpy(argv + request.argc, pair[i]->change.argv, pair[i]->change.argc * sizeof *argv);
    }
    if (!target_call(client->target, &request, &reply)) {
        return ledger_client_unreachable(client);
    }
    if (pair[0]->has_failed) {
        return false;
    }
    if (reply_has_code(&reply, "ERR")) {
        return ledger_client_fail(client, "%.*s. Appending to several ledgers needs feature level 11", (int)reply.len,
                                  reply.text);
    }
    if (reply_is_error(&reply) && !is_refusal(&reply)) {
        return ledger_client_refused(client, &reply);
    }
    struct reply_cursor replies = client->target->inside;
    for (unsigned i = 0; i < 2; i++) {
        struct iovec map = {0};
        if (reply_is_error(&reply)) {
            leave_out(pair[i], reply_item_bytes(&reply));
        } else {
            note_sent(pair[i]);
            (void)record_take_value(&replies, &map);
            note_made(pair[i], pair[i]->change_at, map);
        }
    }
    return true;
}

/* Returns the partner's half that the current change waits for, or NULL if the change can proceed. */
static const struct half *awaited(const struct sender *s)
{
    char text[LEDGER_CLIENT_ERROR_MAX];
    struct half *first;
    const bool waits = s->is_transfer && halves_of_change(s->ledger, s->change_n, &first) == 1 && first->mate != NULL &&
                       first->mate->state == HALF_LOST && reason_to_skip(s, text) == NULL;
    return waits ? first->mate : NULL;
}

/* Goes on until the sender waits for a partner that has not reached the payment. */
static bool run_until_blocked(struct sender *senders, struct sender *s, bool *has_moved)
{
    while (s->has_change) {
        const struct half *mate = awaited(s);
        struct sender *other = mate != NULL ? &senders[mate->ledger - s->replay->ledgers] : NULL;
        if (mate != NULL && (!other->has_change || other->change_n != mate->n || awaited(other) == NULL)) {
            break;
        }
        *has_moved = true;
        if (mate == NULL ? !step(s) : !send_pair((struct sender *const[]){s, other}) || !advance(s)) {
            return replay_fail(s->replay, s->ledger);
        }
        if (mate != NULL && !advance(other)) {
            return replay_fail(s->replay, other->ledger);
        }
    }
    return finish(s) || replay_fail(s->replay, s->ledger);
}

/* Runs the senders in turn. If they all wait for each other, which halves made by clients can cause, the sender with
 * the oldest change proceeds. */
static bool send_side_by_side(struct replay *r, struct sender *senders)
{
    for (struct sender *waiting = senders; waiting != NULL;) {
        bool has_moved = false;
        waiting = NULL;
        for (struct sender *s = senders; s < senders + r->n; s++) {
            if (!run_until_blocked(senders, s, &has_moved)) {
                return false;
            }
            waiting = s->has_change && (waiting == NULL || s->reader.ms < waiting->reader.ms) ? s : waiting;
        }
        if (waiting != NULL && !has_moved && !(step(waiting) && finish(waiting))) {
            return replay_fail(r, waiting->ledger);
        }
    }
    return true;
}

static bool send_alone(struct sender *s)
{
    bool ok = true;
    while (ok && s->has_change) {
        ok = step(s);
    }
    return ok;
}

bool replay_changes(struct replay *r)
{
    struct sender *senders = record_allocated(calloc(r->n, sizeof *senders));
    const bool is_side_by_side = r->is_side_by_side;
    bool ok = true;
    for (unsigned i = 0; ok && i < r->n; i++) {
        ok = (sender_init(&senders[i], r, &r->ledgers[i]) && (is_side_by_side || send_alone(&senders[i]))) ||
             replay_fail(r, &r->ledgers[i]);
        if (ok && !is_side_by_side) {
            sender_fini(&senders[i]);
        }
    }
    ok = ok && (!is_side_by_side || send_side_by_side(r, senders));
    (void)target_finish(r->client->target); /* no reply may reach a sender that is gone */
    progress_clear();
    for (unsigned i = 0; i < r->n; i++) {
        sender_fini(&senders[i]);
    }
    free(senders);
    return ok;
}
