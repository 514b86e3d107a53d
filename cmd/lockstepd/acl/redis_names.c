#include "cmd/lockstepd/acl/redis_names.h"

#include <string.h>
#include <strings.h>

static const char *const commands[] = {
#define REDIS_COMMAND(group, name, remark) name,
#include "cmd/lockstepd/calls/redis_commands.def"
#undef REDIS_COMMAND
};

/* The modules that come with Redis 8. */
static const struct {
    const char *category, *prefix;
} modules[] = {{"@json", "json."}, {"@search", "ft."}, {"@timeseries", "ts."}, {"@bloom", "bf."},
               {"@cuckoo", "cf."}, {"@cms", "cms."},   {"@topk", "topk."},     {"@tdigest", "tdigest."}};

/* True if `name` is `prefix` plus letters, `_` or `|`. Blanks and parentheses would break a user's stored text. */
static bool is_command_of(const char *name, const char *prefix)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_|";
    const size_t len = strlen(prefix);

    return strncasecmp(name, prefix, len) == 0 && name[len] != '\0' && name[len + strspn(name + len, letters)] == '\0';
}

bool redis_names_have(const char *name)
{
    const size_t len = strlen(name);
    bool found = false;

    for (size_t i = 0; i < sizeof commands / sizeof commands[0] && !found; i++) {
        found = strncasecmp(commands[i], name, len) == 0 && (commands[i][len] == '\0' || commands[i][len] == '|');
    }
    for (size_t i = 0; i < sizeof modules / sizeof modules[0] && !found; i++) {
        found = strcasecmp(name, modules[i].category) == 0 || is_command_of(name, modules[i].prefix);
    }
    return found;
}
