#include "cmd/files/shard_succession.h"

#include <stdio.h>
#include <stdlib.h>

#include "cmd/files/shard_text.h"
#include "store/arg.h"
#include "store/division.h"
#include "store/settings.h"

/* Versions follow the time, so of two recoveries from the same list the later one wins. */
#define VERSIONS_PER_MS 1024u
#define VERSION_MARGIN (UINT64_C(1) << 20)

struct iovec shard_succession_line(const char *list, unsigned i)
{
    for (; i > 0 && *list != '\0'; list++) {
        i -= *list == '\n';
    }
    return (struct iovec){(void *)(uintptr_t)list, strcspn(list, "\n")};
}

static bool set(struct store *store, const char *name, struct iovec value)
{
    char text[STORE_SETTING_VALUE_MAX];

    (void)snprintf(text, sizeof text, "%.*s", (int)value.iov_len, (const char *)value.iov_base);
    return value.iov_len < sizeof text && store_division_set(store, name, text);
}

static bool write_list(struct store *store, const struct shard_succession *s)
{
    const uint64_t lifted = strtoull(s->list, NULL, 10) + VERSION_MARGIN, dated = s->now_ms * VERSIONS_PER_MS;
    char name[24], head[SHARD_HEAD_BYTES];
    struct together together;
    bool ok = shard_head_together(shard_succession_line(s->list, 0), &together);

    for (unsigned i = 0; i < STORE_SHARDS_MAX && ok; i++) {
        (void)snprintf(name, sizeof name, SHARD_ROW_SETTING_FORMAT, i);
        ok = set(store, name, i == 0 && s->number == 0 ? arg_of(s->row) : shard_succession_line(s->list, 1 + i));
    }
    (void)shard_head_format(head, lifted > dated ? lifted : dated, s->row, &together);
    return ok && set(store, SHARD_LIST_SETTING, s->number == 0 ? arg_of(head) : shard_succession_line(s->list, 0));
}

bool shard_succession_begin(struct store *store, const struct shard_succession *s)
{
    store_recovery_begin(store, s->number);
    return s->list == NULL || write_list(store, s);
}
