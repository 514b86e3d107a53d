#include "cmd/lockstepd/session/audit.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/text_list.h"
#include "cmd/lockstepd/acl/log.h"
#include "cmd/lockstepd/audit/file.h"
#include "cmd/lockstepd/audit/line.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/util/wall_clock.h"

#define LINE_ARGS_MAX 64u /* most arguments or keys in one line; further ones are only counted */

/* A change that has not been answered yet. */
struct audit_note {
    struct resp_buffer line; /* the audit line so far, without the result */
    bool hides_errors;       /* cut error texts short: they may quote a password */
    struct audit_read read;
};

static bool is_on(const struct sessions *owner)
{
    return owner->config != NULL && owner->config->audit != NULL;
}

/* --- Lines -------------------------------------------------------------------------------------------------------- */

static const char *address_of(const struct session *s)
{
    return s != NULL && s->conn != NULL ? conn_peer_name(s->conn) : NULL;
}

/* Begins an audit line. `client` is the client's address, or NULL if there is none. */
static void begin_line(struct resp_buffer *line, const struct sessions *owner, const char *client, struct iovec user,
                       const char *event)
{
    resp_buffer_init(line);
    audit_line_begin(line, &(struct audit_head){.time_ms = wall_clock_us() / 1000,
                                                .node = owner->config->id,
                                                .user = user,
                                                .client = client,
                                                .event = event});
}

/* If lines were lost, write their number to the audit file. */
static void report_lost(struct sessions *owner)
{
    struct audit_stats stats;
    struct resp_buffer line;

    audit_file_stats(owner->config->audit, &stats);
    if (stats.lost == owner->audit.lost_written) {
        return;
    }
    begin_line(&line, owner, NULL, (struct iovec){.iov_len = 0}, "lost");
    audit_line_number(&line, "lines", stats.lost - owner->audit.lost_written);
    audit_line_end(&line);
    if (!line.failed && audit_file_add(owner->config->audit, line.data, line.len)) {
        owner->audit.lost_written = stats.lost;
    }
    resp_buffer_fini(&line);
}

static void end_line(struct sessions *owner, struct resp_buffer *line)
{
    audit_line_end(line);
    report_lost(owner);
    if (line->failed || !audit_file_add(owner->config->audit, line->data, line->len)) {
        audit_file_lose(owner->config->audit);
    }
    resp_buffer_fini(line);
}

/* Appends a command's name, with "config|set" written as "config set". */
static void put_command(struct resp_buffer *line, const char *name)
{
    char text[64];

    (void)snprintf(text, sizeof text, "%s", name);
    text[strcspn(text, "|")] = text[strcspn(text, "|")] != '\0' ? ' ' : '\0';
    audit_line_text(line, "command", arg_of(text));
}

/* --- Logins and refusals ------------------------------------------------------------------------------------------ */

/* Half of the buffer is reserved for events that unauthorized clients can't cause. */
static bool has_space_for_refusal(const struct sessions *owner)
{
    return audit_file_waiting(owner->config->audit) < AUDIT_WAITING_MAX / 2;
}

/* Counts a failed login or a refusal, and returns true if it should get an audit line. */
static bool should_log_refusal(struct sessions *owner)
{
    struct audit *audit = &owner->audit;

    if (audit->refusals == AUDIT_REFUSALS_MAX || !has_space_for_refusal(owner)) {
        audit->left_out++;
        return false;
    }
    audit->refusals++;
    return true;
}

static void report_left_out(struct sessions *owner)
{
    struct audit *audit = &owner->audit;
    struct resp_buffer line;

    audit->refusals = 0;
    if (audit->left_out > 0 && has_space_for_refusal(owner)) {
        begin_line(&line, owner, NULL, (struct iovec){.iov_len = 0}, "left-out");
        audit_line_number(&line, "lines", audit->left_out);
        end_line(owner, &line);
        audit->left_out = 0;
    }
}

void audit_login(struct session *s, struct iovec user, bool ok)
{
    struct resp_buffer line;

    if (is_on(s->owner) && (ok || should_log_refusal(s->owner))) {
        begin_line(&line, s->owner, address_of(s), user, ok ? "login" : "login-failed");
        end_line(s->owner, &line);
    }
}

void audit_sessionless(struct sessions *owner, struct iovec user, const char *from, const char *at, const char *event)
{
    struct resp_buffer line;

    if (is_on(owner) && (event != NULL || should_log_refusal(owner))) {
        begin_line(&line, owner, from, user, event != NULL ? event : "login-failed");
        audit_line_text(&line, "at", arg_of(at));
        end_line(owner, &line);
    }
}

void audit_refusal(struct sessions *owner, const struct session *s, const char *user,
                   const struct acl_decision *decision)
{
    static const char *const lacks[] = {[ACL_NO_DATABASE] = "database",
                                        [ACL_NO_COMMAND] = "command",
                                        [ACL_NO_KEY] = "key",
                                        [ACL_NO_CHANNEL] = "channel"};
    struct resp_buffer line;

    if (!is_on(owner) || decision->verdict == ACL_WRONG_PASSWORD || /* audit_login has a line for these */
        !should_log_refusal(owner)) {
        return;
    }
    begin_line(&line, owner, address_of(s), arg_of(user), "refused");
    audit_line_text(&line, "lacks", arg_of(lacks[decision->verdict]));
    if (decision->verdict <= ACL_NO_COMMAND || (s != NULL && s->is_audited)) {
        audit_line_text(&line, lacks[decision->verdict], decision->object);
    }
    if (s == NULL) {
        audit_line_text(&line, "in", arg_of("script"));
    }
    end_line(owner, &line);
}

/* --- Changes ------------------------------------------------------------------------------------------------------ */

/* The commands that are audited as changes. All of them have COMMAND_ADMIN. */
static const struct {
    const char *command, *event;
    const char *read_only_arg; /* the first argument with which it changes nothing */
} changes[] = {
    {"acl|setuser", "users", NULL},          {"acl|deluser", "users", NULL},
    {"config|set", "config", NULL},          {"config|rewrite", "config", NULL},
    {"lockstep|member", "cluster", "list"},  {"lockstep|group", "cluster", NULL},
    {"lockstep|recover", "cluster", NULL},   {"lockstep|prefix", "cluster", "list"},
    {"lockstep|shard", "cluster", "status"}, {"lockstep|transfer", "cluster", NULL},
    {"lockstep|upgrade", "cluster", NULL},   {"lockstep|snapshot", "backup", "list"},
    {"lockstep|log", "backup", NULL},        {"client|kill", "clients", NULL},
    {"client|pause", "clients", NULL},       {"monitor", "clients", NULL},
    {"shutdown", "shutdown", NULL},          {"lockstep|frozen", "cluster", "list"},
    {"lockstep|init", "cluster", NULL},      {"lockstep|job", "cluster", "list"},
    {"ft.config|set", "config", NULL},       {"lockstep|drop", "cluster", NULL},
};

/* True for the reports of a backup service. They come every few seconds, so they are not audited. */
static bool is_notice(const struct command_entry *entry, const struct iovec *argv, unsigned argc)
{
    return entry->row->id == COMMAND_ID_SNAPSHOT && argc > 2 &&
           (arg_is(argv[2], "note") || arg_is(argv[2], "repositories"));
}

/* Returns the name of the audit event, or NULL if the command is not an audited change. */
static const char *event_of(const struct command_entry *entry, const struct iovec *argv, unsigned argc)
{
    if ((entry->row->flags & COMMAND_ADMIN) == 0 || is_notice(entry, argv, argc)) {
        return NULL;
    }
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        if (strcmp(entry->name, changes[i].command) == 0) {
            const bool read_only_arg =
                changes[i].read_only_arg != NULL && argc > 2 && arg_is(argv[2], changes[i].read_only_arg);
            return read_only_arg ? NULL : changes[i].event;
        }
    }
    return NULL;
}

/* Returns the group in a trailing `GROUP name`, or else the first group. Returns NULL if the name is unknown. */
static const struct group *group_of(const struct sessions *owner, const struct iovec *argv, unsigned argc)
{
    return arg_is(argv[argc - 2], "group") ? node_group_named(owner->node, argv[argc - 1]) : owner->first_group;
}

/* A snapshot is read in many chunks, an archiver tails the log for ever, and a backup service marks its end every
 * second. Each is logged only once per connection. */
static struct audit_read read_of(const struct session *s, const struct command_entry *entry, const struct iovec *argv,
                                 unsigned argc)
{
    struct audit_read read = {.index = -1, .term = -1};

    if (entry->row->id == COMMAND_ID_LOG ||
        (entry->row->id == COMMAND_ID_SNAPSHOT && argc > 4 && arg_is(argv[2], "read") &&
         arg_integer(argv[3], &read.index) && arg_integer(argv[4], &read.term))) {
        read.group = group_of(s->owner, argv, argc);
    } else if (entry->row->id == COMMAND_ID_SNAPSHOT && argc > 2 && arg_is(argv[2], "mark")) {
        read = (struct audit_read){.group = group_of(s->owner, argv, argc), .index = -1, .term = 0};
    }
    return read;
}

static bool is_continued(const struct session *s, const struct audit_read *read)
{
    return read->group != NULL && read->group == s->read.group && read->index == s->read.index &&
           read->term == s->read.term;
}

/* True if this rule of ACL SETUSER can't be a password, not even one that was typed without its `>`. */
static bool is_plain_rule(struct iovec rule)
{
    static const char *const words[] = {"on",         "off",           "nopass",      "resetpass",     "reset",
                                        "allkeys",    "resetkeys",     "allchannels", "resetchannels", "allcommands",
                                        "nocommands", "clearselectors"};

    if (rule.iov_len > 0 && memchr("~%&+-(", *(const char *)rule.iov_base, 6) != NULL) {
        return true;
    }
    return arg_is_one_of(rule, words, sizeof words / sizeof words[0]);
}

/* True if the option's value may be logged. An unknown option may be a password of Redis, such as masterauth. */
static bool is_plain_value(struct iovec name)
{
    const struct config_option *option = config_option_named(name);

    return option != NULL && option->type != CONFIG_PASSWORD;
}

static bool is_shown(const struct command_entry *entry, const struct iovec *argv, unsigned i)
{
    if (entry->row->id == COMMAND_ID_ACL_SETUSER) {
        return i == 2 || is_plain_rule(argv[i]);
    }
    if (entry->row->id == COMMAND_ID_CONFIG_SET) {
        return i % 2 == 0 || is_plain_value(argv[i - 1]);
    }
    return true;
}

static void put_arguments(struct resp_buffer *line, const struct command_entry *entry, const struct iovec *argv,
                          unsigned argc)
{
    const unsigned first = strchr(entry->name, '|') != NULL ? 2 : 1;

    audit_line_list_begin(line, "arguments");
    for (unsigned i = first; i < argc && i < first + LINE_ARGS_MAX; i++) {
        audit_line_list_add(line, is_shown(entry, argv, i) ? argv[i] : arg_of("(redacted)"));
    }
    audit_line_list_end(line);
    if (argc > first + LINE_ARGS_MAX) {
        audit_line_number(line, "more_arguments", argc - first - LINE_ARGS_MAX);
    }
}

void audit_change_begin(const struct call *call, const struct command_entry *entry)
{
    struct session *s = call->session;
    const char *event = is_on(s->owner) ? event_of(entry, call->argv, call->argc) : NULL;

    if (event == NULL) {
        return;
    }
    const struct audit_read read = read_of(s, entry, call->argv, call->argc);
    if (is_continued(s, &read)) {
        return;
    }
    s->audited = calloc(1, sizeof *s->audited);
    if (s->audited == NULL) {
        audit_file_lose(s->owner->config->audit);
        return;
    }
    s->audited->hides_errors = entry->row->id == COMMAND_ID_ACL_SETUSER;
    s->audited->read = read;
    begin_line(&s->audited->line, s->owner, address_of(s), arg_of(s->kind == SESSION_JOB ? "" : s->login.user->name),
               event);
    put_command(&s->audited->line, entry->name);
    put_arguments(&s->audited->line, entry, call->argv, call->argc);
}

/* The first line of an error reply. With `hides_errors`, it is cut before the quoted rule. */
static struct iovec error_of(const struct audit_note *note, struct iovec reply)
{
    const char *text = (const char *)reply.iov_base + 1;
    size_t len = 0;

    while (len < reply.iov_len - 1 && text[len] != '\r' && !(note->hides_errors && text[len] == '\'')) {
        len++;
    }
    return (struct iovec){(void *)(uintptr_t)text, len};
}

void audit_change_answered(struct session *s, struct iovec reply)
{
    struct audit_note *note = s->audited;

    if (note == NULL) {
        return;
    }
    s->audited = NULL;
    if (reply.iov_len == 0) {
        audit_line_text(&note->line, "result", arg_of("unknown: the client has gone"));
    } else if (*(const char *)reply.iov_base == '-') {
        audit_line_text(&note->line, "result", error_of(note, reply));
    } else {
        audit_line_text(&note->line, "result", arg_of("ok"));
        s->read = note->read.group != NULL ? note->read : s->read;
    }
    end_line(s->owner, &note->line);
    free(note);
}

void audit_change_end(const struct call *call, size_t reply_begin)
{
    struct session *s = call->session;
    const struct resp_buffer *out = call->out;

    if (s->audited == NULL) {
        return;
    }
    if (out->len > reply_begin) {
        audit_change_answered(s, (struct iovec){out->data + reply_begin, out->len - reply_begin});
    } else if (call->in_exec || s->wait == NULL) { /* SHUTDOWN does not answer */
        audit_change_answered(s, AUDIT_NO_REPLY);
    }
}

static void put_admission(struct resp_buffer *line, const struct audit_admission *a)
{
    audit_line_text(line, "admission", arg_of(a->address));
    audit_line_text(line, "credential", arg_of(a->credential != NULL ? a->credential : "none"));
    audit_line_text(line, "checked", arg_of(a->is_checked ? "yes" : "no"));
}

void audit_admission(struct sessions *owner, struct session *s, const struct audit_admission *a)
{
    struct resp_buffer line;

    if (s != NULL && s->audited != NULL) {
        put_admission(&s->audited->line, a);
    } else if (s == NULL && is_on(owner) && (a->refusal == NULL || should_log_refusal(owner))) {
        begin_line(&line, owner, NULL, (struct iovec){.iov_len = 0}, a->refusal == NULL ? "cluster" : "refused");
        put_admission(&line, a);
        audit_line_text(&line, "result", arg_of(a->refusal == NULL ? "ok" : a->refusal));
        end_line(owner, &line);
    }
}

/* --- Audited users ------------------------------------------------------------------------------------------------ */

void audit_update_session(struct session *s)
{
    s->is_audited = is_on(s->owner) && text_list_has(s->owner->config->audit_users, s->login.user->name);
    s->read = (struct audit_read){.group = NULL};
}

void audit_users_changed(struct sessions *owner)
{
    for (struct session *s = sessions_first(owner); s != NULL; s = sessions_next(s)) {
        audit_update_session(s);
        session_update_conditions(s);
    }
}

struct key_list {
    struct resp_buffer *line;
    unsigned n;
};

static void put_key(void *ctx, struct iovec key, unsigned use)
{
    struct key_list *list = ctx;

    (void)use;
    if (list->n++ < LINE_ARGS_MAX) {
        audit_line_list_add(list->line, key);
    }
}

void audit_command(struct session *s, const struct command_entry *entry, const struct iovec *argv, unsigned argc)
{
    const struct command_entry *leaf = command_leaf(entry, argv, argc);
    struct resp_buffer line;

    if (!is_on(s->owner) || event_of(leaf, argv, argc) != NULL) {
        return; /* changes have lines of their own */
    }
    const bool clears = audit_is_always_logged(leaf->row);
    begin_line(&line, s->owner, address_of(s), arg_of(s->login.user->name), clears ? "data" : "command");
    put_command(&line, leaf->name);
    if (clears) {
        put_arguments(&line, leaf, argv, argc);
        audit_line_number(&line, "database", s->settings.database);
    } else if (entry->stored && entry->row->keys[0].use != 0) {
        struct key_list list = {.line = &line};
        audit_line_list_begin(&line, "keys");
        (void)store_command_keys(entry->row, argv, argc, put_key, &list);
        audit_line_list_end(&line);
        if (list.n > LINE_ARGS_MAX) {
            audit_line_number(&line, "more_keys", list.n - LINE_ARGS_MAX);
        }
    }
    end_line(s->owner, &line);
}

void audit_script(struct session *s, uint8_t clears, bool by_user)
{
    static const char *const names[] = {"flushall", "flushdb", "swapdb"}; /* in the order of enum exec_clears */
    struct resp_buffer line;

    for (unsigned i = 0; i < sizeof names / sizeof names[0] && is_on(s->owner); i++) {
        if ((clears >> i & 1) != 0) {
            begin_line(&line, s->owner, address_of(s), arg_of(by_user ? s->login.user->name : ""), "data");
            put_command(&line, names[i]);
            audit_line_text(&line, "in", arg_of("script"));
            end_line(s->owner, &line);
        }
    }
}

/* --- The file ----------------------------------------------------------------------------------------------------- */

void audit_tick(struct sessions *owner)
{
    struct audit *audit = &owner->audit;
    struct audit_stats stats;

    if (!is_on(owner)) {
        return;
    }
    report_left_out(owner);
    audit_file_tick(owner->config->audit);
    audit_file_stats(owner->config->audit, &stats);
    if (stats.error != NULL && !audit->fails) {
        node_log(owner->node, 1, "the audit log can't be written: %s. Its lines wait in memory, up to %u MB",
                 stats.error, AUDIT_WAITING_MAX >> 20);
    } else if (stats.error == NULL && audit->fails) {
        node_log(owner->node, 2, "the audit log can be written again");
    }
    audit->fails = stats.error != NULL;
    if (stats.lost != audit->lost_warned) {
        node_log(owner->node, 1, "%" PRIu64 " lines of the audit log were lost: too many waited to be written",
                 stats.lost - audit->lost_warned);
        audit->lost_warned = stats.lost;
    }
}
