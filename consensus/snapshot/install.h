/* Installing: a fetched snapshot replaces log and content. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_INSTALL_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_INSTALL_H

#include "consensus/replica.h"
#include "consensus/snapshot/load.h"

struct replica_install {
    /* public: changed by install.c alone */
    bool dropped; /* the content is gone: replica_lacks_content */
    /* private */
    uint64_t index, term; /* of the snapshot, 0: none is being installed */
    struct replica_load *load;
    bool ready; /* loaded: waits for a leader */
    struct replica_load_result result;
    uint64_t installs; /* since the start */
    uint64_t last_us;  /* how long the last switch took */
};

/* This file is complete and verified, on stable storage and in the directory. */
void replica_install_begin(struct replica *r, uint64_t index, uint64_t term);
void replica_install_settle(struct replica *r);
/* Would this node, if it were elected, have to wait for its content? */
bool replica_install_hinders_leading(const struct replica *r);
void replica_install_fini(struct replica *r);
void replica_install_info(const struct replica *r, struct replica_info *info);

#endif
