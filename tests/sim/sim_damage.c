#include "tests/sim/sim_damage.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/little_endian.h"
#include "consensus/snapshot/file/snapshot.h"
#include "consensus/wal/damage/checkpoint.h"
#include "consensus/wal/damage/files.h"
#include "consensus/wal/slots.h"
#include "tests/sim/sim_file.h"

#define ATTEMPTS 32u
/* Of the file `state`, and of a segment's header. */
#define INCARNATION_AT 48u
#define SALT_AT 12u

enum kind { FLIP, ZERO, OLD_BLOCK, MISDIRECTED, CUT, DELETE, KINDS };

struct damage {
    enum kind kind;
    struct sim_file *file;
    uint64_t offset;          /* of the block; with CUT the new size */
    uint8_t block[ENV_BLOCK]; /* what is there afterwards */
};

static bool begins(const struct sim_file *file, const char *prefix)
{
    return strncmp(file->name, prefix, strlen(prefix)) == 0;
}

static void mark(struct sim_node *node, struct sim_file *file)
{
    node->damaged = true;
    if (file->stable != NULL) {
        sim_file_sync(file);
    }
}

/* --- What may be damaged ------------------------------------------------------------------------------------------ */

/* The older of the checkpoints, or nothing unless both are intact. */
static struct wal_end vouched_end(const struct sim_disk *disk)
{
    const struct sim_file *state = sim_file_find(disk, SLOTS_NAME);
    struct wal_end ends[CHECKPOINT_FILES];

    for (unsigned i = 0; i < CHECKPOINT_FILES; i++) {
        const struct sim_file *file = sim_file_find(disk, checkpoint_name(i));
        if (state == NULL || file == NULL || file->size < ENV_BLOCK ||
            !checkpoint_decode(file->data, le_get64(state->data + INCARNATION_AT), &ends[i])) {
            return (struct wal_end){0};
        }
    }
    return ends[0].seq < ends[1].seq ? ends[0] : ends[1];
}

static uint64_t first_change(const struct damage *d)
{
    uint64_t at = d->offset;

    while (d->kind < CUT && at < d->offset + ENV_BLOCK && d->file->data[at] == d->block[at - d->offset]) {
        at++;
    }
    return at;
}

static struct wal_image image_of(const struct sim_file *file, uint32_t generation)
{
    return (struct wal_image){.size = file->size,
                              .generation = generation,
                              .salt = le_get32(file->data + SALT_AT),
                              .window = {.bytes = file->data, .len = file->size}};
}

/* A record that no checkpoint covers yet may only get a flipped bit, and only if none of its sectors looks unwritten.
 */
static bool may_damage_log(const struct sim_node *node, const struct damage *d, uint32_t generation)
{
    const struct wal_end vouched = vouched_end(&node->disk);
    struct wal_image image = image_of(d->file, generation);
    const uint64_t changed = first_change(d);
    struct wal_hit hit;

    if (node->was_stopped) {
        return true;
    }
    for (uint64_t at = 0; wal_image_find(&image, at, &hit); at = wal_hit_next(&hit)) {
        if (hit.end > changed) {
            return (hit.record.seq <= vouched.seq && image.salt == vouched.salt) ||
                   (d->kind == FLIP && !wal_image_is_torn(&image, hit.offset));
        }
    }
    return d->kind < CUT; /* nothing is written there yet */
}

static bool may_damage(const struct sim_node *node, const struct damage *d)
{
    const struct sim_file *file = d->file;
    uint32_t generation;
    uint64_t index, term;

    if (d->kind < CUT && first_change(d) == d->offset + ENV_BLOCK) {
        return false;
    }
    if (wal_name_parse(file->name, &generation)) {
        return may_damage_log(node, d, generation);
    }
    if (strcmp(file->name, SLOTS_NAME) == 0) {
        return d->kind < CUT && !node->has_damaged_slot;
    }
    if (begins(file, "checkpoint-")) { /* an older checkpoint is no evidence, but looks like it */
        const bool looks_good = d->kind == OLD_BLOCK || d->kind == MISDIRECTED;
        return !node->has_old_checkpoint && (!looks_good || vouched_end(&node->disk).seq != 0);
    }
    if (snapshot_name_parse(file->name, &index, &term)) {
        return d->kind != DELETE || node->was_stopped || vouched_end(&node->disk).last.index >= index;
    }
    return begins(file, "damaged-") || (begins(file, "snapshot-") && d->kind < CUT);
}

/* --- Drawing ------------------------------------------------------------------------------------------------------ */

static struct sim_file *draw_file(const struct sim_disk *disk, struct sim_random *random)
{
    struct sim_file *drawn = NULL;
    uint64_t sum = 0;

    for (struct sim_file *file = disk->files; file != NULL; file = file->next) {
        const uint64_t weight = file->size < ENV_BLOCK || file->is_deleted ? 0 : begins(file, "wal-") ? 4 : 2;
        sum += weight;
        drawn = weight > 0 && sim_random_below(random, sum) < weight ? file : drawn;
    }
    return drawn;
}

/* Half of the time one of the last two that are in use. */
static uint64_t draw_block(const struct sim_file *file, struct sim_random *random)
{
    struct wal_image image = image_of(file, 0);
    uint64_t n = file->size / ENV_BLOCK;
    struct wal_hit hit;

    if (wal_name_parse(file->name, &image.generation) && sim_random_chance(random, 900000)) {
        for (uint64_t at = 0; wal_image_find(&image, at, &hit) && hit.end <= file->size / ENV_BLOCK * ENV_BLOCK;
             at = wal_hit_next(&hit)) {
            n = (hit.end - 1) / ENV_BLOCK + 1;
        }
    }
    return (n - 1 - sim_random_below(random, n > 2 && sim_random_chance(random, 500000) ? 2 : n)) * ENV_BLOCK;
}

static bool draw_old_block(const struct sim_disk *disk, struct sim_random *random, struct damage *d)
{
    const struct sim_old_block *old = &disk->old_blocks[sim_random_below(random, SIM_OLD_BLOCKS)];

    d->file = sim_file_find(disk, old->name);
    d->offset = old->offset;
    memcpy(d->block, old->bytes, ENV_BLOCK);
    return d->file != NULL && d->offset + ENV_BLOCK <= d->file->size;
}

static bool draw(const struct sim_disk *disk, struct sim_random *random, struct damage *d)
{
    const struct sim_file *source = draw_file(disk, random);

    d->kind = sim_random_chance(random, 250000) ? FLIP : (enum kind)sim_random_below(random, KINDS);
    d->file = draw_file(disk, random);
    if (d->file == NULL) {
        return false;
    }
    d->offset = d->kind == DELETE ? 0 : draw_block(d->file, random);
    memset(d->block, 0, ENV_BLOCK);
    if (d->kind == FLIP) {
        memcpy(d->block, d->file->data + d->offset, ENV_BLOCK);
        d->block[sim_random_below(random, d->file->size <= SLOTS_BYTES ? 48 : ENV_BLOCK)] ^=
            (uint8_t)(1u << sim_random_below(random, 8));
    } else if (d->kind == MISDIRECTED) {
        memcpy(d->block, source->data + draw_block(source, random), ENV_BLOCK);
    } else if (d->kind == CUT) {
        d->offset += sim_random_chance(random, 500000) ? sim_random_below(random, ENV_BLOCK) : 0;
    }
    return d->kind != OLD_BLOCK || (disk->old_blocks != NULL && draw_old_block(disk, random, d));
}

static void inflict(struct sim_node *node, const struct damage *d)
{
    static const char *const names[KINDS] = {"a bit flips",         "a block is zeroed", "an old block comes back",
                                             "a write goes astray", "the file is cut",   "the file is deleted"};
    struct sim_file *file = d->file;

    sim_world_log(node->world, "node %u: %s in %s at %" PRIu64, node->label, names[d->kind], file->name,
                  first_change(d));
    node->has_damaged_slot = node->has_damaged_slot || strcmp(file->name, SLOTS_NAME) == 0;
    node->has_old_checkpoint =
        node->has_old_checkpoint || (begins(file, "checkpoint-") && (d->kind == OLD_BLOCK || d->kind == MISDIRECTED));
    if (d->kind < CUT) {
        memcpy(file->data + d->offset, d->block, ENV_BLOCK);
    } else if (d->kind == CUT) {
        sim_file_cut(&node->disk, file, d->offset);
    }
    mark(node, file);
    if (d->kind == DELETE) {
        sim_file_delete(&node->disk, file);
    }
}

bool sim_damage_node(struct sim_node *node, struct sim_random *random)
{
    struct damage d;

    for (unsigned i = 0; i < ATTEMPTS; i++) {
        if (draw(&node->disk, random, &d) && may_damage(node, &d)) {
            inflict(node, &d);
            return true;
        }
    }
    return false;
}

/* --- For scenarios ------------------------------------------------------------------------------------------------ */

bool sim_damage_find(struct sim_node *node, uint8_t byte, size_t n, struct sim_place *place)
{
    for (struct sim_file *file = node->disk.files; file != NULL; file = file->next) {
        size_t run = 0;
        for (uint64_t at = 0; at < file->size && begins(file, "wal-"); at++) {
            run = file->data[at] == byte ? run + 1 : 0;
            if (run == n) {
                *place = (struct sim_place){file, at - n / 2};
                return true;
            }
        }
    }
    return false;
}

void sim_damage_zero(struct sim_node *node, struct sim_file *file, uint64_t offset, uint64_t len)
{
    sim_world_log(node->world, "node %u: %s has zeros from %" PRIu64 " on", node->label, file->name, offset);
    memset(file->data + offset, 0, len < file->size - offset ? len : file->size - offset);
    mark(node, file);
}

void sim_damage_flip(struct sim_node *node, const struct sim_place *place)
{
    sim_world_log(node->world, "node %u: a bit flips in %s at %" PRIu64, node->label, place->file->name, place->offset);
    place->file->data[place->offset] ^= 4;
    mark(node, place->file);
}

void sim_damage_delete(struct sim_node *node, const char *prefix)
{
    for (struct sim_file *file = node->disk.files, *next; file != NULL; file = next) {
        next = file->next;
        if (begins(file, prefix)) {
            sim_world_log(node->world, "node %u: %s is deleted", node->label, file->name);
            mark(node, file);
            sim_file_delete(&node->disk, file);
        }
    }
}
