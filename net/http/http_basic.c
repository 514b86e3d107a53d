#include "net/http/http_basic.h"

#include <string.h>
#include <strings.h>

#include "net/tls/base64.h"

bool http_basic_read(const char *authorization, struct http_basic *basic)
{
    if (strncasecmp(authorization, "Basic ", 6) != 0) {
        return false;
    }
    const char *encoded = authorization + 6 + strspn(authorization + 6, " ");
    const long len = base64_decode(encoded, basic->bytes, sizeof basic->bytes);
    char *colon = len > 0 ? memchr(basic->bytes, ':', (size_t)len) : NULL;
    if (colon == NULL) {
        return false;
    }
    basic->name = (struct iovec){basic->bytes, (size_t)(colon - basic->bytes)};
    basic->password = (struct iovec){colon + 1, (size_t)(basic->bytes + len - colon - 1)};
    return true;
}
