/* One client sends a random pipeline through a follower, while leaders change, links break, messages take long and the
 * node lags. Nodes 2 and 3 are a model with one log: they log, refuse or decline what they get. */
#include "tests/unit/executor_log.h"
#include "tests/unit/suite.h"

#define SEEDS 4000u
#define STEPS 150u
#define COMMANDS 12u /* each is INCRBY n 2^i, or GET n: so n says which writes were executed */
#define MESSAGES_MAX 512u

struct queued_frame {
    struct wire_route route;
    uint64_t number;
    uint8_t record[48];
    uint32_t len, flags;
    char reply[32];
};

/* One direction of a link: in order, with any delay. */
struct way {
    struct queued_frame messages[MESSAGES_MAX];
    unsigned first, end;
};

static struct model {
    unsigned seed;
    bool is_harsh; /* deadlines pass, memory runs out, and snapshots take the place of entries */
    uint64_t random;
    uint64_t leader, term; /* in truth; node 1 learns of them later */
    struct way to[2], from[2];
    struct log_entry log[MESSAGES_MAX];
    unsigned logged, applied;
    uint64_t first_term[COMMANDS], last_term[COMMANDS]; /* in which each request was unfinished */
    long n;                                             /* after the last entry */
} model;

static unsigned n_retried, n_unknown; /* in all seeds */

static unsigned below(unsigned n)
{
    model.random = model.random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (unsigned)(model.random >> 33) % n;
}

static void require(bool holds, const char *what)
{
    if (!holds) {
        ck_abort_msg("seed %u: %s", model.seed, what);
    }
}

static struct queued_frame *way_add(struct way *way, uint64_t number)
{
    require(way->end < MESSAGES_MAX, "requests are sent a bounded number of times");
    way->messages[way->end] = (struct queued_frame){.number = number};
    return &way->messages[way->end++];
}

/* --- Nodes 2 and 3 ------------------------------------------------------------------------------------------------ */

static void run(const struct queued_frame *request, struct queued_frame *reply)
{
    struct store_request_reader reader = {.iov = NULL};
    char text[64], value[24];

    ck_assert(store_request_read(&reader, request->record));
    (void)print_request(text, sizeof text, &reader.request);
    store_request_reader_fini(&reader);
    const long amount = strncasecmp(text, "INCRBY n ", 9) == 0 ? strtol(text + 9, NULL, 10) : 0;
    if (strncasecmp(text, "GET", 3) == 0) {
        (void)snprintf(reply->reply, sizeof reply->reply, "$%d\r\n%.20s\r\n",
                       snprintf(value, sizeof value, "%ld", model.n), value);
    } else if (model.is_harsh && below(6) == 0) {
        (void)snprintf(reply->reply, sizeof reply->reply, "-OOM\r\n");
        reply->flags = REFUSED;
    } else {
        require(amount == 0 || amount > model.n, "writes are executed once, and in their order");
        model.n += amount;
        const struct store_request_id stamp = {
            .session = request->route.node_session, .number = request->number, .count = 1};
        model.log[model.logged++] = entry_of(request->record, request->len, &stamp);
        (void)snprintf(reply->reply, sizeof reply->reply, ":%ld\r\n", model.n);
    }
}

/* The oldest request on its way to node 2 + `peer` arrives. */
static void request_arrives(unsigned peer)
{
    struct way *to = &model.to[peer];

    if (to->first == to->end) {
        return;
    }
    const struct queued_frame *request = &to->messages[to->first++];
    struct queued_frame *reply = way_add(&model.from[peer], request->number);
    if (model.leader == 2 + peer && model.term == request->route.term) {
        run(request, reply);
    } else {
        (void)snprintf(reply->reply, sizeof reply->reply, "-TRYAGAIN\r\n");
        reply->flags = NOT_LEADER;
    }
}

static void reply_arrives(unsigned peer)
{
    struct way *from = &model.from[peer];

    if (from->first < from->end) {
        const struct queued_frame *reply = &from->messages[from->first++];
        answer_number(2 + peer, reply->number, reply->reply, reply->flags);
    }
}

/* --- Node 1 ------------------------------------------------------------------------------------------------------- */

/* The turn of the loop ends, and what the executor has sent goes on its way. */
static void end_turn(void)
{
    for (unsigned i = 0; i < n_requests; i++) {
        model.last_term[i] = requests[i].ended == 0 ? model.term : model.last_term[i];
    }
    turn();
    for (unsigned frame = 0; frame < n_frames; frame++) {
        if (!has_requests(frame)) {
            continue; /* a new link begins with a WIRE_RESET */
        }
        struct wire_reader reader = frame_reader(frame);
        for (struct wire_request item; wire_next_request(&reader, &item);) {
            struct queued_frame *request = way_add(&model.to[frames[frame].peer - 2], item.number);
            require(item.len <= sizeof request->record, "the model has room for the request");
            memcpy(request->record, item.bytes, item.len);
            request->len = item.len;
            request->route = reader.route;
        }
    }
    n_frames = 0;
}

static void submit_some(void)
{
    for (unsigned n = 1 + below(3); n > 0 && n_requests < COMMANDS; n--) {
        char line[64];
        (void)snprintf(line, sizeof line, below(3) == 0 ? "GET n" : "INCRBY n %u", 1u << n_requests);
        model.first_term[n_requests] = fake.term;
        (void)submit(line);
    }
}

static void break_link(unsigned peer)
{
    model.to[peer].first = model.to[peer].end;
    model.from[peer].first = model.from[peer].end;
    executor_peer_state(ex, 2 + peer, false);
    executor_peer_state(ex, 2 + peer, true);
}

static void apply_next(void)
{
    if (model.applied < model.logged) {
        entry_apply(model.log[model.applied++]);
    }
}

static void install_snapshot(void)
{
    for (; model.applied < model.logged; model.applied++) {
        store_apply(store, model.log[model.applied].data, model.log[model.applied].len, NULL);
        free(model.log[model.applied].data);
    }
    executor_installed(ex, ++fake.applied);
}

static void step(void)
{
    static const uint64_t leaders[] = {0, 2, 3};
    const unsigned what = below(100), peer = below(2);

    if (what < 8) {
        submit_some();
    } else if (what < 38) {
        request_arrives(peer);
    } else if (what < 60) {
        reply_arrives(peer);
    } else if (what < 72) {
        apply_next();
    } else if (what < 77) {
        model.leader = leaders[below(3)];
        model.term++;
    } else if (what < 87) {
        set_leader(model.leader, model.term);
    } else if (what < 92) {
        break_link(peer);
    } else if (model.is_harsh && what < 94) {
        install_snapshot();
    } else if (model.is_harsh) {
        mem_env_advance(mem, below(what < 98 ? 400000 : 5000000));
    }
    end_turn();
}

/* Node 2 leads, and all messages arrive. */
static void heal(void)
{
    model.leader = 2;
    model.is_harsh = false;
    set_leader(2, ++model.term);
    for (unsigned i = 0; i < MESSAGES_MAX && (executor_outstanding(ex) > 0 || model.applied < model.logged); i++) {
        end_turn();
        request_arrives(i % 2);
        reply_arrives(i % 2);
        apply_next();
    }
}

static void check_replies(bool is_harsh)
{
    for (unsigned i = 0; i < n_requests; i++) {
        struct test_request *t = &requests[i];
        const long earlier = model.n & ((1L << i) - 1), own = model.n & 1L << i;
        require(t->ended == i + 1, "all requests end, and in their order");
        resp_buffer_append(&t->out, "", 1);
        const char *reply = (const char *)t->out.data;
        if (reply[0] == ':') {
            require(own != 0 && strtol(reply + 1, NULL, 10) == earlier + own, "a write gets its own reply");
        } else if (reply[0] == '$') {
            require(strtol(strchr(reply, '\n') + 1, NULL, 10) == earlier,
                    "a read sees the writes before it, and no other");
        } else {
            const bool met_five_leaders = model.last_term[i] >= model.first_term[i] + 4;
            require(is_harsh || (met_five_leaders && strncmp(reply, "-TRYAGAIN", 9) == 0),
                    "a lost leader or link gives no error");
            require(own == 0 || strncmp(reply, "-UNKNOWN", 8) == 0, "'not executed' is true");
            n_unknown += strncmp(reply, "-UNKNOWN", 8) == 0;
        }
    }
}

/* `_i` 1: harsh. */
START_TEST(writes_take_effect_once_and_in_order)
{
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        struct executor_stats stats;
        model.to[0].first = model.to[0].end = model.to[1].first = model.to[1].end = 0;
        model.from[0].first = model.from[0].end = model.from[1].first = model.from[1].end = 0;
        model.seed = seed;
        model.random = seed;
        model.is_harsh = _i == 1;
        model.logged = model.applied = 0;
        model.n = 0;
        setup();
        set_leader(model.leader = 2, model.term = 6);
        for (unsigned i = 0; i < STEPS; i++) {
            step();
        }
        heal();
        check_replies(_i == 1);
        executor_stats(ex, &stats);
        n_retried += (unsigned)stats.writes_retried;
        teardown();
    }
    ck_assert_uint_gt(n_retried, SEEDS / 10);
    ck_assert(_i == 0 || n_unknown > SEEDS / 100);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("exec_failover");
    TCase *tcase = tcase_create("all");

    tcase_add_loop_test(tcase, writes_take_effect_once_and_in_order, 0, 2);
    tcase_set_timeout(tcase, 300);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
