#include "cmd/lockstepd/control/balancer/goal.h"

#include <inttypes.h>
#include <stdio.h>

#include "store/arg.h"

static const char *const names[GOAL_KINDS] = {"none", "done", "stopped", "failed", "memory",
                                              "load", "auto", "move",    "remove"};
static const char *const aims[GOAL_AIMS] = {"", "load", "space"};

const char *goal_name(enum goal_kind kind)
{
    return names[kind];
}

bool goal_format(const struct goal *goal, char text[GOAL_TEXT_BYTES])
{
    const char *name = names[goal->kind];
    char slots[SLOT_SET_TEXT_MAX];

    switch (goal->kind) {
    case GOAL_FAILED:
        return snprintf(text, GOAL_TEXT_BYTES, "%s %s", name, goal->message) < (int)GOAL_TEXT_BYTES;
    case GOAL_AUTO:
        return snprintf(text, GOAL_TEXT_BYTES, "%s%s%s", name, goal->aim != AIM_MEMORY ? " " : "", aims[goal->aim]) > 0;
    case GOAL_MOVE:
        (void)slot_set_format(&goal->slots, slots);
        return snprintf(text, GOAL_TEXT_BYTES, "%s %u %s", name, goal->target, slots) < (int)GOAL_TEXT_BYTES;
    case GOAL_REMOVE:
        return snprintf(text, GOAL_TEXT_BYTES, "%s %" PRIu64, name, goal->leaving) < (int)GOAL_TEXT_BYTES;
    default:
        return snprintf(text, GOAL_TEXT_BYTES, "%s", name) < (int)GOAL_TEXT_BYTES;
    }
}

/* Takes the first word, and the blank after it, from `text`. */
static struct iovec take_word(struct iovec *text)
{
    char *begin = text->iov_base, *blank = text->iov_len > 0 ? memchr(begin, ' ', text->iov_len) : NULL;
    const struct iovec word = {begin, blank != NULL ? (size_t)(blank - begin) : text->iov_len};

    *text = blank != NULL ? (struct iovec){blank + 1, text->iov_len - word.iov_len - 1} : arg_of("");
    return word;
}

static bool parse_rest(struct goal *goal, struct iovec rest)
{
    uint64_t target = 0;

    switch (goal->kind) {
    case GOAL_FAILED:
        (void)snprintf(goal->message, sizeof goal->message, "%.*s", (int)rest.iov_len, (const char *)rest.iov_base);
        return true;
    case GOAL_AUTO:
        for (unsigned aim = AIM_LOAD; aim < GOAL_AIMS; aim++) {
            goal->aim = arg_is(rest, aims[aim]) ? (enum goal_aim)aim : goal->aim;
        }
        return rest.iov_len == 0 || goal->aim != AIM_MEMORY;
    case GOAL_MOVE:
        if (!arg_digits(take_word(&rest), &target) || target >= STORE_SHARDS_MAX) {
            return false;
        }
        goal->target = (unsigned)target;
        return slot_set_parse(&goal->slots, rest);
    case GOAL_REMOVE:
        return arg_digits(rest, &goal->leaving) && (goal->leaving & 1) == 0;
    default:
        return rest.iov_len == 0;
    }
}

void goal_parse(struct goal *goal, struct iovec text)
{
    const struct iovec name = take_word(&text);

    *goal = (struct goal){.kind = GOAL_NONE};
    for (unsigned kind = 0; kind < GOAL_KINDS; kind++) {
        goal->kind = arg_is(name, names[kind]) ? (enum goal_kind)kind : goal->kind;
    }
    if (!parse_rest(goal, text)) {
        *goal = (struct goal){.kind = GOAL_NONE};
    }
}
