#include "cmd/lockstepd/node/inherited/lines.h"

#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/join/records.h"

bool lines_find(struct iovec text, enum lines_mark mark, const char *name, char value[LINES_VALUE_BYTES])
{
    const size_t key_bytes = 1 + strlen(name);
    const char *line = text.iov_base;

    for (size_t left = text.iov_len; left > 0;) {
        const char *end = memchr(line, '\n', left);
        if (end == NULL) {
            return false;
        }
        const size_t len = (size_t)(end - line);
        if (len > key_bytes && line[0] == (char)mark && line[key_bytes] == ' ' &&
            memcmp(line + 1, name, key_bytes - 1) == 0) {
            if (value != NULL) {
                (void)snprintf(value, LINES_VALUE_BYTES, "%.*s", (int)(len - key_bytes - 1), line + key_bytes + 1);
            }
            return true;
        }
        left -= len + 1;
        line = end + 1;
    }
    return false;
}

void lines_add(char text[LINES_BYTES], enum lines_mark mark, const char *name, const char *value)
{
    const size_t len = strlen(text);

    if (snprintf(text + len, LINES_BYTES - len, "%c%s %s\n", (char)mark, name, value) >= (int)(LINES_BYTES - len)) {
        text[len] = '\0';
    }
}

const struct config_option *lines_next_option(const struct config_option *option)
{
    do {
        option = config_option_at(option != NULL ? config_option_number(option) + 1 : 0);
    } while (option != NULL && !config_is_inheritable(option));
    return option;
}

/* Shards often share hosts, so they can't share ports. */
void lines_setting_name(const struct config_option *option, char name[STORE_SETTING_NAME_MAX])
{
    (void)snprintf(name, STORE_SETTING_NAME_MAX, "%soption-%s",
                   option->change == CONFIG_INHERITED_PORT ? "" : RECORD_SHARED, option->name);
}

void lines_stored_value(const struct store *store, const struct config_option *option, char value[LINES_VALUE_BYTES])
{
    char name[STORE_SETTING_NAME_MAX];
    struct store_setting setting;

    value[0] = '\0';
    lines_setting_name(option, name);
    if (store_setting_find(store, name, &setting) && setting.value.iov_len > 0) {
        (void)snprintf(value, LINES_VALUE_BYTES, "%.*s", (int)setting.value.iov_len,
                       (const char *)setting.value.iov_base);
    }
}

void lines_add_members(char text[LINES_BYTES], const struct replica_info *info, uint64_t except)
{
    struct config_member member;
    char value[REPLICA_SERVERS_MAX * (sizeof member.host + 8)] = "";
    size_t len = 0;

    for (unsigned i = 0; i < info->n_servers; i++) {
        if (info->servers[i].id != except && address_parse(info->servers[i].address, &member)) {
            len += (size_t)snprintf(value + len, sizeof value - len, "%s %u ", member.host, member.port);
        }
    }
    lines_add(text, LINES_FLAG, LINES_MEMBERS, value);
}
