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
    char id[KEY_ID_DIGITS + 1]; /* no secret */
    uint8_t secret[KEY_BYTES];
};

struct keys {
    const char *path;        /* borrowed */
    struct key at[KEYS_MAX]; /* the first key encrypts; all decrypt */
    unsigned n;              /* 0: there is no key file */
    bool allows_plain;
};

/* For KEYS_RULE: checks the file, and makes it that of this process. False: a message was printed. */
bool keys_take(void *ctx, char *path);
/* NULL: this process has no key file. */
const char *keys_path(void);
/* The option with a blank before it, for commands that are printed as advice; "": it was not given. */
const char *keys_given(void);

/* `path` NULL gives no keys, and allows plain files. Call keys_fini in any case. */
bool keys_init(struct keys *keys, const char *path, char error[KEYS_ERROR_MAX]);
/* Wipes the secrets. */
void keys_fini(struct keys *keys);
/* NULL: there is no such key. */
const struct key *keys_find(const struct keys *keys, const char *id);
/* Puts a random key before all others, atomically and durably. Creates the file if there is none. */
bool keys_add(const char *path, char error[KEYS_ERROR_MAX]);

#endif
