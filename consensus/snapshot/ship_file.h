/* For ship.c and ship_file.c: one peer that is being sent a snapshot, or catches up after one. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_SHIP_FILE_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_SHIP_FILE_H

#include "consensus/messages/message.h"
#include "consensus/snapshot/file/snapshot.h"

struct replica;
struct replica_peer;

enum ship_phase {
    SHIP_OPENING,
    SHIP_OPEN,
    SHIP_ELSEWHERE,   /* no file: it fetches one from another node, and will need the log after that */
    SHIP_CATCHING_UP, /* no file: it has installed one, and needs the log after it */
    SHIP_REFUSED      /* no file: it refused one, and is left alone for a while */
};

struct ship {
    struct ship *next;
    struct replica *replica;
    uint64_t peer;
    enum ship_phase phase;
    uint64_t contact_us; /* time of the peer's last message or progress */

    /* SHIP_OPENING, SHIP_OPEN */
    struct message_file file;
    struct snapshot_source *source;
    const void *header; /* the file's header; borrowed from `source` */
    uint32_t header_len;
    uint64_t file_bytes;
    uint64_t offered_us;             /* when the file was last offered; 0: not yet */
    bool asked;                      /* `ask` and `connection` are valid */
    struct message_snapshot_ask ask; /* the peer's newest request */
    uint64_t connection;
    struct snapshot_position at; /* of the chunk to be sent next */
    uint64_t limit;              /* chunks that begin before this offset may be sent */
    bool reading, ended;
    uint64_t retry_us; /* the link was full: wait until then */

    uint64_t match;     /* SHIP_CATCHING_UP: it has the log up to here */
    uint64_t elsewhere; /* index of the snapshot that it fetches from another node, 0: none */
};

/* ship_file.c */

/* Open the file ship->file. It is offered, or the newest ask followed, when it is open. */
enum snapshot_status ship_file_open(struct ship *ship);
void ship_file_close(struct ship *ship);
bool ship_has_file(const struct ship *ship);
void ship_file_offer(struct ship *ship);
/* Serve the request in ship->ask. `begin`: it is a new round, or the first ask on a connection, and begins where the
 * peer is.
 */
void ship_file_follow(struct ship *ship, bool begin);
/* Send the next chunk, if one may leave now. */
void ship_file_pump(struct ship *ship);
/* When ship_file_pump has something to do next, UINT64_MAX: nothing. */
uint64_t ship_file_due_us(const struct ship *ship);
/* Tell a node why it doesn't get the file that it asks for. */
void ship_refuse(struct replica *r, uint64_t to, const struct message_file *file, enum message_refusal why);

/* ship.c */

/* The file can't be read, or is not the one that the peer wants: frees the ship. */
void ship_give_up(struct ship *ship, enum snapshot_status status, const char *error);
void ship_free(struct ship *ship);
/* Reset the timer after a change of any transfer's deadline. */
void ship_arm(struct replica *r);

#endif
