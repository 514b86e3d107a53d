/* Who gets the operator's console, and what it tells. */
#include <jansson.h>
#include <time.h>

#include "cmd/lockstepd/console/attempts.h"
#include "cmd/lockstepd/console/console.h"
#include "cmd/lockstepd/console/overview.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/session/permissions.h"
#include "net/http/http_basic.h"
#include "tests/unit/fake_node.h"
#include "tests/unit/suite.h"

static struct console *console;
static struct client client;
static const char *host; /* that the browser asks for */

static void setup(void)
{
    fake_setup();
    client_open(&client, 1);
    console = console_new(fake_sessions, false);
    ck_assert_ptr_nonnull(console);
    fake_config.protected_mode = true;
    host = "127.0.0.1:8379";
}

static void teardown(void)
{
    console_free(console);
    client_close(&client);
    fake_teardown();
}

static struct http_answer ask(const char *path, const char *authorization, const char *cookie, const char *peer)
{
    struct http_request request = {.path = path, .host = host, .authorization = authorization, .cookie = cookie};
    struct http_answer answer;

    request.is_post = strcmp(path, "/login") == 0 || strcmp(path, "/logout") == 0;
    (void)snprintf(request.peer, sizeof request.peer, "%s", peer);
    ck_assert(console_answer(console, &request, &answer));
    return answer;
}

static unsigned status_of(struct http_answer answer)
{
    free(answer.body);
    return answer.status;
}

/* "s3cret" for the user `default` */
static const char right[] = "Basic ZGVmYXVsdDpzM2NyZXQ=", wrong[] = "Basic ZGVmYXVsdDpzM2NyZWU=";

static void set_password(const char *password)
{
    char error[CONFIG_ERROR_MAX];

    ck_assert(config_set(&fake_config, config_option_find("requirepass"), password, error));
    permissions_password_changed(fake_sessions->permissions);
}

START_TEST(without_a_password_this_machine_is_let_in)
{
    ck_assert_uint_eq(status_of(ask("/console.json", "", "", "127.0.0.1")), 200);
    ck_assert_uint_eq(status_of(ask("/console.json", "", "", "10.0.0.9")), 401); /* protected-mode */
    fake_config.protected_mode = false;
    ck_assert_uint_eq(status_of(ask("/console.json", "", "", "10.0.0.9")), 200);
    host = "evil.example:8379"; /* a name that a stranger has given to this address */
    ck_assert_uint_eq(status_of(ask("/console.json", "", "", "127.0.0.1")), 401);
    host = "localhost:8379";
    ck_assert_uint_eq(status_of(ask("/console.json", "", "", "127.0.0.1")), 200);
}
END_TEST

/* The port of the console asks for no certificate. */
START_TEST(where_clients_need_certificates_strangers_are_refused)
{
    fake_config.protected_mode = false;
    fake_config.port = 0;
    fake_config.tls_port = 7379;
    fake_config.tls_auth_clients = TLS_AUTH_YES;
    ck_assert_uint_eq(status_of(ask("/console.json", "", "", "10.0.0.9")), 401);
    ck_assert_uint_eq(status_of(ask("/console.json", "", "", "127.0.0.1")), 200);
    fake_config.tls_auth_clients = TLS_AUTH_OPTIONAL;
    ck_assert_uint_eq(status_of(ask("/console.json", "", "", "10.0.0.9")), 200);
    fake_config.tls_auth_clients = TLS_AUTH_YES;
    fake_config.port = 6379; /* serves everybody */
    ck_assert_uint_eq(status_of(ask("/console.json", "", "", "10.0.0.9")), 200);
}
END_TEST

/* "x" for the user `default` */
START_TEST(a_password_that_nobody_needs_proves_nothing)
{
    static const char any[] = "Basic ZGVmYXVsdDp4";
    char cookie[HTTP_COOKIE_BYTES];

    ck_assert_uint_eq(status_of(ask("/console.json", any, "", "10.0.0.9")), 401);
    ck_assert_uint_eq(status_of(ask("/login", any, "", "10.0.0.9")), 401);
    const struct http_answer answer = ask("/login", any, "", "127.0.0.1");
    ck_assert_uint_eq(answer.status, 200);
    (void)snprintf(cookie, sizeof cookie, "%.*s", (int)strcspn(answer.cookie, ";"), answer.cookie);
    ck_assert_uint_eq(status_of(ask("/console.json", "", cookie, "127.0.0.1")), 200);
    ck_assert_uint_eq(status_of(ask("/console.json", "", cookie, "10.0.0.9")), 401);
    host = "evil.example:8379";
    ck_assert_uint_eq(status_of(ask("/console.json", any, "", "127.0.0.1")), 401);
    ck_assert_uint_eq(status_of(ask("/login", any, "", "127.0.0.1")), 401);
    ck_assert_uint_eq(status_of(ask("/console.json", "", cookie, "127.0.0.1")), 401);
}
END_TEST

START_TEST(with_a_password_everybody_logs_in)
{
    char cookie[HTTP_COOKIE_BYTES];

    set_password("s3cret");
    ck_assert_uint_eq(status_of(ask("/console.json", "", "", "127.0.0.1")), 401);
    ck_assert_uint_eq(status_of(ask("/console.json", wrong, "", "127.0.0.1")), 401);
    ck_assert_uint_eq(status_of(ask("/console.json", right, "", "127.0.0.1")), 200);
    ck_assert_uint_eq(status_of(ask("/login", wrong, "", "127.0.0.1")), 401);
    ck_assert_uint_eq(fake_sessions->permissions->log.totals[ACL_WRONG_PASSWORD], 2);
    const struct http_answer answer = ask("/login", right, "", "127.0.0.1");
    ck_assert_uint_eq(answer.status, 200);
    ck_assert_ptr_nonnull(strstr(answer.cookie, "; HttpOnly; SameSite=Strict"));
    (void)snprintf(cookie, sizeof cookie, "other=1; %.*s", (int)strcspn(answer.cookie, ";"), answer.cookie);
    ck_assert_uint_eq(status_of(ask("/console.json", "", cookie, "10.0.0.9")), 200);
    cookie[strlen(cookie) - 1] ^= 1;
    ck_assert_uint_eq(status_of(ask("/console.json", "", cookie, "10.0.0.9")), 401);
    cookie[strlen(cookie) - 1] ^= 1;
    (void)ask("/logout", "", cookie, "10.0.0.9");
    ck_assert_uint_eq(status_of(ask("/console.json", "", cookie, "10.0.0.9")), 401);
}
END_TEST

START_TEST(guesses_are_limited)
{
    char cookie[HTTP_COOKIE_BYTES];

    set_password("s3cret");
    const struct http_answer answer = ask("/login", right, "", "10.0.0.9");
    (void)snprintf(cookie, sizeof cookie, "%.*s", (int)strcspn(answer.cookie, ";"), answer.cookie);
    for (unsigned i = 0; i < ATTEMPTS_FAILED_MAX; i++) {
        ck_assert_uint_eq(status_of(ask(i % 2 == 0 ? "/login" : "/console.json", wrong, "", "10.0.0.9")), 401);
    }
    ck_assert_uint_eq(status_of(ask("/console.json", right, "", "10.0.0.9")), 429);
    ck_assert_uint_eq(status_of(ask("/login", wrong, "", "10.0.0.9")), 429);
    ck_assert_uint_eq(fake_sessions->permissions->log.totals[ACL_WRONG_PASSWORD], ATTEMPTS_FAILED_MAX);
    ck_assert_uint_eq(status_of(ask("/console.json", "", cookie, "10.0.0.9")), 200);
    ck_assert_uint_eq(status_of(ask("/console.json", right, "", "10.0.0.8")), 200);
}
END_TEST

START_TEST(attempts_are_forgotten)
{
    static struct attempts attempts;

    for (unsigned i = 0; i < ATTEMPTS_FAILED_MAX; i++) {
        ck_assert(!attempts_are_too_many(&attempts, "a", 1000 + i));
        attempts_note_failure(&attempts, "a", 1000 + i);
    }
    ck_assert(attempts_are_too_many(&attempts, "a", 999 + ATTEMPTS_FAILED_MS));
    ck_assert(!attempts_are_too_many(&attempts, "b", 999 + ATTEMPTS_FAILED_MS));
    ck_assert(!attempts_are_too_many(&attempts, "a", 1000 + ATTEMPTS_FAILED_MS));
    ck_assert(attempts_note_login(&attempts, "a", 1, 1000));
    ck_assert(attempts_note_login(&attempts, "a", 2, 1000));
    ck_assert(attempts_note_login(&attempts, "b", 1, 1000));
    ck_assert(!attempts_note_login(&attempts, "a", 1, 999 + ATTEMPTS_LOGIN_MS));
    ck_assert(attempts_note_login(&attempts, "a", 1, 1000 + ATTEMPTS_LOGIN_MS));
}
END_TEST

START_TEST(many_addresses_guess_no_faster)
{
    static struct attempts attempts;
    char peer[32];

    ck_assert(attempts_note_login(&attempts, "operator", 1, 1000));
    for (unsigned i = 0; i < ATTEMPTS_ALL_FAILED_MAX; i++) {
        (void)snprintf(peer, sizeof peer, "10.0.0.%u", i);
        ck_assert(!attempts_are_too_many(&attempts, peer, 1000));
        attempts_note_failure(&attempts, peer, 1000);
    }
    ck_assert(attempts_are_too_many(&attempts, "10.0.1.1", 999 + ATTEMPTS_FAILED_MS));
    ck_assert(!attempts_are_too_many(&attempts, "operator", 1000));
    ck_assert(!attempts_are_too_many(&attempts, "10.0.1.1", 1000 + ATTEMPTS_FAILED_MS));
    attempts_note_failure(&attempts, "10.0.1.1", 1000 + ATTEMPTS_FAILED_MS);
    ck_assert(!attempts_are_too_many(&attempts, "10.0.1.1", 1000 + ATTEMPTS_FAILED_MS));
}
END_TEST

START_TEST(a_new_password_ends_logins)
{
    char cookie[HTTP_COOKIE_BYTES];

    set_password("s3cret");
    const struct http_answer answer = ask("/login", right, "", "127.0.0.1");
    (void)snprintf(cookie, sizeof cookie, "%.*s", (int)strcspn(answer.cookie, ";"), answer.cookie);
    ck_assert_uint_eq(status_of(ask("/console.json", "", cookie, "127.0.0.1")), 200);
    set_password("another");
    ck_assert_uint_eq(status_of(ask("/console.json", "", cookie, "127.0.0.1")), 401);
    set_password("s3cret");
    ck_assert_uint_eq(status_of(ask("/console.json", "", cookie, "127.0.0.1")), 401); /* it has ended for good */
}
END_TEST

/* --- The document ------------------------------------------------------------------------------------------------- */

static json_t *read_document(void)
{
    struct http_answer answer = ask("/console.json", "", "", "127.0.0.1");
    json_error_t error;

    ck_assert_uint_eq(answer.status, 200);
    json_t *root = json_loadb(answer.body, answer.len, 0, &error);
    ck_assert_msg(root != NULL, "%s at %d: %.*s", error.text, error.position, (int)answer.len, answer.body);
    free(answer.body);
    return root;
}

START_TEST(the_document_names_nodes_and_groups)
{
    overview_tick(fake_sessions);
    json_t *root = read_document();

    ck_assert_uint_eq(json_array_size(json_object_get(root, "nodes")), 3);
    ck_assert_uint_eq(json_array_size(json_object_get(root, "groups")), 1);
    ck_assert(json_is_array(json_object_get(root, "warnings")));
    const json_t *self = json_array_get(json_object_get(root, "nodes"), 0);
    ck_assert_int_eq(json_integer_value(json_object_get(json_object_get(self, "now"), "clients")), 1);
    json_decref(root);
}
END_TEST

START_TEST(a_backup_in_the_future_is_not_believed)
{
    const uint64_t now_s = (uint64_t)time(NULL);
    uint64_t readings[NODE_METRICS_N] = {0};
    uint8_t frame[NODE_METRICS_FRAME_BYTES];

    overview_tick(fake_sessions);
    readings[NODE_METRIC_BACKUP] = now_s - 5;
    node_metrics_encode(readings, frame);
    ck_assert(overview_receive(fake_sessions, 2, frame, sizeof frame));
    readings[NODE_METRIC_BACKUP] = now_s + 86400;
    node_metrics_encode(readings, frame);
    ck_assert(overview_receive(fake_sessions, 2, frame, sizeof frame));
    ck_assert_uint_eq(fake_sessions->services->overview->backup_s, now_s - 5);
    fake_sessions->services->overview->backup_s = now_s + 86400; /* this node's own clock was wrong */
    overview_tick(fake_sessions);
    ck_assert_uint_eq(fake_sessions->services->overview->backup_s, 0);
}
END_TEST

START_TEST(handovers_are_told)
{
    uint64_t readings[NODE_METRICS_N] = {[NODE_METRIC_HANDOVERS] = 1, [NODE_METRIC_HANDOVER_TO] = 1};
    uint8_t frame[NODE_METRICS_FRAME_BYTES];

    overview_tick(fake_sessions);
    for (unsigned i = 0; i < 3; i++) { /* the first is from before this node knew the other one */
        node_metrics_encode(readings, frame);
        ck_assert(overview_receive(fake_sessions, 2, frame, sizeof frame));
        readings[NODE_METRIC_HANDOVERS] = 2;
        readings[NODE_METRIC_HANDOVER_TO] = 3;
        readings[NODE_METRIC_HANDOVER_CAUSE] = HANDOVER_SLOW;
    }
    json_t *root = read_document();
    unsigned n = 0;
    for (size_t i = 0; i < json_array_size(json_object_get(root, "events")); i++) {
        const json_t *event = json_array_get(json_object_get(root, "events"), i);
        if (strcmp(json_string_value(json_object_get(event, "kind")), "handover") == 0) {
            n++;
            ck_assert_int_eq(json_integer_value(json_object_get(event, "node")), 2);
            ck_assert_int_eq(json_integer_value(json_object_get(event, "to")), 3);
            ck_assert_str_eq(json_string_value(json_object_get(event, "why")),
                             "its disk, its CPU or its network was slow");
        }
    }
    ck_assert_uint_eq(n, 1);
    json_decref(root);
}
END_TEST

/* Keys may hold any bytes. */
START_TEST(the_document_is_valid_whatever_keys_there_are)
{
    const struct iovec argv[] = {{(void *)(uintptr_t) "\"\\\n\0\xff\xc3\xa4\xed\xa0\x80<b>", 13},
                                 {(void *)(uintptr_t) "\xf0\x9f\x98", 3},
                                 {(void *)(uintptr_t) "", 0}};

    slowlog_add(&fake_sessions->observer.logs[SLOWLOG_SLOW],
                &(struct slowlog_entry){
                    .amount = 1234, .address = (char *)(uintptr_t) "x", .name = (char *)(uintptr_t) "", .argc = 3},
                argv, 10);
    hotkeys_add(&fake_sessions->observer.sampler.keys, argv[0], 5);
    json_t *root = read_document();
    const json_t *slow = json_array_get(json_object_get(root, "slow"), 0);
    const json_t *hot = json_array_get(json_object_get(root, "hot"), 0);
    ck_assert_str_eq(json_string_value(json_object_get(hot, "key")), "\"\\\\x0a\\x00\\xff\xc3\xa4\\xed\\xa0\\x80<b>");
    ck_assert_str_eq(json_string_value(json_object_get(slow, "command")),
                     "\"\\\\x0a\\x00\\xff\xc3\xa4\\xed\\xa0\\x80<b> \\xf0\\x9f\\x98 ");
    json_decref(root);
}
END_TEST

START_TEST(what_a_user_may_not_see_is_left_out)
{
    const struct iovec name = {(void *)(uintptr_t) "default", 7};

    ck_assert_ptr_nonnull(acl_users_find(&fake_sessions->permissions->users, name));
    client_assert(&client, "ACL WHOAMI", "$7\r\ndefault\r\n");
    struct acl_user *user = acl_users_find(&fake_sessions->permissions->users, name);
    static const char *const rules[] = {"-@all", "+lockstep|status"};
    for (unsigned i = 0; i < 2; i++) {
        const struct iovec rule = {(void *)(uintptr_t)rules[i], strlen(rules[i])};
        ck_assert_ptr_null(acl_user_apply(user, fake_sessions->permissions->users.table, rule));
    }
    json_t *root = read_document();
    ck_assert_ptr_null(json_object_get(root, "slow"));
    ck_assert_ptr_null(json_object_get(root, "hot"));
    json_decref(root);
    const struct iovec rule = {(void *)(uintptr_t) "-@all", 5};
    ck_assert_ptr_null(acl_user_apply(user, fake_sessions->permissions->users.table, rule));
    ck_assert_uint_eq(status_of(ask("/console.json", "", "", "127.0.0.1")), 403);
}
END_TEST

START_TEST(the_page_is_in_the_program)
{
    const struct http_answer page = ask("/", "", "", "10.0.0.9"), script = ask("/console.js", "", "", "10.0.0.9");
    struct http_request request = {.path = "/nosuch"};
    struct http_answer answer;

    ck_assert_uint_eq(page.status, 200);
    ck_assert_mem_eq(page.constant, "<!doctype html>", 15);
    ck_assert_uint_gt(script.len, 1000);
    ck_assert_str_eq(page.headers[0].name, "Content-Security-Policy");
    ck_assert(!console_answer(console, &request, &answer));
}
END_TEST

START_TEST(names_and_passwords_of_a_request)
{
    static const char *const malformed[] = {"",         "Basic",    "Bearer YTpi",  "Basic !!!!",
                                            "Basic YQ", "Basic Y=", "Basic YTpi=x", "Basic YTpiY"};
    static struct http_basic basic;

    ck_assert(http_basic_read("basic  YTpiOmM", &basic)); /* a:b:c */
    ck_assert_uint_eq(basic.name.iov_len, 1);
    ck_assert_uint_eq(basic.password.iov_len, 3);
    ck_assert_mem_eq(basic.password.iov_base, "b:c", 3);
    for (size_t i = 0; i < sizeof malformed / sizeof malformed[0]; i++) {
        ck_assert_msg(!http_basic_read(malformed[i], &basic), "%s", malformed[i]);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("console");
    TCase *tcase = tcase_create("console");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, without_a_password_this_machine_is_let_in);
    tcase_add_test(tcase, where_clients_need_certificates_strangers_are_refused);
    tcase_add_test(tcase, a_password_that_nobody_needs_proves_nothing);
    tcase_add_test(tcase, with_a_password_everybody_logs_in);
    tcase_add_test(tcase, guesses_are_limited);
    tcase_add_test(tcase, attempts_are_forgotten);
    tcase_add_test(tcase, many_addresses_guess_no_faster);
    tcase_add_test(tcase, a_new_password_ends_logins);
    tcase_add_test(tcase, the_document_names_nodes_and_groups);
    tcase_add_test(tcase, a_backup_in_the_future_is_not_believed);
    tcase_add_test(tcase, handovers_are_told);
    tcase_add_test(tcase, the_document_is_valid_whatever_keys_there_are);
    tcase_add_test(tcase, what_a_user_may_not_see_is_left_out);
    tcase_add_test(tcase, the_page_is_in_the_program);
    tcase_add_test(tcase, names_and_passwords_of_a_request);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
