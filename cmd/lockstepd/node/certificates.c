#include "cmd/lockstepd/node/certificates.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "cmd/lockstepd/config/log.h"

#define POLL_MS 60000u
#define DAY_MS (24u * 60 * 60 * 1000)
#define WARN_DAYS 14

struct certificates {
    const struct config *config;
    struct tls_keys *clients;
    struct tls_keys *nodes; /* NULL if nodes don't use TLS */
    unsigned version;
    uint64_t look_ms, warn_ms; /* when to poll the files next, and when to warn next */
};

/* The TLS settings of the client port or of the peer port. */
static struct tls_settings settings_of(const struct config *c, bool clients)
{
    const enum tls_auth auth = c->tls_port != 0 ? (enum tls_auth)c->tls_auth_clients : TLS_AUTH_NO;

    return (struct tls_settings){.cert_file = c->tls_cert_file,
                                 .key_file = c->tls_key_file,
                                 .ca_file = c->tls_ca_file,
                                 .crl_file = c->tls_crl_file,
                                 .protocols = c->tls_protocols,
                                 .auth = clients ? auth : TLS_AUTH_YES,
                                 .resumes = clients};
}

struct certificates *certificates_new(const struct config *config, char *error)
{
    struct certificates *s = calloc(1, sizeof *s);
    const struct tls_settings clients = settings_of(config, true), nodes = settings_of(config, false);
    char why[TLS_ERROR_MAX] = "out of memory";

    if (s == NULL) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "%s", why);
        return NULL;
    }
    s->config = config;
    s->clients = tls_keys_new(&clients, why);
    s->nodes = s->clients != NULL && config->peer_auth != TLS_AUTH_NO ? tls_keys_new(&nodes, why) : NULL;
    if (s->clients == NULL || (s->nodes == NULL && config->peer_auth != TLS_AUTH_NO)) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "%s", why);
        certificates_free(s);
        return NULL;
    }
    return s;
}

void certificates_free(struct certificates *s)
{
    if (s != NULL) {
        tls_keys_free(s->clients);
        tls_keys_free(s->nodes);
        free(s);
    }
}

struct tls_keys *certificates_for_clients(const struct certificates *s)
{
    return s != NULL ? s->clients : NULL;
}

struct tls_keys *certificates_for_nodes(const struct certificates *s)
{
    return s != NULL ? s->nodes : NULL;
}

struct tls_keys *certificates_copy_for_nodes(const struct certificates *s, char error[TLS_ERROR_MAX])
{
    const struct tls_settings nodes = settings_of(s->config, false);

    return tls_keys_new(&nodes, error);
}

uint64_t certificates_end_s(const struct certificates *s)
{
    return s != NULL ? (uint64_t)tls_keys_expiry(s->clients) : 0;
}

unsigned certificates_version(const struct certificates *s)
{
    return s != NULL ? s->version : 0;
}

/* --- Changes ------------------------------------------------------------------------------------------------------ */

bool certificates_try(const struct config *config, char *error)
{
    struct certificates *trial = certificates_new(config, error);
    const bool expired = trial != NULL && tls_keys_expiry(trial->clients) < time(NULL);

    if (expired) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "the certificate has expired");
    }
    certificates_free(trial);
    return trial != NULL && !expired;
}

void certificates_reload(struct certificates *s)
{
    char error[TLS_ERROR_MAX];

    if (s == NULL) {
        return;
    }
    /* Load the peer port's keys first. They use every file that the client port's keys use, so a bad file is found
     * before either port has changed. */
    if ((s->nodes != NULL && !tls_keys_load(s->nodes, error)) || !tls_keys_load(s->clients, error)) {
        log_printf(s->config->log, LOG_LEVEL_ERROR,
                   "the new certificate can't be used, and the old one stays in use: %s", error);
        return;
    }
    s->version++;
    s->warn_ms = 0;
    log_printf(s->config->log, LOG_LEVEL_INFO, "new connections use the certificate that was read from %s",
               s->config->tls_cert_file);
}

void certificates_change(struct certificates *s)
{
    const struct tls_settings clients = settings_of(s->config, true), nodes = settings_of(s->config, false);

    tls_keys_set(s->clients, &clients);
    if (s->nodes != NULL) {
        tls_keys_set(s->nodes, &nodes);
    }
    certificates_reload(s);
}

static void warn_of_expiry(const struct certificates *s)
{
    const long long left_s = (long long)tls_keys_expiry(s->clients) - (long long)time(NULL);

    if (left_s > WARN_DAYS * 24LL * 60 * 60) {
        return;
    }
    if (left_s <= 0) {
        log_printf(s->config->log, LOG_LEVEL_ERROR, "the certificate in %s has expired: replace it",
                   s->config->tls_cert_file);
    } else {
        log_printf(s->config->log, LOG_LEVEL_WARNING, "the certificate in %s expires in %lld days: replace it",
                   s->config->tls_cert_file, left_s / (24 * 60 * 60));
    }
}

void certificates_tick(struct certificates *s, uint64_t now_ms)
{
    if (s == NULL || now_ms < s->look_ms) {
        return;
    }
    if (s->look_ms != 0 && (tls_keys_are_old(s->clients) || (s->nodes != NULL && tls_keys_are_old(s->nodes)))) {
        certificates_reload(s);
    }
    s->look_ms = now_ms + POLL_MS;
    if (now_ms >= s->warn_ms) {
        warn_of_expiry(s);
        s->warn_ms = now_ms + DAY_MS;
    }
}
