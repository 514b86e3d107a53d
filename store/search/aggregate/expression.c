#include "store/search/aggregate/expression.h"

#include <assert.h>

#include "base/text.h"
#include "store/search/aggregate/functions.h"

#define DEPTH_MAX 64u
#define INSTRUCTION_NS 15u

enum opcode {
    PUSH_CONSTANT,
    PUSH_COLUMN,   /* fails if the row has no value */
    PROBE_COLUMN,  /* does not fail if the row has no value */
    SHORT_CIRCUIT, /* if the top value's truth equals `constant`, skips the call at `target` with that result */
    CALL
};

struct agg_instruction {
    enum opcode opcode;
    unsigned n;           /* the column, or the number of arguments */
    struct cell constant; /* a literal, or a column's name for error messages */
    const struct agg_function *function;
    struct agg_instruction *next, *target;
};

struct compiler {
    struct agg_columns *columns;
    const char *begin, *at, *end;
    struct agg_instruction *last;
    unsigned height; /* the height of the machine's stack after the instruction `last` */
    unsigned depth;
    struct waiting {
        const struct agg_function *function; /* NULL for a plain parenthesis */
        unsigned base;                       /* the stack height below its arguments */
        struct agg_instruction *shortcut;
    } stack[DEPTH_MAX];
};

static void fail(struct compiler *c, const char *reason)
{
    search_fail(c->columns->error, "Syntax error at offset %td of the expression: %s", c->at - c->begin, reason);
}

/* Skips whitespace and returns the next byte, or -1 at the end of the text or after an error. */
static int peek(struct compiler *c)
{
    while (c->at < c->end && char_is_space(*c->at)) {
        c->at++;
    }
    return c->at < c->end && search_ok(c->columns->error) ? (uint8_t)*c->at : -1;
}

static bool take(struct compiler *c, char byte)
{
    const bool is_next = peek(c) == byte;
    c->at += is_next;
    return is_next;
}

static struct iovec take_word(struct compiler *c)
{
    const struct iovec word = arg_span(c->at, analyzer_word_bytes(arg_span(c->at, (size_t)(c->end - c->at))));
    c->at += word.iov_len;
    return word;
}

static struct cell unescaped(struct compiler *c, struct iovec raw)
{
    struct buffer text = {0};
    const struct iovec copy = arena_copy(&c->columns->arena, analyzer_normalize(&text, raw, ANALYZER_UNESCAPE_MARKS));

    buffer_fini(&text);
    return cell_of_text(copy);
}

static void emit(struct compiler *c, struct agg_instruction instruction)
{
    c->last->next = arena_alloc(&c->columns->arena, sizeof instruction);
    c->last = c->last->next;
    *c->last = instruction;
    if (instruction.opcode < SHORT_CIRCUIT && ++c->height > DEPTH_MAX) {
        fail(c, "it is nested too deeply");
    }
}

static void push(struct compiler *c, struct waiting waiting)
{
    if (c->depth == DEPTH_MAX) {
        fail(c, "it is nested too deeply");
    } else {
        c->stack[c->depth++] = waiting;
    }
}

static void pop(struct compiler *c)
{
    const struct waiting *top = &c->stack[--c->depth];
    const struct agg_function *f = top->function;
    const unsigned n = c->height - top->base;

    if (f == NULL ? n != 1 : n < f->args_min || n > f->args_max) {
        fail(c, "wrong number of arguments");
    } else if (f != NULL) {
        if (c->last->opcode == PUSH_COLUMN && strcmp(f->name, "exists") == 0) {
            c->last->opcode = PROBE_COLUMN;
        }
        emit(c, (struct agg_instruction){.opcode = CALL, .n = n, .function = f});
        c->height = top->base + 1;
    }
    if (top->shortcut != NULL) {
        top->shortcut->target = c->last;
    }
}

/* True if versions of RediSearch disagree on which of two operators in a row binds more tightly. */
static bool is_ambiguous(const struct agg_function *first, const struct agg_function *second)
{
    return (first->name[0] == '|' && second->name[0] == '&') ||
           (first->precedence == second->precedence && second->name[0] == '^') ||
           (strcmp(first->name, "!") == 0 && second->precedence > AGG_LOGICAL);
}

/* Emits the waiting operators that end before `next`. If `next` is NULL, emits all up to a parenthesis. */
static void reduce(struct compiler *c, const struct agg_function *next)
{
    for (const struct agg_function *top; c->depth > 0 && (top = c->stack[c->depth - 1].function) != NULL; pop(c)) {
        if (next != NULL && is_ambiguous(top, next)) {
            fail(c, "the order of these operators is ambiguous: add parentheses");
        }
        if (top->precedence < (next != NULL ? next->precedence : AGG_LOGICAL)) {
            return;
        }
    }
}

static struct cell read_string(struct compiler *c)
{
    const char quote = *c->at++, *begin = c->at;

    while (c->at < c->end && *c->at != quote) {
        c->at += *c->at == '\\' && c->end - c->at > 1 ? 2 : 1;
    }
    const struct iovec raw = arg_span(begin, (size_t)(c->at - begin));
    if (!take(c, quote)) {
        fail(c, "the closing quote is missing");
    }
    return unescaped(c, raw);
}

static struct cell read_literal(struct compiler *c)
{
    if (peek(c) == '"' || peek(c) == '\'') {
        return read_string(c);
    }
    const bool is_negative = !take(c, '+') && take(c, '-');
    double number = 0;
    (void)peek(c);
    const char *begin = c->at;
    if (arg_is(take_word(c), "NULL") && !is_negative) {
        return (struct cell){.kind = CELL_NULL};
    }
    while (c->at < c->end &&
           (*c->at == '.' || (c->at > begin && (c->at[-1] | 0x20) == 'e' && (*c->at == '-' || *c->at == '+')))) {
        c->at++;
        (void)take_word(c);
    }
    if (!number_parse_double(arg_span(begin, (size_t)(c->at - begin)), &number)) {
        c->at = begin;
        fail(c, "expected a number, a string, a @property or a function");
    }
    return cell_of_number(is_negative ? -number : number);
}

/* Reads a `!`, or a parenthesis with the name before it. Returns false if something else comes next. */
static bool read_opening(struct compiler *c)
{
    const bool negates = take(c, '!');
    const char *begin = c->at;
    const struct iovec name = negates ? arg_of("!") : take_word(c);

    if (!negates && !take(c, '(')) {
        c->at = begin;
        return false;
    }
    const struct agg_function *f = agg_function_find(name);
    if (f == NULL && name.iov_len > 0) {
        search_fail(c->columns->error, "Unknown function name '%.*s'", SEARCH_QUOTED(name));
    }
    push(c, (struct waiting){f, c->height, NULL});
    return true;
}

static void read_operand(struct compiler *c)
{
    while (read_opening(c)) {
    }
    if (take(c, '@')) {
        const struct cell name = unescaped(c, take_word(c));
        emit(c, (struct agg_instruction){
                    .opcode = PUSH_COLUMN, .n = agg_columns_use(c->columns, cell_text(name)), .constant = name});
    } else {
        emit(c, (struct agg_instruction){.opcode = PUSH_CONSTANT, .constant = read_literal(c)});
    }
    while (take(c, ')')) {
        reduce(c, NULL);
        if (c->depth == 0) {
            fail(c, "this parenthesis was not opened");
        } else {
            pop(c);
        }
    }
}

static void read_operator(struct compiler *c)
{
    if (take(c, ',')) {
        reduce(c, NULL);
        return;
    }
    const struct agg_function *f = c->end - c->at > 1 ? agg_function_find(arg_span(c->at, 2)) : NULL;
    f = f != NULL ? f : agg_function_find(arg_span(c->at, 1));
    if (f == NULL || f->args_min != 2) {
        fail(c, "expected an operator");
        return;
    }
    reduce(c, f);
    c->at += strlen(f->name);
    if (f->precedence == AGG_LOGICAL) {
        emit(c, (struct agg_instruction){.opcode = SHORT_CIRCUIT, .constant = cell_of_number(f->name[0] == '|')});
    }
    push(c, (struct waiting){f, c->height - 1, f->precedence == AGG_LOGICAL ? c->last : NULL});
}

const struct agg_instruction *agg_expression_compile(struct agg_columns *columns, struct iovec text)
{
    const char *begin = text.iov_len > 0 ? text.iov_base : "";
    struct agg_instruction head = {0};
    struct compiler c = {columns, begin, begin, begin + text.iov_len, .last = &head};

    for (read_operand(&c); peek(&c) >= 0; read_operand(&c)) {
        read_operator(&c);
    }
    reduce(&c, NULL);
    if (c.depth > 0 || c.height != 1) {
        fail(&c, c.depth > 0 ? "expected `)`" : "a comma may only separate arguments");
    }
    return head.next;
}

/* --- The machine -------------------------------------------------------------------------------------------------- */

/* Calls the instruction's function, and charges the budget for one pass over each argument. */
static struct cell call(struct agg_work *w, const struct agg_instruction *at, const struct cell *args)
{
    uint64_t ns = 0;

    for (unsigned i = 0; i < at->n; i++) {
        ns += args[i].len;
    }
    return agg_spend(w, ns) ? at->function->run(&(struct agg_call){w, at->function, args, at->n}) : (struct cell){0};
}

struct cell agg_expression_run(struct agg_work *w, const struct agg_instruction *first, const struct cell *row)
{
    struct cell stack[DEPTH_MAX] = {0};
    unsigned n = 0;

    for (const struct agg_instruction *at = first; at != NULL && agg_spend(w, INSTRUCTION_NS); at = at->next) {
        if (at->opcode == PUSH_COLUMN && row[at->n].kind == CELL_MISSING) {
            search_fail(w->error, "Could not find the value of `%.*s` in a row: test it with exists() first",
                        SEARCH_QUOTED(cell_text(at->constant)));
        } else if (at->opcode < SHORT_CIRCUIT) {
            assert(n < DEPTH_MAX);
            stack[n++] = at->opcode == PUSH_CONSTANT ? at->constant : row[at->n];
        } else if (at->opcode == CALL) {
            assert(n >= at->n);
            n -= at->n;
            stack[n] = call(w, at, &stack[n]);
            n++;
        } else {
            assert(n > 0);
            if (cell_is_true(stack[n - 1]) == cell_is_true(at->constant)) {
                stack[n - 1] = at->constant;
                at = at->target;
            }
        }
    }
    return stack[0];
}
