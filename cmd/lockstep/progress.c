#include "cmd/lockstep/progress.h"

#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "cmd/lockstep/clock.h"

static time_t last_s; /* the time of the last line or of the first call; 0 before that call */
static bool shown;

/* True if it is time for a new progress line. */
static bool is_due(void)
{
    const time_t now = time(NULL);
    if (last_s == 0) {
        last_s = now;
    } else if (now != last_s && isatty(STDERR_FILENO) == 1) {
        last_s = now;
        shown = true;
        return true;
    }
    return false;
}

void progress_show(uint64_t bytes, uint64_t of_bytes)
{
    if (is_due()) {
        (void)dprintf(STDERR_FILENO, "\r%" PRIu64 " of %" PRIu64 " MiB ", bytes >> 20, of_bytes >> 20);
    }
}

#define BAR 30u

void progress_bar(const struct progress *p)
{
    static const char marks[] = "##############################", blanks[] = "                              ";
    if (!is_due() || p->of == 0) {
        return;
    }
    const uint64_t ms = now_ms() - p->begun_ms + 1;
    const double part = (double)p->done / (double)p->of;
    const double left_s =
        p->done > p->begun ? (double)(p->of - p->done) * (double)ms / (double)(p->done - p->begun) / 1000 : 0;
    const unsigned filled = (unsigned)(part * BAR);
    (void)dprintf(STDERR_FILENO, "\r[%.*s%.*s] %.0f %%  %" PRIu64 " %s, %" PRIu64 "/s, %.0f s left\033[K", (int)filled,
                  marks, (int)(BAR - filled), blanks, 100 * part, p->n, p->things, p->n * 1000 / ms, left_s);
}

void progress_clear(void)
{
    if (shown) {
        (void)dprintf(STDERR_FILENO, "\r\033[K"); /* bypasses the filter of terminal.h */
    }
    shown = false;
    last_s = 0;
}

void progress_wait(const char *command, const char *reason)
{
    static uint64_t first_ms;
    static char printed[512];

    first_ms = first_ms != 0 ? first_ms : now_ms();
    if (now_ms() > first_ms + 1000 && strncmp(reason, printed, sizeof printed - 1) != 0) {
        (void)fflush(stdout);
        fprintf(stderr, "lockstep %s: waiting: %s\n", command, reason);
        (void)snprintf(printed, sizeof printed, "%s", reason);
    }
}
