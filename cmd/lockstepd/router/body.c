/* The copy of a request that the router keeps while it may have to send it. */
#include "base/swappable.h"
#include "cmd/lockstepd/router/internal.h"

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
    r->body = swappable_malloc(len);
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
    return NULL;
}

void routed_drop_body(struct routed *r)
{
    if (r->body != NULL) {
        r->queue->request_bytes -= sizeof r->input.head + r->input.head.len;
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
