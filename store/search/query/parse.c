#include "store/search/query/parse.h"

#include "store/search/query/clause.h"
#include "store/search/query/operand.h"

#define DEPTH_MAX 256u
#define TEXT_BYTES_MAX ((size_t)1024 * 1024)

enum operation {
    OPERATION_GROUP,
    OPERATION_OR,
    OPERATION_AND,
    OPERATION_WORDS, /* AND between two plain words */
    OPERATION_FIELD,
    OPERATION_OPTIONAL,
    OPERATION_NOT
};

/* The precedence of each operator, by dialect. Higher ones bind more tightly. */
static const unsigned precedences[][OPERATION_NOT + 1] = {
    [1] = {[OPERATION_OPTIONAL] = 1,
           [OPERATION_NOT] = 2,
           [OPERATION_AND] = 3,
           [OPERATION_FIELD] = 4,
           [OPERATION_OR] = 5,
           [OPERATION_WORDS] = 6},
    [2] = {[OPERATION_OR] = 1,
           [OPERATION_AND] = 2,
           [OPERATION_WORDS] = 2,
           [OPERATION_FIELD] = 3,
           [OPERATION_OPTIONAL] = 3,
           [OPERATION_NOT] = 3},
};

struct parser {
    struct scanner scanner;
    uint64_t fields;        /* the fields in which words are searched */
    struct clause *operand; /* the last operand, or what operators have made of it */
    bool is_word;           /* the last operand was a plain word */
    unsigned depth;
    struct pending {
        enum operation operation;
        struct clause *left;
        uint64_t fields; /* the parser's `fields`, to be restored after the operator */
    } stack[DEPTH_MAX];
};

static bool is_at_word(const struct scanner *s)
{
    return analyzer_word_bytes(arg_span(s->at, s->end - s->at > 2 ? 2 : (size_t)(s->end - s->at))) > 0;
}

/* As in documents, punctuation without a meaning separates words. Returns the next byte, as scanner_peek does. */
static int skip_separators(struct scanner *s)
{
    static const char meaningful[] = "()[]{}|@$%*-~:;";
    int c;
    while ((c = scanner_peek(s)) >= 0 && !is_at_word(s) && memchr(meaningful, c, sizeof meaningful - 1) == NULL &&
           !scanner_at_quote(s) && !(c == '=' && s->end - s->at > 1 && s->at[1] == '>')) {
        s->at++;
    }
    return c;
}

static void push(struct parser *p, enum operation operation)
{
    if (p->depth == DEPTH_MAX) {
        scanner_fail(&p->scanner, "the query is nested too deeply");
    } else {
        p->stack[p->depth++] = (struct pending){operation, p->operand, p->fields};
    }
}

/* Returns the clause for a `@field:(...)` with only stop words, which no index has. Leaving the filter out would widen
 * the result, which a caller may go on to delete. So the clause matches no document, whether it is negated or not. */
static struct clause *undecidable_filter(const struct parser *p)
{
    struct query *q = p->scanner.query;
    bool is_negated = false;

    for (unsigned i = 0; i < p->depth; i++) {
        is_negated = is_negated != (p->stack[i].operation == OPERATION_NOT);
    }
    return is_negated ? clause_all(q) : clause_not(q, clause_all(q));
}

/* Applies the pending operators that have at least this precedence. */
static void reduce(struct parser *p, unsigned precedence)
{
    struct query *q = p->scanner.query;
    while (p->depth > 0 && precedences[q->dialect][p->stack[p->depth - 1].operation] >= precedence) {
        const struct pending *top = &p->stack[--p->depth];
        p->fields = top->fields;
        if (top->operation == OPERATION_NOT) {
            p->operand = clause_not(q, p->operand);
        } else if (top->operation == OPERATION_OPTIONAL) {
            p->operand = p->operand != NULL ? clause_join(q, CLAUSE_OR, clause_all(q), p->operand) : NULL;
        } else if (top->operation != OPERATION_FIELD) {
            p->operand = clause_join(q, top->operation == OPERATION_OR ? CLAUSE_OR : CLAUSE_AND, top->left, p->operand);
        } else if (p->operand == NULL && !p->is_word) {
            p->operand = undecidable_filter(p);
        }
    }
}

/* Parses a list of text fields, such as `@first|second:`. */
static void push_text_fields(struct parser *p, const struct search_field *field)
{
    struct scanner *s = &p->scanner;
    push(p, OPERATION_FIELD);
    for (p->fields = 0; field != NULL; field = scanner_take(s, "|") ? scanner_field(s) : NULL) {
        if (field->type != SEARCH_TEXT) {
            scanner_fail(s, "only TEXT fields can be searched together");
        }
        p->fields |= s->query->text_fields & UINT64_C(1) << field->number;
    }
    scanner_expect(s, ":");
}

/* Parses an operand, with the operators before it. */
static void parse_operand(struct parser *p)
{
    struct scanner *s = &p->scanner;
    for (;;) {
        (void)skip_separators(s);
        p->is_word = is_at_word(s);
        if (scanner_take(s, "(")) {
            push(p, OPERATION_GROUP);
        } else if (scanner_negative_bytes(s) == 0 && scanner_take(s, "-")) {
            push(p, OPERATION_NOT);
        } else if (scanner_take(s, "~")) {
            push(p, OPERATION_OPTIONAL);
        } else if (!scanner_take(s, "@")) {
            p->operand = operand_text(s, p->fields);
            return;
        } else {
            const struct search_field *field = scanner_field(s);
            if (field != NULL && field->type != SEARCH_TEXT) {
                p->operand = operand_field(s, field);
                return;
            }
            push_text_fields(p, field);
        }
    }
}

/* Parses what may follow an operand: closing parentheses, attributes and KNN. */
static void parse_suffixes(struct parser *p)
{
    struct scanner *s = &p->scanner;
    struct query *q = s->query;

    for (; skip_separators(s) >= 0; p->is_word = false) {
        if (scanner_take(s, ")")) {
            reduce(p, 1);
            if (p->depth == 0) {
                scanner_fail(s, "this parenthesis was not opened");
                return;
            }
            p->depth--;
        } else if (!scanner_take(s, "=>")) {
            return;
        } else if (q->knn == NULL && scanner_take(s, "[")) {
            reduce(p, 1);
            for (unsigned i = 0; i < p->depth; i++) {
                if (p->stack[i].operation != OPERATION_GROUP) {
                    scanner_fail(s, "KNN must apply to the whole query");
                }
            }
            operand_knn(s);
        } else {
            scanner_expect(s, "{");
            operand_attributes(s, q->knn != NULL ? q->knn : p->operand);
        }
    }
}

static bool is_in_filter(const struct parser *p)
{
    bool is_in = false;

    for (unsigned i = 1; i < p->depth; i++) {
        is_in = is_in || (p->stack[i - 1].operation == OPERATION_FIELD && p->stack[i].operation == OPERATION_GROUP);
    }
    return is_in;
}

/* The weakest pending operator that ends where this one begins. In dialect 1, `~` reaches up to the next `~`, and `-`
 * up to the next `-`, `~` or phrase. */
static enum operation weakest_ended(struct scanner *s, enum operation operation)
{
    const int c = s->query->dialect == 1 && operation == OPERATION_AND ? scanner_peek(s) : -1;

    if (c == '~') {
        return OPERATION_OPTIONAL;
    }
    return c == '"' || (c == '-' && scanner_negative_bytes(s) == 0) ? OPERATION_NOT : operation;
}

/* Parses the explicit or implied operator between two operands. Returns false if the query ends here. */
static bool parse_operator(struct parser *p)
{
    struct scanner *s = &p->scanner;
    if (scanner_peek(s) < 0) {
        return false;
    }
    if (s->query->knn != NULL) {
        scanner_fail(s, "nothing may follow KNN");
    }
    scanner_refuse_dash(s, is_in_filter(p));
    const enum operation operation = scanner_take(s, "|")          ? OPERATION_OR
                                     : p->is_word && is_at_word(s) ? OPERATION_WORDS
                                                                   : OPERATION_AND;
    reduce(p, precedences[s->query->dialect][weakest_ended(s, operation)]);
    push(p, operation);
    return true;
}

void query_parse(struct query *q, struct iovec text)
{
    const char *begin = text.iov_len > 0 ? text.iov_base : "";
    struct parser p = {.scanner = {q, begin, begin, begin + text.iov_len, begin}, .fields = q->text_fields};

    if (text.iov_len > TEXT_BYTES_MAX) {
        search_fail(&q->error, "ERR a query has at most %zu bytes", TEXT_BYTES_MAX);
    }
    if (!query_spend(q, 20 * text.iov_len) || skip_separators(&p.scanner) < 0) {
        return;
    }
    do {
        parse_operand(&p);
        parse_suffixes(&p);
    } while (parse_operator(&p));
    reduce(&p, 1);
    if (p.depth > 0) {
        scanner_fail(&p.scanner, "expected `)`");
    }
    q->root = p.operand != NULL ? clause_join(q, CLAUSE_AND, p.operand, q->filter) : NULL;
}
