#include "net/tls/keys.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/text_list.h"
#include "base/text.h"
#include "net/tls/internal.h"

/* True if the file is UTF-16, as PowerShell writes it. OpenSSL finds nothing in such a file, and does not say why. */
static bool is_utf16(const char *file)
{
    char start[2];
    const int fd = file != NULL ? open(file, O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1;
    if (fd < 0) {
        return false;
    }
    const bool is_read = pread(fd, start, sizeof start, 0) == sizeof start;
    (void)close(fd);
    return is_read && (memcmp(start, "\xff\xfe", 2) == 0 || memcmp(start, "\xfe\xff", 2) == 0 ||
                       (start[0] == '\0') != (start[1] == '\0'));
}

static bool fail(char error[TLS_ERROR_MAX], const char *what, const char *file, const char *why)
{
    why = is_utf16(file) ? "it is in UTF-16: save it as UTF-8" : why;
    (void)snprintf(error, TLS_ERROR_MAX, "%s %.300s: %.150s", what, file, why);
    return false;
}

/* --- Protocols -------------------------------------------------------------------------------------------------- */

/* Returns the bits 1 (TLS 1.2) and 2 (TLS 1.3), or 0 if the list has another word. */
static unsigned protocols_parse(const char *text)
{
    unsigned found = 0;
    for (struct text_item item = text_list_first(text); item.len > 0; item = text_list_next(item)) {
        if (item.len == 7 && strncasecmp(item.at, "TLSv1.2", item.len) == 0) {
            found |= 1;
        } else if (item.len == 7 && strncasecmp(item.at, "TLSv1.3", item.len) == 0) {
            found |= 2;
        } else {
            return 0;
        }
    }
    return found;
}

bool tls_protocols_are_good(const char *protocols)
{
    return protocols == NULL || protocols_parse(protocols) != 0;
}

static void protocols_set(SSL_CTX *ctx, const char *text)
{
    const unsigned found = text != NULL ? protocols_parse(text) : 3;
    (void)SSL_CTX_set_min_proto_version(ctx, (found & 1) != 0 ? TLS1_2_VERSION : TLS1_3_VERSION);
    (void)SSL_CTX_set_max_proto_version(ctx, (found & 2) != 0 ? TLS1_3_VERSION : TLS1_2_VERSION);
}

/* --- Files ------------------------------------------------------------------------------------------------------ */

static const char *file_of(const struct tls_settings *settings, unsigned i)
{
    const char *const files[TLS_FILES] = {settings->cert_file, settings->key_file, settings->ca_file,
                                          settings->crl_file};
    return files[i];
}

static void stat_file(const char *file, struct stat *now)
{
    if (file == NULL || stat(file, now) != 0) {
        *now = (struct stat){0};
    }
}

static bool is_readable(const char *what, const char *file, char error[TLS_ERROR_MAX])
{
    return access(file, R_OK) == 0 || fail(error, what, file, strerror(errno));
}

/* Without this, OpenSSL would ask for the password of a key on the terminal. */
static int no_password_cb(char *to, int capacity, int writing, void *ctx)
{
    (void)to, (void)capacity, (void)writing, (void)ctx;
    return -1;
}

static bool load_own(SSL_CTX *ctx, const struct tls_settings *s, char error[TLS_ERROR_MAX])
{
    SSL_CTX_set_default_passwd_cb(ctx, no_password_cb);
    if (!is_readable("certificate", s->cert_file, error) || !is_readable("private key", s->key_file, error)) {
        return false;
    }
    if (SSL_CTX_use_certificate_chain_file(ctx, s->cert_file) != 1) {
        return fail(error, "certificate", s->cert_file, tls_reason());
    }
    if (SSL_CTX_use_PrivateKey_file(ctx, s->key_file, SSL_FILETYPE_PEM) != 1) {
        return fail(error, "private key", s->key_file, tls_reason());
    }
    return true;
}

static bool load_authorities(SSL_CTX *ctx, const struct tls_settings *s, char error[TLS_ERROR_MAX])
{
    if (s->ca_file == NULL) {
        (void)SSL_CTX_set_default_verify_paths(ctx);
        return true;
    }
    if (!is_readable("authorities", s->ca_file, error)) {
        return false;
    }
    if (SSL_CTX_load_verify_file(ctx, s->ca_file) != 1) {
        return fail(error, "authorities", s->ca_file, tls_reason());
    }
    SSL_CTX_set_client_CA_list(ctx, SSL_load_client_CA_file(s->ca_file)); /* clients choose their certificate by it */
    return true;
}

static void configure(SSL_CTX *ctx, const struct tls_settings *s)
{
    static const unsigned char name[] = "lockstep";
    protocols_set(ctx, s->protocols);
    (void)SSL_CTX_set_options(ctx, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_CIPHER_SERVER_PREFERENCE);
    /* An idle connection keeps no buffers. */
    (void)SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS);
    if (s->auth != TLS_AUTH_NO) {
        SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER | (s->auth == TLS_AUTH_YES ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0),
                           tls_verify_cb);
    }
    /* Sessions resume from tickets that clients store, encrypted with a key of this context. The server has no
     * cache. */
    (void)SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    (void)SSL_CTX_set_session_id_context(ctx, name, sizeof(name) - 1);
    if (!s->resumes) {
        (void)SSL_CTX_set_options(ctx, SSL_OP_NO_TICKET);
    }
    (void)SSL_CTX_set_num_tickets(ctx, s->resumes ? 1 : 0);
}

static bool has_expired(SSL_CTX *ctx)
{
    const X509 *own = SSL_CTX_get0_certificate(ctx);
    return own != NULL && X509_cmp_current_time(X509_get0_notAfter(own)) < 0;
}

bool tls_keys_load(struct tls_keys *keys, char error[TLS_ERROR_MAX])
{
    const struct tls_settings *s = &keys->settings;
    for (unsigned i = 0; i < TLS_FILES; i++) {
        stat_file(file_of(s, i), &keys->file_stats[i]);
    }
    ERR_clear_error();
    SSL_CTX *ctx = SSL_CTX_new(TLS_method());
    if (ctx == NULL) {
        return fail(error, "TLS", "", tls_reason());
    }
    configure(ctx, s);
    if ((s->cert_file != NULL && !load_own(ctx, s, error)) ||
        (s->auth != TLS_AUTH_NO && !load_authorities(ctx, s, error))) {
        goto err;
    }
    if (keys->ctx != NULL && has_expired(ctx)) {
        (void)fail(error, "certificate", s->cert_file, "has expired");
        goto err;
    }
    const char *why = revocations_load(keys->revocations, s->auth != TLS_AUTH_NO ? s->crl_file : NULL, ctx);
    if (why != NULL) {
        (void)fail(error, "revocation list", s->crl_file, why);
        goto err;
    }
    SSL_CTX_free(keys->ctx);
    keys->ctx = ctx;
    return true;

err:
    SSL_CTX_free(ctx);
    return false;
}

void tls_keys_set(struct tls_keys *keys, const struct tls_settings *settings)
{
    keys->settings = *settings;
}

bool tls_keys_are_old(const struct tls_keys *keys)
{
    for (unsigned i = 0; i < TLS_FILES; i++) {
        const struct stat *then = &keys->file_stats[i];
        struct stat now;
        stat_file(file_of(&keys->settings, i), &now);
        if (now.st_ino != then->st_ino || now.st_size != then->st_size || now.st_dev != then->st_dev ||
            now.st_mtim.tv_sec != then->st_mtim.tv_sec || now.st_mtim.tv_nsec != then->st_mtim.tv_nsec) {
            return true;
        }
    }
    return false;
}

time_t tls_keys_expiry(const struct tls_keys *keys)
{
    const X509 *own = SSL_CTX_get0_certificate(keys->ctx);
    struct tm at;
    return own != NULL && ASN1_TIME_to_tm(X509_get0_notAfter(own), &at) == 1 ? timegm(&at) : 0;
}

void tls_key_id_of(const X509 *cert, char id[TLS_KEY_ID_BYTES])
{
    unsigned char digest[EVP_MAX_MD_SIZE];
    id[0] = '\0';
    if (cert == NULL || X509_pubkey_digest(cert, EVP_sha256(), digest, NULL) != 1) {
        return;
    }
    hex_format(id, digest, TLS_KEY_ID_BYTES / 2);
}

void tls_keys_id(const struct tls_keys *keys, char id[TLS_KEY_ID_BYTES])
{
    tls_key_id_of(SSL_CTX_get0_certificate(keys->ctx), id);
}

struct tls_keys *tls_keys_new(const struct tls_settings *settings, char error[TLS_ERROR_MAX])
{
    struct tls_keys *keys = calloc(1, sizeof(*keys));
    if (keys == NULL || (keys->revocations = revocations_new()) == NULL) {
        (void)snprintf(error, TLS_ERROR_MAX, "out of memory");
        free(keys);
        return NULL;
    }
    keys->settings = *settings;
    if (!tls_keys_load(keys, error)) {
        tls_keys_free(keys);
        return NULL;
    }
    return keys;
}

void tls_keys_free(struct tls_keys *keys)
{
    if (keys == NULL) {
        return;
    }
    SSL_CTX_free(keys->ctx);
    revocations_release(keys->revocations);
    free(keys);
}
