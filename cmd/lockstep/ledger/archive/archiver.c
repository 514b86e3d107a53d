/* `lockstep ledger archive`: reads the journal, writes and indexes the next segment, and only then acknowledges its
 * entries.
 *
 * The archive is the only state. After a crash, an outage, or a race that another archiver has won, the archiver drops
 * what it has in memory, and resumes after the last segment.
 *
 * The ledger must continue the archive's hash chain, and its cluster must be the archive's owner. */
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/ledger/actions.h"
#include "cmd/lockstep/ledger/archive/indexer.h"
#include "cmd/lockstep/ledger/archive/owner.h"
#include "cmd/lockstep/ledger/archive/refusals.h"
#include "cmd/lockstep/ledger/archive/settings.h"

#define SEGMENT_BYTES ((size_t)16 << 20)
#define INTERVAL_S_DEFAULT 60u
#define POLL_MS 200u
#define RETRY_MS 1000u
#define OUTAGE_MS 10000u /* how long a cluster is unavailable before that is reported */

struct archiver {
    struct ledger_client *client;
    const struct ledger_options *options;
    struct seeds seeds; /* as given: a redirection replaces those of the target */
    struct segments segments;
    struct segment open;              /* the segment that is being filled */
    uint64_t stored_number, stored_n; /* the last segment and entry before `open` */
    uint64_t due_ms;                  /* when the open segment is written even if it is not full */
    uint64_t refusals_due_ms;         /* when refusals are stored even without a segment */
    bool is_registered;               /* the consumer is registered only once, so an operator can destroy it */
    bool is_new;                      /* this process registers the consumer, and has not seen a file yet */
    bool reindexes;                   /* --reindex; cleared when the ledger has the new seal */
    struct journal_month month;       /* the month of the open segment */
    struct indexer indexer;
    struct owner owner;
    struct refusals refusals;
    char settings[TRAILER_DIGEST_MAX]; /* see settings_store */
    char seal[JOURNAL_SEAL_MAX];       /* the ledger's seal, from which the indexer has continued */
    struct journal_info info;          /* the latest LEDGER.INFO */
};

enum step { STEP_CONTINUE, STEP_RESUME, STEP_DONE, STEP_FAILED };

static bool read_info(struct archiver *a, const char *name)
{
    return journal_info(a->client, name, &a->info);
}

/* The time between segments. By default it is at most the ledger's KEEP, so that trimming is not delayed. */
static uint64_t interval_ms(const struct archiver *a)
{
    const uint64_t keep_s = a->info.keep_s;
    const uint64_t default_s = keep_s > INTERVAL_S_DEFAULT ? INTERVAL_S_DEFAULT : keep_s > 0 ? keep_s : 1;
    return 1000 * (a->options->interval_s > 0 ? a->options->interval_s : default_s);
}

static bool fail_acknowledged(struct archiver *a, const char *consumer)
{
    return ledger_client_fail(
        a->client,
        "the consumer \"%s\" has acknowledged entries up to %" PRIu64
        ", which %s lacks. Check the path, and restore lost files. A second archive needs another --consumer. To "
        "archive again what the journal still has, remove the consumer with LEDGER.CONSUMER DESTROY",
        consumer, a->info.acknowledged.n, a->segments.storage.name);
}

/* Fails because the journal has diverged. If a restored consumer is at the end of a segment, advises resuming there. */
static bool fail_diverged(struct archiver *a)
{
    const uint64_t n = a->open.last.n;
    char name[SEGMENT_NAME_MAX], advice[200] = "";
    uint64_t number = 0;
    if (read_info(a, a->segments.consumer) && a->info.acknowledged.n > 0 && segments_list(&a->segments) &&
        segments_seek(&a->segments, UINT64_MAX, a->info.acknowledged.n + 1, &number) &&
        segment_read(&a->segments, number, &a->open) && a->open.last.n == a->info.acknowledged.n &&
        strcmp(a->open.last.id, a->info.acknowledged.id) == 0) {
        snprintf(advice, sizeof advice,
                 ". Or continue this one: move the files after %s elsewhere, and keep them, since they show the lost "
                 "transfers",
                 segment_name(number, name));
    }
    return ledger_client_fail(
        a->client,
        "the journal does not continue entry %" PRIu64
        " of %s: the ledger was restored from a backup, or is another one, or files were edited or "
        "written by a copy. Check --addr. Only after a restore, run lockstep ledger replay. Otherwise "
        "start a new archive in another place, with another --consumer%s",
        n, a->segments.storage.name, advice);
}

/* Indexes the open segment, which is stored, and acknowledges it. Another archiver's new seal has precedence. */
static enum step acknowledge(struct archiver *a)
{
    const struct index_node *node = &a->indexer.node;
    const bool is_indexed = a->indexer.segments != NULL;
    if (is_indexed && (!indexer_add(&a->indexer, &a->open) || !read_info(a, a->segments.consumer))) {
        return STEP_FAILED;
    }
    if (is_indexed && !a->reindexes && strcmp(a->info.seal, a->seal) != 0 && strcmp(a->info.seal, node->link) != 0) {
        indexer_fini(&a->indexer);
        return STEP_RESUME;
    }
    if (!journal_acknowledge(a->client, a->segments.consumer, &a->open.last, is_indexed ? &node->chain : NULL,
                             is_indexed ? node->link : NULL)) {
        (void)(ledger_client_error_is(a->client, "NOENTRY") && fail_diverged(a));
        return STEP_FAILED;
    }
    memcpy(a->seal, node->link, sizeof a->seal);
    if (a->reindexes && !read_info(a, a->segments.consumer)) {
        return STEP_FAILED;
    }
    a->reindexes = a->reindexes && node->link[0] != '\0' && strcmp(a->info.seal, a->seal) != 0;
    return a->reindexes ? STEP_RESUME : STEP_CONTINUE;
}

/* Labels the archive with its consumer. This reads the consumer before the archive, because another archiver stores
 * before it acknowledges. */
static bool claim(struct archiver *a)
{
    const char *given = a->options->consumer, *name = given != NULL ? given : "archive",
               *labelled = a->segments.consumer;
    if (!read_info(a, name)) {
        return false;
    }
    a->segments.trimmed = a->info.trimmed.n;
    if (!segments_read_label(&a->segments)) {
        return false;
    }
    if (labelled[0] == '\0' && a->info.acknowledged.n > 0) {
        return fail_acknowledged(a, name);
    }
    return segments_write_label(&a->segments, labelled[0] != '\0' ? labelled : name) &&
           (given == NULL || strcmp(given, labelled) == 0 ||
            ledger_client_fail(a->client, "%s belongs to the consumer \"%s\": leave out --consumer",
                               a->segments.storage.name, labelled));
}

/* Returns STEP_RESUME if another archiver has written a further segment, else STEP_CONTINUE. */
static enum step check_overtaken(struct archiver *a)
{
    return !segments_list(&a->segments)          ? STEP_FAILED
           : a->segments.last > a->stored_number ? STEP_RESUME
                                                 : STEP_CONTINUE;
}

static enum step check_page(struct archiver *a, enum journal_status status)
{
    if (status == JOURNAL_DIVERGED) {
        fail_diverged(a);
    } else if (status == JOURNAL_TRIMMED) {
        const enum step step = check_overtaken(a);
        if (step != STEP_CONTINUE) {
            return step;
        }
        ledger_client_fail(
            a->client,
            "the entries after %" PRIu64
            " are neither in %s nor in the journal: files were lost, the consumer was removed, or this is another "
            "ledger. Restore the files, or start a new archive in another place, with another --consumer",
            a->stored_n, a->segments.storage.name);
    }
    return status == JOURNAL_OK ? STEP_CONTINUE : STEP_FAILED;
}

/* Fails if the consumer has acknowledged entries that the archive lacks. Two archives that shared a consumer would let
 * the journal be trimmed under each other, and an archive that has lost all its files must not begin again with the
 * first number. A new consumer starts after the trimmed entries. */
static enum step check_consumer(struct archiver *a)
{
    if (!read_info(a, a->segments.consumer)) {
        return STEP_FAILED;
    }
    a->is_new = a->is_new && a->stored_n == 0;
    if ((a->is_new && a->info.seal[0] == '\0') ||
        a->info.acknowledged.n <= (a->stored_n > 0 ? a->stored_n : a->segments.trimmed)) {
        return STEP_CONTINUE;
    }
    const enum step step = check_overtaken(a);
    return step != STEP_CONTINUE || fail_acknowledged(a, a->segments.consumer) ? step : STEP_FAILED;
}

static enum step check_continues(struct archiver *a)
{
    struct journal_position position = a->open.last;
    struct lines page = {0};
    const enum journal_status status = position.n > 0 ? journal_fetch(a->client, &position, &page, NULL) : JOURNAL_OK;
    free(page.data);
    return check_page(a, status);
}

/* --reindex claims no ownership: that would stop a service whose user may not ask for the history id. */
static enum owner_claim claim_of(const struct ledger_options *options)
{
    return options->adopt ? OWNER_ALWAYS : options->reindex ? OWNER_NEVER : OWNER_IF_NONE;
}

static bool enrol(struct archiver *a)
{
    const char *name = a->segments.consumer;
    if (!owner_check(&a->segments, claim_of(a->options), &a->owner) || !read_info(a, name)) {
        return false;
    }
    if (a->is_registered) {
        return true;
    }
    if (a->owner.history_id == 0 && !a->options->reindex && a->info.start.exists) {
        fputs("lockstep ledger archive: warning: a copy of the ledger could take over the archive, until the first "
              "shard is at feature level 10 and this user may run LOCKSTEP STATUS\n",
              stderr);
    }
    a->is_new = a->is_new || !a->info.has_consumer;
    a->is_registered =
        ledger_client_call(a->client, LEDGER_ARGS("LEDGER.CONSUMER", "CREATE", ledger_key_arg, name), NULL);
    return a->is_registered;
}

static bool lacks_indexer(const struct archiver *a)
{
    return a->info.start.exists && a->indexer.segments == NULL;
}

static bool begin_indexer(struct archiver *a)
{
    if (!lacks_indexer(a)) {
        return !a->reindexes || a->info.start.exists ||
               ledger_client_fail(a->client, "--reindex needs a ledger with KEEP, at feature level 10");
    }
    memcpy(a->seal, a->info.seal, sizeof a->seal);
    return indexer_begin(&a->indexer, &a->segments, &a->info, a->reindexes);
}

static void note_stored(struct archiver *a)
{
    a->stored_number = a->open.number;
    a->stored_n = a->open.last.n;
    a->month = (struct journal_month){0};
}

/* A ledger that does not match the archive gets neither a consumer nor an acknowledgement. */
static enum step resume(struct archiver *a)
{
    struct segments *segments = &a->segments;
    a->open = (struct segment){.content = a->open.content};
    if (!segments_list(segments) || (segments->last > 0 && !(segment_read(segments, segments->last, &a->open) &&
                                                             segment_make_durable(segments, segments->last)))) {
        return STEP_FAILED;
    }
    note_stored(a);
    enum step step = check_continues(a);
    if (step == STEP_CONTINUE) {
        step = enrol(a) ? check_consumer(a) : STEP_FAILED;
    }
    if (step == STEP_CONTINUE) {
        step = !begin_indexer(a) ? STEP_FAILED : a->stored_n > 0 ? acknowledge(a) : STEP_CONTINUE;
    }
    segment_begin_next(&a->open);
    return step;
}

static bool store_beside_entries(struct archiver *a)
{
    return settings_store(&a->segments, &a->owner, a->settings) &&
           refusals_store(&a->refusals, &a->segments, a->open.watermark_ms);
}

static enum step store(struct archiver *a)
{
    char name[SEGMENT_NAME_MAX];
    enum step step = check_consumer(a);
    a->due_ms = a->refusals_due_ms = now_ms() + interval_ms(a);
    if (step != STEP_CONTINUE || lacks_indexer(a)) {
        return step == STEP_FAILED ? step : STEP_RESUME;
    }
    if (!owner_check(&a->segments, claim_of(a->options), &a->owner)) {
        return STEP_FAILED;
    }
    a->open.chain = a->indexer.node.chain;
    memcpy(a->open.index, a->indexer.node.link, sizeof a->open.index);
    a->open.watermark_ms = a->info.has_timed_ids ? a->info.watermark_ms : 0;
    a->open.added = a->info.added;
    if (!store_beside_entries(a)) {
        return STEP_FAILED;
    }
    snprintf(a->open.refusals, sizeof a->open.refusals, "%s", refusals_newest(&a->refusals));
    if (!segment_write(&a->segments, &a->open)) {
        return a->segments.storage.failure == STORAGE_EXISTS ? STEP_RESUME : STEP_FAILED;
    }
    step = acknowledge(a);
    if (step != STEP_FAILED && !a->options->quiet) {
        printf("%s: up to entry %" PRIu64 "\n", segment_name(a->open.number, name), a->open.last.n);
        (void)fflush(stdout);
    }
    a->is_new = false;
    note_stored(a);
    segment_begin_next(&a->open);
    return step;
}

/* Stores what has changed besides the entries: a ledger can refuse payments, forget ids and change its settings without
 * adding an entry. */
static enum step store_refusals(struct archiver *a)
{
    a->refusals_due_ms = now_ms() + interval_ms(a);
    return store_beside_entries(a) ? STEP_CONTINUE : STEP_FAILED;
}

/* `goal` is the entry after which --once ends. */
static enum step advance(struct archiver *a, uint64_t goal)
{
    const uint64_t before = a->open.last.n;
    enum step step = check_page(a, journal_fetch(a->client, &a->open.last, &a->open.content, &a->month));
    const bool is_current = !a->month.is_over && a->open.last.n - before < JOURNAL_PAGE_ENTRIES / 2;
    const bool is_done = a->options->once && (is_current || a->open.last.n >= goal);
    if (step == STEP_CONTINUE && a->open.last.n > a->stored_n &&
        (is_done || a->month.is_over || a->open.content.len >= SEGMENT_BYTES ||
         (is_current && now_ms() >= a->due_ms))) {
        step = store(a);
    } else if (step == STEP_CONTINUE && a->open.last.n == a->stored_n && (is_done || now_ms() >= a->refusals_due_ms)) {
        step = store_refusals(a);
    }
    if (step == STEP_CONTINUE && is_current && !is_done) {
        pause_ms(POLL_MS);
    }
    return step == STEP_CONTINUE && is_done ? STEP_DONE : step;
}

/* True if the failure is transient. A key file can be fixed while the archiver runs; expired credentials can't. */
static bool may_pass(const struct archiver *a)
{
    const enum storage_failure failure = a->segments.storage.failure;
    return a->client->is_transient && failure != STORAGE_EXPIRED &&
           (failure != STORAGE_KEY || (a->is_registered && storage_encrypts()));
}

/* Only an archiver that has started waits for the end of an outage: before that, a wrong option is more likely. */
static bool run(struct archiver *a)
{
    const uint64_t goal = a->info.added;
    enum step step = STEP_RESUME;
    while (step == STEP_CONTINUE || step == STEP_RESUME) {
        step = step == STEP_RESUME ? resume(a) : advance(a, goal);
        if (step == STEP_FAILED && may_pass(a) && !a->options->once) {
            fprintf(stderr, "lockstep ledger archive: %s; retrying\n", a->client->error);
            pause_ms(RETRY_MS);
            a->client->target->seeds = a->seeds;
            a->due_ms = 0;
            indexer_fini(&a->indexer);
            step = STEP_RESUME;
        }
    }
    return step == STEP_DONE;
}

/* Stopping loses nothing, since entries that are not in a file yet stay in the journal. */
static void stop_cb(int number)
{
    (void)number;
    _exit(EXIT_OK);
}

int action_archive(struct ledger_client *client, const struct ledger_options *options)
{
    struct archiver a = {
        .client = client, .options = options, .seeds = client->target->seeds, .reindexes = options->reindex};
    a.refusals.owner = &a.owner;
    if (!options->once) {
        client->target->retry_timeout_ms = OUTAGE_MS;
        (void)signal(SIGINT, stop_cb);
        (void)signal(SIGTERM, stop_cb);
    }
    const bool ok = segments_init(&a.segments, client, options->operand) && claim(&a) && run(&a);
    indexer_fini(&a.indexer);
    segments_fini(&a.segments);
    free(a.open.content.data);
    return ok ? EXIT_OK : EXIT_FAILED;
}
