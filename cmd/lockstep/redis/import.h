/* Inside cmd/lockstep/redis/: the state that imports from files and from running servers share. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_IMPORT_H
#define LOCKSTEP_LOCKSTEP_REDIS_IMPORT_H

#include "cmd/lockstep/redis/digest.h"
#include "cmd/lockstep/redis/names.h"
#include "cmd/lockstep/redis/target/put.h"

/* Keys of the file that were not sent to the cluster. */
struct import_passed {
    uint64_t strange, expired;
};

/* A key whose command is not answered yet. */
struct import_key {
    char *name;
    size_t len;
    unsigned database;
    uint64_t deadline_ms; /* 0: none */
    uint64_t at;          /* the file offset after this key */
    struct import_passed passed;
    struct value_digest digest;
    bool is_function, differs, is_refused;
};
/* Must exceed the number of commands that target.h sends before it waits for replies. */
#define IMPORT_KEYS_MAX 4096u

struct topology_query;

struct import {
    /* Options */
    bool replaces, checks, restarts, follows, json, quiet, wants_part, copies_users, avoids_psync;
    /* Statistics */
    uint64_t keys, keys_before;         /* `keys_before` were copied by an earlier attempt */
    uint64_t functions, bytes, refused; /* `refused` counts what the cluster has refused */
    struct import_passed passed;
    uint64_t users, users_left_out;
    bool has_noted_indexes;
    bool is_of_users; /* FILE has no keys */
    uint64_t equal, different;
    uint64_t others;        /* keys of the cluster that the source does not have */
    uint64_t digest;        /* the sum over all equal keys */
    const char *incomplete; /* why the cluster may lack data although no key differs; NULL: no reason */
    unsigned reported;      /* problems that were printed one by one */
    uint64_t begun_ms, ended_ms;
    /* Keys in flight, by their tag */
    struct target target;
    struct put put;
    struct import_key pending[IMPORT_KEYS_MAX];
    uint64_t next_tag, answered_tag;
    struct names *again;       /* collects the keys that differ; NULL: they are reported instead */
    int64_t deadline_slack_ms; /* deadlines may differ by so much */
    uint64_t at;               /* the file is imported up to this offset */
    unsigned database;
    struct import_passed passed_at; /* the value of `passed` at that offset */
    char cluster[33];               /* the cluster's uuid; "": unknown */
};

/* Remembers a key until it is answered. Returns its tag, or 0 if memory runs out. */
uint64_t import_remember(struct import *import, const struct rdb_item *key, uint64_t at);
struct import_key *import_pending(struct import *import, uint64_t tag);
void import_forget(struct import *import, uint64_t tag);

/* True if Lockstep can't hold this key. In that case the key is reported and counted. */
bool import_leaves_out(struct import *import, const struct rdb_item *key);
/* Prints a problem with a key, unless many were printed already. */
__attribute__((format(printf, 4, 5))) void import_report(struct import *import, unsigned database, struct iovec name,
                                                         const char *format, ...);
__attribute__((format(printf, 1, 2))) void import_fail(const char *format, ...);

/* Sets target.error to say that memory ran out. Returns false. */
bool import_no_memory(struct import *import);
/* Warns and records why the source has only some of the data. Does nothing if `why` is NULL, or with --part. */
void import_is_part(struct import *import, const char *why);

/* If a file has indexes, warns once that they are not copied, and makes the import incomplete. */
void import_note_indexes(struct import *import, bool has_indexes);

/* Treats the replies from now on as replies to writes. All earlier commands must have been answered. */
void import_copy_begin(struct import *import);

/* functions.c: a set of libraries holds their code, in database 0. By default, a failure sets target.error. */
/* Adds the libraries in a reply of FUNCTION DUMP. Returns false if it is malformed, or memory is exhausted. */
bool import_functions_parse(struct iovec payload, struct names *libraries);
bool import_function_put(struct import *import, struct iovec code, unsigned database, uint64_t at);
/* Deletes and loads libraries, so that the cluster goes from those in `before` to those in `now`. */
bool import_functions_update(struct import *import, const struct names *before, const struct names *now);
/* Reports the libraries that the cluster lacks. */
bool import_functions_check(struct import *import, const struct names *libraries);

/* users.c: each user is a line as in ACL LIST, in database 0. These functions print a message on failure. */
/* Checks the users only. Fails if the cluster would refuse a rule, or has one of the users without --replace. */
bool import_users_check(struct import *import, const struct names *users);
bool import_users_put(struct import *import, const struct names *users);

/* aof.c: replays an append-only file, its folder or its manifest. Gives the descriptor of an RDB file with the result.
 * On failure, prints a message and returns -1. */
int import_aof_replay(struct import *import, const char *path);

/* Each of these returns an exit code. */
int import_file(struct import *import, const char *path);
int import_live(struct import *import, const struct topology_query *from);
int import_check_file(struct import *import, struct rdb_file *file);

/* check_large.c: true if the value is too large for DUMP. */
bool import_is_large(const struct rdb_item *item, unsigned version);
/* Digests the cluster's value, which should have `elements` elements. For a stream, only the entries count. On failure,
 * target.error says why. */
bool import_digest_large(struct import *import, const struct rdb_item *item, uint64_t elements,
                         struct value_digest *digest);

/* To compare keys, call the first once, the second for each key, and then target_finish. Failures set target.error. */
void import_check_begin(struct import *import);
bool import_check_key(struct import *import, const struct rdb_item *item, unsigned version);
/* Counts the keys of the cluster. On failure, target.error says why. */
bool import_cluster_keys(struct import *import, uint64_t *keys);
/* True if the cluster is empty. If it holds data, or can't be asked, prints a message and returns false. */
bool import_cluster_is_empty(struct import *import);

#endif
