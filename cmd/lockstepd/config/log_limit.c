#include "cmd/lockstepd/config/log_limit.h"

#include <ctype.h>
#include <stdio.h>

/* Lines are of one kind if this many of their first letters match. Variable parts are digits, or come later. */
#define KIND_LETTERS 12u

static uint64_t hash_of(const char *text)
{
    uint64_t hash = 14695981039346656037u;

    for (unsigned letters = 0; *text != '\0' && letters < KIND_LETTERS; text++) {
        if (isalpha((unsigned char)*text)) {
            hash = (hash ^ (unsigned char)*text) * 1099511628211u;
            letters++;
        }
    }
    return hash;
}

/* Returns the index of a kind. A new kind takes a free entry, or one that has expired and has nothing to report. */
static unsigned index_of(struct log_limit *limit, uint64_t hash, uint64_t now_ms)
{
    unsigned place = limit->n;

    for (unsigned i = 0; i < limit->n; i++) {
        if (limit->kinds[i].hash == hash) {
            return i;
        }
        if (now_ms - limit->kinds[i].since_ms >= LOG_LIMIT_MS && limit->kinds[i].left_out == 0) {
            place = i;
        }
    }
    if (place == LOG_LIMIT_KINDS) {
        return LOG_LIMIT_KINDS - 1;
    }
    limit->n += place == limit->n;
    limit->kinds[place].hash = hash;
    limit->kinds[place].since_ms = now_ms;
    limit->kinds[place].lines = 0;
    limit->kinds[place].left_out = 0;
    return place;
}

bool log_limit_allows(struct log_limit *limit, const char *text, uint64_t now_ms)
{
    const unsigned place = index_of(limit, hash_of(text), now_ms);

    if (now_ms - limit->kinds[place].since_ms >= LOG_LIMIT_MS && limit->kinds[place].left_out == 0) {
        limit->kinds[place].since_ms = now_ms;
        limit->kinds[place].lines = 0;
    }
    if (limit->kinds[place].lines < LOG_LIMIT_LINES) {
        limit->kinds[place].lines++;
        return true;
    }
    if (limit->kinds[place].left_out++ == 0) {
        (void)snprintf(limit->kinds[place].text, sizeof limit->kinds[place].text, "%s", text);
    }
    return false;
}

bool log_limit_summary(struct log_limit *limit, uint64_t now_ms, char text[LOG_LIMIT_TEXT_MAX])
{
    for (unsigned i = 0; i < limit->n; i++) {
        if (limit->kinds[i].left_out > 0 && now_ms - limit->kinds[i].since_ms >= LOG_LIMIT_MS) {
            (void)snprintf(text, LOG_LIMIT_TEXT_MAX, "%u more lines of this kind were left out: %s...",
                           limit->kinds[i].left_out, limit->kinds[i].text);
            limit->kinds[i].left_out = 0;
            limit->kinds[i].lines = 0;
            limit->kinds[i].since_ms = now_ms;
            return true;
        }
    }
    return false;
}
