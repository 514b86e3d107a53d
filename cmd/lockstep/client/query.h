/* Sends a status command such as INFO to a server, and converts the reply to JSON. */
#ifndef LOCKSTEP_LOCKSTEP_CLIENT_QUERY_H
#define LOCKSTEP_LOCKSTEP_CLIENT_QUERY_H

#include <jansson.h>

#include "cmd/lockstep/client/connection.h"

/* `command` has up to 8 arguments, separated by spaces. Gives strings, integers, nulls and arrays of them
 * (json_decref). NULL: `error` has the error reply, or says why there was no reply. */
json_t *query_run(const struct address *address, unsigned timeout_ms, const char *command,
                  char error[CONNECTION_ERROR_MAX]);
/* As query_run, for all fields of INFO as one object. A value such as "calls=1,usec=2" becomes an object, too. */
json_t *query_info(const struct address *address, unsigned timeout_ms, char error[CONNECTION_ERROR_MAX]);
/* Gives a JSON number if the text is numeric, or else a JSON string. */
json_t *query_value(const char *text, size_t len);
/* Gives a JSON object from NAME=VALUE pairs with `separator` between them. Values are as for query_value. */
json_t *query_pairs(const char *text, size_t len, char separator);

#endif
