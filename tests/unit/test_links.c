/* Who may connect to a node: hellos are sent to real links over the loopback. The group behind the links is a fake one
 * with the members 1, 2 and 3, and node 4 was removed. The links are those of node 1, which dials node 3: the test
 * answers in its place. */
#include "cmd/lockstepd/node/backups/repositories.h"
#include "cmd/lockstepd/node/subscriber_counts.h"
#include "cmd/lockstepd/node/links/handover.h"
#include "cmd/lockstepd/node/links/links.h"

#include <arpa/inet.h>
#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cmd/lockstepd/node/links/hello.h"
#include "cmd/lockstepd/node/links/waiter_message.h"
#include "cmd/lockstepd/observe/node_metrics.h"
#include "cmd/lockstepd/util/channels.h"
#include "consensus/messages/message.h"
#include "net/scan/frame.h"
#include "tests/unit/fake_links_group.h"
#include "tests/unit/suite.h"
#include "tests/unit/temp_dir.h"

/* --- The links of node 1 --- */

static uv_loop_t loop;
static struct node_links *links;
static bool is_placeholder;
static struct bootstrap_state founding;
static uint64_t twin_of; /* the witness; 0: none */

static uint64_t told_by; /* the node whose figures came last */

static void linked_cb(void *ctx, uint64_t peer, bool connected)
{
    (void)ctx, (void)peer, (void)connected;
}

static bool frame_cb(void *ctx, uint64_t peer, struct iovec frame)
{
    (void)ctx, (void)frame;
    told_by = peer;
    return true;
}

static void log_cb(void *ctx, int log_level, const char *text)
{
    (void)ctx, (void)log_level, (void)text;
}

/* While the socket is open, the port is given to nobody else. Until it listens, the node can listen there. */
static int bound_socket(unsigned *port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof address;
    const int fd = socket(AF_INET, SOCK_STREAM, 0);

    ck_assert_int_eq(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), 0);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, len), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&address, &len), 0);
    *port = ntohs(address.sin_port);
    return fd;
}

static int third; /* node 3 listens here */

static struct node_links *links_of_cb(void *ctx, const uint8_t group[16])
{
    (void)ctx, (void)group;
    return links;
}

static bool has_met_cb(void *ctx, const struct known_node *node)
{
    (void)ctx;
    return known_nodes_check(known, node) == KNOWN_NODES_OK;
}

static bool hears_from_others; /* in other groups */

static bool would_know_cb(void *ctx, struct group *group)
{
    (void)ctx, (void)group;
    return hears_from_others;
}

static struct group *find_witness_cb(void *ctx, const uint8_t group[16])
{
    (void)ctx;
    return group[0] == 0xee ? (struct group *)known : NULL; /* any will do */
}

static void twin_cb(void *ctx, const struct twin_witness *witness)
{
    (void)ctx;
    twin_of = witness->id;
}

/* Node 1 dials so many `members`. */
static void setup_node(unsigned servers, bool several_groups, unsigned members)
{
    static struct restarts restarts;
    const struct node_links_config lc = {.loop = &loop,
                                         .restarts = &restarts,
                                         .founding = &founding,
                                         .twin = twin_cb,
                                         .config = &config,
                                         .links_of = several_groups ? links_of_cb : NULL,
                                         .is_placeholder = is_placeholder,
                                         .find_witness = find_witness_cb,
                                         .has_met = has_met_cb,
                                         .would_know = would_know_cb,
                                         .log = log_cb,
                                         .frame = frame_cb,
                                         .linked = linked_cb};
    char text[KNOWN_NODES_ERROR_MAX];
    const char *error;

    temp_dir_make();
    n_servers = servers;
    level = 3;
    received = 0;
    told_removed_by = 0;
    state = IN_USE;
    leader = 3;
    hears_from_others = true;
    supporter = 0;
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    ck_assert_int_eq(known_nodes_open(&known, temp_dir, uuid, text), KNOWN_NODES_OK);
    config = (struct config){.id = 1,
                             .addresses = "127.0.0.1",
                             .host = "127.0.0.1",
                             .election_timeout_ms = 300,
                             .heartbeat_ms = 30,
                             .clock_rate_error_ppm = 10000,
                             .members = {{.id = 3, .host = "127.0.0.1"}, {.id = 2, .host = "127.0.0.1"}},
                             .n_members = members};
    const int reserved = bound_socket(&config.peer_port);
    third = bound_socket(&config.members[0].peer_port);
    config.members[1].peer_port = config.members[0].peer_port;
    config.members[0].id = servers == 1 ? config.id : config.members[0].id;
    ck_assert_int_eq(listen(third, 8), 0);
    history = (struct history_id){0};
    twin_of = 0;
    bootstrap_init(&founding, &config, true, uv_now(&loop));
    links = node_links_new(&lc, &error);
    ck_assert_msg(error == NULL, "%s", error);
    ck_assert_int_eq(close(reserved), 0);
}

static void setup(void)
{
    setup_node(3, false, 1);
}

/* Whoever answers for node 3 answers for node 2, too. */
static void setup_two(void)
{
    setup_node(3, false, 2);
}

/* Node 1 is the only initial member. */
static void setup_alone(void)
{
    setup_node(1, false, 1);
}

/* The files of this node's copy are damaged. */
static void setup_stand_in(void)
{
    is_placeholder = true;
    setup_node(3, false, 1);
    is_placeholder = false;
}

/* The first of several groups does not know its members yet. */
static void setup_loading(void)
{
    setup_node(0, true, 1);
}

static void closed_cb(void *ctx)
{
    *(bool *)ctx = true;
}

static void teardown(void)
{
    bool closed = false;

    node_links_close(links, closed_cb, &closed);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert(closed);
    node_links_free(links);
    known_nodes_free(known);
    ck_assert_int_eq(close(third), 0);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    temp_dir_remove();
}

/* --- A node that connects --- */

static struct hello hello_of(uint64_t id, uint32_t copy)
{
    struct hello hello = {.id = id,
                          .incarnation = 100 * id + copy,
                          .copy = copy,
                          .peer = 1,
                          .election_timeout_ms = 300,
                          .heartbeat_ms = 30,
                          .rho_ppm = 10000,
                          .feature_level = 3,
                          .host = "127.0.0.1",
                          .port = 9};
    memcpy(hello.group, uuid, sizeof hello.group);
    return hello;
}

static void send_frame(int fd, enum frame_kind kind, const void *payload, size_t len)
{
    _Alignas(8) uint8_t frame[FRAME_HEADER_BYTES + PEER_HELLO_BYTES_MAX];
    const struct iovec piece = {(void *)(uintptr_t)payload, len};

    frame_write(frame, kind, &piece, 1, len);
    ck_assert_int_eq(write(fd, frame, frame_wire_bytes(len)), (ssize_t)frame_wire_bytes(len));
}

static void send_hello(int fd, const struct hello *hello)
{
    uint8_t bytes[HELLO_BYTES];

    hello_encode(hello, bytes);
    send_frame(fd, FRAME_HELLO, bytes, sizeof bytes);
}

/* Wait for the next frame. */
static enum frame_kind receive_frame(int fd, char answer[PEER_HELLO_BYTES_MAX])
{
    struct frame_reader reader;
    enum frame_kind kind;
    const void *payload;
    size_t len;
    char *space;

    frame_reader_init(&reader, PEER_HELLO_BYTES_MAX);
    while (frame_reader_next(&reader, &kind, &payload, &len) != FRAME_OK) {
        (void)uv_run(&loop, UV_RUN_NOWAIT);
        ck_assert_int_eq(frame_reader_space(&reader, 1, &space, &len), FRAME_OK);
        const ssize_t n = recv(fd, space, len, MSG_DONTWAIT);
        ck_assert_msg(n > 0 || (n < 0 && errno == EAGAIN), "the connection ended without an answer");
        frame_reader_fed(&reader, n > 0 ? (size_t)n : 0);
    }
    memcpy(answer, payload, len);
    answer[len < PEER_HELLO_BYTES_MAX ? len : len - 1] = '\0';
    frame_reader_fini(&reader);
    return kind;
}

/* Connect, say hello, and wait for the answer. The connection stays open. */
static int greet_and_stay(const struct hello *hello, enum frame_kind *kind, char answer[PEER_HELLO_BYTES_MAX])
{
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
                                        .sin_port = htons((uint16_t)config.peer_port)};
    const int fd = socket(AF_INET, SOCK_STREAM, 0);

    ck_assert_int_eq(connect(fd, (const struct sockaddr *)&address, sizeof address), 0);
    send_hello(fd, hello);
    *kind = receive_frame(fd, answer);
    return fd;
}

static enum frame_kind greet(const struct hello *hello, char answer[PEER_HELLO_BYTES_MAX])
{
    enum frame_kind kind;

    ck_assert_int_eq(close(greet_and_stay(hello, &kind, answer)), 0);
    return kind;
}

static struct hello greet_well(const struct hello *hello)
{
    char answer[PEER_HELLO_BYTES_MAX];
    struct hello own;

    ck_assert_msg(greet(hello, answer) == FRAME_HELLO, "refused: %s", answer);
    ck_assert_ptr_null(hello_decode(answer, HELLO_BYTES, &own));
    return own;
}

static void check_refused(const struct hello *hello, const char *words)
{
    char answer[PEER_HELLO_BYTES_MAX];

    ck_assert_int_eq(greet(hello, answer), FRAME_REFUSAL);
    ck_assert_msg(strstr(answer, words) != NULL, "\"%s\" has no \"%s\"", answer, words);
}

/* --- Node 3, which is dialled --- */

/* Send a frame to node 1, and wait until that node has handled it. */
static void send_data(int fd)
{
    static const uint8_t frame[8] = {MESSAGE_CHANNEL};
    char answer[PEER_HELLO_BYTES_MAX];

    send_frame(fd, FRAME_DATA, frame, sizeof frame);
    send_frame(fd, FRAME_PING, NULL, 0);
    ck_assert_int_eq(receive_frame(fd, answer), FRAME_PONG);
}

/* Refuse node 1, and wait until that node has closed the connection. */
static void refuse(int fd, const char *why)
{
    char byte;

    send_frame(fd, FRAME_REFUSAL, why, strlen(why));
    while (recv(fd, &byte, 1, MSG_DONTWAIT) != 0) {
        (void)uv_run(&loop, UV_RUN_NOWAIT);
    }
    ck_assert_int_eq(close(fd), 0);
}

/* Accept the connection of node 1, and read its hello. */
static int answer_the_call(void)
{
    char hello[PEER_HELLO_BYTES_MAX];
    int fd;

    ck_assert_int_eq(fcntl(third, F_SETFL, O_NONBLOCK), 0);
    do {
        (void)uv_run(&loop, UV_RUN_NOWAIT);
        node_links_update(links, false);
        fd = accept(third, NULL, NULL);
    } while (fd < 0);
    ck_assert_int_eq(receive_frame(fd, hello), FRAME_HELLO);
    return fd;
}

static enum known_nodes_status third_is(uint64_t incarnation)
{
    const struct known_node node = {3, 1, incarnation};

    return known_nodes_check(known, &node);
}

static void note_third(uint64_t incarnation)
{
    const struct known_node node = {3, 1, incarnation};

    ck_assert_int_eq(known_nodes_meet(known, &node, NULL, NULL), KNOWN_NODES_OK);
}

START_TEST(a_member_is_let_in)
{
    const struct hello second = hello_of(2, 1);
    const struct hello own = greet_well(&second);

    ck_assert_mem_eq(own.group, uuid, sizeof uuid);
    ck_assert_uint_eq(own.id, 1);
    ck_assert_uint_eq(own.copy, 2);
    ck_assert_uint_eq(own.peer, 2);
    ck_assert_uint_eq(own.peer_copy, 0); /* any: none was met */
}
END_TEST

START_TEST(a_group_that_is_not_here_is_refused)
{
    struct hello hello = hello_of(2, 1);

    hello.group[0]++;
    check_refused(&hello, "another cluster, whose group this node does not have: check cluster-name and the members");
}
END_TEST

START_TEST(a_replaced_copy_is_refused)
{
    const struct hello first = hello_of(2, 1), second = hello_of(2, 2);
    const struct known_node node = {2, 2, second.incarnation};

    (void)greet_well(&first);
    ck_assert_int_eq(known_nodes_meet(known, &node, NULL, NULL), KNOWN_NODES_OK);
    ck_assert_uint_eq(greet_well(&second).peer_copy, 2);
    check_refused(&first,
                  "copy 1 of node 2, which copy 2 has replaced: start node 2 with the data directory that has copy 2");
    (void)greet_well(&second);
}
END_TEST

START_TEST(a_newer_copy_of_this_node_is_not_here)
{
    struct hello hello = hello_of(2, 1);

    hello.peer_copy = 1;
    (void)greet_well(&hello); /* the other node learns of copy 2 by the answer */
    hello.peer_copy = 3;
    check_refused(&hello, "start node 1 with the data directory that has copy 3");
    hello.peer_copy = 2;
    (void)greet_well(&hello);
}
END_TEST

START_TEST(a_lost_disk_is_refused)
{
    struct hello hello = hello_of(3, 1);

    note_third(hello.incarnation);
    (void)greet_well(&hello);
    hello.incarnation++;
    check_refused(&hello, "its data directory is not the one it had");
}
END_TEST

START_TEST(a_stranger_does_not_take_a_members_place)
{
    struct hello stranger = hello_of(3, 7);
    const struct hello member = hello_of(3, 1);

    (void)greet_well(&stranger);
    ck_assert_int_eq(third_is(stranger.incarnation), KNOWN_NODES_NEW);
    (void)greet_well(&member);
}
END_TEST

START_TEST(a_member_is_noted_when_it_answers_at_its_address)
{
    const struct hello member = hello_of(3, 1);
    const int fd = answer_the_call();

    ck_assert_int_eq(third_is(member.incarnation), KNOWN_NODES_NEW);
    send_hello(fd, &member);
    while (third_is(member.incarnation) != KNOWN_NODES_OK) {
        (void)uv_run(&loop, UV_RUN_NOWAIT);
    }
    ck_assert_uint_eq(supporter, 3);
    ck_assert_int_eq(close(fd), 0);
}
END_TEST

/* Neither a node that connects nor one that was dialled gets a link, though both accept the stand-in. */
START_TEST(a_stand_in_links_to_nobody)
{
    static const char why[] = "this node can't use its copy of the group";
    const struct hello second = hello_of(2, 1), member = hello_of(3, 1);
    char byte;

    check_refused(&second, why);
    const int fd = answer_the_call();
    send_hello(fd, &member);
    while (recv(fd, &byte, 1, MSG_DONTWAIT) != 0) {
        (void)uv_run(&loop, UV_RUN_NOWAIT);
    }
    ck_assert_int_eq(third_is(member.incarnation), KNOWN_NODES_NEW);
    ck_assert_int_eq(close(fd), 0);
}
END_TEST

/* A process of an earlier cluster with the same configuration: it knows another disk of node 1. */
START_TEST(a_process_that_refuses_this_node_is_not_noted)
{
    static const char why[] = "its data directory is not the one it had";
    const struct hello leftover = hello_of(3, 1);
    const char *told;
    const int fd = answer_the_call();

    (void)greet_well(&leftover);
    refuse(fd, why);
    ck_assert_int_eq(third_is(leftover.incarnation), KNOWN_NODES_NEW);
    ck_assert_uint_eq(node_links_refusals(links, &told), 1);
    ck_assert_str_eq(told, why);
}
END_TEST

/* Node 3 has the data of a cluster, and the others may all have lost theirs. */
START_TEST(a_node_without_its_data_waits_for_the_one_that_has_them)
{
    ck_assert_uint_eq(node_links_bootstrap(links).is_silent, 3);
    refuse(answer_the_call(), "its data directory is not the one it had: ...");
    ck_assert_uint_eq(node_links_bootstrap(links).objects, 3);
    ck_assert_int_eq(bootstrap_claim(&founding), CLAIM_CERTAIN);
    ck_assert_int_eq(node_links_lost_data(links, 3), LOST_DATA_HERE);
    ck_assert_int_eq(node_links_lost_data(links, 2), LOST_DATA_NONE);
}
END_TEST

/* Node 3 was replaced, and its successor answers. */
START_TEST(an_empty_node_heeds_the_successor_of_a_founder)
{
    refuse(answer_the_call(), HELLO_OTHER_NODE);
    ck_assert_uint_eq(node_links_bootstrap(links).objects, 3);
    ck_assert_int_eq(bootstrap_claim(&founding), CLAIM_CERTAIN);
}
END_TEST

START_TEST(a_caller_that_has_met_another_disk_claims_the_address)
{
    struct hello grown = hello_of(2, 1);

    grown.group[15]++;
    check_refused(&grown, HELLO_OTHER_CLUSTER);
    ck_assert_int_eq(bootstrap_claim(&founding), CLAIM_NONE);
    grown.peer_copy = 1;
    grown.group[0]++; /* another name */
    check_refused(&grown, HELLO_OTHER_CLUSTER);
    ck_assert_int_eq(bootstrap_claim(&founding), CLAIM_NONE);
    grown.group[0]--;
    grown.peer++; /* its history does not name its founders, and it looks for another id */
    check_refused(&grown, HELLO_OTHER_CLUSTER);
    ck_assert_int_eq(bootstrap_claim(&founding), CLAIM_POSSIBLE);
    grown.peer--;
    check_refused(&grown, HELLO_OTHER_CLUSTER);
    ck_assert_int_eq(bootstrap_claim(&founding), CLAIM_CERTAIN);
    ck_assert_uint_eq(founding.claimant.peer_port, grown.port);
}
END_TEST

static bool is_port_open(void)
{
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
                                        .sin_port = htons((uint16_t)config.peer_port)};
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    const bool is_open = connect(fd, (const struct sockaddr *)&address, sizeof address) == 0;

    ck_assert_int_eq(close(fd), 0);
    return is_open;
}

static void update_after(uint64_t ms)
{
    founding.listened_ms += ms;
    node_links_update(links, false);
}

START_TEST(a_single_founder_listens_until_its_history_is_some_seconds_old)
{
    update_after(0);
    update_after(UINT64_C(10) * BOOTSTRAP_CLAIM_MS);
    ck_assert(is_port_open());
    history.id = UINT64_C(2) << 32;
    update_after(0);
    update_after(BOOTSTRAP_CLAIM_MS - 1);
    ck_assert(is_port_open());
    update_after(1);
    ck_assert(!is_port_open());
}
END_TEST

START_TEST(another_history_is_refused_and_an_older_one_shows_a_twin)
{
    struct hello other = hello_of(3, 1);

    history = (struct history_id){.id = UINT64_C(2) << 32, .founders = 7, .is_implicit = true};
    const struct hello own = greet_well(&other); /* it has none yet */
    ck_assert(own.history == history.id && own.founders == 7);
    other.history = UINT64_C(1) << 32;
    check_refused(&other, "history: 0000000200000000 0 it has another history");
    ck_assert_uint_eq(twin_of, 0);
    other.peer_copy = 1;
    check_refused(&other, "another history");
    ck_assert_uint_eq(twin_of, 3);
}
END_TEST

/* This node was empty when the link came up. */
START_TEST(frames_of_another_history_stop_counting)
{
    struct hello member = hello_of(3, 1);
    char answer[PEER_HELLO_BYTES_MAX];
    enum frame_kind kind;

    member.history = 1;
    note_third(member.incarnation);
    const int fd = greet_and_stay(&member, &kind, answer);
    send_data(fd);
    history.id = 2;
    node_links_update(links, false);
    send_data(fd);
    ck_assert_uint_eq(received, 1);
    ck_assert_int_eq(close(fd), 0);
}
END_TEST

START_TEST(a_member_that_answers_without_its_data_is_noted)
{
    struct hello hello = hello_of(3, 1);

    note_third(hello.incarnation);
    hello.incarnation++;
    const int fd = answer_the_call();
    send_hello(fd, &hello);
    while (node_links_lost_data(links, 3) != LOST_DATA_THERE) {
        (void)uv_run(&loop, UV_RUN_NOWAIT);
    }
    ck_assert_int_eq(close(fd), 0);
}
END_TEST

START_TEST(frames_of_a_member_count_when_its_disk_is_known)
{
    const struct hello member = hello_of(3, 1);
    char answer[PEER_HELLO_BYTES_MAX];
    enum frame_kind kind;
    const int called = answer_the_call();
    const int fd = greet_and_stay(&member, &kind, answer);

    send_data(fd);
    ck_assert_uint_eq(received, 0);
    send_hello(called, &member);
    while (third_is(member.incarnation) != KNOWN_NODES_OK) {
        (void)uv_run(&loop, UV_RUN_NOWAIT);
    }
    send_data(fd);
    ck_assert_uint_eq(received, 1);
    ck_assert_int_eq(close(fd), 0);
    ck_assert_int_eq(close(called), 0);
}
END_TEST

/* Earlier versions would drop the connection. */
START_TEST(frames_go_to_members_that_take_them)
{
    static uint8_t figures[8] = {NODE_METRICS_CHANNEL, 1}, waiter[8] = {WAITERS_CHANNEL, 1},
                   census[8] = {SUBSCRIBERS_CHANNEL, 1};
    static const uint16_t takes[] = {
        0, HELLO_METRICS, HELLO_WAITERS, HELLO_SUBSCRIBERS, HELLO_HANDOVER, HELLO_REPOSITORIES};
    static uint8_t handover[8] = {HANDOVER_CHANNEL, 1}, list[8] = {REPOSITORIES_CHANNEL};
    const uint8_t *const frames[] = {NULL, figures, waiter, census, handover, list};
    struct hello member = hello_of(3, 1);
    char answer[PEER_HELLO_BYTES_MAX], byte;

    for (unsigned i = 0; i < sizeof takes / sizeof takes[0]; i++) {
        const int called = answer_the_call();
        member.takes = takes[i];
        supporter = 0;
        send_hello(called, &member);
        while (supporter != 3) {
            (void)uv_run(&loop, UV_RUN_NOWAIT);
        }
        for (unsigned turn = 0; turn < 10; turn++) { /* the link is up after a turn */
            node_links_broadcast(links, list, sizeof list);
            node_links_broadcast(links, figures, sizeof figures);
            (void)node_links_send_optional(links, 3, (struct iovec){waiter, sizeof waiter});
            (void)node_links_send_optional(links, 3, (struct iovec){census, sizeof census});
            (void)node_links_send_optional(links, 3, (struct iovec){handover, sizeof handover});
            (void)uv_run(&loop, UV_RUN_NOWAIT);
        }
        if (takes[i] != 0) {
            ck_assert_int_eq(receive_frame(called, answer), FRAME_DATA);
            ck_assert_mem_eq(answer, frames[i], sizeof figures);
        } else {
            ck_assert_int_eq(recv(called, &byte, 1, MSG_DONTWAIT), -1);
        }
        ck_assert_int_eq(close(called), 0);
    }
}
END_TEST

START_TEST(request_to_hand_over_counts_in_its_term_only)
{
    const struct handover_frame late = handover_request(6), due = handover_request(7);

    ck_assert(handover_receive(NULL, &late, sizeof late));
    ck_assert(!handover_receive(NULL, &due, sizeof due - 1));
    ck_assert_uint_eq(transfers, 0);
    ck_assert(handover_receive(NULL, &due, sizeof due));
    ck_assert_uint_eq(transfers, 1);
}
END_TEST

START_TEST(figures_of_a_member_are_heard)
{
    static const uint8_t figures[8] = {NODE_METRICS_CHANNEL, 1};
    const struct hello member = hello_of(3, 1);
    char answer[PEER_HELLO_BYTES_MAX];
    enum frame_kind kind;

    note_third(member.incarnation);
    const int fd = greet_and_stay(&member, &kind, answer);
    told_by = 0;
    send_frame(fd, FRAME_DATA, figures, sizeof figures);
    send_frame(fd, FRAME_PING, NULL, 0);
    ck_assert_int_eq(receive_frame(fd, answer), FRAME_PONG);
    ck_assert_uint_eq(told_by, 3);
    ck_assert_int_eq(close(fd), 0);
}
END_TEST

START_TEST(strangers_make_room)
{
    for (uint64_t id = 100; id < 300; id++) {
        const struct hello stranger = hello_of(id, 1);
        (void)greet_well(&stranger);
        node_links_update(links, false);
    }
    for (uint64_t id = 100; id < 300; id++) {
        ck_assert_uint_eq(known_nodes_copy(known, id), 0);
    }
    ck_assert_uint_eq(supporter, 0);
    const struct hello second = hello_of(2, 1);
    (void)greet_well(&second);
}
END_TEST

START_TEST(only_a_known_member_can_say_that_this_node_was_removed)
{
    static const struct {
        const char *why;
        uint64_t by;
    } refusals[] = {{"removed: it was removed from this cluster", 0},
                    {"removed: 3.1 000000000000ffff it was removed", 0},
                    {"removed: 2.1 000000000000012d it was removed", 0},
                    {"removed: 3.1 000000000000012d it was removed", 3}};

    note_third(hello_of(3, 1).incarnation);
    for (size_t i = 0; i < sizeof refusals / sizeof refusals[0]; i++) {
        refuse(answer_the_call(), refusals[i].why);
        ck_assert_uint_eq(told_removed_by, refusals[i].by);
    }
}
END_TEST

/* Another process may have got the address of a member. */
START_TEST(a_stranger_can_not_say_that_the_group_was_lost)
{
    static const char *const refusals[] = {"lost: x", "lost: 3.1 000000000000ffff its group was lost",
                                           "lost: 2.1 000000000000012d its group was lost"};
    const char *told;

    note_third(hello_of(3, 1).incarnation);
    for (size_t i = 0; i < sizeof refusals / sizeof refusals[0]; i++) {
        refuse(answer_the_call(), refusals[i]);
        ck_assert_int_eq(state, IN_USE);
    }
    ck_assert_uint_eq(node_links_refusals(links, &told), 1);
    ck_assert_str_eq(told, "its group was lost");
}
END_TEST

START_TEST(a_known_member_can_say_that_the_group_was_lost)
{
    note_third(hello_of(3, 1).incarnation);
    for (unsigned i = 0; i < 2; i++) {
        refuse(answer_the_call(), "lost: 3.1 000000000000012d its group was lost");
        ck_assert_int_eq(state, RETIRED); /* until the next start: it is one of three */
    }
}
END_TEST

START_TEST(most_members_can_say_that_the_group_was_lost)
{
    while (state == IN_USE) {
        refuse(answer_the_call(), "lost: its group was lost"); /* by an earlier version */
    }
    ck_assert_int_eq(state, RETIRED_FOR_GOOD);
}
END_TEST

/* All groups of this node were lost, and replaced. So it knows nobody who could tell, and hears of no record. */
START_TEST(a_loss_is_believed_if_nobody_says_otherwise)
{
    hears_from_others = false;
    leader = 0;
    refuse(answer_the_call(), "lost: its group was lost");
    leader = 3;
    while (state == IN_USE) {
        refuse(answer_the_call(), "lost: its group was lost");
    }
    ck_assert_int_eq(state, RETIRED);
}
END_TEST

START_TEST(a_member_of_a_lost_group_is_told_so)
{
    struct hello hello = hello_of(2, 1);

    hello.group[0] = 0xee;
    check_refused(&hello, "lost: 1.2 0000000000000011 its group was lost");
}
END_TEST

START_TEST(removed_and_older_nodes_are_refused)
{
    struct hello removed = hello_of(4, 1), older = hello_of(2, 1), later = hello_of(5, 1);

    check_refused(&removed, "removed: 1.2 0000000000000011 it was removed from this cluster");
    older.feature_level = 2;
    check_refused(&older, "understands feature level 2, and the cluster runs at 3");
    (void)greet_well(&later); /* it may have been added since */
}
END_TEST

/* The port is open for the other groups. Node 2 became a member after the first start of this node. It must not hear
 * that it was removed: a node that hears this from a majority believes it. */
START_TEST(a_node_that_loads_removes_nobody)
{
    const struct hello second = hello_of(2, 1);

    check_refused(&second, "does not know the members yet");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("links");
    TCase *cases = tcase_create("links");
    tcase_set_timeout(cases, 60);

    suite_add_tcase(suite, cases);
    tcase_add_checked_fixture(cases, setup, teardown);
    tcase_add_test(cases, a_member_is_let_in);
    tcase_add_test(cases, a_group_that_is_not_here_is_refused);
    tcase_add_test(cases, a_replaced_copy_is_refused);
    tcase_add_test(cases, a_newer_copy_of_this_node_is_not_here);
    tcase_add_test(cases, a_lost_disk_is_refused);
    tcase_add_test(cases, a_stranger_does_not_take_a_members_place);
    tcase_add_test(cases, a_member_is_noted_when_it_answers_at_its_address);
    tcase_add_test(cases, a_process_that_refuses_this_node_is_not_noted);
    tcase_add_test(cases, a_node_without_its_data_waits_for_the_one_that_has_them);
    tcase_add_test(cases, an_empty_node_heeds_the_successor_of_a_founder);
    tcase_add_test(cases, a_caller_that_has_met_another_disk_claims_the_address);
    tcase_add_test(cases, another_history_is_refused_and_an_older_one_shows_a_twin);
    tcase_add_test(cases, frames_of_another_history_stop_counting);
    tcase_add_test(cases, a_member_that_answers_without_its_data_is_noted);
    tcase_add_test(cases, frames_of_a_member_count_when_its_disk_is_known);
    tcase_add_test(cases, frames_go_to_members_that_take_them);
    tcase_add_test(cases, request_to_hand_over_counts_in_its_term_only);
    tcase_add_test(cases, figures_of_a_member_are_heard);
    tcase_add_test(cases, strangers_make_room);
    tcase_add_test(cases, only_a_known_member_can_say_that_this_node_was_removed);
    tcase_add_test(cases, a_stranger_can_not_say_that_the_group_was_lost);
    tcase_add_test(cases, a_known_member_can_say_that_the_group_was_lost);
    tcase_add_test(cases, a_loss_is_believed_if_nobody_says_otherwise);
    tcase_add_test(cases, a_member_of_a_lost_group_is_told_so);
    tcase_add_test(cases, removed_and_older_nodes_are_refused);

    TCase *two = tcase_create("two");
    suite_add_tcase(suite, two);
    tcase_add_checked_fixture(two, setup_two, teardown);
    tcase_add_test(two, most_members_can_say_that_the_group_was_lost);

    TCase *alone = tcase_create("alone");
    suite_add_tcase(suite, alone);
    tcase_add_checked_fixture(alone, setup_alone, teardown);
    tcase_add_test(alone, a_single_founder_listens_until_its_history_is_some_seconds_old);

    TCase *stand_in = tcase_create("stand-in");
    suite_add_tcase(suite, stand_in);
    tcase_add_checked_fixture(stand_in, setup_stand_in, teardown);
    tcase_add_test(stand_in, a_stand_in_links_to_nobody);

    TCase *loading = tcase_create("loading");
    suite_add_tcase(suite, loading);
    tcase_add_checked_fixture(loading, setup_loading, teardown);
    tcase_add_test(loading, a_node_that_loads_removes_nobody);

    return suite_run(suite);
}
