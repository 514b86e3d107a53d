#include "cmd/lockstep/cluster/regions/copy.h"

#include <string.h>
#include <time.h>

bool copy_is_retired(const struct node_group *group)
{
    return group != NULL && strcmp(group->role, "retired") == 0 && group->successor.uuid[0] != '\0';
}

bool copy_is_uninformed(const struct node_group *group)
{
    return group != NULL && strcmp(group->role, "retired") == 0 && group->successor.uuid[0] == '\0';
}

bool copy_is_newer(const struct node_group *a, const struct node_group *b)
{
    if (a->successor.generations != b->successor.generations) {
        return a->successor.generations < b->successor.generations;
    }
    return a->last_term > b->last_term || (a->last_term == b->last_term && a->last > b->last);
}

void copy_format_end(const struct node_group *copy, char *text, size_t size)
{
    const time_t at = copy != NULL ? (time_t)(copy->time_ms / 1000) : 0;
    struct tm tm;

    text[0] = '\0';
    if (at != 0 && gmtime_r(&at, &tm) != NULL) {
        (void)strftime(text, size, ", and ends at %Y-%m-%d %H:%M:%S UTC", &tm);
    }
}
