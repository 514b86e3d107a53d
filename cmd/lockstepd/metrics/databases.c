#include "cmd/lockstepd/metrics/databases.h"

#include <inttypes.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/session/sessions.h"

struct database_metrics database_metrics_of(const struct sample *s, unsigned number)
{
    struct database_metrics sum = {.limit_bytes = s->owner->config->database_rules.limit_bytes[number]};
    struct store_database part;

    for (unsigned i = 0; i < s->n_groups; i++) {
        if (s->groups[i].is_copy) {
            continue;
        }
        store_database(group_store(s->groups[i].group), number, &part);
        sum.keys += part.keys;
        sum.with_deadline += part.with_deadline;
        sum.bytes += part.bytes;
        sum.evictable_keys += part.evictable_keys;
        sum.evicted += part.evicted;
        const uint64_t percent = sum.limit_bytes != 0 ? 100 * part.bytes / sum.limit_bytes : 0;
        sum.full_percent = percent > sum.full_percent ? percent : sum.full_percent;
    }
    return sum;
}

void databases_write_keyspace(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    (void)g;
    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        const struct database_metrics d = database_metrics_of(s, i);
        if (d.keys > 0) {
            buffer_printf(out, "db%u:keys=%" PRIu64 ",expires=%" PRIu64 ",avg_ttl=0\r\n", i, d.keys, d.with_deadline);
        }
    }
}

void databases_write_memory(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    (void)g;
    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        const struct database_metrics d = database_metrics_of(s, i);
        if (d.keys > 0 || d.evicted > 0 || d.limit_bytes > 0) {
            buffer_printf(out,
                          "database_%u:bytes=%" PRIu64 ",limit=%" PRIu64 ",full_percent=%" PRIu64
                          ",evictable_keys=%" PRIu64 ",evicted_keys=%" PRIu64 "\r\n",
                          i, d.bytes, d.limit_bytes, d.full_percent, d.evictable_keys, d.evicted);
        }
    }
}
