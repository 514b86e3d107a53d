/* OpenSSL reads from the bytes that tls_feed lends, and writes to a buffer of ours (struct tls_buffer), through a BIO
 * that does nothing else. OpenSSL keeps the beginning of an incomplete record itself. */
#include "net/tls/tls.h"

#include <arpa/inet.h>
#include <assert.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "net/tls/internal.h"

#define OUTPUT_BYTES_MIN 1024u
/* OpenSSL 3.0's measured memory per connection: between requests, and during the handshake or while half a record
 * has arrived. */
#define IDLE_BYTES (20u * 1024)
#define BUSY_BYTES (48u * 1024)

/* A buffer of encrypted bytes that wait to be sent. */
struct tls_buffer {
    char *data;
    size_t len, capacity;
};

struct tls {
    SSL *ssl;
    struct revocations *revocations;
    unsigned cleared; /* version of the revocation lists that the peer's certificate last passed */
    const char *in;   /* the bytes received from the network, borrowed */
    size_t in_len;
    struct tls_buffer out;
    size_t sent; /* how many bytes of `out` have been sent */
    bool no_memory;
    char error[256];
};

/* --- The BIO ---------------------------------------------------------------------------------------------------- */

static int bio_read(BIO *bio, char *to, int capacity)
{
    struct tls *tls = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (tls->in_len == 0) {
        BIO_set_retry_read(bio);
        return -1;
    }
    const size_t n = tls->in_len < (size_t)capacity ? tls->in_len : (size_t)capacity;
    memcpy(to, tls->in, n);
    tls->in += n;
    tls->in_len -= n;
    return (int)n;
}

static bool buffer_grow(struct tls_buffer *buffer, size_t need)
{
    size_t capacity = buffer->capacity * 2 > OUTPUT_BYTES_MIN ? buffer->capacity * 2 : OUTPUT_BYTES_MIN;
    capacity = capacity > need ? capacity : need;
    return ARRAY_RESIZE(buffer->data, buffer->capacity, capacity);
}

static int bio_write(BIO *bio, const char *from, int len)
{
    struct tls *tls = BIO_get_data(bio);
    struct tls_buffer *out = &tls->out;
    BIO_clear_retry_flags(bio);
    if (out->capacity - out->len < (size_t)len && !buffer_grow(out, out->len + (size_t)len)) {
        tls->no_memory = true;
        return -1;
    }
    memcpy(out->data + out->len, from, (size_t)len);
    out->len += (size_t)len;
    return len;
}

static long bio_ctrl(BIO *bio, int command, long number, void *pointer)
{
    (void)bio, (void)number, (void)pointer;
    return command == BIO_CTRL_FLUSH ? 1 : 0;
}

static BIO_METHOD *bio_method;

static void bio_method_make(void)
{
    bio_method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "lockstep");
    if (bio_method != NULL) {
        (void)BIO_meth_set_read(bio_method, bio_read);
        (void)BIO_meth_set_write(bio_method, bio_write);
        (void)BIO_meth_set_ctrl(bio_method, bio_ctrl);
    }
}

/* --- Life ------------------------------------------------------------------------------------------------------- */

struct tls *tls_new(struct tls_keys *keys, enum tls_role role)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, bio_method_make);
    struct tls *tls = calloc(1, sizeof(*tls));
    if (tls == NULL || bio_method == NULL) {
        goto err;
    }
    tls->ssl = SSL_new(keys->ctx);
    if (tls->ssl == NULL) {
        goto err;
    }
    BIO *bio = BIO_new(bio_method);
    if (bio == NULL) {
        goto err_after_ssl;
    }
    BIO_set_data(bio, tls);
    BIO_set_init(bio, 1);
    SSL_set_bio(tls->ssl, bio, bio); /* owns the BIO now */
    (void)SSL_set_app_data(tls->ssl, tls);
    tls->revocations = revocations_retain(keys->revocations);
    if (role == TLS_SERVER) {
        SSL_set_accept_state(tls->ssl);
    } else {
        SSL_set_connect_state(tls->ssl);
    }
    return tls;

err_after_ssl:
    SSL_free(tls->ssl);
err:
    free(tls);
    return NULL;
}

bool tls_ask_for(struct tls *tls, const char *host)
{
    const bool is_address = strchr(host, ':') != NULL || host[strspn(host, "0123456789.")] == '\0';
    return is_address || SSL_set_tlsext_host_name(tls->ssl, (void *)(uintptr_t)host) == 1;
}

void tls_free(struct tls *tls)
{
    if (tls == NULL) {
        return;
    }
    SSL_free(tls->ssl);
    revocations_release(tls->revocations);
    free(tls->out.data);
    free(tls);
}

/* --- Errors ----------------------------------------------------------------------------------------------------- */

const char *tls_reason(void)
{
    const unsigned long code = ERR_peek_last_error();
    const char *text = ERR_reason_error_string(code);
    return text != NULL ? text : ERR_SYSTEM_ERROR(code) ? strerror(ERR_GET_REASON(code)) : "unknown error";
}

/* Describes an OpenSSL reason code: what the other side has done wrong, or has reported in an alert. */
static const char *reason_text(int reason)
{
    switch (reason) {
    case SSL_R_WRONG_VERSION_NUMBER:
    case SSL_R_HTTP_REQUEST:
    case SSL_R_HTTPS_PROXY_REQUEST:
    case SSL_R_PACKET_LENGTH_TOO_LONG:
        return "the other side does not speak TLS";
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
        return "the other side gave no certificate";
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_VERSION_TOO_LOW:
    case SSL_R_TLSV1_ALERT_PROTOCOL_VERSION:
        return "the two sides allow different versions of TLS";
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
        return "the other side wants a certificate, and got none";
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
        return "the other side does not trust the CA of this certificate";
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
        return "the other side says that this certificate has expired";
    case SSL_R_SSLV3_ALERT_CERTIFICATE_REVOKED:
        return "the other side says that this certificate is revoked: make a new one";
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
    case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
        return "the other side refuses this certificate";
    default:
        return NULL;
    }
}

static enum tls_status tls_fail(struct tls *tls)
{
    const unsigned long code = ERR_peek_last_error();
    const int reason = ERR_GET_LIB(code) == ERR_LIB_SSL ? ERR_GET_REASON(code) : 0;
    const char *words = reason_text(reason);
    if (tls->error[0] != '\0') {
        return TLS_FAILED; /* keep the first error, which says most */
    }
    if (tls->no_memory) {
        (void)snprintf(tls->error, sizeof(tls->error), "out of memory");
    } else if (reason == SSL_R_CERTIFICATE_VERIFY_FAILED) {
        (void)snprintf(tls->error, sizeof(tls->error), "the other side's certificate is refused: %s",
                       X509_verify_cert_error_string(SSL_get_verify_result(tls->ssl)));
    } else {
        (void)snprintf(tls->error, sizeof(tls->error), "%s", words != NULL ? words : tls_reason());
    }
    ERR_clear_error();
    return TLS_FAILED;
}

/* The status after a call of OpenSSL that returned `result`, which is no success. */
static enum tls_status status_of(struct tls *tls, int result)
{
    switch (SSL_get_error(tls->ssl, result)) {
    case SSL_ERROR_WANT_READ:
        return TLS_AGAIN;
    case SSL_ERROR_ZERO_RETURN:
        return TLS_END;
    default:
        return tls_fail(tls);
    }
}

const char *tls_error(const struct tls *tls)
{
    return tls->error;
}

/* --- Revocation ------------------------------------------------------------------------------------------------- */

int tls_verify_cb(int is_good, X509_STORE_CTX *store)
{
    const struct tls *tls = SSL_get_app_data(X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx()));
    if (is_good != 1 || !revocations_have(tls->revocations, X509_STORE_CTX_get_current_cert(store))) {
        return is_good;
    }
    X509_STORE_CTX_set_error(store, X509_V_ERR_CERT_REVOKED);
    return 0;
}

/* True if a certificate of the peer is revoked. The revocation lists may have changed since the handshake. A resumed
 * session has no chain, so only the peer's own certificate is checked then. */
static bool is_revoked(struct tls *tls)
{
    const unsigned version = revocations_version(tls->revocations);
    if (version == tls->cleared || !SSL_is_init_finished(tls->ssl)) {
        return false;
    }
    STACK_OF(X509) *chain = SSL_get0_verified_chain(tls->ssl);
    X509 *cert = SSL_get0_peer_certificate(tls->ssl);
    bool is = cert != NULL && revocations_have(tls->revocations, cert);
    for (int i = 1; i < sk_X509_num(chain) && !is; i++) {
        is = revocations_have(tls->revocations, sk_X509_value(chain, i));
    }
    if (is) {
        (void)snprintf(tls->error, sizeof(tls->error), "the other side's certificate is refused: certificate revoked");
    } else {
        tls->cleared = version;
    }
    return is;
}

/* --- Bytes ------------------------------------------------------------------------------------------------------ */

void tls_feed(struct tls *tls, const void *bytes, size_t len)
{
    tls->in = bytes;
    tls->in_len = len;
}

bool tls_has_input(const struct tls *tls)
{
    return tls->in_len > 0;
}

enum tls_status tls_handshake(struct tls *tls)
{
    ERR_clear_error();
    const int result = SSL_do_handshake(tls->ssl);
    return result == 1 ? TLS_OK : status_of(tls, result);
}

enum tls_status tls_read(struct tls *tls, void *to, size_t capacity, size_t *len)
{
    assert(capacity > 0);
    if (tls->in_len == 0 && SSL_has_pending(tls->ssl) == 0 && SSL_is_init_finished(tls->ssl)) {
        return TLS_AGAIN; /* OpenSSL would allocate and free a buffer only to find that there is no input */
    }
    if (is_revoked(tls)) {
        return TLS_FAILED;
    }
    ERR_clear_error();
    const int result = SSL_read_ex(tls->ssl, to, capacity, len);
    return result == 1 ? TLS_OK : status_of(tls, result);
}

enum tls_status tls_write(struct tls *tls, const void *data, size_t len)
{
    size_t written = 0;
    if (len == 0) {
        return TLS_OK;
    }
    if (is_revoked(tls)) {
        return TLS_FAILED;
    }
    ERR_clear_error();
    if (SSL_write_ex(tls->ssl, data, len, &written) != 1) {
        return tls_fail(tls);
    }
    assert(written == len); /* the BIO takes everything */
    return TLS_OK;
}

void tls_end(struct tls *tls)
{
    ERR_clear_error();
    if (SSL_is_init_finished(tls->ssl)) {
        (void)SSL_shutdown(tls->ssl);
    }
    ERR_clear_error();
}

/* --- Output ----------------------------------------------------------------------------------------------------- */

size_t tls_output(const struct tls *tls, const char **data)
{
    *data = tls->out.data + tls->sent;
    return tls->out.len - tls->sent;
}

void tls_sent(struct tls *tls, size_t len)
{
    struct tls_buffer *out = &tls->out;
    assert(len <= out->len - tls->sent);
    tls->sent += len;
    if (tls->sent < out->len) {
        return;
    }
    tls->sent = 0;
    free(out->data);
    *out = (struct tls_buffer){0};
}

char *tls_take_output(struct tls *tls, size_t *len)
{
    char *data = tls->out.data;
    *len = tls->out.len - tls->sent;
    if (*len == 0) {
        return NULL;
    }
    memmove(data, data + tls->sent, *len);
    tls->out = (struct tls_buffer){0};
    tls->sent = 0;
    return data;
}

size_t tls_memory(const struct tls *tls)
{
    const bool idle = SSL_get_state(tls->ssl) == TLS_ST_OK && SSL_has_pending(tls->ssl) == 0;
    return sizeof(*tls) + (idle ? IDLE_BYTES : BUSY_BYTES) + tls->out.capacity;
}

/* --- The other side's certificate ------------------------------------------------------------------------------- */

bool tls_peer_is(const struct tls *tls, const char *name)
{
    X509 *cert = SSL_get0_peer_certificate(tls->ssl);
    const unsigned flags = X509_CHECK_FLAG_NEVER_CHECK_SUBJECT;
    return cert != NULL && name[0] != '\0' &&
           (X509_check_ip_asc(cert, name, flags) == 1 || X509_check_host(cert, name, 0, flags, NULL) == 1);
}

void tls_peer_key_id(const struct tls *tls, char id[TLS_KEY_ID_BYTES])
{
    tls_key_id_of(SSL_get0_peer_certificate(tls->ssl), id);
}

static int name_format(const GENERAL_NAME *name, char *text, size_t capacity)
{
    char address[INET6_ADDRSTRLEN];
    if (name->type == GEN_DNS) {
        return snprintf(text, capacity, "%.*s", ASN1_STRING_length(name->d.dNSName),
                        (const char *)ASN1_STRING_get0_data(name->d.dNSName));
    }
    if (name->type != GEN_IPADD) {
        return 0;
    }
    const int len = ASN1_STRING_length(name->d.iPAddress), family = len == 4 ? AF_INET : AF_INET6;
    if ((len != 4 && len != 16) ||
        inet_ntop(family, ASN1_STRING_get0_data(name->d.iPAddress), address, sizeof(address)) == NULL) {
        return 0;
    }
    return snprintf(text, capacity, "%s", address);
}

void tls_peer_names(const struct tls *tls, char *text, size_t capacity)
{
    X509 *cert = SSL_get0_peer_certificate(tls->ssl);
    GENERAL_NAMES *names = cert != NULL ? X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL) : NULL;
    size_t len = 0;
    text[0] = '\0';
    for (int i = 0; names != NULL && i < sk_GENERAL_NAME_num(names); i++) {
        const size_t start = len > 0 ? len + 2 : 0;
        if (start + 1 >= capacity) {
            break;
        }
        const int n = name_format(sk_GENERAL_NAME_value(names, i), text + start, capacity - start);
        if (n <= 0) {
            continue;
        }
        if (start > 0) {
            memcpy(text + len, ", ", 2);
        }
        len = start + (size_t)n < capacity ? start + (size_t)n : capacity - 1;
    }
    for (char *c = text; *c != '\0'; c++) {
        *c = *c >= ' ' && *c < 127 ? *c : '?';
    }
    GENERAL_NAMES_free(names);
}
