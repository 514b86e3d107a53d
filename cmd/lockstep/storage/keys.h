/* The key file with which this process encrypts and decrypts backups and archives (docs/internals/FORMATS.md, Encrypted
 * files). It is read anew for each file, so a running service follows a rotation. */
#ifndef LOCKSTEP_LOCKSTEP_STORAGE_KEYS_H
#define LOCKSTEP_LOCKSTEP_STORAGE_KEYS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KEYS_OPTION "encryption-key-file"
#define KEYS_VARIABLE "LOCKSTEP_ENCRYPTION_KEY_FILE"
/* The option in help texts, with its description after `indent`, and in a table of struct option_rule. */
#define KEYS_TEXT_AT(indent)                                                                                           \
    "  --" KEYS_OPTION " FILE\n" indent "keys of encrypted backups and archives: see lockstep key\n" indent            \
    "(default: $" KEYS_VARIABLE ")\n"
#define KEYS_TEXT KEYS_TEXT_AT("                          ")
#define KEYS_RULE                                                                                                      \
    {                                                                                                                  \
        .name = KEYS_OPTION, .take = keys_take                                                                         \
    }

#define KEYS_ALLOW_PLAIN "allow-plain"
#define KEYS_MAX 256u
#define KEYS_FILE_BYTES_MAX 65536u
#define KEYS_ERROR_MAX 600u
#define KEY_BYTES 32u
#define KEY_ID_DIGITS 16u

struct key {
    char id[KEY_ID_DIGITS + 1]; /* the key's id, which is not secret */
    uint8_t secret[KEY_BYTES];
};

struct keys {
    const char *path;        /* borrowed */
    struct key at[KEYS_MAX]; /* the first key encrypts; all decrypt */
    unsigned n;              /* 0: there is no key file */
    bool allows_plain;
};

/* Checks the key file of KEYS_RULE, and makes it that of this process. On failure, prints a message. */
bool keys_take(void *ctx, char *path);
/* Returns the path of this process's key file, or NULL if it has none. */
const char *keys_path(void);
/* Returns the option after a blank, for commands that are printed as advice, or "" if it was not given. */
const char *keys_given(void);

/* Reads a key file. If `path` is NULL, there are no keys, and plain files are allowed. Call keys_fini in any case. */
bool keys_init(struct keys *keys, const char *path, char error[KEYS_ERROR_MAX]);
/* Wipes the secrets. */
void keys_fini(struct keys *keys);
/* Returns the key with this id, or NULL if there is none. */
const struct key *keys_find(const struct keys *keys, const char *id);
/* Puts a random key before all others, atomically and durably. Creates the file if there is none. */
bool keys_add(const char *path, char error[KEYS_ERROR_MAX]);

#endif
