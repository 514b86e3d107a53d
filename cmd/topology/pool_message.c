#include "cmd/topology/pool_message.h"

#include <assert.h>
#include <stdio.h>

static_assert(sizeof(struct pool_notice) == 568, "wire format");
static_assert(sizeof(struct pool_order) == 1024, "wire format");

#define IS_TEXT(array) (memchr(array, 0, sizeof(array)) != NULL)

bool pool_notice_decode(const void *bytes, size_t len, struct pool_notice *notice)
{
    if (len < sizeof *notice || memcmp(bytes, POOL_NOTICE_MAGIC, sizeof notice->magic) != 0) {
        return false;
    }
    memcpy(notice, bytes, sizeof *notice);
    return notice->state <= POOL_SERVES && IS_TEXT(notice->address.host) && IS_TEXT(notice->address.region) &&
           IS_TEXT(notice->problem) && place_is_terminated(&notice->place);
}

bool pool_order_decode(const void *bytes, size_t len, struct pool_order *order)
{
    if (len < sizeof *order || memcmp(bytes, POOL_ORDER_MAGIC, sizeof order->magic) != 0) {
        return false;
    }
    memcpy(order, bytes, sizeof *order);
    return order->kind <= POOL_LEAVE && IS_TEXT(order->text) && IS_TEXT(order->members);
}

bool pool_members_add(char members[POOL_MEMBERS_BYTES], const struct pool_address *a)
{
    const size_t len = strlen(members), left = POOL_MEMBERS_BYTES - len;
    const bool fits =
        (size_t)snprintf(members + len, left, strchr(a->host, ':') != NULL ? "[%s]:%u:%u%s%s\n" : "%s:%u:%u%s%s\n",
                         a->host, a->port, a->peer_port, a->region[0] != '\0' ? " " : "", a->region) < left;

    members[fits ? strlen(members) : len] = '\0';
    return fits;
}
