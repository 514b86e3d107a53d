/* The certificate and key for HTTPS. libmicrohttpd speaks TLS with GnuTLS, and asks for them at each handshake, without
 * saying for which server. So all HTTP servers of a process have the same. Loop thread only. */
#ifndef LOCKSTEP_NET_HTTP_HTTP_KEYS_H
#define LOCKSTEP_NET_HTTP_HTTP_KEYS_H

#include <gnutls/abstract.h>

#include <stdbool.h>

/* Read the PEM files, for new connections. On failure, returns false, sets the static *error, and changes nothing. */
bool http_keys_load(const char *cert_file, const char *key_file, const char **error);
/* Free the certificate and key. Call it when no HTTPS server is left. */
void http_keys_free(void);
/* The callback for MHD_OPTION_HTTPS_CERT_CALLBACK. */
gnutls_certificate_retrieve_function2 http_keys_cb;

#endif
