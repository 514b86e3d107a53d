#include "cmd/lockstepd/session/search/cursors.h"

#include <stdlib.h>

#include "cmd/lockstepd/acl/user.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/util/account.h"

#define PER_USER_MAX 128u
#define TOO_MANY                                                                                                       \
    "ERR this user has 128 open cursors on this node: read them to their end, use FT.CURSOR DEL, or lower MAXIDLE"
/* An id is a serial number, below random bits that tell this process from others. It fits a double, for JavaScript. */
#define SERIAL_BITS 32
#define ID_BITS 53

struct search_cursor {
    struct list link; /* in the owner's list of cursors */
    struct sessions *owner;
    uint64_t id, user;
    struct timeout idle;
    struct store_search_paging paging;
    struct reply_record record;
    struct store_search_rows rows; /* the unread part of `record` */
    size_t definition_len;
    char definition[];
};

static struct search_cursor *cursor_at(struct list *link)
{
    return LIST_OWNER(link, struct search_cursor, link);
}

const char *cursor_parse_request(const struct iovec *argv, unsigned argc, struct cursor_request *request)
{
    int64_t id, count = 0;

    request->deletes = arg_is(argv[1], "del");
    if (!request->deletes && !arg_is(argv[1], "read")) {
        return "Unknown subcommand: FT.CURSOR has READ and DEL";
    }
    if (!arg_integer(argv[3], &id)) {
        return "Bad cursor ID";
    }
    for (unsigned i = 4; i < argc; i += 2) { /* redis-py may send MAXIDLE, which RediSearch ignores here */
        int64_t number;
        if (request->deletes || i + 1 == argc || (!arg_is(argv[i], "count") && !arg_is(argv[i], "maxidle"))) {
            return "ERR syntax error";
        }
        if (!arg_integer(argv[i + 1], &number) || number < 0 || number > UINT32_MAX) {
            return arg_is(argv[i], "count") ? "Bad value for COUNT" : "Bad value for MAXIDLE";
        }
        count = arg_is(argv[i], "count") ? number : count;
    }
    request->id = (uint64_t)id;
    request->count = (uint32_t)count;
    return NULL;
}

void cursor_free(struct search_cursor *c)
{
    timeout_clear(&c->owner->timeouts, &c->idle);
    list_remove(&c->link);
    reply_record_fini(&c->record);
    free(c);
}

void cursors_free(struct sessions *owner)
{
    while (!list_empty(&owner->cursors)) {
        cursor_free(cursor_at(owner->cursors.next));
    }
}

static void idle_cb(struct timeout *timeout)
{
    cursor_free(LIST_OWNER(timeout, struct search_cursor, idle));
}

void cursor_read(struct search_cursor *c, uint32_t count, struct store_reply *to)
{
    c->paging.count = count > 0 ? count : c->paging.count;
    const struct store_search_rows page = store_search_take_page(&c->rows, c->paging.count);

    store_search_put_page(page, c->rows.n > 0 ? c->id : 0, to);
    if (c->rows.n > 0) {
        timeout_set(&c->owner->timeouts, &c->idle, uv_now(c->owner->loop) + c->paging.idle_ms);
    } else {
        cursor_free(c);
    }
}

/* The data may grow into all memory but the clients' share, and cursors live long. So together they stay within that
 * share, and those of one user within half of it. */
static const char *check_limits(const struct session *s, size_t bytes)
{
    struct sessions *owner = s->owner;
    const uint64_t bytes_max = config_maxmemory_clients(owner->config);
    size_t held = 0, held_by_all = 0;
    unsigned n = 0;

    for (struct list *l = owner->cursors.next; l != &owner->cursors; l = l->next) {
        const struct search_cursor *c = cursor_at(l);
        n += c->user == s->login.user->id;
        held += c->user == s->login.user->id ? c->record.len : 0;
        held_by_all += c->record.len;
    }
    if (n >= PER_USER_MAX) {
        return TOO_MANY;
    }
    if (held + bytes > bytes_max / 2 || held_by_all + bytes > bytes_max) {
        return "OOM cursors would exceed maxmemory-clients, or this user's half of it: delete some, or ask for fewer "
               "rows or fields";
    }
    return account_reserve(owner->config->account, held + bytes, 0)
               ? NULL
               : "OOM not enough memory for this user's cursors: delete some, or ask for fewer rows or fields";
}

static uint64_t next_id(struct sessions *owner)
{
    if ((uint32_t)owner->last_cursor_id == 0) {
        uint64_t random = 0;
        (void)uv_random(NULL, NULL, &random, sizeof random, 0, NULL);
        owner->last_cursor_id = (random >> (64 - ID_BITS + SERIAL_BITS) | 1) << SERIAL_BITS;
    }
    return ++owner->last_cursor_id;
}

const char *cursor_open(struct session *s, struct reply_record *record, struct store_search_paging paging,
                        struct iovec definition, struct store_reply *to)
{
    struct store_search_rows rows = store_search_rows_of(record);
    const struct store_search_rows page = store_search_take_page(&rows, paging.count);

    if (rows.n == 0) {
        store_search_put_page(page, 0, to);
        return NULL;
    }
    const char *error = check_limits(s, record->len);
    struct search_cursor *c = error == NULL ? malloc(sizeof *c + definition.iov_len) : NULL;
    if (c == NULL) {
        return error != NULL ? error : ERROR_NO_MEMORY;
    }
    *c = (struct search_cursor){.owner = s->owner,
                                .id = next_id(s->owner),
                                .user = s->login.user->id,
                                .idle.fired = idle_cb,
                                .paging = paging,
                                .record = *record,
                                .rows = store_search_rows_of(record),
                                .definition_len = definition.iov_len};
    memcpy(c->definition, definition.iov_base, definition.iov_len);
    reply_record_init(record);
    list_push(&s->owner->cursors, &c->link);
    cursor_read(c, 0, to);
    return NULL;
}

const char *cursor_find(const struct session *s, uint64_t id, struct search_cursor **cursor)
{
    struct sessions *owner = s->owner;

    for (struct list *l = owner->cursors.next; l != &owner->cursors; l = l->next) {
        *cursor = cursor_at(l);
        if ((*cursor)->id == id && (*cursor)->user == s->login.user->id) {
            return NULL;
        }
    }
    return id >> SERIAL_BITS == owner->last_cursor_id >> SERIAL_BITS || id >> SERIAL_BITS == 0
               ? "it has expired, was deleted or read to its end, or is another user's"
               : "it was opened on another node, or before this node restarted";
}

struct iovec cursor_definition(const struct search_cursor *c)
{
    return (struct iovec){(void *)(uintptr_t)c->definition, c->definition_len};
}
