/* Collects the problems of a configuration, so that all are reported at once. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/config/internal.h"

void config_errors_add(struct config_errors *errors, const char *format, ...)
{
    char another[CONFIG_ERROR_MAX], *all = NULL, **more = &errors->config->more_errors;
    va_list args;

    va_start(args, format);
    (void)vsnprintf(errors->n == 0 ? errors->first : another, CONFIG_ERROR_MAX, format, args);
    va_end(args);
    /* Without memory this error is left out; the first error has been recorded. */
    if (errors->n++ > 0 && asprintf(&all, "%s%s\n", *more != NULL ? *more : "", another) >= 0) {
        free(*more);
        *more = all;
    }
}
