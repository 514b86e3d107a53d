#include "cmd/lockstep/ledger/replay/partners.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/ledger/clearing.h"
#include "store/ledger.h"

struct partner {
    struct named key;
    bool is_known, can_answer;
    enum half_answer answer; /* for all halves, if it can't answer */
    uint64_t forgotten_ms;   /* it remembers all later payments */
};

struct asker {
    struct replay *replay;
    struct replay_ledger *ledger;
    void *partners;
    char denial[BOOKS_ERROR_MAX]; /* the first error; "": none */
};

/* A ledger that is newer than the backup has an archive. That of a single ledger's partner is sought beside its own. */
static bool has_archive(const struct asker *a, struct iovec partner)
{
    const char *own = a->replay->options->keys[a->ledger - a->replay->ledgers], *pattern = a->replay->options->operand;
    char key[PATH_MAX], guess[PATH_MAX], place[PATH_MAX];
    struct books books = {.key = partner, .database = a->ledger->books.database};
    struct segments segments;
    if (strstr(pattern, LEDGER_KEY_MARK) == NULL) {
        const char *last = NULL;
        for (const char *at = pattern; own[0] != '\0' && (at = strstr(at, own)) != NULL; at++) {
            last = at;
        }
        if (last == NULL) {
            return false;
        }
        snprintf(guess, sizeof guess, "%.*s" LEDGER_KEY_MARK "%s", (int)(last - pattern), pattern, last + strlen(own));
        pattern = guess;
    }
    snprintf(key, sizeof key, "%.*s", RECORD_SHOWN(partner));
    const bool found = segments_init(&segments, &books, ledger_place(place, pattern, key)) &&
                       segments_read_label(&segments) && segments.consumer[0] != '\0';
    segments_fini(&segments);
    return found;
}

static void note_denial(struct asker *a)
{
    if (a->denial[0] == '\0') {
        memcpy(a->denial, a->ledger->books.error, sizeof a->denial);
    }
}

static bool read_partner(struct asker *a, struct partner *p)
{
    const struct iovec argv[] = {request_word("LEDGER.INFO"), p->key.name};
    struct books *books = &a->ledger->books;
    struct record info = {0};
    p->is_known = true;
    p->can_answer = books_request(books, argv, 2);
    if (p->can_answer) {
        (void)record_append_reply(&info, books_inside(books));
        const uint64_t watermark_ms = record_number(&info, "watermark"),
                       trimmed_ms = journal_id_ms(record_get(&info, "last-trimmed")) + CLEARING_SKEW_MS;
        p->forgotten_ms = trimmed_ms < watermark_ms ? trimmed_ms : watermark_ms;
    } else if (books_got(books, "NOLEDGER") || books_got(books, "WRONGTYPE")) {
        p->answer = has_archive(a, p->key.name) ? ANSWER_LACKS : ANSWER_NO_PAYMENT;
    } else {
        p->answer = ANSWER_DENIED;
        note_denial(a);
    }
    if (!p->can_answer && p->answer == ANSWER_NO_PAYMENT) {
        replay_note(a->replay, a->ledger,
                    "note: no ledger has the key \"%.*s\", so its clearing account counts as an ordinary one. If that "
                    "ledger is newer than the backup, create it with LEDGER.CONFIG, and replay it too",
                    RECORD_SHOWN(p->key.name));
    }
    return p->can_answer || !books->is_transient;
}

static bool is_clearing_for(struct iovec account, struct iovec key)
{
    const size_t prefix = strlen(STORE_LEDGER_CLEARING);
    return account.iov_len >= prefix + key.iov_len && memcmp(account.iov_base, STORE_LEDGER_CLEARING, prefix) == 0 &&
           memcmp((const char *)account.iov_base + prefix, key.iov_base, key.iov_len) == 0;
}

/* The partner may have used the id for something else since the restore. Trimmed legs can't be compared. */
static bool is_other_half(const struct half *half, const struct record *transfer)
{
    struct reply_cursor legs = record_inside(record_get(transfer, "legs"));
    const bool is_posted = record_has(transfer, "state", "posted");
    bool found = record_get(transfer, "legs").iov_base == NULL;
    for (struct iovec leg, from, to, text; !found && record_take_value(&legs, &leg);) {
        struct reply_cursor words = record_inside(leg);
        money_t amount;
        found = record_take_value(&words, &from) && record_take_value(&words, &to) &&
                record_take_value(&words, &text) && money_parse(text, &amount) &&
                (is_posted || amount == half->amount) &&
                (is_clearing_for(from, half->ledger->books.key) || is_clearing_for(to, half->ledger->books.key));
    }
    return found && (is_posted || record_has(transfer, "state", "done"));
}

static void answered_cb(void *ctx, uint64_t tag, const struct reply_item *reply)
{
    struct asker *a = ctx;
    struct half *half = halves_begin(a->ledger) + tag;
    struct record transfer = {0};
    if (reply_is_error(reply) && !reply_has_code(reply, "IDEXPIRED")) {
        half->answer = ANSWER_DENIED;
        (void)books_refused(&a->ledger->books, reply);
        note_denial(a);
    } else if (reply_is_aggregate(reply) && !reply->is_null &&
               record_append_reply(&transfer, books_inside(&a->ledger->books)) && is_other_half(half, &transfer)) {
        half->answer = ANSWER_HAS;
    }
}

static bool ask(struct asker *a, struct half *half, uint64_t read_ms)
{
    struct books *books = &a->ledger->books;
    struct partner *p = named_add(&a->partners, (struct named){half_partner_key(a->replay, half), 0}, sizeof *p);
    if (!p->is_known && !read_partner(a, p)) {
        return false;
    }
    if (!p->can_answer) {
        half->answer = p->answer;
        return true;
    }
    /* Nothing is in doubt if the partner's archive was read from before the payment. */
    const bool is_archive_read = half->partner != NULL && half->ms >= read_ms;
    half->answer = !is_archive_read && half->ms <= p->forgotten_ms ? ANSWER_MAY_HAVE_FORGOTTEN : ANSWER_LACKS;
    const struct iovec argv[] = {request_word("LEDGER.GET"), p->key.name, half_id(a->replay, half)};
    const struct target_request request = {
        .database = books->database, .argv = argv, .argc = 3, .tag = (uint64_t)(half - halves_begin(a->ledger))};
    books->target->answered = answered_cb;
    books->target->ctx = a;
    return target_add(books->target, &request) || books_unreachable(books);
}

/* Several ledgers are cut by the answers, so they need all. A single one is replayed in any case. */
bool partners_ask(struct replay *r, struct replay_ledger *l, uint64_t read_ms)
{
    struct asker a = {.replay = r, .ledger = l};
    bool ok = true;
    for (size_t i = 0; ok && i < halves_count(l); i++) {
        ok = halves_begin(l)[i].mate != NULL || ask(&a, halves_begin(l) + i, read_ms);
    }
    tdestroy(a.partners, free);
    ok = (target_finish(l->books.target) || books_unreachable(&l->books)) && ok;
    if (!ok || a.denial[0] == '\0') {
        return ok;
    }
    books_fail(&l->books, "can't check whether the ledgers that this one pays have their halves: %s", a.denial);
    if (r->n == 1) {
        replay_note(r, l, "%s. Run lockstep ledger audit with all of them", l->books.error);
        r->is_unchecked = true;
    }
    return r->n == 1;
}
