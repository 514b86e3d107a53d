#include "cmd/sync/sync.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <xxhash.h>

#include "cmd/lockstep/clock.h"

#define WARNINGS_MAX 256u
#define SKIPS_PER_MINUTE 10u /* the most skips that are logged per minute */

static atomic_bool is_stopping;

/* Replaces control characters with blanks, so that a key or a server's message can't forge log lines. */
static void blank_controls(char *text)
{
    for (; *text != '\0'; text++) {
        if ((unsigned char)*text < ' ') {
            *text = ' ';
        }
    }
}

enum sync_status sync_fail(struct sync *sync, enum sync_status status, const char *format, ...)
{
    char text[sizeof sync->error]; /* a copy, since an argument may be sync->error itself */
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    blank_controls(text);
    (void)snprintf(sync->error, sizeof sync->error, "%s", text);
    return status;
}

void sync_log(const char *format, ...)
{
    char text[2048], stamp[32];
    const time_t now = time(NULL);
    struct tm utc;
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    blank_controls(text);
    (void)strftime(stamp, sizeof stamp, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&now, &utc));
    (void)fprintf(stderr, "%s %s\n", stamp, text);
}

void sync_warn(const char *format, ...)
{
    static uint64_t logged[WARNINGS_MAX];
    static unsigned n;
    char text[1024];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    const uint64_t hash = XXH64(text, strlen(text), 0);
    for (unsigned i = 0; i < WARNINGS_MAX; i++) {
        if (logged[i] == hash) {
            return;
        }
    }
    logged[n++ % WARNINGS_MAX] = hash;
    sync_log("warning: %s", text);
}

void sync_skip(struct sync *sync, const char *format, ...)
{
    static uint64_t minute, n;
    const uint64_t now = now_ms() / 60000;
    char text[1024];
    va_list args;

    sync->skipped++;
    n = now == minute ? n + 1 : 1;
    minute = now;
    if (n <= SKIPS_PER_MINUTE) {
        va_start(args, format);
        (void)vsnprintf(text, sizeof text, format, args);
        va_end(args);
        sync_log("warning: %s", text);
    }
}

void sync_print(const struct sync *sync, const char *format, ...)
{
    va_list args;

    if (!sync->is_standby) {
        va_start(args, format);
        (void)vprintf(format, args);
        va_end(args);
    }
}

bool sync_is_stopping(void)
{
    return is_stopping;
}

void sync_stop(void)
{
    is_stopping = true;
}
