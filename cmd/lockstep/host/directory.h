/* The operator's directory: what `lockstep host add` has made on the operator's machine, and what later commands take
 * from it. Only its owner can read it. It has these files:
 *
 *     hosts.json             {"hosts": [{"host", "user", "port", "nodes", "zone", "region", "certificate"}], "join"}
 *     ca.crt, ca.key         the CA (cert/authority.h)
 *     node-N.crt, .key       the certificate of the operator, and one for each host
 *     password               that of the user `default`
 *     options.conf           further options for all hosts, if the operator has written any
 *
 * Functions that fail have printed why. One thread only. */
#ifndef LOCKSTEP_LOCKSTEP_HOST_DIRECTORY_H
#define LOCKSTEP_LOCKSTEP_HOST_DIRECTORY_H

#include <jansson.h>
#include <limits.h>

#include "cmd/lockstep/options.h"

#define DIRECTORY_VARIABLE "LOCKSTEP_OPERATOR_DIR"
#define DIRECTORY_PASSWORD_BYTES 1024u

struct directory_path {
    char text[PATH_MAX];
};
/* Returns the path of the file NAMESUFFIX, or "" if there is neither DIRECTORY_VARIABLE nor a home directory. */
struct directory_path directory_path(const char *name, const char *suffix);

/* Gives hosts.json (json_decref), or NULL if it is damaged. If the file is missing, the result lists no hosts. */
json_t *directory_load(void);
/* Makes the directory if it is missing, and keeps other commands from changing it until this process ends. */
bool directory_lock(void);
/* Makes the CA, the password and the certificates that are missing, and then writes hosts.json. */
bool directory_save(json_t *cluster);
/* Returns the index of this host in "hosts", or -1 if it is not listed. */
int directory_find(const json_t *cluster, const char *host);
bool directory_password(char password[DIRECTORY_PASSWORD_BYTES]);
/* Lists the first node of each host, and the nodes of --join, as many as fit. */
void directory_seeds(const json_t *cluster, struct seeds *seeds);

/* True if a local node at a default address (`lockstep dev`) takes precedence over the hosts. Prints a note if so. */
bool directory_is_shadowed(void);
/* Writes the default of --addr, which is "" if no hosts are listed. With `only_one`, it is the first seed that accepts
 * a connection. */
bool directory_addresses(char *text, size_t size, bool only_one);
/* If all `addresses` (HOST:PORT[,...]) are client ports of the listed hosts, sets those variables of connection.h
 * that the user has not set. So no other server ever gets the password. */
void directory_log_in(const char *addresses);
/* Prints how clients connect, if directory_log_in has supplied the password. */
void directory_print_url(void);

#endif
