#include "cmd/lockstep/repository/log_name.h"

#include <string.h>

#include "cmd/topology/report/object.h"

#define UUID_DIGITS (NODE_GROUP_UUID_BYTES - 1)

bool log_folder_is_valid(const char *folder)
{
    return strspn(folder, "0123456789abcdef") == UUID_DIGITS &&
           (folder[UUID_DIGITS] == '\0' ||
            (folder[UUID_DIGITS] == '-' && history_id_parse(folder + UUID_DIGITS + 1) != 0));
}

json_t *log_name_pack(const struct log_name *name)
{
    char history[HISTORY_TEXT_BYTES];

    history_id_format(name->history, history);
    return json_pack("{s:s, s:s, s:i, s:s, s:s*, s:s*}", "uuid", name->uuid, "shard", name->shard, "number",
                     (int)name->number, "group", name->group, "history", name->history != 0 ? history : NULL, "folder",
                     strlen(name->folder) > UUID_DIGITS ? name->folder : NULL);
}

bool log_name_unpack(const json_t *object, struct log_name *name)
{
    (void)snprintf(name->uuid, sizeof name->uuid, "%s", object_text(object, "uuid"));
    (void)snprintf(name->shard, sizeof name->shard, "%s", object_text(object, "shard"));
    (void)snprintf(name->group, sizeof name->group, "%s", object_text(object, "group"));
    (void)snprintf(name->folder, sizeof name->folder, "%s",
                   object_text(object, json_object_get(object, "folder") != NULL ? "folder" : "uuid"));
    name->number = (unsigned)object_number(object, "number");
    name->history = history_id_parse(object_text(object, "history"));
    return log_folder_is_valid(name->folder) && strncmp(name->folder, name->uuid, UUID_DIGITS) == 0 &&
           shard_name_is_valid(name->shard);
}

bool log_name_is_of(const struct log_name *name, const char *group, bool is_first)
{
    return strcmp(name->group, group) == 0 || (is_first && name->group[0] == '\0');
}

void log_name_uuid(const struct log_name *name, uint8_t uuid[16])
{
    for (size_t i = 0; i < 16; i++) {
        uuid[i] = (uint8_t)strtoul((char[]){name->uuid[2 * i], name->uuid[2 * i + 1], '\0'}, NULL, 16);
    }
}

const char *log_name_title(const struct log_name *name, char title[LOG_TITLE_MAX])
{
    (void)snprintf(title, LOG_TITLE_MAX, "shard %s%s%s", name->shard, name->group[0] != '\0' ? ", group " : "",
                   name->group);
    return title;
}

static const char *file_of(const char *folder, char file[STORAGE_FILE_MAX])
{
    (void)snprintf(file, STORAGE_FILE_MAX, REPOSITORY_LOGS "/%s/" LOG_NAME_FILE, folder);
    return file;
}

/* Reads a log's name file. Its checksum is optional, since release 0.4.0 wrote none. */
bool log_name_read(struct storage *r, const char *folder, struct log_name *name, uint64_t *since_ms)
{
    char file[STORAGE_FILE_MAX];
    json_t *object = storage_read_json(r, file_of(folder, file));

    *since_ms = object_number(object, "since_ms");
    const bool is_good = log_name_unpack(object, name) && *since_ms != 0 && strcmp(name->folder, folder) == 0 &&
                         (json_object_get(object, "checksum") == NULL || repository_unseal(object));
    if (object != NULL && !is_good) {
        (void)storage_fail_file(r, STORAGE_DAMAGED, file, "it is damaged");
    }
    json_decref(object);
    return is_good;
}

bool log_name_write(struct storage *r, const struct log_name *name, uint64_t since_ms)
{
    char file[STORAGE_FILE_MAX];
    json_t *object = log_name_pack(name);

    (void)json_object_set_new(object, "since_ms", json_integer((json_int_t)since_ms));
    return storage_write_json(r, file_of(name->folder, file), repository_seal(object));
}
