/* Compiles a path. Each state of the parser is a function that reads a little and returns the next state. Operators
 * wait on a stack for their right operands, together with open brackets and parentheses. */
#include "base/levels.h"
#include "store/value/json/path_program.h"
#include "store/value/json/text.h"

/* The largest index that RFC 9535, section 2.1, allows. */
#define INDEX_MAX ((INT64_C(1) << 53) - 1)

static const char NO_REGEX[] = "regular expressions are not supported";

enum state { AT_SEGMENT, AT_SELECTOR, AFTER_SELECTOR, AT_OPERAND, AFTER_OPERAND, DONE };

/* The types of RFC 9535, section 2.4.1. TYPE_PICKED is for nodes that a slice or several selectors have picked. */
enum type { TYPE_SINGULAR, TYPE_NODES, TYPE_PICKED, TYPE_VALUE, TYPE_LOGICAL };

struct pending {
    enum path_op op;
    uint32_t step; /* where a loop begins */
};

struct compiler {
    struct json_path *path;
    const char *begin, *at, *end;
    struct json_error *error;
    bool has_regex; /* the feature level allows `=~` */
    enum type type; /* the type of the query or operand that was read last */
    unsigned n_pending;
    struct pending pending[PATH_NESTING_MAX];
};

static enum state fail(struct compiler *c, const char *reason)
{
    if (c->error->status == JSON_OK) {
        *c->error = (struct json_error){JSON_BAD_PATH, reason, (size_t)(c->at - c->begin)};
    }
    return DONE;
}

/* --- Tokens ------------------------------------------------------------------------------------------------------- */

static bool sees(const struct compiler *c, const char *any_of)
{
    return c->at < c->end && *c->at != 0 && strchr(any_of, *c->at) != NULL;
}

static inline bool take(struct compiler *c, const char *word)
{
    const size_t len = strlen(word);
    const bool found = (size_t)(c->end - c->at) >= len && memcmp(c->at, word, len) == 0;
    c->at += found ? len : 0;
    return found;
}

static void skip_blanks(struct compiler *c)
{
    while (c->at < c->end && (*c->at == ' ' || *c->at == '\t' || *c->at == '\n' || *c->at == '\r')) {
        c->at++;
    }
}

static bool sees_digit(const struct compiler *c)
{
    return c->at < c->end && *c->at >= '0' && *c->at <= '9';
}

/* Reads an integer and the blanks around it. Returns PATH_OMITTED if there is none. */
static int64_t take_integer(struct compiler *c)
{
    int64_t value = 0;
    skip_blanks(c);
    const bool is_negative = take(c, "-");
    const char *digits = c->at;
    while (sees_digit(c) && value <= INDEX_MAX) {
        value = value * 10 + (*c->at++ - '0');
    }
    const ptrdiff_t n = c->at - digits;
    if (value > INDEX_MAX || (is_negative && value == 0) || (n > 1 && *digits == '0')) {
        (void)fail(c, "expected an integer below 2^53, without leading zeros");
    }
    skip_blanks(c);
    return n == 0 ? PATH_OMITTED : is_negative ? -value : value;
}

/* --- Output ------------------------------------------------------------------------------------------------------- */

static void emit(struct compiler *c, struct path_step step)
{
    json_buffer_add(&c->path->steps, &step, sizeof step);
}

static void emit_op(struct compiler *c, enum path_op op)
{
    emit(c, (struct path_step){.op = op});
}

static void emit_wildcard(struct compiler *c, enum path_op op)
{
    c->type = c->type == TYPE_PICKED ? TYPE_PICKED : TYPE_NODES;
    emit_op(c, op);
}

/* Emits a step whose text is all of `texts` from `at` on. */
static void emit_text(struct compiler *c, enum path_op op, size_t at)
{
    emit(c, (struct path_step){.op = op, .text_at = (uint32_t)at, .text_len = (uint32_t)(c->path->texts.len - at)});
}

static void emit_json(struct compiler *c, enum path_op op, struct iovec text)
{
    struct json_parse parse = {0};
    const size_t at = c->path->texts.len;
    if (json_parse(text, &c->path->texts, &parse)) {
        emit_text(c, op, at);
    } else if (parse.error.status == JSON_BAD_TEXT) {
        (void)fail(c, parse.error.reason);
    } else {
        *c->error = parse.error;
    }
}

/* Emits a step for a string literal. `content` is the text between the two `quote` characters. */
static void emit_string(struct compiler *c, enum path_op op, struct iovec content, char quote)
{
    struct json_buffer text = {0};
    const char *at = content.iov_base, *end = at + content.iov_len;
    json_buffer_add_char(&text, '"');
    for (; at < end; at++) {
        const bool is_escaped = *at == '\\';
        at += is_escaped;
        if (is_escaped && *at != quote && (*at == '"' || *at == '\'')) {
            (void)fail(c, "only the enclosing kind of quote can be escaped");
        }
        json_buffer_add(&text, "\\", *at == '"' || (is_escaped && *at != '\''));
        json_buffer_add_char(&text, *at);
    }
    json_buffer_add_char(&text, '"');
    if (text.status == JSON_OK) {
        emit_json(c, op, json_buffer_bytes(&text));
    } else {
        c->error->status = text.status;
    }
    json_buffer_fini(&text);
}

static void push(struct compiler *c, enum path_op op)
{
    if (c->n_pending == PATH_NESTING_MAX) {
        (void)fail(c, "nested too deeply");
    } else {
        c->pending[c->n_pending++] = (struct pending){op, path_length(c->path)};
    }
}

static void open_loop(struct compiler *c, enum path_op op)
{
    push(c, op);
    emit_op(c, op);
}

static void close_loop(struct compiler *c, enum path_op op)
{
    const uint32_t first = c->pending[--c->n_pending].step;
    if (first < path_length(c->path)) { /* else memory has run out */
        path_steps(c->path)[first].partner = path_length(c->path);
    }
    emit(c, (struct path_step){.op = op, .partner = first});
}

/* --- Segments ----------------------------------------------------------------------------------------------------- */

static void read_quoted(struct compiler *c, enum path_op op)
{
    const char quote = *c->at++, *content = c->at;
    while (c->at < c->end && *c->at != quote) {
        c->at += *c->at == '\\' && c->end - c->at > 1 ? 2 : 1;
    }
    if (c->at == c->end) {
        (void)fail(c, "the string lacks its closing quote");
        return;
    }
    emit_string(c, op, arg_span(content, (size_t)(c->at - content)), quote);
    c->at++;
}

/* Beside the RFC's characters, RedisJSON allows some punctuation, and a digit at the start. */
static void read_bare_name(struct compiler *c)
{
    struct json_buffer *texts = &c->path->texts;
    const char *name = c->at;
    bool is_ascii = true;
    for (; c->at < c->end; c->at++) {
        const unsigned byte = (uint8_t)*c->at;
        if ((byte | 32) - 'a' >= 26 && byte < 128 && !sees_digit(c) && !sees(c, "_-:/$#%^+~`")) {
            break;
        }
        is_ascii = is_ascii && byte < 128;
    }
    const size_t len = (size_t)(c->at - name), at = texts->len;
    if (len == 0) {
        (void)fail(c, "expected a name, * or [");
    } else if (!is_ascii) {
        emit_string(c, PATH_NAME, arg_span(name, len), '"');
    } else {
        json_buffer_add_char(texts, '"');
        json_buffer_add(texts, name, len);
        json_buffer_add_char(texts, '"');
        emit_text(c, PATH_NAME, at);
    }
}

/* Reads the part of a segment that follows its dots, if it has any. */
static enum state read_segment(struct compiler *c)
{
    c->path->n_segments += c->n_pending == 0;
    open_loop(c, PATH_EACH);
    if (take(c, "[")) {
        return AT_SELECTOR;
    }
    if (take(c, "*")) {
        emit_wildcard(c, PATH_ALL);
    } else {
        read_bare_name(c);
    }
    close_loop(c, PATH_NEXT);
    return AT_SEGMENT;
}

static enum state at_segment(struct compiler *c)
{
    skip_blanks(c);
    if (take(c, "..")) {
        emit_wildcard(c, PATH_DESCEND);
        return read_segment(c);
    }
    if (take(c, ".") || sees(c, "[")) {
        return read_segment(c);
    }
    if (c->n_pending > 0) {
        return AFTER_OPERAND;
    }
    return c->at == c->end ? DONE : fail(c, "expected . or [; write other names as [\"name\"]");
}

static void read_subscript(struct compiler *c)
{
    struct path_step step = {.op = PATH_INDEX, .start = take_integer(c)};
    if (take(c, ":")) {
        c->type = TYPE_PICKED;
        step.op = PATH_SLICE;
        step.end = take_integer(c);
        step.stride = take(c, ":") ? take_integer(c) : PATH_OMITTED;
        step.stride = step.stride == PATH_OMITTED ? 1 : step.stride;
    } else if (step.start == PATH_OMITTED) {
        (void)fail(c, "expected a quoted name, an index, a slice, * or ?");
    }
    emit(c, step);
}

static enum state at_selector(struct compiler *c)
{
    skip_blanks(c);
    if (take(c, "?")) {
        open_loop(c, PATH_FILTER);
        return AT_OPERAND;
    }
    if (take(c, "*")) {
        emit_wildcard(c, PATH_ALL);
    } else if (sees(c, "\"'")) {
        read_quoted(c, PATH_NAME);
    } else {
        read_subscript(c);
    }
    return AFTER_SELECTOR;
}

static enum state after_selector(struct compiler *c)
{
    skip_blanks(c);
    if (take(c, ",")) {
        c->type = TYPE_PICKED;
        return AT_SELECTOR;
    }
    if (!take(c, "]")) {
        return fail(c, "expected , or ]");
    }
    close_loop(c, PATH_NEXT);
    return AT_SEGMENT;
}

/* --- Filters ------------------------------------------------------------------------------------------------------ */

static const char *const spellings[] = {
    [PATH_LENGTH] = "length(", [PATH_COUNT] = "count(",     [PATH_VALUE] = "value(", [PATH_NOT] = "!",
    [PATH_OR] = "||",          [PATH_AND] = "&&",           [PATH_EQUAL] = "==",     [PATH_UNEQUAL] = "!=",
    [PATH_LESS_EQUAL] = "<=",  [PATH_GREATER_EQUAL] = ">=", [PATH_LESS] = "<",       [PATH_GREATER] = ">",
    [PATH_MATCHES] = "=~"};

static bool take_operator(struct compiler *c, enum path_op first, enum path_op last, enum path_op *op)
{
    for (*op = first; *op <= last; ++*op) {
        if (take(c, spellings[*op])) {
            return true;
        }
    }
    return false;
}

static bool compares(enum path_op op)
{
    return op >= PATH_EQUAL && op <= PATH_GREATER;
}

/* Higher numbers bind more tightly. An open bracket or parenthesis has 0, since only its counterpart ends it. */
static unsigned precedence(enum path_op op)
{
    return op == PATH_NOT ? 4 : compares(op) ? 3 : op == PATH_AND ? 2 : op == PATH_OR ? 1 : 0;
}

/* As in RedisJSON, and unlike in the RFC, a query with a wildcard or filter may be compared: @.tags[*] == "new". */
static void check_operand(struct compiler *c, enum path_op op)
{
    if (op == PATH_COUNT || op == PATH_VALUE) {
        if (c->type > TYPE_PICKED) {
            (void)fail(c, "the function takes a path");
        }
    } else if (op == PATH_LENGTH || compares(op)) {
        if (c->type == TYPE_LOGICAL || c->type == TYPE_PICKED || (op == PATH_LENGTH && c->type == TYPE_NODES)) {
            (void)fail(c, "expected a single value");
        }
    } else if (c->type == TYPE_VALUE) {
        (void)fail(c, "a value must be compared with something");
    }
}

/* Emits the pending operators of at least this precedence. */
static void reduce(struct compiler *c, unsigned least)
{
    while (precedence(c->pending[c->n_pending - 1].op) >= least) {
        const enum path_op op = c->pending[--c->n_pending].op;
        check_operand(c, op);
        emit_op(c, op);
        c->type = TYPE_LOGICAL;
    }
}

static enum state read_literal(struct compiler *c)
{
    const char *literal = c->at;
    c->type = TYPE_VALUE;
    if (sees(c, "\"'")) {
        read_quoted(c, PATH_LITERAL);
        return AFTER_OPERAND;
    }
    if (!take(c, "true") && !take(c, "false") && !take(c, "null")) {
        while (sees(c, "0123456789+-.eE")) {
            c->at++;
        }
    }
    if (c->at == literal) {
        const char *refusal = c->has_regex ? "regular expressions are not supported in functions: use =~" : NO_REGEX;
        return fail(c, take(c, "match(") || take(c, "search(") ? refusal : "expected @, $, a literal or a function");
    }
    emit_json(c, PATH_LITERAL, arg_span(literal, (size_t)(c->at - literal)));
    return AFTER_OPERAND;
}

static enum state at_operand(struct compiler *c)
{
    enum path_op op = PATH_GROUP;
    skip_blanks(c);
    if (take(c, "(") || take_operator(c, PATH_LENGTH, PATH_NOT, &op)) {
        push(c, op);
        return AT_OPERAND;
    }
    if (!sees(c, "@$")) {
        return read_literal(c);
    }
    emit_op(c, *c->at++ == '@' ? PATH_CURRENT : PATH_ROOT);
    c->type = TYPE_SINGULAR;
    return AT_SEGMENT;
}

static enum state after_operand(struct compiler *c)
{
    enum path_op op;
    skip_blanks(c);
    if (!c->has_regex && take(c, "=~")) {
        return fail(c, NO_REGEX);
    }
    if (take_operator(c, PATH_OR, PATH_GREATER, &op)) {
        reduce(c, precedence(op));
        check_operand(c, op);
        push(c, op);
        return AT_OPERAND;
    }
    reduce(c, 1);
    op = c->pending[c->n_pending - 1].op;
    check_operand(c, op);
    if (op == PATH_FILTER) {
        close_loop(c, PATH_TEST);
        c->type = TYPE_NODES;
        return AFTER_SELECTOR;
    }
    if (!take(c, ")")) {
        return fail(c, "expected an operator or )");
    }
    c->n_pending--;
    c->type = op == PATH_GROUP ? TYPE_LOGICAL : TYPE_VALUE;
    if (op != PATH_GROUP) {
        emit_op(c, op);
    }
    return AFTER_OPERAND;
}

/* --- Interface ---------------------------------------------------------------------------------------------------- */

/* A legacy path may begin with a name, even one like `$ref`. */
static enum state at_start(struct compiler *c)
{
    emit_op(c, PATH_ROOT);
    if (take(c, "$") && sees(c, ".[ \t\n\r")) {
        return AT_SEGMENT;
    }
    c->at = c->begin;
    c->path->is_legacy = true;
    return sees(c, ".") ? AT_SEGMENT : read_segment(c);
}

bool json_path_init(struct json_path *path, struct iovec text, unsigned level, struct json_error *error)
{
    static enum state (*const states[])(struct compiler * c) = {[AT_SEGMENT] = at_segment,
                                                                [AT_SELECTOR] = at_selector,
                                                                [AFTER_SELECTOR] = after_selector,
                                                                [AT_OPERAND] = at_operand,
                                                                [AFTER_OPERAND] = after_operand};
    const char *begin = text.iov_len > 0 ? text.iov_base : "";
    *path = (struct json_path){.is_singular = true};
    *error = (struct json_error){0};
    if (text.iov_len == 1 && (*begin == '$' || *begin == '.')) {
        path->is_legacy = *begin == '.';
        return true;
    }
    struct compiler c = {.path = path,
                         .begin = begin,
                         .at = begin,
                         .end = begin + text.iov_len,
                         .error = error,
                         .has_regex = level >= LEVEL_REGEX};
    enum state state = text.iov_len <= JSON_PATH_BYTES_MAX ? at_start(&c) : fail(&c, "longer than 64 KiB");
    while (state != DONE && error->status == JSON_OK) {
        state = states[state](&c);
    }
    path->is_singular = c.type == TYPE_SINGULAR;
    if (path->steps.status != JSON_OK || path->texts.status != JSON_OK) {
        error->status = JSON_NO_MEMORY;
    }
    if (error->status != JSON_OK) {
        json_path_fini(path);
    }
    return error->status == JSON_OK;
}

void json_path_fini(struct json_path *path)
{
    json_buffer_fini(&path->steps);
    json_buffer_fini(&path->texts);
}

bool json_path_may_branch(struct iovec text)
{
    const char *at = text.iov_base;
    for (size_t i = 0; i < text.iov_len; i++) {
        if (at[i] == '*' || at[i] == '?' || at[i] == ',' || at[i] == ':' ||
            (at[i] == '.' && i > 0 && at[i - 1] == '.')) {
            return true;
        }
    }
    return false;
}
