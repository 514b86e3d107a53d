#include "net/http/http_keys.h"

#include <stdlib.h>

#define CHAIN_MAX 8u

struct keys {
    gnutls_pcert_st chain[CHAIN_MAX];
    unsigned n;
    gnutls_privkey_t key;
    struct keys *older; /* replaced keys; never freed before the end, since handshakes may use them */
};

static struct keys *current;

/* Reads the certificate chain. GnuTLS gets the file's text, since it would mistake some names for smart card URLs. */
static int read_chain(const char *file, struct keys *keys)
{
    gnutls_datum_t text = {0};
    int status = gnutls_load_file(file, &text);
    if (status == GNUTLS_E_SUCCESS) {
        status =
            gnutls_pcert_list_import_x509_raw(keys->chain, &keys->n, &text, GNUTLS_X509_FMT_PEM,
                                              GNUTLS_X509_CRT_LIST_SORT | GNUTLS_X509_CRT_LIST_IMPORT_FAIL_IF_EXCEED);
    }
    gnutls_free(text.data);
    return status;
}

static int read_key(const char *file, gnutls_privkey_t key)
{
    gnutls_datum_t text = {0};
    int status = gnutls_load_file(file, &text);
    if (status == GNUTLS_E_SUCCESS) {
        status = gnutls_privkey_import_x509_raw(key, &text, GNUTLS_X509_FMT_PEM, NULL, 0);
    }
    if (text.data != NULL) {
        gnutls_memset(text.data, 0, text.size);
    }
    gnutls_free(text.data);
    return status;
}

bool http_keys_load(const char *cert_file, const char *key_file, const char **error)
{
    struct keys *keys = calloc(1, sizeof(*keys));
    int status = GNUTLS_E_MEMORY_ERROR;
    if (keys == NULL || gnutls_privkey_init(&keys->key) != GNUTLS_E_SUCCESS) {
        goto err;
    }
    status = read_key(key_file, keys->key);
    if (status != GNUTLS_E_SUCCESS) {
        goto err_after_key;
    }
    keys->n = CHAIN_MAX;
    status = read_chain(cert_file, keys);
    if (status != GNUTLS_E_SUCCESS) {
        goto err_after_key;
    }
    keys->older = current;
    current = keys;
    return true;

err_after_key:
    gnutls_privkey_deinit(keys->key);
err:
    free(keys);
    *error = gnutls_strerror(status);
    return false;
}

void http_keys_free(void)
{
    while (current != NULL) {
        struct keys *keys = current;
        current = keys->older;
        for (unsigned i = 0; i < keys->n; i++) {
            gnutls_pcert_deinit(&keys->chain[i]);
        }
        gnutls_privkey_deinit(keys->key);
        free(keys);
    }
}

int http_keys_cb(gnutls_session_t session, const gnutls_datum_t *authorities, int n_authorities,
                 const gnutls_pk_algorithm_t *algorithms, int n_algorithms, gnutls_pcert_st **chain, unsigned *n,
                 gnutls_privkey_t *key)
{
    (void)session, (void)authorities, (void)n_authorities, (void)algorithms, (void)n_algorithms;
    *chain = current->chain;
    *n = current->n;
    *key = current->key;
    return 0;
}
