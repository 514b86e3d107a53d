#include "store/libraries.h"

#include <string.h>

#include "store/keyspace/state.h"
#include "store/script/texts.h"

/* Strips the colon that precedes a library's name in the table of script texts. */
static struct store_library library_of(const struct script_text *text)
{
    return (struct store_library){.name = {(char *)text->name.iov_base + 1, text->name.iov_len - 1},
                                  .text = text->text,
                                  .revision = text->revision};
}

bool store_library_next(const struct store *store, unsigned *cursor, struct store_library *library)
{
    struct script_text text;

    while (script_texts_at(&store->scripts, *cursor, &text)) {
        ++*cursor;
        if (text.origin == SCRIPT_LIBRARY) {
            *library = library_of(&text);
            return true;
        }
    }
    return false;
}

bool store_library_find(const struct store *store, struct iovec name, struct store_library *library)
{
    char key[SCRIPT_LIBRARY_NAME_MAX + 1] = ":";
    struct script_text text;

    if (name.iov_len == 0 || name.iov_len > SCRIPT_LIBRARY_NAME_MAX) {
        return false;
    }
    memcpy(key + 1, name.iov_base, name.iov_len);
    if (!script_texts_find(&store->scripts, (struct iovec){key, name.iov_len + 1}, &text)) {
        return false;
    }
    *library = library_of(&text);
    return true;
}
