/* `lockstep ledger extend`: adds the entries to an archive that only the connector's table in PostgreSQL has, so that a
 * replay brings them back. The input is what `lockstep-sync --print-from` prints. No cluster is asked.
 *
 * The input must repeat the archive's last entry, which shows that both are of the same history. The new segments
 * continue the hash chain; the archiver indexes them once the ledger has their entries. The archive is the only state,
 * so an interrupted command can be repeated. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/ledger/actions.h"
#include "cmd/lockstep/ledger/archive/segments.h"
#include "cmd/lockstep/ledger/balances.h"

#define SEGMENT_BYTES ((size_t)16 << 20)
#define LINE_BYTES_MAX (1 << 20)

struct extender {
    struct ledger_client *client;
    struct segments segments;
    struct segment open;   /* the segment being filled; its `last` is the end of the last whole transfer */
    size_t whole_bytes;    /* the length of its content up to that transfer's end */
    struct chain chain;    /* the hash chain after entry `n` */
    struct record known;   /* the archive's last entry; borrows from `known_line` and `known_space` */
    uint64_t known_n, n;   /* its number, and that of the last entry that was taken from the input */
    uint64_t month_end_ms; /* when the month of the open segment ends */
    struct balances balances;
    struct lines known_line, known_space, room;
};

/* Reads the last segment, and begins its successor, which inherits the header's index, watermark and refusals. */
static bool read_end(struct extender *x)
{
    struct segments *s = &x->segments;
    struct iovec line = {0};
    struct record entry;
    if (!segments_read_label(s) || s->consumer[0] == '\0' || !segments_list(s)) {
        return false;
    }
    if (s->last == 0) {
        return ledger_client_fail(x->client, "%s has no entries to continue", s->storage.name);
    }
    bool ok = segment_read(s, s->last, &x->open) && segment_make_durable(s, s->last);
    x->chain = x->open.chain;
    for (size_t at = x->open.entries_at; ok && at < x->open.content.len;) {
        ok = (record_from_lines(&entry, &x->open.content, &at, &x->room) && chain_add(&x->chain, &entry)) ||
             ledger_client_fail(x->client, "the last file of %s has an invalid entry", s->storage.name);
    }
    if (!ok) {
        return false;
    }
    (void)lines_previous(&x->open.content, &(size_t){x->open.content.len}, &line);
    lines_add(&x->known_line, line.iov_base, line.iov_len + 1);
    (void)record_from_lines(&x->known, &x->known_line, &(size_t){0}, &x->known_space);
    x->known_n = x->open.last.n;
    segment_begin_next(&x->open);
    x->open.chain = x->chain;
    return true;
}

/* Writes the whole transfers of the open segment. */
static bool store(struct extender *x)
{
    char name[SEGMENT_NAME_MAX];
    x->open.content.len = x->whole_bytes;
    if (x->whole_bytes == 0) {
        return true;
    }
    if (!segment_write(&x->segments, &x->open)) {
        return x->segments.storage.failure == STORAGE_EXISTS &&
               ledger_client_fail(x->client, "an archiver is writing to the archive: stop it, and try again");
    }
    printf("%s: up to entry %" PRIu64 "\n", segment_name(x->open.number, name), x->open.last.n);
    segment_begin_next(&x->open);
    x->open.chain = x->chain;
    x->whole_bytes = 0;
    return true;
}

/* Checks that `entry` equals the archive's last entry. A table may lack the column for `reverses`. */
static bool meet_archive(struct extender *x, const struct record *entry)
{
    static const char *const names[] = {STORE_LEDGER_FIELDS};
    for (size_t i = 0; i < STORE_LEDGER_FIELDS_N; i++) {
        const struct iovec value = record_get(entry, names[i]);
        if (record_compare(value, record_get(&x->known, names[i])) != 0 &&
            (value.iov_len > 0 || strcmp(names[i], "reverses") != 0)) {
            return ledger_client_fail(x->client,
                                      "entry %" PRIu64 " differs in \"%s\" from that of the archive: the table is of "
                                      "another ledger or another history, or was edited",
                                      x->known_n, names[i]);
        }
    }
    x->n = x->known_n;
    return true;
}

/* Checks that the entry continues the known balances, and updates them. No hash covers a row, but an edited amount or
 * account does not fit the balances of the rows around it. */
static bool follow_balances(struct extender *x, const struct record *entry)
{
    struct journal_leg leg;
    if (!journal_leg_of(x->client, entry, &leg)) {
        return false;
    }
    for (unsigned side = 0; leg.moves && side < JOURNAL_SIDES; side++) {
        const struct balance *known = named_find(&x->balances.accounts, (struct named){leg.accounts[side], 0});
        if (known != NULL && known->amount != leg.before[side]) {
            return ledger_client_fail(
                x->client, "entry %" PRIu64 " does not continue the balance of \"%.*s\": the table was edited",
                record_number(entry, "n"), RECORD_SHOWN(leg.accounts[side]));
        }
        balances_set(&x->balances, leg.accounts[side], leg.after[side]);
    }
    return true;
}

static bool add_entry(struct extender *x, const struct record *entry)
{
    const uint64_t ms = journal_id_ms(record_get(entry, "entry"));
    const bool is_due = ms > x->month_end_ms || x->whole_bytes >= SEGMENT_BYTES;
    if (is_due && x->open.last.n == x->n) {
        x->month_end_ms = period_month_end_ms(ms);
        if (!store(x)) {
            return false;
        }
    }
    /* The scratch chain validates the fields even if the archive has no hash chain. */
    struct chain scratch = {.exists = true, .n = x->n++};
    if (!chain_add(&scratch, entry) || !chain_add(&x->chain, entry)) {
        return ledger_client_fail(x->client, "entry %" PRIu64 " has an invalid or unknown field", x->n);
    }
    record_to_json(&x->open.content, entry);
    if (record_has(entry, "left", "0")) {
        x->whole_bytes = x->open.content.len;
        journal_position_set(&x->open.last, entry);
    }
    return true;
}

/* Writes the last segment, and reports the result. `last` is the highest entry number in the table. */
static int finish(struct extender *x, uint64_t last)
{
    if (last <= x->known_n) {
        printf("nothing to add: the archive ends with entry %" PRIu64 ", and the table with %" PRIu64 "\n", x->known_n,
               last);
        return EXIT_OK;
    }
    if (x->n == 0) {
        ledger_client_fail(x->client,
                           "the input lacks entry %" PRIu64
                           ", the last one of the archive: the table must have it, and "
                           "lockstep-sync must print from there or earlier",
                           x->known_n);
        return EXIT_FAILED;
    }
    if (!store(x)) {
        return EXIT_FAILED;
    }
    if (x->open.last.n < last) {
        fprintf(stderr,
                "lockstep ledger extend: the table lacks entry %" PRIu64 ", so its entries after %" PRIu64
                " are left out\n",
                x->n + 1, x->open.last.n);
    }
    return x->open.last.n < last ? EXIT_PARTLY : EXIT_OK;
}

/* Adds the entry if it is the next one. Entries before the archive's end, and those after a gap, are skipped. */
static bool take_entry(struct extender *x, const struct record *entry)
{
    const uint64_t n = record_number(entry, "n");
    if (x->n == 0) {
        return n != x->known_n || (meet_archive(x, entry) && follow_balances(x, entry));
    }
    return n != x->n + 1 || (follow_balances(x, entry) && add_entry(x, entry));
}

static int read_input(struct extender *x, char *line)
{
    char error[RECORD_ERROR_MAX];
    struct record record;
    for (uint64_t number = 1; fgets(line, LINE_BYTES_MAX, stdin) != NULL; number++) {
        if (!record_from_json(&record, (struct iovec){line, strcspn(line, "\n")}, &x->room, error)) {
            ledger_client_fail(x->client, "line %" PRIu64 " of the input: %s", number, error);
            return EXIT_FAILED;
        }
        if (record_has(&record, "type", "end") && record_get(&record, "last").iov_len > 0) {
            return finish(x, record_number(&record, "last"));
        }
        if (!take_entry(x, &record)) {
            return EXIT_FAILED;
        }
    }
    ledger_client_fail(x->client,
                       "the input is incomplete: give it all that lockstep-sync --print-from %" PRIu64 " prints",
                       x->known_n);
    return EXIT_FAILED;
}

int action_extend(struct ledger_client *client, const struct ledger_options *options)
{
    struct extender x = {.client = client};
    char *line = record_allocated(malloc(LINE_BYTES_MAX));
    const int code =
        segments_init(&x.segments, client, options->operand) && read_end(&x) ? read_input(&x, line) : EXIT_FAILED;
    segments_fini(&x.segments);
    balances_fini(&x.balances);
    free(x.open.content.data);
    free(x.known_line.data);
    free(x.known_space.data);
    free(x.room.data);
    free(line);
    return code;
}
