/* `lockstep host list`, `drain` and `remove`. The cluster moves the members by itself: these only set the mark, and
 * watch LOCKSTEP SHARD HOSTS. */
#include <inttypes.h>
#include <stdio.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/host/bundle.h"
#include "cmd/lockstep/host/directory.h"
#include "cmd/lockstep/host/host.h"
#include "cmd/lockstep/progress.h"
#include "cmd/lockstep/table.h"
#include "cmd/topology/report/object.h"

#define ASK_S 15u
#define POLL_MS 250u
/* The time within which the cluster notices that stopped nodes have left the pool. */
#define LEAVE_MS 30000u
/* The time within which removed members return to the pool. */
#define RELEASE_MS 90000u
#define STOP_POLL_MS 2000u

static struct shard_asker asker_of(const struct host_options *o)
{
    return (struct shard_asker){.seeds = o->seeds, .wait_s = o->wait_s < ASK_S ? o->wait_s : ASK_S};
}

static json_t *ask_hosts(struct shard_asker *asker)
{
    return shard_ask(asker, (const char *[]){"HOSTS"}, 1);
}

static int report_failure(const struct shard_asker *asker)
{
    fprintf(stderr, "lockstep host: %s\n", leader_reason(asker->error));
    if (asker->error[0] == '!') {
        fputs("The nodes of a new cluster answer only after `lockstep init --shards N`.\n", stderr);
    }
    return EXIT_FAILED;
}

static bool mark(struct shard_asker *asker, const char *name, bool drains)
{
    json_t *reply = shard_ask(asker, (const char *[]){"DRAIN", name, "CANCEL"}, drains ? 2 : 3);
    const bool ok = reply != NULL;

    json_decref(reply);
    return ok;
}

/* Returns the host's row, borrowed from the reply, or NULL if the cluster does not know the host. */
static const json_t *row_of(const json_t *reply, const char *name)
{
    return object_find(json_object_get(reply, "hosts"), "name", name);
}

/* Returns the name of a shard whose members may differ from what the reply says, or NULL if there is none. */
static const char *unknown_shard(const json_t *reply)
{
    const json_t *silent = json_array_get(json_object_get(reply, "silent"), 0);

    return json_string_value(silent != NULL ? silent : json_array_get(json_object_get(reply, "forming"), 0));
}

static void print_hosts(const json_t *hosts)
{
    static const char *const headings[] = {"host", "zone", "region", "state", "members", "down", "leaders", "free"};
    struct table table = {.headings = headings, .n_columns = 8, .n_left = 4};

    for (size_t i = 0; i < json_array_size(hosts); i++) {
        const json_t *host = json_array_get(hosts, i);
        const uint64_t members = object_number(host, "members");
        const bool is_down = object_number(host, "down") == members && object_number(host, "free") == 0;
        const bool drains = object_flag(host, "draining");
        table_add(&table, "%s", object_text(host, "name"));
        table_add(&table, "%s", object_text(host, "zone"));
        table_add(&table, "%s", object_text(host, "region"));
        table_add(&table, "%s", drains ? (members > 0 ? "draining" : "drained") : is_down ? "down" : "up");
        for (unsigned column = table.n_left; column < table.n_columns; column++) {
            table_add(&table, "%" PRIu64, object_number(host, headings[column]));
        }
    }
    table_print(&table);
    for (size_t i = 0; i < json_array_size(hosts); i++) {
        const json_t *host = json_array_get(hosts, i);
        if (!object_is(host, "problem", "")) {
            printf("%s: %s\n", object_text(host, "name"), object_text(host, "problem"));
        }
    }
}

/* Prints the hosts that are in the operator's directory, but unknown to the cluster, which forgets a dead host once it
 * has replaced its members. */
static void print_absent(const json_t *reply)
{
    json_t *cluster = directory_load();
    const json_t *hosts = json_object_get(cluster, "hosts");
    bool is_its_cluster = false;

    for (size_t i = 0; i < json_array_size(hosts); i++) {
        is_its_cluster = is_its_cluster || row_of(reply, object_text(json_array_get(hosts, i), "host")) != NULL;
    }
    for (size_t i = 0; is_its_cluster && unknown_shard(reply) == NULL && i < json_array_size(hosts); i++) {
        const char *name = object_text(json_array_get(hosts, i), "host");
        if (row_of(reply, name) == NULL) {
            printf("No node of %s has reported. A new host takes some seconds. If it is gone for good: lockstep host "
                   "remove %s\n",
                   name, name);
        }
    }
    json_decref(cluster);
}

int host_list(const struct host_options *options)
{
    struct shard_asker asker = asker_of(options);
    json_t *reply = ask_hosts(&asker);
    const json_t *moves = json_object_get(reply, "moves"), *forming = json_object_get(reply, "forming");
    const json_t *silent = json_object_get(reply, "silent");

    if (reply == NULL) {
        return report_failure(&asker);
    }
    if (options->json) {
        json_print(reply);
        return EXIT_OK;
    }
    print_hosts(json_object_get(reply, "hosts"));
    print_absent(reply);
    for (size_t i = 0; i < json_array_size(moves); i++) {
        const json_t *move = json_array_get(moves, i);
        printf("A member of the shard %s moves from %s to %s.\n", object_text(move, "shard"), object_text(move, "from"),
               object_text(move, "to"));
    }
    for (size_t i = 0; i < json_array_size(forming); i++) {
        printf("The shard %s is being formed.\n", json_string_value(json_array_get(forming, i)));
    }
    for (size_t i = 0; i < json_array_size(silent); i++) {
        printf("The shard %s has no leader that answers, so its members may be missing above, or down.\n",
               json_string_value(json_array_get(silent, i)));
    }
    if (!object_is(reply, "waits", "")) {
        printf("Waiting: %s\n", object_text(reply, "waits"));
    }
    json_decref(reply);
    return EXIT_OK;
}

/* A transfer may take hours, so one that is under way counts as progress. */
static int await_empty(struct shard_asker *asker, const char *name, uint32_t wait_s)
{
    uint64_t shown = UINT64_MAX, progress_ms = now_ms();

    for (;; pause_ms(POLL_MS)) {
        char why[sizeof asker->error];
        json_t *reply = ask_hosts(asker);
        const uint64_t left = reply != NULL ? object_number(row_of(reply, name), "members") : shown;
        if (left != shown || json_array_size(json_object_get(reply, "moves")) > 0) {
            progress_ms = now_ms();
        }
        (void)snprintf(why, sizeof why, "%s",
                       reply != NULL ? object_text(reply, "waits") : leader_reason(asker->error));
        const bool is_sure = reply != NULL && unknown_shard(reply) == NULL;
        if (unknown_shard(reply) != NULL) {
            (void)snprintf(why, sizeof why, "the members of the shard %s are not known", unknown_shard(reply));
        }
        json_decref(reply);
        if (left == 0 && is_sure) {
            printf("%s is empty.\n", name);
            return EXIT_OK;
        }
        if (left != shown) {
            printf("%s: %" PRIu64 " member%s left\n", name, left, left == 1 ? "" : "s");
            (void)fflush(stdout);
            shown = left;
        }
        if (now_ms() > progress_ms + (uint64_t)wait_s * 1000) {
            fprintf(stderr, "lockstep host: %s is not empty yet%s%s\nIt stays marked, and the cluster keeps trying.\n",
                    name, why[0] != '\0' ? ": " : "", why);
            return EXIT_FAILED;
        }
        if (why[0] != '\0') {
            progress_wait("host", why);
        }
    }
}

static int report_unknown(const char *name)
{
    fprintf(stderr, "lockstep host: the cluster has no host %s: see `lockstep host list`\n", name);
    return EXIT_FAILED;
}

int host_drain(const struct host_options *options, const char *name)
{
    struct shard_asker asker = asker_of(options);
    json_t *reply = ask_hosts(&asker);
    const bool has_answered = reply != NULL, is_known = row_of(reply, name) != NULL;

    json_decref(reply);
    if (has_answered && !is_known && !options->cancel) {
        return report_unknown(name);
    }
    if (!has_answered || !mark(&asker, name, !options->cancel)) {
        return report_failure(&asker);
    }
    if (options->cancel || options->detach) {
        printf(options->cancel ? "%s may take members again.\n" : "%s is being drained.\n", name);
        return EXIT_OK;
    }
    return await_empty(&asker, name, options->wait_s);
}

enum stop { STOP_DONE, STOP_UNREACHED, STOP_REFUSED };

/* Stops the host's nodes, unless the host itself reports that some are members. The cluster that was asked may be
 * another one, or know the host by another name. */
static enum stop stop_nodes(const json_t *host, unsigned wait_ms)
{
    for (const uint64_t until_ms = now_ms() + wait_ms;; pause_ms(STOP_POLL_MS)) {
        json_t *facts = host != NULL ? bundle_run(&(struct bundle){0}, host, "stop", "") : NULL;
        const enum stop result = facts == NULL                     ? STOP_UNREACHED
                                 : object_is(facts, "serving", "") ? STOP_DONE
                                                                   : STOP_REFUSED;
        const bool gives_up = result == STOP_REFUSED && now_ms() >= until_ms;
        if (gives_up) {
            fprintf(stderr,
                    "lockstep host: %s: the nodes %sstill run as members, so none was stopped. See their logs, and "
                    "`lockstep host list`\n",
                    object_text(host, "host"), object_text(facts, "serving"));
        }
        json_decref(facts);
        if (result != STOP_REFUSED || gives_up) {
            return result;
        }
        progress_wait("host", "its nodes are returning to the pool");
    }
}

/* Waits until the cluster lists no free node of the host. Without the drain mark, the cluster would assign members to
 * nodes that it still believes to be in the pool. */
static bool has_left_pool(struct shard_asker *asker, const char *name, unsigned wait_ms)
{
    for (const uint64_t until_ms = now_ms() + wait_ms;; pause_ms(POLL_MS)) {
        json_t *reply = ask_hosts(asker);
        const bool has_left = reply != NULL && object_number(row_of(reply, name), "free") == 0;
        json_decref(reply);
        if (has_left || now_ms() >= until_ms) {
            return has_left;
        }
    }
}

/* `host` is the host's entry in the operator's directory, or NULL. */
static int take_out(const struct host_options *options, const char *name, const json_t *host)
{
    struct shard_asker asker = asker_of(options);
    json_t *reply = ask_hosts(&asker);
    const bool has_answered = reply != NULL, is_known = row_of(reply, name) != NULL;

    json_decref(reply);
    if (!has_answered) { /* before `init`, there is nothing to drain */
        return asker.error[0] == '!' && stop_nodes(host, 0) == STOP_DONE ? EXIT_OK : report_failure(&asker);
    }
    if (!is_known && host == NULL) {
        return report_unknown(name);
    }
    /* The cluster forgets a dead host when it has replaced its members. */
    if (is_known && !mark(&asker, name, true)) {
        return report_failure(&asker);
    }
    if (await_empty(&asker, name, options->wait_s) != EXIT_OK) {
        return EXIT_FAILED;
    }
    const enum stop stop = stop_nodes(host, is_known ? RELEASE_MS : 0);
    const bool has_stopped = stop == STOP_DONE;
    if (stop == STOP_REFUSED) {
        return EXIT_FAILED;
    }
    if (!has_left_pool(&asker, name, has_stopped ? LEAVE_MS : 0)) {
        fprintf(stderr, "lockstep host: %s still has nodes in the pool: stop them, and run the command again\n", name);
        return EXIT_FAILED;
    }
    if (!has_stopped && host != NULL) {
        fprintf(stderr, "lockstep host: if %s comes back, its nodes return to the pool unless you disable them\n",
                name);
    }
    return !is_known || mark(&asker, name, false) ? EXIT_OK : report_failure(&asker);
}

int host_remove(const struct host_options *options, const char *name)
{
    json_t *cluster = directory_load();

    if (directory_find(cluster, name) >= 0) { /* a machine without a directory gets none */
        json_decref(cluster);
        cluster = directory_lock() ? directory_load() : NULL;
    }
    if (cluster == NULL) {
        return EXIT_FAILED;
    }
    json_t *hosts = json_object_get(cluster, "hosts");
    const int at = directory_find(cluster, name);
    int code = take_out(options, name, at >= 0 ? json_array_get(hosts, (size_t)at) : NULL);
    if (code == EXIT_OK && at >= 0) {
        (void)json_array_remove(hosts, (size_t)at);
        code = directory_save(cluster) ? EXIT_OK : EXIT_FAILED;
    }
    if (code == EXIT_OK) {
        printf("%s is removed. Its data is still there.\n", name);
    }
    json_decref(cluster);
    return code;
}
