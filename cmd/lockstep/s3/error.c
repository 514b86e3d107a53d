#include "cmd/lockstep/s3/error.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

bool s3_fail(char error[S3_ERROR_MAX], const char *format, ...)
{
    char text[S3_ERROR_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    memcpy(error, text, strlen(text) + 1);
    return false;
}

void s3_redact(char *message, const char *secret)
{
    const size_t len = strlen(secret);

    for (char *at = message; len > 0 && (at = strstr(at, secret)) != NULL; at += len) {
        memset(at, '*', len);
    }
}
