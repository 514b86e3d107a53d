/* Ids that begin with the time at which they were made: UUIDv7s (RFC 9562) and ULIDs. Pure. */
#ifndef LOCKSTEP_STORE_TIMED_ID_H
#define LOCKSTEP_STORE_TIMED_ID_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

/* A setting (store/settings.h): the leader's wall clock, logged while cluster time lags behind it by up to a day. Ids
 * are checked against the later of the two, which never falls between a speculation and its apply. */
#define TIMED_ID_CLOCK_SETTING "wall-clock-ms"
#define TIMED_ID_LAG_MS_MAX UINT64_C(86400000)

#define TIMED_ID_TEXT_MAX 36u

/* The text forms of an id; part of the format. Each is in lower case, unless SPELLING_UPPER is added. */
enum { SPELLING_UUID = 0, SPELLING_BARE = 2, SPELLING_ULID = 4, SPELLING_UPPER = 1, SPELLINGS = 6 };

struct timed_id {
    uint64_t high, low; /* the id's 128 bits */
    unsigned spelling;
    bool is_mixed; /* the text has letters in both cases; `spelling` then says lower case */
};

static inline uint64_t timed_id_ms(const struct timed_id *id)
{
    return id->high >> 16;
}

bool timed_id_parse(struct iovec text, struct timed_id *id);
/* Formats the id in this spelling. The result points into `text`. */
struct iovec timed_id_format(const struct timed_id *id, unsigned spelling, char text[TIMED_ID_TEXT_MAX]);

#endif
