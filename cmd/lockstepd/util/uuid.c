#include "cmd/lockstepd/util/uuid.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "cmd/lockstepd/util/small_file.h"

static const char file_name[] = "uuid";

void uuid_format(const uint8_t uuid[16], char text[UUID_TEXT_BYTES])
{
    hex_format(text, uuid, 16);
}

bool uuid_parse(const char *text, uint8_t uuid[16])
{
    if (strlen(text) != 32 || strspn(text, "0123456789abcdef") != 32) {
        return false;
    }
    for (unsigned i = 0; i < 16; i++) {
        uuid[i] = (uint8_t)(hex_digit(text[2 * i]) * 16 + hex_digit(text[2 * i + 1]));
    }
    return true;
}

bool uuid_file_read(const char *folder, uint8_t uuid[16], unsigned *copy)
{
    char text[UUID_TEXT_BYTES + 16], hex[UUID_TEXT_BYTES];

    return small_file_read(folder, file_name, text, sizeof text) && sscanf(text, "%32s %u", hex, copy) == 2 &&
           uuid_parse(hex, uuid);
}

bool uuid_file_write(const char *folder, const uint8_t uuid[16], unsigned copy)
{
    char text[UUID_TEXT_BYTES + 16], hex[UUID_TEXT_BYTES];

    uuid_format(uuid, hex);
    (void)snprintf(text, sizeof text, "%s %u\n", hex, copy);
    return small_file_write(folder, file_name, text);
}
