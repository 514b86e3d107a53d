/* Collects rows, and prints them as a table, as CSV or as JSON. Nothing is printed before all rows are known, so a
 * failure never leaves a partial result. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_LISTING_H
#define LOCKSTEP_LOCKSTEP_LEDGER_LISTING_H

#include "cmd/lockstep/ledger/record.h"

enum listing_format { LISTING_TABLE, LISTING_CSV, LISTING_JSON };

struct listing_column {
    const char *name;
    /* Only a count is a number in JSON. A rare text must be the last column, and is left out unless a row has it. */
    enum { LISTING_TEXT, LISTING_AMOUNT, LISTING_COUNT, LISTING_RARE_TEXT } kind;
};

struct listing {
    const char *name;                     /* the name of the array in JSON */
    const struct listing_column *columns; /* the last one has no name */
    struct lines rows;                    /* lines from record_to_json, which the caller frees */
    bool is_reversed;                     /* the last row is printed first */
};

/* Prints the rows, and returns an exit code. The fields of `summary`, which may be NULL, follow the table, or stand
 * beside the JSON array. CSV has only rows. */
int listing_print(const struct listing *listing, enum listing_format format, const struct record *summary);

#endif
