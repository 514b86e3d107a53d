/* The syntax of --postgres. Any thread. */
#ifndef LOCKSTEP_SYNC_POSTGRES_CONNINFO_H
#define LOCKSTEP_SYNC_POSTGRES_CONNINFO_H

#include <stdbool.h>

/* True for a connection string, a URI or a database name. libpq's error is withheld: it may quote the password. */
bool conninfo_is_valid(const char *text);
/* Returns how many hosts the text lists, at least 1. */
unsigned conninfo_hosts(const char *text);

#endif
