/* `lockstep ledger archive`: reads the journal, writes the next segment, and only then acknowledges its entries.
 *
 * The archive is the only state. After a crash, an outage, or a race that another archiver has won, the archiver drops
 * what it has in memory, and resumes after the last segment.
 *
 * A ledger outlives histories: it is moved, restored, and exported to other clusters. So the journal's own entry
 * decides whether it continues the archive. The history id tells the operator what has happened. */
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/continuity/continuity.h"
#include "cmd/lockstep/ledger/actions.h"
#include "cmd/lockstep/ledger/archive/segments.h"

#define SEGMENT_BYTES ((size_t)16 << 20)
#define INTERVAL_S_DEFAULT 60u
#define POLL_MS 200u
#define RETRY_MS 1000u
#define OUTAGE_MS 10000u /* until an unavailable cluster is reported */

struct archiver {
    struct books *books;
    const struct ledger_options *options;
    struct seeds seeds; /* as given: a redirection replaces those of the target */
    struct segments segments;
    struct segment open;       /* being filled */
    uint64_t stored_n;         /* the last entry before it */
    uint64_t due_ms;           /* when it is written even if it is not full */
    bool is_registered;        /* only once: a consumer that an operator has destroyed stays so */
    bool is_new;               /* this process registers the consumer, and has not seen a file yet */
    struct continuity history; /* of the last file, compared at the last resumption */
    /* From the last LEDGER.INFO */
    uint64_t added, trimmed, interval_ms;
    bool has_consumer;
    struct journal_position acknowledged;
};

enum step { STEP_CONTINUE, STEP_RESUME, STEP_DONE, STEP_FAILED };

static bool read_info(struct archiver *a, const char *name)
{
    struct record info, consumer;
    if (!books_info(a->books, &info)) {
        return false;
    }
    /* Entries that wait for their file should not outstay KEEP. */
    const uint64_t keep_s = record_get(&info, "keep").iov_len > 0 ? record_number(&info, "keep") : UINT64_MAX;
    const uint64_t default_s = keep_s > INTERVAL_S_DEFAULT ? INTERVAL_S_DEFAULT : keep_s > 0 ? keep_s : 1;
    a->interval_ms = 1000 * (a->options->interval_s > 0 ? a->options->interval_s : default_s);
    a->added = record_number(&info, "added");
    a->trimmed = a->added - record_number(&info, "entries");
    a->has_consumer = books_consumer(&info, name, &consumer);
    journal_position_set(&a->acknowledged, &consumer);
    return true;
}

static bool fail_acknowledged(struct archiver *a, const char *consumer)
{
    return books_fail(
        a->books,
        "the consumer \"%s\" has acknowledged entries up to %" PRIu64
        ", which %s lacks. Check the path, and restore lost files. A second archive needs another --consumer. To "
        "archive again what the journal still has, remove the consumer with LEDGER.CONSUMER DESTROY",
        consumer, a->acknowledged.n, a->segments.storage.name);
}

/* The restored consumer stands at the end of a segment, and the restored journal has everything after that. */
static bool fail_diverged(struct archiver *a)
{
    const uint64_t n = a->open.last.n;
    char name[SEGMENT_NAME_MAX], advice[200] = "";
    uint64_t number = 0;
    if (read_info(a, a->segments.consumer) && a->acknowledged.n > 0 && segments_list(&a->segments) &&
        segments_seek(&a->segments, journal_id_ms(request_word(a->acknowledged.id)) + 1, &number) &&
        segment_read(&a->segments, number, &a->open) && a->open.last.n == a->acknowledged.n &&
        strcmp(a->open.last.id, a->acknowledged.id) == 0) {
        snprintf(advice, sizeof advice,
                 ". Or continue this one: move the files after %s elsewhere, and keep them, since they show the lost "
                 "transfers",
                 segment_name(number, name));
    }
    const char *cause = a->history.id != 0 ? a->history.message : ""; /* without an id it would tell of an adoption */
    return books_fail(a->books,
                      "the journal does not continue entry %" PRIu64
                      " of %s: the ledger was restored from a backup, or is another one. Check --addr, or start a new "
                      "archive in another place, with another --consumer%s%s%s",
                      n, a->segments.storage.name, advice, cause[0] != '\0' ? "\n" : "", cause);
}

static bool acknowledge(struct archiver *a, const struct journal_position *stored)
{
    char n[RECORD_DIGITS_MAX];
    (void)record_digits(n, stored->n);
    return books_call(a->books, BOOKS_WORDS("LEDGER.ACK", books_key, a->segments.consumer, n, stored->id), NULL) ||
           (books_got(a->books, "NOENTRY") && fail_diverged(a));
}

/* Another archiver stores before it acknowledges, so the consumer is always read before the archive. */
static bool claim(struct archiver *a)
{
    const char *given = a->options->consumer, *name = given != NULL ? given : "archive",
               *labelled = a->segments.consumer;
    if (!read_info(a, name)) {
        return false;
    }
    a->segments.trimmed = a->trimmed;
    if (!segments_read_label(&a->segments)) {
        return false;
    }
    if (labelled[0] == '\0' && a->acknowledged.n > 0) {
        return fail_acknowledged(a, name);
    }
    return segments_write_label(&a->segments, labelled[0] != '\0' ? labelled : name) &&
           (given == NULL || strcmp(given, labelled) == 0 ||
            books_fail(a->books, "%s belongs to the consumer \"%s\": leave out --consumer", a->segments.storage.name,
                       labelled));
}

/* Has another archiver written the open segment? If not, the caller's suspicion stands. */
static enum step check_overtaken(struct archiver *a)
{
    return !segments_list(&a->segments)         ? STEP_FAILED
           : a->segments.last >= a->open.number ? STEP_RESUME
                                                : STEP_CONTINUE;
}

static enum step read_page(struct archiver *a)
{
    const enum journal_status status = journal_fetch(a->books, &a->open.last, &a->open.content);
    if (status == JOURNAL_DIVERGED) {
        fail_diverged(a);
    } else if (status == JOURNAL_TRIMMED) {
        const enum step step = check_overtaken(a);
        if (step != STEP_CONTINUE) {
            return step;
        }
        books_fail(
            a->books,
            "the entries after %" PRIu64
            " are neither in %s nor in the journal: files were lost, the consumer was removed, or this is another "
            "ledger. Restore the files, or start a new archive in another place, with another --consumer",
            a->stored_n, a->segments.storage.name);
    }
    return status == JOURNAL_OK ? STEP_CONTINUE : STEP_FAILED;
}

/* Two archives that shared a consumer would let the journal be trimmed under each other. An archive that has lost all
 * its files must not begin again with the first number. A new consumer stands after what is trimmed. */
static enum step check_consumer(struct archiver *a)
{
    if (!read_info(a, a->segments.consumer)) {
        return STEP_FAILED;
    }
    a->is_new = a->is_new && a->stored_n == 0;
    if (a->is_new || a->acknowledged.n <= (a->stored_n > 0 ? a->stored_n : a->segments.trimmed)) {
        return STEP_CONTINUE;
    }
    const enum step step = check_overtaken(a);
    return step != STEP_CONTINUE || fail_acknowledged(a, a->segments.consumer) ? step : STEP_FAILED;
}

/* `a->open` is the last file, if there is one. */
static void compare_history(struct archiver *a)
{
    const struct group_history live = books_history(a->books);
    a->history = (struct continuity){
        .what = "the archive's last file",
        .remedy = "The archive follows the first ledger that continues it, so never give it to a copy",
        .id = a->open.history,
        .live = live};
    if (a->open.last.n > 0 && live.id != 0) {
        (void)continuity_compare(&a->history, &live);
    }
}

/* A ledger that does not match the archive gets neither a consumer nor an acknowledgement. */
static enum step resume(struct archiver *a)
{
    struct segments *segments = &a->segments;
    a->open = (struct segment){.content = a->open.content};
    if (!segments_list(segments) || (segments->last > 0 && !(segment_read(segments, segments->last, &a->open) &&
                                                             segment_settle(segments, segments->last)))) {
        return STEP_FAILED;
    }
    const struct journal_position stored = a->open.last;
    a->stored_n = stored.n;
    compare_history(a);
    segment_begin_next(&a->open, a->history.live.id);
    const enum step step = stored.n > 0 ? read_page(a) : STEP_CONTINUE;
    if (step != STEP_CONTINUE) {
        return step;
    }
    if (a->history.message[0] != '\0') {
        fprintf(stderr, "lockstep ledger archive: the journal continues the archive. Note that %s\n",
                a->history.message);
        a->history.message[0] = '\0';
    }
    if (!a->is_registered && !read_info(a, segments->consumer)) {
        return STEP_FAILED;
    }
    a->is_new = a->is_new || (!a->is_registered && !a->has_consumer);
    a->is_registered =
        a->is_registered ||
        books_call(a->books, BOOKS_WORDS("LEDGER.CONSUMER", "CREATE", books_key, segments->consumer), NULL);
    return a->is_registered && (stored.n == 0 || acknowledge(a, &stored)) ? check_consumer(a) : STEP_FAILED;
}

static enum step store(struct archiver *a)
{
    char name[SEGMENT_NAME_MAX];
    const enum step step = check_consumer(a);
    a->due_ms = now_ms() + a->interval_ms;
    if (step != STEP_CONTINUE) {
        return step;
    }
    if (!segment_write(&a->segments, &a->open)) {
        return a->segments.storage.failure == STORAGE_EXISTS ? STEP_RESUME : STEP_FAILED;
    }
    if (!acknowledge(a, &a->open.last)) {
        return STEP_FAILED;
    }
    if (!a->options->quiet) {
        printf("%s: up to entry %" PRIu64 "\n", segment_name(a->open.number, name), a->open.last.n);
        (void)fflush(stdout);
    }
    a->stored_n = a->open.last.n;
    a->is_new = false;
    segment_begin_next(&a->open, a->open.history);
    return STEP_CONTINUE;
}

/* `goal` is the entry after which --once ends. */
static enum step advance(struct archiver *a, uint64_t goal)
{
    const uint64_t before = a->open.last.n;
    enum step step = read_page(a);
    const bool is_current = a->open.last.n - before < JOURNAL_PAGE_ENTRIES / 2;
    const bool is_done = a->options->once && (is_current || a->open.last.n >= goal);
    if (step == STEP_CONTINUE && a->open.last.n > a->stored_n &&
        (is_done || a->open.content.len >= SEGMENT_BYTES || (is_current && now_ms() >= a->due_ms))) {
        step = store(a);
    }
    if (step == STEP_CONTINUE && is_current && !is_done) {
        pause_ms(POLL_MS);
    }
    return step == STEP_CONTINUE && is_done ? STEP_DONE : step;
}

/* A key file is read again, so it can be mended while the archiver runs. Expired credentials need a new process. */
static bool may_pass(const struct archiver *a)
{
    const enum storage_failure failure = a->segments.storage.failure;
    return a->books->is_transient && failure != STORAGE_EXPIRED &&
           (failure != STORAGE_KEY || (a->is_registered && storage_encrypts()));
}

/* Only an archiver that has started waits for the end of an outage: before that, a wrong option is more likely. */
static bool run(struct archiver *a)
{
    const uint64_t goal = a->added;
    enum step step = STEP_RESUME;
    while (step == STEP_CONTINUE || step == STEP_RESUME) {
        step = step == STEP_RESUME ? resume(a) : advance(a, goal);
        if (step == STEP_FAILED && may_pass(a) && !a->options->once) {
            fprintf(stderr, "lockstep ledger archive: %s; retrying\n", a->books->error);
            pause_ms(RETRY_MS);
            a->books->target->seeds = a->seeds;
            a->due_ms = 0;
            step = STEP_RESUME;
        }
    }
    return step == STEP_DONE;
}

/* What is not in a file yet stays in the journal. */
static void stop_cb(int number)
{
    (void)number;
    _exit(EXIT_OK);
}

int action_archive(struct books *books, const struct ledger_options *options)
{
    struct archiver a = {.books = books, .options = options, .seeds = books->target->seeds};
    if (!options->once) {
        books->target->patience_ms = OUTAGE_MS;
        (void)signal(SIGINT, stop_cb);
        (void)signal(SIGTERM, stop_cb);
    }
    const bool ok = segments_init(&a.segments, books, options->operand) && claim(&a) && run(&a);
    segments_fini(&a.segments);
    free(a.open.content.data);
    return ok ? EXIT_OK : EXIT_FAILED;
}
