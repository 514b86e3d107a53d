/* Reads the syntax of a command's arguments out of its row. store/command.h describes the notation. */
#include <assert.h>
#include <string.h>

#include "store/command.h"

#define DEPTH_MAX 8u

const char *const store_argument_type_names[] = {
    [ARGUMENT_STRING] = "string",         [ARGUMENT_INTEGER] = "integer",
    [ARGUMENT_DOUBLE] = "double",         [ARGUMENT_KEY] = "key",
    [ARGUMENT_PATTERN] = "pattern",       [ARGUMENT_UNIX_TIME] = "unix-time",
    [ARGUMENT_PURE_TOKEN] = "pure-token", [ARGUMENT_ONEOF] = "oneof",
    [ARGUMENT_BLOCK] = "block",
};
#define TYPES (sizeof store_argument_type_names / sizeof store_argument_type_names[0])

struct syntax {
    const char *at;
    struct store_argument *arguments;
    unsigned n, outermost;
    unsigned open[DEPTH_MAX]; /* the groups around the next argument */
    unsigned depth;
    int keys;       /* key arguments seen so far */
    int last_range; /* index of the last key range, to which all further keys belong */
};

static struct store_substring take(struct syntax *s, size_t len)
{
    const struct store_substring word = {.text = s->at, .len = len};
    s->at += len;
    return word;
}

static struct store_substring take_name(struct syntax *s)
{
    return take(s, strcspn(s->at, " []<>()|:@."));
}

static bool token_is(struct store_substring word, const char *text)
{
    return strlen(text) == word.len && memcmp(text, word.text, word.len) == 0;
}

/* Finds the argument type with this name. Returns false if there is none. */
static bool type_find(struct store_substring word, enum store_argument_type *type)
{
    for (size_t i = 0; i < TYPES; i++) {
        if (token_is(word, store_argument_type_names[i])) {
            *type = (enum store_argument_type)i;
            return true;
        }
    }
    return false;
}

/* Parses the suffix of an argument or a group: its version, and whether it may be repeated. */
static void take_suffix(struct syntax *s, struct store_argument *argument)
{
    if (*s->at == '@') {
        s->at++;
        const char *dots = strstr(s->at, "...");
        const size_t len = strcspn(s->at, " ]>)|");
        argument->since = take(s, dots != NULL && dots < s->at + len ? (size_t)(dots - s->at) : len);
    }
    if (strncmp(s->at, "...", 3) == 0) {
        s->at += 3;
        argument->multiple = true;
        argument->multiple_token = *s->at == '+';
        s->at += argument->multiple_token ? 1 : 0;
    }
}

/* Parses an argument's type. `<` or `(` opens a group instead, which contains the arguments that follow. */
static void take_type(struct syntax *s, unsigned index)
{
    struct store_argument *argument = &s->arguments[index];
    if (*s->at == '<' || *s->at == '(') {
        assert(s->depth < DEPTH_MAX);
        argument->type = *s->at == '<' ? ARGUMENT_ONEOF : ARGUMENT_BLOCK;
        s->open[s->depth++] = index;
        s->at++;
        return;
    }
    argument->type = token_is(argument->name, "key") ? ARGUMENT_KEY : ARGUMENT_STRING;
    if (*s->at == ':') {
        s->at++;
        const struct store_substring type = take(s, strcspn(s->at, " ]>)|@."));
        if (!type_find(type, &argument->type)) {
            argument->name.len += 1 + type.len; /* a name with a colon in it, as "ip:port" */
        }
    }
    if (argument->type == ARGUMENT_KEY) {
        argument->key_range = s->keys < s->last_range ? s->keys++ : s->last_range;
    }
    take_suffix(s, argument);
}

static void take_argument(struct syntax *s, bool optional)
{
    assert(s->n < COMMAND_ARGUMENTS_MAX);
    const unsigned index = s->n++;
    struct store_argument *argument = &s->arguments[index];
    *argument = (struct store_argument){.name = take_name(s), .optional = optional, .key_range = -1};
    *(s->depth > 0 ? &s->arguments[s->open[s->depth - 1]].inside : &s->outermost) += 1;
    const char first = argument->name.text[0];
    if ((first >= 'A' && first <= 'Z') || first == '=' || first == '~' || first == '*' || first == '$') {
        argument->token = argument->name;
        if (s->at[0] != ' ' || s->at[1] < 'a' || s->at[1] > 'z') {
            argument->type = ARGUMENT_PURE_TOKEN;
            take_suffix(s, argument);
            return;
        }
        s->at++;
        argument->name = take_name(s);
    }
    take_type(s, index);
}

unsigned store_command_arguments(const struct store_command *command, struct store_argument to[COMMAND_ARGUMENTS_MAX],
                                 unsigned *outermost)
{
    struct syntax s = {.at = command->arguments != NULL ? command->arguments : "", .arguments = to};
    s.last_range = command->keys[0].use == 0 || command->keys[1].use != 0;
    bool optional = false;
    while (*s.at != '\0') {
        switch (*s.at) {
        case '[':
            optional = true;
            s.at++;
            break;
        case ' ':
        case '|':
        case ']':
            s.at++;
            break;
        case '>':
        case ')':
            assert(s.depth > 0);
            s.at++;
            take_suffix(&s, &to[s.open[--s.depth]]);
            break;
        default:
            take_argument(&s, optional);
            optional = false;
        }
    }
    assert(s.depth == 0);
    *outermost = s.outermost;
    return s.n;
}
