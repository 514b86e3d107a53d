#include "consensus/snapshot/requests.h"

void snapshot_requests_append(struct replica_snapshot_request **list, struct replica_snapshot_request *requests)
{
    while (*list != NULL) {
        list = &(*list)->next;
    }
    *list = requests;
}

void snapshot_requests_remove(struct replica_snapshot_request **list, const struct replica_snapshot_request *request)
{
    while (*list != NULL && *list != request) {
        list = &(*list)->next;
    }
    if (*list != NULL) {
        *list = request->next;
    }
}

bool snapshot_requests_are_urgent(const struct replica_snapshot_request *list)
{
    while (list != NULL && !list->is_urgent) {
        list = list->next;
    }
    return list != NULL;
}

void snapshot_requests_answer(struct replica_snapshot_request **list, enum replica_status status,
                              const struct replica_snapshot_info *info)
{
    struct replica_snapshot_request *request = *list;

    *list = NULL;
    while (request != NULL) {
        struct replica_snapshot_request *next = request->next;
        request->cb(request, status, info);
        request = next;
    }
}
