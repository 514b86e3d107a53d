/* One client of an application. It connects to some node, sends a round of requests at once, waits for all replies
 * however long that takes, thinks, and sends the next round. Now and then it moves to another node. It speaks RESP2 or
 * RESP3, and sees only the bytes of its connection.
 *
 * Checks that each request gets exactly one reply, in order: each round ends with a PING whose reply is unique. */
#ifndef LOCKSTEP_TESTS_SIM_APPS_CLIENT_H
#define LOCKSTEP_TESTS_SIM_APPS_CLIENT_H

#include "tests/sim/apps/apps.h"

/* What a request was about. Applications number their own kinds from APP_OWN on. */
enum { APP_IGNORED, APP_FENCE, APP_GREETING, APP_OWN };

struct app_request {
    unsigned kind;
    uint64_t number;
    uint64_t sent_us;
    char text[40]; /* its beginning */
};

/* All but `round` are optional. */
struct app_client_ops {
    /* Send the next round. */
    void (*round)(struct app_client *client);
    /* The reply to a request of the application's own kinds. NULL: the connection has ended before. */
    void (*reply)(struct app_client *client, const struct app_request *request, const struct sim_reply *reply);
    void (*push)(struct app_client *client, const struct sim_reply *push);
    uint64_t think_us;  /* mean pause between rounds */
    uint32_t moves_ppm; /* share of rounds after which the client moves */
};

/* The first member of what an application keeps for the client. */
struct app_client {
    /* public, read only */
    struct apps *apps;
    void *app;
    struct conn *conn; /* NULL: not connected */
    bool is_new;       /* the connection has had no round yet */
    unsigned node;
    struct sim_random random;
    /* public */
    const struct app_client *follows; /* it connects to the node of this one; NULL: to any */
    unsigned shard;                   /* of its next connection */
    uint64_t pause_us;                /* before the next round only; 0: drawn from `think_us` */
    /* private */
    const struct app_client_ops *ops;
    struct app_client *next;
    struct sim_task task;
    struct app_request *requests;
    size_t n_requests, n_answered;
    uint64_t rounds;
    bool has_ended_input;
    struct sim_reply reply;
};

void app_client_start(struct app_client *client, struct apps *apps, void *app, const struct app_client_ops *ops);
void app_client_fini(struct app_client *client);

/* Send a request: words with one space between them. A backtick stands for a space inside a word. */
void app_send(struct app_client *client, unsigned kind, uint64_t number, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* The same for one that gets no reply, as after CLIENT REPLY SKIP. */
void app_send_mute(struct app_client *client, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* The client sends nothing more, or with `is_malformed` bytes that are not RESP. It still reads until the node closes
 * the connection. */
void app_end_input(struct app_client *client, bool is_malformed);
/* Close the connection. The next round makes another one. */
void app_hang_up(struct app_client *client);
/* A random number below `n`. */
unsigned app_draw(struct app_client *client, unsigned n);
/* The reply is not one that the request can have: a violation. */
void app_wrong_reply(const struct app_client *client, const struct app_request *request, const struct sim_reply *reply);

bool app_client_waits(const struct app_client *client);
void app_client_report_stuck(const struct app_client *client);

#endif
