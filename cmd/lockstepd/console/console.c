#include "cmd/lockstepd/console/console.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/console/attempts.h"
#include "cmd/lockstepd/console/document.h"
#include "cmd/lockstepd/console/logins.h"
#include "cmd/lockstepd/console/page.h"
#include "cmd/lockstepd/node/members.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "net/http/http_basic.h"

struct console {
    struct sessions *sessions;
    bool https;
    struct logins logins;
    struct attempts attempts;
};

const char *const console_posts[] = {"/login", "/logout", NULL};

/* The page loads nothing from elsewhere, runs only its own script, and can't be framed by another page. */
static const struct http_header headers[] = {
    {"Content-Security-Policy",
     "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; "
     "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"},
    {"X-Content-Type-Options", "nosniff"},
    {"Referrer-Policy", "no-referrer"},
    {"Cross-Origin-Resource-Policy", "same-origin"},
    {NULL, NULL}};

struct console *console_new(struct sessions *sessions, bool https)
{
    struct console *console = calloc(1, sizeof *console);

    if (console != NULL) {
        console->sessions = sessions;
        console->https = https;
    }
    return console;
}

void console_free(struct console *console)
{
    free(console);
}

/* --- Who asks ----------------------------------------------------------------------------------------------------- */

/* The name of this node's cookie. It differs between nodes, since all ports of one host share their cookies. */
struct cookie_name {
    char text[40];
};
static struct cookie_name cookie_name(const struct console *console)
{
    struct cookie_name name;

    (void)snprintf(name.text, sizeof name.text, "lockstep-%" PRIu64 "=", console->sessions->config->id);
    return name;
}

/* Returns the token in the Cookie header, or an empty one if there is none. */
static struct iovec token_of(const struct console *console, const struct http_request *request)
{
    const struct cookie_name name = cookie_name(console);
    const size_t len = strlen(name.text);

    for (const char *at = request->cookie; *at != '\0';) {
        at += strspn(at, "; ");
        const size_t end = strcspn(at, ";");
        if (strncmp(at, name.text, len) == 0) {
            return (struct iovec){(void *)(uintptr_t)(at + len), end - len};
        }
        at += end;
    }
    return (struct iovec){NULL, 0};
}

/* True if the browser asks for an IP address or this node's own name. An attacker could point any other name at this
 * node, and then read the answers from a page of that name (DNS rebinding). Only users without a password are at
 * risk. */
static bool is_own_name(const struct console *console, const char *host)
{
    const size_t len = host[0] == '[' ? strcspn(host, "]") + 1 : strcspn(host, ":");
    struct member self;

    if (host[0] == '[' || strspn(host, "0123456789.") == len ||
        (len == 9 && strncasecmp(host, "localhost", len) == 0)) {
        return true;
    }
    return member_find(console->sessions->node, console->sessions->config->id, &self) && strlen(self.host) == len &&
           strncasecmp(host, self.host, len) == 0;
}

/* Returns `user`, or NULL if the user is refused. A `nopass` user accepts any password, so it must connect from where
 * clients need no password, and not through an attacker's page. */
static const struct acl_user *check(const struct console *console, const struct http_request *request,
                                    const struct acl_user *user)
{
    const struct permissions *permissions = console->sessions->permissions;

    if (user != NULL && user->no_password &&
        (!is_own_name(console, request->host) || !permissions_trust_address(permissions, request->peer))) {
        return NULL;
    }
    return user;
}

/* Returns the user with this name and password, or NULL if the login is refused. */
static const struct acl_user *admit(struct console *console, const struct http_request *request,
                                    const struct http_basic *basic)
{
    struct sessions *owner = console->sessions;
    const uint64_t now_ms = uv_now(owner->loop);
    const struct acl_user *user =
        permissions_admit(owner->permissions, basic->name, basic->password, request->peer, "console");

    if (user == NULL) {
        attempts_note_failure(&console->attempts, request->peer, now_ms);
        return NULL;
    }
    user = check(console, request, user);
    if (user != NULL &&
        (attempts_note_login(&console->attempts, request->peer, user->id, now_ms) || request->is_post)) {
        audit_sessionless(owner, basic->name, request->peer, "console", "login");
    }
    return user;
}

/* Returns the user of a request, or NULL if the request is not authenticated. */
static const struct acl_user *user_of(struct console *console, const struct http_request *request)
{
    struct permissions *permissions = console->sessions->permissions;
    struct http_basic basic;

    if (http_basic_read(request->authorization, &basic)) {
        return admit(console, request, &basic);
    }
    const struct acl_user *user =
        logins_find(&console->logins, &permissions->users, token_of(console, request), uv_now(console->sessions->loop));
    return check(console, request, user != NULL ? user : permissions_admit_anonymous(permissions, request->peer));
}

/* --- Answers ------------------------------------------------------------------------------------------------------ */

static struct http_answer say(unsigned status, const char *text)
{
    return (struct http_answer){
        .status = status, .type = "text/plain", .constant = text, .len = strlen(text), .headers = headers};
}

static struct http_answer refuse(void)
{
    static const struct http_header with_scheme[] = {{"WWW-Authenticate", "Session"}, {NULL, NULL}};
    struct http_answer answer = say(401, "log in at /, or send name and password: curl --user NAME:PASSWORD\n");

    answer.headers = with_scheme;
    return answer;
}

static struct http_answer forbid(void)
{
    return say(403, "this user may not run LOCKSTEP STATUS, which the console needs\n");
}

static bool may_view(const struct console *console, const struct acl_user *user)
{
    return permissions_permit(console->sessions->permissions, user, "lockstep", "status");
}

/* Logs in with the Authorization header, which another site's page can't send without a CORS preflight. */
static struct http_answer log_in(struct console *console, const struct http_request *request)
{
    struct http_basic basic;

    if (!request->is_post || !http_basic_read(request->authorization, &basic)) {
        return say(400, "POST with the header Authorization\n");
    }
    const struct acl_user *user = admit(console, request, &basic);
    if (user == NULL) {
        return refuse();
    }
    if (!may_view(console, user)) {
        return forbid();
    }
    const char *token = logins_add(&console->logins, user, basic.password, uv_now(console->sessions->loop));
    if (token == NULL) {
        return say(503, "no random numbers\n");
    }
    struct http_answer answer = say(200, "ok\n");
    (void)snprintf(answer.cookie, sizeof answer.cookie, "%s%s; Max-Age=%u; Path=/; HttpOnly; SameSite=Strict%s",
                   cookie_name(console).text, token, LOGIN_S, console->https ? "; Secure" : "");
    return answer;
}

static struct http_answer log_out(struct console *console, const struct http_request *request)
{
    struct http_answer answer = say(200, "ok\n");

    if (!request->is_post) {
        return say(400, "POST\n");
    }
    logins_remove(&console->logins, token_of(console, request));
    (void)snprintf(answer.cookie, sizeof answer.cookie, "%s; Max-Age=0; Path=/; HttpOnly; SameSite=Strict",
                   cookie_name(console).text);
    return answer;
}

static struct http_answer document(struct console *console, const struct http_request *request)
{
    const struct permissions *all = console->sessions->permissions;
    const struct acl_user *user = user_of(console, request);
    struct resp_buffer text;

    if (user == NULL) {
        return refuse();
    }
    if (!may_view(console, user)) {
        return forbid();
    }
    const struct document_permissions permissions = {.user = user->no_password ? NULL : user->name,
                                                     .slow_commands = permissions_permit(all, user, "slowlog", "get"),
                                                     .hot_keys = permissions_permit(all, user, "hotkeys", "get"),
                                                     .key_names = document_names_keys(user)};
    resp_buffer_init(&text);
    document_write(&text, console->sessions, &permissions);
    if (text.failed) {
        resp_buffer_fini(&text);
        return say(503, "out of memory\n");
    }
    return (struct http_answer){
        .status = 200, .type = "application/json", .body = text.data, .len = text.len, .headers = headers};
}

/* The page's files contain no data, so they need no login. */
static bool answer_file(const char *path, struct http_answer *answer)
{
    static const struct {
        const char *path, *name, *type;
    } files[] = {{"/", "console.html", "text/html; charset=utf-8"},
                 {"/console.css", "console.css", "text/css; charset=utf-8"},
                 {"/console.js", "console.js", "text/javascript; charset=utf-8"}};

    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        for (const struct page_file *f = page_files; strcmp(path, files[i].path) == 0 && f->name != NULL; f++) {
            if (strcmp(f->name, files[i].name) == 0) {
                *answer = (struct http_answer){
                    .status = 200, .type = files[i].type, .constant = f->bytes, .len = f->len, .headers = headers};
                return true;
            }
        }
    }
    return false;
}

/* True if the client has sent too many wrong passwords. Its cookies stay valid meanwhile. */
static bool is_guessing(const struct console *console, const struct http_request *request)
{
    return request->authorization[0] != '\0' &&
           attempts_are_too_many(&console->attempts, request->peer, uv_now(console->sessions->loop));
}

bool console_answer(struct console *console, const struct http_request *request, struct http_answer *answer)
{
    static const struct {
        const char *path;
        struct http_answer (*answer)(struct console *console, const struct http_request *request);
    } pages[] = {{"/console.json", document}, {"/login", log_in}, {"/logout", log_out}};

    for (size_t i = 0; i < sizeof pages / sizeof pages[0]; i++) {
        if (strcmp(request->path, pages[i].path) == 0) {
            *answer = is_guessing(console, request) ? say(429, "too many wrong passwords: wait 10 seconds\n")
                                                    : pages[i].answer(console, request);
            return true;
        }
    }
    return answer_file(request->path, answer);
}
