/* TLS without sockets: two ends in one thread, whose bytes are cut anywhere. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "net/tls/tls.h"
#include "tests/unit/suite.h"
#include "tests/unit/tls_files.h"

#define DATA_BYTES 100000u

static char dir[sizeof temp_dir + 8], other_dir[sizeof temp_dir + 8];
static struct files node, expired, stranger;
static struct tls_keys *keys;

static void setup(void)
{
    char error[AUTHORITY_ERROR_MAX];

    temp_dir_make();
    snprintf(dir, sizeof dir, "%s/own", temp_dir);
    snprintf(other_dir, sizeof other_dir, "%s/other", temp_dir);
    ck_assert_msg(authority_init(dir, error), "%s", error);
    ck_assert_msg(authority_init(other_dir, error), "%s", error);
    issue(dir, "node-1", 1);
    issue(dir, "node-2", -1);
    issue(other_dir, "node-1", 1);
    node = files_of(dir, "node-1");
    expired = files_of(dir, "node-2");
    stranger = files_of(other_dir, "node-1");
    keys = keys_of(&node, true, TLS_AUTH_YES);
}

static void teardown(void)
{
    tls_keys_free(keys);
    temp_dir_remove();
}

/* One end of a connection, and what it has received. */
struct end {
    struct tls *tls;
    bool ready, ended, failed;
    char got[DATA_BYTES];
    size_t len;
};

static void step(struct end *end)
{
    enum tls_status status = end->ready ? TLS_OK : tls_handshake(end->tls);

    end->ready = end->ready || status == TLS_OK;
    while (status == TLS_OK) {
        size_t n = 0;
        status = tls_read(end->tls, end->got + end->len, sizeof end->got - end->len + 1, &n);
        end->len += n;
    }
    end->ended = end->ended || status == TLS_END;
    end->failed = end->failed || status == TLS_FAILED;
}

/* Moves at most `bytes` from one end to the other. False: there are none. */
static bool carry(struct end *from, struct end *to, size_t bytes)
{
    const char *data;
    size_t len = tls_output(from->tls, &data);
    char copy[DATA_BYTES];

    len = len < bytes ? len : bytes;
    if (len == 0 || to->failed || to->ended) {
        return false;
    }
    memcpy(copy, data, len);
    tls_sent(from->tls, len);
    tls_feed(to->tls, copy, len);
    step(to);
    return true;
}

static void exchange(struct end *client, struct end *server, size_t bytes)
{
    if (!client->ready) {
        step(client);
    }
    bool moved = true;
    while (moved) {
        moved = carry(client, server, bytes);
        moved = carry(server, client, bytes) || moved;
    }
}

static void open_ends(struct end *client, struct end *server, struct tls_keys *client_keys)
{
    memset(client, 0, sizeof *client);
    memset(server, 0, sizeof *server);
    client->tls = tls_new(client_keys, TLS_CLIENT);
    server->tls = tls_new(keys, TLS_SERVER);
    ck_assert_ptr_nonnull(client->tls);
    ck_assert_ptr_nonnull(server->tls);
}

static void close_ends(struct end *client, struct end *server)
{
    tls_free(client->tls);
    tls_free(server->tls);
}

static struct end client, server;

START_TEST(records_may_be_cut_anywhere)
{
    static const size_t sizes[] = {1, 2, 3, 5, 17, 1000, 16384, DATA_BYTES};
    static char data[DATA_BYTES - 1];

    for (size_t i = 0; i < sizeof data; i++) {
        data[i] = (char)(i * 31 / 7);
    }
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        open_ends(&client, &server, keys);
        exchange(&client, &server, sizes[i]);
        ck_assert(client.ready);
        ck_assert(server.ready);
        ck_assert_int_eq(tls_write(client.tls, data, sizeof data), TLS_OK);
        ck_assert_int_eq(tls_write(server.tls, data, 100), TLS_OK);
        exchange(&client, &server, sizes[i]);
        ck_assert_uint_eq(server.len, sizeof data);
        ck_assert_mem_eq(server.got, data, sizeof data);
        ck_assert_uint_eq(client.len, 100);
        ck_assert_mem_eq(client.got, data, 100);
        tls_end(client.tls);
        exchange(&client, &server, sizes[i]);
        ck_assert(server.ended);
        ck_assert(!server.failed);
        close_ends(&client, &server);
    }
}
END_TEST

/* The server must refuse a client with these files, and say why; the client must hear of it. */
static void assert_refused(const struct files *files, bool own, const char *why, const char *client_hears)
{
    struct files mixed = *files;

    snprintf(mixed.ca, sizeof mixed.ca, "%s", node.ca);
    struct tls_keys *client_keys = keys_of(&mixed, own, TLS_AUTH_YES);
    open_ends(&client, &server, client_keys);
    exchange(&client, &server, DATA_BYTES);
    ck_assert(server.failed);
    ck_assert(!server.ready);
    ck_assert_msg(strstr(tls_error(server.tls), why) != NULL, "%s", tls_error(server.tls));
    ck_assert(client.failed);
    ck_assert_msg(strstr(tls_error(client.tls), client_hears) != NULL, "%s", tls_error(client.tls));
    close_ends(&client, &server);
    tls_keys_free(client_keys);
}

START_TEST(bad_certificates_are_refused_with_a_reason)
{
    assert_refused(&node, false, "gave no certificate", "wants a certificate");
    assert_refused(&expired, true, "certificate has expired", "has expired");
    assert_refused(&stranger, true, "certificate is refused", "does not trust the CA");
}
END_TEST

START_TEST(a_client_refuses_a_server_of_another_authority)
{
    struct tls_keys *client_keys = keys_of(&stranger, true, TLS_AUTH_YES);

    open_ends(&client, &server, client_keys);
    exchange(&client, &server, DATA_BYTES);
    ck_assert(client.failed);
    ck_assert_msg(strstr(tls_error(client.tls), "certificate is refused") != NULL, "%s", tls_error(client.tls));
    ck_assert(server.failed);
    close_ends(&client, &server);
    tls_keys_free(client_keys);
}
END_TEST

START_TEST(other_protocols_are_recognized)
{
    static const char request[] = "*1\r\n$4\r\nPING\r\n";

    ck_assert(!tls_begins(request[0]));
    open_ends(&client, &server, keys);
    tls_feed(server.tls, request, sizeof request - 1);
    ck_assert_int_eq(tls_handshake(server.tls), TLS_FAILED);
    ck_assert_str_eq(tls_error(server.tls), "the other side does not speak TLS");
    step(&client);
    const char *data;
    ck_assert_uint_gt(tls_output(client.tls, &data), 0);
    ck_assert(tls_begins(data[0]));
    close_ends(&client, &server);
}
END_TEST

START_TEST(names_are_those_of_the_certificate)
{
    static const char *const good[] = {"node-1", "127.0.0.1", "example.org", "fe80::1"};
    static const char *const bad[] = {"", "node-2", "127.0.0.2", "www.example.org", "fe80::2"};
    char names[200];

    open_ends(&client, &server, keys);
    ck_assert(!tls_peer_is(client.tls, "node-1")); /* nobody has answered yet */
    exchange(&client, &server, DATA_BYTES);
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        ck_assert_msg(tls_peer_is(client.tls, good[i]), "%s", good[i]);
        ck_assert_msg(tls_peer_is(server.tls, good[i]), "%s", good[i]);
    }
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        ck_assert_msg(!tls_peer_is(client.tls, bad[i]), "%s", bad[i]);
    }
    tls_peer_names(client.tls, names, sizeof names);
    ck_assert_str_eq(names, "node-1, 127.0.0.1, example.org, fe80::1");
    tls_peer_names(client.tls, names, 12);
    ck_assert_str_eq(names, "node-1, 127");
    close_ends(&client, &server);
}
END_TEST

START_TEST(clients_have_no_names)
{
    const struct certificate_request request = {.name = "node-9", .is_client = true, .days = 1};
    char error[AUTHORITY_ERROR_MAX];

    ck_assert_msg(authority_issue(dir, &request, error), "%s", error);
    const struct files files = files_of(dir, "node-9");
    struct tls_keys *client_keys = keys_of(&files, true, TLS_AUTH_YES);
    open_ends(&client, &server, client_keys);
    exchange(&client, &server, DATA_BYTES);
    ck_assert(server.ready);
    ck_assert(!tls_peer_is(server.tls, "node-9"));
    close_ends(&client, &server);
    tls_keys_free(client_keys);
}
END_TEST

static void overwrite(const char *path, const char *text)
{
    FILE *file = fopen(path, "w");

    ck_assert_ptr_nonnull(file);
    fputs(text, file);
    ck_assert_int_eq(fclose(file), 0);
}

START_TEST(a_broken_new_file_changes_nothing)
{
    char error[TLS_ERROR_MAX];

    ck_assert(!tls_keys_are_old(keys));
    overwrite(node.cert, "no certificate\n");
    ck_assert(tls_keys_are_old(keys));
    ck_assert(!tls_keys_load(keys, error));
    ck_assert_msg(strstr(error, node.cert) != NULL, "%s", error);
    ck_assert(!tls_keys_are_old(keys)); /* it is not read again before it changes again */
    open_ends(&client, &server, keys);
    exchange(&client, &server, DATA_BYTES);
    ck_assert(server.ready);

    issue(dir, "node-1", -1);
    ck_assert(!tls_keys_load(keys, error));
    ck_assert_msg(strstr(error, "has expired") != NULL, "%s", error);

    issue(dir, "node-1", 2);
    ck_assert(tls_keys_are_old(keys));
    ck_assert_msg(tls_keys_load(keys, error), "%s", error);
    ck_assert_int_eq(tls_write(client.tls, "old", 3), TLS_OK); /* a connection of before goes on */
    exchange(&client, &server, DATA_BYTES);
    ck_assert_uint_eq(server.len, 3);
    close_ends(&client, &server);
}
END_TEST

START_TEST(wrong_files_are_named)
{
    struct tls_settings settings = {.cert_file = node.cert, .key_file = expired.key, .ca_file = node.ca};
    char error[TLS_ERROR_MAX];

    ck_assert_ptr_null(tls_keys_new(&settings, error));
    ck_assert_msg(strstr(error, expired.key) != NULL, "%s", error);
    settings.key_file = "/nonexistent/key";
    ck_assert_ptr_null(tls_keys_new(&settings, error));
    ck_assert_str_eq(error, "private key /nonexistent/key: No such file or directory");
    ck_assert(tls_protocols_are_good("TLSv1.2 TLSv1.3"));
    ck_assert(tls_protocols_are_good(NULL));
    ck_assert(!tls_protocols_are_good("TLSv1.1"));
    ck_assert(!tls_protocols_are_good(" "));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("tls");
    TCase *tcase = tcase_create("tls");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, records_may_be_cut_anywhere);
    tcase_add_test(tcase, bad_certificates_are_refused_with_a_reason);
    tcase_add_test(tcase, a_client_refuses_a_server_of_another_authority);
    tcase_add_test(tcase, other_protocols_are_recognized);
    tcase_add_test(tcase, names_are_those_of_the_certificate);
    tcase_add_test(tcase, clients_have_no_names);
    tcase_add_test(tcase, a_broken_new_file_changes_nothing);
    tcase_add_test(tcase, wrong_files_are_named);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
