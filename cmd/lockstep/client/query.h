/* Sends a status command such as INFO to a server, and converts the reply to JSON. */
#ifndef LOCKSTEP_LOCKSTEP_CLIENT_QUERY_H
#define LOCKSTEP_LOCKSTEP_CLIENT_QUERY_H

#include <jansson.h>

#include "cmd/lockstep/client/connection.h"

/* `command` has up to 8 arguments, separated by spaces. Gives the reply as strings, integers, nulls and arrays of them
 * (json_decref). If the reply is an error, or there is none, returns NULL with the reason in `error`. */
json_t *query_run(const struct address *address, unsigned timeout_ms, const char *command,
                  char error[CONNECTION_ERROR_MAX]);
/* Sends INFO like query_run, and gives all its fields as one object. A value such as "calls=1,usec=2" becomes an
 * object, too. */
json_t *query_info(const struct address *address, unsigned timeout_ms, char error[CONNECTION_ERROR_MAX]);
/* Gives a JSON number if the text is numeric, or else a JSON string. */
json_t *query_value(const char *text, size_t len);
/* Gives a JSON object from NAME=VALUE pairs with `separator` between them. query_value converts the values. */
json_t *query_pairs(const char *text, size_t len, char separator);

#endif
