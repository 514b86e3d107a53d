/* Reads the settings that Amazon's tools share: variables, a profile of ~/.aws/config and ~/.aws/credentials, and the
 * files that these name. Knows nothing of what the settings mean. */
#ifndef LOCKSTEP_LOCKSTEP_S3_CREDENTIALS_PROFILE_H
#define LOCKSTEP_LOCKSTEP_S3_CREDENTIALS_PROFILE_H

#include <jansson.h>

#include "cmd/lockstep/s3/error.h"

/* Returns the first of two variables that is set and not empty, or NULL. `other` may be NULL. */
const char *aws_variable(const char *name, const char *other);
/* Gives the text of a file (free), without a byte order mark. */
char *aws_read_text(const char *path, char error[S3_ERROR_MAX]);

const char *aws_profile_name(void);
/* Adds the profile's settings from both files to an object. A missing file has none. */
bool aws_profile_load(json_t *profile, char error[S3_ERROR_MAX]);
/* Like aws_profile_load, for one file's text, which it overwrites. Returns the profile's bad line number, or 0. */
unsigned aws_profile_parse(json_t *profile, const char *name, char *text, bool is_config);
/* Returns the value of a setting, or NULL if it is missing or empty. */
const char *aws_profile_get(const json_t *profile, const char *setting);

#endif
