#include "cmd/lockstep/ledger/copy/extract.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/cluster/view/one_group.h"
#include "store/reply_record.h"

bool extract_group(struct ledger_client *client, const struct group_data *dataset, char group[NODE_GROUP_NAME_MAX])
{
    char error[CONNECTION_ERROR_MAX];
    struct cluster_view view;
    if (!cluster_view_get(&view, &dataset->seeds, dataset->fetch.timeout_ms, error)) {
        return ledger_client_fail(client, "%s", error);
    }
    char *key = record_allocated(strndup(client->key.iov_base, client->key.iov_len));
    const bool ok = cluster_view_owner(&view, dataset->fetch.timeout_ms, key, group, error);
    free(key);
    cluster_view_free(&view);
    return ok || ledger_client_fail(client, "%s", error);
}

bool extract_has_key(const struct ledger_client *client, struct store *store)
{
    store_select(store, client->database);
    const bool exists = store_key_revision(store, client->key) != 0;
    store_select(store, 0);
    return exists;
}

static struct reply_element next(struct reply_reader *reader)
{
    struct reply_element element = {0};
    reply_next(reader, &element);
    return element;
}

static bool read_page(struct ledger_client *client, struct store *store, char cursor[LEDGER_CLIENT_CURSOR_MAX],
                      struct reply_record *reply, struct reply_reader *page)
{
    const struct iovec argv[] = {request_arg("LEDGER.EXPORT"), client->key,         request_arg(cursor),
                                 request_arg("COUNT"),         request_arg("1000"), request_arg("WITHUNITS")};
    reply_record_clear(reply);
    store_select(store, client->database);
    store_read(store, store_command_find(argv[0].iov_base, argv[0].iov_len), argv, client->exports_units ? 6 : 5,
               &reply->reply);
    store_select(store, 0);
    reply_reader_init(page, record_allocated(reply->failed ? NULL : reply->data), reply->len);
    const struct reply_element head = next(page);
    if (head.kind == REPLY_ERROR) {
        return ledger_client_fail(client, "%.*s", RECORD_SHOWN(head.text));
    }
    const struct iovec text = next(page).text;
    snprintf(cursor, LEDGER_CLIENT_CURSOR_MAX, "%.*s", RECORD_SHOWN(text));
    return true;
}

bool extract_records(struct ledger_client *client, struct store *store,
                     bool (*each)(void *ctx, const struct record *record), void *ctx)
{
    char cursor[LEDGER_CLIENT_CURSOR_MAX] = "0";
    struct reply_record reply;
    struct reply_reader page;
    struct record record;
    bool ok;
    reply_record_init(&reply);
    do {
        ok = read_page(client, store, cursor, &reply, &page);
        for (size_t left = ok ? next(&page).n : 0; ok && left > 0; left--) {
            record.n = (unsigned)(next(&page).n / 2);
            assert(record.n <= RECORD_FIELDS_MAX);
            for (unsigned i = 0; i < record.n; i++) {
                record.names[i] = next(&page).text;
                record.values[i] = next(&page).text;
            }
            ok = each(ctx, &record);
        }
    } while (ok && strcmp(cursor, "0") != 0);
    reply_record_fini(&reply);
    return ok;
}
