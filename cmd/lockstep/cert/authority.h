/* A small certificate authority in a directory, for clusters that have none. Makes keys (P-256) and certificates with
 * OpenSSL's library. Owns the files `ca.crt`, `ca.key` and `ca.crl`, and for each name NAME.crt and NAME.key. */
#ifndef LOCKSTEP_LOCKSTEP_CERT_AUTHORITY_H
#define LOCKSTEP_LOCKSTEP_CERT_AUTHORITY_H

#include <stdbool.h>

#define AUTHORITY_ERROR_MAX 512u
#define AUTHORITY_HOSTS_MAX 16u
#define AUTHORITY_NAME_MAX 64u
#define AUTHORITY_DAYS 3650 /* validity of the CA's own certificate */

struct certificate_request {
    const char *name;         /* names the files, and is the certificate's first name: letters, digits, '-', '.', '_' */
    const char *const *hosts; /* further names: host names, and IP addresses */
    unsigned n_hosts;
    bool is_client; /* the certificate has no names that count, so it does not serve for a node */
    int days;       /* validity; a negative number makes an expired certificate */
};

/* Creates the directory, if it is missing, and an authority in it. On failure, `error` says why. */
bool authority_init(const char *dir, char error[AUTHORITY_ERROR_MAX]);
/* Issues a certificate. An existing key is reused, so that a certificate can be renewed while it is in use. The key of
 * a revoked certificate is not reused. */
bool authority_issue(const char *dir, const struct certificate_request *request, char error[AUTHORITY_ERROR_MAX]);
/* Adds the certificate in this file to the revocation list. */
bool authority_revoke(const char *dir, const char *path, char error[AUTHORITY_ERROR_MAX]);

#endif
