#include "cmd/lockstepd/node/groups/group_list.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/util/small_file.h"
#include "consensus/env/data_dir.h"
#include "consensus/members/region.h"

#define LINE_BYTES_MAX (11u + CONFIG_REGION_MAX + 1)

static const char file_name[] = "groups";
static const char first_line[] = "lockstep-groups 1\n";
static const char last_line[] = "end\n";

/* Each name and each number may appear only once in the list. */
static bool is_new(const struct group_list *list, unsigned number, const char *name)
{
    for (unsigned i = 0; i < list->n; i++) {
        if (list->groups[i].number == number || strcmp(list->groups[i].name, name) == 0) {
            return false;
        }
    }
    return true;
}

static bool parse(const char *text, struct group_list *list)
{
    char name[CONFIG_REGION_MAX + 1];
    unsigned number;
    int used = 0;

    *list = (struct group_list){.n = 0};
    if (strncmp(text, first_line, sizeof first_line - 1) != 0) {
        return false;
    }
    text += sizeof first_line - 1;
    while (list->n < GROUPS_MAX && sscanf(text, "%9u %16[a-z0-9+-]%n", &number, name, &used) == 2 &&
           text[used] == '\n') {
        if (number == 0 || !region_group_name_is_valid(name) || !is_new(list, number, name)) {
            return false;
        }
        list->groups[list->n].number = number;
        memcpy(list->groups[list->n++].name, name, sizeof name);
        text += used + 1;
    }
    return list->n > 0 && strcmp(text, last_line) == 0;
}

enum group_list_status group_list_read(const char *dir, struct group_list *list)
{
    char text[sizeof first_line + GROUPS_MAX * LINE_BYTES_MAX + sizeof last_line];

    if (!small_file_read(dir, file_name, text, sizeof text)) {
        return errno == ENOENT ? GROUP_LIST_ABSENT : GROUP_LIST_IO;
    }
    if (small_file_is_newer(text, "lockstep-groups ", 1)) {
        return GROUP_LIST_NEWER;
    }
    return parse(text, list) ? GROUP_LIST_OK : GROUP_LIST_DAMAGED;
}

bool group_list_is_edit(const char *dir, const char *before, const char *after)
{
    struct group_list old, new;
    char folder[DATA_DIR_NAME_BYTES];
    bool is_edit = parse(before, &old) && parse(after, &new) && old.n == new.n;
    bool has_other_folder = false;

    for (unsigned i = 0; is_edit && i < new.n; i++) {
        const bool differs = new.groups[i].number != old.groups[i].number;
        data_dir_group_name(new.groups[i].number, folder);
        is_edit = strcmp(old.groups[i].name, new.groups[i].name) == 0 && (!differs || small_file_exists(dir, folder));
        has_other_folder = has_other_folder || differs;
    }
    return is_edit && has_other_folder;
}

bool group_list_write(const char *dir, const struct group_list *list)
{
    char text[sizeof first_line + GROUPS_MAX * LINE_BYTES_MAX + sizeof last_line];
    size_t len = (size_t)snprintf(text, sizeof text, "%s", first_line);

    for (unsigned i = 0; i < list->n; i++) {
        len += (size_t)snprintf(text + len, sizeof text - len, "%u %s\n", list->groups[i].number, list->groups[i].name);
    }
    (void)snprintf(text + len, sizeof text - len, "%s", last_line);
    return small_file_write(dir, file_name, text);
}
