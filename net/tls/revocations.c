#include "net/tls/revocations.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

struct revocations {
    atomic_uint references, version;
    pthread_mutex_t mutex;      /* protects `lists` */
    STACK_OF(X509_CRL) * lists; /* NULL if there are no revocation lists */
};

struct revocations *revocations_new(void)
{
    struct revocations *r = calloc(1, sizeof(*r));
    if (r == NULL || pthread_mutex_init(&r->mutex, NULL) != 0) {
        free(r);
        return NULL;
    }
    return revocations_retain(r);
}

struct revocations *revocations_retain(struct revocations *r)
{
    atomic_fetch_add(&r->references, 1);
    return r;
}

void revocations_release(struct revocations *r)
{
    if (r == NULL || atomic_fetch_sub(&r->references, 1) > 1) {
        return;
    }
    sk_X509_CRL_pop_free(r->lists, X509_CRL_free);
    (void)pthread_mutex_destroy(&r->mutex);
    free(r);
}

static bool is_signed(X509_CRL *list, SSL_CTX *ctx)
{
    STACK_OF(X509) *authorities = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(ctx));
    bool is = false;
    for (int i = 0; i < sk_X509_num(authorities) && !is; i++) {
        is = X509_CRL_verify(list, X509_get0_pubkey(sk_X509_value(authorities, i))) == 1;
    }
    sk_X509_pop_free(authorities, X509_free);
    return is;
}

static const char *read_lists(FILE *file, SSL_CTX *ctx, STACK_OF(X509_CRL) * lists)
{
    X509_CRL *list;
    while ((list = PEM_read_X509_CRL(file, NULL, NULL, NULL)) != NULL) {
        if (sk_X509_CRL_push(lists, list) <= 0) {
            X509_CRL_free(list);
            return "out of memory";
        }
        if (!is_signed(list, ctx)) {
            return "no trusted CA has signed it: add the CA that has issued the list to the trusted ones";
        }
    }
    if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE) {
        return "a list in it is damaged";
    }
    return sk_X509_CRL_num(lists) > 0 ? NULL : "it has no revocation list in PEM format";
}

const char *revocations_load(struct revocations *r, const char *path, SSL_CTX *ctx)
{
    FILE *file = path != NULL ? fopen(path, "re") : NULL;
    if (path != NULL && file == NULL) {
        return strerror(errno);
    }
    STACK_OF(X509_CRL) *lists = NULL;
    const char *why = NULL;
    if (file != NULL) {
        lists = sk_X509_CRL_new_null();
        why = lists != NULL ? read_lists(file, ctx, lists) : "out of memory";
        (void)fclose(file);
        ERR_clear_error();
    }
    if (why == NULL) {
        (void)pthread_mutex_lock(&r->mutex);
        STACK_OF(X509_CRL) *old = r->lists;
        r->lists = lists;
        lists = old;
        (void)pthread_mutex_unlock(&r->mutex);
        atomic_fetch_add(&r->version, 1);
    }
    sk_X509_CRL_pop_free(lists, X509_CRL_free);
    return why;
}

unsigned revocations_version(const struct revocations *r)
{
    return atomic_load(&r->version);
}

bool revocations_have(struct revocations *r, X509 *cert)
{
    X509_REVOKED *entry;
    bool has = false;
    (void)pthread_mutex_lock(&r->mutex);
    for (int i = 0; i < sk_X509_CRL_num(r->lists) && !has; i++) {
        has = X509_CRL_get0_by_cert(sk_X509_CRL_value(r->lists, i), &entry, cert) == 1;
    }
    (void)pthread_mutex_unlock(&r->mutex);
    return has;
}
