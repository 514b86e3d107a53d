/* The errors that Lockstep itself gives to clients, in one table (errors.def): the text, whether the command was
 * executed, and what to do. docs/reference/errors.md is made from the same table. Errors that begin with ERR or with a
 * code of Redis are mostly left out, as they need no explanation; the executor's are included. Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_ERRORS_ERRORS_H
#define LOCKSTEP_LOCKSTEPD_ERRORS_ERRORS_H

#include <inttypes.h>
#include <stdbool.h>

#include "store/cross.h"
#include "store/database_rules.h"
#include "store/merge.h"
#include "store/idmp.h"
#include "store/script.h"
#include "store/settings.h"

/* Each text is a constant, ERROR_TRYAGAIN for example. Some are formats for call_error. */
#define CLIENT_ERROR(name, text, executed, advice) static const char name[] = text;
#define ADMIN_ERROR(name, text, advice) static const char name[] = text;
#include "cmd/lockstepd/errors/errors.def"
#undef CLIENT_ERROR
#undef ADMIN_ERROR

/* A function returns a code instead of a text if its caller has to distinguish errors. */
#define ERROR_CODE(name) name##_CODE
enum error_code {
    ERROR_NONE,
#define CLIENT_ERROR(name, text, executed, advice) ERROR_CODE(name),
#define ADMIN_ERROR(name, text, advice) ERROR_CODE(name),
#include "cmd/lockstepd/errors/errors.def"
#undef CLIENT_ERROR
#undef ADMIN_ERROR
};

/* Whether a command that got the error was executed. */
enum error_executed { EXECUTED_NO, EXECUTED_PERHAPS, EXECUTED_YES };

struct client_error {
    const char *text;
    enum error_executed executed;
    const char *advice; /* whole sentences */
    bool admin;         /* true for an error of a LOCKSTEP command */
};

/* Returns row `i` of the table, or NULL after the last row. */
const struct client_error *client_error_at(unsigned i);
/* The static text of an error. `code` must not be ERROR_NONE. */
const char *error_code_text(enum error_code code);
/* Returns the code of an error text, such as one from the store, or ERROR_NONE if the table has no such text. */
enum error_code error_code_find(const char *text);
/* True if the error says that the command may or may not have been executed. */
bool error_is_unknown(const char *text);

#endif
