#include "tests/unit/peer_nodes.h"

START_TEST(a_pair_connects_both_ways)
{
    connect_pair();
    ck_assert_uint_eq(nodes[1].ups[2], 1);
    ck_assert_uint_eq(nodes[2].ups[1], 1);
    ck_assert_uint_eq(nodes[1].warnings, 0);
}
END_TEST

START_TEST(three_nodes_connect_each_with_each)
{
    for (unsigned i = 1; i <= 3; i++)
        node_start(i, 0);
    for (unsigned i = 1; i <= 3; i++) {
        for (unsigned j = 1; j <= 3; j++) {
            if (i != j)
                peers_add(nodes[i].peers, j, "127.0.0.1", nodes[j].port);
        }
    }
    for (unsigned i = 1; i <= 3; i++) {
        for (unsigned j = 1; j <= 3; j++)
            RUN_UNTIL(i == j || peers_connected(nodes[i].peers, j));
    }
}
END_TEST

START_TEST(frames_arrive_whole_and_in_order)
{
    connect_pair();
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < 1000; i++) {
        const size_t len = 4 + i * 7 % 3000;
        ck_assert(send_number(1, 2, i, len));
        bytes += len;
    }
    RUN_UNTIL(nodes[2].frames == 1000);
    check_numbers(&nodes[2], 0);
    ck_assert_uint_eq(nodes[2].frames_bytes, bytes);
    ck_assert_uint_eq(nodes[2].connections, 1);
    ck_assert_uint_eq(peers_queue_bytes(nodes[1].peers, 2), 0);
}
END_TEST

/* While it is on its way, the receiver hears of it. */
START_TEST(a_frame_of_many_megabytes)
{
    /* Both ends share one loop, which a checksum of this frame stalls for seconds under TSan. */
    config.idle_ms = config.unacked_ms = 600000;
    connect_pair();
    const size_t len = 50u * 1024 * 1024;
    char *data = malloc(len);
    for (size_t i = 0; i < len; i++)
        data[i] = (char)(i ^ (i >> 11));
    const struct iovec pieces[] = {{data, 1000}, {data + 1000, len - 1000}};
    ck_assert(peers_send(nodes[1].peers, 2, pieces, 2));
    free(data);
    ck_assert(send_number(1, 2, 7, 4));
    RUN_UNTIL(nodes[2].frames >= 1);
    ck_assert_uint_gt(nodes[2].arriving[1], 0);
    RUN_UNTIL(nodes[2].frames == 2);
    ck_assert_uint_eq(nodes[2].numbers[1], 7);
    ck_assert_uint_eq(nodes[2].frames_bytes, len + 4);
}
END_TEST

START_TEST(a_large_frame_leaves_without_a_copy)
{
    connect_pair();
    for (uint32_t i = 0; i < 8; i++) { /* with each length of padding */
        RUN_UNTIL(peers_queue_bytes(nodes[1].peers, 2) == 0);
        ck_assert(send_number(1, 2, i, 100000 + i));
        ck_assert_uint_lt(peers_queue_bytes(nodes[1].peers, 2), 100000);
        RUN_UNTIL(nodes[2].frames == i + 1);
    }
    check_numbers(&nodes[2], 0);
}
END_TEST

/* The socket takes a part of what is queued. The rest goes out later: each frame once. */
START_TEST(frames_behind_a_partial_write_arrive_once)
{
    uint32_t number = 0;
    connect_pair();
    for (size_t len = 1u << 20; len < 8u << 20; len += 256 * 1024) {
        ck_assert(send_number(1, 2, number++, len));
        ck_assert(send_number(1, 2, number++, 100));
        RUN_UNTIL(peers_queue_bytes(nodes[1].peers, 2) == 0);
        ck_assert(send_number(1, 2, number++, 100)); /* whatever is still in the queue would go out with this */
        RUN_UNTIL(nodes[2].frames >= number);
        check_numbers(&nodes[2], 0);
    }
    ck_assert_uint_eq(nodes[2].frames, number);
}
END_TEST

START_TEST(empty_frames_and_no_pieces)
{
    connect_pair();
    ck_assert(peers_send(nodes[1].peers, 2, NULL, 0));
    ck_assert(send_number(1, 2, 1, 4));
    RUN_UNTIL(nodes[2].frames == 2);
    ck_assert_uint_eq(nodes[2].frames_bytes, 4);
}
END_TEST

START_TEST(nothing_is_queued_without_a_connection)
{
    node_start(1, 0);
    ck_assert(!send_number(1, 2, 1, 4)); /* unknown */
    peers_add(nodes[1].peers, 2, "127.0.0.1", port_reserve());
    ck_assert(!send_number(1, 2, 1, 4)); /* not up */
    ck_assert_uint_eq(peers_queue_bytes(nodes[1].peers, 2), 0);
    ck_assert(!peers_connected(nodes[1].peers, 2));
}
END_TEST

START_TEST(the_queue_is_bounded)
{
    config.queue_bytes_max = 256u * 1024;
    connect_pair();
    /* The loop doesn't run, so nothing leaves. */
    unsigned queued = 0;
    while (send_number(1, 2, queued, 1000))
        queued++;
    ck_assert_uint_eq(queued, 256u * 1024 / (1000 + 16));
    ck_assert_uint_le(peers_queue_bytes(nodes[1].peers, 2), 256u * 1024);
    RUN_UNTIL(nodes[2].frames == queued);
    check_numbers(&nodes[2], 0);
    ck_assert(send_number(1, 2, 0, 1000));
}
END_TEST

/* A stranger that accepts and greets, and then reads nothing: its connection. */
static int deaf_peer(void)
{
    node_start(1, 0);
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t address_len = sizeof(address);
    inet_pton(AF_INET, "127.0.0.1", &address.sin_addr);
    ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, sizeof(address)), 0);
    ck_assert_int_eq(listen(listener, 1), 0);
    getsockname(listener, (struct sockaddr *)&address, &address_len);
    fcntl(listener, F_SETFL, O_NONBLOCK);
    peers_add(nodes[1].peers, 2, "127.0.0.1", ntohs(address.sin_port));
    int fd = -1;
    RUN_UNTIL((fd = accept(listener, NULL, NULL)) >= 0);
    close(listener);
    stranger_hello(fd, "cluster a node 2");
    RUN_UNTIL(peers_connected(nodes[1].peers, 2));
    return fd;
}

START_TEST(a_peer_that_does_not_read_fills_only_its_bound)
{
    config.queue_bytes_max = 4u * 1024 * 1024;
    config.unacked_ms = 600000;
    const int fd = deaf_peer();
    unsigned dropped = 0;
    for (unsigned i = 0; i < 1000; i++) {
        dropped += !send_number(1, 2, i, 64u * 1024);
        ck_assert_uint_le(peers_queue_bytes(nodes[1].peers, 2), config.queue_bytes_max);
        uv_run(&loop, UV_RUN_NOWAIT);
    }
    ck_assert_uint_gt(dropped, 100);
    ck_assert(peers_connected(nodes[1].peers, 2));
    close(fd);
    RUN_UNTIL(nodes[1].downs[2] == 1);
    ck_assert_uint_eq(peers_queue_bytes(nodes[1].peers, 2), 0);
}
END_TEST

static unsigned frames_from[NODES_MAX + 1];

static bool count_cb(void *ctx, uint64_t peer_id, uint64_t connection, const void *frame, size_t len)
{
    (void)ctx, (void)connection, (void)frame, (void)len;
    frames_from[peer_id]++;
    return true;
}

/* A node without time for frames takes a little of what each peer sends, and TCP holds the peers back. */
START_TEST(a_busy_node_takes_little_in_a_turn)
{
    const size_t len = 16 * 1024;
    unsigned most = 0;
    config.frame = count_cb;
    connect_pair();
    node_start(3, 0);
    peers_add(nodes[3].peers, 2, "127.0.0.1", nodes[2].port);
    RUN_UNTIL(peers_connected(nodes[3].peers, 2));
    nodes[2].is_busy = true;
    for (uint32_t i = 0; i < 2000; i++)
        ck_assert(send_number(1, 2, i, len));
    ck_assert(send_number(3, 2, 0, 16));
    while (frames_from[1] < 1000) {
        const unsigned before = frames_from[1];
        uv_run(&loop, UV_RUN_ONCE);
        most = frames_from[1] - before > most ? frames_from[1] - before : most;
        ck_assert(frames_from[3] == 1 || frames_from[1] < 100);
    }
    ck_assert_uint_le(most, 64 * 1024 / len + 1);
    ck_assert_uint_gt(peers_queue_bytes(nodes[1].peers, 2), 0);
    nodes[2].is_busy = false;
    RUN_UNTIL(frames_from[1] == 2000);
}
END_TEST

START_TEST(a_link_on_which_nothing_arrives_is_dropped)
{
    config.unacked_ms = 100;
    config.idle_ms = 600000;
    const int fd = deaf_peer();
    for (unsigned i = 0; peers_connected(nodes[1].peers, 2) && send_number(1, 2, i, 64u * 1024); i++)
        uv_run(&loop, UV_RUN_NOWAIT);
    RUN_UNTIL(nodes[1].downs[2] == 1);
    ck_assert_ptr_nonnull(strstr(nodes[1].text, uv_strerror(UV_ETIMEDOUT)));
    close(fd);
}
END_TEST

START_TEST(frames_of_a_turn_go_out_without_another_event)
{
    connect_pair();
    ck_assert(send_number(1, 2, 0, 4));
    ck_assert(send_number(1, 2, 1, 4));
    peers_flush(nodes[1].peers);
    ck_assert_uint_eq(peers_queue_bytes(nodes[1].peers, 2), 0);
    ck_assert(send_number(1, 2, 2, 4));
    RUN_UNTIL(nodes[2].frames == 3);
    check_numbers(&nodes[2], 0);
}
END_TEST

START_TEST(reconnects_when_the_peer_comes_back)
{
    const unsigned port = port_reserve();
    connect_pair_at(port);
    ck_assert(send_number(1, 2, 0, 4));
    RUN_UNTIL(nodes[2].frames >= 1);
    node_stop(2);
    RUN_UNTIL(nodes[1].downs[2] == 1);
    ck_assert(!send_number(1, 2, 1, 4));
    nodes[1].draws = 0;
    RUN_UNTIL(nodes[1].draws >= 22); /* without a bound on the back-off, these would take hours */
    node_start(2, port);
    RUN_UNTIL(peers_connected(nodes[1].peers, 2));
    ck_assert_uint_eq(nodes[1].ups[2], 2);
    ck_assert(send_number(1, 2, 1, 4));
    RUN_UNTIL(nodes[2].frames == 2);
}
END_TEST

START_TEST(a_peer_that_dials_us_is_dialled_at_once)
{
    config.backoff_max_ms = config.backoff_min_ms = 60000;
    const unsigned port = port_reserve();
    node_start(1, 0);
    peers_add(nodes[1].peers, 2, "127.0.0.1", port);
    RUN_UNTIL(strstr(nodes[1].text, "not up") != NULL);
    node_start(2, port);
    peers_add(nodes[2].peers, 1, "127.0.0.1", nodes[1].port);
    RUN_UNTIL(peers_connected(nodes[1].peers, 2)); /* would take a minute by back-off alone */
}
END_TEST

START_TEST(a_peer_that_has_refused_us_and_dials_us_is_dialled_at_once)
{
    config.backoff_max_ms = config.backoff_min_ms = 600000;
    nodes[2].cluster = "b";
    node_start(1, 0);
    node_start(2, 0);
    peers_add(nodes[1].peers, 2, "127.0.0.1", nodes[2].port);
    RUN_UNTIL(nodes[1].warnings > 0);
    nodes[2].cluster = nodes[1].cluster;
    peers_add(nodes[2].peers, 1, "127.0.0.1", nodes[1].port);
    RUN_UNTIL(peers_connected(nodes[1].peers, 2));
}
END_TEST

START_TEST(an_unreachable_peer_is_logged_once)
{
    node_start(1, 0);
    peers_add(nodes[1].peers, 2, "127.0.0.1", port_reserve());
    run_for(300);
    char *first = strstr(nodes[1].text, "connection refused");
    ck_assert_ptr_nonnull(first);
    ck_assert_ptr_null(strstr(first + 1, "connection refused"));
}
END_TEST

START_TEST(a_hello_of_another_cluster_is_refused_and_logged_once)
{
    nodes[2].cluster = "b";
    node_start(1, 0);
    node_start(2, 0);
    peers_add(nodes[1].peers, 2, "127.0.0.1", nodes[2].port);
    RUN_UNTIL(nodes[2].judged >= 5);
    ck_assert(!peers_connected(nodes[1].peers, 2));
    ck_assert_uint_eq(nodes[1].warnings, 1);
    ck_assert_ptr_nonnull(strstr(nodes[1].last_warning, "refuses us: " OTHER_CLUSTER));
    ck_assert_uint_eq(nodes[2].warnings, 1);
    ck_assert_ptr_nonnull(strstr(nodes[2].last_warning, "refused: " OTHER_CLUSTER));
    /* At the slowest from the first refusal on: never sooner than half the longest back-off. */
    for (unsigned i = 1; i < 5; i++)
        ck_assert_uint_ge(nodes[2].judged_at_ms[i] - nodes[2].judged_at_ms[i - 1], 24);
}
END_TEST

START_TEST(another_node_at_the_address_is_refused)
{
    node_start(1, 0);
    node_start(2, 0);
    peers_add(nodes[1].peers, 3, "127.0.0.1", nodes[2].port);
    RUN_UNTIL(nodes[1].warnings > 0);
    ck_assert_ptr_nonnull(strstr(nodes[1].last_warning, "another node"));
    ck_assert(!peers_connected(nodes[1].peers, 3));
}
END_TEST

START_TEST(bytes_of_another_protocol_end_the_connection)
{
    node_start(1, 0);
    int fd = stranger_new(nodes[1].port);
    stranger_send(fd, "GET / HTTP/1.1\r\nHost: x\r\n\r\n", 27);
    stranger_expect_end(fd, &loop);
    ck_assert_uint_eq(nodes[1].warnings, 1);
    ck_assert_ptr_nonnull(strstr(nodes[1].last_warning, "not a Lockstep link"));
    ck_assert_uint_eq(nodes[1].judged, 0);
}
END_TEST

START_TEST(an_oversized_hello_ends_the_connection)
{
    static const char hello[PEER_HELLO_BYTES_MAX + 1];
    node_start(1, 0);
    int fd = stranger_new(nodes[1].port);
    stranger_send_frame(fd, FRAME_HELLO, hello, sizeof(hello));
    stranger_expect_end(fd, &loop);
    ck_assert_ptr_nonnull(strstr(nodes[1].last_warning, "larger than allowed"));
}
END_TEST

START_TEST(an_oversized_frame_ends_the_connection)
{
    config.frame_bytes_max = 1500;
    static const char payload[1501];
    node_start(1, 0);
    int fd = stranger_new(nodes[1].port);
    stranger_hello(fd, "cluster a node 2");
    stranger_send_frame(fd, FRAME_DATA, payload, 1500);
    stranger_send_frame(fd, FRAME_DATA, payload, 1501);
    stranger_expect_end(fd, &loop);
    ck_assert_uint_eq(nodes[1].frames, 1);
    ck_assert_ptr_nonnull(strstr(nodes[1].last_warning, "larger than allowed"));
}
END_TEST

START_TEST(a_corrupted_frame_ends_the_connection)
{
    node_start(1, 0);
    _Alignas(8) char frame[64];
    const struct iovec piece = {"payload", 7};
    const size_t len = frame_wire_bytes(7);
    /* Every byte, padding included; those of magic, version, kind and length may fail in their own way. */
    for (size_t i = 0; i < len; i++) {
        int fd = stranger_new(nodes[1].port);
        stranger_hello(fd, "cluster a node 2");
        frame_write(frame, FRAME_DATA, &piece, 1, 7);
        stranger_send(fd, frame, len);
        frame[i] = (char)(frame[i] ^ 4);
        stranger_send(fd, frame, len);
        shutdown(fd, SHUT_WR); /* a larger length would wait for more */
        stranger_expect_end(fd, &loop);
        ck_assert_uint_eq(nodes[1].frames, i + 1);
    }
    ck_assert_ptr_nonnull(strstr(nodes[1].text, "checksum mismatch"));
}
END_TEST

START_TEST(a_frame_before_the_hello_ends_the_connection)
{
    node_start(1, 0);
    int fd = stranger_new(nodes[1].port);
    stranger_send_frame(fd, FRAME_DATA, "x", 1);
    stranger_expect_end(fd, &loop);
    ck_assert_uint_eq(nodes[1].frames, 0);
}
END_TEST

START_TEST(a_frame_that_the_owner_rejects_ends_the_connection)
{
    connect_pair();
    nodes[2].reject_frames = true;
    ck_assert(send_number(1, 2, 0, 4));
    RUN_UNTIL(nodes[1].downs[2] == 1);
    nodes[2].reject_frames = false;
    RUN_UNTIL(peers_connected(nodes[1].peers, 2));
    ck_assert(send_number(1, 2, 1, 4));
    RUN_UNTIL(nodes[2].frames == 2);
    ck_assert_uint_eq(nodes[2].connections, 2);
}
END_TEST

START_TEST(a_new_connection_of_a_peer_ends_its_older_one)
{
    node_start(1, 0);
    int old = stranger_new(nodes[1].port);
    stranger_hello(old, "cluster a node 2");
    stranger_send_frame(old, FRAME_DATA, "x", 1);
    RUN_UNTIL(nodes[1].frames == 1);
    const uint64_t connection = nodes[1].connection;
    int new = stranger_new(nodes[1].port);
    stranger_hello(new, "cluster a node 2");
    stranger_send_frame(new, FRAME_DATA, "y", 1);
    stranger_expect_end(old, &loop);
    RUN_UNTIL(nodes[1].frames == 2);
    ck_assert_uint_gt(nodes[1].connection, connection);
    close(new);
}
END_TEST

START_TEST(a_quiet_link_stays_up_by_pings)
{
    config.idle_ms = 150;
    connect_pair();
    run_for(600);
    ck_assert_uint_eq(nodes[1].ups[2], 1);
    ck_assert_uint_eq(nodes[1].downs[2], 0);
    ck_assert_uint_eq(nodes[2].downs[1], 0);
}
END_TEST

START_TEST(a_silent_acceptor_is_dropped)
{
    config.idle_ms = 60;
    node_start(1, 0);
    node_start(2, 0);
    /* Something listens there but never answers. */
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t address_len = sizeof(address);
    inet_pton(AF_INET, "127.0.0.1", &address.sin_addr);
    ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, sizeof(address)), 0);
    ck_assert_int_eq(listen(listener, 16), 0);
    getsockname(listener, (struct sockaddr *)&address, &address_len);
    peers_add(nodes[1].peers, 2, "127.0.0.1", ntohs(address.sin_port));
    RUN_UNTIL(strstr(nodes[1].text, "no hello in time") != NULL);
    /* It says hello, but then answers no ping. */
    int fd = -1;
    fcntl(listener, F_SETFL, O_NONBLOCK);
    while ((fd = accept(listener, NULL, NULL)) >= 0)
        close(fd);
    RUN_UNTIL((fd = accept(listener, NULL, NULL)) >= 0);
    stranger_hello(fd, "cluster a node 2");
    RUN_UNTIL(nodes[1].ups[2] == 1);
    RUN_UNTIL(nodes[1].downs[2] == 1);
    ck_assert_ptr_nonnull(strstr(nodes[1].text, "no sign of life"));
    close(fd);
    close(listener);
}
END_TEST

START_TEST(a_silent_opener_is_dropped)
{
    config.idle_ms = 60;
    node_start(1, 0);
    int mute = stranger_new(nodes[1].port);
    int greeted = stranger_new(nodes[1].port);
    stranger_hello(greeted, "cluster a node 2");
    stranger_expect_end(mute, &loop);
    stranger_expect_end(greeted, &loop);
    ck_assert_ptr_nonnull(strstr(nodes[1].text, "no hello in time"));
    ck_assert_ptr_nonnull(strstr(nodes[1].text, "silent for too long"));
}
END_TEST

/* Node 3 shares the port of node 1, and belongs to cluster b. */
static struct peers *owner_cb(void *ctx, const void *hello, size_t len)
{
    (void)ctx;
    return len > 9 && memcmp(hello, "cluster b", 9) == 0 ? nodes[3].peers : NULL;
}

START_TEST(two_share_a_port)
{
    config.owner = owner_cb;
    node_start(1, 0);
    config.owner = NULL;
    node_start(2, 0);
    nodes[3].cluster = nodes[4].cluster = "b";
    node_start(3, 0);
    node_start(4, 0);
    peers_add(nodes[2].peers, 1, "127.0.0.1", nodes[1].port);
    peers_add(nodes[4].peers, 3, "127.0.0.1", nodes[1].port);
    RUN_UNTIL(peers_connected(nodes[2].peers, 1) && peers_connected(nodes[4].peers, 3));
    ck_assert(send_number(2, 1, 10, 4));
    ck_assert(send_number(4, 3, 20, 4));
    RUN_UNTIL(nodes[1].frames == 1 && nodes[3].frames == 1);
    check_numbers(&nodes[1], 10);
    check_numbers(&nodes[3], 20);
    /* The connection belongs to node 3 now: it stays when node 1 is gone, and ends with node 3. */
    node_stop(1);
    ck_assert(send_number(4, 3, 21, 4));
    RUN_UNTIL(nodes[3].frames == 2);
    node_stop(3);
    RUN_UNTIL(nodes[4].downs[3] == 1);
}
END_TEST

START_TEST(a_removed_peer_is_gone)
{
    connect_pair();
    peers_remove(nodes[1].peers, 2);
    ck_assert(!peers_connected(nodes[1].peers, 2));
    ck_assert(!send_number(1, 2, 0, 4));
    RUN_UNTIL(nodes[2].downs[1] >= 1);
    ck_assert_uint_eq(nodes[1].downs[2], 0);
}
END_TEST

START_TEST(a_peer_can_move_to_another_address)
{
    connect_pair();
    node_start(3, 0);
    nodes[3].id = 2; /* answers as node 2 from now on */
    peers_add(nodes[1].peers, 2, "127.0.0.1", nodes[3].port);
    RUN_UNTIL(nodes[1].ups[2] == 2);
    ck_assert(send_number(1, 2, 0, 4));
    RUN_UNTIL(nodes[3].frames == 1);
    ck_assert_uint_eq(nodes[2].frames, 0);
    nodes[3].id = 3;
}
END_TEST

START_TEST(names_are_resolved)
{
    node_start(1, 0);
    node_start(2, 0);
    peers_add(nodes[1].peers, 2, "localhost", nodes[2].port);
    RUN_UNTIL(peers_connected(nodes[1].peers, 2));
}
END_TEST

/* Stands in for the C library's: "three.test" has three addresses, and nodes listen on the last one. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found)
{
    static const char *const addresses[] = {"127.0.0.2", "127.0.0.3", "127.0.0.1"};
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
    void *symbol = dlsym(RTLD_NEXT, "getaddrinfo");
    memcpy(&real, &symbol, sizeof(real));
    if (name == NULL || strcmp(name, "three.test") != 0)
        return real(name, service, hints, found);
    for (unsigned i = 0; i < 3; i++, found = &(*found)->ai_next) {
        if (real(addresses[i], service, hints, found) != 0)
            abort();
    }
    return 0;
}

START_TEST(every_address_of_a_name_is_dialled)
{
    node_start(1, 0);
    node_start(2, 0);
    peers_add(nodes[1].peers, 2, "three.test", nodes[2].port);
    RUN_UNTIL(peers_connected(nodes[1].peers, 2));
}
END_TEST

START_TEST(closing_while_resolving_and_connecting)
{
    const unsigned port = port_reserve();
    node_start(1, 0);
    peers_add(nodes[1].peers, 2, "localhost", port);
    peers_add(nodes[1].peers, 3, "127.0.0.1", port);
    uv_run(&loop, UV_RUN_NOWAIT);
}
END_TEST

START_TEST(closing_with_frames_queued)
{
    connect_pair();
    for (uint32_t i = 0; i < 200; i++)
        send_number(1, 2, i, 100000);
    uv_run(&loop, UV_RUN_NOWAIT);
    ck_assert(send_number(1, 2, 1, 100000));
}
END_TEST

START_TEST(too_many_strangers_do_not_keep_a_peer_out)
{
    int strangers[200];
    node_start(1, 0);
    for (unsigned i = 0; i < 200; i++) {
        strangers[i] = stranger_new(nodes[1].port);
        uv_run(&loop, UV_RUN_NOWAIT);
    }
    node_start(2, 0);
    peers_add(nodes[2].peers, 1, "127.0.0.1", nodes[1].port);
    RUN_UNTIL(peers_connected(nodes[2].peers, 1));
    for (unsigned i = 0; i < 200; i++)
        close(strangers[i]);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("peer");
    TCase *tcase = tcase_create("peer");
    (void)signal(SIGPIPE, SIG_IGN); /* as in the server */
    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, a_pair_connects_both_ways);
    tcase_add_test(tcase, three_nodes_connect_each_with_each);
    tcase_add_test(tcase, frames_arrive_whole_and_in_order);
    tcase_add_test(tcase, a_frame_of_many_megabytes);
    tcase_add_test(tcase, frames_behind_a_partial_write_arrive_once);
    tcase_add_test(tcase, empty_frames_and_no_pieces);
    tcase_add_test(tcase, nothing_is_queued_without_a_connection);
    tcase_add_test(tcase, the_queue_is_bounded);
    tcase_add_test(tcase, frames_of_a_turn_go_out_without_another_event);
    tcase_add_test(tcase, reconnects_when_the_peer_comes_back);
    tcase_add_test(tcase, a_peer_that_dials_us_is_dialled_at_once);
    tcase_add_test(tcase, a_peer_that_has_refused_us_and_dials_us_is_dialled_at_once);
    tcase_add_test(tcase, an_unreachable_peer_is_logged_once);
    tcase_add_test(tcase, another_node_at_the_address_is_refused);
    tcase_add_test(tcase, bytes_of_another_protocol_end_the_connection);
    tcase_add_test(tcase, an_oversized_hello_ends_the_connection);
    tcase_add_test(tcase, an_oversized_frame_ends_the_connection);
    tcase_add_test(tcase, a_corrupted_frame_ends_the_connection);
    tcase_add_test(tcase, a_frame_before_the_hello_ends_the_connection);
    tcase_add_test(tcase, a_frame_that_the_owner_rejects_ends_the_connection);
    tcase_add_test(tcase, a_new_connection_of_a_peer_ends_its_older_one);
    tcase_add_test(tcase, a_quiet_link_stays_up_by_pings);
    tcase_add_test(tcase, a_silent_acceptor_is_dropped);
    tcase_add_test(tcase, a_silent_opener_is_dropped);
    tcase_add_test(tcase, a_removed_peer_is_gone);
    tcase_add_test(tcase, two_share_a_port);
    tcase_add_test(tcase, a_peer_can_move_to_another_address);
    tcase_add_test(tcase, names_are_resolved);
    tcase_add_test(tcase, every_address_of_a_name_is_dialled);
    tcase_add_test(tcase, closing_while_resolving_and_connecting);
    tcase_add_test(tcase, closing_with_frames_queued);
    tcase_add_test(tcase, too_many_strangers_do_not_keep_a_peer_out);
    /* In these tests, nodes connect to strangers without TLS, or the time of a handshake would count. */
    if (!PEER_TLS) {
        tcase_add_test(tcase, a_large_frame_leaves_without_a_copy); /* encrypting copies */
        tcase_add_test(tcase, a_peer_that_does_not_read_fills_only_its_bound);
        tcase_add_test(tcase, a_busy_node_takes_little_in_a_turn);
        tcase_add_test(tcase, a_link_on_which_nothing_arrives_is_dropped);
        tcase_add_test(tcase, a_hello_of_another_cluster_is_refused_and_logged_once);
    }
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
