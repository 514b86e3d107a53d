#include "cmd/lockstep/ledger/replay/halves.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/ledger/clearing.h"
#include "cmd/lockstep/ledger/replay/partners.h"
#include "cmd/lockstep/ledger/payoff.h"

struct iovec half_id(const struct replay *r, const struct half *half)
{
    return (struct iovec){r->texts.data + half->text_at, half->id_len};
}

struct iovec half_partner_key(const struct replay *r, const struct half *half)
{
    return (struct iovec){r->texts.data + half->text_at + half->id_len, half->partner_len};
}

struct iovec half_suffix(const struct replay *r, const struct half *half)
{
    return (struct iovec){r->texts.data + half->text_at + half->id_len + half->partner_len, half->suffix_len};
}

uint64_t half_earliest_ms(const struct replay *r, const struct half *half)
{
    struct timed_id id;
    return timed_id_parse(half_id(r, half), &id) && timed_id_ms(&id) < half->ms ? timed_id_ms(&id) : half->ms;
}

size_t halves_of_change(const struct replay_ledger *l, uint64_t n, struct half **first)
{
    size_t low = 0, count = 0;
    for (size_t high = halves_count(l); low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (halves_begin(l)[middle].n < n) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    while (low + count < halves_count(l) && halves_begin(l)[low + count].n == n) {
        count++;
    }
    *first = count > 0 ? halves_begin(l) + low : NULL;
    return count;
}

bool half_is_alone(const struct half *half)
{
    return half->mate != NULL ? half->mate->state == HALF_LEFT_OUT
                              : half->answer == ANSWER_LACKS || half->answer == ANSWER_MAY_HAVE_FORGOTTEN;
}

/* --- Reading the archives ----------------------------------------------------------------------------------------- */

struct reader {
    struct replay *replay;
    struct replay_ledger *ledger;
    struct ledger_reader reader;
    struct clearing_units units;
    uint64_t change_n; /* the first entry of the current change */
};

/* The half that an earlier leg of the current change has with this partner, or NULL. A change has one per partner. */
static struct half *half_of_earlier_leg(const struct reader *rd, struct iovec partner)
{
    struct half *first;
    for (size_t i = halves_of_change(rd->ledger, rd->change_n, &first); i-- > 0;) {
        if (record_compare(half_partner_key(rd->replay, first + i), partner) == 0) {
            return first + i;
        }
    }
    return NULL;
}

static bool take_account(struct reader *rd, struct iovec account, money_t amount)
{
    struct replay *r = rd->replay;
    struct replay_ledger *l = rd->ledger;
    const struct iovec id = record_get(&rd->reader.entry, "id");
    struct iovec partner;
    if (!clearing_partner(&rd->units, &l->client, account, &partner)) {
        return false;
    }
    if (partner.iov_base == NULL || id.iov_len > UINT8_MAX || account.iov_len > UINT8_MAX ||
        record_compare(partner, l->client.key) == 0) {
        return true;
    }
    char *end = (char *)partner.iov_base + partner.iov_len;
    const struct iovec suffix = {end, (size_t)((char *)account.iov_base + account.iov_len - end)};
    struct half *same = half_of_earlier_leg(rd, partner);
    if (same != NULL) {
        same->amount += record_compare(half_suffix(r, same), suffix) == 0 ? amount : 0;
        return true;
    }
    const unsigned index = clearing_key_index(r->options, partner);
    const struct half half = {.n = rd->change_n,
                              .ms = rd->reader.ms,
                              .ledger = l,
                              .partner = index < r->n ? &r->ledgers[index] : NULL,
                              .state = rd->change_n <= l->fork.common.n ? HALF_MADE : HALF_LOST,
                              .amount = amount,
                              .id_len = (uint8_t)id.iov_len,
                              .partner_len = (uint8_t)partner.iov_len,
                              .suffix_len = (uint8_t)suffix.iov_len,
                              .text_at = r->texts.len};
    lines_add(&r->texts, id.iov_base, id.iov_len);
    lines_add(&r->texts, partner.iov_base, partner.iov_len + suffix.iov_len);
    lines_add(&l->halves, &half, sizeof half);
    return true;
}

static bool take_entry(struct reader *rd)
{
    const struct ledger_reader *h = &rd->reader;
    struct journal_leg leg;
    rd->change_n = rd->change_n > 0 ? rd->change_n : h->n;
    clearing_units_follow(&rd->units, &h->entry);
    if (!journal_leg_of(&rd->ledger->client, &h->entry, &leg) ||
        (leg.moves && leg.amount != 0 &&
         !(take_account(rd, leg.accounts[JOURNAL_FROM], -leg.amount) &&
           take_account(rd, leg.accounts[JOURNAL_TO], leg.amount)))) {
        return false;
    }
    rd->change_n = record_has(&h->entry, "left", "0") ? 0 : rd->change_n;
    return true;
}

/* Reads the lost entries, and also the earlier ones from `from_ms` on. */
static bool read_archive(struct replay *r, struct replay_ledger *l, uint64_t from_ms)
{
    struct ledger_client offline = {.key = l->client.key, .database = l->client.database};
    struct reader rd = {.replay = r, .ledger = l};
    struct ledger_reader *h = &rd.reader;
    if (l->fork.common.n == l->fork.end.n && journal_id_ms(request_arg(l->fork.end.id)) < from_ms) {
        return true;
    }
    bool ok = true, is_read = ledger_reader_init(h, &offline, l->place, false) &&
                              ledger_reader_seek(h, from_ms < l->fork.lost_ms ? from_ms : l->fork.lost_ms);
    while (ok && is_read && h->n < l->fork.end.n && (is_read = ledger_reader_next(h) == LEDGER_READER_ENTRY)) {
        ok = (h->n <= l->fork.common.n && h->ms < from_ms) || take_entry(&rd);
    }
    ledger_reader_fini(h);
    clearing_units_fini(&rd.units);
    return is_read ? ok : ledger_client_fail(&l->client, "%s", offline.error);
}

/* --- Pairing ------------------------------------------------------------------------------------------------------ */

static int compare_pointers(const void *a, const void *b)
{
    return ((uintptr_t)a > (uintptr_t)b) - ((uintptr_t)a < (uintptr_t)b);
}

/* Orders halves by their two ledgers and their id. Returns 0 if all of these are equal. */
static int compare_payments(const struct replay *r, const struct half *a, const struct half *b)
{
    char one[TIMED_ID_TEXT_MAX], other[TIMED_ID_TEXT_MAX];
    const bool is_a_low = a->ledger < a->partner, is_b_low = b->ledger < b->partner;
    int order = compare_pointers(is_a_low ? a->ledger : a->partner, is_b_low ? b->ledger : b->partner);
    order = order != 0 ? order : compare_pointers(is_a_low ? a->partner : a->ledger, is_b_low ? b->partner : b->ledger);
    return order != 0
               ? order
               : record_compare(journal_canonical_id(half_id(r, a), one), journal_canonical_id(half_id(r, b), other));
}

static int compare_cb(const void *one, const void *other, void *replay)
{
    const struct half *a = *(struct half *const *)one, *b = *(struct half *const *)other;
    const int order = compare_payments(replay, a, b);
    return order != 0 ? order : a->ms != b->ms ? (a->ms > b->ms) - (a->ms < b->ms) : compare_pointers(a, b);
}

/* Links each half to its mate. Without TIMEDIDS, an id can pay again after DEDUP; the halves of each payment are then
 * neighbours in time. */
static void pair(struct replay *r)
{
    struct lines array = {0};
    for (const struct replay_ledger *l = r->ledgers; l < r->ledgers + r->n; l++) {
        for (size_t i = 0; i < halves_count(l); i++) {
            struct half *half = halves_begin(l) + i;
            lines_add(&array, (const void *)&half, half->partner != NULL ? sizeof(struct half *) : 0);
        }
    }
    struct half **all = (struct half **)(void *)array.data;
    const size_t n = array.len / sizeof(struct half *);
    if (n > 1) {
        qsort_r((void *)all, n, sizeof(struct half *), compare_cb, r);
    }
    for (size_t i = 1; i < n; i++) {
        if (all[i - 1]->mate == NULL && all[i - 1]->ledger != all[i]->ledger &&
            compare_payments(r, all[i - 1], all[i]) == 0) {
            all[i - 1]->mate = all[i];
            all[i]->mate = all[i - 1];
        }
    }
    free((void *)all);
}

static bool is_same_account(const struct replay *r, const struct half *a, const struct half *b)
{
    return a->ledger == b->ledger && record_compare(half_partner_key(r, a), half_partner_key(r, b)) == 0 &&
           record_compare(half_suffix(r, a), half_suffix(r, b)) == 0;
}

/* True if the partner's archive extends well beyond the half. Otherwise that archive may merely lack the other half of
 * a LEDGER.SEND. */
static bool is_surely_manual(const struct half *half)
{
    return half->ms + CLEARING_SKEW_MS < journal_id_ms(request_arg(half->partner->fork.end.id));
}

static void add_parts(const struct replay *r, const struct half *model, unsigned side, struct lines *parts)
{
    const struct replay_ledger *l = side == 0 ? model->ledger : model->partner;
    for (size_t i = 0; i < halves_count(l); i++) {
        struct half *half = halves_begin(l) + i;
        struct payoff_part part = {.ms = half->ms, .owner = half};
        part.sums[side] = half->amount;
        if (half_is_alone(half) && half->amount != 0 && half->partner == (side == 0 ? model->partner : model->ledger) &&
            record_compare(half_suffix(r, half), half_suffix(r, model)) == 0 && is_surely_manual(half)) {
            lines_add(parts, &part, sizeof part);
        }
    }
}

/* Finds the settlements between the clearing account of `model` and its counterpart. */
static void link_payoffs(const struct replay *r, const struct half *model)
{
    struct lines array = {0};
    add_parts(r, model, 0, &array);
    add_parts(r, model, 1, &array);
    struct payoff_part *parts = (void *)array.data;
    const size_t n = array.len / sizeof *parts;
    payoff_find(parts, n);
    for (size_t first = 0, i = 0; i < n; i++) {
        struct half *half = parts[i].owner;
        first = parts[first].payoff == parts[i].payoff ? first : i;
        half->is_compared = true;
        if (parts[i].payoff != 0) {
            half->answer = ANSWER_PAYS_OFF;
            half->next_part = parts[i + 1 < n && parts[i + 1].payoff == parts[i].payoff ? i + 1 : first].owner;
        }
    }
    free(parts);
}

static void find_payoffs(const struct replay *r, const struct replay_ledger *l)
{
    for (size_t i = 0; i < halves_count(l); i++) {
        const struct half *half = halves_begin(l) + i;
        if (half->partner != NULL && !half->is_compared && half->amount != 0 && half_is_alone(half)) {
            link_payoffs(r, half);
        }
    }
}

static bool collect_from(struct replay *r, uint64_t restored_ms, uint64_t read_ms)
{
    const uint64_t skew_ms = r->n > 1 ? CLEARING_SKEW_MS : 0;
    r->texts.len = 0;
    for (struct replay_ledger *l = r->ledgers; l < r->ledgers + r->n; l++) {
        l->halves.len = 0;
        if (!read_archive(r, l, read_ms > skew_ms ? read_ms - skew_ms : 0)) {
            return replay_fail(r, l);
        }
    }
    pair(r);
    for (struct replay_ledger *l = r->ledgers; l < r->ledgers + r->n; l++) {
        if (!partners_ask(r, l, restored_ms, read_ms)) {
            return replay_fail(r, l);
        }
    }
    return true;
}

/* A ledger that an earlier replay has reached may have trimmed and forgotten the halves that its partners still lack.
 * So all archives are read from the oldest entry that the restore took from any ledger. If a half may have an even
 * older mate, they are read once more. */
bool halves_collect(struct replay *r)
{
    uint64_t restored_ms = UINT64_MAX;
    for (const struct replay_ledger *l = r->ledgers; l < r->ledgers + r->n; l++) {
        restored_ms = l->fork.restored_ms < restored_ms ? l->fork.restored_ms : restored_ms;
    }
    if (!collect_from(r, restored_ms, restored_ms)) {
        return false;
    }
    uint64_t read_ms = restored_ms;
    for (const struct replay_ledger *l = r->ledgers; l < r->ledgers + r->n; l++) {
        for (size_t i = 0; i < halves_count(l); i++) {
            const struct half *half = halves_begin(l) + i;
            if (half->partner != NULL && half->answer == ANSWER_MAY_HAVE_FORGOTTEN &&
                half_earliest_ms(r, half) < read_ms) {
                read_ms = half_earliest_ms(r, half);
            }
        }
    }
    if (read_ms != restored_ms && !collect_from(r, restored_ms, read_ms)) {
        return false;
    }
    for (const struct replay_ledger *l = r->ledgers; l < r->ledgers + r->n; l++) {
        find_payoffs(r, l);
    }
    return true;
}

/* --- The cut ------------------------------------------------------------------------------------------------------ */

/* Leaves out the ledger's changes from this half on. Their mates, and the other parts of their settlements, are
 * appended to `alone`. */
static void set_cutoff(const struct half *half, struct lines *alone)
{
    struct replay_ledger *l = half->ledger;
    struct half *later;
    if (half->state != HALF_LOST || halves_of_change(l, half->n, &later) == 0) {
        return;
    }
    l->cut_n = half->n;
    for (; later < halves_begin(l) + halves_count(l) && later->state == HALF_LOST; later++) {
        later->state = HALF_LEFT_OUT;
        lines_add(alone, (const void *)&later->mate, later->mate != NULL ? sizeof(struct half *) : 0);
        for (const struct half *part = later->next_part; part != NULL && part != later; part = part->next_part) {
            lines_add(alone, (const void *)&part, sizeof(struct half *));
        }
    }
}

void halves_choose_cutoff(struct replay *r)
{
    struct lines alone = {0};
    for (const struct replay_ledger *l = r->ledgers; l < r->ledgers + r->n; l++) {
        for (size_t i = 0; i < halves_count(l); i++) {
            if (half_is_alone(halves_begin(l) + i)) {
                set_cutoff(halves_begin(l) + i, &alone);
            }
        }
    }
    while (alone.len > 0) {
        const struct half *half;
        alone.len -= sizeof(struct half *);
        memcpy((void *)&half, alone.data + alone.len, sizeof(struct half *));
        set_cutoff(half, &alone);
    }
    free(alone.data);
}

/* --- The result --------------------------------------------------------------------------------------------------- */

/* A partner that is not replayed lacks the id, and yet the clearing accounts cancel. Then the partner has settled under
 * another id, unless this ledger has a torn payment in the other direction. */
static bool is_paid_off_by_partner(const struct replay *r, const struct half *half)
{
    const bool is_forward = payoff_is_forward((money_t[2]){half->amount});
    bool is_payoff = half->partner == NULL && half->is_asked && half->answer == ANSWER_LACKS && half->amount != 0;
    for (size_t i = 0; is_payoff && i < halves_count(half->ledger); i++) {
        const struct half *other = halves_begin(half->ledger) + i;
        is_payoff = !half_is_alone(other) || !is_same_account(r, half, other) ||
                    payoff_is_forward((money_t[2]){other->amount}) == is_forward;
    }
    return is_payoff;
}

static void check_half(struct replay *r, const struct half *half, bool sums_differ)
{
    const bool is_doubtful = half->mate == NULL && half->answer == ANSWER_MAY_HAVE_FORGOTTEN;
    const struct iovec id = half_id(r, half), partner = half_partner_key(r, half);
    if (half->state == HALF_MADE && (half->next_part != NULL || (!sums_differ && is_paid_off_by_partner(r, half)))) {
        replay_note(r, half->ledger, "note: \"%.*s\" (entry %" PRIu64 ") counts as part of a settlement with %.*s",
                    RECORD_SHOWN(id), half->n, RECORD_SHOWN(partner));
    } else if (half->state == HALF_MADE && half_is_alone(half) && (sums_differ || !is_doubtful)) {
        replay_note(r, half->ledger, "TORN: the payment \"%.*s\" (entry %" PRIu64 ") is in this ledger, but %s in %.*s",
                    RECORD_SHOWN(id), half->n, is_doubtful ? "not remembered" : "not", RECORD_SHOWN(partner));
        r->n_halves++;
    } else if (half->state == HALF_LEFT_OUT && half->mate == NULL && half->answer == ANSWER_HAS) {
        replay_note(r, half->ledger, "TORN: the payment \"%.*s\" is in %.*s, but not in this ledger", RECORD_SHOWN(id),
                    RECORD_SHOWN(partner));
        r->n_halves++;
    }
}

bool halves_check(struct replay *r)
{
    json_t *sums = clearing_compare_sums(r->client, r->options, true);
    const json_t *messages = json_object_get(sums, "messages");
    if (sums == NULL) {
        return false;
    }
    for (const struct replay_ledger *l = r->ledgers; l < r->ledgers + r->n; l++) {
        for (size_t i = 0; i < halves_count(l); i++) {
            check_half(r, halves_begin(l) + i, json_array_size(messages) > 0);
        }
    }
    for (size_t i = 0; i < json_array_size(messages); i++) {
        replay_note(r, NULL, "TORN: %s", json_string_value(json_array_get(messages, i)));
    }
    if (r->n_halves > 0 || json_array_size(messages) > 0) {
        r->is_incomplete = true;
        replay_note(r, NULL,
                    "money has appeared or vanished. Keep the clients stopped, and replay all ledgers that pay each "
                    "other in one command. If lockstep ledger audit with all of them and their archives then names "
                    "halves, restore the cluster again before that command, or make them as the guide says");
    }
    json_decref(sums);
    return true;
}
