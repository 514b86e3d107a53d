#include "cmd/lockstep/ledger/period.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/timestamp.h"

#define DAY_MS UINT64_C(86400000)

bool period_parse(const char *text, uint64_t now_ms, struct period *period)
{
    const size_t len = strlen(text);
    if (strcmp(text, "today") == 0 || strcmp(text, "yesterday") == 0) {
        period->first_ms = (now_ms / DAY_MS - (text[0] == 'y')) * DAY_MS;
        period->last_ms = period->first_ms + DAY_MS - 1;
        return true;
    }
    /* Other lengths are more likely seconds, or a date without dashes. */
    if (strcmp(text, "0") == 0 || (len == 13 && strspn(text, "0123456789") == len)) {
        period->first_ms = period->last_ms = strtoull(text, NULL, 10);
        return true;
    }
    struct timestamp t;
    if (!timestamp_parse(text, &t)) {
        return false;
    }
    *period = (struct period){t.first_ms, t.last_ms};
    return true;
}

uint64_t period_id_ms(const char *id)
{
    static const char digits[] = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";
    const bool is_uuid = strlen(id) == 36 && id[8] == '-' && id[13] == '-' && id[14] == '7';
    const size_t base = is_uuid ? 16 : 32, len = is_uuid ? 13 : strlen(id) == 26 ? 10 : 0;
    uint64_t ms = 0;
    for (size_t i = 0; i < len; i += is_uuid && i == 7 ? 2 : 1) {
        const char *digit = memchr(digits, toupper((unsigned char)id[i]), base);
        if (digit == NULL) {
            return 0;
        }
        ms = ms * base + (uint64_t)(digit - digits);
    }
    return ms;
}
