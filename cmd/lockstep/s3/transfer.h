/* Copies whole files to and from object storage. Needs little memory, whatever the size of the file is.
 *
 * A large file is uploaded in parts. The object appears when the last step joins them, so there is never half of it. If
 * the upload fails, the parts are deleted. After a conflict with another write, the upload begins again.
 *
 * After each function, s3_last describes the whole transfer. */
#ifndef LOCKSTEP_LOCKSTEP_S3_TRANSFER_H
#define LOCKSTEP_LOCKSTEP_S3_TRANSFER_H

#include "cmd/lockstep/s3/client.h"

#define S3_PART_BYTES (UINT64_C(8) << 20)
#define S3_PARTS_MAX 10000u /* Amazon's limit; larger files have larger parts */

/* Checks that the object does not exist yet, as far as the credentials let this process see that. */
bool s3_can_create(struct s3 *s3, char error[S3_ERROR_MAX]);
/* Uploads a file. Never replaces an object, if the storage knows conditional writes. `quiet` hides the progress. */
bool s3_upload(struct s3 *s3, const char *path, bool quiet, char error[S3_ERROR_MAX]);
/* Like s3_upload, for an object that exists. Does not bring it back if it is deleted meanwhile. */
bool s3_replace(struct s3 *s3, const char *path, bool quiet, char error[S3_ERROR_MAX]);
/* Downloads the object to a new file. After a failure, the file's content is incomplete. */
bool s3_download(struct s3 *s3, const char *path, char error[S3_ERROR_MAX]);

#endif
