/* The token that READMODE returns to a session that uses several groups, and that its client presents to another node:
 * the newest revision that it has seen in each group. The text is `UUID:REVISION,UUID:REVISION`, with 32 hexadecimal
 * digits for a group's uuid. Revisions of different groups have nothing to do with each other, and a group that was
 * replaced has another uuid. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_READ_TOKEN_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_READ_TOKEN_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#define READ_TOKEN_GROUPS_MAX 64u
#define READ_TOKEN_PART_BYTES 53u /* maximum length of one group's text, with its comma, without a NUL */

struct read_token_part {
    uint8_t uuid[16];
    uint64_t revision; /* 0 to INT64_MAX */
};

/* True if `text` is a well-formed token of at most READ_TOKEN_GROUPS_MAX groups. */
bool read_token_check(struct iovec text);
/* Takes the first part of a checked token off its text. Returns false if nothing is left. */
bool read_token_next(struct iovec *text, struct read_token_part *part);
/* Write a part to `text`, NUL-terminated, with a comma before it unless it is the first. Returns its length. */
unsigned read_token_write(const struct read_token_part *part, bool first, char text[READ_TOKEN_PART_BYTES + 1]);

#endif
