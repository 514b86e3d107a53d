/* The meta commands of the text protocol. */
#include "cmd/lockstepd/memcached/line.h"

#include <stdio.h>

#include "net/tls/base64.h"

#define WORDS_MAX 19u
#define OPAQUE_BYTES_MAX 32u /* including the flag's letter O */

/* What `md` and `ma` say about any malformed flag. */
#define ERROR_ANY_FLAG "CLIENT_ERROR invalid or duplicate flag"
#define ERROR_TOKEN "CLIENT_ERROR bad token in command line format"

/* --- Replies ------------------------------------------------------------------------------------------------------ */

/* A reply's context has the flags that it returns, in the order of the request, each with a blank before it. A flag
 * with a token is returned as it is. The others get their value from the item. */
struct context {
    char text[2 * KEY_BYTES_MAX];
    size_t len;
};

static void put_flag(struct resp_buffer *out, const struct pending *p, struct iovec flag, const struct answer *answer)
{
    const char letter = *(const char *)flag.iov_base, prefix[] = {' ', letter, '\0'};
    const bool stores = p->opcode >= VERB_SET && p->opcode <= VERB_PREPEND;

    if (letter == 'O' || letter == 'k' || letter == 'b') {
        put_text(out, " ");
        put(out, flag);
    } else if (answer_is_success(answer) && letter == 't' && answer->ttl_s < 0) {
        put_text(out, " t-1");
    } else if (answer_is_success(answer)) {
        put_number(out, prefix,
                   letter == 't'   ? (uint64_t)answer->ttl_s
                   : letter == 'c' ? answer->cas
                   : letter == 'f' ? answer->flags
                                   : answer->size);
    } else if (stores) {
        put_number(out, prefix, letter == 's' ? p->data_len : 0);
    }
}

/* True if the client already has the item's current value. The context of `mg` with the flag C begins with the client's
 * CAS value, which this removes. */
static bool client_has_value(const struct pending *p, struct iovec *context, const struct answer *answer)
{
    uint64_t cas = 0;

    if (p->with_cas) {
        memcpy(&cas, context->iov_base, sizeof cas);
        *context = bytes_after(*context, sizeof cas);
    }
    return p->with_cas && cas == answer->cas;
}

static void write_reply(struct translator *t, const struct pending *p, struct iovec context,
                        const struct answer *answer, struct resp_buffer *out)
{
    static const char *const codes[] = {[ITEM_NOT_FOUND] = "NF", [ITEM_EXISTS] = "EX", [ITEM_NOT_STORED] = "NS"};
    const bool is_get = p->opcode <= VERB_GAT, is_success = answer_is_success(answer);
    const bool has_value = !client_has_value(p, &context, answer) && p->with_value && is_success;

    (void)t;
    if (answer->failure != FAILURE_NONE) {
        text_write_failure(answer, out);
        return;
    }
    if (p->is_too_large || answer->result == ITEM_NOT_NUMERIC) {
        put_text(out, p->is_too_large ? ERROR_TOO_LARGE "\r\n" : ERROR_NOT_NUMERIC "\r\n");
        return;
    }
    if (p->is_quiet && is_success != is_get) {
        return;
    }
    if (has_value) {
        put_number(out, "VA ", answer->size);
    } else {
        put_text(out, is_success ? "HD" : is_get ? "EN" : codes[answer->result]);
    }
    for (struct iovec flag; (flag = line_take_word(&context)).iov_len > 0;) {
        put_flag(out, p, flag, answer);
    }
    put_text(out, answer->result == ITEM_LEASE_WON ? " W\r\n" : answer->result == ITEM_LEASE_HELD ? " Z\r\n" : "\r\n");
    if (has_value) {
        put(out, answer->text);
        put_text(out, "\r\n");
    }
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

struct meta {
    struct request request;
    struct pending pending;
    struct context context;
    char mode; /* the value of the flag M, or 0 if it is absent */
    bool is_base64;
    bool is_malformed;                                           /* the error is about the syntax of a flag */
    char key[KEY_BYTES_MAX];                                     /* the key after base64 decoding */
    char refusal[sizeof "CLIENT_ERROR flag ? is not supported"]; /* room for an error */
};

static void context_add(struct context *context, struct iovec bytes)
{
    memcpy(context->text + context->len, bytes.iov_base, bytes.iov_len);
    context->len += bytes.iov_len;
}

/* The parsing functions below return NULL on success, or else the text of an error. */

static const char *decode_key(struct meta *m)
{
    char text[KEY_BYTES_MAX + 1] = {0};

    memcpy(text, m->request.key.iov_base, m->request.key.iov_len);
    const long len = strlen(text) == m->request.key.iov_len ? base64_decode(text, m->key, sizeof m->key) : -1;
    m->request.key = (struct iovec){m->key, len > 0 ? (size_t)len : 0};
    m->is_base64 = true;
    return len > 0 ? NULL : "CLIENT_ERROR error decoding key";
}

static const char *parse_time(struct iovec token, bool *is_given, int64_t *time)
{
    *is_given = true;
    return line_parse_time(token, time) ? NULL : ERROR_TOKEN;
}

static const char *parse_flag(struct meta *m, char letter, struct iovec token)
{
    struct request *r = &m->request;
    uint64_t flags = 0;

    switch (letter) {
    case 'b':
        return decode_key(m);
    case 'T':
        return parse_time(token, &r->has_exptime, &r->exptime);
    case 'N':
        return parse_time(token, &r->has_vivify, &r->vivify);
    case 'R':
        return parse_time(token, &r->has_recache, &r->recache);
    case 'C':
        r->has_cas = true;
        return line_parse_number(token, UINT64_MAX, &r->cas) ? NULL : ERROR_TOKEN;
    case 'D':
        return line_parse_number(token, UINT64_MAX, &r->delta) ? NULL : "CLIENT_ERROR invalid numeric delta value";
    case 'J':
        return line_parse_number(token, UINT64_MAX, &r->initial) ? NULL : "CLIENT_ERROR invalid numeric initial value";
    case 'F':
        if (!line_parse_number(token, UINT32_MAX, &flags)) {
            return ERROR_FORMAT;
        }
        r->flags = (uint32_t)flags;
        return NULL;
    case 'M':
        m->mode = token.iov_len == 1 ? *(const char *)token.iov_base : 0;
        return token.iov_len == 1 ? NULL : "CLIENT_ERROR incorrect length for M token";
    case 'O':
        return token.iov_len < OPAQUE_BYTES_MAX ? NULL : "CLIENT_ERROR opaque token too long";
    case 'q':
        m->pending.is_quiet = true;
        return NULL;
    case 'v':
        m->pending.with_value = true;
        return NULL;
    case 'E':
    case 'I':
    case 'x':
        (void)snprintf(m->refusal, sizeof m->refusal, "CLIENT_ERROR flag %c is not supported", letter);
        return m->refusal;
    /* The flags h and l are ignored. They ask about earlier reads of the item, and no node sees all of those. Some
     * clients always send them. */
    default:
        return letter != '\0' && strchr("cfhklstuLP", letter) != NULL ? NULL : "CLIENT_ERROR invalid flag";
    }
}

/* `returned` has the letters of the flags that this command returns. */
static void note_returned(struct meta *m, const struct line *line, unsigned first, const char *returned)
{
    for (unsigned i = first; i < line->n_words; i++) {
        const char letter = *(const char *)line->words[i].iov_base;
        if (strchr(returned, letter) == NULL) {
            continue;
        }
        context_add(&m->context, arg_of(" "));
        context_add(&m->context, (struct iovec){line->words[i].iov_base, letter == 'O' ? line->words[i].iov_len : 1});
        if (letter == 'k') {
            context_add(&m->context, line->words[1]);
            context_add(&m->context, arg_of(m->is_base64 ? " b" : ""));
        }
    }
}

/* Parses the key, and the flags from the word `first` on. */
static const char *parse(struct meta *m, const struct line *line, unsigned first)
{
    uint64_t seen[2] = {0};
    const char *error = NULL;

    m->request = (struct request){.key = line->words[1], .delta = 1};
    m->pending = (struct pending){.write = write_reply};
    m->context.len = 0;
    m->mode = 0;
    m->is_base64 = m->is_malformed = false;
    if (m->request.key.iov_len > KEY_BYTES_MAX || line->n_words > WORDS_MAX) {
        return m->request.key.iov_len > KEY_BYTES_MAX ? ERROR_FORMAT : "CLIENT_ERROR options flags are too long";
    }
    for (unsigned i = first; i < line->n_words && error == NULL; i++) {
        const uint8_t letter = *(const uint8_t *)line->words[i].iov_base;
        if (letter >= 127 || (seen[letter / 64] >> letter % 64 & 1) != 0) {
            m->is_malformed = true;
            return "CLIENT_ERROR duplicate flag";
        }
        seen[letter / 64] |= UINT64_C(1) << letter % 64;
        error = parse_flag(m, (char)letter, bytes_after(line->words[i], 1));
        m->is_malformed = error != NULL && error != m->refusal && letter != 'O';
    }
    return error;
}

static struct iovec prepare(struct meta *m, const struct line *line, enum verb verb, const char *returned)
{
    m->request.verb = verb;
    m->pending.opcode = (uint8_t)verb;
    note_returned(m, line, verb >= VERB_SET && verb <= VERB_PREPEND ? 3 : 2, returned);
    return (struct iovec){m->context.text, m->context.len};
}

static void submit(struct meta *m, const struct line *line, enum verb verb, const char *returned)
{
    const struct iovec context = prepare(m, line, verb, returned);

    (void)command_submit(line->t, &m->request, &m->pending, context);
}

void meta_get(struct line *line)
{
    struct meta m;
    const char *error = parse(&m, line, 2);

    if (error != NULL) {
        line_reply(line, error);
        return;
    }
    m.pending.with_cas = m.request.has_cas;
    if (m.request.has_cas) {
        context_add(&m.context, (struct iovec){&m.request.cas, sizeof m.request.cas});
    }
    const bool writes = m.request.has_exptime || m.request.has_vivify || m.request.has_recache;
    submit(&m, line, writes ? VERB_GAT : VERB_GET, "cfkOst");
}

void meta_set(struct line *line)
{
    static const char modes[] = "SERAP"; /* the mode letters, in the order of the verbs from VERB_SET on */
    struct meta m;
    uint64_t len;

    if (line->n_words < 3 || !line_parse_length(line->words[2], &len)) {
        line_reply(line, ERROR_FORMAT);
        return;
    }
    const char *error = parse(&m, line, 3), *mode = m.mode != 0 ? strchr(modes, m.mode) : modes;
    if (error != NULL || mode == NULL) {
        line_refuse(line, error != NULL ? error : "CLIENT_ERROR invalid mode for ms M token", len);
        return;
    }
    const enum verb verb = (enum verb)(VERB_SET + (mode - modes));
    m.request.has_cas = m.request.has_cas && verb != VERB_ADD && (verb < VERB_APPEND || m.request.cas != 0);
    m.pending.with_value = false;
    m.pending.data_len = (uint32_t)len;
    const struct iovec context = prepare(&m, line, verb, "ckOs");
    line_store(line, &m.request, len, &m.pending, context);
}

void meta_delete(struct line *line)
{
    struct meta m;
    const char *error = parse(&m, line, 2);

    if (error != NULL) {
        line_reply(line, m.is_malformed ? ERROR_ANY_FLAG : error);
        return;
    }
    m.pending.with_value = false;
    submit(&m, line, VERB_DELETE, "kO");
}

void meta_arithmetic(struct line *line)
{
    struct meta m;
    const char *error = parse(&m, line, 2);

    if (error != NULL || strchr("I+D-", m.mode) == NULL) {
        line_reply(line, m.is_malformed  ? ERROR_ANY_FLAG
                         : error != NULL ? error
                                         : "CLIENT_ERROR invalid mode for ma M token");
        return;
    }
    m.request.has_cas = m.request.cas != 0;
    submit(&m, line, m.mode == 'D' || m.mode == '-' ? VERB_DECR : VERB_INCR, "ckOt");
}
