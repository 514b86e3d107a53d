#include "store/script/pattern.h"

#include <assert.h>
#include <ctype.h>
#include <string.h>

#include "store/script/engine.h"

#define ESCAPE '%'
/* The host is polled after this many steps of matching. */
#define STEPS_PER_POLL 20000u

static void count(struct pattern_match *m, size_t steps)
{
    m->steps += steps < STEPS_PER_POLL ? (unsigned)steps : STEPS_PER_POLL;
    if (m->steps >= STEPS_PER_POLL) {
        m->steps = 0;
        interpreter_poll(m->lua);
    }
}

/* --- Classes of characters ---------------------------------------------------------------------------------------- */

/* Returns the end of the item that begins at `p`: a character, a class such as %a, or a set. */
static const char *item_end(struct pattern_match *m, const char *p)
{
    const char first = *p++;
    if (first == ESCAPE) {
        if (p == m->pattern_end) {
            luaL_error(m->lua, "malformed pattern (ends with '%%')");
        }
        return p + 1;
    }
    if (first != '[') {
        return p;
    }
    p += *p == '^' ? 1 : 0;
    do { /* a bracket at the beginning belongs to the set */
        if (p == m->pattern_end) {
            luaL_error(m->lua, "malformed pattern (missing ']')");
        }
        const char c = *p++;
        p += c == ESCAPE && p != m->pattern_end ? 1 : 0;
    } while (*p != ']');
    return p + 1;
}

static bool in_class(int c, int class)
{
    bool in;
    switch (tolower(class)) {
    case 'a':
        in = isalpha(c) != 0;
        break;
    case 'c':
        in = iscntrl(c) != 0;
        break;
    case 'd':
        in = isdigit(c) != 0;
        break;
    case 'l':
        in = islower(c) != 0;
        break;
    case 'p':
        in = ispunct(c) != 0;
        break;
    case 's':
        in = isspace(c) != 0;
        break;
    case 'u':
        in = isupper(c) != 0;
        break;
    case 'w':
        in = isalnum(c) != 0;
        break;
    case 'x':
        in = isxdigit(c) != 0;
        break;
    case 'z':
        in = c == 0;
        break;
    default:
        return class == c;
    }
    return in != (isupper(class) != 0);
}

/* True if `c` is in the set. `p` is at the opening bracket of the set, `end` at the closing one. */
static bool in_set(int c, const char *p, const char *end)
{
    const bool wanted = p[1] != '^';
    p += wanted ? 1 : 2;
    for (; p < end; p++) {
        if (*p == ESCAPE) {
            p++;
            if (in_class(c, (unsigned char)*p)) {
                return wanted;
            }
        } else if (p[1] == '-' && p + 2 < end) {
            if ((unsigned char)p[0] <= c && c <= (unsigned char)p[2]) {
                return wanted;
            }
            p += 2;
        } else if ((unsigned char)*p == c) {
            return wanted;
        }
    }
    return !wanted;
}

/* True if the character at `at` matches the item. */
static bool is_in(const struct pattern_match *m, const char *at, const char *item, const char *end)
{
    if (at >= m->text_end) {
        return false;
    }
    const int c = (unsigned char)*at;
    switch (*item) {
    case '.':
        return true;
    case ESCAPE:
        return in_class(c, (unsigned char)item[1]);
    case '[':
        return in_set(c, item, end - 1);
    default:
        return (unsigned char)*item == c;
    }
}

/* --- Choices ------------------------------------------------------------------------------------------------------ */

static void push_choice(struct pattern_match *m, struct pattern_choice choice)
{
    if (m->n_choices == m->choices_capacity) {
        if (m->choices_capacity >= PATTERN_CHOICES_MAX) {
            luaL_error(m->lua, "pattern too complex");
        }
        /* Let Lua own the memory, since an error may unwind this function at any time. */
        struct pattern_choice *grown = lua_newuserdata(m->lua, 4 * (size_t)m->choices_capacity * sizeof *grown);
        memcpy(grown, m->choices, m->n_choices * sizeof *grown);
        m->choices = grown;
        m->choices_capacity *= 4;
        lua_replace(m->lua, m->place);
    }
    m->choices[m->n_choices++] = choice;
}

/* Backtracks to the newest choice after a mismatch, and takes its next alternative. Returns false if none is left. */
static bool choose_again(struct pattern_match *m, const char **at, const char **pattern)
{
    while (m->n_choices > 0) {
        struct pattern_choice *c = &m->choices[m->n_choices - 1];
        switch (c->kind) {
        case CHOICE_REOPEN:
            m->captures[c->capture].len = PATTERN_CAPTURE_OPEN;
            break;
        case CHOICE_DROP:
            m->level--;
            break;
        case CHOICE_LESS:
            c->at--;
            *at = c->at;
            *pattern = c->pattern;
            m->n_choices -= c->at == c->least ? 1 : 0;
            return true;
        case CHOICE_MORE:
            if (is_in(m, c->at, c->item, c->pattern - 1)) {
                c->at++;
                *at = c->at;
                *pattern = c->pattern;
                return true;
            }
            break;
        case CHOICE_OTHER:
            *at = c->at;
            *pattern = c->pattern;
            m->n_choices--;
            return true;
        }
        m->n_choices--;
    }
    return false;
}

/* --- Items -------------------------------------------------------------------------------------------------------- */

static const char *begin_capture(struct pattern_match *m, const char *at, const char *p)
{
    const bool is_position = p[1] == ')';
    if (m->level == PATTERN_CAPTURES_MAX) {
        luaL_error(m->lua, "too many captures");
    }
    m->captures[m->level++] =
        (struct pattern_capture){at, is_position ? PATTERN_CAPTURE_POSITION : PATTERN_CAPTURE_OPEN};
    push_choice(m, (struct pattern_choice){.kind = CHOICE_DROP});
    return p + (is_position ? 2 : 1);
}

static void end_capture(struct pattern_match *m, const char *at)
{
    int i = m->level - 1;
    while (i >= 0 && m->captures[i].len != PATTERN_CAPTURE_OPEN) {
        i--;
    }
    if (i < 0) {
        luaL_error(m->lua, "invalid pattern capture");
        return;
    }
    m->captures[i].len = at - m->captures[i].begin;
    push_choice(m, (struct pattern_choice){.kind = CHOICE_REOPEN, .capture = i});
}

/* Matches %bxy, the text from an x to its balancing y. Returns the end of the match, or NULL if there is none. */
static const char *match_balanced(struct pattern_match *m, const char *at, const char *p)
{
    if (m->pattern_end - p < 2) {
        luaL_error(m->lua, "unbalanced pattern");
    }
    if (at >= m->text_end || *at != p[0]) {
        return NULL;
    }
    size_t open = 1;
    for (const char *from = at++; at < m->text_end; at++) {
        if (*at == p[1]) {
            if (--open == 0) {
                count(m, (size_t)(at - from));
                return at + 1;
            }
        } else if (*at == p[0]) {
            open++;
        }
    }
    count(m, STEPS_PER_POLL);
    return NULL;
}

/* Matches %f[set], the position between a character that is not in the set and one that is. */
static bool match_frontier(struct pattern_match *m, const char *at, const char **p)
{
    if (**p != '[') {
        luaL_error(m->lua, "missing '[' after '%%f' in pattern");
    }
    const char *end = item_end(m, *p), *set = *p;
    const int before = at == m->text ? 0 : (unsigned char)at[-1];
    const int after = at == m->text_end ? 0 : (unsigned char)*at;
    *p = end;
    return !in_set(before, set, end - 1) && in_set(after, set, end - 1);
}

/* Matches a back reference such as %1. Returns the end of the match, or NULL if there is none. */
static const char *match_again(struct pattern_match *m, const char *at, char digit)
{
    const int i = digit - '1';
    if (i < 0 || i >= m->level || m->captures[i].len == PATTERN_CAPTURE_OPEN) {
        luaL_error(m->lua, "invalid capture index");
        return NULL;
    }
    const ptrdiff_t len = m->captures[i].len;
    if (len < 0 || m->text_end - at < len || memcmp(m->captures[i].begin, at, (size_t)len) != 0) {
        return NULL;
    }
    count(m, (size_t)len);
    return at + len;
}

/* Matches an item with its quantifier: ?, *, + or -. Returns NULL if it does not match. */
static const char *match_item(struct pattern_match *m, const char *at, const char **p)
{
    const char *item = *p, *end = item_end(m, item);
    const char how = end == m->pattern_end ? '\0' : *end;
    const bool matches = is_in(m, at, item, end);
    if (strchr("?*+-", how) == NULL || how == '\0') {
        *p = end;
        return matches ? at + 1 : NULL;
    }
    *p = end + 1;
    if (how == '-') {
        push_choice(m, (struct pattern_choice){.kind = CHOICE_MORE, .at = at, .item = item, .pattern = end + 1});
        return at;
    }
    if (!matches) {
        return how == '+' ? NULL : at;
    }
    if (how == '?') {
        push_choice(m, (struct pattern_choice){.kind = CHOICE_OTHER, .at = at, .pattern = end + 1});
        return at + 1;
    }
    const char *least = how == '+' ? at + 1 : at, *from = at;
    for (at++; is_in(m, at, item, end); at++) {
    }
    count(m, (size_t)(at - from));
    if (at > least) {
        push_choice(m, (struct pattern_choice){.kind = CHOICE_LESS, .at = at, .least = least, .pattern = end + 1});
    }
    return at;
}

/* Matches %b, %f, %1 and the like, or an item that begins with the escape character. */
static const char *match_escaped(struct pattern_match *m, const char *at, const char **p)
{
    const char kind = *p + 1 == m->pattern_end ? '\0' : (*p)[1];
    if (kind == 'b') {
        at = match_balanced(m, at, *p + 2);
        *p += 4;
        return at;
    }
    if (kind == 'f') {
        *p += 2;
        return match_frontier(m, at, p) ? at : NULL;
    }
    if (isdigit((unsigned char)kind)) {
        *p += 2;
        return match_again(m, at, kind);
    }
    return match_item(m, at, p);
}

const char *pattern_match(struct pattern_match *m, const char *at, const char *p)
{
    m->level = 0;
    m->n_choices = 0;
    while (p != m->pattern_end) {
        count(m, 1);
        if (*p == '(') {
            p = begin_capture(m, at, p);
        } else if (*p == ')') {
            end_capture(m, at);
            p++;
        } else if (*p == '$' && p + 1 == m->pattern_end) {
            at = at == m->text_end ? at : NULL;
            p++;
        } else {
            at = *p == ESCAPE ? match_escaped(m, at, &p) : match_item(m, at, &p);
        }
        if (at == NULL && !choose_again(m, &at, &p)) {
            return NULL;
        }
        assert(at != NULL);
    }
    return at;
}

void pattern_begin(struct pattern_match *m, lua_State *lua, const char *text, size_t len, const char *pattern)
{
    m->text = text;
    m->text_end = text + len;
    m->pattern_end = pattern + strlen(pattern);
    m->lua = lua;
    m->steps = 0;
    m->choices = m->inline_choices;
    m->choices_capacity = PATTERN_CHOICES_INLINE;
    lua_pushnil(lua);
    m->place = lua_gettop(lua);
}
