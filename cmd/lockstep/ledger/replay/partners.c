#include "cmd/lockstep/ledger/replay/partners.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/ledger/clearing.h"
#include "store/ledger.h"

struct partner {
    struct named key;
    bool is_known, can_answer;
    enum half_answer answer; /* the answer for all halves if the partner can't be asked */
    uint64_t forgotten_ms;   /* the partner remembers all payments after this time */
};

struct asker {
    struct replay *replay;
    struct replay_ledger *ledger;
    void *partners;
    char denial[LEDGER_CLIENT_ERROR_MAX]; /* the first error, or "" if there was none */
};

/* Looks for the partner's archive, which exists even if the partner is newer than the backup. If a single ledger is
 * replayed, the partner's archive is sought beside that ledger's own. */
static enum half_answer seek_archive(const struct asker *a, struct iovec partner)
{
    const char *own = a->replay->options->keys[a->ledger - a->replay->ledgers], *pattern = a->replay->options->operand;
    char key[PATH_MAX], guess[PATH_MAX], place[PATH_MAX];
    struct ledger_client client = {.key = partner, .database = a->ledger->client.database};
    struct segments segments;
    if (strstr(pattern, LEDGER_KEY_MARK) == NULL) {
        const char *last = NULL;
        for (const char *at = pattern; own[0] != '\0' && (at = strstr(at, own)) != NULL; at++) {
            last = at;
        }
        if (last == NULL) {
            return ANSWER_NO_PAYMENT;
        }
        snprintf(guess, sizeof guess, "%.*s" LEDGER_KEY_MARK "%s", (int)(last - pattern), pattern, last + strlen(own));
        pattern = guess;
    }
    snprintf(key, sizeof key, "%.*s", RECORD_SHOWN(partner));
    const bool is_read = segments_init(&segments, &client, ledger_archive_location(place, pattern, key)) &&
                         segments_read_label(&segments);
    const bool exists = segments.consumer[0] != '\0';
    segments_fini(&segments);
    if (!is_read) {
        ledger_client_fail(&a->ledger->client,
                           "%s. If %s is no ledger, let this user read that place, or replay the ledgers one by one",
                           client.error, key);
    }
    return !is_read ? ANSWER_DENIED : exists ? ANSWER_LACKS : ANSWER_NO_PAYMENT;
}

static void note_denial(struct asker *a)
{
    if (a->denial[0] == '\0') {
        memcpy(a->denial, a->ledger->client.error, sizeof a->denial);
    }
}

static bool read_partner(struct asker *a, struct partner *p, struct iovec id)
{
    const struct iovec argv[] = {request_arg("LEDGER.INFO"), p->key.name};
    struct ledger_client *client = &a->ledger->client;
    struct record info = {0};
    p->is_known = true;
    p->can_answer = ledger_client_request(client, argv, 2);
    if (p->can_answer) {
        (void)record_append_reply(&info, ledger_client_reply(client));
        const uint64_t watermark_ms = record_number(&info, "watermark"),
                       trimmed_ms = journal_id_ms(record_get(&info, "last-trimmed")) + CLEARING_SKEW_MS;
        p->forgotten_ms = trimmed_ms < watermark_ms ? trimmed_ms : watermark_ms;
    } else if (ledger_client_error_is(client, "NOLEDGER") || ledger_client_error_is(client, "WRONGTYPE")) {
        p->answer = seek_archive(a, p->key.name);
    } else if (a->replay->n == 1 && ledger_client_error_is(client, "NOPERM") &&
               seek_archive(a, p->key.name) == ANSWER_NO_PAYMENT) {
        p->answer = ANSWER_NO_PAYMENT;
        replay_note(a->replay, a->ledger,
                    "note: this user may not read the key \"%.*s\", and no archive of it is beside this one, so "
                    "transfers with its clearing account, such as \"%.*s\", count as ordinary ones. If that is a "
                    "ledger, run lockstep ledger audit with both",
                    RECORD_SHOWN(p->key.name), RECORD_SHOWN(id));
        return true;
    } else {
        p->answer = ANSWER_DENIED;
    }
    if (!p->can_answer && p->answer == ANSWER_DENIED) {
        note_denial(a);
    }
    if (!p->can_answer && p->answer == ANSWER_NO_PAYMENT) {
        replay_note(a->replay, a->ledger,
                    "note: no ledger or archive has the key \"%.*s\", so transfers with its clearing account, such as "
                    "\"%.*s\", count as ordinary ones. If that was a ledger, they lack their other halves",
                    RECORD_SHOWN(p->key.name), RECORD_SHOWN(id));
    }
    return p->can_answer || !client->is_transient;
}

/* The partner may have used the id for something else since the restore. Trimmed legs can't be compared, and those of a
 * hold have the reserved amounts. */
static bool is_other_half(const struct asker *a, const struct half *half, const struct record *transfer)
{
    const struct iovec key = a->ledger->client.key, suffix = half_suffix(a->replay, half);
    struct reply_cursor legs = record_inside(record_get(transfer, "legs"));
    struct lines name = {0};
    money_t sum = 0, amount;
    lines_add(&name, STORE_LEDGER_CLEARING, strlen(STORE_LEDGER_CLEARING));
    lines_add(&name, key.iov_base, key.iov_len);
    lines_add(&name, suffix.iov_base, suffix.iov_len);
    for (struct iovec leg, from, to, text; record_take_value(&legs, &leg);) {
        struct reply_cursor fields = record_inside(leg);
        if (record_take_value(&fields, &from) && record_take_value(&fields, &to) && record_take_value(&fields, &text) &&
            money_parse(text, &amount)) {
            sum -= record_compare(from, (struct iovec){name.data, name.len}) == 0 ? amount : 0;
            sum += record_compare(to, (struct iovec){name.data, name.len}) == 0 ? amount : 0;
        }
    }
    free(name.data);
    const bool is_trimmed = record_get(transfer, "legs").iov_base == NULL;
    return record_has(transfer, "state", "posted")
               ? is_trimmed || sum != 0
               : record_has(transfer, "state", "done") && (is_trimmed || sum + half->amount == 0);
}

static void answered_cb(void *ctx, uint64_t tag, const struct reply_item *reply)
{
    struct asker *a = ctx;
    struct half *half = halves_begin(a->ledger) + tag;
    struct record transfer = {0};
    if (reply_is_error(reply) && !reply_has_code(reply, "IDEXPIRED")) {
        half->answer = ANSWER_DENIED;
        (void)ledger_client_refused(&a->ledger->client, reply);
        note_denial(a);
    } else if (reply_is_aggregate(reply) && !reply->is_null &&
               record_append_reply(&transfer, ledger_client_reply(&a->ledger->client)) &&
               is_other_half(a, half, &transfer)) {
        half->answer = ANSWER_HAS;
    }
}

static bool ask(struct asker *a, struct half *half, uint64_t read_ms)
{
    struct ledger_client *client = &a->ledger->client;
    struct partner *p = named_add(&a->partners, (struct named){half_partner_key(a->replay, half), 0}, sizeof *p);
    if (!p->is_known && !read_partner(a, p, half_id(a->replay, half))) {
        return false;
    }
    if (!p->can_answer) {
        half->answer = p->answer;
        return true;
    }
    half->is_asked = true;
    /* Nothing is in doubt if the partner's archive was read from before the payment. */
    const uint64_t ms = half_earliest_ms(a->replay, half);
    const bool is_archive_read = half->partner != NULL && ms >= read_ms;
    half->answer = !is_archive_read && ms <= p->forgotten_ms ? ANSWER_MAY_HAVE_FORGOTTEN : ANSWER_LACKS;
    const struct iovec argv[] = {request_arg("LEDGER.GET"), p->key.name, half_id(a->replay, half)};
    const struct target_request request = {
        .database = client->database, .argv = argv, .argc = 3, .tag = (uint64_t)(half - halves_begin(a->ledger))};
    client->target->answered = answered_cb;
    client->target->ctx = a;
    return target_add(client->target, &request) || ledger_client_unreachable(client);
}

/* Asks the partners about the halves that have no mate. If one can't be asked, a replay of several ledgers fails, since
 * its cutoff depends on the answer. A replay of a single ledger continues. */
bool partners_ask(struct replay *r, struct replay_ledger *l, uint64_t restored_ms, uint64_t read_ms)
{
    struct asker a = {.replay = r, .ledger = l};
    bool ok = true;
    for (size_t i = 0; ok && i < halves_count(l); i++) {
        struct half *half = halves_begin(l) + i;
        half->answer = ANSWER_HAS;
        ok = half->mate != NULL || half->ms < restored_ms || ask(&a, half, read_ms);
    }
    tdestroy(a.partners, free);
    ok = (target_finish(l->client.target) || ledger_client_unreachable(&l->client)) && ok;
    if (!ok || a.denial[0] == '\0') {
        return ok;
    }
    ledger_client_fail(&l->client, "can't check whether the ledgers that this one pays have their halves: %s",
                       a.denial);
    if (r->n == 1) {
        replay_note(r, l, "%s. Run lockstep ledger audit with all of them", l->client.error);
        r->is_unchecked = true;
    }
    return r->n == 1;
}
