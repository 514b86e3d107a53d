/* `lockstep ledger find`: the entries of a transfer, also of one that the ledger has forgotten. */
#include <stdlib.h>

#include "cmd/files/point.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/ledger/actions.h"
#include "cmd/lockstep/ledger/ledger_reader.h"
#include "store/timed_id.h"

/* How long before the time in its id a transfer is searched for. TIMEDIDS allows one minute; the rest of the hour is
 * for ids from before that setting was turned on. */
#define AHEAD_MS UINT64_C(3600000)

static const struct listing_column columns[] = {{"time", LISTING_TEXT},          {"n", LISTING_COUNT},
                                                {"entry", LISTING_TEXT},         {"kind", LISTING_TEXT},
                                                {"from", LISTING_TEXT},          {"to", LISTING_TEXT},
                                                {"amount", LISTING_AMOUNT},      {"data", LISTING_TEXT},
                                                {"reverses", LISTING_RARE_TEXT}, {0}};

struct search {
    const char *id;
    struct period period;
    bool is_timed;
    struct timed_id timed;
    bool is_unique;     /* the id can't have been used again */
    bool is_remembered; /* the ledger remembered the id as paid before the search began */
    uint64_t expired_n; /* an entry at which the id had expired, or 0 if none is known */
    struct listing listing;
};

static bool seek(struct search *s, struct ledger_reader *h, bool may_narrow)
{
    s->is_timed = timed_id_parse(request_arg(s->id), &s->timed);
    const uint64_t id_ms = s->is_timed ? timed_id_ms(&s->timed) : 0;
    s->is_unique = may_narrow && h->info.has_timed_ids && id_ms > AHEAD_MS && id_ms < wall_ms() + AHEAD_MS;
    s->period.first_ms = s->is_unique ? id_ms - AHEAD_MS : s->period.first_ms;
    return ledger_reader_seek(h, s->period.first_ms);
}

static bool matches(const struct search *s, const struct record *entry)
{
    struct timed_id other;
    return s->is_timed ? timed_id_parse(record_get(entry, "id"), &other) && other.high == s->timed.high &&
                             other.low == s->timed.low
                       : record_has(entry, "id", s->id);
}

/* True if the ledger remembers the id, as it does for all entries that are not indexed and acknowledged yet. */
static bool is_remembered(struct ledger_client *client, const char *id)
{
    struct record transfer = {0};
    struct iovec reply;
    return ledger_client_call(client, LEDGER_ARGS("LEDGER.GET", ledger_key_arg, id), &reply)
               ? record_append_reply(&transfer, reply) && record_get(&transfer, "entry").iov_len > 0
               : client->is_transient;
}

/* True if the search can stop: once the watermark has passed an id, only a replay can begin a transfer with it. */
static bool is_too_late(struct search *s, const struct ledger_reader *h)
{
    if (s->expired_n == 0 && s->is_unique && !s->is_remembered && h->is_sealed &&
        h->segment.number >= ledger_reader_late_segment(h) && timed_id_ms(&s->timed) <= h->segment.watermark_ms) {
        s->expired_n = h->segment.added;
    }
    return s->expired_n > 0 && h->n > s->expired_n && s->listing.rows.len == 0;
}

static bool collect(struct search *s, struct ledger_reader *h)
{
    enum ledger_reader_status status;
    while ((status = ledger_reader_next_past(h)) == LEDGER_READER_ENTRY && h->ms <= s->period.last_ms &&
           !is_too_late(s, h)) {
        if (h->ms < s->period.first_ms || !matches(s, &h->entry)) {
            continue;
        }
        struct record row = {0};
        char time[40];
        point_format_time(time, h->ms);
        record_append(&row, "time", request_arg(time));
        for (const struct listing_column *column = columns + 1; column->name != NULL; column++) {
            if (column->kind != LISTING_RARE_TEXT || record_get(&h->entry, column->name).iov_base != NULL) {
                record_append(&row, column->name, record_get(&h->entry, column->name));
            }
        }
        record_to_json(&s->listing.rows, &row);
        if (s->is_unique && record_has(&h->entry, "left", "0") && !record_has(&h->entry, "kind", "pending")) {
            break;
        }
    }
    return (status == LEDGER_READER_ENTRY || status == LEDGER_READER_END) && ledger_reader_prove(h);
}

static int report_absent(const struct search *s, const struct ledger_reader *h, bool is_offline)
{
    char from[40], to[40];
    if (h->known_ms > s->period.first_ms || (is_offline && h->ms <= s->period.last_ms)) {
        fprintf(stderr, "lockstep ledger find: not found, but it MAY HAVE PAID: %s\n",
                h->known_ms > s->period.first_ms
                    ? "older entries are missing. Give an --archive that has them, or a later --from"
                    : "the journal was not searched");
        return EXIT_NOT_LOOKED;
    }
    point_format_time(from, s->period.first_ms);
    point_format_time(to, s->period.last_ms);
    fprintf(stderr, "lockstep ledger find: no transfer had this id from %s until %s\n",
            s->period.first_ms > 0 ? from : "the first entry", s->period.last_ms < PERIOD_END_MS ? to : "now");
    return EXIT_PARTLY;
}

int action_find(struct ledger_client *client, const struct ledger_options *options)
{
    struct search s = {
        .id = options->operand, .period = options->period, .listing = {.name = "entries", .columns = columns}};
    struct ledger_reader h = {0};
    s.is_remembered = options->archive != NULL && client->target != NULL && is_remembered(client, s.id);
    const bool ok = ledger_reader_init(&h, client, options->archive, false) && seek(&s, &h, options->from == NULL) &&
                    collect(&s, &h);
    int code = ok ? listing_print(&s.listing, options->format, NULL) : EXIT_FAILED;
    if (code == EXIT_OK && s.listing.rows.len == 0) {
        code = report_absent(&s, &h, client->target == NULL);
    }
    ledger_reader_fini(&h);
    free(s.listing.rows.data);
    return code;
}
