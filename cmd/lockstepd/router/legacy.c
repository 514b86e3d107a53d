#include "cmd/lockstepd/router/legacy.h"

#include <string.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/router/destination.h"
#include "cmd/topology/answer.h"

enum { POSITION, LAST_POSITION }; /* indexes into forward_head.legacy */

static const char invalidate[] = ">2\r\n$10\r\ninvalidate\r\n";

void legacy_name_group(struct node *node, struct group *group, struct forward_head *head)
{
    head->legacy[POSITION] = (uint8_t)destination_position_of(node, group);
    head->legacy[LAST_POSITION] = (uint8_t)(node_groups(node) - 1);
}

struct group *legacy_group_of(struct node *node, const struct forward_head *head)
{
    const unsigned n = node_groups(node);

    return head->legacy[LAST_POSITION] + 1u == n && head->legacy[POSITION] < n
               ? destination_group_at(node, head->legacy[POSITION])
               : NULL;
}

static bool is_error(struct iovec resp, const char *beginning)
{
    char *bytes = resp.iov_base;

    return bytes[0] == '-' && arg_begins_with((struct iovec){bytes + 1, resp.iov_len - 1}, arg_of(beginning));
}

enum exec_outcome legacy_refusal_outcome(struct iovec resp)
{
    return is_error(resp, exec_outcome_error(EXEC_TUNNEL_CLOSED)) ? EXEC_TUNNEL_CLOSED : EXEC_REFUSED;
}

enum exec_outcome legacy_error_outcome(enum exec_outcome outcome, struct iovec error)
{
    static const struct {
        enum answer_kind kind;
        enum exec_outcome outcome;
    } rows[] = {{ANSWER_SLOT_MOVES, EXEC_SLOT_MOVES},
                {ANSWER_STALE_USER, EXEC_STALE_USER},
                {ANSWER_SEVERAL_SLOTS, EXEC_SEVERAL_SLOTS},
                {ANSWER_MOVED, EXEC_OTHER_SHARD},
                {ANSWER_RETRY, EXEC_NOT_READY},
                {ANSWER_NO_LEADER, EXEC_NO_LEADER},
                {ANSWER_UNCONFIRMED, EXEC_NO_LEADER},
                {ANSWER_UNKNOWN, EXEC_NOT_KNOWN}};
    const enum answer_kind kind = answer_of_error(error.iov_base, error.iov_len);

    for (size_t i = 0; i < sizeof rows / sizeof *rows && (outcome == EXEC_EXECUTED || outcome == EXEC_REFUSED); i++) {
        outcome = rows[i].kind == kind ? rows[i].outcome : outcome;
    }
    return outcome;
}

enum forward_parsed legacy_reply_read(struct resp_scan *reader, struct iovec input, struct forward_reply *reply,
                                      size_t *len)
{
    const enum resp_scan_result result = resp_scan_find(reader, input, len);

    if (result != RESP_SCAN_DONE) {
        return result == RESP_SCAN_MORE ? FORWARD_PARTIAL : FORWARD_MALFORMED;
    }
    *reply = (struct forward_reply){FORWARD_REPLY, EXEC_EXECUTED, {input.iov_base, *len}};
    if (arg_begins_with(reply->resp, arg_of(invalidate))) {
        reply->kind = FORWARD_INVALIDATION;
        reply->resp = (struct iovec){(char *)input.iov_base + strlen(invalidate), *len - strlen(invalidate)};
    } else if (is_error(reply->resp, ERROR_UNKNOWN)) {
        reply->outcome = EXEC_NOT_KNOWN;
    } else if (is_error(reply->resp, "CLUSTERDOWN ")) {
        reply->outcome = EXEC_NO_LEADER;
    } else if (legacy_refusal_outcome(reply->resp) == EXEC_TUNNEL_CLOSED) {
        reply->outcome = EXEC_TUNNEL_CLOSED;
    }
    return FORWARD_WHOLE;
}

void legacy_reply_write(struct resp_buffer *out, struct resp_buffer *held, const struct forward_reply *reply)
{
    if (reply->kind == FORWARD_REPLY && held->len > 0) {
        resp_buffer_append(out, held->data, held->len);
        resp_buffer_fini(held);
    }
    struct resp_buffer *to = reply->kind == FORWARD_DECLINED || held->len > 0 ? held : out;
    if (reply->kind == FORWARD_INVALIDATION) {
        resp_buffer_append_text(to, invalidate);
    }
    resp_buffer_append(to, reply->resp.iov_base, reply->resp.iov_len);
    out->failed = out->failed || held->failed;
}
