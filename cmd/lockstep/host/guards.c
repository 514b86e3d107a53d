#include "cmd/lockstep/host/guards.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstep/client/query.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/host/directory.h"
#include "cmd/topology/report/object.h"
#include "consensus/members/feature_level.h"

#define TIMEOUT_MS 2000u

static bool is_generated(const char *name)
{
    static const char *const patterns[] = {
        "dir",          "pool*",         "port",         "peer-port",        "tls-port",         "host-name",
        "requirepass*", "tls-cert-file", "tls-key-file", "tls-ca-cert-file", "availability-zone"};
    bool is = false;

    for (size_t i = 0; i < sizeof patterns / sizeof *patterns; i++) {
        is = is || fnmatch(patterns[i], name, FNM_CASEFOLD) == 0;
    }
    return is;
}

bool guards_check_options(void)
{
    const struct directory_path path = directory_path("options", ".conf");
    FILE *file = fopen(path.text, "re");
    char *line = NULL;
    size_t size = 0;
    bool ok = true;

    for (unsigned number = 1; ok && file != NULL && getline(&line, &size, file) >= 0; number++) {
        char *name = line + strspn(line, " \t\xef\xbb\xbf");
        name[strcspn(name, " \t\r\n")] = '\0';
        if (is_generated(name)) {
            fprintf(stderr,
                    "lockstep host: %s:%u: `host add` sets %s itself, so remove this line. Mount a disk for the data "
                    "at /var/lib/lockstep-pool\n",
                    path.text, number, name);
            ok = false;
        }
    }
    free(line);
    if (file != NULL) {
        (void)fclose(file);
    }
    return ok;
}

static bool check_member(const struct address *address, uint64_t nodes_before, uint64_t nodes)
{
    char error[CONNECTION_ERROR_MAX] = "", name[ADDRESS_TEXT_MAX];

    address_format(name, address);
    directory_log_in(name);
    json_t *info = query_info(address, TIMEOUT_MS, error);
    const bool is_refused = info == NULL && strstr(error, CONNECTION_PASSWORD_VARIABLE) != NULL;
    const bool is_newer = object_number(info, "feature_level") > feature_level_max;
    const bool is_full = nodes > nodes_before &&
                         object_number(info, "mem_logical") * nodes > object_number(info, "mem_safe") * nodes_before;
    json_decref(info);
    if (is_refused) {
        fprintf(stderr,
                "lockstep host: %s refuses the password in %s. To change it, first run CONFIG SET requirepass. If you "
                "have, and this node has just left its shard, try again in a minute\n",
                name, directory_path("password", "").text);
    } else if (is_newer) {
        fprintf(stderr, "lockstep host: %s has a feature level that this version can't run: use a newer one\n", name);
    } else if (is_full) {
        fprintf(stderr, "lockstep host: with so many nodes, the data of %s would not fit its share of memory\n", name);
    }
    return !is_refused && !is_newer && !is_full;
}

bool guards_check_members(const json_t *host, const json_t *facts)
{
    const uint64_t nodes_before = strtoull(object_text(facts, "nodes"), NULL, 10);
    struct address address = {.port = 0};
    char *end = NULL;
    bool ok = true;

    (void)snprintf(address.host, sizeof address.host, "%s", object_text(host, "host"));
    for (unsigned long k = strtoul(object_text(facts, "serving"), &end, 10); ok && k > 0; k = strtoul(end, &end, 10)) {
        address.port = (unsigned)(object_number(host, "port") + k - 1);
        ok = check_member(&address, nodes_before, object_number(host, "nodes"));
    }
    return ok;
}
