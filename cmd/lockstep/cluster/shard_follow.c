#include "cmd/lockstep/cluster/shard_follow.h"

#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/jobs/follow.h"
#include "cmd/lockstep/cluster/shard_print.h"
#include "cmd/lockstep/command.h"
#include "cmd/topology/report/object.h"

#define LINE_MS 10000u /* the time between progress lines if the output is not a terminal */
#define GOES_ON "`lockstep shard status` shows the progress, and `lockstep shard stop` ends the work.\n"

struct balancer_watch {
    struct shard_asker *asker;
    json_t *status;             /* the latest shard status */
    bool is_terminal, has_line; /* a line of progress that will be overwritten */
    uint64_t line_ms;
    char message[512]; /* the message that was printed last */
};

int shard_fail(const struct shard_asker *asker)
{
    fprintf(stderr, "lockstep shard: %s\n", leader_reason(asker->error));
    return EXIT_FAILED;
}

/* Exits at once: there is nothing to clean up, and a call to a node may take long. */
static void interrupted_cb(int number)
{
    static const char text[] =
        "\nlockstep shard: interrupted. The cluster goes on with what it has accepted.\n" GOES_ON;
    const ssize_t written = write(STDERR_FILENO, text, sizeof text - 1);

    (void)number;
    (void)written;
    _exit(EXIT_FAILED);
}

static void clear_line(struct balancer_watch *f)
{
    if (f->has_line) {
        (void)dprintf(STDERR_FILENO, "\r\033[K"); /* bypasses the filter of terminal.h */
    }
    f->has_line = false;
}

static void show(struct balancer_watch *f, const json_t *status)
{
    const char *message = object_text(status, "message");
    char progress[SHARD_PROGRESS_MAX];

    if (message[0] != '\0' && strncmp(message, f->message, sizeof f->message - 1) != 0) {
        clear_line(f);
        fprintf(stderr, "%s%s\n", object_is(status, "state", "working") ? "" : "waiting: ", message);
        (void)snprintf(f->message, sizeof f->message, "%s", message);
    }
    shard_format_progress(status, progress);
    if (progress[0] != '\0' && f->is_terminal) {
        (void)dprintf(STDERR_FILENO, "\r%s\033[K", progress);
        f->has_line = true;
    } else if (progress[0] != '\0' && now_ms() - f->line_ms >= LINE_MS) {
        fprintf(stderr, "%s\n", progress);
        f->line_ms = now_ms();
    }
}

static int conclude(json_t *status, json_t **done)
{
    if (object_is(status, "outcome", "done")) {
        shard_print_status(status);
        if (done != NULL) {
            *done = json_incref(status);
        }
        return EXIT_OK;
    }
    fprintf(stderr, "lockstep shard: %s\nSlots that were moved stay where they are, and no key is lost.\n",
            object_is(status, "outcome", "failed") ? object_text(status, "message") : "the work was stopped");
    return EXIT_FAILED;
}

static enum follow_state poll_cb(void *ctx)
{
    struct balancer_watch *f = ctx;

    json_decref(f->status);
    f->status = shard_ask_current(f->asker);
    if (f->status == NULL || object_is(f->status, "state", "idle")) {
        return f->status != NULL ? FOLLOW_DONE : FOLLOW_FAILED;
    }
    show(f, f->status);
    return object_is(f->status, "state", "working") ? FOLLOW_ADVANCES : FOLLOW_WAITS;
}

static int follow(struct shard_asker *asker, json_t **done)
{
    struct balancer_watch f = {.asker = asker, .is_terminal = isatty(STDERR_FILENO) == 1, .line_ms = now_ms()};
    const bool has_ended = follow_run(poll_cb, &f, asker->wait_s) == FOLLOW_DONE;

    clear_line(&f);
    if (!has_ended) {
        fprintf(stderr, "lockstep shard: %s. The cluster goes on as soon as it can.\n" GOES_ON,
                f.status != NULL ? object_text(f.status, "message") : leader_reason(asker->error));
    }
    const int code = has_ended ? conclude(f.status, done) : EXIT_FAILED;
    json_decref(f.status);
    return code;
}

/* Adds the first shard's nodes to the seeds. That shard is permanent, while the given nodes may fail, or belong to a
 * shard that is being removed. */
static void add_first_shard(struct shard_asker *asker)
{
    json_t *status = shard_ask_status(asker);

    shard_add_seeds(json_array_get(json_object_get(status, "shards"), 0), &asker->seeds);
    json_decref(status);
}

int shard_submit_goal(struct shard_asker *asker, const char *const *words, unsigned n, bool detaches, json_t **done)
{
    (void)sigaction(SIGINT, &(struct sigaction){.sa_handler = interrupted_cb}, NULL);
    json_t *reply = shard_ask(asker, words, n);

    if (reply == NULL) {
        return shard_fail(asker);
    }
    json_decref(reply);
    if (detaches) {
        fputs("The cluster has begun.\n" GOES_ON, stdout);
        return EXIT_OK;
    }
    add_first_shard(asker);
    return follow(asker, done);
}
