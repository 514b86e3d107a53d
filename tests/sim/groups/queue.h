/* A key from which clients of several nodes take elements, and wait if there are none: a list, a sorted set, a stream
 * or a lock. Owns these clients (takers), and the client that brings the elements 1, 2, 3 and so on. Checks that no
 * element is given twice, and that no client gets nil before its time is over. Scenarios say who waits and when
 * elements come (waiting.c). */
#ifndef LOCKSTEP_TESTS_SIM_GROUPS_QUEUE_H
#define LOCKSTEP_TESTS_SIM_GROUPS_QUEUE_H

#include "tests/sim/groups/caller.h"

#define TAKERS_MAX 6u

enum queue_kind {
    QUEUE_LIST,   /* BLPOP of two lists: the other one is "KEY:b" */
    QUEUE_MOVE,   /* BLMOVE to another list */
    QUEUE_ZSET,   /* BZPOPMIN */
    QUEUE_STREAM, /* XREADGROUP */
    QUEUE_LOCK,   /* LOCK: an element is a release, and what is taken is a token */
    QUEUE_KINDS
};

enum taker_state {
    TAKER_IDLE,
    TAKER_WAITS,
    TAKER_GOT,
    TAKER_NIL,     /* the time was over */
    TAKER_REFUSED, /* an error says that nothing was taken */
    TAKER_UNKNOWN  /* the connection broke, or an error says that something may have been taken */
};

struct taker {
    /* public, read only */
    struct queue *queue;
    unsigned number, node;
    enum taker_state state; /* of the last command */
    uint64_t got;           /* the last element */
    uint64_t came;          /* the takers have numbers in the order in which they came */
    uint64_t since_us;
    bool came_behind; /* another taker waited at its node then, so it may have queued without a try */
    bool was_late;    /* its time was over when it got that element */
    /* private */
    uint32_t patience_ms; /* 0: for ever */
    struct conn *conn;
    struct sim_random random;
    struct sim_task next;
};

struct queue {
    /* public */
    bool comes_again; /* takers come again soon after each reply */
    bool is_plain;    /* elements are brought without IDMP: only if nothing fails meanwhile */
    /* public, read only */
    enum queue_kind kind;
    char key[8];
    struct taker takers[TAKERS_MAX];
    uint64_t brought;   /* elements. For a lock: releases that have released it */
    uint64_t n_given;   /* takers have got so many of them */
    uint64_t n_unknown; /* so many times, a taker may have lost an element */
    uint64_t *given;
    struct caller bringer;
    /* private */
    struct sim_world *world;
    struct process *processes;
    unsigned n_processes;
    uint64_t last_came, last_id;
    struct sim_random random;
    struct sim_task again;
    char line[160]; /* that the bringer sends until it is answered */
    bool brings;    /* the line is such a command */
};

void queue_init(struct queue *queue, enum queue_kind kind, struct process *processes, unsigned n_processes);
/* All clients hang up. */
void queue_fini(struct queue *queue);

/* The taker asks a node for an element, and waits for up to `patience_ms` (0: for ever). False: the node is down. */
bool taker_come(struct taker *taker, unsigned node, uint32_t patience_ms);
/* The taker hangs up while it waits. */
void taker_leave(struct taker *taker);
unsigned queue_waiting(const struct queue *queue);

/* Send a command until it is answered, each time to some node. The reply is in `bringer`. */
void queue_ask(struct queue *queue, const char *line);
/* Bring the next `n` elements with one command, or one if the kind has no such command. */
void queue_bring(struct queue *queue, unsigned n);
bool queue_is_answered(const struct queue *queue);

#endif
