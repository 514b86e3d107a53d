/* The texts of errors with object storage. */
#ifndef LOCKSTEP_LOCKSTEP_S3_ERROR_H
#define LOCKSTEP_LOCKSTEP_S3_ERROR_H

#include <stdbool.h>

#define S3_ERROR_MAX 1000u

/* Formats `error`, and returns false. The arguments may point into `error`. */
bool s3_fail(char error[S3_ERROR_MAX], const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Masks a secret that a server has quoted in its message. */
void s3_redact(char *message, const char *secret);

#endif
