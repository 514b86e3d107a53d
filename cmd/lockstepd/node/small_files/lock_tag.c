#include "cmd/lockstepd/node/small_files/lock_tag.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/lockstepd/util/small_file.h"

#define TEXT_BYTES 32u

static void format(char text[TEXT_BYTES])
{
    (void)snprintf(text, TEXT_BYTES, "%ld\n\n", (long)getpid());
}

bool lock_tag_is_set(const char *dir)
{
    char text[TEXT_BYTES];

    return small_file_read(dir, LOCK_TAG_FILE, text, sizeof text) &&
           strcmp(text + strspn(text, "0123456789"), "\n\n") == 0;
}

bool lock_tag_is_damaged(const char *dir)
{
    char text[TEXT_BYTES], own[TEXT_BYTES];

    format(own);
    if (!small_file_read(dir, LOCK_TAG_FILE, text, sizeof text)) {
        return errno == ENOENT || errno == EIO;
    }
    return strcmp(text, own) != 0;
}

bool lock_tag_set(const char *dir)
{
    char text[TEXT_BYTES];

    format(text);
    return small_file_overwrite(dir, LOCK_TAG_FILE, text); /* a new file would not be locked */
}
