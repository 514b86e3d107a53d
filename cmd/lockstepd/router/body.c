/* The copy of a request that the router keeps while it may have to send it. */
#include "base/swappable.h"
#include "cmd/lockstepd/router/internal.h"

/* The sum of the bodies that are too small to be swapped. It is not the router's, since a closed queue may outlive
 * that. */
static size_t held_bytes;

static size_t held_part(size_t len)
{
    return len < SWAPPABLE_BYTES_MIN ? len : 0;
}

/* The writes of a client that was evicted stay, so maxmemory-clients does not bound the sum of all bodies. They leave
 * as much memory free as they hold, since each is copied again to its tunnel. */
static bool has_memory(size_t len)
{
    const size_t after = held_bytes + held_part(len);
    const bool asks = after / REFUSABLE_BYTES_MIN > held_bytes / REFUSABLE_BYTES_MIN && heap_has_capacity != NULL;

    return !asks || heap_has_capacity(after);
}

const char *routed_copy_body(struct routed *r, const struct store_request *in)
{
    struct forward_head *head = &r->input.head;

    if (r->body != NULL || head->kind == FORWARD_PING) {
        return NULL;
    }
    const size_t len = head->kind == FORWARD_COMMAND ? forward_args_bytes(in->argv, in->argc) : store_request_bytes(in);
    if (len == 0 || len > FORWARD_MESSAGE_BYTES_MAX) {
        return ERROR_TOO_BIG;
    }
    r->body = has_memory(len) ? swappable_malloc(len) : NULL;
    if (r->body == NULL) {
        return ERROR_NO_MEMORY;
    }
    head->len = (uint32_t)len;
    head->n_words = head->kind == FORWARD_COMMAND ? in->argc : 0;
    if (head->kind == FORWARD_COMMAND) {
        forward_args_write(r->body, in->argv, in->argc);
    } else {
        store_request_write(r->body, in, len);
    }
    r->queue->request_bytes += sizeof *head + len;
    held_bytes += held_part(len);
    return NULL;
}

void routed_drop_body(struct routed *r)
{
    if (r->body != NULL) {
        r->queue->request_bytes -= sizeof r->input.head + r->input.head.len;
        held_bytes -= held_part(r->input.head.len);
        free(r->body);
        r->body = NULL;
    }
}

bool routed_read(const struct routed *r, struct store_request *in, struct iovec **words)
{
    const struct forward_head *head = &r->input.head;
    struct store_request_reader *reader = &r->queue->router->reader;

    *words = NULL;
    if (r->input.in != NULL) {
        *in = *r->input.in;
        return true;
    }
    if (head->kind == FORWARD_RECORD) {
        const bool is_read = store_request_read(reader, r->body);
        *in = reader->request;
        return is_read;
    }
    *words = malloc(head->n_words * sizeof **words);
    *in = (struct store_request){
        .command = r->request->command, .argv = *words, .argc = head->n_words, .database = head->database};
    return *words != NULL && forward_args_read((struct iovec){r->body, head->len}, *words, head->n_words);
}
