#include "cmd/lockstepd/node/shards/shard_list.h"

#include <assert.h>
#include <stdio.h>

#include "cmd/files/shard_uuid.h"
#include "cmd/lockstepd/util/uuid.h"
#include "store/settings.h"

static_assert(SHARD_ROW_BYTES <= STORE_SETTING_VALUE_MAX, "a row is one setting");

static bool member_is_valid(const struct shard_member *m)
{
    const size_t len = strnlen(m->host, sizeof m->host);

    for (size_t i = 0; i < len; i++) {
        if (m->host[i] <= ' ' || m->host[i] > '~' || m->host[i] == ',') {
            return false;
        }
    }
    return m->id != 0 && len > 0 && len < sizeof m->host && m->port <= UINT16_MAX && m->peer_port > 0 &&
           m->peer_port <= UINT16_MAX && m->redirect_port <= UINT16_MAX;
}

bool shard_is_valid(const struct shard *shard)
{
    bool is_valid = shard_name_is_valid(shard->name) && shard->n_members > 0 && shard->n_members <= REPLICA_SERVERS_MAX;

    for (unsigned i = 0; is_valid && i < shard->n_members; i++) {
        is_valid = member_is_valid(&shard->members[i]);
        for (unsigned k = 0; k < i; k++) {
            is_valid = is_valid && shard->members[k].id != shard->members[i].id;
        }
    }
    return is_valid;
}

unsigned shard_list_find(const struct shard_list *list, const uint8_t uuid[16])
{
    unsigned i = 0;

    while (i < STORE_SHARDS_MAX && (list->rows[i].since == 0 || memcmp(list->rows[i].shard.uuid, uuid, 16) != 0)) {
        i++;
    }
    return i;
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

size_t shard_row_format(const struct shard_row *row, char text[SHARD_ROW_BYTES])
{
    const struct shard *s = &row->shard;
    char uuid[UUID_TEXT_BYTES];

    text[0] = '\0';
    if (row->since == 0) {
        return 0;
    }
    uuid_format(s->uuid, uuid);
    size_t len = (size_t)snprintf(text, SHARD_ROW_BYTES, SHARD_ROW_FORMAT, uuid, s->name, row->since, s->is_draining);
    for (unsigned i = 0; i < s->n_members; i++) {
        const struct shard_member *m = &s->members[i];
        len += (size_t)snprintf(text + len, SHARD_ROW_BYTES - len, SHARD_MEMBER_FORMAT "%s%s", m->id, m->host, m->port,
                                m->peer_port, m->redirect_port, m->region[0] != '\0' ? "," : "", m->region);
        assert(len < SHARD_ROW_BYTES);
    }
    return len;
}

size_t shard_list_format_head(const struct shard_list *list, char text[SHARD_HEAD_BYTES])
{
    char uuid[UUID_TEXT_BYTES];

    uuid_format(list->first, uuid);
    return shard_head_format(text, list->version, uuid, &list->together);
}

size_t shard_list_format(const struct shard_list *list, char text[SHARD_LIST_BYTES])
{
    size_t len = shard_list_format_head(list, text);

    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        text[len++] = '\n';
        len += shard_row_format(&list->rows[i], text + len);
    }
    return len;
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

/* Returns the text before the next separator, and advances `*text` past that separator. */
static struct iovec take(struct iovec *text, char separator)
{
    const char *end = text->iov_len > 0 ? memchr(text->iov_base, separator, text->iov_len) : NULL;
    const struct iovec field = {text->iov_base, end != NULL ? (size_t)(end - (char *)text->iov_base) : text->iov_len};
    const size_t used = field.iov_len + (end != NULL ? 1 : 0);

    *text = (struct iovec){(char *)text->iov_base + used, text->iov_len - used};
    return field;
}

static bool parse_text(struct iovec field, char *to, size_t capacity)
{
    if (field.iov_len == 0 || field.iov_len >= capacity || memchr(field.iov_base, 0, field.iov_len) != NULL) {
        return false;
    }
    memcpy(to, field.iov_base, field.iov_len);
    to[field.iov_len] = '\0';
    return true;
}

static bool parse_uuid(struct iovec field, uint8_t uuid[16])
{
    char text[UUID_TEXT_BYTES];

    return parse_text(field, text, sizeof text) && uuid_parse(text, uuid);
}

static bool parse_port(struct iovec field, unsigned *port)
{
    uint64_t number = 0;
    const bool ok = arg_digits(field, &number) && number <= UINT16_MAX;

    *port = (unsigned)number;
    return ok;
}

static bool parse_member(struct iovec text, struct shard_member *m)
{
    return arg_digits(take(&text, ','), &m->id) && parse_text(take(&text, ','), m->host, sizeof m->host) &&
           parse_port(take(&text, ','), &m->port) && parse_port(take(&text, ','), &m->peer_port) &&
           parse_port(take(&text, ','), &m->redirect_port) &&
           (text.iov_len == 0 || (parse_text(text, m->region, sizeof m->region) &&
                                  strspn(m->region, "abcdefghijklmnopqrstuvwxyz0123456789-") == text.iov_len));
}

bool shard_row_parse(struct shard_row *row, struct iovec text)
{
    struct shard *s = &row->shard;
    uint64_t draining;

    *row = (struct shard_row){0};
    if (text.iov_len == 0) {
        return true;
    }
    if (!parse_uuid(take(&text, ' '), s->uuid) || !parse_text(take(&text, ' '), s->name, sizeof s->name) ||
        !arg_digits(take(&text, ' '), &row->since) || !arg_digits(take(&text, ' '), &draining) || draining > 1) {
        return false;
    }
    s->is_draining = draining != 0;
    while (text.iov_len > 0) {
        if (s->n_members == REPLICA_SERVERS_MAX || !parse_member(take(&text, ' '), &s->members[s->n_members++])) {
            return false;
        }
    }
    return row->since != 0 && shard_is_valid(s);
}

static bool parse_head(struct iovec text, uint64_t *version, uint8_t first[16])
{
    return arg_digits(take(&text, ' '), version) && *version > 0 && *version <= INT64_MAX &&
           parse_uuid(take(&text, ' '), first);
}

/* Parse one row. The rows before it must have been read. */
static bool parse_row_of(struct shard_list *list, unsigned number, struct iovec text)
{
    struct shard_row *row = &list->rows[number];

    if (!shard_row_parse(row, text)) {
        return false;
    }
    row->shard.number = number;
    if (row->since == 0) {
        return true;
    }
    if (number == 0) {
        return memcmp(row->shard.uuid, list->first, sizeof list->first) == 0;
    }
    return list->rows[0].since != 0 && shard_uuid_same_cluster(row->shard.uuid, list->first) &&
           shard_list_find(list, row->shard.uuid) == number;
}

bool shard_list_parse(struct shard_list *list, struct iovec text)
{
    const struct iovec head = take(&text, '\n');
    bool ok = parse_head(head, &list->version, list->first) && shard_head_together(head, &list->together);

    for (unsigned i = 0; ok && i < STORE_SHARDS_MAX; i++) {
        ok = parse_row_of(list, i, take(&text, '\n'));
    }
    return ok && text.iov_len == 0;
}

/* --- Settings ----------------------------------------------------------------------------------------------------- */

void shard_setting_name(unsigned number, char name[SHARD_SETTING_NAME_BYTES])
{
    assert(number < STORE_SHARDS_MAX);
    (void)snprintf(name, SHARD_SETTING_NAME_BYTES, SHARD_ROW_SETTING_FORMAT, number);
}

uint64_t shard_list_stored_version(const struct store *store)
{
    struct store_setting head;
    uint64_t version;
    uint8_t first[16];

    return store_setting_find(store, SHARD_LIST_SETTING, &head) && parse_head(head.value, &version, first) ? version
                                                                                                           : 0;
}

bool shard_list_load(struct shard_list *list, const struct store *store)
{
    char name[SHARD_SETTING_NAME_BYTES];
    struct store_setting setting;
    bool ok = store_setting_find(store, SHARD_LIST_SETTING, &setting) &&
              parse_head(setting.value, &list->version, list->first) &&
              shard_head_together(setting.value, &list->together);

    for (unsigned i = 0; ok && i < STORE_SHARDS_MAX; i++) {
        shard_setting_name(i, name);
        ok = parse_row_of(list, i, store_setting_find(store, name, &setting) ? setting.value : arg_of(""));
    }
    return ok;
}
