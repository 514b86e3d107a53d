#include "consensus/members/history_id.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum history_relation history_id_compare(const struct history_id *history, uint64_t earlier)
{
    if (earlier != 0 && history->parent == earlier) {
        return HISTORY_DESCENDANT;
    }
    if (earlier == 0 || history->id == 0) {
        return HISTORY_UNKNOWN;
    }
    return history->id == earlier ? HISTORY_SAME : HISTORY_DIFFERENT;
}

bool history_ids_differ(uint64_t a, uint64_t b)
{
    return a != 0 && b != 0 && a != b;
}

uint64_t history_id_created_s(uint64_t id)
{
    return id >> 32;
}

struct history_id history_id_fork(const struct history_id *from, uint64_t index)
{
    if (from->id != 0) {
        return (struct history_id){.parent = from->id, .index = index};
    }
    /* `from` is itself a fork that never had a leader, so it holds only its parent's data: keep that parent. */
    return (struct history_id){.parent = from->parent, .index = from->index};
}

void history_id_format(uint64_t id, char text[HISTORY_TEXT_BYTES])
{
    text[0] = '\0';
    if (id != 0) {
        (void)snprintf(text, HISTORY_TEXT_BYTES, "%016" PRIx64, id);
    }
}

uint64_t history_id_parse(const char *text)
{
    const size_t digits = HISTORY_TEXT_BYTES - 1;

    if (text == NULL || strspn(text, "0123456789abcdef") != digits || text[digits] != '\0') {
        return 0;
    }
    return strtoull(text, NULL, 16);
}
