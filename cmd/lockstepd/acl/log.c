#include "cmd/lockstepd/acl/log.h"

#include <stdlib.h>
#include <string.h>

#define SAME_MS 60000u
#define RECENT_ENTRIES 10u /* how many recent entries are searched for an equal refusal */

static bool is_same(const struct acl_refusal *a, const struct acl_refusal *b)
{
    return a->reason == b->reason && a->context == b->context && b->updated_ms - a->updated_ms <= SAME_MS &&
           strcmp(a->object, b->object) == 0 && strcmp(a->user, b->user) == 0;
}

/* Finds or creates the entry for a refusal, and unlinks it from the log. Returns NULL if out of memory. */
static struct acl_refusal *take_entry(struct acl_log *log, const struct acl_refusal *like)
{
    struct acl_refusal *entry;
    unsigned i = 0;

    while (i < log->n && i < RECENT_ENTRIES && !is_same(log->entries[i], like)) {
        i++;
    }
    if (i < log->n && i < RECENT_ENTRIES) {
        entry = log->entries[i];
        memmove(log->entries + i, log->entries + i + 1, (--log->n - i) * sizeof(struct acl_refusal *));
        return entry;
    }
    if (log->n == ACL_LOG_ENTRIES_MAX) {
        free(log->entries[--log->n]);
    }
    entry = malloc(sizeof *entry);
    if (entry != NULL) {
        *entry = *like;
        entry->id = log->next_id++;
        entry->count = 0;
        entry->created_ms = like->updated_ms;
    }
    return entry;
}

void acl_log_add(struct acl_log *log, const struct acl_refusal *like)
{
    struct acl_refusal *entry = take_entry(log, like);

    log->totals[like->reason]++;
    if (entry == NULL) {
        return;
    }
    entry->count++;
    entry->updated_ms = like->updated_ms;
    memcpy(entry->client, like->client, sizeof entry->client);
    memmove(log->entries + 1, log->entries, log->n * sizeof(struct acl_refusal *));
    log->entries[0] = entry;
    log->n++;
}

void acl_log_clear(struct acl_log *log)
{
    while (log->n > 0) {
        free(log->entries[--log->n]);
    }
}
