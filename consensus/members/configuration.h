/* The bytes of a configuration entry: the servers, encoded as libraft does it, and the settings that all
 * nodes must share. Pure functions, which check every length, since libraft itself does not. Format:
 * docs/internals/FORMATS.md, section Configuration entry. */
#ifndef LOCKSTEP_CONSENSUS_MEMBERS_CONFIGURATION_H
#define LOCKSTEP_CONSENSUS_MEMBERS_CONFIGURATION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "consensus/members/history_id.h"
#include "consensus/members/region.h"

/* A configuration entry, as it is in the log. */
struct configuration_entry {
    uint64_t index; /* 0 if there is no such entry */
    const void *data;
    size_t len;
};

enum replacement_stage { REPLACEMENT_NONE, REPLACEMENT_RUNNING, REPLACEMENT_DONE, REPLACEMENT_CANCELLED };

/* The newest replacement of a member (replacement.h). */
struct replacement {
    enum replacement_stage stage;
    bool votes; /* the new node is to be a voter */
    uint64_t old_id;
    uint64_t new_id;   /* 0 until the new node is added */
    char address[256]; /* the address of the new node */
};

/* Leases and elections need these to be the same on every node. */
struct configuration_settings {
    uint32_t election_timeout_ms;
    uint32_t former_timeout_ms; /* the value from which the election timeout is being changed, or 0 */
    uint64_t promised_from;     /* a voter that has stored this index promises for as long as leases last */
    uint32_t heartbeat_ms;
    uint32_t rho_ppm;
    uint32_t feature_level; /* the group's feature level (consensus/members/feature_level.h) */
    uint64_t next_id;       /* lowest id that no server has ever had */
    struct placement placement;
    struct replacement replacement;
    struct history_id history;
};

/* Bounds of the election timeout. A heartbeat is at most a third of it. */
#define CONFIGURATION_TIMEOUT_MS_MIN 20u
#define CONFIGURATION_TIMEOUT_MS_MAX 60000u
/* Encoded size of the settings, which follow the servers: without a home region, with one, from feature level 4 on,
 * with a replacement, and with a history id. */
#define CONFIGURATION_SETTINGS_BYTES 40u
#define CONFIGURATION_SETTINGS_BYTES_HOME 64u
#define CONFIGURATION_SETTINGS_BYTES_TIMEOUT 80u
#define CONFIGURATION_SETTINGS_BYTES_REPLACEMENT 360u
#define CONFIGURATION_SETTINGS_BYTES_MAX 392u

/* While an election timeout is being changed, promises last for the longer of its two values, and leases for the
 * shorter. */
uint32_t configuration_promise_ms(const struct configuration_settings *settings);
uint32_t configuration_lease_ms(const struct configuration_settings *settings);
/* Adapt the settings for a new group that starts from the old group's data as of entry `index`: fork the history id,
 * and clear the promises and any replacement of a member. */
void configuration_begin(struct configuration_settings *settings, uint64_t index);
bool configuration_timeouts_are_valid(uint32_t election_timeout_ms, uint32_t heartbeat_ms);

/* Check a whole entry, and fill in the settings. Returns false if it is malformed. `servers_max` bounds the number of
 * servers, and `address_max` the bytes of an address. */
bool configuration_check(const void *data, size_t len, unsigned servers_max, size_t address_max,
                         struct configuration_settings *settings);

/* One server as the entry names it. */
struct configuration_server {
    uint64_t id;
    const char *address;
    bool voter;
};
/* Decode the servers of a checked entry, in order. Their addresses point into the entry. Returns their number, at most
 * `servers_max`. */
unsigned configuration_servers(const void *data, struct configuration_server *servers, unsigned servers_max);
/* Returns the length of an entry with these servers, or 0 if an id is 0, or two have the same id or address. */
size_t configuration_bytes(const struct configuration_server *servers, unsigned n,
                           const struct configuration_settings *settings);
/* Write a whole entry to `out`. Its length is configuration_bytes, which must not be 0. */
void configuration_encode(const struct configuration_server *servers, unsigned n,
                          const struct configuration_settings *settings, void *out);

#endif
