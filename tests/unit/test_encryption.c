/* Key files, the format of encrypted files, and the storage layer on a directory. */
#include <errno.h>
#include <fcntl.h>
#include <sodium.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cmd/lockstep/storage/storage.h"
#include "tests/unit/golden.h"
#include "tests/unit/suite.h"
#include "tests/unit/temp_dir.h"

#define KEY "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define OTHER "FF0102030405060708090A0B0C0D0E0F101112131415161718191A1B1C1D1E1F"
#define CHUNK ((size_t)CIPHER_CHUNK_BYTES)
#define SEALED_CHUNK (CHUNK + CIPHER_TAG_BYTES)

static char content[3 * CHUNK], sealed[4 * CHUNK], error[KEYS_ERROR_MAX];
static struct keys keys;
static struct storage storage;
static enum { HAS_ALL, LACKS_FLAGS, LACKS_LINKS_TOO, FILE_SYSTEMS } file_system;

/* These two replace those of the C library. */
int renameat2(int from_dir, const char *from, int to_dir, const char *to, unsigned flags)
{
    errno = EINVAL;
    return file_system == HAS_ALL ? (int)syscall(SYS_renameat2, from_dir, from, to_dir, to, flags) : -1;
}

int link(const char *from, const char *to)
{
    errno = EPERM;
    return file_system != LACKS_LINKS_TOO ? linkat(AT_FDCWD, from, AT_FDCWD, to, 0) : -1;
}

static const char *file_of(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");
    ck_assert(file != NULL && fputs(text, file) >= 0 && fclose(file) == 0);
    return path;
}

static void setup(void)
{
    temp_dir_make();
    file_system = HAS_ALL;
    ck_assert(chdir(temp_dir) == 0 && mkdir("place", 0700) == 0 && storage_init(&storage, "place"));
    ck_assert(setenv("TMPDIR", temp_dir, 1) == 0 && setenv(KEYS_VARIABLE, file_of("keys", KEY), 1) == 0);
    ck_assert(keys_init(&keys, "keys", error));
    for (size_t i = 0; i < sizeof content; i++) {
        content[i] = (char)(i % 127);
    }
}

static void teardown(void)
{
    storage_fini(&storage);
    ck_assert_int_eq(chdir("/"), 0);
    temp_dir_remove();
}

/* Encrypts so much of `content` into `sealed`, in writes of `step` bytes. */
static size_t seal(size_t len, size_t step)
{
    FILE *out = fmemopen(sealed, sizeof sealed, "w"), *plain = cipher_open(keys.at, out);
    for (size_t at = 0; at < len; at += step) {
        ck_assert_uint_eq(fwrite(content + at, len - at < step ? len - at : step, 1, plain), 1);
    }
    ck_assert_int_eq(fclose(plain), 0);
    const size_t sealed_len = (size_t)ftell(out);
    ck_assert_int_eq(fclose(out), 0);
    return sealed_len;
}

/* Whatever comes out is a beginning of `content`, also after a failure. */
static enum cipher_status unseal(size_t sealed_len, size_t wanted)
{
    char *plain, id[KEY_ID_DIGITS + 1];
    size_t len;
    FILE *in = fmemopen(sealed, sealed_len, "r"), *out = open_memstream(&plain, &len);
    const enum cipher_status status = cipher_read(&keys, in, out, id);
    ck_assert(fclose(in) == 0 && fclose(out) == 0 && memcmp(plain, content, len) == 0 &&
              (status != CIPHER_OK || len == wanted));
    free(plain);
    return status;
}

START_TEST(files_of_any_length_come_back)
{
    static const size_t lens[] = {0, 1, CHUNK - 1, CHUNK, CHUNK + 1, 2 * CHUNK, 3 * CHUNK - 1},
                        steps[] = {1000, CHUNK, CHUNK + 48};
    for (size_t i = 0; i < sizeof lens / sizeof lens[0]; i++) {
        const size_t len = seal(lens[i], steps[_i]);
        ck_assert_uint_eq(len, 64 + lens[i] + (lens[i] / 65536 + 1) * 17);
        ck_assert_int_eq(unseal(len, lens[i]), CIPHER_OK);
        ck_assert_int_eq(unseal(len + 1, 0), CIPHER_DAMAGED);
    }
}
END_TEST

START_TEST(the_golden_file_is_read)
{
    const size_t len = golden_read("encrypted-v1.hex", (uint8_t *)sealed, sizeof sealed);
    ck_assert_int_eq(unseal(len, (size_t)snprintf(content, sizeof content, "LSTP golden")), CIPHER_OK);
}
END_TEST

/* All positions of a small file; of larger ones, those around the ends of chunks. */
START_TEST(every_cut_and_every_changed_bit_is_damage)
{
    const size_t len = seal((size_t[]){50, CHUNK, 2 * CHUNK + 5}[_i], CHUNK);
    for (size_t at = 0; at < len; at += at % SEALED_CHUNK < 140 ? 1 : SEALED_CHUNK - 140) {
        ck_assert_msg(unseal(at, 0) == CIPHER_DAMAGED, "cut at %zu", at);
        for (unsigned bit = 0; bit < (_i == 0 ? 8u : 1u); bit++) {
            ((uint8_t *)sealed)[at] ^= (uint8_t)(1u << bit);
            ck_assert_msg(unseal(len, 0) == CIPHER_DAMAGED, "changed at %zu", at);
            ((uint8_t *)sealed)[at] ^= (uint8_t)(1u << bit);
        }
    }
}
END_TEST

START_TEST(lost_and_foreign_chunks_and_a_wiped_header_are_damage)
{
    static char foreign[SEALED_CHUNK];
    char *first = sealed + CIPHER_HEADER_BYTES;
    const size_t len = seal(2 * CHUNK, CHUNK);
    memcpy(foreign, first, sizeof foreign);
    memmove(first, first + SEALED_CHUNK, SEALED_CHUNK + CIPHER_TAG_BYTES);
    ck_assert_int_eq(unseal(len - SEALED_CHUNK, 0), CIPHER_DAMAGED);
    (void)seal(2 * CHUNK, CHUNK);
    memcpy(first, foreign, sizeof foreign);
    ck_assert_int_eq(unseal(len, 0), CIPHER_DAMAGED);
    memset(sealed, 0, 512);
    ck_assert_int_eq(unseal(len, 0), CIPHER_DAMAGED);
}
END_TEST

START_TEST(a_failed_write_fails_the_close)
{
    FILE *out = fmemopen(sealed, 100, "w");
    ck_assert(out != NULL && setvbuf(out, NULL, _IONBF, 0) == 0);
    FILE *plain = cipher_open(keys.at, out);
    (void)fwrite(content, 1, 100, plain);
    ck_assert_int_ne(fclose(plain), 0);
    (void)fclose(out);
}
END_TEST

static bool library_fails;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
__typeof__(crypto_kdf_derive_from_key) __real_crypto_kdf_derive_from_key, __wrap_crypto_kdf_derive_from_key;
__typeof__(crypto_secretstream_xchacha20poly1305_init_push) __real_crypto_secretstream_xchacha20poly1305_init_push,
    __wrap_crypto_secretstream_xchacha20poly1305_init_push;

int __wrap_crypto_kdf_derive_from_key(unsigned char *subkey, size_t len, uint64_t id,
                                      const char context[crypto_kdf_CONTEXTBYTES],
                                      const unsigned char key[crypto_kdf_KEYBYTES])
{
    return library_fails ? -1 : __real_crypto_kdf_derive_from_key(subkey, len, id, context, key);
}

int __wrap_crypto_secretstream_xchacha20poly1305_init_push(
    crypto_secretstream_xchacha20poly1305_state *state,
    unsigned char header[crypto_secretstream_xchacha20poly1305_HEADERBYTES], const unsigned char key[KEY_BYTES])
{
    return library_fails ? -1 : __real_crypto_secretstream_xchacha20poly1305_init_push(state, header, key);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

START_TEST(a_failure_of_libsodium_gives_no_key_and_no_file)
{
    struct keys parsed;
    FILE *out = fmemopen(sealed, sizeof sealed, "w");
    library_fails = true;
    ck_assert(!keys_init(&parsed, file_of("saved", KEY), error));
    ck_assert(!keys_add("new", error));
    FILE *plain = cipher_open(keys.at, out);
    library_fails = false;
    (void)fwrite(content, 1, 100, plain);
    ck_assert_int_ne(fclose(plain), 0);
    ck_assert_int_eq(ftell(out), 0);
    (void)fclose(out);
}
END_TEST

START_TEST(key_files_are_read_as_editors_save_them)
{
    static const char *const texts[] = {KEY "\n" OTHER, "\xef\xbb\xbf" KEY "\r\n" OTHER "\r\n",
                                        "# allow-plain\r\t" KEY " # new\r\r" OTHER " \r"};
    struct keys parsed;
    ck_assert(keys_init(&parsed, file_of("saved", texts[_i]), error) && parsed.n == 2 && !parsed.allows_plain);
    ck_assert_str_eq(parsed.at[0].id, keys.at[0].id);
    ck_assert(keys_add("saved", error) && keys_init(&parsed, "saved", error) && parsed.n == 3);
    ck_assert_str_eq(parsed.at[1].id, keys.at[0].id);
}
END_TEST

START_TEST(a_bad_key_file_is_explained_but_not_quoted)
{
    static const char *const rows[][2] = {{"", "no key"},
                                          {KEYS_ALLOW_PLAIN, "no key"},
                                          {KEY "\r\n" KEY "0", "line 2"},
                                          {KEY "\u00a0", "non-breaking"},
                                          {"\xff\xfe", "UTF-16"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        ck_assert(!keys_init(&keys, file_of("bad", rows[i][0]), error));
        ck_assert_msg(strstr(error, rows[i][1]) != NULL && strstr(error, "0102") == NULL, "%s", error);
    }
    ck_assert(!keys_add(file_of("bad", "another file"), error) && access("bad.part", F_OK) != 0);
}
END_TEST

START_TEST(a_rotation_keeps_links_and_modes)
{
    struct stat st;
    ck_assert(keys_add("new", error) && stat("new", &st) == 0 && (st.st_mode & 0777) == 0600);
    ck_assert(chmod("new", 0440) == 0 && symlink("new", "link") == 0 && keys_add("link", error));
    ck_assert(stat("new", &st) == 0 && (st.st_mode & 0777) == 0440 && keys_init(&keys, "new", error) && keys.n == 2);
}
END_TEST

static void expect_failure(const char *file, enum storage_failure failure, const char *words)
{
    ck_assert(storage_get(&storage, file) == NULL && storage.failure == failure && access(storage.copy, F_OK) != 0);
    ck_assert(storage_get_bytes(&storage, file, &(size_t){0}) == NULL && storage.failure == failure);
    ck_assert_msg(strstr(storage.error, words) != NULL, "%s", storage.error);
}

static void stamp_cb(void *ctx, const char *name, uint64_t stamp)
{
    ck_assert_str_eq(name, "file");
    *(uint64_t *)ctx = stamp;
}

static void expect_only_file(void)
{
    uint64_t stamp = 0;
    ck_assert(storage_list(&storage, "", stamp_cb, &stamp) && stamp != 0 && stamp == storage.stamp);
}

START_TEST(trouble_with_keys_is_neither_damage_nor_absence)
{
    ck_assert(storage_put(&storage, "file", file_of("local", "LSTP secret")) && access("local", F_OK) != 0);
    expect_only_file();
    ck_assert_ptr_nonnull(storage_get(&storage, "file"));
    expect_failure("other", STORAGE_ABSENT, "other");
    (void)file_of("keys", OTHER);
    expect_failure("file", STORAGE_KEY, keys.at[0].id);
    ck_assert_int_eq(unlink("keys"), 0);
    expect_failure("file", STORAGE_KEY, "key file keys");
    ck_assert(!storage_put(&storage, "other", file_of("local", "LSTP")) && storage.failure == STORAGE_KEY);
    expect_only_file();
    ck_assert_int_eq(unsetenv(KEYS_VARIABLE), 0);
    expect_failure("file", STORAGE_KEY, keys.at[0].id);
}
END_TEST

START_TEST(a_plain_file_needs_permission_and_can_be_rewrapped)
{
    struct stat st;
    file_system = _i == 0 ? HAS_ALL : LACKS_FLAGS;
    ck_assert_int_eq(chmod(file_of("place/file", "LSTP plain"), 0640), 0);
    expect_failure("file", STORAGE_KEY, KEYS_ALLOW_PLAIN);
    ck_assert(!storage_rewrap(&storage, "file"));
    (void)file_of("keys", KEY "\n" KEYS_ALLOW_PLAIN);
    ck_assert(storage_rewrap(&storage, "file") && stat("place/file", &st) == 0 && (st.st_mode & 0777) == 0640);
    expect_only_file();
    (void)file_of("keys", KEY);
    ck_assert_ptr_nonnull(storage_get(&storage, "file"));
    ck_assert_int_eq(truncate("place/file", st.st_size - 1), 0);
    ck_assert(!storage_rewrap(&storage, "file"));
    expect_failure("file", STORAGE_DAMAGED, "cut short");
}
END_TEST

static bool prune_cb(struct storage *s, const char *file, void *ctx, FILE *out)
{
    (void)ctx;
    (void)out;
    return storage_remove(s, file);
}

START_TEST(a_file_that_is_pruned_during_its_replacement_stays_gone)
{
    file_system = _i == 0 ? HAS_ALL : LACKS_FLAGS;
    (void)file_of("place/file", "LSTP");
    ck_assert(!storage_put_stream(&storage, "file", &(struct storage_filler){prune_cb, NULL}, STORAGE_OLD));
    ck_assert(storage.failure == STORAGE_ABSENT && rmdir("place") == 0);
}
END_TEST

enum { RACERS = 4, RACES = 50 };

/* Returns how many it has won. */
static int race(const char *local)
{
    int wins = 0;
    for (int i = 0; i < RACES; i++) {
        char name[16];
        snprintf(name, sizeof name, "f/%d", i);
        wins += storage_put(&storage, name, file_of(local, local)) || storage.failure != STORAGE_EXISTS;
    }
    return wins;
}

START_TEST(one_of_several_creators_wins)
{
    int wins = 0, status;
    file_system = _i == 0 ? HAS_ALL : _i == 1 ? LACKS_FLAGS : LACKS_LINKS_TOO;
    ck_assert_int_eq(unsetenv(KEYS_VARIABLE), 0);
    for (int i = 0; i < RACERS; i++) {
        if (fork() == 0) {
            _exit(race((char[]){(char)('a' + i), '\0'}));
        }
    }
    while (wait(&status) > 0) {
        wins += WEXITSTATUS(status);
    }
    ck_assert_int_eq(wins, RACES);
    ck_assert(storage_put_bytes(&storage, "bytes", "{}", 2) == (file_system != LACKS_LINKS_TOO));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("encryption");
    TCase *tests = tcase_create("encryption");
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_set_timeout(tests, 120);
    tcase_add_loop_test(tests, files_of_any_length_come_back, 0, 3);
    tcase_add_test(tests, the_golden_file_is_read);
    tcase_add_loop_test(tests, every_cut_and_every_changed_bit_is_damage, 0, 3);
    tcase_add_test(tests, lost_and_foreign_chunks_and_a_wiped_header_are_damage);
    tcase_add_test(tests, a_failure_of_libsodium_gives_no_key_and_no_file);
    tcase_add_test(tests, a_failed_write_fails_the_close);
    tcase_add_loop_test(tests, key_files_are_read_as_editors_save_them, 0, 3);
    tcase_add_test(tests, a_bad_key_file_is_explained_but_not_quoted);
    tcase_add_test(tests, a_rotation_keeps_links_and_modes);
    tcase_add_test(tests, trouble_with_keys_is_neither_damage_nor_absence);
    tcase_add_loop_test(tests, a_plain_file_needs_permission_and_can_be_rewrapped, 0, 2);
    tcase_add_loop_test(tests, a_file_that_is_pruned_during_its_replacement_stays_gone, 0, 2);
    tcase_add_loop_test(tests, one_of_several_creators_wins, 0, FILE_SYSTEMS);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
