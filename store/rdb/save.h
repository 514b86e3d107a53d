/* Inside store/: writes values in the RDB format. Types that every Redis since version 2.8 can read are preferred to
 * shorter ones. */
#ifndef LOCKSTEP_STORE_RDB_SAVE_H
#define LOCKSTEP_STORE_RDB_SAVE_H

#include "store/keyspace/keyspace.h"
#include "store/rdb.h"

/* Where the bytes go. Begins with zeros and `put`. */
struct rdb_writer {
    /* public */
    void (*put)(void *ctx, const void *data, size_t len); /* NULL: the bytes are only counted */
    void *ctx;
    unsigned target;  /* the version of a file for Redis or Valkey: what it lacks is left out; 0: nothing is left out */
    unsigned version; /* after rdb_save: from which on the value can be read */
    uint64_t len;     /* so far */
    uint64_t crc;
    /* private */
    size_t waiting; /* in the buffer */
    uint8_t buffer[2048];
};
void rdb_write(struct rdb_writer *writer, const void *data, size_t len);
void rdb_write_number(struct rdb_writer *writer, uint64_t value, unsigned n); /* n bytes, the lowest first */
void rdb_write_length(struct rdb_writer *writer, uint64_t length);
void rdb_write_text(struct rdb_writer *writer, struct iovec text);
/* A text of any length, never as a number. Pauses on the way. False: the read is given up. */
bool rdb_write_string(struct store *store, struct rdb_writer *writer, struct iovec text);
/* Gives what waits in the buffer to `put`. */
void rdb_write_end(struct rdb_writer *writer);

/* False: Redis has no such values, and the functions below are not for them. */
bool rdb_has_type(enum keyspace_type type);
/* Does the value have anything to be saved? All fields of a hash may have expired. */
bool rdb_saves(const struct store *store, const struct key *key);
/* What rdb_save_key leaves out of the value, in words; NULL: nothing. */
const char *rdb_save_omits(const struct store *store, const struct key *key, const struct rdb_writer *writer);
/* The byte of the type, and the value. False: the read is given up. */
bool rdb_save(struct store *store, const struct key *key, struct rdb_writer *writer);
/* The same with the name between type and value, as in a file. */
bool rdb_save_key(struct store *store, const struct key *key, struct rdb_writer *writer);

#endif
