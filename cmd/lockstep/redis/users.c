/* Users in an import. A user is a line as ACL LIST and ACL files have it: "user NAME RULE...". */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cmd/lockstep/redis/import.h"
#include "store/arg.h"

#define BLANKS " \t\r\n"
#define DROPPED_BYTES 300u

/* ACL SETUSER NAME reset RULE..., with space for one more argument. */
struct user {
    struct iovec *argv;
    unsigned argc;
    char *line;                  /* holds the words */
    char dropped[DROPPED_BYTES]; /* the rules that name features which Lockstep lacks */
    bool has_databases;          /* it has `db=` or `resetdbs` */
    bool is_too_new;             /* the cluster runs a version without such rules */
};
#define NAME_AT 2u
#define RULES_AT 4u

static bool call(struct import *import, const struct iovec *argv, unsigned argc, struct reply_item *reply)
{
    if (!target_call(&import->target, &(struct target_request){.argv = argv, .argc = argc}, reply)) {
        import_fail("%s", import->target.error);
        return false;
    }
    return true;
}

static bool says(const struct reply_item *reply, const char *words)
{
    return reply_is_error(reply) && memmem(reply->text, reply->len, words, strlen(words)) != NULL;
}

/* --- Rules -------------------------------------------------------------------------------------------------------- */

/* A last word that is no rule makes the cluster check the others, and change nothing. */
static const char no_rule[] = "?", no_rule_error[] = "modifier '?'";

/* A command whose name the cluster does not know can be neither allowed nor forbidden. `alldbs` matters only after
 * another rule about databases. */
static bool keeps_rule(struct import *import, struct user *user, struct iovec rule, bool *keeps)
{
    const char *text = rule.iov_base;
    const bool limits_databases = arg_is(rule, "resetdbs") || strncasecmp(text, "db=", 3) == 0;
    const struct iovec probe = limits_databases ? request_arg("resetdbs") : rule;
    const struct iovec argv[] = {user->argv[0], user->argv[1], user->argv[NAME_AT], probe, request_arg(no_rule)};
    struct reply_item reply;
    user->has_databases = user->has_databases || limits_databases;
    *keeps = !arg_is(rule, "alldbs") || (user->has_databases && !user->is_too_new);
    if (text[0] != '+' && text[0] != '-' && !limits_databases) {
        return true;
    }
    if (!call(import, argv, 5, &reply)) {
        return false;
    }
    if (limits_databases) {
        user->is_too_new = says(&reply, "modifier 'resetdbs'");
        *keeps = !user->is_too_new;
        return true;
    }
    *keeps = !says(&reply, "Unknown command or category");
    if (!*keeps) {
        const size_t len = strlen(user->dropped);
        snprintf(user->dropped + len, sizeof user->dropped - len, " %.*s", (int)rule.iov_len, text);
    }
    return true;
}

/* Appends a rule, unless it must be dropped. A selector's parentheses stay even if the rule in them is dropped. */
static bool add_arg(struct import *import, struct user *user, char *word, bool *in_selector)
{
    const size_t len = strlen(word);
    const bool opens = !*in_selector && word[0] == '(', closes = (opens || *in_selector) && word[len - 1] == ')';
    const struct iovec rule = {.iov_base = word + opens, .iov_len = len - opens - closes};
    bool keeps = true;
    *in_selector = (opens || *in_selector) && !closes;
    if (rule.iov_len > 0 && !keeps_rule(import, user, rule, &keeps)) {
        return false;
    }
    if (keeps || opens || closes) {
        user->argv[user->argc++] = request_arg(keeps ? word : opens && closes ? "()" : opens ? "(" : ")");
    }
    return true;
}

/* Parses a line into `user`. The caller must call user_fini, even after a failure. */
static bool user_parse(struct import *import, struct iovec line, struct user *user)
{
    *user = (struct user){.line = strndup(line.iov_base, line.iov_len),
                          .argv = calloc(line.iov_len / 2 + RULES_AT + 2, sizeof *user->argv)};
    char *rest = NULL;
    if (user->line == NULL || user->argv == NULL) {
        import_fail("not enough memory");
        return false;
    }
    const char *name = strtok_r(user->line, BLANKS, &rest) != NULL ? strtok_r(NULL, BLANKS, &rest) : NULL;
    const char *const head[RULES_AT] = {"ACL", "SETUSER", name != NULL ? name : "", "reset"};
    for (; user->argc < RULES_AT; user->argc++) {
        user->argv[user->argc] = request_arg(head[user->argc]);
    }
    bool ok = true, in_selector = false;
    for (char *word; ok && name != NULL && (word = strtok_r(NULL, BLANKS, &rest)) != NULL;) {
        ok = add_arg(import, user, word, &in_selector);
    }
    return ok;
}

static void user_fini(struct user *user)
{
    free(user->argv);
    free(user->line);
}

static const char *name_of(const struct user *user)
{
    return user->argv[NAME_AT].iov_base;
}

/* True for the user `default` as every new server has it. Copying that user would remove the cluster's password. */
static bool is_stock(const struct user *user)
{
    static const char *const words[] = {"on", "nopass", "~*", "+@all", "&*", "sanitize-payload"};
    unsigned found = 0;
    for (unsigned at = RULES_AT; at < user->argc; at++) {
        for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
            found += arg_is(user->argv[at], words[i]);
        }
    }
    return strcmp(name_of(user), "default") == 0 && found >= 4 && found == user->argc - RULES_AT;
}

/* --- All users ---------------------------------------------------------------------------------------------------- */

static bool check_user(struct import *import, struct user *user, struct names *seen)
{
    const struct iovec get[] = {user->argv[0], request_arg("GETUSER"), user->argv[NAME_AT]};
    struct reply_item reply;
    if (names_has(seen, 0, user->argv[NAME_AT]) || !names_add(seen, 0, user->argv[NAME_AT])) {
        import_fail("user %s: the source has it twice, with different rules", name_of(user));
        return false;
    }
    user->argv[user->argc] = request_arg(no_rule);
    if (!call(import, user->argv, user->argc + 1, &reply)) {
        return false;
    }
    if (!says(&reply, no_rule_error)) {
        import_fail("user %s: %.*s", name_of(user), (int)reply.len, reply.text);
        return false;
    }
    if (import->replaces || strcmp(name_of(user), "default") == 0) {
        return true;
    }
    if (!call(import, get, 3, &reply)) {
        return false;
    }
    if (!reply.is_null) {
        import_fail("user %s: the cluster %s. With --replace, the import replaces it", name_of(user),
                    reply_is_error(&reply) ? "does not say whether it has this user" : "has this user already");
    }
    return reply.is_null;
}

bool import_users_check(struct import *import, const struct names *users)
{
    struct names seen = {0};
    bool ok = true;
    for (size_t i = 0; ok && i < users->n; i++) {
        struct user user;
        ok = user_parse(import, users->at[i].text, &user) && check_user(import, &user, &seen);
        user_fini(&user);
    }
    names_clear(&seen);
    return ok;
}

static bool put_user(struct import *import, const struct user *user)
{
    struct reply_item reply;
    if (user->is_too_new) {
        import->users_left_out++;
        import_fail("user %s: left out: the cluster's version can't limit a user to some databases: upgrade it",
                    name_of(user));
        return true;
    }
    if (!call(import, user->argv, user->argc, &reply)) {
        return false;
    }
    if (reply_is_error(&reply)) {
        import_fail("user %s: left out: %.*s", name_of(user), (int)reply.len, reply.text);
    } else if (user->dropped[0] != '\0') {
        import_fail("note: user %s: Lockstep lacks the commands of these rules:%s", name_of(user), user->dropped);
    }
    *(reply_is_error(&reply) ? &import->users_left_out : &import->users) += 1;
    return true;
}

/* Creates the users. The user of this connection comes last, since its new rules may forbid ACL. */
bool import_users_put(struct import *import, const struct names *users)
{
    struct user own = {0};
    bool ok = true;
    for (size_t i = 0; ok && i < users->n; i++) {
        struct user user;
        ok = user_parse(import, users->at[i].text, &user);
        if (ok && !is_stock(&user) && strcmp(name_of(&user), connection_user()) == 0) {
            user_fini(&own);
            own = user;
        } else {
            ok = ok && (is_stock(&user) || put_user(import, &user));
            user_fini(&user);
        }
    }
    ok = ok && (own.line == NULL || put_user(import, &own));
    user_fini(&own);
    return ok;
}
