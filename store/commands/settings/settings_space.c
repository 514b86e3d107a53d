#include "store/commands/settings/settings_space.h"

#include <assert.h>

#include "store/arg.h"

void settings_space_add(struct settings_space *space, const struct store_setting *setting)
{
    space->added += setting_bytes(setting);
}

void settings_space_remove(struct settings_space *space, const struct store_setting *old, const struct iovec *names,
                           unsigned i, unsigned step)
{
    bool repeated = false;
    for (unsigned k = 0; k < i && !repeated; k += step) {
        repeated = arg_equal(names[k], names[i]);
    }
    space->freed += repeated ? 0 : setting_bytes(old);
}

bool settings_space_is_enough(const struct settings_space *space, const struct settings *settings, size_t left)
{
    assert(space->freed <= settings->bytes);
    return space->added <= space->freed ||
           settings->bytes - space->freed + space->added <= STORE_SETTINGS_BYTES_MAX - left;
}
