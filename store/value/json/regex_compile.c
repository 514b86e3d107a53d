/* Jumps are relative, so the steps of an operand can be moved and repeated. */
#include "store/value/json/regex.h"

#define DEPTH_MAX 32u
#define CODE_MAX 0x1fffff
#define UNBOUNDED INT32_MAX
#define NOWHERE (-1)
#define WORK_BYTE 256u
#define WORK_STEP 16u

struct compiler {
    struct regex *regex;
    struct json_document *document;
    const char *at;
    int32_t operand; /* where the steps begin that a quantifier would repeat, or NOWHERE */
    unsigned depth;
    struct group {
        int32_t begin, branch; /* its first step, and that of its last alternative */
        int32_t flags;
    } groups[DEPTH_MAX];
};

/* Records an error unless `condition` holds. Returns false if there is an error, now or from before. */
static bool require(struct compiler *c, bool condition)
{
    return json_check(c->document, condition ? JSON_OK : JSON_BAD_REGEX);
}

static bool take(struct compiler *c, const char *word)
{
    const char *at = c->at;

    for (; *word != '\0'; word++) {
        if (regex_next_character(&at) != *word) {
            return false;
        }
    }
    c->at = at;
    return true;
}

static bool is_one_of(int32_t code, const char *set)
{
    return code > 0 && code < 128 && strchr(set, code) != NULL;
}

static void insert(struct compiler *c, int32_t at, struct regex_step step)
{
    struct regex *r = c->regex;

    if (require(c, r->n < REGEX_STEPS_MAX) && json_work(c->document, WORK_STEP * (uint64_t)(r->n - at + 1))) {
        memmove(r->steps + at + 1, r->steps + at, (size_t)(r->n++ - at) * sizeof step);
        r->steps[at] = step;
    }
}

static void emit(struct compiler *c, enum regex_op op, int32_t a, int32_t b)
{
    insert(c, c->regex->n, (struct regex_step){op, a, b});
}

/* --- Sets of characters ------------------------------------------------------------------------------------------- */

/* Reads \d, \s, \w or one of their opposites. Returns false if something else comes next. */
static bool read_class(struct compiler *c, int32_t *flags)
{
    static const struct {
        const char *name, *opposite, *ranges;
        int32_t flags;
    } classes[] = {{"\\d", "\\D", "09", 0}, {"\\s", "\\S", "\t\r  ", 0}, {"\\w", "\\W", "09AZ__az", REGEX_OF_WORDS}};

    for (size_t i = 0; i < sizeof classes / sizeof *classes; i++) {
        const bool is_opposite = take(c, classes[i].opposite);
        int32_t gap = 0;
        if (!is_opposite && !take(c, classes[i].name)) {
            continue;
        }
        for (const uint8_t *range = (const uint8_t *)classes[i].ranges; *range != 0; range += 2) {
            emit(c, REGEX_RANGE, is_opposite ? gap : range[0], is_opposite ? range[0] - 1 : range[1]);
            gap = range[1] + 1;
        }
        if (is_opposite) {
            emit(c, REGEX_RANGE, gap, CODE_MAX);
        }
        *flags |= classes[i].flags;
        return true;
    }
    return false;
}

static int32_t read_character(struct compiler *c, int32_t flags)
{
    const bool is_escaped = take(c, "\\");
    const int32_t code = regex_next_character(&c->at);

    if (is_escaped && is_one_of(code, "nrt")) {
        return code == 'n' ? '\n' : code == 'r' ? '\r' : '\t';
    }
    (void)require(c, is_escaped ? is_one_of(code, " !\"#$%&'()*+,-./:;=?@[\\]^_`{|}~") : code >= 0 && code != '[');
    (void)require(c, code < 128 || (flags & REGEX_ANY_CASE) == 0);
    return code;
}

/* Reads a character class after its `[`. Operators on sets are refused. */
static void read_brackets(struct compiler *c, int32_t *flags)
{
    *flags |= take(c, "^") ? REGEX_NEGATED : 0;
    do {
        if (require(c, !take(c, "&&") && !take(c, "--") && !take(c, "~~")) && !read_class(c, flags)) {
            const int32_t low = read_character(c, *flags);
            const bool is_range = c->at[0] == '-' && c->at[1] != ']' && c->at[1] != '-' && take(c, "-");
            const int32_t high = is_range ? read_character(c, *flags) : low;
            (void)require(c, low <= high);
            emit(c, REGEX_RANGE, low, high);
        }
    } while (c->document->status == JSON_OK && !take(c, "]"));
}

static void read_set(struct compiler *c)
{
    int32_t flags = c->groups[c->depth].flags;

    if (take(c, "[")) {
        read_brackets(c, &flags);
    } else if (take(c, ".")) {
        flags |= REGEX_NEGATED;
        emit(c, REGEX_RANGE, '\n', '\n');
    } else if (!read_class(c, &flags)) {
        const int32_t code = read_character(c, flags);
        emit(c, REGEX_RANGE, code, code);
    }
    insert(c, c->operand, (struct regex_step){REGEX_SET, c->regex->n - c->operand, flags});
}

/* --- Quantifiers and groups --------------------------------------------------------------------------------------- */

static void repeat(struct compiler *c, int32_t min, int32_t max)
{
    struct regex *r = c->regex;
    struct regex_step operand[REGEX_STEPS_MAX];

    if (!require(c, c->operand != NOWHERE && min <= max)) {
        return;
    }
    const int32_t len = r->n - c->operand, copies = max != UNBOUNDED ? max : min > 0 ? min : 1;
    memcpy(operand, r->steps + c->operand, (size_t)len * sizeof *operand);
    r->n = c->operand;
    for (int32_t i = 0; i < copies && json_work(c->document, WORK_STEP); i++) {
        if (i >= min) {
            emit(c, REGEX_FORK, len + 1, 0);
        }
        for (int32_t j = 0; j < len; j++) {
            insert(c, r->n, operand[j]);
        }
    }
    if (max == UNBOUNDED) {
        emit(c, REGEX_FORK, -len, 0);
    }
    (void)take(c, "?"); /* a lazy quantifier matches the same texts */
}

static int32_t read_count(struct compiler *c)
{
    int32_t count = 0;

    (void)require(c, *c->at >= '0' && *c->at <= '9');
    while (require(c, count <= REGEX_STEPS_MAX) && *c->at >= '0' && *c->at <= '9') {
        count = 10 * count + (*c->at++ - '0');
    }
    return count;
}

static void read_quantifier(struct compiler *c)
{
    const char kind = *c->at++;
    int32_t min = kind == '+', max = kind == '?' ? 1 : UNBOUNDED;

    if (kind == '{') {
        min = read_count(c);
        max = !take(c, ",") ? min : *c->at == '}' ? UNBOUNDED : read_count(c);
        (void)require(c, take(c, "}"));
    }
    repeat(c, min, max);
}

/* Ends an alternative: makes the jump at the end of the previous alternative lead here. */
static void end_branch(struct compiler *c)
{
    const struct group *group = &c->groups[c->depth];

    if (group->branch > group->begin) {
        c->regex->steps[group->branch - 1].a = c->regex->n - group->branch + 1;
    }
}

static void begin_branch(struct compiler *c)
{
    struct group *group = &c->groups[c->depth];

    insert(c, group->branch, (struct regex_step){REGEX_FORK, c->regex->n - group->branch + 2, 0});
    end_branch(c);
    emit(c, REGEX_JUMP, 1, 0);
    group->branch = c->regex->n;
}

static void open_group(struct compiler *c)
{
    const int32_t flags = !take(c, "?:") && take(c, "?i:") ? REGEX_ANY_CASE : c->groups[c->depth].flags;

    if (require(c, c->depth + 1 < DEPTH_MAX)) {
        c->groups[++c->depth] = (struct group){c->regex->n, c->regex->n, flags};
    }
}

static void read_element(struct compiler *c)
{
    c->operand = NOWHERE;
    if (take(c, "(?i)")) {
        c->groups[c->depth].flags = REGEX_ANY_CASE;
    } else if (take(c, "(")) {
        open_group(c);
    } else if (take(c, ")")) {
        end_branch(c);
        c->operand = require(c, c->depth > 0) ? c->groups[c->depth--].begin : NOWHERE;
    } else if (take(c, "|")) {
        begin_branch(c);
    } else if (take(c, "^") || take(c, "$")) {
        emit(c, c->at[-1] == '^' ? REGEX_BEGIN : REGEX_END, 0, 0);
    } else if (take(c, "\\b") || take(c, "\\B")) {
        emit(c, REGEX_BOUNDARY, 0, c->at[-1] == 'B' ? REGEX_NEGATED : 0);
    } else {
        c->operand = c->regex->n;
        read_set(c);
    }
}

bool regex_compile(struct regex *regex, struct json_document *document, const struct json_node *pattern)
{
    struct compiler c = {.regex = regex, .document = document, .at = pattern->text + 1, .operand = NOWHERE};

    regex->n = 0;
    while (*c.at != '"' && json_work(document, WORK_BYTE)) {
        const char *begin = c.at;
        (is_one_of((uint8_t)*c.at, "*+?{") ? read_quantifier : read_element)(&c);
        (void)json_work(document, WORK_BYTE * (uint64_t)(c.at - begin));
    }
    end_branch(&c);
    return require(&c, c.depth == 0);
}
