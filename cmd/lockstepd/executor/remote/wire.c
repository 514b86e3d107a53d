#include "cmd/lockstepd/executor/remote/wire.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>

#include "cmd/lockstepd/executor/executor.h"
#include "cmd/lockstepd/observe/trace.h"
#include "cmd/lockstepd/util/channels.h"
#include "store/reply_record.h"
#include "store/request_ids.h"

#define VERSION 1u
#define REACH_SHIFT 4u  /* position of enum exec_reach in request_item.proto */
#define IMPATIENT 0x80u /* a bit of request_item.proto */
#define TIMED 0x08u     /* a bit of request_item.proto */
/* Flags of a request. */
#define RECORDED_WANTED 1u
#define USER_MARK_SHIFT 1u /* the bits above RECORDED_WANTED hold exec_user.mark */
/* Flags of a reply. */
#define RECORDED 2u
#define HAS_WRITTEN 8u
#define HAS_PHASES 8192u /* a struct trace_report follows the item, in its short form unless HAS_SCRATCH */
#define HAS_SCRATCH 16384u
#define CLEARS_SHIFT 4u
#define CLEARS_MASK 0x47u /* the bits of enum exec_clears */

/* The flag of each outcome but EXEC_EXECUTED. */
static const struct {
    enum exec_outcome outcome;
    uint32_t flag;
} outcomes[] = {{EXEC_NOT_LEADER, 1},   {EXEC_OTHER_PREFIXES, 4}, {EXEC_NOT_KNOWN, 128}, {EXEC_REFUSED, 256},
                {EXEC_STALE_USER, 512}, {EXEC_FOREIGN_KEY, 2048}, {EXEC_HELD_BACK, 4096}};
#define OUTCOMES (sizeof outcomes / sizeof outcomes[0])

size_t wire_phases_bytes(const struct wire_reply *reply)
{
    return reply->has_scratch ? sizeof(struct trace_report) : TRACE_REPORT_SHORT_BYTES;
}

static uint32_t flag_of(enum exec_outcome outcome)
{
    for (size_t i = 0; i < OUTCOMES && outcome != EXEC_EXECUTED; i++) {
        if (outcomes[i].outcome == outcome) {
            return outcomes[i].flag;
        }
    }
    assert(outcome == EXEC_EXECUTED);
    return 0;
}

static enum exec_outcome outcome_of(uint32_t flags)
{
    for (size_t i = 0; i < OUTCOMES; i++) {
        if ((flags & outcomes[i].flag) != 0) {
            return outcomes[i].outcome;
        }
    }
    return EXEC_EXECUTED;
}

struct head {
    uint8_t channel, version, type, wants;
    uint32_t count;
    uint64_t subject;
};
static_assert(sizeof(struct head) == 16, "wire format");

struct request_item {
    uint64_t number, session;
    uint32_t len;
    uint8_t proto, form;
    uint16_t flags;
};
static_assert(sizeof(struct request_item) == 24, "wire format");

struct reply_item {
    uint64_t number, revision;
    uint32_t len, flags;
};
static_assert(sizeof(struct reply_item) == 24, "wire format");

struct call_item {
    uint64_t number, ns;
    uint32_t len;
    uint8_t flags, database, reserved[2];
};
static_assert(sizeof(struct call_item) == 24, "wire format");
enum {
    CALL_SAMPLE = 1u << 0,
    CALL_FAILED = 1u << 1,
    CALL_SCRIPTED = 1u << 2,
    CALL_TRUNCATED = 1u << 3,
    CALL_UNCOUNTED = 1u << 4
};

/* --- Sending ------------------------------------------------------------------------------------------------------ */

static size_t padded(size_t len)
{
    return (len + 7) & ~(size_t)7;
}

/* Appends an item with room for `len` bytes. Returns where the caller writes them, or NULL if memory is exhausted. */
static inline char *append_item(struct resp_buffer *items, const void *item, size_t len)
{
    const size_t fixed = sizeof(struct request_item), bytes = fixed + padded(len);
    char *to = resp_buffer_reserve_swappable(items, bytes);

    if (to == NULL) {
        return NULL;
    }
    memset(to + bytes - 8, 0, 8); /* the padding */
    memcpy(to, item, fixed);
    items->len += bytes;
    return to + fixed;
}

/* The bytes that precede a request's record: the user id and the tag. */
static uint32_t front_bytes(bool has_user, bool has_tag)
{
    return (uint32_t)((has_user ? sizeof(uint64_t) : 0) + (has_tag ? sizeof(struct store_tag) : 0));
}

void wire_request_append(struct resp_buffer *items, const struct wire_request *request)
{
    const bool has_tag = request->tag != NULL;
    const bool has_user = (request->user.id != 0 || has_tag) && request->form == WIRE_RECORD;
    const uint32_t front_len = front_bytes(has_user, has_tag);
    const struct request_item item = {
        .number = request->number,
        .session = request->session,
        .len = front_len + request->len,
        .proto = (uint8_t)((unsigned)request->proto | (unsigned)request->reach << REACH_SHIFT |
                           (request->is_impatient ? IMPATIENT : 0) | (request->is_timed ? TIMED : 0)),
        .form = (uint8_t)(has_tag    ? WIRE_TAGGED_RECORD
                          : has_user ? WIRE_USER_RECORD
                                     : request->form),
        .flags = (uint16_t)((request->recorded ? RECORDED_WANTED : 0) | (has_user ? (uint32_t)request->user.mark : 0)
                                                                            << USER_MARK_SHIFT)};
    char *to = append_item(items, &item, item.len);

    if (to != NULL && has_user) {
        memcpy(to, &request->user.id, sizeof request->user.id);
    }
    if (to != NULL && has_tag) {
        assert(has_user);
        memcpy(to + sizeof request->user.id, request->tag, sizeof(struct store_tag));
    }
    if (to != NULL && request->len > 0) {
        memcpy(to + front_len, request->bytes, request->len);
    }
}

size_t wire_reply_begin(struct resp_buffer *items)
{
    static const struct reply_item empty;
    const size_t at = items->len;

    (void)append_item(items, &empty, 0);
    return at;
}

size_t wire_reply_len(const struct resp_buffer *items, size_t item)
{
    return items->len - item - sizeof(struct reply_item);
}

void wire_reply_clear(struct resp_buffer *items, size_t item)
{
    assert(items->len >= item + sizeof(struct reply_item));
    items->len = item + sizeof(struct reply_item);
}

void wire_reply_end(struct resp_buffer *items, size_t at, const struct wire_reply *reply)
{
    const struct reply_item item = {
        .number = reply->number,
        .revision = reply->revision,
        .len = (uint32_t)wire_reply_len(items, at),
        .flags = flag_of(reply->outcome) | (reply->recorded ? RECORDED : 0) | (reply->has_written ? HAS_WRITTEN : 0) |
                 (reply->phases != NULL ? HAS_PHASES : 0) | (reply->has_scratch ? HAS_SCRATCH : 0) |
                 (uint32_t)reply->clears << CLEARS_SHIFT};
    static const char zeros[8];

    memcpy(items->data + at, &item, sizeof item);
    resp_buffer_append(items, zeros, padded(item.len) - item.len);
    if (reply->phases != NULL) {
        resp_buffer_append(items, reply->phases, wire_phases_bytes(reply));
    }
}

void wire_call_append(struct resp_buffer *items, const struct wire_call *call, const struct iovec *argv, unsigned argc)
{
    struct call_item item = {.number = call->number,
                             .ns = call->ns,
                             .flags = (uint8_t)((call->is_sample ? CALL_SAMPLE : 0) | (call->failed ? CALL_FAILED : 0) |
                                                (call->is_scripted ? CALL_SCRIPTED : 0) |
                                                (call->is_cut ? CALL_TRUNCATED : 0) |
                                                (call->is_uncounted ? CALL_UNCOUNTED : 0)),
                             .database = call->database};

    for (unsigned i = 0; i < argc; i++) {
        item.len += (uint32_t)(sizeof(uint32_t) + argv[i].iov_len);
    }
    char *to = append_item(items, &item, item.len);
    for (unsigned i = 0; i < argc && to != NULL; i++) {
        const uint32_t len = (uint32_t)argv[i].iov_len;
        memcpy(to, &len, sizeof len);
        if (len > 0) {
            memcpy(to + sizeof len, argv[i].iov_base, len);
        }
        to += sizeof len + len;
    }
}

bool wire_send(struct env *env, uint64_t peer, enum wire_type type, uint64_t subject, uint32_t count,
               const struct resp_buffer *items)
{
    struct head head = {EXECUTOR_CHANNEL, VERSION, (uint8_t)type, 0, count, subject};
    const bool any = items != NULL && items->len > 0;
    const struct iovec pieces[2] = {{&head, sizeof head}, {any ? items->data : NULL, any ? items->len : 0}};

    return env->ops->send(env, peer, pieces, any ? 2 : 1);
}

/* How many fields of struct wire_route follow the head in a frame of this type. */
static size_t route_fields(enum wire_type type)
{
    return type == WIRE_NUMBERED ? 3 : type == WIRE_WITH_PREFIXES ? 1 : 0;
}

bool wire_send_requests(struct env *env, uint64_t peer, const struct wire_route *route, uint32_t count,
                        const struct resp_buffer *items)
{
    const enum wire_type type = route->node_session != 0 ? WIRE_NUMBERED
                                : route->prefixes != 0   ? WIRE_WITH_PREFIXES
                                                         : WIRE_REQUEST;
    struct {
        struct head head;
        uint64_t words[3];
    } front = {{EXECUTOR_CHANNEL, VERSION, (uint8_t)type, (uint8_t)route->wants, count, route->term},
               {route->prefixes, route->node_session, route->floor}};
    const struct iovec pieces[2] = {{&front, sizeof front.head + route_fields(type) * sizeof(uint64_t)},
                                    {items->data, items->len}};

    return env->ops->send(env, peer, pieces, 2);
}

/* --- Receiving ---------------------------------------------------------------------------------------------------- */

bool wire_reader_init(struct wire_reader *reader, const void *frame, size_t len)
{
    struct head head;

    if (len < sizeof head) {
        return false;
    }
    memcpy(&head, frame, sizeof head);
    *reader = (struct wire_reader){.type = (enum wire_type)head.type,
                                   .subject = head.subject,
                                   .count = head.count,
                                   .at = (const uint8_t *)frame + sizeof head,
                                   .left = len - sizeof head};
    uint64_t words[3] = {0};
    const size_t bytes = route_fields(reader->type) * sizeof words[0];
    if (reader->left < bytes) {
        return false;
    }
    memcpy(words, reader->at, bytes);
    reader->at += bytes;
    reader->left -= bytes;
    reader->route = (struct wire_route){head.subject, words[0], words[1], words[2], head.wants};
    return head.channel == EXECUTOR_CHANNEL && head.version == VERSION && head.type >= WIRE_REQUEST &&
           head.type <= WIRE_HUNG_UP;
}

/* Copies the fixed part of the next item to `item`. That part ends with the payload's length and 4 more bytes. Returns
 * the payload, or NULL if no whole item is left. */
static inline const uint8_t *next_item(struct wire_reader *reader, void *item)
{
    const size_t fixed = sizeof(struct request_item);
    uint32_t len;

    if (reader->count == 0 || reader->left < fixed) {
        return NULL;
    }
    memcpy(item, reader->at, fixed);
    memcpy(&len, reader->at + offsetof(struct request_item, len), sizeof len);
    if (reader->left - fixed < padded(len)) {
        return NULL;
    }
    const uint8_t *bytes = reader->at + fixed;
    reader->at += fixed + padded(len);
    reader->left -= fixed + padded(len);
    reader->count--;
    return bytes;
}

static_assert(sizeof(struct request_item) == sizeof(struct reply_item), "next_item reads both");
static_assert(offsetof(struct request_item, len) == offsetof(struct reply_item, len), "next_item reads both");

bool wire_next_request(struct wire_reader *reader, struct wire_request *request)
{
    struct request_item item;
    const uint8_t *bytes = next_item(reader, &item);

    if (bytes == NULL) {
        return false;
    }
    uint64_t user = 0;
    const bool has_tag = item.form == WIRE_TAGGED_RECORD, has_user = item.form == WIRE_USER_RECORD || has_tag;
    const uint32_t front_len = front_bytes(has_user, has_tag);
    const unsigned reach = (item.proto & ~IMPATIENT) >> REACH_SHIFT;
    const bool is_impatient = (item.proto & IMPATIENT) != 0, is_timed = (item.proto & TIMED) != 0;
    item.proto &= TIMED - 1;
    if ((item.proto != 2 && item.proto != 3) || reach > EXEC_REACH_ONE_SHOT ||
        (reader->route.node_session != 0 && item.number == UINT64_MAX) || item.form > WIRE_TAGGED_RECORD ||
        item.len < front_len || (has_tag && reader->route.node_session == 0)) {
        reader->malformed = true;
        return false;
    }
    if (has_user) {
        memcpy(&user, bytes, sizeof user);
    }
    const void *tag = has_tag ? bytes + sizeof user : NULL;
    bytes += front_len;
    item.len -= front_len;
    *request = (struct wire_request){.number = item.number,
                                     .session = item.session,
                                     .proto = item.proto,
                                     .reach = (enum exec_reach)reach,
                                     .is_impatient = is_impatient,
                                     .is_timed = is_timed,
                                     .recorded = (item.flags & RECORDED_WANTED) != 0,
                                     .form = has_user ? WIRE_RECORD : (enum wire_form)item.form,
                                     .user = {user, (uint16_t)(item.flags >> USER_MARK_SHIFT), user != 0},
                                     .tag = tag,
                                     .bytes = bytes,
                                     .len = item.len};
    return true;
}

bool wire_next_reply(struct wire_reader *reader, struct wire_reply *reply)
{
    struct reply_item item;
    const uint8_t *bytes = next_item(reader, &item);

    if (bytes == NULL) {
        return false;
    }
    *reply = (struct wire_reply){.number = item.number,
                                 .revision = item.revision,
                                 .outcome = outcome_of(item.flags),
                                 .has_written = (item.flags & HAS_WRITTEN) != 0,
                                 .clears = (uint8_t)(item.flags >> CLEARS_SHIFT & CLEARS_MASK),
                                 .recorded = (item.flags & RECORDED) != 0,
                                 .bytes = bytes,
                                 .len = item.len};
    if ((item.flags & HAS_PHASES) != 0) {
        reply->has_scratch = (item.flags & HAS_SCRATCH) != 0;
        if (reader->left < wire_phases_bytes(reply)) {
            reader->malformed = true;
            return false;
        }
        reply->phases = reader->at;
        reader->at += wire_phases_bytes(reply);
        reader->left -= wire_phases_bytes(reply);
    }
    reader->malformed = reply->recorded && !reply_check(bytes, item.len);
    return !reader->malformed;
}

static_assert(offsetof(struct request_item, len) == offsetof(struct call_item, len), "next_item reads both");

bool wire_next_call(struct wire_reader *reader, struct wire_call *call)
{
    struct call_item item;
    const uint8_t *at = next_item(reader, &item);

    if (at == NULL) {
        return false;
    }
    *call = (struct wire_call){.number = item.number,
                               .ns = item.ns,
                               .is_sample = (item.flags & CALL_SAMPLE) != 0,
                               .failed = (item.flags & CALL_FAILED) != 0,
                               .is_scripted = (item.flags & CALL_SCRIPTED) != 0,
                               .is_cut = (item.flags & CALL_TRUNCATED) != 0,
                               .is_uncounted = (item.flags & CALL_UNCOUNTED) != 0,
                               .database = item.database,
                               .words = at};
    uint32_t left = item.len, len;
    while (left >= sizeof len) {
        memcpy(&len, at, sizeof len);
        if (len > left - sizeof len) {
            break;
        }
        at += sizeof len + len;
        left -= (uint32_t)sizeof len + len;
        call->argc++;
    }
    reader->malformed = left > 0;
    return !reader->malformed;
}

bool wire_read_call(struct iovec item, struct wire_call *call)
{
    struct wire_reader reader = {.at = item.iov_base, .left = item.iov_len, .count = 1};

    return wire_next_call(&reader, call) && wire_is_complete(&reader);
}

void wire_call_args(const struct wire_call *call, struct iovec *argv)
{
    const uint8_t *at = call->words;

    for (uint32_t i = 0, len; i < call->argc; i++) {
        memcpy(&len, at, sizeof len);
        argv[i] = (struct iovec){(void *)(uintptr_t)(at + sizeof len), len};
        at += sizeof len + len;
    }
}

bool wire_is_complete(const struct wire_reader *reader)
{
    return !reader->malformed && reader->count == 0 && reader->left == 0;
}
