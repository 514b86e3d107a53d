/* The certificate revocation lists in force for one `struct tls_keys`, shared with its connections. Private to net/tls.
 * Any thread.
 *
 * OpenSSL's own check is not used. It covers only handshakes, and refuses every certificate when a list is missing or
 * overdue, which would stop a cluster. Here a list counts until it is replaced. */
#ifndef LOCKSTEP_NET_TLS_REVOCATIONS_H
#define LOCKSTEP_NET_TLS_REVOCATIONS_H

#include <openssl/ssl.h>
#include <stdbool.h>

struct revocations;

/* Returns an empty set of lists with one reference, or NULL if out of memory. */
struct revocations *revocations_new(void);
struct revocations *revocations_retain(struct revocations *revocations);
void revocations_release(struct revocations *revocations); /* accepts NULL */

/* Replace the lists by those in a PEM file, each signed by an authority that `ctx` trusts. A NULL `file` removes all
 * lists. Returns NULL on success, or else an error text, and then nothing has changed. */
const char *revocations_load(struct revocations *revocations, const char *file, SSL_CTX *ctx);
/* Returns a number that rises with each load. It is cheap enough to check at each read and write. */
unsigned revocations_version(const struct revocations *revocations);
bool revocations_have(struct revocations *revocations, X509 *cert);

#endif
