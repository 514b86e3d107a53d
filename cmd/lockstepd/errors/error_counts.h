/* How often clients got each kind of error, by its first word. For INFO errorstats. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_ERRORS_ERROR_COUNTS_H
#define LOCKSTEP_LOCKSTEPD_ERRORS_ERROR_COUNTS_H

#include <stddef.h>
#include <stdint.h>

/* Scripts may invent error codes. New codes that come when the table is full are not counted. */
#define ERROR_COUNTS_MAX 64u
#define ERROR_CODE_BYTES_MAX 32u

/* The limits for which a write can be refused. Bits 0 to 15 stand for the limits of the databases. */
enum refusal_bit {
    REFUSED_MAXMEMORY = 1u << 16,
    REFUSED_IDMP = 1u << 17,
    REFUSED_SCRIPTS = 1u << 18,
    REFUSED_BUFFERS = 1u << 19
};

struct error_counts {
    uint64_t total;
    uint64_t polls;    /* -TRYAGAIN for an operator's tool that waits for a change */
    unsigned refusals; /* bits of enum refusal_bit that were set since the reader cleared them */
    unsigned n;
    struct {
        char code[ERROR_CODE_BYTES_MAX]; /* NUL-terminated */
        uint64_t count;
    } rows[ERROR_COUNTS_MAX];
};

/* Count an error, given without its "-". If it has no code as its first word, it counts as ERR, as in Redis. */
void error_counts_add(struct error_counts *counts, const char *text, size_t len);
/* Count a RESP reply if it is an error. A command may have counted its error itself: the error is not counted again if
 * `total` differs from `before`. */
void error_counts_reply(struct error_counts *counts, uint64_t before, const void *reply, size_t len);

#endif
