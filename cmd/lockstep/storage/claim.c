/* A writer creates its file and then lists the others, so of two rivals at least one sees the other. That needs neither
 * conditional writes nor free space. The winner removes expired files. So a writer that still finds its own file knows
 * that nobody has written in between, and that the place has not been emptied. */
#include "cmd/lockstep/storage/claim.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cmd/lockstep/clock.h"

#define NAME_FORMAT "%s%015" PRIu64 "-%016" PRIx64 "-%" PRIu64
#define SLACK_MS 7000u /* a claim lasts for three renewals and this time */
#define CLOCK_ERROR_MS 2000u
#define PIN_RENEW_MS 30000u
#define RIVAL_POLL_MS 200u
#define RELEASE_MS 10000u
#define STALE_MAX 16u

struct claim_state {
    bool is_lease;
    uint64_t id, from, renew_ms;
    char file[STORAGE_FILE_MAX]; /* this claim's file, or "" if it has none yet */
    uint64_t exclusive_until_ms; /* until when `file` keeps other writers out (now_ms) */
    _Atomic uint64_t until_ms;   /* likewise, but extended while the storage is too full for other writers */
    char error[STORAGE_ERROR_MAX];
};

/* What a listing shows. */
struct sighting {
    const struct storage *storage;
    const struct claim_state *own;
    const char *fresh; /* the own file that was just created */
    bool has_own_file;
    char rival[STORAGE_FILE_MAX]; /* the other writer's lease that lasts longest, or "" if there is none */
    uint64_t pinned_from;
    char stale[STALE_MAX][STORAGE_FILE_MAX];
    unsigned n_stale;
};

static const char *stem_of(const struct claim_state *c)
{
    return c->is_lease ? "lease-" : "pin-";
}

static void claim_cb(void *ctx, const char *rest, uint64_t stamp)
{
    struct sighting *seen = ctx;
    const char *stem = stem_of(seen->own);
    char name[STORAGE_FILE_MAX];
    uint64_t expiry_ms = 0, id = 0, from = 0;

    (void)stamp;
    (void)sscanf(rest, "%15" SCNu64 "-%16" SCNx64 "-%19" SCNu64, &expiry_ms, &id, &from);
    (void)snprintf(name, sizeof name, NAME_FORMAT, stem, expiry_ms, id, from);
    if (strcmp(name + strlen(stem), rest) != 0 || strcmp(name, seen->fresh) == 0) {
        return;
    }
    if (strcmp(name, seen->own->file) == 0) {
        seen->has_own_file = true;
    } else if (id == seen->own->id || expiry_ms < storage_time_ms(seen->storage)) {
        memcpy(seen->stale[seen->n_stale++ % STALE_MAX], name, sizeof name);
    } else if (!seen->own->is_lease) {
        seen->pinned_from = from < seen->pinned_from ? from : seen->pinned_from;
    } else if (strcmp(name, seen->rival) > 0) {
        memcpy(seen->rival, name, sizeof name);
    }
}

static bool list_claims(struct storage *s, const struct claim_state *own, const char *fresh, struct sighting *seen)
{
    *seen = (struct sighting){.storage = s, .own = own, .fresh = fresh, .pinned_from = UINT64_MAX};
    return storage_list_stem(s, stem_of(own), claim_cb, seen);
}

static void remove_stale(struct storage *s, const struct sighting *seen)
{
    for (unsigned i = 0; i < seen->n_stale && i < STALE_MAX && storage_remove(s, seen->stale[i]);) {
        i++;
    }
}

bool claim_find_pins(struct storage *s, uint64_t *from)
{
    struct sighting seen;
    const bool ok = list_claims(s, &(struct claim_state){0}, "", &seen);

    if (ok && s->lease_until_ms != NULL) {
        remove_stale(s, &seen);
    }
    *from = seen.pinned_from;
    return ok;
}

static uint64_t duration_ms(const struct claim_state *c)
{
    return 3 * c->renew_ms + SLACK_MS;
}

static bool create_file(const struct claim_state *c, struct storage *s, char file[STORAGE_FILE_MAX])
{
    (void)snprintf(file, STORAGE_FILE_MAX, NAME_FORMAT, stem_of(c), storage_time_ms(s) + duration_ms(c), c->id,
                   c->from);
    return storage_touch(s, file);
}

/* Makes `file` the claim's file, and removes the previous one. If that removal fails, the old file just expires. */
static void replace_file(struct claim_state *c, struct storage *s, const char *file)
{
    if (c->file[0] != '\0' && strcmp(c->file, file) != 0) {
        (void)storage_remove(s, c->file);
    }
    (void)snprintf(c->file, sizeof c->file, "%s", file);
}

enum renewal { RENEWAL_DONE, RENEWAL_FAILED, RENEWAL_LOST };

static enum renewal renew_pin(struct claim_state *c, struct storage *s)
{
    char file[STORAGE_FILE_MAX];

    if (!create_file(c, s, file)) {
        return RENEWAL_FAILED;
    }
    replace_file(c, s, file);
    return RENEWAL_DONE;
}

static bool fail_rival(struct storage *s, const char *rival)
{
    return storage_fail(
        s, "another lockstep autobackup or archive writes to %s, and holds its file %s: stop that one first", s->name,
        rival);
}

/* Renews the lease. A rival that appears while the lease file is valid is ignored: it has seen that file, and
 * withdraws. */
static enum renewal renew_lease(struct claim_state *c, struct storage *s)
{
    const uint64_t until_ms = now_ms() + duration_ms(c) - CLOCK_ERROR_MS;
    char file[STORAGE_FILE_MAX];
    struct sighting seen;
    const bool is_created = create_file(c, s, file), is_full = !is_created && s->failure == STORAGE_FULL;

    if (!list_claims(s, c, file, &seen)) {
        return RENEWAL_FAILED;
    }
    const bool has_rival = seen.rival[0] != '\0' && now_ms() >= c->exclusive_until_ms;
    if (has_rival || (c->file[0] != '\0' && !seen.has_own_file)) {
        (void)storage_remove(s, file);
        (void)(has_rival ? fail_rival(s, seen.rival)
                         : storage_fail(s,
                                        "the lease in %s is gone: that place was emptied or unmounted, or another "
                                        "writer has taken it over",
                                        s->name));
        return RENEWAL_LOST;
    }
    if (!is_created && !is_full) {
        return RENEWAL_FAILED;
    }
    remove_stale(s, &seen);
    c->until_ms = until_ms;
    if (is_created) {
        c->exclusive_until_ms = until_ms;
        replace_file(c, s, file);
    }
    return RENEWAL_DONE;
}

/* Runs in the child process, whose standard input is the pipe from its parent. */
static void renew_until_released(struct claim_state *c, const char *name)
{
    enum renewal renewal = RENEWAL_DONE;
    struct storage s;
    uint64_t pinned;

    if (storage_init(&s, name)) {
        (void)claim_find_pins(&s, &pinned); /* called only to learn the storage's clock */
        while (renewal != RENEWAL_LOST && s.failure != STORAGE_EXPIRED &&
               poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1,
                    (int)(renewal == RENEWAL_DONE ? c->renew_ms : CLAIM_RENEW_MS_MIN)) <= 0) {
            renewal = c->is_lease ? renew_lease(c, &s) : renew_pin(c, &s);
        }
        c->until_ms = 0;
        memcpy(c->error, s.error, sizeof c->error);
        replace_file(c, &s, "");
    }
}

static bool start_renewer(struct claim *claim, struct storage *s)
{
    static const int ignored[] = {SIGINT, SIGTERM, SIGHUP, SIGPIPE};
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return storage_fail(s, "can't make a pipe: %s", strerror(errno));
    }
    const pid_t pid = fork();
    if (pid == 0) {
        for (size_t i = 0; i < sizeof ignored / sizeof ignored[0]; i++) {
            (void)signal(ignored[i], SIG_IGN);
        }
        (void)close(ends[1]);
        (void)dup2(ends[0], STDIN_FILENO);
        closefrom(STDERR_FILENO + 1);
        renew_until_released(claim->state, s->name);
        _exit(0);
    }
    const bool ok = pid > 0 || storage_fail(s, "can't start a process: %s", strerror(errno));
    (void)close(ends[0]);
    claim->pipe = ends[1];
    claim->renewer = ok ? pid : 0;
    return ok;
}

static bool begin(struct claim *claim, struct storage *s, const struct claim_state *first)
{
    struct claim_state *c = mmap(NULL, sizeof *c, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    *claim = (struct claim){.pipe = -1};
    if (c == MAP_FAILED) {
        (void)storage_fail(s, "out of memory");
        return false;
    }
    claim->state = memcpy(c, first, sizeof *c);
    (void)snprintf(c->error, sizeof c->error, "the process that renews the lease has ended");
    return getentropy(&c->id, sizeof c->id) == 0 || storage_fail(s, "no random numbers: %s", strerror(errno));
}

/* Waits until no other writer has a lease. A writer that has just been killed may still complete a renewal, so even a
 * renewed lease gets a moment to go away. */
static bool await_vacancy(const struct claim_state *c, struct storage *s)
{
    uint64_t until_ms = now_ms() + 3 * CLAIM_RENEW_MS_MAX + SLACK_MS + CLOCK_ERROR_MS;
    char first[STORAGE_FILE_MAX] = "";
    struct sighting seen;

    for (unsigned polls = 0; list_claims(s, c, "", &seen); polls++) {
        if (seen.rival[0] == '\0') {
            return true;
        }
        if (now_ms() > until_ms) {
            return fail_rival(s, seen.rival);
        }
        if (polls == 0) {
            memcpy(first, seen.rival, sizeof first);
        } else if (strcmp(first, seen.rival) != 0 && now_ms() + CLOCK_ERROR_MS < until_ms) {
            until_ms = now_ms() + CLOCK_ERROR_MS;
        }
        if (polls == CLAIM_RENEW_MS_MIN / RIVAL_POLL_MS) {
            fprintf(stderr, "lockstep: waiting for the lease of another writer of %s to expire\n", s->name);
        }
        pause_ms(RIVAL_POLL_MS);
    }
    return false;
}

bool claim_lease(struct claim *claim, struct storage *s, uint64_t renew_ms)
{
    enum renewal renewal = RENEWAL_LOST;

    renew_ms = renew_ms < CLAIM_RENEW_MS_MIN ? CLAIM_RENEW_MS_MIN : renew_ms;
    renew_ms = renew_ms > CLAIM_RENEW_MS_MAX ? CLAIM_RENEW_MS_MAX : renew_ms;
    if (!begin(claim, s, &(struct claim_state){.is_lease = true, .renew_ms = renew_ms})) {
        return false;
    }
    /* Two writers that start together both withdraw, and retry after different delays. */
    for (uint64_t random = claim->state->id; random != 0 && await_vacancy(claim->state, s); random >>= 9) {
        renewal = renew_lease(claim->state, s);
        if (renewal != RENEWAL_LOST) {
            break;
        }
        pause_ms((unsigned)(random % 512));
    }
    s->lease_until_ms = &claim->state->until_ms;
    return renewal == RENEWAL_DONE && start_renewer(claim, s);
}

static bool is_renewed(struct claim *claim)
{
    if (claim->renewer != 0 && waitpid(claim->renewer, NULL, WNOHANG) != 0) {
        claim->renewer = 0;
    }
    return claim->renewer != 0;
}

bool claim_is_valid(struct claim *claim, struct storage *s)
{
    return is_renewed(claim) || storage_fail(s, "%s", claim->state->error);
}

void claim_pin(struct claim *claim, struct storage *s, uint64_t from)
{
    if (!begin(claim, s, &(struct claim_state){.from = from, .renew_ms = PIN_RENEW_MS}) ||
        renew_pin(claim->state, s) != RENEWAL_DONE || !start_renewer(claim, s)) {
        fprintf(stderr, "lockstep: warning: a running service may prune what this command reads: %s\n", s->error);
    }
}

void claim_release(struct claim *claim)
{
    if (claim->state == NULL) {
        return;
    }
    (void)close(claim->pipe);
    for (const uint64_t until_ms = now_ms() + RELEASE_MS; is_renewed(claim); pause_ms(1)) {
        if (now_ms() > until_ms) {
            (void)kill(claim->renewer, SIGKILL);
        }
    }
    (void)munmap(claim->state, sizeof *claim->state);
    *claim = (struct claim){0};
}
