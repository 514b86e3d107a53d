/* Inside store/: trimming a stream, for XTRIM and XADD. */
#ifndef LOCKSTEP_STORE_COMMANDS_STREAMS_REMOVE_H
#define LOCKSTEP_STORE_COMMANDS_STREAMS_REMOVE_H

#include "store/commands/call.h"
#include "store/value/stream/stream.h"

/* With DELREF and ACKED each entry is looked up in each consumer group. One call makes at most so many look-ups. */
#define STREAM_LOOKUPS_MAX (UINT64_C(1) << 24)

/* What becomes of an entry that consumer groups refer to. */
enum stream_references {
    REFERENCES_DEFAULT, /* no option was given: as KEEPREF */
    REFERENCES_KEEP,    /* the entry is deleted, and stays pending */
    REFERENCES_DELETE,  /* the entry is deleted, and is no longer pending */
    REFERENCES_ACKED    /* the entry is not deleted */
};

enum trim_by { TRIM_NONE, TRIM_LENGTH, TRIM_ID };

/* A zeroed struct trims nothing. */
struct trim {
    enum trim_by by;
    enum stream_references references;
    bool about; /* the option ~: Redis removes whole blocks, but here trimming is exact, except for LIMIT */
    bool limited;
    uint64_t length;
    struct stream_id id;
    uint64_t limit;
};

/* Parses a trim option at argv[*at], and moves *at to its last argument. *known is false if it is not a trim option.
 * Returns false after an error reply. */
bool trim_parse_option(struct store_call *call, unsigned *at, struct trim *trim, bool *known);
/* Checks that the options can be combined. Returns false after an error reply. */
bool trim_check(struct store_call *call, const struct trim *trim);
/* Returns the number of entries that are removed. */
uint64_t trim_stream(struct value_change *stream, const struct trim *trim);

#endif
