/* Inside store/: the functions that libraries have registered, as Lua values. All functions but the first may raise
 * errors of Lua. */
#ifndef LOCKSTEP_STORE_SCRIPT_FUNCTIONS_H
#define LOCKSTEP_STORE_SCRIPT_FUNCTIONS_H

#include "store/script/engine.h"

#define LIBRARY_NAME_ERROR                                                                                             \
    "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"

bool libraries_name_is_valid(struct iovec name);
/* Loads a library without adding it, and pushes the array of its functions. Returns false after an error reply. */
bool libraries_push_new(lua_State *lua, struct iovec code, enum sandbox_view view, struct store_reply *reply);
/* Pushes the table of a function (name, callback, flags, description, library). If there is no such function, pushes
 * nil and returns false. Call libraries_load first. */
bool libraries_push_function(lua_State *lua, struct iovec name);
/* Pushes the array of a library's functions. Returns false if there is no such library. */
bool libraries_push_library(lua_State *lua, struct iovec name);

struct library_options {
    bool replaces;   /* an existing library of the same name may be replaced */
    bool is_restore; /* the command is FUNCTION RESTORE, for which Redis has another error text */
};
/* Adds a library, and replies with its name. On failure, replies with an error and returns false. */
bool functions_add(struct store_scripts *s, struct iovec code, const struct library_options *options,
                   struct reply_record *reply);
/* Returns the flags of a function, or 0 if it has none or does not exist. */
unsigned functions_flags(struct store_scripts *s, struct iovec name, struct reply_record *errors);
/* Replies with the error for a wrong number of arguments to the subcommand `word`. */
void functions_reply_arity(struct iovec word, struct reply_record *reply);
void functions_flush(struct store_scripts *s, struct store_reply *reply);
/* The state to roll back to, so that several changes of libraries take effect together or not at all. */
struct libraries_before {
    struct script_texts texts;
    uint32_t checksum;
    bool effects_lost;
    unsigned n_effects;
    size_t effects_bytes;
};
void functions_begin(struct store_scripts *s, struct libraries_before *before);
/* Keeps the changes since functions_begin, or rolls them back. */
void functions_end(struct store_scripts *s, struct libraries_before *before, bool keep);
void functions_dump(struct store_scripts *s, struct reply_record *reply);
void functions_restore(struct store_scripts *s, const struct iovec *argv, unsigned argc, struct reply_record *reply);

void help_script(struct store_reply *reply);
void help_function(struct store_reply *reply);

#endif
