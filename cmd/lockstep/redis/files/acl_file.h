/* Reads an ACL file of Redis, as any editor has saved it. Knows nothing of what the rules mean. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_FILES_ACL_FILE_H
#define LOCKSTEP_LOCKSTEP_REDIS_FILES_ACL_FILE_H

#include <stdbool.h>
#include <stddef.h>

struct names;

/* True if these first bytes of a file look like an ACL file. A NUL must follow them. */
bool acl_file_begins(const char *head, size_t len);
/* Adds the line of each user, in database 0. On failure, prints a message. */
bool acl_file_read(const char *path, struct names *users);

#endif
