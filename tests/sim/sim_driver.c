#include "tests/sim/sim_driver.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/groups/conn.h"
#include "tests/sim/groups/reply_parser.h"

void sim_driver_init(struct sim_driver *driver, struct sim_node *node, struct sim_random random)
{
    *driver = (struct sim_driver){.node = node, .random = random};
}

enum sim_result sim_result_of(const struct sim_reply *reply)
{
    static const char *const refusals[] = {"TRYAGAIN ", "SKIPPED ", "CLUSTERDOWN ", "LOADING ",
                                           "NOSPACE ",  "OOM ",     "EXECABORT "};

    for (size_t i = 0; i < sizeof refusals / sizeof refusals[0]; i++) {
        if (sim_reply_is_error(reply, refusals[i])) {
            return SIM_RESULT_NOT_EXECUTED;
        }
    }
    return sim_reply_is_error(reply, "UNKNOWN ") ? SIM_RESULT_UNKNOWN : SIM_RESULT_OK;
}

static void send_words(struct sim_driver *driver, struct sim_request *request)
{
    unsigned at = 0;

    if (request->watches) {
        conn_send(driver->conn, (const struct iovec[]){{"WATCH", 5}, request->argv[1]}, 2);
        request->before++;
    }
    if (request->n_queued == 0) {
        conn_send(driver->conn, request->argv, request->argc);
        return;
    }
    conn_send_line(driver->conn, "MULTI");
    for (unsigned i = 0; i < request->n_queued; i++) {
        conn_send(driver->conn, request->argv + at, request->queued_argc[i]);
        at += request->queued_argc[i];
    }
    conn_send_line(driver->conn, "EXEC");
    request->before += request->n_queued + 1;
}

static void end_first(struct sim_driver *driver, enum sim_result result)
{
    struct sim_request *request = driver->first;

    driver->first = request->next;
    request->done(request, result);
}

static void answer_first(struct sim_driver *driver)
{
    const struct sim_request *request = driver->first;
    const enum sim_result result = sim_result_of(&request->reply);

    driver->node->refused_space += sim_reply_is_error(&request->reply, "NOSPACE ");
    /* A read whose WATCH has failed is of no use. */
    end_first(driver, request->watches && request->was_refused ? SIM_RESULT_NOT_EXECUTED : result);
}

/* SELECT was answered. A node that has just started may refuse it. */
static void send_first(struct sim_driver *driver)
{
    if (sim_reply_is_error(&driver->first->reply, "")) {
        end_first(driver, SIM_RESULT_NOT_EXECUTED);
    } else {
        driver->database = driver->first->database;
        send_words(driver, driver->first);
    }
}

static size_t received_cb(void *ctx, const char *bytes, size_t len)
{
    struct sim_driver *driver = ctx;
    const struct conn *conn = driver->conn;
    size_t at = 0;

    while (at < len && driver->conn == conn) {
        struct sim_request *request = driver->first;
        if (request == NULL) {
            sim_world_violation(driver->node->world, "one reply", "node %u sends a reply to no request: %.*s",
                                driver->node->position + 1, (int)strcspn(bytes + at, "\r"), bytes + at);
            return len;
        }
        const size_t n = reply_parse(bytes + at, len - at, &request->reply);
        if (n == 0) {
            break;
        }
        at += n;
        if (request->database != driver->database) {
            send_first(driver);
        } else if (request->before > 0) {
            request->before--;
            request->was_refused = request->was_refused || sim_reply_is_error(&request->reply, "");
        } else {
            answer_first(driver);
        }
    }
    return at;
}

static void broken_cb(void *ctx)
{
    struct sim_driver *driver = ctx;
    struct sim_request *request = driver->first;

    driver->conn = NULL;
    driver->first = NULL;
    for (struct sim_request *next; request != NULL; request = next) {
        next = request->next;
        sim_reply_reset(&request->reply);
        request->done(request, SIM_RESULT_UNKNOWN);
    }
}

void sim_driver_hang_up(struct sim_driver *driver)
{
    if (driver->conn != NULL) {
        conn_hang_up(driver->conn);
        broken_cb(driver);
    }
}

void sim_driver_send(struct sim_driver *driver, struct sim_request *request)
{
    if (driver->conn == NULL) {
        const struct conn_client client = {.ctx = driver, .received = received_cb, .broken = broken_cb};
        driver->conn = conn_open(driver->node->group->process, &client,
                                 sim_random_fork(&driver->random, driver->node->world->now_us));
        driver->database = 0;
    }
    if (driver->conn == NULL) {
        sim_reply_reset(&request->reply);
        request->done(request, SIM_RESULT_NOT_EXECUTED);
        return;
    }
    request->next = NULL;
    request->before = 0;
    request->was_refused = false;
    *(driver->first == NULL ? &driver->first : &driver->last->next) = request;
    driver->last = request;
    if (request->database == driver->database) {
        send_words(driver, request);
        return;
    }
    char line[16];
    assert(driver->first == request);
    (void)snprintf(line, sizeof line, "SELECT %u", request->database);
    conn_send_line(driver->conn, line);
}
