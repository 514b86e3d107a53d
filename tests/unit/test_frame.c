/* Frames of links between nodes, as bytes. */
#include "net/scan/frame.h"
#include "tests/unit/suite.h"

#include <check.h>
#include <string.h>

#include "base/number.h"
#include "base/refusable.h"

START_TEST(a_frame_reader_takes_any_split)
{
    _Alignas(8) char wire[512];
    size_t len = 0;
    const char *texts[] = {"", "a", "12345678", "a longer payload, not a multiple of eight"};
    for (size_t i = 0; i < 4; i++) {
        const struct iovec piece = {(void *)(uintptr_t)texts[i], strlen(texts[i])};
        frame_write(wire + len, FRAME_DATA, &piece, 1, piece.iov_len);
        len += frame_wire_bytes(piece.iov_len);
    }
    for (size_t split = 0; split <= len; split++) {
        struct frame_reader reader;
        unsigned n = 0;
        frame_reader_init(&reader, 1000);
        for (size_t at = 0; at < len;) {
            const size_t end = at < split ? split : len;
            char *space;
            size_t room;
            ck_assert_int_eq(frame_reader_space(&reader, 8, &space, &room), FRAME_OK);
            room = room < end - at ? room : end - at;
            memcpy(space, wire + at, room);
            frame_reader_fed(&reader, room);
            at += room;
            enum frame_kind kind;
            const void *payload;
            size_t bytes;
            enum frame_status status;
            while ((status = frame_reader_next(&reader, &kind, &payload, &bytes)) == FRAME_OK) {
                ck_assert_uint_lt(n, 4);
                ck_assert_uint_eq(bytes, strlen(texts[n]));
                ck_assert_mem_eq(payload, texts[n], bytes);
                ck_assert_uint_eq((uintptr_t)payload % 8, 0);
                n++;
            }
            ck_assert_int_eq(status, FRAME_AGAIN);
        }
        ck_assert_uint_eq(n, 4);
        frame_reader_fini(&reader);
    }
}
END_TEST

START_TEST(an_announced_frame_costs_nothing_before_bytes_arrive)
{
    struct frame_reader reader;
    _Alignas(8) char wire[16];
    char *space;
    size_t len;
    frame_write(wire, FRAME_DATA, NULL, 0, 0);
    wire[3] = 4; /* 64 MiB */
    frame_reader_init(&reader, 80u * 1024 * 1024);
    ck_assert_int_eq(frame_reader_space(&reader, 4096, &space, &len), FRAME_OK);
    memcpy(space, wire, sizeof(wire));
    frame_reader_fed(&reader, sizeof(wire));
    enum frame_kind kind;
    const void *payload;
    ck_assert_int_eq(frame_reader_next(&reader, &kind, &payload, &len), FRAME_AGAIN);
    ck_assert_int_eq(frame_reader_space(&reader, 4096, &space, &len), FRAME_OK);
    ck_assert_uint_lt(reader.capacity, 64 * 1024);
    frame_reader_fini(&reader);
}
END_TEST

bool heap_has_capacity(size_t queued, size_t bytes)
{
    (void)queued;
    (void)bytes;
    return false;
}

/* The reader is fed in pieces of `_i` KiB, and asked for frames after every second one. */
START_TEST(a_frame_without_memory_is_skipped_and_the_next_is_whole)
{
    static char large[3 * 1024 * 1024 + 5] = "the beginning of a large frame", wire[sizeof large + 64];
    const size_t first = frame_wire_bytes(sizeof large), all = first + frame_wire_bytes(5);
    struct frame_reader reader;
    unsigned n_frames = 0;
    frame_write(wire, FRAME_DATA, &(struct iovec){large, sizeof large}, 1, sizeof large);
    frame_write(wire + first, FRAME_DATA, &(struct iovec){"hello", 5}, 1, 5);
    frame_reader_init(&reader, UINT32_MAX);
    for (size_t at = 0, turn = 0, len; at < all; turn++) {
        char *space;
        enum frame_kind kind;
        const void *payload;
        enum frame_status status;
        ck_assert_int_eq(frame_reader_space(&reader, 4096, &space, &len), FRAME_OK);
        len = min_u64(min_u64(len, (size_t)_i * 1024), all - at);
        memcpy(space, wire + at, len);
        frame_reader_fed(&reader, len);
        at += len;
        ck_assert(!frame_reader_is_full(&reader));
        while ((turn % 2 == 0 || at == all) &&
               (status = frame_reader_next(&reader, &kind, &payload, &len)) != FRAME_AGAIN) {
            ck_assert_int_eq(status, n_frames == 0 ? FRAME_SKIPPED : FRAME_OK);
            ck_assert_uint_eq(len, n_frames == 0 ? sizeof large : 5);
            ck_assert_mem_eq(payload, n_frames == 0 ? large : "hello", n_frames == 0 ? FRAME_SKIPPED_BYTES : 5);
            n_frames++;
        }
    }
    ck_assert_uint_eq(n_frames, 2);
    frame_reader_fini(&reader);
}
END_TEST

START_TEST(a_whole_large_frame_fills_the_reader_until_it_is_taken)
{
    static char large[1024 * 1024], wire[FRAME_HEADER_BYTES + sizeof large];
    struct frame_reader reader;
    enum frame_kind kind;
    const void *payload;
    size_t len;
    frame_write(wire, FRAME_DATA, &(struct iovec){large, sizeof large}, 1, sizeof large);
    frame_reader_init(&reader, UINT32_MAX);
    for (size_t at = 0; at < sizeof wire; at += len) {
        char *space;
        ck_assert(!frame_reader_is_full(&reader));
        ck_assert_int_eq(frame_reader_space(&reader, 4096, &space, &len), FRAME_OK);
        memcpy(space, wire + at, len);
        frame_reader_fed(&reader, len);
    }
    ck_assert(frame_reader_is_full(&reader));
    ck_assert_int_eq(frame_reader_next(&reader, &kind, &payload, &len), FRAME_OK);
    ck_assert(!frame_reader_is_full(&reader));
    frame_reader_fini(&reader);
}
END_TEST

START_TEST(the_wire_format_is_pinned)
{
    _Alignas(8) unsigned char frame[32];
    /* docs/internals/FORMATS.md, section Links. */
    static const unsigned char expected[24] = {0x05, 0,    0,    0,    'L', 'K', 1,   2,   0xa1, 0x16, 0x37, 0x03,
                                               0x5a, 0x51, 0x5b, 0x18, 'h', 'e', 'l', 'l', 'o',  0,    0,    0};
    const struct iovec pieces[] = {{"he", 2}, {"llo", 3}};
    frame_write(frame, FRAME_DATA, pieces, 2, 5);
    ck_assert_uint_eq(frame_wire_bytes(5), sizeof(expected));
    ck_assert_mem_eq(frame, expected, sizeof(expected));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("frame");
    TCase *tcase = tcase_create("frame");

    tcase_add_test(tcase, a_frame_reader_takes_any_split);
    tcase_add_test(tcase, an_announced_frame_costs_nothing_before_bytes_arrive);
    tcase_add_test(tcase, the_wire_format_is_pinned);
    tcase_add_loop_test(tcase, a_frame_without_memory_is_skipped_and_the_next_is_whole, 1, 8);
    tcase_add_test(tcase, a_whole_large_frame_fills_the_reader_until_it_is_taken);
    suite_add_tcase(suite, tcase);

    return suite_run(suite);
}
