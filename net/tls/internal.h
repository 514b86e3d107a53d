/* What keys.c and tls.c share. */
#ifndef LOCKSTEP_NET_TLS_INTERNAL_H
#define LOCKSTEP_NET_TLS_INTERNAL_H

#include <openssl/ssl.h>
#include <sys/stat.h>

#include "net/tls/keys.h"

#define TLS_FILES 3u /* certificate, key, authorities */

struct tls_keys {
    struct tls_settings settings;
    SSL_CTX *ctx;
    struct stat stamps[TLS_FILES]; /* when the files were last read */
};

/* What OpenSSL's error queue of this thread says, in plain English. */
const char *tls_reason(void);

#endif
