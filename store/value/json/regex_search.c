#include "store/value/json/regex.h"

#define WORK_CHARACTER 64u
#define WORK_STEP 32u

/* The steps at which the automaton is, between two characters. */
struct states {
    int32_t n;
    uint16_t at[REGEX_STEPS_MAX + 1];
    bool has[REGEX_STEPS_MAX + 1];
};

struct matcher {
    const struct regex *regex;
    struct json_document *document;
    int32_t before, after; /* the characters before and after the current position */
};

static void clear(struct states *states, const struct regex *regex)
{
    states->n = 0;
    memset(states->has, 0, ((size_t)regex->n + 1) * sizeof *states->has);
}

static void add(struct states *states, int32_t at)
{
    if (!states->has[at]) {
        states->has[at] = true;
        states->at[states->n++] = (uint16_t)at;
    }
}

static bool require_ascii(const struct matcher *m, int32_t code)
{
    return json_check(m->document, code < 128 ? JSON_OK : JSON_REGEX_NOT_ASCII);
}

static bool is_in_word(const struct matcher *m, int32_t code)
{
    return require_ascii(m, code) && (regex_is_letter(code) || (code >= '0' && code <= '9') || code == '_');
}

static bool is_in_set(const struct matcher *m, const struct regex_step *set)
{
    const int32_t code = m->after, twin = (set->b & REGEX_ANY_CASE) != 0 && regex_is_letter(code) ? code ^ 0x20 : code;
    bool is_in = false;

    for (const struct regex_step *range = set + 1; range <= set + set->a && !is_in; range++) {
        is_in = (code >= range->a && code <= range->b) || (twin >= range->a && twin <= range->b);
    }
    return ((set->b & REGEX_OF_WORDS) == 0 || require_ascii(m, code)) && is_in != ((set->b & REGEX_NEGATED) != 0);
}

/* For a step that consumes no character: true if the automaton may continue with the next step. */
static bool passes(const struct matcher *m, const struct regex_step *step)
{
    if (step->op == REGEX_BOUNDARY) {
        return (is_in_word(m, m->before) == is_in_word(m, m->after)) == (step->b == REGEX_NEGATED);
    }
    return step->op == REGEX_FORK || (step->op == REGEX_BEGIN && m->before == REGEX_NO_CHARACTER) ||
           (step->op == REGEX_END && m->after == REGEX_NO_CHARACTER);
}

/* Adds to `now` what needs no character, and to `next` what the next character leads to. Returns the work. */
static uint64_t advance(const struct matcher *m, struct states *now, struct states *next)
{
    uint64_t steps = 0;

    for (int32_t i = 0; i < now->n && now->at[i] < m->regex->n; i++, steps++) {
        const int32_t at = now->at[i];
        const struct regex_step *step = &m->regex->steps[at];
        if (step->op == REGEX_JUMP || step->op == REGEX_FORK) {
            add(now, at + step->a);
        }
        if (step->op == REGEX_SET && is_in_set(m, step)) {
            add(next, at + 1 + step->a);
        } else if (passes(m, step)) {
            add(now, at + 1);
        }
        steps += step->op == REGEX_SET ? (uint64_t)step->a : 0;
    }
    return WORK_CHARACTER + WORK_STEP * steps;
}

bool regex_search(const struct regex *regex, struct json_document *document, const struct json_node *text)
{
    struct matcher m = {regex, document, REGEX_NO_CHARACTER, REGEX_NO_CHARACTER};
    struct states states[2];
    const char *at = text->text + 1;

    clear(&states[0], regex);
    for (unsigned i = 0;; i = 1 - i) {
        struct states *now = &states[i], *next = &states[1 - i];
        m.before = m.after;
        m.after = regex_next_character(&at);
        add(now, 0);
        clear(next, regex);
        const bool ok = json_work(document, advance(&m, now, next));
        if (!ok || now->has[regex->n] || m.after == REGEX_NO_CHARACTER) {
            return ok && now->has[regex->n];
        }
    }
}
