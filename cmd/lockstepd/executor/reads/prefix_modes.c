#include "cmd/lockstepd/executor/reads/prefix_modes.h"

#include <stddef.h>
#include <string.h>

#include "base/text_list.h"
#include "cmd/lockstepd/calls/command.h"

/* Parse one `PREFIX=MODE` of `len` bytes. */
static bool parse_one(const char *text, size_t len, struct iovec *prefix, struct read_mode *mode)
{
    const char *equals = memchr(text, '=', len);
    char word[64];

    if (equals == NULL || equals == text) {
        return false;
    }
    const size_t mode_len = len - (size_t)(equals + 1 - text);
    *prefix = (struct iovec){(void *)(uintptr_t)text, (size_t)(equals - text)};
    return arg_text((struct iovec){(void *)(uintptr_t)(equals + 1), mode_len}, word, sizeof word) &&
           read_mode_parse_text(word, mode);
}

/* Returns the last item of the entry that begins with `item`. Blanks may stand inside an entry: in its prefix, after
 * the equals sign, and before a number, as in "my key=stale 100". */
static struct text_item last_of_entry(struct text_item item)
{
    const char *equals = item.at + strcspn(item.at, "=");

    while (text_list_continues(item, " ")) {
        const struct text_item next = text_list_next(item);
        if (item.at + item.len > equals + 1 && memchr(next.at, '=', next.len) != NULL) {
            break;
        }
        item = next;
    }
    return item;
}

bool prefix_modes_parse(const char *text, struct prefix_modes *modes)
{
    modes->n = 0;
    for (struct text_item item = text_list_first(text); item.len > 0; item = text_list_next(item)) {
        const char *entry = item.at;
        item = last_of_entry(item);
        if (modes->n == PREFIX_MODES_MAX || !parse_one(entry, (size_t)(item.at + item.len - entry),
                                                       &modes->at[modes->n].prefix, &modes->at[modes->n].mode)) {
            return false;
        }
        modes->n++;
    }
    return !text_list_has_gap(text);
}

static const struct read_mode *find_key(const struct prefix_modes *modes, struct iovec key,
                                        const struct read_mode *otherwise)
{
    const struct read_mode *found = otherwise;
    size_t longest = 0;

    for (unsigned i = 0; i < modes->n; i++) {
        const struct iovec prefix = modes->at[i].prefix;
        if (prefix.iov_len > longest && arg_begins_with(key, prefix)) {
            found = &modes->at[i].mode;
            longest = prefix.iov_len;
        }
    }
    return found;
}

struct search {
    const struct prefix_modes *modes;
    const struct read_mode *otherwise;
    const struct read_mode *found; /* the mode for the keys so far, or NULL before the first key */
    bool differ;
};

static void search_cb(void *ctx, struct iovec key, unsigned use)
{
    struct search *search = ctx;
    const struct read_mode *mode = find_key(search->modes, key, search->otherwise);

    (void)use;
    search->differ = search->differ || (search->found != NULL && search->found != mode);
    search->found = mode;
}

const struct read_mode *prefix_modes_find(const struct prefix_modes *modes, const struct store_command *command,
                                          const struct iovec *argv, unsigned argc, const struct read_mode *otherwise)
{
    static const struct read_mode linearizable = {.mode = EXEC_LINEARIZABLE};
    struct search search = {.modes = modes, .otherwise = otherwise};

    (void)store_command_keys(command, argv, argc, search_cb, &search);
    return search.differ ? &linearizable : search.found != NULL ? search.found : otherwise;
}
