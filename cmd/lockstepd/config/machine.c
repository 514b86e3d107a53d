#include "cmd/lockstepd/config/machine.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/lockstepd/config/internal.h"
#include "net/listener.h"
#include "net/socket.h"

struct addresses {
    char at[LISTENER_HOSTS_MAX][LISTENER_HOST_MAX + 1];
    unsigned n;
    bool overflows;
};

static bool addresses_have(const struct addresses *all, const char *address)
{
    for (unsigned i = 0; i < all->n; i++) {
        if (strcmp(all->at[i], address) == 0) {
            return true;
        }
    }
    return false;
}

static void addresses_add(struct addresses *all, const char *address)
{
    if (addresses_have(all, address)) {
        return;
    }
    all->overflows = all->n == LISTENER_HOSTS_MAX;
    if (!all->overflows) {
        (void)snprintf(all->at[all->n++], sizeof all->at[0], "%s", address);
    }
}

static const char not_here[] = "no interface of this machine has an address of this name";

/* Adds those addresses of the name that this machine has. Returns why there are none, or NULL. */
static const char *add_name(struct addresses *all, const char *name)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    const char *wrong = not_here;
    struct addrinfo *found;
    const int status = getaddrinfo(name, NULL, &hints, &found);

    if (status != 0) {
        return gai_strerror(status);
    }
    for (const struct addrinfo *a = found; a != NULL; a = a->ai_next) {
        char address[LISTENER_HOST_MAX + 1];
        if (getnameinfo(a->ai_addr, a->ai_addrlen, address, sizeof address, NULL, 0, NI_NUMERICHOST) == 0 &&
            socket_probe(address) == NULL) {
            addresses_add(all, address);
            wrong = NULL;
        }
    }
    freeaddrinfo(found);
    return wrong;
}

/* Add one address of the option `bind`. A required numeric address is not probed here, but by probe_addresses. */
static const char *add_token(struct addresses *all, const char *word)
{
    const bool is_optional = word[0] == '-';
    const char *host = word + is_optional;

    host = strcmp(host, "*") == 0 ? "0.0.0.0" : strcmp(host, "::*") == 0 ? "::" : host;
    if (!socket_is_numeric(host)) {
        const char *wrong = add_name(all, host);
        return is_optional ? NULL : wrong;
    }
    if (!is_optional || socket_probe(host) == NULL) {
        addresses_add(all, host);
    }
    return NULL;
}

static bool is_name(const char *host)
{
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_";

    return host[strspn(host, allowed)] == '\0' && host[strspn(host, "0123456789.")] != '\0';
}

/* Under systemd, the name server may not be up yet. Elsewhere a name that does not resolve counts as a mistake. */
static bool may_be_booting(void)
{
    const char *launcher = getenv("LOCKSTEP_LAUNCHER");

    return launcher != NULL && strcmp(launcher, "systemd") == 0;
}

static bool is_loopback(const char *address)
{
    return strncmp(address, "127.", 4) == 0 || strcmp(address, "::1") == 0;
}

/* Stores the addresses in `config`, except those that a wildcard of their family covers: both can't be bound. */
static void addresses_store(const struct addresses *all, struct config *config)
{
    size_t len = 0;

    for (unsigned i = 0; i < all->n; i++) {
        const char *address = all->at[i], *wildcard = strchr(address, ':') != NULL ? "::" : "0.0.0.0";
        if (strcmp(address, wildcard) != 0 && addresses_have(all, wildcard)) {
            continue;
        }
        if (len == 0 || (is_loopback(config->host) && !is_loopback(address))) {
            (void)snprintf(config->host, sizeof config->host, "%.*s", (int)sizeof config->host - 1, address);
        }
        len += (size_t)snprintf(config->addresses + len, sizeof config->addresses - len, "%s%s", len > 0 ? " " : "",
                                address);
    }
}

_Static_assert(sizeof((struct config *)0)->addresses >= sizeof((struct addresses *)0)->at, "room for all addresses");

enum config_bind config_resolve(struct config *config, char *error)
{
    struct addresses all = {.n = 0};
    char word[CONFIG_TOKEN_BYTES];

    for (const char *rest = config->bind; config_next_token(&rest, word);) {
        const char *wrong = add_token(&all, word);
        if (wrong != NULL) {
            (void)snprintf(error, CONFIG_ERROR_MAX, "bind %s: %s", word, wrong);
            return wrong == not_here || (is_name(word) && may_be_booting()) ? CONFIG_BIND_ABSENT : CONFIG_BIND_WRONG;
        }
    }
    if (all.n == 0 || all.overflows) {
        (void)snprintf(error, CONFIG_ERROR_MAX,
                       "bind %.500s: this machine has %s of these addresses, allowed are 1 to %u", config->bind,
                       all.n == 0 ? "none" : "too many", LISTENER_HOSTS_MAX);
        return all.n == 0 ? CONFIG_BIND_ABSENT : CONFIG_BIND_WRONG;
    }
    addresses_store(&all, config);
    return CONFIG_BIND_OK;
}

static void probe_addresses(struct config_errors *errors)
{
    char word[CONFIG_TOKEN_BYTES];

    for (const char *rest = errors->config->addresses; config_next_token(&rest, word);) {
        const char *wrong = socket_probe(word);
        if (wrong != NULL) {
            config_errors_add(errors, "bind %s: %s", word, wrong);
        }
    }
}

bool config_can_listen(struct config *config, char *error)
{
    struct config_errors errors = {.config = config, .first = error};

    probe_addresses(&errors);
    return errors.n == 0;
}

bool config_shares_host(const struct config *config, const char *host)
{
    struct addresses local = {.n = 0};
    char word[CONFIG_TOKEN_BYTES];
    bool listens = add_name(&local, host) == NULL && !is_loopback(local.at[0]);

    for (const char *rest = config->addresses; local.n > 0 && !listens && config_next_token(&rest, word);) {
        listens = addresses_have(&local, word) || strcmp(word, "0.0.0.0") == 0 || strcmp(word, "::") == 0;
    }
    return listens;
}

/* --- Whose configuration it is ------------------------------------------------------------------------------------ */

enum host_kind {
    HOST_ANY, /* a wildcard or loopback address */
    HOST_THIS,
    HOST_OTHER,
    HOST_MALFORMED
};

static enum host_kind host_kind_of(const char *host)
{
    const bool is_numeric = socket_is_numeric(host);
    struct addresses own = {.n = 0};

    if (host[strspn(host, "*:0.")] == '\0' || (is_numeric && is_loopback(host)) || strcmp(host, "localhost") == 0) {
        return HOST_ANY;
    }
    if (!is_numeric && !is_name(host)) {
        return HOST_MALFORMED;
    }
    return add_name(&own, host) == NULL ? HOST_THIS : HOST_OTHER;
}

/* Decides by the option `bind`. If that would work on any host, decide by this node's member line. */
bool config_is_of_other_host(const struct config *config, char address[CONFIG_ERROR_MAX])
{
    char word[CONFIG_TOKEN_BYTES];
    bool can_listen = false, lacks_required = false;

    address[0] = '\0';
    for (const char *rest = config->bind; config_next_token(&rest, word);) {
        const bool is_optional = word[0] == '-';
        const enum host_kind kind = host_kind_of(word + is_optional);
        if (kind == HOST_THIS || kind == HOST_MALFORMED) {
            return false;
        }
        can_listen = can_listen || kind == HOST_ANY;
        if (kind == HOST_OTHER && !lacks_required) {
            (void)snprintf(address, CONFIG_ERROR_MAX, "%s", word + is_optional);
            lacks_required = !is_optional;
        }
    }
    if (lacks_required || !can_listen) {
        return address[0] != '\0';
    }
    for (unsigned i = 0; i < config->n_members; i++) {
        if (config->members[i].id == config->id) {
            (void)snprintf(address, CONFIG_ERROR_MAX, "%s", config->members[i].host);
            return host_kind_of(address) == HOST_OTHER;
        }
    }
    return false;
}

/* --- Paths -------------------------------------------------------------------------------------------------------- */

/* Check that a file of this type can be opened for writing, or created. Only a directory is created with its parents.
 * Returns why not, or NULL. */
static const char *path_problem(const char *path, mode_t type)
{
    char copy[PATH_MAX], *parent = copy;
    struct stat st;

    if (stat(path, &st) == 0) {
        if (type == S_IFREG ? S_ISDIR(st.st_mode) : (st.st_mode & S_IFMT) != type) {
            return "another kind of file has this name";
        }
        if (type != S_IFSOCK) { /* an old socket is replaced, so its permissions don't matter */
            return access(path, type == S_IFDIR ? R_OK | W_OK | X_OK : W_OK) == 0 ? NULL : strerror(errno);
        }
    } else if (errno != ENOENT) {
        return strerror(errno);
    }
    (void)snprintf(copy, sizeof copy, "%s", path);
    do {
        parent = dirname(parent);
    } while (type == S_IFDIR && access(parent, F_OK) != 0 && strlen(parent) > 1);
    if (access(parent, W_OK | X_OK) == 0) {
        return NULL;
    }
    return errno == ENOENT ? "its directory does not exist: create it" : strerror(errno);
}

bool config_check_machine(struct config *config, char *error)
{
    const struct {
        const char *option, *path;
        mode_t type;
    } paths[] = {{"dir", config->dir, S_IFDIR},         {"tier-dir", config->tier_dir, S_IFDIR},
                 {"logfile", config->logfile, S_IFREG}, {"audit-log", config->audit_log, S_IFREG},
                 {"pidfile", config->pidfile, S_IFREG}, {"unixsocket", config->unixsocket, S_IFSOCK}};
    struct config_errors errors = {.config = config, .first = error};
    const char *wrong;

    probe_addresses(&errors);
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        if (paths[i].path != NULL && (wrong = path_problem(paths[i].path, paths[i].type)) != NULL) {
            config_errors_add(&errors, "%s %.500s: %s", paths[i].option, paths[i].path, wrong);
        }
    }
    return errors.n == 0;
}
