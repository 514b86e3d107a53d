/* The elements of another server's reply to FT.INFO: any bytes. The words of the command must be readable. */
#include "cmd/lockstep/redis/servers/index_info.h"
#include "store/search_shared.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct index_command command;
    struct reply_cursor info;
    reply_begin(&info, (const char *)data, size);
    if (index_info_read(&command, info)) {
        store_index_free(store_index_parse(command.argv, command.argc));
    }
    return 0;
}
