/* The table of commands, and its index by name and by number. */
#include "store/commands/table.h"

#include <assert.h>
#include <string.h>

#include "base/levels.h"
#include "store/commands/call.h"
#include "store/commands/collections/sort_options.h"
#include "store/commands/growth.h"

#define COMMAND(name, function, ...) void function(struct store_call *call);
#include "store/commands/commands.def"
#undef COMMAND

static const struct store_command rows[] = {
#define COMMAND(command_name, function, ...)                                                                           \
    {.name = (command_name), .name_len = sizeof(command_name) - 1, .exec = (function), __VA_ARGS__},
#include "store/commands/commands.def"
#undef COMMAND
    {.name = NULL} /* a sentinel, so that every row has a next one */
};
#define ROWS (sizeof rows / sizeof rows[0] - 1)

const struct store_command *store_command_at(unsigned i)
{
    return i < ROWS ? &rows[i] : NULL;
}

/* --- The index: made from the rows once, and constant from then on ------------------------------------------------ */

#define BUCKETS 2048u
static_assert(ROWS < BUCKETS / 4, "a lookup ends at an empty bucket, and finds one soon");

static const struct store_command *buckets[BUCKETS];
const struct store_command *commands_by_number[COMMAND_NUMBERS];

/* Maps letters to lower case. No two different characters of command names map to the same one. */
static unsigned char folded[256];

static uint32_t fold(char c)
{
    return folded[(unsigned char)c];
}

/* Hashes a name by its length and three of its characters. Few command names agree in all of these. */
static unsigned bucket_of(const char *name, size_t len)
{
    const uint32_t word = (uint32_t)len | fold(name[0]) << 8 | fold(name[len / 2]) << 16 | fold(name[len - 1]) << 24;
    return (word * 0x9e3779b1u >> 21) % BUCKETS;
}

__attribute__((constructor)) static void build(void)
{
    for (unsigned c = 0; c < sizeof folded; c++) {
        folded[c] = (unsigned char)(c >= 'A' && c <= 'Z' ? c | 0x20 : c);
    }
    for (size_t i = 0; i < ROWS; i++) {
        const struct store_command *command = &rows[i];
        const size_t len = command->name_len;
        if (memchr(command->name, '|', len) != NULL) {
            continue; /* skip a subcommand, since a log entry has its container's number */
        }
        assert(command->number > 0);
        assert(command->number < COMMAND_NUMBERS);
        assert(commands_by_number[command->number] == NULL);
        commands_by_number[command->number] = command;
        unsigned at = bucket_of(command->name, len);
        while (buckets[at] != NULL) {
            at = (at + 1) % BUCKETS;
        }
        buckets[at] = command;
    }
}

static bool same_name(const char *known, const char *name, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if ((unsigned char)known[i] != fold(name[i])) {
            return false;
        }
    }
    return true;
}

const struct store_command *store_command_find(const char *name, size_t len)
{
    if (len == 0) {
        return NULL;
    }
    for (unsigned at = bucket_of(name, len); buckets[at] != NULL; at = (at + 1) % BUCKETS) {
        if (buckets[at]->name_len == len && same_name(buckets[at]->name, name, len)) {
            return buckets[at];
        }
    }
    return NULL;
}
