/* With --shards: admits the further shards and divides the slots, as an operator would. That happens once. The file
 * `shards` in the data directory says that it has, so later starts leave the cluster as its user has made it. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cmd/files/shard_text.h"
#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/dev/internal.h"
#include "cmd/topology/report/object.h"
#include "store/keyslot.h"

#define NAME_BYTES 24u

static void name_of(unsigned shard, char name[NAME_BYTES])
{
    (void)snprintf(name, NAME_BYTES, shard == 0 ? SHARD_FIRST_NAME : "shard-%u", shard + 1);
}

static unsigned first_port(const struct dev *dev, unsigned shard)
{
    return dev->port + shard * dev_shard_nodes(dev);
}

static FILE *open_marker(const struct dev *dev, const char *mode)
{
    char path[DEV_PATH_BYTES_MAX + 8];

    (void)snprintf(path, sizeof path, "%s/shards", dev->dir);
    return fopen(path, mode);
}

bool dev_shards_prepare(struct dev *dev)
{
    FILE *file = open_marker(dev, "re");
    char text[16] = "";

    if (file == NULL) {
        return true;
    }
    const unsigned long n = fgets(text, sizeof text, file) != NULL ? strtoul(text, NULL, 10) : 0;
    (void)fclose(file);
    dev->is_divided = n > 0;
    if (n > 0 && n != dev->n_shards) {
        fprintf(stderr, "lockstep: %s holds a cluster with %lu shards: give --shards %lu, or another --dir\n", dev->dir,
                n, n);
        return false;
    }
    return true;
}

/* Sends LOCKSTEP SHARD `words`. An error is kept in dev->obstacle, and shown only if the start times out. */
static json_t *ask(struct dev *dev, unsigned shard, const char *const *words, unsigned n)
{
    struct shard_asker asker = {.seeds = {.at = {{.host = "127.0.0.1", .port = first_port(dev, shard)}}, .n = 1}};
    json_t *reply = shard_ask(&asker, words, n);

    if (reply == NULL) {
        (void)snprintf(dev->obstacle, sizeof dev->obstacle, "%.200s", asker.error + 1);
    }
    return reply;
}

static void admit(struct dev *dev, unsigned shard, const char *name)
{
    const char *words[SHARD_ARGS_MAX] = {"ADD", name};
    json_t *self = ask(dev, shard, (const char *[]){"SELF"}, 1);
    unsigned n = 2;

    for (size_t i = 0; i < json_array_size(self) && n < SHARD_ARGS_MAX; i++) {
        words[n++] = json_string_value(json_array_get(self, i));
    }
    if (n > 2) {
        json_decref(ask(dev, 0, words, n));
    }
    json_decref(self);
}

/* Takes the next step of dividing the slots. Returns true if no step is left. */
static bool divide(struct dev *dev, const json_t *status)
{
    char name[NAME_BYTES], slots[24];

    for (unsigned shard = 1; shard < dev->n_shards; shard++) {
        name_of(shard, name);
        if (shard_find(status, name) == NULL) {
            admit(dev, shard, name);
            return false;
        }
    }
    for (unsigned shard = 1; shard < dev->n_shards && object_is(status, "state", "idle"); shard++) {
        const unsigned first = KEY_SLOTS * shard / dev->n_shards, end = KEY_SLOTS * (shard + 1) / dev->n_shards;
        name_of(shard, name);
        (void)snprintf(slots, sizeof slots, "%u-%u", first, end - 1);
        if (!object_is(shard_find(status, name), "ranges", slots)) {
            json_decref(ask(dev, 0, (const char *[]){"MOVE", slots, name}, 3));
            return false;
        }
    }
    return object_is(status, "state", "idle");
}

static bool are_all_up(const json_t *status)
{
    const json_t *shards = json_object_get(status, "shards");
    bool are = !object_is(status, "state", "unknown");

    for (size_t i = 0; i < json_array_size(shards); i++) {
        are = are && object_is(json_array_get(shards, i), "state", "up");
    }
    return are;
}

bool dev_shards_step(struct dev *dev)
{
    char name[NAME_BYTES];
    json_t *status = ask(dev, 0, (const char *[]){"STATUS"}, 1);
    const bool is_ready = status != NULL && are_all_up(status) && (dev->is_divided || divide(dev, status));

    for (uint32_t i = 0; is_ready && i < dev->n_nodes; i++) {
        name_of(dev->nodes[i].shard, name);
        dev->nodes[i].is_outside = dev->nodes[i].shard > 0 && shard_find(status, name) == NULL;
    }
    json_decref(status);
    FILE *file = is_ready && !dev->is_divided ? open_marker(dev, "we") : NULL;
    if (file != NULL) { /* without the marker, the next start divides the slots again */
        (void)fprintf(file, "%" PRIu32 "\n", dev->n_shards);
        (void)fclose(file);
    }
    dev->is_divided = dev->is_divided || is_ready;
    return is_ready;
}

void dev_shards_explain(struct dev *dev)
{
    json_t *status = ask(dev, 0, (const char *[]){"STATUS"}, 1);
    char name[NAME_BYTES], ports[32];

    printf("\n%-9s %-15s slots\n", "shard", "ports");
    for (unsigned shard = 0; shard < dev->n_shards; shard++) {
        const unsigned first = first_port(dev, shard), last = first + dev_shard_nodes(dev) - 1;
        name_of(shard, name);
        (void)snprintf(ports, sizeof ports, last > first ? "%u to %u" : "%u", first, last);
        printf("%-9s %-15s %.50s\n", name, ports,
               dev->nodes[first - dev->port].is_outside ? "none: it was removed"
                                                        : object_text(shard_find(status, name), "ranges"));
    }
    json_decref(status);
    if (dev->n_regions > 0) {
        return;
    }
    printf("\nTry this in a second terminal:\n"
           "  redis-cli -p %u SET greeting hello    any node serves any key\n"
           "  redis-cli -c -p %u GET greeting       for clients in cluster mode\n"
           "  lockstep shard status --addr 127.0.0.1:%u\n\n",
           dev->port, dev->port + DEV_REDIRECT_PORT_OFFSET, dev->port);
}
