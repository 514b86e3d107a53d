/* Inside store/: the texts of scripts, which are replicated: every replica has the same ones, also after a failover. A
 * text is found by its name: the SHA-1 of a script, or a colon and the name of a library of functions. Owns names and
 * texts; knows nothing of Lua. The definitions of indexes are kept here as well (store/search/catalog.h).
 *
 * The command that changes them is for the log, not for clients:
 *
 *   lockstep.script eval TEXT     a text that EVAL has sent: of these the newest SCRIPT_EVALUATED_MAX are kept
 *   lockstep.script used NAME     such a text becomes the newest; from LEVEL_SCRIPT_USE on
 *   lockstep.script load TEXT     a text of SCRIPT LOAD: stays until SCRIPT FLUSH
 *   lockstep.script load TEXT OWNER     the same, charged to a tenant; from LEVEL_TENANTS on
 *   lockstep.script flush         forgets both kinds
 *   lockstep.script library NAME TEXT   a library of FUNCTION LOAD: replaces the one of this name
 *   lockstep.script forget [NAME]       forgets a library, or all
 */
#ifndef LOCKSTEP_STORE_SCRIPT_TEXTS_H
#define LOCKSTEP_STORE_SCRIPT_TEXTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define SCRIPT_TEXT_COMMAND "lockstep.script"
#define SCRIPT_EVALUATED_MAX 500u
/* SCRIPT LOAD is refused above this size, which counts names, texts and 64 bytes of overhead for each. */
#define SCRIPT_TEXTS_BYTES_MAX ((size_t)16 * 1024 * 1024)
/* Above SCRIPT_TEXTS_BYTES_MAX there is a reserve for owners who have not filled the cache (script_texts_allow). */
#define SCRIPT_TEXTS_BYTES_LIMIT (SCRIPT_TEXTS_BYTES_MAX + (size_t)4 * 1024 * 1024)
#define SCRIPT_TEXTS_FULL "ERR the scripts of the cluster take too much room: SCRIPT FLUSH forgets them"
#define SCRIPT_OWNER_BYTES 8u /* the size of an owner's id in the log, in snapshots and in moves */
#define SCRIPT_SHA_BYTES 40u  /* hexadecimal, lower case */
#define SCRIPT_LIBRARY_NAME_MAX 256u
#define SCRIPT_INDEX_NAME_MAX 256u
#define SCRIPT_INDEX_MARK '@' /* precedes the name of an index */

enum script_origin {
    SCRIPT_EVALUATED = 1, /* by EVAL */
    SCRIPT_LOADED = 2,    /* by SCRIPT LOAD */
    SCRIPT_LIBRARY = 3,   /* by FUNCTION LOAD */
    SCRIPT_INDEX = 8      /* by FT.CREATE. Snapshots use bit 2 for something else */
};

static inline bool script_origin_is_script(enum script_origin origin)
{
    return origin == SCRIPT_EVALUATED || origin == SCRIPT_LOADED;
}

struct script_row;

/* Name and text are borrowed until the next change. */
struct script_text {
    struct iovec name, text;
    enum script_origin origin;
    uint64_t revision; /* the revision at which the text was added or renewed */
    uint64_t owner;    /* the id of the tenant that loaded the script first, or 0 if it is charged to nobody */
};

struct script_texts {
    /* public, read only */
    unsigned n, n_evaluated, n_libraries, n_indexes;
    size_t bytes;             /* the total size, counted as for SCRIPT_TEXTS_BYTES_MAX */
    uint64_t digests;         /* sum of the digests of all texts; 0 without any */
    uint64_t library_digests; /* sum of the digests of libraries only */
    uint64_t flushed_ms;      /* see store_scripts_flushed_ms; not replicated */
    /* private */
    struct script_row **rows; /* sorted by name */
    unsigned capacity;
};

void script_texts_fini(struct script_texts *texts);
/* Takes the texts of `other`, which is left empty. */
void script_texts_replace(struct script_texts *texts, struct script_texts *other);

bool script_texts_find(const struct script_texts *texts, struct iovec name, struct script_text *text);
bool script_texts_at(const struct script_texts *texts, unsigned i, struct script_text *text);
/* True for a text of EVAL that is halfway to eviction, by the number or the bytes of newer texts. */
bool script_texts_is_aging(const struct script_texts *texts, const struct script_text *text);
/* True if the unevictable texts may take `all` bytes, of which `own` belong to the new text's owner (without tenants,
 * all do). An owner may take only as much of the reserve as stays free, so the reserve is never used up. */
static inline bool script_texts_allow(size_t all, size_t own)
{
    return all <= SCRIPT_TEXTS_BYTES_MAX || all + own <= SCRIPT_TEXTS_BYTES_LIMIT;
}
/* Returns the bytes that a text adds to script_texts.bytes. */
size_t script_text_bytes(const struct script_text *text);
/* Adds a text, or replaces the one of the same name. Evicts the oldest text of EVAL if there are too many. Aborts when
 * memory is exhausted: a replica that skips an operation has diverged. */
void script_texts_put(struct script_texts *texts, const struct script_text *text);
/* Removes the text of the same name, then evicts those of EVAL, oldest first, until `text` fits. If it can't fit,
 * removes nothing and returns false. A text that a leader has already admitted may use the whole reserve. */
bool script_texts_evict_for(struct script_texts *texts, const struct script_text *text, bool is_admitted);
void script_texts_remove(struct script_texts *texts, struct iovec name);
/* Removes all libraries if `libraries` is set, and otherwise all scripts. */
void script_texts_flush(struct script_texts *texts, bool libraries);
/* True if the text's name and origin are well-formed. */
bool script_text_is_valid(const struct script_text *text);

/* Computes a script's SHA-1, which is its name. `sha` is not NUL-terminated. */
void script_sha(struct iovec text, char sha[SCRIPT_SHA_BYTES]);

#endif
