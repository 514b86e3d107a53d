/* Parses addresses as hosting services and redis-cli write them: redis://[[USER:]PASSWORD@]HOST[:PORT][/DATABASE], and
 * rediss:// for TLS. */
#ifndef LOCKSTEP_LOCKSTEP_CLIENT_URL_H
#define LOCKSTEP_LOCKSTEP_CLIENT_URL_H

#include "cmd/lockstep/options.h"

/* Parses the URL in place into `address` and `database`. User, password and TLS go to the environment variables of
 * connection.h. If the URL is wrong, prints a message and returns false. */
bool url_take(char *text, struct address *address, uint32_t *database);

#endif
