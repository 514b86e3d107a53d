/* The names of shards, and the settings that hold the list of shards (docs/internals/FORMATS.md, section Shards). The
 * server writes that list, and so does a restore. Pure. */
#ifndef LOCKSTEP_FILES_SHARD_TEXT_H
#define LOCKSTEP_FILES_SHARD_TEXT_H

#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "store/together.h"

#define SHARD_NAME_MAX 32u
#define SHARD_NAME_RULE "the name of a shard has 1 to 32 lower-case letters, digits or hyphens"
#define SHARD_FIRST_NAME "first"
#define SHARD_HOST_MAX 127u

#define SHARD_LIST_SETTING "shard-list"
#define SHARD_HEAD_BYTES (64u + TOGETHER_TEXT_BYTES)
/* The name of the setting that holds a shard's row, by shard number. */
#define SHARD_ROW_SETTING_PREFIX "shard-"
#define SHARD_ROW_SETTING_FORMAT SHARD_ROW_SETTING_PREFIX "%u"
/* A shard's row begins with its uuid, its name, the version that admitted it, and whether it is draining. */
#define SHARD_ROW_FORMAT "%s %s %" PRIu64 " %d"
/* Each member follows in the row: id, host, port, peer port and redirect port, optionally a comma and its region. */
#define SHARD_MEMBER_FORMAT " %" PRIu64 ",%.127s,%u,%u,%u"

static inline bool shard_name_is_valid(const char *name)
{
    const size_t len = strnlen(name, SHARD_NAME_MAX + 1);

    return len > 0 && len <= SHARD_NAME_MAX && strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-") == len;
}

/* Formats the value of SHARD_LIST_SETTING: the version of the list, the first shard's uuid, and the prefixes that stay
 * together, if any. Returns the length. */
static inline size_t shard_head_format(char text[SHARD_HEAD_BYTES], uint64_t version, const char *uuid,
                                       const struct together *together)
{
    const size_t len =
        (size_t)snprintf(text, SHARD_HEAD_BYTES, "%" PRIu64 " %.32s%s", version, uuid, together->n > 0 ? " " : "");

    return len + together_format(together, text + len);
}

/* Parses the prefixes from a value of SHARD_LIST_SETTING. Returns false if they are malformed. */
static inline bool shard_head_together(struct iovec head, struct together *together)
{
    char *text = head.iov_base;
    size_t at = 0;

    for (unsigned blanks = 0; blanks < 2 && at < head.iov_len; at++) {
        blanks += text[at] == ' ';
    }
    together->n = 0;
    return together_parse(together, (struct iovec){text + at, head.iov_len - at}) == NULL;
}

#endif
