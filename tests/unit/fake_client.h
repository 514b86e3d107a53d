/* The second half of fake_node.h, which includes it: a client of the fake node, and the life of both. */
#ifndef LOCKSTEP_TESTS_UNIT_FAKE_CLIENT_H
#define LOCKSTEP_TESTS_UNIT_FAKE_CLIENT_H

#include "base/levels.h"

static struct sessions *fake_sessions;
static struct node_sessions fake_callbacks;
static unsigned fake_stops;

struct client {
    struct conn conn;
    void *session;
};

static void fake_stop(void *ctx)
{
    (void)ctx;
    fake_stops++;
}

static void client_open(struct client *client, uint64_t id)
{
    *client = (struct client){.conn = {.id = id}};
    resp_buffer_init(&client->conn.out);
    client->session = fake_callbacks.accepted(fake_callbacks.ctx, &client->conn);
    ck_assert_ptr_nonnull(client->session);
}

static void client_close(struct client *client)
{
    fake_callbacks.closed(client->session, &client->conn, "test");
    client->session = NULL;
    resp_buffer_fini(&client->conn.out);
}

/* Words separated by single spaces; '' is an empty one. */
struct fake_words {
    struct iovec argv[64];
    unsigned argc;
    char copy[4096];
};

static void fake_split(struct fake_words *words, const char *line)
{
    words->argc = 0;
    (void)snprintf(words->copy, sizeof words->copy, "%s", line);
    for (char *word = strtok(words->copy, " "); word != NULL; word = strtok(NULL, " ")) {
        ck_assert_uint_lt(words->argc, 64);
        words->argv[words->argc++] = (struct iovec){word, strcmp(word, "''") == 0 ? 0 : strlen(word)};
    }
}

/* Returns whether the session takes further requests. */
static bool client_send(struct client *client, const char *line)
{
    struct fake_words words;
    fake_split(&words, line);
    return fake_callbacks.request(client->session, &client->conn, words.argv, words.argc);
}

/* The log brings a command. */
__attribute__((unused)) static void fake_apply(const struct iovec *argv, unsigned argc)
{
    struct store_batch batch;
    void *entry;
    size_t len;
    store_batch_init(&batch, 64u * 1024 * 1024);
    ck_assert_int_eq(store_batch_add(&batch, argv, argc), STORE_OK);
    ck_assert_int_eq(store_batch_seal(&batch, 1, STORE_LEVEL_MAX, &entry, &len), STORE_OK);
    store_batch_fini(&batch);
    store_apply(fake_store, entry, len, NULL);
    free(entry);
}
__attribute__((unused)) static void fake_apply_line(const char *line)
{
    struct fake_words words;
    fake_split(&words, line);
    fake_apply(words.argv, words.argc);
}

/* What has been written since the last call, as a string that is valid until the next. */
static const char *client_output(struct client *client)
{
    static char text[65536];
    ck_assert_uint_lt(client->conn.out.len, sizeof text);
    if (client->conn.out.len > 0) {
        memcpy(text, client->conn.out.data, client->conn.out.len);
    }
    text[client->conn.out.len] = '\0';
    resp_buffer_clear(&client->conn.out);
    return text;
}

static inline void client_assert(struct client *client, const char *line, const char *reply)
{
    (void)client_send(client, line);
    ck_assert_str_eq(client_output(client), reply);
}

static void fake_setup(void)
{
    static const struct store_config store_config = {.hash_seed = 1};
    ck_assert(config_init(&fake_config));
    ck_assert_int_eq(uv_loop_init(&fake_loop), 0);
    fake_store = store_new(&store_config);
    fake_first = 0;
    fake_last = 0;
    fake_congested = false;
    fake_congested_group = UINT_MAX;
    fake_m_is_given = false;
    fake_loading_group = UINT_MAX;
    fake_is_retired = false;
    fake_last_entry = 100;
    fake_detached = 0;
    for (unsigned i = 0; i < FAKE_GROUPS_MAX; i++) {
        static const char *const names[FAKE_GROUPS_MAX] = {"eu", "ap", "us"};
        static const uint8_t uuid[16] = {0xab, 0xcd, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14};
        memcpy(fake_groups[i].uuid, uuid, sizeof uuid);
        fake_groups[i].uuid[15] = (uint8_t)(14 + i);
        fake_groups[i].name = names[i];
    }
    fake_leader = 1;
    fake_term = 4;
    fake_local_reads = "new-term";
    fake_transfer_status = REPLICA_OK;
    fake_transfer_to = 0;
    fake_config_changes = 0;
    fake_stops = 0;
    memset(fake_match, 0, sizeof fake_match);
    fake_sessions = wiring_new(fake_stop, NULL);
    ck_assert_ptr_nonnull(fake_sessions);
    sessions_callbacks(fake_sessions, &fake_callbacks);
    fake_shards = shards_new(NULL);
    ck_assert_ptr_nonnull(fake_shards);
    ck_assert(sessions_attach(fake_sessions, NULL, &fake_loop));
}

static void fake_teardown(void)
{
    sessions_stop(fake_sessions);
    (void)uv_run(&fake_loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&fake_loop), 0);
    shards_free(fake_shards);
    wiring_free(fake_sessions);
    store_free(fake_store);
    config_fini(&fake_config);
}

#endif
