/* The certificate, the private key and the trusted authorities for many TLS connections. Owns what was read from the
 * files, not the files. Knows nothing of sockets. Not thread-safe.
 *
 * tls_keys_load reads the files again. Connections that exist continue with what they began with, unless the other
 * side's certificate is revoked now: they fail when they are next used. */
#ifndef LOCKSTEP_NET_TLS_KEYS_H
#define LOCKSTEP_NET_TLS_KEYS_H

#include <stdbool.h>
#include <time.h>

#define TLS_ERROR_MAX 512u
/* The size of a key id, which names a certificate's public key and so survives renewals. It is half of the key's
 * SHA-256 in hexadecimal, and a NUL. */
#define TLS_KEY_ID_BYTES 33u

/* Whether the other side must have a certificate of a trusted authority. */
enum tls_auth {
    TLS_AUTH_NO,       /* it is not asked for one */
    TLS_AUTH_OPTIONAL, /* a certificate that it gives must be good */
    TLS_AUTH_YES
};

/* Files are in PEM format. Their names are borrowed, like all texts, until tls_keys_free or tls_keys_set. */
struct tls_settings {
    const char *cert_file; /* the certificate, followed by its intermediates; a client may leave it NULL */
    const char *key_file;  /* its private key */
    const char *ca_file;   /* the trusted authorities; if NULL, a client uses the system's, and a server none */
    const char *crl_file;  /* the revocation lists of those authorities, or NULL */
    const char *protocols; /* one or both of "TLSv1.2 TLSv1.3"; NULL allows both */
    enum tls_auth auth;
    bool resumes; /* enable TLS session resumption */
};

struct tls_keys;

/* Read the files. Returns the keys, or NULL, in which case `error` says what is wrong with which file. */
struct tls_keys *tls_keys_new(const struct tls_settings *settings, char error[TLS_ERROR_MAX]);
void tls_keys_free(struct tls_keys *keys);
/* Read the files again, for new connections. On failure, returns false, fills in `error`, and changes nothing. */
bool tls_keys_load(struct tls_keys *keys, char error[TLS_ERROR_MAX]) __attribute__((warn_unused_result));
/* Replace the settings that the next tls_keys_load uses. */
void tls_keys_set(struct tls_keys *keys, const struct tls_settings *settings);
/* True if the files have changed since they were last read, whether successfully or not. */
bool tls_keys_are_old(const struct tls_keys *keys);
/* Returns when this side's certificate expires, or 0 if there is none. */
time_t tls_keys_expiry(const struct tls_keys *keys);
/* Get the key id of this side's certificate, or "" if there is none. */
void tls_keys_id(const struct tls_keys *keys, char id[TLS_KEY_ID_BYTES]);
/* True if the text is a valid value for `tls_settings.protocols`. */
bool tls_protocols_are_good(const char *protocols);

#endif
