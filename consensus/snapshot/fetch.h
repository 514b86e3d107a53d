/* The receiving side of a snapshot transfer (InstallSnapshot: Raft thesis, section 5.1), one file at a time. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_FETCH_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_FETCH_H

#include "consensus/replica.h"
#include "consensus/messages/message.h"
#include "consensus/snapshot/fetch_window.h"
#include "consensus/snapshot/file/snapshot.h"

struct replica_peer;

enum fetch_phase {
    FETCH_IDLE,
    FETCH_OPENING,   /* the partial file is being checked */
    FETCH_PULLING,   /* chunks are arriving */
    FETCH_CHECKING,  /* the whole file is synced and read back */
    FETCH_INSTALLING /* the file is being loaded in place of the live dataset */
};

/* After a file could not be loaded for lack of memory, files of its size are refused for a while, before they are
 * transferred. */
struct fetch_limit {
    uint64_t memory_bytes; /* replica_windows.memory_bytes at that time */
    uint64_t file_bytes;   /* the size of that file, or 0 if there is no limit */
    uint64_t until_us, pause_us;
};

struct replica_fetch {
    /* private */
    enum fetch_phase phase;
    struct message_file file;
    uint64_t peer; /* id of the sender */
    struct snapshot_receiver *receiver;
    struct env_timer timer;
    struct fetch_window window;
    uint32_t round;
    uint32_t quiet;      /* rounds in a row that brought nothing */
    uint64_t contact_us; /* when a chunk was last accepted, or fetching began */
    uint64_t asked_us;
    uint64_t connection; /* the connection of the newest chunk, or 0 if none has come */
    bool dropped;        /* a chunk came for which there was no space */
    bool broken;         /* the fetch was interrupted, so the next accepted chunk counts as a resumption */
    uint8_t bad_id[16];  /* id of a file that can't be loaded, and so is not fetched again */
    struct fetch_limit limit;
    /* Statistics for INFO. */
    uint64_t file_bytes, position;
    uint64_t resumed, bytes, bytes_again;
};

bool replica_fetch_init(struct replica *r); /* returns false if out of memory */
void replica_fetch_fini(struct replica *r);
/* Abort the fetch if the log has caught up, so that the snapshot is no longer needed. */
void replica_fetch_advance(struct replica *r);
/* True if no snapshot is being fetched or installed. */
bool replica_fetch_is_idle(const struct replica *r);
/* Returns how many bytes of the file have yet to arrive. */
uint64_t replica_fetch_bytes_left(const struct replica *r);
void replica_fetch_info(const struct replica *r, struct replica_info *info);

/* Handlers of peers' messages. */
void replica_fetch_offered(struct replica *r, const struct replica_peer *peer, const struct message *m);
void replica_fetch_chunk(struct replica *r, const struct replica_peer *peer,
                         const struct message_snapshot_chunk *piece);
void replica_fetch_refused(struct replica *r, const struct replica_peer *peer,
                           const struct message_snapshot_refused *refused);
/* Call when the link to a peer has come up. */
void replica_fetch_connected(struct replica *r, const struct replica_peer *peer);

/* Call when install.c has finished with the file. `why` is 0 if it is installed or no longer needed. */
void replica_fetch_installed(struct replica *r, enum message_refusal why, bool dataset_is_bad);

/* For fetch_offer.c. */

/* Fetch the offered file, whose header is `meta`. No other fetch may be under way. */
void fetch_begin(struct replica *r, const struct replica_peer *peer, const struct message_snapshot_offer *offer,
                 const struct snapshot_meta *meta);
/* Abort the current fetch. */
void fetch_stop(struct replica *r);
/* True if a file of this size was recently too large for the memory that this node has. */
bool fetch_is_too_large(struct replica *r, uint64_t file_bytes);
/* Continue to fetch the same file from another peer. */
void fetch_switch_peer(struct replica *r, const struct replica_peer *peer);
/* Tell `to` why the file is refused, or that it is here if `why` is 0. `index` is for MESSAGE_REFUSED_OTHER. */
void fetch_answer(struct replica *r, uint64_t to, const uint8_t file_id[16], enum message_refusal why, uint64_t index);

#endif
