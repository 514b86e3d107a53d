#include "cmd/lockstepd/errors/errors.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>

static const struct client_error errors[] = {
#define CLIENT_ERROR(name, text, executed, advice) {text, executed, advice, false},
#define ADMIN_ERROR(name, text, advice) {text, EXECUTED_NO, advice, true},
#include "cmd/lockstepd/errors/errors.def"
#undef CLIENT_ERROR
#undef ADMIN_ERROR
};

const struct client_error *client_error_at(unsigned i)
{
    return i < sizeof errors / sizeof errors[0] ? &errors[i] : NULL;
}

const char *error_code_text(enum error_code code)
{
    assert(code != ERROR_NONE);
    return errors[code - 1].text;
}

enum error_code error_code_find(const char *text)
{
    for (unsigned i = 0; i < sizeof errors / sizeof errors[0]; i++) {
        if (strcmp(errors[i].text, text) == 0) {
            return (enum error_code)(i + 1);
        }
    }
    return ERROR_NONE;
}

bool error_is_unknown(const char *text)
{
    return strncmp(text, "UNKNOWN", 7) == 0;
}
