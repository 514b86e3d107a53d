/* Inside store/: the texts of scripts, which are replicated: every replica has the same ones, also after a failover. A
 * text is found by its name: the SHA-1 of a script, or a colon and the name of a library of functions. Owns names and
 * texts; knows nothing of Lua. The definitions of indexes are kept here as well (store/search/catalog.h).
 *
 * The command that changes them is for the log, not for clients:
 *
 *   lockstep.script eval TEXT     a text that EVAL has sent: of these the newest SCRIPT_EVALUATED_MAX are kept
 *   lockstep.script used NAME     such a text becomes the newest; from STORE_LEVEL_SCRIPT_USE on
 *   lockstep.script load TEXT     a text of SCRIPT LOAD: stays until SCRIPT FLUSH
 *   lockstep.script load TEXT OWNER     the same, charged to a tenant; from STORE_LEVEL_TENANTS on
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
#define STORE_LEVEL_SCRIPT_USE 8u
#define SCRIPT_EVALUATED_MAX 500u
/* SCRIPT LOAD is refused above this size, which counts names, texts and 64 bytes of overhead for each. */
#define SCRIPT_TEXTS_BYTES_MAX ((size_t)16 * 1024 * 1024)
/* Above that size there is a reserve for those who have not filled the cache: see script_texts_allow. */
#define SCRIPT_TEXTS_BYTES_LIMIT (SCRIPT_TEXTS_BYTES_MAX + (size_t)4 * 1024 * 1024)
#define SCRIPT_TEXTS_FULL "ERR the scripts of the cluster take too much room: SCRIPT FLUSH forgets them"
#define SCRIPT_OWNER_BYTES 8u /* of an owner in the log, in snapshots and in moves */
#define SCRIPT_SHA_BYTES 40u  /* hexadecimal, lower case */
#define SCRIPT_LIBRARY_NAME_MAX 256u
#define SCRIPT_INDEX_NAME_MAX 256u
#define SCRIPT_INDEX_MARK '@' /* before the name of an index */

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
    uint64_t revision; /* of the change that added or renewed the text */
    uint64_t owner;    /* the id of the tenant that has loaded the script first; 0: it is charged to nobody */
};

struct script_texts {
    /* public, read only */
    unsigned n, n_evaluated, n_libraries, n_indexes;
    size_t bytes;             /* as SCRIPT_TEXTS_BYTES_MAX counts them */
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
/* True if the texts that can't be evicted may take `all` bytes, of which `own` have the owner of a new one. In the
 * reserve an owner may have as much as stays free, so it is never used up. Without tenants, `own` equals `all`. */
static inline bool script_texts_allow(size_t all, size_t own)
{
    return all <= SCRIPT_TEXTS_BYTES_MAX || all + own <= SCRIPT_TEXTS_BYTES_LIMIT;
}
/* What a text adds to texts.bytes. */
size_t script_text_bytes(const struct script_text *text);
/* Add a text, or replace the one of the same name. The oldest text of EVAL goes if there are too many. Aborts when
 * memory is exhausted: a replica that skips an operation has diverged. */
void script_texts_put(struct script_texts *texts, const struct script_text *text);
/* Removes the text of the same name, then evicts those of EVAL, oldest first, until `text` fits. False: that would not
 * be enough, and nothing is removed. A text that a leader has admitted already may use all of the reserve. */
bool script_texts_evict_for(struct script_texts *texts, const struct script_text *text, bool is_admitted);
void script_texts_remove(struct script_texts *texts, struct iovec name);
/* Remove all scripts, or all libraries. */
void script_texts_flush(struct script_texts *texts, bool libraries);
/* True if the text's name and origin are well-formed. */
bool script_text_is_valid(const struct script_text *text);

/* The name of a script. `sha` is not terminated. */
void script_sha(struct iovec text, char sha[SCRIPT_SHA_BYTES]);

#endif
