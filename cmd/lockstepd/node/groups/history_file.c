#include "cmd/lockstepd/node/groups/history_file.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "cmd/lockstepd/util/small_file.h"
#include "cmd/lockstepd/util/small_file_save.h"

#define TEXT_BYTES 128u

static const char file_name[] = "history";

static void format(const struct history_id *h, char text[TEXT_BYTES])
{
    const size_t len = (size_t)snprintf(text, TEXT_BYTES, "%016" PRIx64 " %016" PRIx64 " %" PRIu64 " %08" PRIx32 " %d",
                                        h->id, h->parent, h->index, h->founders, h->is_implicit);

    (void)snprintf(text + len, TEXT_BYTES - len, " %016" PRIx64 "\n", (uint64_t)XXH3_64bits(text, len));
}

struct history_id history_file_read(const char *dir)
{
    char text[TEXT_BYTES], expected[TEXT_BYTES], *rest = text;
    struct history_id h;

    if (!small_file_read(dir, file_name, text, sizeof text)) {
        return (struct history_id){0};
    }
    h.id = strtoull(rest, &rest, 16);
    h.parent = strtoull(rest, &rest, 16);
    h.index = strtoull(rest, &rest, 10);
    h.founders = (uint32_t)strtoul(rest, &rest, 16);
    h.is_implicit = strtoul(rest, &rest, 10) != 0;
    format(&h, expected);
    return strcmp(text, expected) == 0 ? h : (struct history_id){0};
}

bool history_file_write(const char *dir, const struct history_id *history)
{
    char text[TEXT_BYTES];

    format(history, text);
    return small_file_save(dir, file_name, text);
}
