/* What keys.c and tls.c share. */
#ifndef LOCKSTEP_NET_TLS_INTERNAL_H
#define LOCKSTEP_NET_TLS_INTERNAL_H

#include <openssl/ssl.h>
#include <sys/stat.h>

#include "net/tls/keys.h"
#include "net/tls/revocations.h"

#define TLS_FILES 4u /* certificate, key, authorities, revocation lists */

struct tls_keys {
    struct tls_settings settings;
    SSL_CTX *ctx;
    struct revocations *revocations;
    struct stat file_stats[TLS_FILES]; /* when the files were last read */
};

/* What OpenSSL's error queue of this thread says, in plain English. */
const char *tls_reason(void);
/* Compute the key id of `cert`, which may be NULL. */
void tls_key_id_of(const X509 *cert, char id[TLS_KEY_ID_BYTES]);
/* OpenSSL's verify callback: also refuses revoked certificates. */
int tls_verify_cb(int is_good, X509_STORE_CTX *store);

#endif
