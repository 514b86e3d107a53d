/* Gets credentials from the command that a profile names as credential_process. Blocks. */
#ifndef LOCKSTEP_LOCKSTEP_S3_CREDENTIALS_PROCESS_H
#define LOCKSTEP_LOCKSTEP_S3_CREDENTIALS_PROCESS_H

#include "cmd/lockstep/s3/credentials/keys.h"

/* Runs the command with /bin/sh, and kills its process group after the timeout. Neither the command nor anything that
 * it prints is shown: both may hold secrets. */
bool aws_process_run(const char *command, unsigned timeout_ms, struct aws_keys *keys, char error[S3_ERROR_MAX]);

#endif
