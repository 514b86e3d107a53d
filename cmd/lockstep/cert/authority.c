#include "cmd/lockstep/cert/authority.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"
#include "cmd/files/staged_file.h"

#define HOST_NAME_LEN_MAX 253u /* RFC 1035 */
#define NAMES_BYTES ((1 + AUTHORITY_HOSTS_MAX) * (sizeof ",DNS:" + HOST_NAME_LEN_MAX))
#define PATH_BYTES 4400u
#define SERIAL_BITS 127
#define DAY_S (24L * 60 * 60)

static const char ca_name[] = "ca";

#define FAIL_WITH(error, ...) error_format(error, AUTHORITY_ERROR_MAX, __VA_ARGS__)

static bool openssl_fail(char *error, const char *what)
{
    const char *reason = ERR_reason_error_string(ERR_peek_last_error());

    return FAIL_WITH(error, "%s: %s", what, reason != NULL ? reason : "out of memory");
}

static void path_of(char path[PATH_BYTES], const char *dir, const char *name, const char *suffix)
{
    (void)snprintf(path, PATH_BYTES, "%.4000s/%.64s%s", dir, name, suffix);
}

/* --- Files -------------------------------------------------------------------------------------------------------- */

/* The content of a PEM file. Exactly one field is set. */
struct pem {
    X509 *cert;
    EVP_PKEY *key;
    X509_CRL *list;
};

/* Writes a PEM file atomically: a reader sees either the old file or the new one. */
static bool write_pem(const char *path, struct pem pem, char *error)
{
    struct staged_file file;

    if (!staged_file_open(&file, path, ".new", pem.key != NULL ? 0600 : 0644)) {
        return FAIL_WITH(error, "%.300s: %s", file.temporary, strerror(errno));
    }
    const int written = pem.cert != NULL   ? PEM_write_X509(file.out, pem.cert)
                        : pem.list != NULL ? PEM_write_X509_CRL(file.out, pem.list)
                                           : PEM_write_PKCS8PrivateKey(file.out, pem.key, NULL, NULL, 0, NULL, NULL);
    return staged_file_finish(&file, written == 1) || FAIL_WITH(error, "%.300s: %s", path, strerror(errno));
}

static EVP_PKEY *read_key(const char *path)
{
    FILE *file = fopen(path, "re");
    EVP_PKEY *key = file != NULL ? PEM_read_PrivateKey(file, NULL, NULL, NULL) : NULL;

    if (file != NULL) {
        (void)fclose(file);
    }
    return key;
}

static X509 *read_cert(const char *path)
{
    FILE *file = fopen(path, "re");
    X509 *cert = file != NULL ? PEM_read_X509(file, NULL, NULL, NULL) : NULL;

    if (file != NULL) {
        (void)fclose(file);
    }
    return cert;
}

/* Returns the revocation list, an empty list if there is no file, or NULL if the file can't be read. */
static X509_CRL *read_list(const char *dir)
{
    char path[PATH_BYTES];

    path_of(path, dir, ca_name, ".crl");
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return errno == ENOENT ? X509_CRL_new() : NULL;
    }
    X509_CRL *list = PEM_read_X509_CRL(file, NULL, NULL, NULL);
    (void)fclose(file);
    return list;
}

/* --- Revocation --------------------------------------------------------------------------------------------------- */

static bool is_listed(X509_CRL *list, X509 *cert)
{
    X509_REVOKED *entry;

    return X509_CRL_get0_by_serial(list, &entry, X509_get0_serialNumber(cert)) == 1;
}

static bool is_revoked(const char *dir, const char *path)
{
    X509 *cert = read_cert(path);
    X509_CRL *list = read_list(dir);
    const bool is = cert != NULL && list != NULL && is_listed(list, cert);

    X509_CRL_free(list);
    X509_free(cert);
    return is;
}

static bool add_entry(X509_CRL *list, X509 *cert, ASN1_TIME *now)
{
    X509_REVOKED *entry = X509_REVOKED_new();

    if (entry != NULL && X509_REVOKED_set_serialNumber(entry, X509_get_serialNumber(cert)) == 1 &&
        X509_REVOKED_set_revocationDate(entry, now) == 1 && X509_CRL_add0_revoked(list, entry) == 1) {
        return true;
    }
    X509_REVOKED_free(entry);
    return false;
}

/* Adds `cert` to the revocation list, and signs the list. It stays valid for as long as the authority does. */
static bool extend_list(X509_CRL *list, X509 *cert, X509 *issuer, EVP_PKEY *issuer_key)
{
    ASN1_TIME *now = X509_gmtime_adj(NULL, 0);
    const bool ok = now != NULL && (is_listed(list, cert) || add_entry(list, cert, now)) &&
                    X509_CRL_set_version(list, X509_CRL_VERSION_2) == 1 &&
                    X509_CRL_set_issuer_name(list, X509_get_subject_name(issuer)) == 1 &&
                    X509_CRL_set1_lastUpdate(list, now) == 1 &&
                    X509_CRL_set1_nextUpdate(list, X509_get0_notAfter(issuer)) == 1 && X509_CRL_sort(list) == 1 &&
                    X509_CRL_sign(list, issuer_key, EVP_sha256()) > 0;

    ASN1_TIME_free(now);
    return ok;
}

static bool revoke_by(const char *dir, const char *path, X509 *issuer, EVP_PKEY *issuer_key, char *error)
{
    char list_path[PATH_BYTES];
    X509 *cert = read_cert(path);
    X509_CRL *list = read_list(dir);
    bool ok;

    path_of(list_path, dir, ca_name, ".crl");
    if (cert == NULL) {
        ok = FAIL_WITH(error, "%.300s is no certificate in PEM format that can be read", path);
    } else if (X509_cmp(cert, issuer) == 0 || X509_verify(cert, X509_get0_pubkey(issuer)) != 1) {
        ok = FAIL_WITH(error, "%.200s is no certificate that the CA in %.200s has made for a node or a client", path,
                       dir);
    } else if (list == NULL) {
        ok = FAIL_WITH(error, "%.300s can't be read: copy it back from a node", list_path);
    } else {
        ok = extend_list(list, cert, issuer, issuer_key) ? write_pem(list_path, (struct pem){.list = list}, error)
                                                         : openssl_fail(error, "the list can't be made");
    }
    X509_CRL_free(list);
    X509_free(cert);
    return ok;
}

/* --- Certificates ------------------------------------------------------------------------------------------------- */

static bool set_serial(X509 *cert)
{
    BIGNUM *number = BN_new();
    const bool ok = number != NULL && BN_rand(number, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
                    BN_to_ASN1_INTEGER(number, X509_get_serialNumber(cert)) != NULL;

    BN_free(number);
    return ok;
}

static bool add_extension(X509 *cert, X509 *issuer, int kind, const char *value)
{
    X509V3_CTX ctx;

    X509V3_set_ctx_nodb(&ctx);
    X509V3_set_ctx(&ctx, issuer, cert, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &ctx, kind, value);
    const bool ok = extension != NULL && X509_add_ext(cert, extension, -1) == 1;
    X509_EXTENSION_free(extension);
    return ok;
}

/* Creates a certificate with the fields that all have in common. `issuer` is NULL for the authority's own. */
static X509 *new_cert(const char *name, EVP_PKEY *key, X509 *issuer, int days)
{
    X509 *cert = X509_new();
    X509_NAME *subject = cert != NULL ? X509_get_subject_name(cert) : NULL;

    /* The certificate is valid from yesterday on, because clocks differ. */
    if (subject == NULL || X509_set_version(cert, X509_VERSION_3) != 1 || !set_serial(cert) ||
        X509_gmtime_adj(X509_getm_notBefore(cert), (days < 0 ? days - 1 : -1) * DAY_S) == NULL ||
        X509_gmtime_adj(X509_getm_notAfter(cert), days * DAY_S) == NULL || X509_set_pubkey(cert, key) != 1 ||
        X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_UTF8, (const unsigned char *)name, -1, -1, 0) != 1 ||
        X509_set_issuer_name(cert, issuer != NULL ? X509_get_subject_name(issuer) : subject) != 1 ||
        !add_extension(cert, cert, NID_subject_key_identifier, "hash")) {
        X509_free(cert);
        return NULL;
    }
    return cert;
}

static bool is_name(const char *text, size_t len_max)
{
    return text[0] != '\0' && text[0] != '.' && strlen(text) <= len_max &&
           text[strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._")] == '\0';
}

/* Formats the subject alternative names, such as "DNS:node-1,IP:10.0.0.1". A host is a name or an address, so it can't
 * contain a comma. */
static bool names_format(const struct certificate_request *request, char *text, size_t capacity, char *error)
{
    unsigned char address[16];
    int len = snprintf(text, capacity, "DNS:%s", request->name);

    for (unsigned i = 0; i < request->n_hosts; i++) {
        const char *host = request->hosts[i];
        const bool is_address = inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1;
        if (!is_address && !is_name(host, HOST_NAME_LEN_MAX)) {
            return FAIL_WITH(error, "\"%.100s\" is neither a host name nor an IP address", host);
        }
        len += snprintf(text + len, capacity - (size_t)len, ",%s:%s", is_address ? "IP" : "DNS", host);
    }
    return true;
}

static X509 *make_leaf(const struct certificate_request *request, EVP_PKEY *key, X509 *issuer, EVP_PKEY *issuer_key,
                       const char *names)
{
    X509 *cert = new_cert(request->name, key, issuer, request->days);

    if (cert != NULL && add_extension(cert, issuer, NID_basic_constraints, "critical,CA:FALSE") &&
        add_extension(cert, issuer, NID_key_usage, "critical,digitalSignature") &&
        add_extension(cert, issuer, NID_ext_key_usage, request->is_client ? "clientAuth" : "serverAuth,clientAuth") &&
        add_extension(cert, issuer, NID_authority_key_identifier, "keyid") &&
        (request->is_client || add_extension(cert, issuer, NID_subject_alt_name, names)) &&
        X509_sign(cert, issuer_key, EVP_sha256()) > 0) {
        return cert;
    }
    X509_free(cert);
    return NULL;
}

static X509 *make_root(EVP_PKEY *key)
{
    X509 *cert = new_cert("Lockstep cluster", key, NULL, AUTHORITY_DAYS);

    if (cert != NULL && add_extension(cert, cert, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") &&
        add_extension(cert, cert, NID_key_usage, "critical,keyCertSign,cRLSign") &&
        X509_sign(cert, key, EVP_sha256()) > 0) {
        return cert;
    }
    X509_free(cert);
    return NULL;
}

/* --- Operations --------------------------------------------------------------------------------------------------- */

bool authority_init(const char *dir, char error[AUTHORITY_ERROR_MAX])
{
    char cert_path[PATH_BYTES], key_path[PATH_BYTES];

    path_of(cert_path, dir, ca_name, ".crt");
    path_of(key_path, dir, ca_name, ".key");
    if (mkdir(dir, 0700) != 0 && errno != EEXIST) {
        return FAIL_WITH(error, "%.300s: %s", dir, strerror(errno));
    }
    if (access(cert_path, F_OK) == 0 || access(key_path, F_OK) == 0) {
        return FAIL_WITH(error, "%.300s has a CA already", dir);
    }
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *cert = key != NULL ? make_root(key) : NULL;
    const bool ok = cert != NULL ? write_pem(key_path, (struct pem){.key = key}, error) &&
                                       write_pem(cert_path, (struct pem){.cert = cert}, error)
                                 : openssl_fail(error, "the CA can't be made");
    X509_free(cert);
    EVP_PKEY_free(key);
    return ok;
}

static bool issue(const char *dir, const struct certificate_request *request, X509 *issuer, EVP_PKEY *issuer_key,
                  char *error)
{
    char cert_path[PATH_BYTES], key_path[PATH_BYTES], names[NAMES_BYTES];

    path_of(cert_path, dir, request->name, ".crt");
    path_of(key_path, dir, request->name, ".key");
    if (!names_format(request, names, sizeof names, error)) {
        return false;
    }
    const bool has_key = access(key_path, F_OK) == 0 && !is_revoked(dir, cert_path);
    EVP_PKEY *key = has_key ? read_key(key_path) : EVP_EC_gen("P-256");
    X509 *cert = key != NULL ? make_leaf(request, key, issuer, issuer_key, names) : NULL;
    const bool ok = cert == NULL ? openssl_fail(error, has_key ? key_path : "the certificate can't be made")
                                 : (has_key || write_pem(key_path, (struct pem){.key = key}, error)) &&
                                       write_pem(cert_path, (struct pem){.cert = cert}, error);
    X509_free(cert);
    EVP_PKEY_free(key);
    return ok;
}

/* Reads the authority's certificate and key. The caller frees both, even after a failure. */
static bool read_authority(const char *dir, X509 **issuer, EVP_PKEY **issuer_key, char *error)
{
    char cert_path[PATH_BYTES], key_path[PATH_BYTES];

    path_of(cert_path, dir, ca_name, ".crt");
    path_of(key_path, dir, ca_name, ".key");
    *issuer = read_cert(cert_path);
    *issuer_key = read_key(key_path);
    if (*issuer != NULL && *issuer_key == NULL) {
        return FAIL_WITH(error, "the CA's key %.300s can't be read: run this where that file is, as its owner",
                         key_path);
    }
    return *issuer != NULL ||
           FAIL_WITH(error, "%.300s has no CA that can be read: lockstep cert init %.100s", dir, dir);
}

bool authority_issue(const char *dir, const struct certificate_request *request, char error[AUTHORITY_ERROR_MAX])
{
    X509 *issuer;
    EVP_PKEY *issuer_key;

    if (!is_name(request->name, AUTHORITY_NAME_MAX) || strcmp(request->name, ca_name) == 0) {
        return FAIL_WITH(error, "\"%.100s\" can't be the name of a certificate: use letters, digits, -, . and _",
                         request->name);
    }
    if (request->n_hosts > AUTHORITY_HOSTS_MAX) {
        return FAIL_WITH(error, "more than %u hosts", AUTHORITY_HOSTS_MAX);
    }
    const bool ok = read_authority(dir, &issuer, &issuer_key, error) && issue(dir, request, issuer, issuer_key, error);
    EVP_PKEY_free(issuer_key);
    X509_free(issuer);
    return ok;
}

bool authority_revoke(const char *dir, const char *path, char error[AUTHORITY_ERROR_MAX])
{
    X509 *issuer;
    EVP_PKEY *issuer_key;
    const bool ok = read_authority(dir, &issuer, &issuer_key, error) && revoke_by(dir, path, issuer, issuer_key, error);

    EVP_PKEY_free(issuer_key);
    X509_free(issuer);
    return ok;
}
