#include "cmd/lockstepd/commands/usage.h"

#include <assert.h>
#include <stdio.h>

struct text {
    char *at;
    size_t len;
};

static void put(struct text *t, const char *before, struct store_substring word, const char *after)
{
    const int n =
        snprintf(t->at + t->len, USAGE_TEXT_MAX - t->len, "%s%.*s%s", before, (int)word.len, word.text, after);
    assert(n >= 0);
    t->len += (size_t)n;
    assert(t->len < USAGE_TEXT_MAX);
}

static void put_text(struct text *t, const char *text)
{
    put(t, "", (struct store_substring){"", 0}, text);
}

/* A group of arguments that is partly written. */
struct level {
    const struct store_argument *group; /* NULL at the outermost level */
    unsigned left;
};

static void put_end(struct text *t, const struct store_argument *argument)
{
    put_text(t, argument->multiple ? " ..." : "");
    put_text(t, argument->optional ? "]" : "");
}

void command_usage(const struct store_command *command, char text[USAGE_TEXT_MAX])
{
    struct store_argument arguments[COMMAND_ARGUMENTS_MAX];
    struct level levels[COMMAND_ARGUMENTS_MAX];
    struct text t = {.at = text};
    unsigned depth = 0, outermost;
    const unsigned n = store_command_arguments(command, arguments, &outermost);

    text[0] = '\0';
    levels[0] = (struct level){.group = NULL, .left = outermost};
    for (unsigned i = 0; i < n; i++) {
        const struct store_argument *a = &arguments[i];
        levels[depth].left--;
        put_text(&t, a->optional ? "[" : "");
        if (a->token.len > 0) {
            put(&t, "", a->token, a->type == ARGUMENT_PURE_TOKEN ? "" : " ");
        }
        if (a->inside > 0) {
            levels[++depth] = (struct level){.group = a, .left = a->inside};
            continue;
        }
        if (a->type != ARGUMENT_PURE_TOKEN) {
            put(&t, "<", a->name, ">");
        }
        put_end(&t, a);
        while (depth > 0 && levels[depth].left == 0) {
            put_end(&t, levels[depth--].group);
        }
        if (levels[depth].left > 0) {
            const bool choice = levels[depth].group != NULL && levels[depth].group->type == ARGUMENT_ONEOF;
            put_text(&t, choice ? "|" : " ");
        }
    }
}
