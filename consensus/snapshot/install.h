/* Installs a fetched snapshot, which replaces the log and the dataset (Raft thesis, section 5.1). */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_INSTALL_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_INSTALL_H

#include "consensus/replica.h"
#include "consensus/snapshot/load.h"

struct replica_install {
    /* public: changed by install.c alone */
    bool dropped; /* the dataset has been dropped (replica_lacks_dataset) */
    /* private */
    uint64_t index, term; /* the snapshot that is being installed, or 0 if there is none */
    struct replica_load *load;
    bool ready; /* the snapshot is loaded, and waits for a leader */
    struct replica_load_result result;
    uint64_t unfit_index; /* the last snapshot that was tried, if it did not fit into memory, or else 0 */
    uint64_t installs;    /* number of snapshots installed since the start */
    uint64_t last_us;     /* how long the last switch took */
};

/* Checks that there is memory to fetch a snapshot. If there is none, it drops the dataset if that may help. */
enum install_fit { INSTALL_FITS, INSTALL_FITS_SOON, INSTALL_DOES_NOT_FIT };
enum install_fit replica_install_free_memory(struct replica *r, uint64_t index, uint64_t file_bytes);
/* Begin to install a file that is complete, verified, durable and listed in the directory. */
void replica_install_begin(struct replica *r, uint64_t index, uint64_t term);
void replica_install_advance(struct replica *r);
/* True if this node, if elected, would have to wait for the dataset that it is loading. */
bool replica_install_hinders_leading(const struct replica *r);
/* True if this node has no dataset, and is loading none. That may last, and its log may be the longest. So it stands
 * for election after the others, and then hands over to any voter that has a dataset (integrity/stall.h). */
bool replica_has_only_log(const struct replica *r);
void replica_install_fini(struct replica *r);
void replica_install_info(const struct replica *r, struct replica_info *info);

#endif
