#include "cmd/lockstep/host/directory.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "cmd/lockstep/cert/authority.h"
#include "cmd/lockstep/client/connection.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/host/bundle.h"
#include "cmd/lockstep/host/host.h"
#include "cmd/topology/report/object.h"

/* Peer ports accept only certificates that name a node. Those of the hosts have the numbers after the operator's. */
#define OPERATOR_ID 1000u
#define OPERATOR_NAME "node-1000"
#define PASSWORD_RANDOM_BYTES 24u
#define CONNECT_MS 1000u
#define DEV_PORTS 3u

static bool has_supplied_password;

static const char *variable(const char *name)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != '\0' ? value : NULL;
}

struct directory_path directory_path(const char *name, const char *suffix)
{
    const char *own = variable(DIRECTORY_VARIABLE), *home = variable("HOME");
    struct directory_path path = {""};

    if (own != NULL || home != NULL) {
        (void)snprintf(path.text, sizeof path.text, "%s%s/%s%s", own != NULL ? own : home,
                       own != NULL ? "" : "/.lockstep", name, suffix);
    }
    return path;
}

static bool has(const char *name, const char *suffix)
{
    return access(directory_path(name, suffix).text, F_OK) == 0;
}

json_t *directory_load(void)
{
    const struct directory_path path = directory_path("hosts", ".json");
    json_error_t error;

    if (!has("hosts", ".json")) {
        return json_pack("{s:[]}", "hosts");
    }
    json_t *cluster = json_load_file(path.text, 0, &error);
    if (!json_is_array(json_object_get(cluster, "hosts"))) {
        fprintf(stderr, "lockstep: %s can't be read: %s\n", path.text,
                cluster == NULL ? error.text : "it lists no hosts");
        json_decref(cluster);
        return NULL;
    }
    return cluster;
}

bool directory_lock(void)
{
    const struct directory_path path = directory_path("", "");

    if (path.text[0] == '\0') {
        fputs("lockstep host: set HOME or " DIRECTORY_VARIABLE "\n", stderr);
        return false;
    }
    const int fd = mkdir(path.text, 0700) == 0 || errno == EEXIST ? open(path.text, O_DIRECTORY | O_CLOEXEC) : -1;
    if (fd < 0 || fchmod(fd, 0700) != 0 || flock(fd, LOCK_EX | LOCK_NB) != 0) {
        fprintf(stderr, "lockstep host: %s: %s\n", path.text,
                errno == EWOULDBLOCK ? "another command is changing these hosts" : strerror(errno));
        return false;
    }
    return true;
}

static bool make_password(void)
{
    unsigned char random[PASSWORD_RANDOM_BYTES];
    char text[2 * sizeof random + 1];

    if (getrandom(random, sizeof random, 0) != (ssize_t)sizeof random) {
        fputs("lockstep host: no random numbers are available\n", stderr);
        return false;
    }
    hex_format(text, random, sizeof random);
    text[sizeof text - 1] = '\n';
    return bundle_write_file(directory_path("password", "").text, 0600, text, sizeof text);
}

/* `host` is NULL for the operator's certificate. */
static bool make_certificate(const char *name, const char *host, char error[AUTHORITY_ERROR_MAX])
{
    const struct certificate_request request = {
        .name = name, .hosts = &host, .n_hosts = host != NULL, .days = AUTHORITY_DAYS};

    return has(name, ".crt") || authority_issue(directory_path(".", "").text, &request, error);
}

static bool make_certificates(json_t *hosts, char error[AUTHORITY_ERROR_MAX])
{
    if (!has("ca", ".crt") && !has("hosts", ".json")) {
        (void)unlink(directory_path("ca", ".key").text); /* left by an interrupted command, and never used to sign */
        if (!authority_init(directory_path(".", "").text, error)) {
            return false;
        }
    }
    bool ok = make_certificate(OPERATOR_NAME, NULL, error);
    for (size_t i = 0; ok && i < json_array_size(hosts); i++) {
        json_t *host = json_array_get(hosts, i);
        char name[AUTHORITY_NAME_MAX];
        for (unsigned id = OPERATOR_ID + 1; json_object_get(host, "certificate") == NULL; id++) {
            (void)snprintf(name, sizeof name, "node-%u", id);
            if (!has(name, ".crt") && json_object_set_new(host, "certificate", json_string(name)) != 0) {
                return false;
            }
        }
        ok = make_certificate(object_text(host, "certificate"), object_text(host, "host"), error);
    }
    return ok;
}

bool directory_save(json_t *cluster)
{
    char error[AUTHORITY_ERROR_MAX] = "not enough memory";

    if (!has("password", "") && !has("hosts", ".json") && !make_password()) {
        return false;
    }
    char *text =
        make_certificates(json_object_get(cluster, "hosts"), error) ? json_dumps(cluster, JSON_INDENT(2)) : NULL;
    if (text == NULL) {
        fprintf(stderr, "lockstep host: %s\n", error);
        return false;
    }
    const bool ok = bundle_write_file(directory_path("hosts", ".json").text, 0600, text, strlen(text));
    free(text);
    return ok;
}

int directory_find(const json_t *cluster, const char *host)
{
    const json_t *hosts = json_object_get(cluster, "hosts");

    for (size_t i = 0; i < json_array_size(hosts); i++) {
        if (object_is(json_array_get(hosts, i), "host", host)) {
            return (int)i;
        }
    }
    return -1;
}

bool directory_password(char password[DIRECTORY_PASSWORD_BYTES])
{
    const struct directory_path path = directory_path("password", "");
    FILE *file = fopen(path.text, "re");

    if (file == NULL || fgets(password, DIRECTORY_PASSWORD_BYTES, file) == NULL) {
        password[0] = '\0';
    }
    password[strcspn(password, "\r\n")] = '\0';
    if (password[0] == '\0') {
        fprintf(stderr, "lockstep: %s: %s\n", path.text, file == NULL ? strerror(errno) : "it has no password");
    }
    if (file != NULL) {
        (void)fclose(file);
    }
    return password[0] != '\0';
}

/* Adds as many addresses of HOST:PORT[,...] as fit. Returns false if one of them is malformed. */
static bool add_seeds(const char *list, struct seeds *seeds)
{
    for (const char *at = list; *at != '\0' && seeds->n < SEEDS_MAX; at += strspn(at, ",")) {
        char one[ADDRESS_TEXT_MAX];
        const size_t len = strcspn(at, ",");
        (void)snprintf(one, sizeof one, "%.*s", (int)len, at);
        if (!option_address_parse(one, &seeds->at[seeds->n])) {
            return false;
        }
        seeds->n++;
        at += len;
    }
    return true;
}

void directory_seeds(const json_t *cluster, struct seeds *seeds)
{
    const json_t *hosts = json_object_get(cluster, "hosts");

    seeds->n = 0;
    (void)add_seeds(object_text(cluster, "join"), seeds);
    for (size_t i = 0; i < json_array_size(hosts) && seeds->n < SEEDS_MAX; i++) {
        struct address *seed = &seeds->at[seeds->n++];
        (void)snprintf(seed->host, sizeof seed->host, "%s", object_text(json_array_get(hosts, i), "host"));
        seed->port = (unsigned)object_number(json_array_get(hosts, i), "port");
    }
}

/* Returns the index of the first seed that accepts a connection, or else 0. A host may be down, and a node that waits
 * in the pool has its client port closed. */
static unsigned first_that_listens(const struct seeds *seeds)
{
    char error[CONNECTION_ERROR_MAX];

    for (unsigned i = 0; i < seeds->n; i++) {
        struct connection *connection = connection_open_foreign(&seeds->at[i], NULL, CONNECT_MS, error);
        if (connection != NULL) {
            connection_close(connection);
            return i;
        }
    }
    return 0;
}

/* This tries several ports, since some nodes of `lockstep dev` may be stopped. On a host of the pool, a local node is
 * one of the listed ones, and so shadows nothing. */
bool directory_is_shadowed(void)
{
    struct connection *connection = NULL;
    char error[CONNECTION_ERROR_MAX];

    if (variable(DIRECTORY_VARIABLE) != NULL || !has("hosts", ".json") ||
        access("/etc/lockstep/pool.conf", F_OK) == 0) {
        return false;
    }
    for (unsigned i = 0; i < DEV_PORTS && connection == NULL; i++) {
        const struct address local = {.host = "127.0.0.1", .port = ADDRESS_PORT_DEFAULT + i};
        connection = connection_open_foreign(&local, NULL, CONNECT_MS, error);
    }
    if (connection != NULL) {
        connection_close(connection);
        fprintf(stderr, "lockstep: a node runs on this machine, so this uses it, and not the hosts in %s\n",
                directory_path("", "").text);
    }
    return connection != NULL;
}

bool directory_addresses(char *text, size_t size, bool only_one)
{
    json_t *cluster = directory_load();
    struct seeds seeds;

    if (cluster == NULL) {
        return false;
    }
    directory_seeds(cluster, &seeds);
    json_decref(cluster);
    text[0] = '\0';
    for (unsigned i = only_one ? first_that_listens(&seeds) : 0; i < seeds.n && !(only_one && text[0] != '\0'); i++) {
        char one[ADDRESS_TEXT_MAX];
        const size_t len = strlen(text);
        address_format(one, &seeds.at[i]);
        (void)snprintf(text + len, size - len, "%s%s", len > 0 ? "," : "", one);
    }
    return true;
}

static bool is_listed(const json_t *cluster, const struct address *address)
{
    const int at = directory_find(cluster, address->host);
    const json_t *host = at >= 0 ? json_array_get(json_object_get(cluster, "hosts"), (size_t)at) : NULL;
    struct seeds joined = {.n = 0};
    const uint64_t offset = address->port - object_number(host, "port"), nodes = object_number(host, "nodes");
    bool is = offset < nodes || offset - HOST_REDIRECT_OFFSET < nodes;

    (void)add_seeds(object_text(cluster, "join"), &joined);
    for (unsigned i = 0; i < joined.n; i++) {
        is = is || address_equal(&joined.at[i], address);
    }
    return is;
}

void directory_log_in(const char *addresses)
{
    char password[DIRECTORY_PASSWORD_BYTES];
    struct seeds seeds = {.n = 0};
    json_t *cluster = directory_load();
    bool is_ours = add_seeds(addresses, &seeds) && seeds.n > 0;

    for (unsigned i = 0; i < seeds.n; i++) {
        is_ours = is_ours && is_listed(cluster, &seeds.at[i]);
    }
    json_decref(cluster);
    if (!is_ours) {
        return;
    }
    (void)setenv(CONNECTION_CACERT_VARIABLE, directory_path("ca", ".crt").text, 0);
    if (getenv(CONNECTION_CERT_VARIABLE) == NULL && getenv(CONNECTION_KEY_VARIABLE) == NULL) {
        (void)setenv(CONNECTION_CERT_VARIABLE, directory_path(OPERATOR_NAME, ".crt").text, 0);
        (void)setenv(CONNECTION_KEY_VARIABLE, directory_path(OPERATOR_NAME, ".key").text, 0);
    }
    if (getenv(CONNECTION_PASSWORD_VARIABLE) == NULL && strcmp(connection_user(), "default") == 0 &&
        connection_uses_tls() && directory_password(password)) {
        has_supplied_password = setenv(CONNECTION_PASSWORD_VARIABLE, password, 0) == 0;
    }
}

void directory_print_url(void)
{
    const char *password = variable(CONNECTION_PASSWORD_VARIABLE);
    char address[ADDRESS_TEXT_MAX];

    if (!has_supplied_password || password == NULL || !directory_addresses(address, sizeof address, true)) {
        return;
    }
    printf("Clients need the CA %s, and this URL:\n  rediss://default:", directory_path("ca", ".crt").text);
    for (const char *at = password; *at != '\0'; at++) {
        printf(isalnum((unsigned char)*at) ? "%c" : "%%%02X", (unsigned char)*at);
    }
    printf("@%s\n", address);
}
