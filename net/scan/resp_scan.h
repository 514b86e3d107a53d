/* Finds where RESP2 and RESP3 replies end, without decoding or storing them. The router scans replies in its buffers;
 * the command line also scans streams whose bytes it drops at once. Pure. */
#ifndef LOCKSTEP_NET_SCAN_RESP_SCAN_H
#define LOCKSTEP_NET_SCAN_RESP_SCAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define RESP_SCAN_TEXT_MAX 160

enum resp_scan_result {
    RESP_SCAN_DONE, /* a reply has ended */
    RESP_SCAN_MORE, /* the input ends inside a reply */
    RESP_SCAN_BAD,  /* the input is not RESP, so the connection can't be used any more */
};

/* The progress within one reply. Initialize it with zeros. */
struct resp_scan {
    size_t at;              /* bytes of the input that have been scanned */
    uint64_t elements_left; /* the elements still to scan, including the current one; 0 between replies */
    uint64_t bulk_left;     /* bytes of the current bulk string and its CR LF */
};

/* Sets `*len` if the input begins with a whole reply. After RESP_SCAN_MORE, pass the same bytes again, with more. */
enum resp_scan_result resp_scan_find(struct resp_scan *scan, struct iovec input, size_t *len);
/* Consumes and returns the next reply. The result is empty if the input has no whole reply. */
struct iovec resp_scan_take(struct iovec *input);
/* Consumes the header of an aggregate with `n` elements (two per key in a map). Returns false if it is not there. */
bool resp_scan_enter(struct iovec *input, uint64_t n);

/* Scans replies that arrive in chunks of any size, which the caller need not keep. */
struct resp_scan_stream {
    /* public: the reply's outermost element, valid from RESP_SCAN_DONE until the next feed */
    char type;                     /* its first byte: + - : $ * _ # , ( ! = % ~ > */
    bool is_null;                  /* $-1, *-1 or _ */
    int64_t integer;               /* the value of a ':' reply */
    char text[RESP_SCAN_TEXT_MAX]; /* the text of a '-' reply, truncated to fit */
    /* private */
    struct resp_scan scan;
    bool has_outermost;
    size_t line_len; /* bytes of an incomplete line from earlier chunks */
    char line[RESP_SCAN_TEXT_MAX];
};

void resp_scan_init(struct resp_scan_stream *stream);
/* Consumes bytes up to the end of one reply, and returns how many. `*result` says why it stopped. */
size_t resp_scan_feed(struct resp_scan_stream *stream, const char *data, size_t len, enum resp_scan_result *result);

#endif
