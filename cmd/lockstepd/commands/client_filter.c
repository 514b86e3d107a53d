/* CLIENT LIST and CLIENT KILL: the filters that choose clients of this node. A client must pass all of them. If a
 * filter is given twice, the last one counts, except that ids accumulate. */
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/describe.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "store/arg.h"

/* The filters up to BY_CAPA have a negation, such as NOT-DB. */
enum kind {
    BY_ID,
    BY_TYPE,
    BY_USER,
    BY_ADDR,
    BY_LADDR,
    BY_IP,
    BY_NAME,
    BY_LIB_NAME,
    BY_LIB_VER,
    BY_DB,
    BY_FLAGS,
    BY_CAPA,
    BY_MAXAGE,
    BY_IDLE,
    BY_SKIPME,
    KINDS
};
static const char *const kind_names[KINDS] = {"id",      "type", "user",  "addr", "laddr",  "ip",   "name",  "lib-name",
                                              "lib-ver", "db",   "flags", "capa", "maxage", "idle", "skipme"};

enum client_type { TYPE_NORMAL, TYPE_PUBSUB, TYPE_NEVER /* clients of this type don't exist here */ };

/* All client flags of Valkey. Most are never set here. */
#define KNOWN_FLAGS "OSMPxbtRBdcuAUreTIiEN"
#define KNOWN_CAPABILITIES "r"

struct filter {
    enum kind kind;
    bool is_negated;
    const struct iovec *value; /* NULL if the filter was not given */
    int64_t number;            /* what the value means: a type, a database, seconds, yes or no, or a bit per letter */
    const struct acl_user *user;
};

struct choice {
    struct call *call;
    bool kills;
    struct filter filters[KINDS][2]; /* for each kind, the plain filter and the negated one */
    /* session.listed is `mark` for clients named by ID, and `mark` + 1 for those named by NOT-ID. */
    uint64_t mark;
    struct session **named; /* the clients named by ID, in that order, each once */
    unsigned n_named;
};

/* --- Arguments ---------------------------------------------------------------------------------------------------- */

/* Parses the name of a filter. Returns false if the name is unknown. */
static bool read_kind(struct iovec name, struct filter *filter)
{
    *filter = (struct filter){.is_negated = name.iov_len > 4 && arg_is((struct iovec){name.iov_base, 4}, "not-")};
    if (filter->is_negated) {
        name = (struct iovec){(char *)name.iov_base + 4, name.iov_len - 4};
    }
    while (filter->kind < KINDS && !arg_is(name, kind_names[filter->kind])) {
        filter->kind++;
    }
    return filter->kind <= (filter->is_negated ? BY_CAPA : BY_SKIPME);
}

/* Returns a bit for each letter, by its index in `known`, or -1 if a letter is unknown. */
static int64_t letter_bits(struct iovec letters, const char *known)
{
    int64_t bits = 0;
    for (size_t i = 0; i < letters.iov_len; i++) {
        const char *at = memchr(known, ((const char *)letters.iov_base)[i], strlen(known));
        if (at == NULL) {
            return -1;
        }
        bits |= INT64_C(1) << (at - known);
    }
    return bits;
}

static int64_t read_type(struct iovec name)
{
    if (arg_is(name, "slave") || arg_is(name, "replica") || arg_is(name, "master") || arg_is(name, "primary")) {
        return TYPE_NEVER;
    }
    return arg_is(name, "normal") ? TYPE_NORMAL : arg_is(name, "pubsub") ? TYPE_PUBSUB : -1;
}

/* Parses the value of DB, MAXAGE or IDLE. Returns false after an error reply. */
static bool read_number(struct call *call, struct filter *filter)
{
    const unsigned databases = call->session->owner->config->databases;
    const char *name = filter->kind != BY_DB ? kind_names[filter->kind] : filter->is_negated ? "NOT-DB" : "DB";
    if (!arg_integer(*filter->value, &filter->number)) {
        call_error(call, "ERR %s is not an integer or out of range", name);
    } else if (filter->kind == BY_DB && (filter->number < 0 || filter->number >= databases)) {
        call_error(call, "ERR %s number should be between 0 and %u", name, databases - 1);
    } else if (filter->kind != BY_DB && filter->number <= 0) {
        call_error(call, "ERR %s should be greater than 0", name);
    } else {
        return true;
    }
    return false;
}

/* Parses a filter's value. Returns false after an error reply. */
static bool read_value(struct call *call, struct filter *filter)
{
    const struct iovec value = *filter->value;
    const bool is_flags = filter->kind == BY_FLAGS;
    char text[128];
    (void)arg_text(value, text, sizeof text);
    switch (filter->kind) {
    case BY_DB:
    case BY_MAXAGE:
    case BY_IDLE:
        return read_number(call, filter);
    case BY_USER:
        filter->user = acl_users_find(&call->session->owner->permissions->users, value);
        if (filter->user == NULL) {
            call_error(call, "ERR No such user '%s'", text);
        }
        return filter->user != NULL;
    case BY_TYPE:
        filter->number = read_type(value);
        if (filter->number < 0) {
            call_error(call, "ERR Unknown client type '%s'", text);
        }
        break;
    case BY_FLAGS:
    case BY_CAPA:
        filter->number = letter_bits(value, is_flags ? KNOWN_FLAGS : KNOWN_CAPABILITIES);
        if (filter->number < 0) {
            call_error(call, "ERR Unknown %s found in the %s filter: %s", kind_names[filter->kind],
                       !filter->is_negated ? "provided"
                       : is_flags          ? "NOT-FLAGS"
                                           : "NOT-CAPA",
                       text);
        }
        break;
    case BY_SKIPME:
        filter->number = arg_is(value, "yes") ? 1 : arg_is(value, "no") ? 0 : -1;
        if (filter->number < 0) {
            call_syntax_error(call);
        }
        break;
    default:
        break;
    }
    return filter->number >= 0;
}

/* Marks the clients whose ids are in argv[`at`] up to the next filter. Returns that filter's index, or 0 after an error
 * reply. */
static unsigned read_ids(struct choice *choice, unsigned at, bool is_negated)
{
    struct call *call = choice->call;
    struct filter next;
    do {
        int64_t id;
        if (!arg_integer(call->argv[at], &id) || id <= 0) {
            call_error(call, choice->kills ? "ERR client-id should be greater than 0" : "ERR Invalid client ID");
            return 0;
        }
        struct session *s = sessions_find(call->session->owner, (uint64_t)id);
        if (s != NULL && is_negated) {
            s->listed = choice->mark + 1;
        } else if (s != NULL && s->listed < choice->mark) {
            s->listed = choice->mark;
            choice->named[choice->n_named++] = s;
        }
    } while (++at < call->argc && !read_kind(call->argv[at], &next));
    return at;
}

/* Parses all filters. Returns false after an error reply. The caller frees `choice->named` in either case. */
static bool choice_read(struct choice *choice)
{
    struct call *call = choice->call;
    choice->mark = call->session->owner->lists_by_id += 2;
    choice->named = malloc(call->argc * sizeof(struct session *));
    if (choice->named == NULL) {
        call_error(call, "%s", ERROR_NO_MEMORY);
        return false;
    }
    for (unsigned at = 2; at < call->argc;) {
        struct filter filter;
        if (!read_kind(call->argv[at], &filter) || at + 1 == call->argc) {
            call_syntax_error(call);
            return false;
        }
        filter.value = &call->argv[at + 1];
        at = filter.kind == BY_ID        ? read_ids(choice, at + 1, filter.is_negated)
             : read_value(call, &filter) ? at + 2
                                         : 0;
        if (at == 0) {
            return false;
        }
        choice->filters[filter.kind][filter.is_negated] = filter;
    }
    return true;
}

/* --- Matching ----------------------------------------------------------------------------------------------------- */

static bool text_is(const struct filter *filter, const char *text)
{
    return text != NULL && arg_equal(*filter->value, arg_of(text));
}

/* The IP address in "127.0.0.1:40412" or "[::1]:40412". */
static struct iovec ip_of(const char *address)
{
    const char *colon = strrchr(address, ':');
    const size_t bracket = address[0] == '[' ? 1 : 0;
    return (struct iovec){(void *)(uintptr_t)(address + bracket),
                          colon != NULL ? (size_t)(colon - address) - 2 * bracket : 0};
}

/* True if the session matches the filter, ignoring its negation. */
static bool filter_matches(const struct choice *choice, const struct filter *filter, const struct session *s)
{
    const uint64_t now_ms = uv_now(s->owner->loop);
    char flags[CLIENT_FLAGS_BYTES];
    switch (filter->kind) {
    case BY_ID:
        return s->listed == choice->mark + filter->is_negated;
    case BY_TYPE:
        return filter->number == (list_empty(&s->subscriptions) ? TYPE_NORMAL : TYPE_PUBSUB);
    case BY_USER:
        return s->login.user == filter->user;
    case BY_ADDR:
        return text_is(filter, conn_peer_name(s->conn));
    case BY_LADDR:
        return text_is(filter, conn_local_name(s->conn));
    case BY_IP:
        return arg_equal(*filter->value, ip_of(conn_peer_name(s->conn)));
    case BY_NAME:
        return text_is(filter, s->name);
    case BY_LIB_NAME:
        return text_is(filter, s->lib_name);
    case BY_LIB_VER:
        return text_is(filter, s->lib_version);
    case BY_DB:
        return s->settings.database == filter->number;
    case BY_FLAGS:
        client_flags(s, flags);
        return (filter->number & ~letter_bits(arg_of(flags), KNOWN_FLAGS)) == 0;
    case BY_CAPA:
        return filter->number == 0 || s->takes_redirects;
    case BY_MAXAGE:
        return (now_ms - conn_created_ms(s->conn)) / 1000 >= (uint64_t)filter->number;
    case BY_IDLE:
        return (now_ms - s->last_ms) / 1000 >= (uint64_t)filter->number;
    default:
        return filter->number == 0 || s != choice->call->session;
    }
}

static bool choice_has(const struct choice *choice, const struct session *s)
{
    for (unsigned i = 0; i < 2 * KINDS; i++) {
        const struct filter *filter = &choice->filters[i / 2][i % 2];
        if (filter->value != NULL && filter_matches(choice, filter, s) == filter->is_negated) {
            return false;
        }
    }
    return s->remote == NULL; /* a remote session's client is listed by the node that it is connected to */
}

/* Returns the next matching client after `s`, or the first if `s` is NULL. `*at` must start at 0. With an ID filter,
 * only the named clients are visited. */
static struct session *choice_next(const struct choice *choice, struct session *s, unsigned *at)
{
    do {
        if (choice->filters[BY_ID][false].value != NULL) {
            s = *at < choice->n_named ? choice->named[(*at)++] : NULL;
        } else {
            s = s != NULL ? sessions_next(s) : sessions_first(choice->call->session->owner);
        }
    } while (s != NULL && !choice_has(choice, s));
    return s;
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

void run_client_list(struct call *call)
{
    struct choice choice = {.call = call};
    if (choice_read(&choice)) {
        struct resp_buffer text;
        unsigned at = 0;
        resp_buffer_init(&text);
        for (struct session *s = NULL; (s = choice_next(&choice, s, &at)) != NULL;) {
            client_describe(&text, s);
        }
        call_text(call, &text);
        resp_buffer_fini(&text);
    }
    free(choice.named);
}

/* Kills the matching clients. If `counts` is set, the reply is their number. */
static void kill_chosen(const struct choice *choice, bool counts)
{
    struct call *call = choice->call;
    unsigned killed = 0, at = 0;
    bool killed_me = false;
    for (struct session *s = NULL; (s = choice_next(choice, s, &at)) != NULL; killed++) {
        killed_me = killed_me || s == call->session;
        if (s != call->session) { /* this session still gets its reply */
            conn_close(s->conn, "killed");
        }
    }
    if (counts) {
        resp_write_integer(call->out, killed);
    } else if (killed > 0) {
        call_ok(call);
    } else {
        call_error(call, "ERR No such client");
    }
    if (killed_me) {
        session_finish(call->session);
    }
}

void run_client_kill(struct call *call)
{
    static const struct iovec yes = {"yes", 3};
    struct choice choice = {.call = call, .kills = true};
    if (call->argc == 3) { /* the old form: an address alone */
        choice.filters[BY_ADDR][false] = (struct filter){.kind = BY_ADDR, .value = &call->argv[2]};
        kill_chosen(&choice, false);
        return;
    }
    choice.filters[BY_SKIPME][false] = (struct filter){.kind = BY_SKIPME, .value = &yes, .number = 1};
    if (choice_read(&choice)) {
        kill_chosen(&choice, true);
    }
    free(choice.named);
}
