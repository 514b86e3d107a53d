#include "cmd/lockstepd/node/groups/lost/stall_cause.h"

#include <ctype.h>
#include <stdio.h>

#include "store/arg.h"
#include "store/command.h"
#include "store/cut.h"
#include "store/parts.h"

#define KEY_BYTES 64u

/* Copies the beginning of the first key into a zeroed text. */
static void key_cb(void *ctx, struct iovec key, unsigned use)
{
    char *text = ctx;
    const char *bytes = key.iov_base;
    const size_t len = text[0] == '\0' ? key.iov_len : 0;

    (void)use;
    for (size_t i = 0; i < len && i + 1 < KEY_BYTES; i++) {
        text[i] = (char)(isprint((unsigned char)bytes[i]) ? bytes[i] : '?');
    }
}

void stall_cause_find(const void *data, size_t len, uint32_t record, struct stall_cause *cause)
{
    struct store_entry_reader reader;
    char key[KEY_BYTES] = "";

    *cause = (struct stall_cause){"unknown", UINT32_MAX, false};
    if (store_entry_check(data, len) != STORE_OK) {
        return;
    }
    *cause = store_entry_is_part(data) ? (struct stall_cause){.request = "larger than max-entry-size"} : *cause;
    cause->kept_min = store_entry_cut_min(data);
    store_entry_reader_init(&reader, data, len);
    for (uint32_t i = 0; i <= record && store_entry_next(&reader); i++) {
        if (i == record && store_request_count(&reader.request) > 0) {
            const struct store_request first = store_request_at(&reader.request, 0);
            cause->is_repeated = first.command->id == COMMAND_ID_ARRIVE || first.command->id == COMMAND_ID_MERGE ||
                                 (first.command->id == COMMAND_ID_BATCH && arg_is(first.argv[1], "finish"));
            (void)store_command_keys(first.command, first.argv, first.argc, key_cb, key);
            (void)snprintf(cause->request, sizeof cause->request, "%s%s%s%s",
                           reader.request.command == NULL ? "a transaction or script that begins with " : "",
                           first.command->name, key[0] != '\0' ? " " : "", key);
        }
    }
    store_entry_reader_fini(&reader);
}
