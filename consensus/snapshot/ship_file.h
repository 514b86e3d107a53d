/* The state of one peer that is being sent a snapshot, or catches up after one. Shared by ship.c and ship_file.c. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_SHIP_FILE_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_SHIP_FILE_H

#include "consensus/messages/message.h"
#include "consensus/snapshot/file/snapshot.h"

struct replica;
struct replica_peer;

enum ship_phase {
    SHIP_OPENING,
    SHIP_OPEN,
    SHIP_ELSEWHERE,   /* the peer fetches a snapshot from another node, and will need the log after it */
    SHIP_CATCHING_UP, /* the peer has installed a snapshot, and needs the log after it */
    SHIP_REFUSED      /* the peer has refused a snapshot, and is left alone for a while */
};

struct ship {
    struct ship *next;
    struct replica *replica;
    uint64_t peer;
    enum ship_phase phase;
    uint64_t contact_us; /* time of the peer's last message or progress */

    /* Only the phases SHIP_OPENING and SHIP_OPEN have a file, and use these fields. */
    struct message_file file;
    struct snapshot_source *source;
    const void *header; /* the file's header; borrowed from `source` */
    uint32_t header_len;
    uint64_t file_bytes;
    uint64_t offered_us;             /* when the file was last offered, or 0 if it was not yet */
    bool asked;                      /* `ask` and `connection` are valid */
    struct message_snapshot_ask ask; /* the peer's newest request */
    uint64_t connection;
    struct snapshot_position at; /* the position of the next chunk to send */
    uint64_t limit;              /* chunks that begin before this offset may be sent */
    bool reading, ended;
    uint64_t retry_us; /* no chunk is sent before this time, since the link was full */

    uint64_t match;     /* in SHIP_CATCHING_UP, the peer has the log up to here */
    uint64_t elsewhere; /* the index of the snapshot that the peer fetches from another node, or 0 */
};

/* ship_file.c */

/* Open ship->file. Once it is open, it is offered, or the peer's newest request is served. */
enum snapshot_status ship_file_open(struct ship *ship);
void ship_file_close(struct ship *ship);
bool ship_has_file(const struct ship *ship);
void ship_file_offer(struct ship *ship);
/* Serve the request in ship->ask. Set `begin` for a new round, or the first request on a connection, to begin at the
 * peer's position. */
void ship_file_follow(struct ship *ship, bool begin);
/* Send the next chunk, if one may leave now. */
void ship_file_pump(struct ship *ship);
/* Returns when ship_file_pump next has something to do, or UINT64_MAX if it has nothing. */
uint64_t ship_file_due_us(const struct ship *ship);
/* Tell a node why it doesn't get the file that it asks for. */
void ship_refuse(struct replica *r, uint64_t to, const struct message_file *file, enum message_refusal why);

/* ship.c */

/* Abort the transfer and free the ship, because the file can't be read, or is not the one that the peer wants. */
void ship_give_up(struct ship *ship, enum snapshot_status status, const char *error);
void ship_free(struct ship *ship);
/* Reset the timer after a change of any transfer's deadline. */
void ship_arm(struct replica *r);

#endif
