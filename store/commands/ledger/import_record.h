/* Inside store/: reads the records of LEDGER.IMPORT (docs/reference/ledger.md). */
#ifndef LOCKSTEP_STORE_COMMANDS_LEDGER_IMPORT_RECORD_H
#define LOCKSTEP_STORE_COMMANDS_LEDGER_IMPORT_RECORD_H

#include "store/value/ledger/ledger_import.h"

#define IMPORT_FIELDS_MAX 64u
#define IMPORT_ERROR_BYTES 128u

/* Adds the record whose `n` fields and values alternate in `words`. Returns NULL, or an error message, which is `text`
 * or a constant. */
const char *import_record_add(struct ledger_import *import, const struct iovec *words, unsigned n,
                              char text[IMPORT_ERROR_BYTES]);

#endif
