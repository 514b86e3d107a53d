/* Prepares a statically linked program for a host of any distribution, before main runs.
 *
 * The host's configuration of the C library and of OpenSSL may name plug-ins. Those are linked with the host's C
 * library, and would crash a program that has another one. */
#include <nss.h>
#include <openssl/crypto.h>
#include <stdlib.h>
#include <unistd.h>

/* Where distributions keep the certificates of the authorities that they trust. */
static const char *const authority_files[] = {
    "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu, Alpine, Arch, Gentoo, NixOS */
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Fedora, Red Hat, Amazon Linux */
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem", /* SUSE */
    "/etc/ssl/cert.pem",
};

static void find_authorities(void)
{
    for (size_t i = 0; i < sizeof authority_files / sizeof *authority_files; i++) {
        if (access(authority_files[i], R_OK) == 0) {
            (void)setenv("SSL_CERT_FILE", authority_files[i], 0); /* keeps the user's own value */
            return;
        }
    }
}

__attribute__((constructor)) static void host_prepare(void)
{
    /* These two sources of names are part of the C library itself. */
    (void)__nss_configure_lookup("hosts", "files dns");
    (void)__nss_configure_lookup("services", "files");
    (void)__nss_configure_lookup("passwd", "files");
    (void)__nss_configure_lookup("group", "files");
    if (getenv("OPENSSL_CONF") == NULL) {
        (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL);
    }
    find_authorities();
}
