#include "cmd/lockstepd/node/links/known_nodes.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/text.h"
#include "cmd/lockstepd/util/disk_work.h"
#include "cmd/lockstepd/util/small_file.h"
#include "cmd/lockstepd/util/small_file_save.h"
#include "consensus/plant.h"

static const char file_name[] = "nodes";

/* The file consists of two header lines, "node ID.COPY INCARNATION\n" for each node, and an end line. */
#define LINE_BYTES_MAX 56u
#define LAST_LINE (sizeof "end 0123456789abcdef" - 1 + 1) /* the end line's length, with the newline before it */
#define TEXT_MAX (128u + KNOWN_NODES_MAX * LINE_BYTES_MAX)

struct known_nodes {
    const char *dir;
    char head[64]; /* version and cluster: the file's first two lines */
    unsigned n;
    struct known_node nodes[KNOWN_NODES_MAX]; /* the newest copy of each node */
    bool is_unsaved[KNOWN_NODES_MAX];         /* the node's record is being written in the background */
    uint64_t late_failures;                   /* disk_work_late_failures before the last write */
};

/* Write the table, in which the record at `changed` is new. */
static bool write_file(struct known_nodes *k, unsigned changed)
{
    char text[TEXT_MAX];
    int error;
    size_t len = (size_t)snprintf(text, sizeof text, "%s", k->head);

    for (unsigned i = 0; i < k->n; i++) {
        const struct known_node *node = &k->nodes[i];
        /* The first copy is written without its number, as in versions that had no other copies. */
        char copy[12] = "";
        if (node->copy > 1) {
            (void)snprintf(copy, sizeof copy, ".%" PRIu32, node->copy);
        }
        len += (size_t)snprintf(text + len, sizeof text - len, "node %" PRIu64 "%s %016" PRIx64 "\n", node->id, copy,
                                node->incarnation);
    }
    (void)snprintf(text + len, sizeof text - len, "end %016" PRIx64 "\n", (uint64_t)XXH3_64bits(text, len));
    const uint64_t late_failures = disk_work_late_failures(&error);
    if (!small_file_save(k->dir, file_name, text)) {
        return false;
    }
    k->is_unsaved[changed] = errno == EINPROGRESS;
    k->late_failures = late_failures;
    return true;
}

/* True if the record at `i` is on stable storage. Otherwise errno says why not. */
static bool is_saved(struct known_nodes *k, unsigned i)
{
    int error;

    errno = EINPROGRESS;
    if (!k->is_unsaved[i] || !disk_work_drain(0)) {
        return !k->is_unsaved[i];
    }
    if (disk_work_late_failures(&error) == k->late_failures) {
        k->is_unsaved[i] = false;
        return true;
    }
    return write_file(k, i) && !k->is_unsaved[i];
}

/* Parses "node ID INCARNATION" or "node ID.COPY INCARNATION", and sets `*used` to the length of the line. */
static bool parse_node(const char *line, struct known_node *node, int *used)
{
    node->copy = 1;
    return sscanf(line, "node %" SCNu64 " %16" SCNx64 "\n%n", &node->id, &node->incarnation, used) == 2 ||
           sscanf(line, "node %" SCNu64 ".%" SCNu32 " %16" SCNx64 "\n%n", &node->id, &node->copy, &node->incarnation,
                  used) == 3;
}

/* Parses the lines after the header. Text that the checksum covers is known to come from write_file. */
static bool parse(struct known_nodes *k, const char *text)
{
    const size_t head = strlen(k->head);
    const char *end = strstr(text, "\nend ");
    uint64_t sum;
    int used = 0;

    if (end == NULL || strlen(end) != LAST_LINE + 1 || end[LAST_LINE] != '\n' ||
        sscanf(end, "\nend %16" SCNx64, &sum) != 1) {
        return false;
    }
    end++;
    if (XXH3_64bits(text, (size_t)(end - text)) != sum || strncmp(text, k->head, head) != 0) {
        return false;
    }
    for (const char *line = text + head; line < end; line += used) {
        struct known_node *node = &k->nodes[k->n];
        if (k->n == KNOWN_NODES_MAX || !parse_node(line, node, &used)) {
            return false;
        }
        k->n++;
    }
    return true;
}

static void set_head(struct known_nodes *k, const uint8_t cluster[16])
{
    char uuid[33];

    hex_format(uuid, cluster, 16);
    (void)snprintf(k->head, sizeof k->head, "lockstep-nodes 1\ncluster %s\n", uuid);
}

enum known_nodes_status known_nodes_open(struct known_nodes **known, const char *dir, const uint8_t cluster[16],
                                         char *error)
{
    char text[TEXT_MAX];
    struct known_nodes *k = calloc(1, sizeof *k);

    *known = NULL;
    if (k == NULL) {
        (void)snprintf(error, KNOWN_NODES_ERROR_MAX, "out of memory");
        return KNOWN_NODES_NO_MEMORY;
    }
    k->dir = dir;
    set_head(k, cluster);
    if (!small_file_read(dir, file_name, text, sizeof text)) {
        if (errno != ENOENT) {
            (void)snprintf(error, KNOWN_NODES_ERROR_MAX, "can't read %s/%s: %s", dir, file_name, strerror(errno));
            free(k);
            return KNOWN_NODES_IO;
        }
    } else if (small_file_is_newer(text, "lockstep-nodes ", 1)) {
        (void)snprintf(error, KNOWN_NODES_ERROR_MAX, "a newer version wrote %s/%s: start that version", dir, file_name);
        free(k);
        return KNOWN_NODES_DAMAGED;
    } else if (!parse(k, text)) {
        (void)snprintf(error, KNOWN_NODES_ERROR_MAX,
                       "%s/%s is damaged: it says which disk each other node had. If no other node has lost its data "
                       "since this one last ran, remove the file and start again; otherwise let this node join under a "
                       "fresh id with an empty directory",
                       dir, file_name);
        free(k);
        return KNOWN_NODES_DAMAGED;
    }
    *known = k;
    return KNOWN_NODES_OK;
}

void known_nodes_free(struct known_nodes *known)
{
    free(known);
}

/* Returns the index of node `id`, or known->n if it was not met yet. */
static unsigned find(const struct known_nodes *known, uint64_t id)
{
    unsigned i = 0;

    while (i < known->n && known->nodes[i].id != id) {
        i++;
    }
    return i;
}

uint32_t known_nodes_copy(const struct known_nodes *known, uint64_t id)
{
    const unsigned i = find(known, id);

    return i < known->n ? known->nodes[i].copy : 0;
}

/* Record a node's new copy, which replaces an older one. */
static enum known_nodes_status replace(struct known_nodes *known, struct known_node *old, const struct known_node *node)
{
    const struct known_node kept = *old;

    *old = *node;
    if (!write_file(known, (unsigned)(old - known->nodes))) {
        *old = kept;
        return KNOWN_NODES_IO;
    }
    return KNOWN_NODES_OK;
}

static enum known_nodes_status add(struct known_nodes *known, const struct known_node *node,
                                   bool (*is_needed)(void *ctx, uint64_t id), void *ctx)
{
    for (unsigned i = 0; known->n == KNOWN_NODES_MAX && i < known->n; i++) {
        if (!is_needed(ctx, known->nodes[i].id)) {
            known->nodes[i] = known->nodes[--known->n];
            known->is_unsaved[i] = known->is_unsaved[known->n];
        }
    }
    if (known->n == KNOWN_NODES_MAX) {
        return KNOWN_NODES_NO_MEMORY;
    }
    known->nodes[known->n++] = *node;
    if (!write_file(known, known->n - 1)) {
        known->n--;
        return KNOWN_NODES_IO;
    }
    return KNOWN_NODES_OK;
}

enum known_nodes_status known_nodes_check(const struct known_nodes *known, const struct known_node *node)
{
    const unsigned i = find(known, node->id);

    if (i == known->n || node->copy > known->nodes[i].copy) {
        return KNOWN_NODES_NEW;
    }
    if (node->copy < known->nodes[i].copy) {
        return KNOWN_NODES_REPLACED;
    }
    return node->incarnation == known->nodes[i].incarnation || PLANT(PLANT_LOST_DISK) ? KNOWN_NODES_OK
                                                                                      : KNOWN_NODES_OTHER;
}

enum known_nodes_status known_nodes_meet(struct known_nodes *known, const struct known_node *node,
                                         bool (*is_needed)(void *ctx, uint64_t id), void *ctx)
{
    enum known_nodes_status status = known_nodes_check(known, node);
    const unsigned i = find(known, node->id);

    if (status == KNOWN_NODES_NEW) {
        status = i < known->n ? replace(known, &known->nodes[i], node) : add(known, node, is_needed, ctx);
    }
    return status != KNOWN_NODES_OK || is_saved(known, find(known, node->id)) ? status : KNOWN_NODES_IO;
}

bool known_nodes_is_empty(const struct known_nodes *k)
{
    return k->n == 0;
}
