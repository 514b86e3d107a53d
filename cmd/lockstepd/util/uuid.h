/* The uuid of a group as text: 32 hexadecimal digits in lower case. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_UUID_H
#define LOCKSTEP_LOCKSTEPD_UTIL_UUID_H

#include <stdbool.h>
#include <stdint.h>

#define UUID_TEXT_BYTES 33u /* with the NUL */

void uuid_format(const uint8_t uuid[16], char text[UUID_TEXT_BYTES]);
/* Returns false if `text` is not a uuid. */
bool uuid_parse(const char *text, uint8_t uuid[16]);

/* These read and write the file `uuid` in a group's folder: the group's uuid, and the number of this copy. It exists if
 * the copy was made while the cluster ran (control/regions/renewal.h). Both block. They return false after an I/O
 * error, which errno names; the first also if the file is missing or malformed. */
bool uuid_file_read(const char *folder, uint8_t uuid[16], unsigned *copy);
bool uuid_file_write(const char *folder, const uint8_t uuid[16], unsigned copy);

#endif
