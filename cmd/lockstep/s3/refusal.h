/* What the status and the error code of a failed request mean. Pure. */
#ifndef LOCKSTEP_LOCKSTEP_S3_REFUSAL_H
#define LOCKSTEP_LOCKSTEP_S3_REFUSAL_H

#include "cmd/lockstep/s3/client.h"
#include "cmd/lockstep/s3/credentials/cache.h"

/* Classifies a failed request. Never returns S3_EXPIRED, which depends on the source of the credentials. */
enum s3_refusal s3_refusal_of(const struct s3_request *request);
enum aws_rejection s3_refusal_rejection(const struct s3_request *request);
/* True if the same request may succeed a moment later. */
bool s3_refusal_is_transient(const struct s3_request *request);
/* True if CompleteMultipartUpload met another write of the object. Amazon's API reference then demands a new upload. */
bool s3_refusal_ends_upload(const struct s3_request *request);

#endif
