/* Inside store/: writes values in the RDB format. Types that every Redis since version 2.8 can read are preferred to
 * shorter ones. */
#ifndef LOCKSTEP_STORE_RDB_SAVE_H
#define LOCKSTEP_STORE_RDB_SAVE_H

#include "store/keyspace/keyspace.h"
#include "store/rdb.h"

/* A buffered RDB output. Initialize it with zeros, and set `put`. */
struct rdb_writer {
    /* public */
    void (*put)(void *ctx, const void *data, size_t len); /* NULL: the bytes are only counted */
    void *ctx;
    unsigned target;  /* the RDB version for Redis or Valkey, whose missing features are left out; 0 keeps all */
    unsigned version; /* set by rdb_save: the oldest RDB version that can read the value */
    uint64_t len;     /* the bytes written so far */
    uint64_t crc;
    /* private */
    size_t waiting; /* bytes in `buffer` */
    uint8_t buffer[2048];
};
void rdb_write(struct rdb_writer *writer, const void *data, size_t len);
void rdb_write_number(struct rdb_writer *writer, uint64_t value, unsigned n); /* n bytes, the lowest first */
void rdb_write_length(struct rdb_writer *writer, uint64_t length);
void rdb_write_text(struct rdb_writer *writer, struct iovec text);
/* Writes a string of any length, never as an integer. May pause. Returns false if the read was cancelled. */
bool rdb_write_string(struct store *store, struct rdb_writer *writer, struct iovec text);
/* Flushes the buffer to `put`. */
void rdb_write_end(struct rdb_writer *writer);

/* True if Redis has values of this type. The functions below accept only such values. */
bool rdb_has_type(enum keyspace_type type);
/* True if the value has anything to save. Only a hash whose fields have all expired has nothing. */
bool rdb_saves(const struct store *store, const struct key *key);
/* Describes what rdb_save_key would leave out of the value, or returns NULL if nothing. */
const char *rdb_save_omits(const struct store *store, const struct key *key, const struct rdb_writer *writer);
/* Writes the type byte and the value. Returns false if the read was cancelled. */
bool rdb_save(struct store *store, const struct key *key, struct rdb_writer *writer);
/* As rdb_save, with the key's name between type and value, as in a file. */
bool rdb_save_key(struct store *store, const struct key *key, struct rdb_writer *writer);

#endif
