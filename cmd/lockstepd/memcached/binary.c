/* The binary protocol. All its numbers are big-endian. */
#include "cmd/lockstepd/memcached/internal.h"

#include <assert.h>
#include <endian.h>

#define RESPONSE_MAGIC 0x81
/* As the expiration time of `incr` or `decr`, this value means that a missing counter is not created. */
#define NO_VIVIFY UINT32_MAX

struct header {
    uint8_t magic, opcode;
    uint16_t key_len;
    uint8_t extras_len, data_type;
    uint16_t status;
    uint32_t body_len, opaque;
    uint64_t cas;
};
static_assert(sizeof(struct header) == 24, "the layout on the wire");

enum status {
    STATUS_OK,
    STATUS_NOT_FOUND,
    STATUS_EXISTS,
    STATUS_TOO_LARGE,
    STATUS_INVALID,
    STATUS_NOT_STORED,
    STATUS_NOT_NUMERIC,
    STATUS_AUTH_ERROR = 0x20,
    STATUS_UNKNOWN_COMMAND = 0x81,
    STATUS_NO_MEMORY,
    STATUS_NOT_SUPPORTED,
    STATUS_INTERNAL_ERROR
};

enum kind {
    KIND_UNKNOWN,
    KIND_ITEM,
    KIND_QUIT,
    KIND_FLUSH,
    KIND_NOOP,
    KIND_STAT,
    KIND_VERSION,
    KIND_MECHS,
    KIND_LOGIN
};

static const struct opcode {
    enum kind kind;
    enum verb verb;
    bool is_quiet, returns_key;
    bool is_public; /* the command needs no login */
} opcodes[UINT8_MAX + 1] = {
#define ITEM(loud, quiet, verb, key)                                                                                   \
    [loud] = {KIND_ITEM, verb, false, key, false}, [quiet] = {KIND_ITEM, verb, true, key, false}
    ITEM(0x00, 0x09, VERB_GET, false),
    ITEM(0x0c, 0x0d, VERB_GET, true),
    ITEM(0x1d, 0x1e, VERB_GAT, false),
    ITEM(0x23, 0x24, VERB_GAT, true),
    ITEM(0x01, 0x11, VERB_SET, false),
    ITEM(0x02, 0x12, VERB_ADD, false),
    ITEM(0x03, 0x13, VERB_REPLACE, false),
    ITEM(0x04, 0x14, VERB_DELETE, false),
    ITEM(0x05, 0x15, VERB_INCR, false),
    ITEM(0x06, 0x16, VERB_DECR, false),
    ITEM(0x0e, 0x19, VERB_APPEND, false),
    ITEM(0x0f, 0x1a, VERB_PREPEND, false),
#undef ITEM
    [0x1c] = {.kind = KIND_ITEM, .verb = VERB_TOUCH},
    [0x07] = {.kind = KIND_QUIT},
    [0x17] = {.kind = KIND_QUIT, .is_quiet = true},
    [0x08] = {.kind = KIND_FLUSH},
    [0x18] = {.kind = KIND_FLUSH, .is_quiet = true},
    [0x0a] = {.kind = KIND_NOOP},
    [0x0b] = {.kind = KIND_VERSION, .is_public = true},
    [0x10] = {.kind = KIND_STAT},
    [0x20] = {.kind = KIND_MECHS, .is_public = true},
    [0x21] = {.kind = KIND_LOGIN, .is_public = true},
    [0x22] = {.kind = KIND_LOGIN, .is_public = true},
};

/* --- Replies ------------------------------------------------------------------------------------------------------ */

struct response {
    enum status status;
    uint64_t cas;
    struct iovec extras, key, value;
};

static struct header header_of(const struct pending *p, const struct response *r)
{
    return (struct header){.magic = RESPONSE_MAGIC,
                           .opcode = p->opcode,
                           .key_len = htobe16((uint16_t)r->key.iov_len),
                           .extras_len = (uint8_t)r->extras.iov_len,
                           .status = htobe16((uint16_t)r->status),
                           .body_len = htobe32((uint32_t)(r->extras.iov_len + r->key.iov_len + r->value.iov_len)),
                           .opaque = p->opaque,
                           .cas = htobe64(r->cas)};
}

static void put_response(struct resp_buffer *out, const struct pending *p, const struct response *r)
{
    const struct header header = header_of(p, r);

    resp_buffer_append(out, &header, sizeof header);
    put(out, r->extras);
    put(out, r->key);
    put(out, r->value);
}

static struct response error_of(enum status status)
{
    static const char *const texts[] = {
        [STATUS_NOT_FOUND] = "Not found",      [STATUS_EXISTS] = "Data exists for key.",
        [STATUS_TOO_LARGE] = "Too large.",     [STATUS_INVALID] = "Invalid arguments",
        [STATUS_NOT_STORED] = "Not stored.",   [STATUS_NOT_NUMERIC] = "Non-numeric server-side value for incr or decr",
        [STATUS_AUTH_ERROR] = "Auth failure.", [STATUS_UNKNOWN_COMMAND] = "Unknown command",
        [STATUS_NO_MEMORY] = "Out of memory",  [STATUS_NOT_SUPPORTED] = REFUSAL_OF_DELAY};

    return (struct response){.status = status, .value = arg_of(texts[status])};
}

void binary_write_failure(const struct pending *p, const struct answer *answer, struct resp_buffer *out)
{
    struct response r = error_of(answer->failure == FAILURE_NO_MEMORY ? STATUS_NO_MEMORY : STATUS_AUTH_ERROR);

    r.status = answer->failure == FAILURE_OTHER ? STATUS_INTERNAL_ERROR : r.status;
    r.value = answer->failure >= FAILURE_DENIED ? answer->text : r.value;
    put_response(out, p, &r);
}

static enum status status_of(const struct pending *p, enum item_result result)
{
    const enum verb verb = opcodes[p->opcode].verb;

    if (p->is_too_large || result == ITEM_NOT_NUMERIC) {
        return p->is_too_large ? STATUS_TOO_LARGE : STATUS_NOT_NUMERIC;
    }
    if (result == ITEM_NOT_STORED) {
        return verb == VERB_ADD ? STATUS_EXISTS : verb == VERB_REPLACE ? STATUS_NOT_FOUND : STATUS_NOT_STORED;
    }
    return result == ITEM_NOT_FOUND ? STATUS_NOT_FOUND : result == ITEM_EXISTS ? STATUS_EXISTS : STATUS_OK;
}

/* A quiet retrieval omits a miss. All other quiet commands omit their success. */
static void write_item(struct translator *t, const struct pending *p, struct iovec key, const struct answer *answer,
                       struct resp_buffer *out)
{
    const enum verb verb = opcodes[p->opcode].verb;
    const enum status status = status_of(p, answer->result);
    struct response r = {.cas = answer->cas, .key = key};
    uint32_t flags = htobe32(answer->flags);
    uint64_t counter = 0;

    (void)t;
    if (answer->failure != FAILURE_NONE) {
        binary_write_failure(p, answer, out);
        return;
    }
    if (p->is_quiet && (status == STATUS_OK) != (verb <= VERB_GAT)) {
        return;
    }
    if (status != STATUS_OK) {
        r = key.iov_len > 0 ? (struct response){.status = status, .key = key} : error_of(status);
    } else if (verb <= VERB_TOUCH) {
        r.extras = (struct iovec){&flags, sizeof flags};
        r.value = answer->text;
    } else if (verb >= VERB_INCR && arg_digits(answer->text, &counter)) {
        counter = htobe64(counter);
        r.value = (struct iovec){&counter, sizeof counter};
    }
    put_response(out, p, &r);
}

static void write_stat(const struct stats_sink *sink, const char *name, struct iovec value)
{
    put_response(sink->out, sink->pending, &(struct response){.key = arg_of(name), .value = value});
}

/* The reply to a flush, a login, or `stat`. */
static void write_done(struct translator *t, const struct pending *p, struct iovec context, const struct answer *answer,
                       struct resp_buffer *out)
{
    const enum kind kind = opcodes[p->opcode].kind;

    if (answer->failure != FAILURE_NONE) {
        binary_write_failure(p, answer, out);
        return;
    }
    if (kind == KIND_STAT) {
        stats_each(t, stats_group_of(context), answer->text, &(struct stats_sink){write_stat, p, out});
    }
    if (!p->is_quiet) {
        put_response(out, p, &(struct response){.value = arg_of(kind == KIND_LOGIN ? "Authenticated" : "")});
    }
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

struct packet {
    struct translator *t;
    const struct opcode *opcode;
    struct pending pending;
    uint64_t cas;
    struct iovec extras, key, value; /* only their lengths are valid until they have arrived */
};

static void say(const struct packet *packet, struct response r)
{
    char bytes[sizeof(struct header) + 64];
    const struct header header = header_of(&packet->pending, &r);

    assert(sizeof header + r.value.iov_len <= sizeof bytes);
    memcpy(mempcpy(bytes, &header, sizeof header), r.value.iov_base, r.value.iov_len);
    translator_say(packet->t, (struct iovec){bytes, sizeof header + r.value.iov_len});
}

static void say_text(const struct packet *packet, const char *text)
{
    say(packet, (struct response){.value = arg_of(text)});
}

static uint64_t extra(const struct packet *packet, size_t at, size_t bytes)
{
    uint64_t number = 0;

    for (const uint8_t *byte = (const uint8_t *)packet->extras.iov_base + at; bytes > 0; bytes--) {
        number = number << 8 | *byte++;
    }
    return number;
}

static bool stores(const struct opcode *opcode)
{
    return opcode->kind == KIND_ITEM && opcode->verb >= VERB_SET && opcode->verb <= VERB_PREPEND;
}

static bool has_right_shape(const struct packet *packet)
{
    static const uint8_t extras[VERB_DECR + 1] = {[VERB_GAT] = 4,     [VERB_TOUCH] = 4, [VERB_SET] = 8,  [VERB_ADD] = 8,
                                                  [VERB_REPLACE] = 8, [VERB_INCR] = 20, [VERB_DECR] = 20};
    const size_t extras_len = packet->extras.iov_len;
    const bool has_key = packet->key.iov_len > 0, has_value = packet->value.iov_len > 0;

    switch (packet->opcode->kind) {
    case KIND_ITEM:
        return has_key && extras_len == extras[packet->opcode->verb] && (!has_value || stores(packet->opcode));
    case KIND_FLUSH:
        return !has_key && !has_value && (extras_len == 0 || extras_len == 4);
    case KIND_STAT:
        return extras_len == 0 && !has_value;
    case KIND_LOGIN:
        return extras_len == 0 && has_key && packet->value.iov_len <= LINE_BYTES_MAX;
    default:
        return extras_len == 0 && !has_key && !has_value;
    }
}

static struct request request_of(const struct packet *packet)
{
    struct request r = {.verb = packet->opcode->verb,
                        .key = packet->key,
                        .value = packet->value,
                        .has_cas = packet->cas != 0,
                        .cas = packet->cas};

    if (r.verb == VERB_GAT || r.verb == VERB_TOUCH) {
        r.has_exptime = true;
        r.exptime = (int64_t)extra(packet, 0, 4);
    } else if (r.verb >= VERB_SET && r.verb <= VERB_REPLACE) {
        r.flags = (uint32_t)extra(packet, 0, 4);
        r.exptime = (int64_t)extra(packet, 4, 4);
    } else if (r.verb >= VERB_INCR) {
        r.delta = extra(packet, 0, 8);
        r.initial = extra(packet, 8, 8);
        r.vivify = (int64_t)extra(packet, 16, 4);
        r.has_vivify = r.vivify != NO_VIVIFY;
    }
    return r;
}

/* SASL PLAIN (RFC 4616): an identity, which is ignored, the user and the password, separated by NULs. */
static void log_in(const struct packet *packet)
{
    struct iovec parts[2], rest = packet->value;
    unsigned n = 0;

    for (const char *nul; n < 2 && (nul = memchr(rest.iov_base, '\0', rest.iov_len)) != NULL; n++) {
        parts[n] = (struct iovec){rest.iov_base, (size_t)(nul - (char *)rest.iov_base)};
        rest = bytes_after(rest, parts[n].iov_len + 1);
    }
    if (n == 2 && arg_is(packet->key, "PLAIN")) {
        command_login(packet->t, parts[1], rest, &packet->pending);
    } else {
        say(packet, error_of(STATUS_AUTH_ERROR));
    }
}

static void run_other(const struct packet *packet)
{
    const enum kind kind = packet->opcode->kind;

    if (kind == KIND_LOGIN) {
        log_in(packet);
    } else if (kind == KIND_FLUSH && extra(packet, 0, packet->extras.iov_len) > 0) {
        say(packet, error_of(STATUS_NOT_SUPPORTED));
    } else if (kind == KIND_FLUSH) {
        command_flush(packet->t, &packet->pending);
    } else if (kind == KIND_STAT) {
        if (!stats_submit(packet->t, packet->key, &packet->pending)) {
            say(packet, error_of(STATUS_NOT_FOUND));
        }
    } else if (!packet->opcode->is_quiet) {
        say_text(packet, kind == KIND_VERSION ? MEMCACHED_VERSION : kind == KIND_MECHS ? "PLAIN" : "");
    }
    if (kind == KIND_QUIT) {
        packet->t->ops->finish(packet->t);
    }
}

/* Runs a command on an item once its extras and key have arrived. A value that is too large is refused before it
 * arrives. Returns false if the command has to wait for its value. */
static bool run_item(struct packet *packet, bool has_arrived)
{
    const struct request request = request_of(packet);

    packet->pending.write = write_item;
    if (stores(packet->opcode) && command_is_too_large(packet->t, &request, packet->value.iov_len)) {
        if (!command_refuse_large(packet->t, &request, &packet->pending)) {
            say(packet, error_of(STATUS_TOO_LARGE));
        }
        return true;
    }
    if (has_arrived) {
        (void)command_submit(packet->t, &request, &packet->pending,
                             packet->opcode->returns_key ? packet->key : (struct iovec){0});
    }
    return has_arrived;
}

/* Checks a request's header. Returns true if the request was refused. */
static bool refuses(const struct packet *packet, bool is_consistent)
{
    const bool is_known = packet->opcode->kind != KIND_UNKNOWN;
    const bool is_denied = !packet->opcode->is_public && packet->t->ops->needs_login(packet->t);
    const bool is_malformed = is_known && !has_right_shape(packet);

    if (is_consistent && is_known && !is_denied && !is_malformed && packet->key.iov_len <= KEY_BYTES_MAX) {
        return false;
    }
    say(packet, error_of(!is_consistent ? STATUS_UNKNOWN_COMMAND
                         : is_denied    ? STATUS_AUTH_ERROR
                         : is_known     ? STATUS_INVALID
                                        : STATUS_UNKNOWN_COMMAND));
    if (!is_consistent || is_denied || is_malformed) {
        packet->t->ops->finish(packet->t);
    }
    return true;
}

struct iovec binary_guess_key(struct iovec input)
{
    struct header h = {0};

    memcpy(&h, input.iov_base, input.iov_len < sizeof h ? input.iov_len : sizeof h);
    const size_t at = sizeof h + h.extras_len, len = be16toh(h.key_len);
    return at + len <= input.iov_len ? (struct iovec){(char *)input.iov_base + at, len}
                                     : (struct iovec){input.iov_base, 0};
}

bool binary_decode(struct translator *t, struct iovec input, size_t *used)
{
    struct header h;

    if (input.iov_len < sizeof h) {
        return false;
    }
    memcpy(&h, input.iov_base, sizeof h);
    const size_t body_len = be32toh(h.body_len), head_len = (size_t)h.extras_len + be16toh(h.key_len);
    const struct iovec body = bytes_after(input, sizeof h);
    struct packet packet = {.t = t,
                            .opcode = &opcodes[h.opcode],
                            .pending = {.write = write_done,
                                        .opaque = h.opaque,
                                        .opcode = h.opcode,
                                        .is_quiet = opcodes[h.opcode].is_quiet},
                            .cas = be64toh(h.cas),
                            .extras = {body.iov_base, h.extras_len},
                            .key.iov_len = be16toh(h.key_len),
                            .value.iov_len = body_len - head_len};

    if (h.magic != BINARY_REQUEST_MAGIC) {
        t->ops->finish(t);
    } else if (!refuses(&packet, head_len <= body_len)) {
        if (body.iov_len < (packet.opcode->kind == KIND_ITEM ? head_len : body_len)) {
            return false;
        }
        packet.key.iov_base = bytes_after(body, h.extras_len).iov_base;
        packet.value.iov_base = bytes_after(body, head_len).iov_base;
        if (packet.opcode->kind != KIND_ITEM) {
            run_other(&packet);
        } else if (!run_item(&packet, body.iov_len >= body_len)) {
            return false;
        }
    }
    *used = sizeof h + (body.iov_len < body_len ? body.iov_len : body_len);
    t->skip_bytes = sizeof h + body_len - *used;
    return true;
}
