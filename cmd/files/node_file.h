/* The names of the files that a node of any version writes: docs/internals/FORMATS.md, section Data directory. A name
 * that only begins like one, such as `snapshot-monday.snap`, is somebody else's. Any thread. */
#ifndef LOCKSTEP_FILES_NODE_FILE_H
#define LOCKSTEP_FILES_NODE_FILE_H

enum node_file {
    NODE_FILE_NONE,
    NODE_FILE_STATE,    /* a group's `state`, or the data directory's marker */
    NODE_FILE_SNAPSHOT, /* a group's snapshot */
    NODE_FILE_LOG,      /* a group's segments and checkpoints, and the damaged files that it keeps */
    NODE_FILE_OTHER     /* small files, their mirrors, and folders; not the lock file */
};

/* Classifies a file by its name. A file that is still being written has the kind of the finished one. */
enum node_file node_file_kind(const char *name);

#endif
