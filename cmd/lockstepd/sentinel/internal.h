/* Inside sentinel/: the state of the port and its clients. */
#ifndef LOCKSTEP_LOCKSTEPD_SENTINEL_INTERNAL_H
#define LOCKSTEP_LOCKSTEPD_SENTINEL_INTERNAL_H

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/node/primary.h"
#include "cmd/lockstepd/sentinel/sentinel.h"
#include "cmd/lockstepd/util/interests.h"

enum sentinel_topic { SENTINEL_CHANNEL, SENTINEL_PATTERN };

struct sentinel {
    struct node *node;
    const struct config *config;
    uv_loop_t *loop;
    struct sessions *sessions;
    struct server *server;
    struct list clients;
    struct interests topics;                      /* the channels and patterns that clients subscribe to */
    struct timeout tick;                          /* time alone turns PRIMARY_ELECTING into PRIMARY_LOST */
    struct primary_view view;                     /* the newest view; subscribers have been notified of it */
    unsigned sentinel_ports[REPLICA_SERVERS_MAX]; /* the Sentinel port of each of view.members */
    bool has_served;                              /* there has been a leader since clients were last disconnected */
};

struct sentinel_client {
    struct sentinel *sentinel;
    struct conn *conn;
    struct list link; /* in sentinel.clients */
    struct list subscriptions;
    unsigned n_subscriptions;
    int proto;
    char *name;          /* the client's name, or NULL */
    bool knows_password; /* the client has given sentinel-requirepass */
    char *user;          /* the ACL user that the client has logged in as; NULL: none */
    uint64_t user_serial;
    /* The query that waits for an election, or NULL, and its timeout. */
    struct iovec *argv;
    unsigned argc;
    struct timeout deadline;
};

struct sentinel_command {
    const char *name; /* "container|subcommand" for a subcommand */
    int arity;        /* as in COMMAND INFO */
    enum {
        SENTINEL_NO_AUTH = 1,    /* allowed before a login */
        SENTINEL_SUBSCRIBED = 2, /* allowed for a subscriber in RESP2 */
        SENTINEL_WAITS = 4       /* names the primary, so it waits for an election */
    } flags;
    void (*run)(struct sentinel_client *client, struct call *call);
    const char *usage, *summary; /* for HELP; NULL: this is an alias, and not listed */
};

/* --- commands.c --- */

/* Finds the command and checks that the client may run it. Returns NULL after replying with an error or the help. */
const struct sentinel_command *sentinel_command_find(const struct sentinel_client *client, struct call *call);
/* True if the client knows sentinel-requirepass, or its user may run LOCKSTEP TRANSFER. */
bool sentinel_may_fail_over(const struct sentinel_client *client);

/* --- queries.c --- */

void sentinel_run_address(struct sentinel_client *client, struct call *call);
void sentinel_run_master(struct sentinel_client *client, struct call *call);
void sentinel_run_masters(struct sentinel_client *client, struct call *call);
void sentinel_run_replicas(struct sentinel_client *client, struct call *call);
void sentinel_run_sentinels(struct sentinel_client *client, struct call *call);
void sentinel_run_myid(struct sentinel_client *client, struct call *call);
void sentinel_run_ckquorum(struct sentinel_client *client, struct call *call);
void sentinel_run_failover(struct sentinel_client *client, struct call *call);
void sentinel_run_reset(struct sentinel_client *client, struct call *call);
void sentinel_run_info(struct sentinel_client *client, struct call *call);
void sentinel_run_role(struct sentinel_client *client, struct call *call);

/* --- memory.c --- */

/* Gives the server its limits. Call it at each tick, and for each new connection. */
void sentinel_limit_memory(const struct sentinel *sentinel);
/* True if a new connection must be refused: the node has no memory left, and these connections take much of it. */
bool sentinel_is_full(const struct sentinel *sentinel);
/* Closes the connections that hold more than a few replies, if the node has no memory left. Call it at each tick. */
void sentinel_give_way(const struct sentinel *sentinel);
/* These implement callbacks of server_config. */
size_t sentinel_client_bytes(const void *client);
void sentinel_crowded(void *sentinel);
void sentinel_checkpoint(void *sentinel, uint64_t transferred_bytes);

/* --- events.c --- */

/* Takes a new view, and notifies subscribers of its differences from the last one. */
void sentinel_refresh(struct sentinel *sentinel);
/* The first runs SUBSCRIBE and PSUBSCRIBE, the second UNSUBSCRIBE and PUNSUBSCRIBE. */
void sentinel_run_subscribe(struct sentinel_client *client, struct call *call);
void sentinel_run_unsubscribe(struct sentinel_client *client, struct call *call);
void sentinel_unsubscribe_all(struct sentinel_client *client);

#endif
