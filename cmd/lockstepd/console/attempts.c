#include "cmd/lockstepd/console/attempts.h"

#include <stdio.h>
#include <string.h>

static bool is_from(const struct attempt *a, const char *peer, uint64_t user, uint64_t now_ms)
{
    return now_ms < a->until_ms && a->user == user && strcmp(a->peer, peer) == 0;
}

/* Counts one more attempt, and returns the new count. */
static unsigned count(struct attempt at[ATTEMPTS_PEERS], const struct attempt *attempt, uint64_t now_ms)
{
    struct attempt *oldest = &at[0];

    for (unsigned i = 0; i < ATTEMPTS_PEERS; i++) {
        if (is_from(&at[i], attempt->peer, attempt->user, now_ms)) {
            return ++at[i].n;
        }
        oldest = at[i].until_ms < oldest->until_ms ? &at[i] : oldest;
    }
    *oldest = *attempt;
    return oldest->n = 1;
}

bool attempts_are_too_many(const struct attempts *attempts, const char *peer, uint64_t now_ms)
{
    bool guesses = false, known = false;

    for (unsigned i = 0; i < ATTEMPTS_PEERS; i++) {
        const struct attempt *failure = &attempts->failures[i], *login = &attempts->logins[i];
        guesses = guesses || (is_from(failure, peer, 0, now_ms) && failure->n >= ATTEMPTS_FAILED_MAX);
        known = known || is_from(login, peer, login->user, now_ms);
    }
    return guesses || (!known && now_ms < attempts->all.until_ms && attempts->all.n >= ATTEMPTS_ALL_FAILED_MAX);
}

void attempts_note_failure(struct attempts *attempts, const char *peer, uint64_t now_ms)
{
    struct attempt attempt = {.until_ms = now_ms + ATTEMPTS_FAILED_MS};

    (void)snprintf(attempt.peer, sizeof attempt.peer, "%s", peer);
    (void)count(attempts->failures, &attempt, now_ms);
    if (now_ms >= attempts->all.until_ms) {
        attempts->all = (struct attempt){.until_ms = now_ms + ATTEMPTS_FAILED_MS};
    }
    attempts->all.n++;
}

bool attempts_note_login(struct attempts *attempts, const char *peer, uint64_t user, uint64_t now_ms)
{
    struct attempt attempt = {.user = user, .until_ms = now_ms + ATTEMPTS_LOGIN_MS};

    (void)snprintf(attempt.peer, sizeof attempt.peer, "%s", peer);
    return count(attempts->logins, &attempt, now_ms) == 1;
}
