/* The ACL commands that change no user. */
#include "cmd/lockstepd/commands/users/acl.h"

#include <ctype.h>
#include <stdio.h>
#include <sys/random.h>

#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/util/wall_clock.h"

static struct permissions *permissions_of(const struct call *call)
{
    permissions_sync_users(call->session->owner->permissions);
    return call->session->owner->permissions;
}

/* --- Users -------------------------------------------------------------------------------------------------------- */

void run_acl_whoami(struct call *call)
{
    call_bulk_text(call, call->session->login.user->name);
}

void run_acl_users(struct call *call)
{
    const struct acl_users *users = &permissions_of(call)->users;

    resp_write_array(call->out, users->n);
    for (unsigned i = 0; i < users->n; i++) {
        call_bulk_text(call, users->at[i]->name);
    }
}

static void reply_buffer(struct call *call, struct resp_buffer *text)
{
    resp_write_bulk(call->out, text->len > 0 ? text->data : "", text->len);
    resp_buffer_clear(text);
}

void run_acl_list(struct call *call)
{
    const struct acl_users *users = &permissions_of(call)->users;
    struct resp_buffer text;

    resp_buffer_init(&text);
    resp_write_array(call->out, users->n);
    for (unsigned i = 0; i < users->n; i++) {
        buffer_printf(&text, "user %s ", users->at[i]->name);
        acl_user_write(users->at[i], &text, ' ');
        reply_buffer(call, &text);
    }
    resp_buffer_fini(&text);
}

/* The field `databases` appears only for users with such rules, since programs may rely on the positions of fields. */
static void reply_selector(struct call *call, const struct acl_user *user, unsigned i, struct resp_buffer *text)
{
    const struct acl_selector *part = user->parts[i];

    call_bulk_text(call, "commands");
    acl_selector_write_commands(part, text);
    reply_buffer(call, text);
    call_bulk_text(call, "keys");
    acl_selector_write_keys(part, text, ' ');
    reply_buffer(call, text);
    call_bulk_text(call, "channels");
    acl_selector_write_channels(part, text, ' ');
    reply_buffer(call, text);
    if (user->has_database_rules) {
        call_bulk_text(call, "databases");
        acl_selector_write_databases(part, text);
        reply_buffer(call, text);
    }
}

static void reply_flags(struct call *call, const struct acl_user *user)
{
    call_bulk_text(call, "flags");
    resp_write_set(call->out, call->proto, 1 + (size_t)user->no_password + user->skips_sanitizing);
    call_bulk_text(call, user->enabled ? "on" : "off");
    if (user->no_password) {
        call_bulk_text(call, "nopass");
    }
    if (user->skips_sanitizing) {
        call_bulk_text(call, "skip-sanitize-payload");
    }
}

void run_acl_getuser(struct call *call)
{
    const struct acl_user *user = acl_users_find(&permissions_of(call)->users, call->argv[2]);
    struct resp_buffer text;

    if (user == NULL) {
        resp_write_null(call->out, call->proto);
        return;
    }
    resp_buffer_init(&text);
    resp_write_map(call->out, call->proto, 6 + (size_t)user->has_database_rules);
    reply_flags(call, user);
    call_bulk_text(call, "passwords");
    resp_write_array(call->out, user->passwords.n);
    for (unsigned i = 0; i < user->passwords.n; i++) {
        call_bulk_text(call, user->passwords.at[i]);
    }
    reply_selector(call, user, 0, &text);
    call_bulk_text(call, "selectors");
    resp_write_array(call->out, user->n_parts - 1);
    for (unsigned i = 1; i < user->n_parts; i++) {
        resp_write_map(call->out, call->proto, 3 + (size_t)user->has_database_rules);
        reply_selector(call, user, i, &text);
    }
    resp_buffer_fini(&text);
}

/* Users are stored as soon as they are changed, on all nodes, so there is no file to write or to read again. */
void run_acl_save(struct call *call)
{
    call_ok(call);
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

static bool is_in(const struct command_entry *entry, uint32_t category)
{
    return (entry->row->flags & COMMAND_HIDDEN) == 0 && (command_categories(entry) & category) != 0;
}

void run_acl_cat(struct call *call)
{
    const struct command_table *table = call->session->owner->commands;
    const struct command_entry *entry;
    uint32_t category = 0;
    char name[128];
    size_t n = 0;

    if (call->argc > 3) {
        call_syntax_error(call);
        return;
    }
    if (call->argc == 2) {
        resp_write_array(call->out, CATEGORIES);
        for (unsigned i = 0; i < CATEGORIES; i++) {
            call_bulk_text(call, store_category_names[i]);
        }
        return;
    }
    for (unsigned i = 0; i < CATEGORIES; i++) {
        category |= arg_is(call->argv[2], store_category_names[i]) ? 1u << i : 0;
    }
    if (category == 0) {
        (void)arg_text(call->argv[2], name, sizeof name);
        call_error(call, "ERR Unknown category '%s'", name);
        return;
    }
    for (unsigned i = 0; (entry = command_table_at(table, i)) != NULL; i++) {
        n += is_in(entry, category);
    }
    resp_write_array(call->out, n);
    for (unsigned i = 0; (entry = command_table_at(table, i)) != NULL; i++) {
        if (is_in(entry, category)) {
            call_bulk_text(call, entry->name);
        }
    }
}

/* Replies with the reason for a refusal. `name` is the command's name as the client wrote it. */
static void explain(struct call *call, const struct acl_user *user, const struct acl_decision *decision,
                    struct iovec name)
{
    const bool has_no_number =
        decision->verdict == ACL_NO_DATABASE && !isdigit(*(const unsigned char *)decision->object.iov_base);
    char object[129], text[320];

    (void)arg_text(has_no_number ? name : decision->object, object, sizeof object);
    if (decision->verdict == ACL_NO_DATABASE) {
        (void)snprintf(text, sizeof text, "User %s has no permissions to access database %s", user->name, object);
    } else if (decision->verdict == ACL_NO_COMMAND) {
        (void)snprintf(text, sizeof text, "This user has no permissions to run the '%s' command", object);
    } else {
        (void)snprintf(text, sizeof text, "This user has no permissions to access the '%s' %s", object,
                       decision->verdict == ACL_NO_KEY ? "key" : "channel");
    }
    call_bulk_text(call, text);
}

/* The command is checked in the caller's database. */
void run_acl_dryrun(struct call *call)
{
    const struct permissions *permissions = permissions_of(call);
    const struct acl_user *user = acl_users_find(&permissions->users, call->argv[2]);
    const struct iovec *argv = call->argv + 3;
    const unsigned argc = call->argc - 3;
    const struct command_entry *entry = command_table_find(permissions->users.table, argv[0].iov_base, argv[0].iov_len);
    const struct command_entry *sub = entry != NULL && argc > 1 ? command_find_sub(entry, argv[1]) : NULL;
    char text[128];

    if (user == NULL) {
        (void)arg_text(call->argv[2], text, sizeof text);
        call_error(call, "ERR User '%s' not found", text);
        return;
    }
    if (entry == NULL || (sub == NULL && command_next_sub(entry, entry) != NULL && argc > 1)) {
        (void)arg_text(argv[0], text, sizeof text);
        call_error(call, "ERR Command '%s' not found", text);
        return;
    }
    if (!store_command_arity_ok((sub != NULL ? sub : entry)->row, argc)) {
        call_error(call, "ERR wrong number of arguments for '%s' command", (sub != NULL ? sub : entry)->name);
        return;
    }
    const struct acl_decision decision = acl_check(
        user, permissions->users.table, entry, &(struct store_queued){argv, argc, call->session->settings.database});
    if (decision.verdict == ACL_ALLOWED) {
        call_ok(call);
        return;
    }
    explain(call, user, &decision, argv[0]);
}

/* --- Others ------------------------------------------------------------------------------------------------------- */

#define PASSWORD_BITS_MAX 4096u

void run_acl_genpass(struct call *call)
{
    uint8_t bytes[PASSWORD_BITS_MAX / 8];
    char text[PASSWORD_BITS_MAX / 4 + 1];
    int64_t bits = 256;

    if (call->argc > 3) {
        call_syntax_error(call);
        return;
    }
    if (call->argc == 3 && !arg_integer(call->argv[2], &bits)) {
        call_not_integer(call);
        return;
    }
    if (bits <= 0 || bits > (int64_t)PASSWORD_BITS_MAX) {
        call_error(call,
                   "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up "
                   "to %u",
                   PASSWORD_BITS_MAX);
        return;
    }
    const size_t digits = ((size_t)bits + 3) / 4;
    for (size_t got = 0; got < sizeof bytes;) {
        const ssize_t n = getrandom(bytes + got, sizeof bytes - got, 0);
        got += n > 0 ? (size_t)n : 0;
    }
    for (size_t i = 0; i < digits; i++) {
        text[i] = "0123456789abcdef"[bytes[i / 2] >> (i % 2 * 4) & 15];
    }
    resp_write_bulk(call->out, text, digits);
}

static void reply_refusal(struct call *call, const struct acl_refusal *entry, uint64_t now_ms)
{
    static const char *const reasons[] = {"", "database", "command", "key", "channel", "auth"};
    static const char *const contexts[] = {"toplevel", "multi", "lua"};
    const uint64_t age_ms = now_ms > entry->updated_ms ? now_ms - entry->updated_ms : 0;

    resp_write_map(call->out, call->proto, 10);
    call_pair_number(call, "count", entry->count);
    call_pair_text(call, "reason", reasons[entry->reason]);
    call_pair_text(call, "context", contexts[entry->context]);
    call_pair_text(call, "object", entry->object);
    call_pair_text(call, "username", entry->user);
    call_bulk_text(call, "age-seconds");
    resp_write_real(call->out, call->proto, (double)age_ms / 1000);
    call_pair_text(call, "client-info", entry->client);
    call_pair_number(call, "entry-id", entry->id);
    call_pair_number(call, "timestamp-created", entry->created_ms);
    call_pair_number(call, "timestamp-last-updated", entry->updated_ms);
}

void run_acl_log(struct call *call)
{
    struct acl_log *log = &permissions_of(call)->log;
    int64_t n = 10;

    if (call->argc > 3) {
        call_syntax_error(call);
        return;
    }
    if (call->argc == 3 && arg_is(call->argv[2], "reset")) {
        acl_log_clear(log);
        call_ok(call);
        return;
    }
    if (call->argc == 3 && !arg_integer(call->argv[2], &n)) {
        call_not_integer(call);
        return;
    }
    n = n < 0 ? 0 : n > (int64_t)log->n ? (int64_t)log->n : n;
    const uint64_t now_ms = wall_clock_us() / 1000;
    resp_write_array(call->out, (size_t)n);
    for (int64_t i = 0; i < n; i++) {
        reply_refusal(call, log->entries[i], now_ms);
    }
}
