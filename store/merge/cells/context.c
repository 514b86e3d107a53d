#include "store/merge/cells/context.h"

#include "store/keyspace/databases/table.h"

/* A flag that is added to an encoded position if the context has slots. */
#define HAS_SLOTS (2 * TABLE_CURSOR_END)

static void context_copy(struct context *to, const struct context *from)
{
    if (to == from) {
        return;
    }
    to->position = from->position;
    to->has_slots = from->has_slots;
    vector_copy(&to->vector, &from->vector);
    if (from->has_slots) {
        to->slots = from->slots;
    }
}

void contexts_copy(struct contexts *to, const struct contexts *from)
{
    to->n = from->n;
    to->together = from->together;
    for (unsigned i = 0; i < from->n; i++) {
        context_copy(&to->at[i], &from->at[i]);
    }
}

bool contexts_have_slots(const struct contexts *contexts)
{
    bool have = false;
    for (unsigned i = 0; i < contexts->n; i++) {
        have = have || contexts->at[i].has_slots;
    }
    return have;
}

void contexts_apply(const struct contexts *contexts, uint64_t position, struct iovec name, struct vector *vector)
{
    const unsigned slot = contexts_have_slots(contexts) ? together_slot(&contexts->together, name) : 0;
    for (const struct context *c = contexts->at; c < contexts->at + contexts->n; c++) {
        if (position < c->position && (!c->has_slots || slot_set_has(&c->slots, slot))) {
            (void)vector_join(vector, &c->vector);
        }
    }
}

/* True if `outer` applies to all keys of `inner`. */
static bool spans(const struct context *outer, const struct context *inner)
{
    return outer->position >= inner->position &&
           (!outer->has_slots || (inner->has_slots && slot_set_includes(&outer->slots, &inner->slots)));
}

/* Drops the contexts that `seen` covers: all of them if `within` is NULL, or else those that it spans. */
static void drop_covered(struct contexts *contexts, const struct context *within, const struct vector *seen)
{
    unsigned n = 0;
    for (const struct context *c = contexts->at; c < contexts->at + contexts->n; c++) {
        if ((within != NULL && !spans(within, c)) || !vector_covers(seen, &c->vector)) {
            context_copy(&contexts->at[n++], c);
        }
    }
    contexts->n = n;
}

bool contexts_add(struct contexts *contexts, const struct context *context, const struct together *together,
                  const struct vector *own)
{
    struct vector seen; /* the dots that all keys of the context have seen */
    if (context->position == 0 || (context->has_slots && slot_set_count(&context->slots) == 0)) {
        return true;
    }
    if (context->has_slots) {
        if (contexts_have_slots(contexts) && !together_equal(&contexts->together, together)) {
            return false;
        }
        contexts->together = *together;
    }
    vector_copy(&seen, own);
    for (const struct context *c = contexts->at; c < contexts->at + contexts->n; c++) {
        if (spans(c, context)) {
            (void)vector_join(&seen, &c->vector);
        }
    }
    if (vector_covers(&seen, &context->vector)) {
        return true;
    }
    vector_copy(&seen, own);
    (void)vector_join(&seen, &context->vector);
    drop_covered(contexts, context, &seen);
    if (contexts->n == CONTEXTS_MAX) {
        return false;
    }
    context_copy(&contexts->at[contexts->n++], context);
    return true;
}

void contexts_prune(struct contexts *contexts, const struct vector *own)
{
    drop_covered(contexts, NULL, own);
}

/* --- Bytes -------------------------------------------------------------------------------------------------------- */

static void slots_write(struct buffer *to, const struct slot_set *slots)
{
    unsigned first, last;
    for (unsigned from = 0; slot_set_next_range(slots, from, &first, &last); from = last + 1) {
        buffer_add_number(to, last + 1 - first);
        buffer_add_number(to, first - from);
    }
    buffer_add_number(to, 0);
}

static void slots_read(struct reader *r, struct slot_set *slots)
{
    *slots = (struct slot_set){{0}};
    for (uint64_t from = 0, n = take_number(r); r->ok && n > 0; n = take_number(r)) {
        const uint64_t skipped = take_number(r);
        r->ok = r->ok && n <= KEY_SLOTS && skipped <= KEY_SLOTS && from + skipped + n <= KEY_SLOTS;
        if (r->ok) {
            from += skipped + n;
            (void)slot_set_put(slots, (unsigned)(from - n), (unsigned)from, true);
        }
    }
}

void contexts_write(struct buffer *to, const struct contexts *contexts)
{
    char text[TOGETHER_TEXT_BYTES];
    buffer_add_fixed(to, contexts->n, 1);
    for (const struct context *c = contexts->at; c < contexts->at + contexts->n; c++) {
        buffer_add_number(to, c->position + (c->has_slots ? HAS_SLOTS : 0));
        vector_write(to, &c->vector, NULL);
        if (c->has_slots) {
            slots_write(to, &c->slots);
        }
    }
    if (contexts_have_slots(contexts)) {
        buffer_add_text(to, (struct iovec){text, together_format(&contexts->together, text)});
    }
}

void contexts_read(struct reader *r, struct contexts *contexts)
{
    const uint64_t n = take_fixed(r, 1);
    r->ok = r->ok && n <= CONTEXTS_MAX;
    for (contexts->n = 0; r->ok && contexts->n < n; contexts->n++) {
        struct context *c = &contexts->at[contexts->n];
        const uint64_t number = take_number(r);
        c->has_slots = (number & HAS_SLOTS) != 0;
        c->position = number & ~HAS_SLOTS;
        r->ok = r->ok && c->position <= TABLE_CURSOR_END;
        vector_read(r, &c->vector);
        if (c->has_slots) {
            slots_read(r, &c->slots);
        }
    }
    contexts->together = (struct together){0};
    if (contexts_have_slots(contexts)) {
        const struct iovec text = take_text(r, TOGETHER_TEXT_BYTES);
        r->ok = r->ok && together_parse(&contexts->together, text) == NULL;
    }
}
