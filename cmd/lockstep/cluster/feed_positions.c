#include "cmd/lockstep/cluster/feed_positions.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/files/staged_file.h"
#include "consensus/members/history_id.h"

#define HEAD_OF_SHARDS "shards"
#define HISTORY_ID_LABEL "history"

bool feed_is_position(const char *text)
{
    const size_t digits = strspn(text, "0123456789");
    const char *rest = text + digits;
    return digits > 0 && strlen(text) < FEED_POSITION_BYTES &&
           (*rest == '\0' || (*rest == '-' && rest[1] != '\0' && rest[1 + strspn(rest + 1, "0123456789")] == '\0'));
}

void feed_positions_init(struct feed_positions *positions, const char *position)
{
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        positions->at[i] = (struct feed_shard_position){.position = FEED_SHARD_BEGIN};
    }
    (void)snprintf(positions->at[0].position, FEED_POSITION_BYTES, "%s", position);
    positions->at[0].slots = KEY_SLOTS;
}

bool feed_positions_need(const struct feed_positions *positions, unsigned shard)
{
    bool need = positions->at[shard].slots > 0;
    for (unsigned i = 0; i < STORE_SHARDS_MAX && !need; i++) {
        need = positions->at[i].epoch != 0 && positions->at[i].target == shard;
    }
    return need;
}

/* A source begins its next move only after the target has opened the last. So a `give` that waits for that `open` waits
 * for an earlier event, as an `open` does, and no cycle can form. */
bool feed_positions_pass(struct feed_positions *positions, const struct feed_move *move)
{
    struct feed_shard_position *source = &positions->at[move->source];

    if (move->is_open && source->epoch == move->epoch && source->target == move->target) {
        source->epoch = 0;
        source->target = 0;
        positions->at[move->target].slots += move->slots;
        return true;
    }
    if (!move->is_open && source->epoch == 0 && source->slots >= move->slots) {
        source->epoch = move->epoch;
        source->target = move->target;
        source->slots -= move->slots;
        return true;
    }
    return false;
}

/* --- The file ----------------------------------------------------------------------------------------------------- */

static bool shards_read(struct feed_positions *positions, FILE *file)
{
    struct feed_shard_position place = {0};
    unsigned shard, n = 0;

    feed_positions_init(positions, FEED_SHARD_BEGIN);
    while (fscanf(file, "%9u %47s %9u %20" SCNu64 " %9u %20" SCNu64, &shard, place.position, &place.slots,
                  &place.since_ms, &place.target, &place.epoch) == 6) {
        if (shard >= STORE_SHARDS_MAX || (n++ == 0 && shard != 0) || !feed_is_position(place.position) ||
            place.slots > KEY_SLOTS || place.target >= STORE_SHARDS_MAX) {
            return false;
        }
        positions->at[shard] = place;
    }
    unsigned slots = 0;
    bool is_moving = false;
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        slots += positions->at[i].slots;
        is_moving = is_moving || positions->at[i].epoch != 0;
    }
    return n > 0 && (is_moving ? slots < KEY_SLOTS : slots == KEY_SLOTS);
}

/* Reads the history ids of the shards, which fill the rest of the file. */
static bool histories_read(struct feed_positions *positions, FILE *file)
{
    char word[sizeof HISTORY_ID_LABEL + 1], id[HISTORY_TEXT_BYTES + 1];
    unsigned shard;
    int n;

    while ((n = fscanf(file, "%8s %9u %17s", word, &shard, id)) == 3) {
        if (strcmp(word, HISTORY_ID_LABEL) != 0 || shard >= STORE_SHARDS_MAX || history_id_parse(id) == 0) {
            return false;
        }
        positions->at[shard].history = history_id_parse(id);
    }
    return n == EOF;
}

bool feed_positions_read(struct feed_positions *positions, FILE *file)
{
    char text[FEED_POSITION_BYTES] = "";
    const bool ok = fgets(text, sizeof text, file) != NULL;
    text[strcspn(text, "\r\n")] = '\0';
    feed_positions_init(positions, text);
    return ok && (strcmp(text, HEAD_OF_SHARDS) == 0 ? shards_read(positions, file) : feed_is_position(text)) &&
           histories_read(positions, file);
}

enum feed_load feed_positions_load(struct feed_positions *positions, const char *path)
{
    FILE *file = fopen(path, "re");

    if (file == NULL) {
        return errno == ENOENT ? FEED_NO_FILE : FEED_UNREADABLE;
    }
    const bool ok = feed_positions_read(positions, file);
    (void)fclose(file);
    return ok ? FEED_LOADED : FEED_MALFORMED;
}

static bool is_known(const struct feed_shard_position *place)
{
    return strcmp(place->position, FEED_SHARD_BEGIN) != 0;
}

bool feed_positions_write(const struct feed_positions *positions, FILE *file)
{
    bool is_sharded = positions->at[0].slots < KEY_SLOTS;

    for (unsigned i = 1; i < STORE_SHARDS_MAX; i++) {
        is_sharded = is_sharded || is_known(&positions->at[i]);
    }
    bool ok = fprintf(file, "%s\n", is_sharded ? HEAD_OF_SHARDS : positions->at[0].position) > 0;
    for (unsigned i = 0; ok && is_sharded && i < STORE_SHARDS_MAX; i++) {
        const struct feed_shard_position *place = &positions->at[i];
        ok = (i > 0 && !is_known(place)) || fprintf(file, "%u %s %u %" PRIu64 " %u %" PRIu64 "\n", i, place->position,
                                                    place->slots, place->since_ms, place->target, place->epoch) > 0;
    }
    for (unsigned i = 0; ok && i < STORE_SHARDS_MAX; i++) {
        ok = positions->at[i].history == 0 ||
             fprintf(file, HISTORY_ID_LABEL " %u %016" PRIx64 "\n", i, positions->at[i].history) > 0;
    }
    return ok;
}

bool feed_positions_save(const struct feed_positions *positions, const char *path)
{
    struct staged_file file;

    return staged_file_open(&file, path, ".new", 0666) &&
           staged_file_finish(&file, feed_positions_write(positions, file.out));
}
