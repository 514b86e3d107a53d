/* `lockstep host add`. It first checks all hosts, and changes nothing unless all pass. Then it saves them in the
 * operator's directory, and installs on one after the other. It keeps no record of its progress: each host has a
 * *digest*, a hash of the programs and files with which its nodes were started. A host whose digest is not the wanted
 * one is restarted. */
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "cmd/lockstep/client/connection.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/host/bundle.h"
#include "cmd/lockstep/host/directory.h"
#include "cmd/lockstep/host/guards.h"
#include "cmd/lockstep/host/host.h"
#include "cmd/lockstep/question.h"
#include "cmd/lockstep/server_program.h"
#include "cmd/lockstep/table.h"
#include "cmd/lockstep/terminal.h"
#include "cmd/topology/report/object.h"

#define NAME_MAX_LEN 120u
#define LABEL_MAX_LEN 64u
#define CONFIG_BYTES 8192u

struct add {
    const struct host_options *options;
    json_t *cluster; /* hosts.json, with the changes of this command */
    json_t *chosen;  /* the hosts to work on: an array of the objects in `cluster` */
    json_t *checks;  /* what the check has reported of each of those */
    bool is_first;   /* the directory had no hosts */
    struct bundle programs;
    char hashes[2][BUNDLE_HASH_BYTES]; /* the hashes of `programs` */
};

struct files {
    struct bundle bundle;
    char config[CONFIG_BYTES];
    char digest[BUNDLE_HASH_BYTES];
};

/* --- The command line --------------------------------------------------------------------------------------------- */

/* True if ssh can't mistake `text` for an option, and it needs no quotes in a configuration file. */
static bool is_word(const char *text, size_t len_max)
{
    return text[0] != '\0' && text[0] != '-' && text[0] != '.' && strlen(text) <= len_max &&
           text[strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._")] == '\0';
}

static bool is_address(const char *host)
{
    unsigned char bytes[sizeof(struct in6_addr)];

    return inet_pton(AF_INET, host, bytes) == 1 || inet_pton(AF_INET6, host, bytes) == 1;
}

static bool check_word(const char *what, const char *text, size_t len_max)
{
    if (text != NULL && !is_word(text, len_max)) {
        fprintf(stderr, "lockstep host: bad %s \"%s\": use up to %zu letters, digits, -, . and _\n", what, text,
                len_max);
        return false;
    }
    return true;
}

static bool take_join(struct add *add)
{
    struct seeds seeds = {.n = 0};

    (void)json_object_set_new(add->cluster, "join", json_string(add->options->join));
    bool ok = option_address_list("--join", add->options->join, seeds.at, SEEDS_MAX, &seeds.n);
    for (unsigned i = 0; ok && i < seeds.n; i++) {
        ok = is_address(seeds.at[i].host) || check_word("host", seeds.at[i].host, NAME_MAX_LEN);
    }
    if (ok && (access(directory_path("ca", ".crt").text, F_OK) != 0 ||
               access(directory_path("password", "").text, F_OK) != 0)) {
        fprintf(stderr, "lockstep host: --join needs the cluster's ca.crt and ca.key, and a file `password`, in %s\n",
                directory_path("", "").text);
        return false;
    }
    return ok;
}

/* Applies the options to a host's entry. Refuses another port or region, or fewer nodes, since a member's address and
 * region are permanent. */
static bool apply_options(const struct host_options *o, json_t *host)
{
    if ((o->port != 0 && o->port != object_number(host, "port")) ||
        (o->nodes != 0 && o->nodes < object_number(host, "nodes")) ||
        (o->region != NULL && !object_is(host, "region", o->region))) {
        fprintf(stderr, "lockstep host: %s: for another port or region, or fewer nodes, remove the host first\n",
                object_text(host, "host"));
        return false;
    }
    return (o->nodes == 0 || json_object_set_new(host, "nodes", json_integer(o->nodes)) == 0) &&
           (o->zone == NULL || json_object_set_new(host, "zone", json_string(o->zone)) == 0);
}

static json_t *new_host(const struct host_options *o, const char *name, const json_t *last)
{
    const uint64_t port = last != NULL ? object_number(last, "port") : ADDRESS_PORT_DEFAULT;
    const uint64_t nodes = last != NULL ? object_number(last, "nodes") : 1;

    return json_pack("{s:s, s:I, s:I, s:s}", "host", name, "port", (json_int_t)(o->port != 0 ? o->port : port), "nodes",
                     (json_int_t)(o->nodes != 0 ? o->nodes : nodes), "region", o->region != NULL ? o->region : "");
}

static bool choose(struct add *add, char *target)
{
    json_t *hosts = json_object_get(add->cluster, "hosts");
    char *name = strrchr(target, '@');
    const char *user = name != NULL ? target : NULL;

    if (name != NULL) {
        *name++ = '\0';
    } else {
        name = target;
    }
    if (!check_word("user", user, LABEL_MAX_LEN) || !(is_address(name) || check_word("host", name, NAME_MAX_LEN))) {
        return false;
    }
    if (!is_address(name) && name[strspn(name, "0123456789.")] == '\0') { /* ssh reads 010 as 8 */
        fprintf(stderr, "lockstep host: bad host \"%s\": write four numbers without leading zeros\n", name);
        return false;
    }
    if (directory_find(add->cluster, name) < 0) {
        (void)json_array_append_new(hosts,
                                    new_host(add->options, name, json_array_get(hosts, json_array_size(hosts) - 1)));
    }
    json_t *host = json_array_get(hosts, (size_t)directory_find(add->cluster, name));
    for (size_t i = 0; i < json_array_size(add->chosen); i++) {
        if (json_array_get(add->chosen, i) == host) {
            fprintf(stderr, "lockstep host: %s is named twice\n", name);
            return false;
        }
    }
    return (user == NULL || json_object_set_new(host, "user", json_string(user)) == 0) &&
           json_array_append(add->chosen, host) == 0;
}

static bool read_targets(struct add *add, char **targets, unsigned n)
{
    const struct host_options *o = add->options;
    bool ok = check_word("zone", o->zone, LABEL_MAX_LEN) && check_word("region", o->region, LABEL_MAX_LEN) &&
              (o->join == NULL || take_join(add));

    for (unsigned i = 0; ok && i < n; i++) {
        ok = choose(add, targets[i]);
    }
    if (ok && n == 0) {
        (void)json_array_extend(add->chosen, json_object_get(add->cluster, "hosts"));
    }
    for (size_t i = 0; ok && i < json_array_size(add->chosen); i++) {
        ok = apply_options(o, json_array_get(add->chosen, i));
    }
    if (ok && json_array_size(add->chosen) == 0) {
        fputs("lockstep host: which hosts? For example: lockstep host add root@10.0.0.1\n", stderr);
        return false;
    }
    return ok;
}

/* --- A host's files ----------------------------------------------------------------------------------------------- */

/* A name may stand for a loopback address on the host itself, so then the nodes listen on all addresses. */
static void format_config(const json_t *host, const char *password_hash, char text[CONFIG_BYTES])
{
    const char *name = object_text(host, "host"), *zone = object_text(host, "zone"),
               *region = object_text(host, "region");
    struct address first = {.port = (unsigned)object_number(host, "port")};
    char address[ADDRESS_TEXT_MAX];

    (void)snprintf(first.host, sizeof first.host, "%s", name);
    address_format(address, &first);
    (void)snprintf(text, CONFIG_BYTES,
                   "# `lockstep host add` writes this file anew. Put your own options into options.conf in the\n"
                   "# operator's directory, from which it makes pool-options.conf.\n"
                   "pool %s%s%s\npool-nodes %u\n%s%s%s"
                   "bind %s\ndir /var/lib/lockstep-pool\nhealth-port %u\ntls-port %u\ntls-auth-clients no\n"
                   "tls-ca-cert-file /etc/lockstep/pool-ca.crt\n"
                   "tls-cert-file /etc/lockstep/pool.crt\n"
                   "tls-key-file /etc/lockstep/pool.key\n"
                   "requirepass \"#%s\"\n"
                   "include /etc/lockstep/pool-options.conf\n",
                   address, region[0] != '\0' ? " " : "", region, (unsigned)object_number(host, "nodes"),
                   zone[0] != '\0' ? "availability-zone " : "", zone, zone[0] != '\0' ? "\n" : "",
                   is_address(name) ? name : "*,-::*", first.port + HOST_CONSOLE_OFFSET, first.port, password_hash);
}

static void append_seeds(const json_t *cluster, char text[CONFIG_BYTES])
{
    struct seeds seeds;

    directory_seeds(cluster, &seeds);
    for (unsigned i = 0; i < seeds.n; i++) {
        char address[ADDRESS_TEXT_MAX];
        const size_t len = strlen(text);
        address_format(address, &seeds.at[i]);
        (void)snprintf(text + len, CONFIG_BYTES - len, "%s%s%s", i == 0 ? "pool-seeds " : ",", address,
                       i + 1 == seeds.n ? "\n" : "");
    }
}

/* Computes a host's digest. It leaves out the seeds, so that adding a host does not restart the others. */
static void make_digest(const struct add *add, struct files *files)
{
    char hashes[3 + BUNDLE_FILES_MAX][BUNDLE_HASH_BYTES] = {""};

    memcpy(hashes, add->hashes, sizeof add->hashes);
    bundle_hash(files->config, strlen(files->config), hashes[2]);
    for (unsigned i = 0; i < files->bundle.n; i++) {
        bundle_hash(files->bundle.files[i].bytes, files->bundle.files[i].len, hashes[3 + i]);
    }
    bundle_hash(hashes, sizeof hashes, files->digest);
}

/* Builds the files for a host. Until the directory is saved, it may lack the CA, the password and the host's
 * certificate. The key is left out then, since the host has not passed its check. */
static bool make_files(const struct add *add, const json_t *host, bool is_saved, struct files *files)
{
    const char *certificate = object_text(host, "certificate");
    const struct {
        const char *path;
        struct directory_path source;
    } copies[] = {{"etc/lockstep/pool-ca.crt", directory_path("ca", ".crt")},
                  {"etc/lockstep/pool.crt", directory_path(certificate, ".crt")}};
    const struct directory_path options = directory_path("options", ".conf");
    char password[DIRECTORY_PASSWORD_BYTES] = "", hash[BUNDLE_HASH_BYTES];
    struct bundle *bundle = &files->bundle;
    bool ok = (add->is_first && !is_saved) || directory_password(password);

    bundle->n = 0;
    bundle_add(bundle, "usr/local/lib/systemd/system/lockstepd@.service", bundle_files[BUNDLE_UNIT].bytes,
               bundle_files[BUNDLE_UNIT].len);
    ok = ok && bundle_add_file(bundle, "etc/lockstep/pool-options.conf",
                               access(options.text, F_OK) == 0 ? options.text : "/dev/null");
    for (unsigned i = 0; ok && i < sizeof copies / sizeof *copies; i++) {
        ok = (!is_saved && access(copies[i].source.text, F_OK) != 0) ||
             bundle_add_file(bundle, copies[i].path, copies[i].source.text);
    }
    bundle_hash(password, strlen(password), hash);
    format_config(host, hash, files->config);
    make_digest(add, files);
    append_seeds(add->cluster, files->config);
    bundle_add(bundle, "etc/lockstep/pool.conf", files->config, strlen(files->config));
    return ok &&
           (!is_saved || bundle_add_file(bundle, "etc/lockstep/pool.key", directory_path(certificate, ".key").text));
}

static bool load_programs(struct add *add)
{
    char server[PATH_MAX] = "lockstepd";

    (void)server_program_find(server, sizeof server);
    if (!bundle_add_file(&add->programs, "usr/local/bin/lockstepd", server) ||
        !bundle_add_file(&add->programs, "usr/local/bin/lockstep", "/proc/self/exe")) {
        return false;
    }
    for (unsigned i = 0; i < add->programs.n; i++) {
        bundle_hash(add->programs.files[i].bytes, add->programs.files[i].len, add->hashes[i]);
    }
    return true;
}

static void add_programs(const struct add *add, struct bundle *bundle)
{
    for (unsigned i = 0; i < add->programs.n; i++) {
        bundle_add(bundle, add->programs.files[i].name, add->programs.files[i].bytes, add->programs.files[i].len);
    }
}

/* --- The steps ---------------------------------------------------------------------------------------------------- */

/* Gives what remote.sh reports, and "copies" and "is_current". The programs are sent only if the host has others. */
static json_t *check(const struct add *add, const json_t *host)
{
    struct utsname machine = {.machine = ""};
    struct files files;
    char arguments[512];

    printf("%s: checking\n", object_text(host, "host"));
    (void)uname(&machine);
    (void)snprintf(arguments, sizeof arguments, "%s\n%s\n%s", machine.machine, add->hashes[0], add->hashes[1]);
    json_t *facts = make_files(add, host, false, &files) ? bundle_run(&files.bundle, host, "check", arguments) : NULL;
    const bool copies = object_is(facts, "needs", "programs");
    if (copies) {
        json_decref(facts);
        add_programs(add, &files.bundle);
        facts = bundle_run(&files.bundle, host, "check", arguments);
    }
    if (facts != NULL && !guards_check_members(host, facts)) {
        json_decref(facts);
        return NULL;
    }
    if (facts != NULL) {
        (void)json_object_set_new(facts, "copies", json_boolean(copies));
        (void)json_object_set_new(facts, "is_current", json_boolean(object_is(facts, "digest", files.digest)));
    }
    return facts;
}

static bool check_all(struct add *add)
{
    bool ok = true;

    for (size_t i = 0; i < json_array_size(add->chosen); i++) {
        ok = json_array_append_new(add->checks, check(add, json_array_get(add->chosen, i))) == 0 && ok;
    }
    return ok;
}

static void print_plan(const struct add *add)
{
    static const char *const headings[] = {"host", "zone", "region", "nodes", "ports", "plan"};
    struct table table = {.headings = headings, .n_columns = 6, .n_left = 6};

    for (size_t i = 0; i < json_array_size(add->chosen); i++) {
        const json_t *host = json_array_get(add->chosen, i), *facts = json_array_get(add->checks, i);
        const unsigned port = (unsigned)object_number(host, "port"), nodes = (unsigned)object_number(host, "nodes");
        table_add(&table, "%s", object_text(host, "host"));
        table_add(&table, "%s", object_text(host, "zone"));
        table_add(&table, "%s", object_text(host, "region"));
        table_add(&table, "%u", nodes);
        table_add(&table, "%u-%u", port, port + nodes - 1);
        const char *password = object_is(facts, "password", "other") ? " with another password" : "";
        if (object_is(facts, "digest", "")) {
            table_add(&table, "install " LOCKSTEP_VERSION ", and start");
        } else if (object_flag(facts, "is_current")) {
            table_add(&table, "keep running");
        } else if (object_flag(facts, "copies")) {
            table_add(&table, "replace %s by " LOCKSTEP_VERSION ", and restart%s", object_text(facts, "version"),
                      password);
        } else {
            table_add(&table, "restart%s", password);
        }
    }
    table_print(&table);
    (void)fflush(stdout);
}

static bool is_agreed(void)
{
    fputs("Go on? [y/N] ", stderr);
    return question_is_agreed(stderr);
}

static bool install(const struct add *add, const json_t *host, const json_t *checked)
{
    const char *name = object_text(host, "host");
    struct files files;

    if (!make_files(add, host, true, &files)) {
        return false;
    }
    if (add->options->output != NULL) {
        return bundle_write(&files.bundle, add->options->output, name) &&
               printf("%s/%s\n", add->options->output, name) > 0;
    }
    if (object_flag(checked, "copies")) {
        add_programs(add, &files.bundle);
    }
    printf("%s: installing\n", name);
    json_t *facts = bundle_run(&files.bundle, host, "install", files.digest);
    const bool ok = facts != NULL && (object_is(facts, "digest", files.digest) ||
                                      host_restart(host, facts, files.digest, add->options->wait_s));
    json_decref(facts);
    return ok;
}

/* Hosts without a running member go first: the members of the others may need them for a permit to restart. */
static bool install_all(const struct add *add)
{
    bool ok = true;

    for (int serves = 0; serves <= 1; serves++) {
        for (size_t i = 0; ok && i < json_array_size(add->chosen); i++) {
            const json_t *checked = json_array_get(add->checks, i);
            ok = (object_text(checked, "serving")[0] != '\0') != serves ||
                 install(add, json_array_get(add->chosen, i), checked);
        }
    }
    return ok;
}

static int run(struct add *add)
{
    const struct host_options *o = add->options;

    if (!guards_check_options()) {
        return EXIT_FAILED;
    }
    if (o->output == NULL) {
        const bool is_good = load_programs(add) && check_all(add);
        if (is_good) {
            print_plan(add);
        }
        if (!is_good || (!o->yes && terminal_can_ask() && !is_agreed())) {
            fputs("Nothing was changed.\n", stderr);
            return EXIT_FAILED;
        }
    }
    if (!directory_save(add->cluster)) {
        return EXIT_FAILED;
    }
    if (!install_all(add)) {
        fputs("Not all hosts are done. Mend this, and run the command again.\n", stderr);
        return EXIT_FAILED;
    }
    if (o->output == NULL) {
        puts("The nodes are running.");
    }
    if (add->is_first && o->join == NULL) {
        printf("The CA and the password are in %s: keep a copy.\nNext: lockstep init --shards N\n",
               directory_path("", "").text);
    }
    return EXIT_OK;
}

int host_add(const struct host_options *options, char **targets, unsigned n)
{
    struct add add = {.options = options, .cluster = directory_lock() ? directory_load() : NULL};

    if (add.cluster == NULL) {
        return EXIT_FAILED;
    }
    if (strcmp(connection_user(), "default") == 0) { /* the hosts get the directory's password, so try that one */
        (void)unsetenv(CONNECTION_PASSWORD_VARIABLE);
    }
    add.is_first = json_array_size(json_object_get(add.cluster, "hosts")) == 0;
    add.chosen = json_array();
    add.checks = json_array();
    const int code = read_targets(&add, targets, n) ? run(&add) : EXIT_USAGE;
    json_decref(add.checks);
    json_decref(add.chosen);
    json_decref(add.cluster);
    return code;
}
