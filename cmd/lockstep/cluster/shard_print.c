#include "cmd/lockstep/cluster/shard_print.h"

#include <inttypes.h>
#include <stdio.h>

#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/format.h"
#include "cmd/topology/report/object.h"

#define CELL_MAX 40u

struct cell {
    char text[CELL_MAX];
};

static struct cell number_cell(const json_t *object, const char *name)
{
    struct cell cell = {"-"};

    if (json_is_integer(json_object_get(object, name))) {
        (void)snprintf(cell.text, CELL_MAX, "%" PRIu64, object_number(object, name));
    }
    return cell;
}

static struct cell bytes_cell(const json_t *object, const char *name)
{
    struct cell cell = {"-"};

    if (json_is_integer(json_object_get(object, name))) {
        bytes_format(cell.text, CELL_MAX, object_number(object, name));
    }
    return cell;
}

static struct cell full_cell(const json_t *shard)
{
    const uint64_t max = object_number(shard, "maxmemory");
    struct cell cell = {"-"};

    if (max > 0) {
        (void)snprintf(cell.text, CELL_MAX, "%.0f %%", 100 * (double)object_number(shard, "memory") / (double)max);
    }
    return cell;
}

/* Returns the address of the node `leader`, or else of one that is linked, or else of any. */
static const char *address_of(const json_t *nodes, uint64_t leader, unsigned *n_linked)
{
    const json_t *chosen = json_array_get(nodes, 0);

    *n_linked = 0;
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        const bool is_linked = object_flag(node, "linked");
        const bool is_better = is_linked && *n_linked == 0 && object_number(chosen, "id") != leader;
        chosen = is_better || object_number(node, "id") == leader ? node : chosen;
        *n_linked += is_linked;
    }
    return object_text(chosen, "address");
}

/* Prints the row of a shard, or of one of its groups. */
static void print_row(const json_t *row, const json_t *shard, int width)
{
    const bool is_group = row != shard, has_groups = json_object_get(row, "groups") != NULL;
    const bool is_draining = object_is(row, "state", "up") && object_flag(row, "draining");
    const json_t *nodes = json_object_get(shard, "nodes");
    struct cell count = {""};
    unsigned n_linked;
    const char *address = address_of(nodes, object_number(row, "leader"), &n_linked);

    if (!is_group) {
        (void)snprintf(count.text, CELL_MAX, "%u/%zu", n_linked, json_array_size(nodes));
    }
    printf("%s%-*s  %-8s %5s %5s %10s %9s %5s %7s  %s\n", is_group ? "  " : "", width - 2 * is_group,
           object_text(row, "name"), is_draining ? "draining" : object_text(row, "state"), count.text,
           has_groups ? "-" : number_cell(row, "slots").text, number_cell(row, "keys").text,
           bytes_cell(row, "bytes").text, full_cell(row).text, number_cell(row, "load").text,
           has_groups || object_is(row, "state", "down") ? "-" : address);
}

static int widen(int width, const json_t *rows, int indent)
{
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const int len = indent + (int)strlen(object_text(json_array_get(rows, i), "name"));
        width = len > width ? len : width;
    }
    return width;
}

static void print_table(const json_t *shards)
{
    const int width =
        widen(widen((int)strlen("shard"), shards, 0), json_object_get(json_array_get(shards, 0), "groups"), 2);

    printf("%-*s  %-8s %5s %5s %10s %9s %5s %7s  %s\n", width, "shard", "state", "nodes", "slots", "keys", "data",
           "full", "load", "leader");
    for (size_t i = 0; i < json_array_size(shards); i++) {
        const json_t *shard = json_array_get(shards, i), *groups = json_object_get(shard, "groups");
        print_row(shard, shard, width);
        for (size_t g = 0; g < json_array_size(groups); g++) {
            print_row(json_array_get(groups, g), shard, width);
        }
    }
}

static void print_together(const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *row = json_array_get(list, i);
        printf("Keys that begin with %s stay together in slot %s, at shard %s.\n", object_text(row, "prefix"),
               number_cell(row, "slot").text, object_text(row, "shard"));
    }
}

static void print_troubles(const json_t *shards)
{
    const uint64_t version = object_number(json_array_get(shards, 0), "shared_version");
    unsigned n_linked;

    for (size_t i = 0; i < json_array_size(shards); i++) {
        const json_t *shard = json_array_get(shards, i);
        if (object_is(shard, "state", "down")) {
            printf("Shard %s has no leader that answers. Check its nodes:\n    lockstep status %s--addr %s\n",
                   object_text(shard, "name"), options_tls_given(),
                   address_of(json_object_get(shard, "nodes"), 0, &n_linked));
            if (i > 0 && object_number(shard, "slots") == 0) {
                printf(
                    "It has no slots. If it is lost for good:\n    lockstep shard stop\n    lockstep shard remove %s\n",
                    object_text(shard, "name"));
            }
        } else if (object_is(shard, "state", "up") && object_number(shard, "shared_version") < version) {
            printf("Shard %s lacks the latest change of users, options or functions.\n", object_text(shard, "name"));
        }
    }
}

void shard_format_progress(const json_t *status, char text[SHARD_PROGRESS_MAX])
{
    const uint64_t planned = object_number(status, "slots_planned"), left = object_number(status, "slots_left");
    const uint64_t s = object_number(status, "seconds_left");
    char time[CELL_MAX + 16] = "";

    if (s >= 3600) {
        (void)snprintf(time, sizeof time, ", about %" PRIu64 "h%02" PRIu64 "m left", s / 3600, s / 60 % 60);
    } else if (s >= 60) {
        (void)snprintf(time, sizeof time, ", about %" PRIu64 "m%02" PRIu64 "s left", s / 60, s % 60);
    } else if (s > 0) {
        (void)snprintf(time, sizeof time, ", about %" PRIu64 "s left", s);
    }
    text[0] = '\0';
    if (planned > 0) {
        (void)snprintf(text, SHARD_PROGRESS_MAX, "%" PRIu64 " of %" PRIu64 " slots moved, %s to go%s",
                       planned > left ? planned - left : 0, planned, bytes_cell(status, "bytes_left").text, time);
    }
}

static const char *goal_text(const json_t *status)
{
    return object_is(status, "goal", "move")     ? "Moving slots"
           : object_is(status, "goal", "remove") ? "Removing shards"
           : object_is(status, "goal", "auto")   ? "Rebalancing automatically"
           : object_is(status, "goal", "load")   ? "Rebalancing by load"
                                                 : "Rebalancing by memory";
}

static void print_route(const json_t *move)
{
    printf("  %s -> %s%s%s: ", object_text(move, "source"), object_text(move, "target"),
           object_is(move, "group", "") ? "" : ", group ", object_text(move, "group"));
}

static void print_work(const json_t *status)
{
    const json_t *moves = json_object_get(status, "moves");
    char progress[SHARD_PROGRESS_MAX], text[600];
    const char *kind = object_is(status, "outcome", "failed") ? "The last plan has failed: "
                       : object_is(status, "state", "paused") ? "Paused: "
                                                              : "";

    shard_format_progress(status, progress);
    if (!object_is(status, "goal", "")) {
        printf("%s%s%s\n", goal_text(status), progress[0] != '\0' ? ": " : "", progress);
    }
    for (size_t i = 0; i < json_array_size(moves); i++) {
        const json_t *move = json_array_get(moves, i);
        print_route(move);
        printf("%s slots, %s, %s of %s\n", number_cell(move, "slots").text, object_text(move, "stage"),
               bytes_cell(move, "bytes_sent").text, bytes_cell(move, "bytes").text);
    }
    if (object_is(status, "state", "unknown")) {
        puts("Without a leader of the first shard no statistics are known, and no move begins.");
    } else if (!object_is(status, "message", "")) {
        (void)snprintf(text, sizeof text, "%s%s", kind, object_text(status, "message"));
        text_print(text);
    }
}

void shard_print_status(const json_t *status)
{
    const json_t *shards = json_object_get(status, "shards");

    if (json_array_size(shards) == 0) {
        puts(object_is(status, "state", "unknown")
                 ? "This node knows of no further shards, but no leader confirms that."
                 : "This cluster has one shard, which holds all keys.");
        return;
    }
    print_table(shards);
    print_together(json_object_get(status, "together"));
    print_troubles(shards);
    if (shard_list_has_wrong_owners(status)) {
        puts("The slots don't add up: a shard has lost data. `lockstep status` says which, and what to do.");
    }
    print_work(status);
}

void shard_print_plan(const json_t *plan)
{
    const json_t *moves = json_object_get(plan, "moves");

    if (json_array_size(moves) == 0) {
        printf("By %s the shards are as even as they can be made: nothing would move.\n", object_text(plan, "by"));
        return;
    }
    printf("To make the shards even by %s, these slots would move:\n", object_text(plan, "by"));
    for (size_t i = 0; i < json_array_size(moves); i++) {
        const json_t *move = json_array_get(moves, i);
        const char *ranges = object_text(move, "ranges");
        print_route(move);
        printf("%s slots, %s, load %s (%.24s%s)\n", number_cell(move, "slots").text, bytes_cell(move, "bytes").text,
               number_cell(move, "load").text, ranges, strlen(ranges) > 24 ? "..." : "");
    }
}
