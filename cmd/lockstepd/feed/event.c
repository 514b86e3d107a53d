#include "cmd/lockstepd/feed/event.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/effect.h"
#include "store/slots_effect.h"
#include "store/together.h"

#define FIELDS_BYTES_MAX (80u + SLOT_SET_TEXT_MAX + TOGETHER_TEXT_BYTES)

enum event_flag {
    EVENT_ENDS = 1,       /* the last event of its transaction */
    EVENT_REMOVED = 2,    /* the key is gone */
    EVENT_EXPIRES = 4,    /* there is a deadline */
    EVENT_VALUE = 8,      /* the payload is the value of a string */
    EVENT_COMMAND = 16,   /* the payload is a command, as clients send it */
    EVENT_TOO_LARGE = 32, /* the payload was left out because of its size */
    EVENT_INNER = 64,     /* changes no key: sent only to readers of all keys, or with EVENT_ALL_KEYS */
    EVENT_ALL_KEYS = 128  /* concerns every prefix */
};

struct event {
    uint32_t bytes; /* the size including this header, which the word, the name and the payload follow */
    uint8_t flags;
    uint8_t part;
    uint8_t database;
    uint8_t word_len;
    uint32_t name_len;
    uint32_t has_fields; /* 1 for a shard's event, whose payload is field names and values, separated by blanks */
    uint64_t revision;
    uint64_t deadline_ms;
};
static_assert(sizeof(struct event) == 32, "part of the format");

/* --- Writing ------------------------------------------------------------------------------------------------------ */

/* Returns at least what write_args appends. */
static size_t args_bytes(const struct iovec *words, unsigned n)
{
    size_t bytes = 0;

    for (unsigned i = 0; i < n; i++) {
        bytes += words[i].iov_len + RESP_HEAD_MAX;
    }
    return bytes;
}

static void write_args(struct resp_buffer *to, const struct iovec *words, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        resp_write_bulk(to, words[i].iov_base, words[i].iov_len);
    }
}

/* Append an event up to its payload, and reserve `room` bytes for the payload. Returns NULL if out of memory. */
static char *begin(struct resp_buffer *to, const struct event *event, const char *word, struct iovec name, size_t room)
{
    char *at = resp_buffer_reserve_swappable(to, sizeof *event + event->word_len + name.iov_len + room);

    if (at != NULL) {
        memcpy(at, event, sizeof *event);
        memcpy(at + sizeof *event, word, event->word_len);
        at += sizeof *event + event->word_len;
        if (name.iov_len > 0) {
            memcpy(at, name.iov_base, name.iov_len);
        }
        to->len += sizeof *event + event->word_len + name.iov_len;
        at += name.iov_len;
    }
    return at;
}

/* The command's length is only known after it is written, so the event's header is corrected then. */
static void write_command(struct resp_buffer *to, size_t begun, const struct store_effect *effect)
{
    (void)resp_buffer_reserve_swappable(to, args_bytes(effect->head, effect->n_head) +
                                                args_bytes(effect->tail, effect->n_tail) + RESP_HEAD_MAX);
    resp_write_array(to, (size_t)effect->n_head + effect->n_tail);
    write_args(to, effect->head, effect->n_head);
    write_args(to, effect->tail, effect->n_tail);
    if (!to->failed) {
        const uint32_t bytes = (uint32_t)(to->len - begun);
        memcpy(to->data + begun + offsetof(struct event, bytes), &bytes, sizeof bytes);
    }
}

static uint8_t flags_of(const struct store_change *change, const struct store_effect *effect)
{
    static const uint8_t kinds[] = {[STORE_EFFECT_NONE] = 0,
                                    [STORE_EFFECT_VALUE] = EVENT_VALUE,
                                    [STORE_EFFECT_COMMAND] = EVENT_COMMAND,
                                    [STORE_EFFECT_TOO_LARGE] = EVENT_TOO_LARGE};
    unsigned flags = kinds[effect->kind];

    if (change->event == STORE_EVENT_FLUSH || change->event == STORE_EVENT_SWAP) {
        return (uint8_t)(flags | EVENT_ALL_KEYS);
    }
    if (change->event == STORE_EVENT_FILL || change->event == STORE_EVENT_XSEEN || change->name.iov_base == NULL) {
        return EVENT_INNER;
    }
    flags |= (change->removed ? EVENT_REMOVED : 0u) | (change->expires ? EVENT_EXPIRES : 0u);
    return (uint8_t)flags;
}

/* Returns the length of the text. */
static size_t format_fields(const struct store_slots_effect *effect, char text[FIELDS_BYTES_MAX])
{
    const struct store_move *move = &effect->move;
    int len = 0;

    if (effect->kind == STORE_SLOTS_JOINED) {
        return (size_t)snprintf(text, FIELDS_BYTES_MAX, "time %" PRIu64, move->time_ms);
    }
    if (effect->kind != STORE_SLOTS_FLUSHED) {
        len = snprintf(text, FIELDS_BYTES_MAX, "source %u target %u epoch %" PRIu64 " ", move->source, move->target,
                       move->epoch);
    }
    char *slots = stpcpy(text + len, "slots ");
    return (size_t)(slots - text) + slot_set_format(&move->slots, slots);
}

/* Append a join, give, open or flush event of a shard. A flush carries no command: replayed on a copy of the whole
 * cluster, it would remove the keys of other shards, too. */
static size_t add_of_shard(struct resp_buffer *to, const struct store_change *change,
                           const struct store_slots_effect *effect)
{
    static const char *const words[] = {[STORE_SLOTS_JOINED] = "join",
                                        [STORE_SLOTS_GIVEN] = "give",
                                        [STORE_SLOTS_OPENED] = "open",
                                        [STORE_SLOTS_FLUSHED] = "flush"};
    const bool is_of_database = effect->kind == STORE_SLOTS_FLUSHED && change->database < STORE_DATABASES;
    const size_t begun = to->len;
    char *text = malloc(sizeof "db 15 " + FIELDS_BYTES_MAX);

    if (text == NULL) {
        to->failed = true;
        return begun;
    }
    size_t len = is_of_database ? (size_t)snprintf(text, FIELDS_BYTES_MAX, "db %u ", change->database) : 0;
    len += format_fields(effect, text + len);
    if (effect->kind == STORE_SLOTS_FLUSHED && store_together(change->store)->n > 0) {
        len = (size_t)(stpcpy(text + len, " together ") - text);
        len += together_format(store_together(change->store), text + len);
    }
    struct event event = {.flags = EVENT_ALL_KEYS | (effect->kind == STORE_SLOTS_FLUSHED ? 0 : EVENT_INNER),
                          .word_len = (uint8_t)strlen(words[effect->kind]),
                          .has_fields = 1,
                          .revision = change->revision};
    event.bytes = (uint32_t)(sizeof event + event.word_len + len);
    if (begin(to, &event, words[effect->kind], (struct iovec){0}, len) != NULL) {
        resp_buffer_append(to, text, len);
    }
    free(text);
    return begun;
}

size_t feed_event_add(struct resp_buffer *to, const struct store_change *change, unsigned part)
{
    const char *word = store_event_name(change->event);
    const size_t begun = to->len;
    struct store_slots_effect of_shard;
    struct store_effect effect;

    if (store_slots_effect_of(change, &of_shard)) {
        return add_of_shard(to, change, &of_shard);
    }
    if (change->event == STORE_EVENT_SLOTS) {
        return feed_event_add_mark(to, change->revision);
    }
    store_effect_of(change, FEED_VALUE_BYTES_MAX, FEED_EVENT_BYTES_MAX, &effect);
    const size_t value_len = effect.kind == STORE_EFFECT_VALUE ? effect.value.iov_len : 0;
    struct event event = {.flags = flags_of(change, &effect),
                          .part = (uint8_t)part,
                          .database = (uint8_t)(change->database % STORE_DATABASES),
                          .word_len = (uint8_t)strlen(word),
                          .name_len = (uint32_t)change->name.iov_len,
                          .revision = change->revision,
                          .deadline_ms = change->deadline_ms};
    event.bytes = (uint32_t)(sizeof event + event.word_len + event.name_len + value_len);
    char *at = begin(to, &event, word, change->name, value_len);
    if (at != NULL && value_len > 0) {
        memcpy(at, effect.value.iov_base, value_len);
        to->len += value_len;
    } else if (effect.kind == STORE_EFFECT_COMMAND) {
        write_command(to, begun, &effect);
    }
    store_effect_fini(&effect);
    return begun;
}

size_t feed_event_add_mark(struct resp_buffer *to, uint64_t revision)
{
    const struct event event = {.bytes = sizeof event + 4, .flags = EVENT_INNER, .word_len = 4, .revision = revision};
    const size_t begun = to->len;

    (void)begin(to, &event, "mark", (struct iovec){0}, 0);
    return begun;
}

void feed_event_end(struct resp_buffer *events, size_t at)
{
    if (!events->failed) {
        events->data[at + offsetof(struct event, flags)] |= EVENT_ENDS;
    }
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

struct view {
    struct event event;
    struct iovec word, name, payload;
};

static size_t parse_event(const uint8_t *at, struct view *view)
{
    struct event *e = &view->event;

    memcpy(e, at, sizeof *e);
    at += sizeof *e;
    view->word = (struct iovec){(void *)(uintptr_t)at, e->word_len};
    view->name = (struct iovec){(void *)(uintptr_t)(at + e->word_len), e->name_len};
    view->payload = (struct iovec){(void *)(uintptr_t)(at + e->word_len + e->name_len),
                                   e->bytes - sizeof *e - e->word_len - e->name_len};
    return e->bytes;
}

bool feed_events_are_valid(const void *events, size_t len)
{
    const uint8_t *at = events;
    struct event event = {.flags = EVENT_ENDS};

    while (len > 0) {
        if (len < sizeof event) {
            return false;
        }
        memcpy(&event, at, sizeof event);
        if (event.bytes > len || event.bytes < sizeof event + event.word_len + (uint64_t)event.name_len) {
            return false;
        }
        at += event.bytes;
        len -= event.bytes;
    }
    return (event.flags & EVENT_ENDS) != 0;
}

static bool is_known(const struct feed_position *position, const struct event *event)
{
    return event->revision < position->revision ||
           (event->revision == position->revision && event->part <= position->part);
}

static bool fits(struct iovec prefix, const struct view *view)
{
    return prefix.iov_len == 0 || ((view->event.flags & EVENT_INNER) == 0 && view->name.iov_len >= prefix.iov_len &&
                                   memcmp(view->name.iov_base, prefix.iov_base, prefix.iov_len) == 0);
}

static bool is_wanted(const struct feed_search *search, const struct view *view)
{
    const unsigned flags = view->event.flags;
    bool found = (flags & EVENT_ALL_KEYS) != 0;

    if (is_known(&search->position, &view->event) || (search->take != NULL && (flags & EVENT_INNER) != 0)) {
        return false;
    }
    if (search->hidden_databases != 0 && !found &&
        ((flags & EVENT_INNER) != 0 || (search->hidden_databases >> view->event.database % STORE_DATABASES & 1) != 0)) {
        return false;
    }
    for (unsigned i = 0; i < search->n_prefixes && !found; i++) {
        found = fits(search->prefixes[i], view);
    }
    return found;
}

static void write_number(struct resp_buffer *to, const char *name, uint64_t number)
{
    char text[24];

    resp_write_text(to, name);
    (void)snprintf(text, sizeof text, "%" PRIu64, number);
    resp_write_text(to, text);
}

static void write_payload(struct resp_buffer *to, const struct view *view)
{
    const struct iovec del[] = {{(void *)(uintptr_t) "DEL", 3}, view->name};
    const unsigned flags = view->event.flags;
    struct resp_buffer command;

    if ((flags & (EVENT_VALUE | EVENT_COMMAND)) != 0) {
        resp_write_text(to, (flags & EVENT_VALUE) != 0 ? "value" : "cmd");
        resp_write_bulk(to, view->payload.iov_base, view->payload.iov_len);
    } else if ((flags & EVENT_REMOVED) != 0) {
        resp_buffer_init(&command);
        resp_write_array(&command, 2);
        write_args(&command, del, 2);
        resp_write_text(to, "cmd");
        resp_write_bulk(to, command.data, command.len);
        to->failed = to->failed || command.failed;
        resp_buffer_fini(&command);
    } else if ((flags & EVENT_TOO_LARGE) != 0) {
        write_number(to, "omitted", 1);
    }
}

static bool has_payload(unsigned flags)
{
    return (flags & (EVENT_VALUE | EVENT_COMMAND | EVENT_TOO_LARGE)) != 0 ||
           (flags & (EVENT_REMOVED | EVENT_INNER)) == EVENT_REMOVED;
}

static size_t count_fields(const struct view *view)
{
    const char *text = view->payload.iov_base;
    size_t words = view->event.has_fields == 1;

    for (size_t i = 0; words > 0 && i < view->payload.iov_len; i++) {
        words += text[i] == ' ';
    }
    return words / 2;
}

static void write_fields(struct resp_buffer *to, const struct view *view, size_t n_fields)
{
    const char *at = view->payload.iov_base, *end = at + view->payload.iov_len;

    for (size_t i = 0; i < 2 * n_fields; i++) {
        const char *blank = memchr(at, ' ', (size_t)(end - at));
        resp_write_bulk(to, at, (size_t)((blank != NULL ? blank : end) - at));
        at = blank != NULL ? blank + 1 : end;
    }
}

static void write_entry(struct resp_buffer *to, const struct view *view, uint64_t left)
{
    const struct event *e = &view->event;
    const bool has_key = e->name_len > 0 || (e->flags & (EVENT_INNER | EVENT_ALL_KEYS)) == 0;
    const bool expires = (e->flags & EVENT_EXPIRES) != 0;
    const size_t n_fields = count_fields(view);
    char id[48];

    (void)snprintf(id, sizeof id, "%" PRIu64 "-%u", e->revision, e->part);
    resp_write_array(to, 2);
    resp_write_text(to, id);
    resp_write_array(to, 2 * (2 + (size_t)has_key + (e->database != 0) + has_payload(e->flags) + expires + n_fields));
    resp_write_text(to, "op");
    resp_write_bulk(to, view->word.iov_base, view->word.iov_len);
    if (has_key) {
        resp_write_text(to, "key");
        resp_write_bulk(to, view->name.iov_base, view->name.iov_len);
    }
    if (e->database != 0) {
        write_number(to, "db", e->database);
    }
    if (has_payload(e->flags)) {
        write_payload(to, view);
    }
    if (expires) {
        write_number(to, "at", e->deadline_ms);
    }
    write_fields(to, view, n_fields);
    write_number(to, "left", left);
}

/* --- Searching ---------------------------------------------------------------------------------------------------- */

struct transaction {
    size_t bytes;
    uint64_t n; /* the number of matching events */
    size_t wanted_bytes;
    struct feed_position last;
};

static struct transaction measure(const struct feed_search *search, const uint8_t *at, size_t len)
{
    struct transaction t = {0};
    struct view view;

    do {
        t.bytes += parse_event(at + t.bytes, &view);
        if (is_wanted(search, &view)) {
            t.n++;
            t.wanted_bytes += view.event.bytes;
        }
    } while ((view.event.flags & EVENT_ENDS) == 0 && t.bytes < len);
    t.last = (struct feed_position){view.event.revision, view.event.part};
    return t;
}

static void take(struct feed_search *search, const uint8_t *at, const struct transaction *t)
{
    uint64_t left = t->n;
    struct view view;

    for (size_t i = 0; i < t->bytes && left > 0;) {
        i += parse_event(at + i, &view);
        if (!is_wanted(search, &view)) {
            continue;
        }
        left--;
        if (search->take != NULL) {
            search->take(search, (view.event.flags & EVENT_ALL_KEYS) != 0 ? (struct iovec){0} : view.name);
        } else {
            write_entry(&search->entries, &view, left);
        }
    }
    search->count += t->n;
}

bool feed_search_in(struct feed_search *search, const void *events, size_t len)
{
    const uint8_t *at = events;

    for (size_t i = 0; i < len;) {
        const struct transaction t = measure(search, at + i, len - i);
        if (search->count > 0 && t.n > 0 &&
            (search->count + t.n > search->count_max || search->entries.len + t.wanted_bytes > search->bytes_max)) {
            return false;
        }
        if (t.n > 0) {
            take(search, at + i, &t);
        }
        if (!is_known(&search->position, &(struct event){.revision = t.last.revision, .part = (uint8_t)t.last.part})) {
            search->position = t.last;
        }
        i += t.bytes;
    }
    return search->count < search->count_max;
}
