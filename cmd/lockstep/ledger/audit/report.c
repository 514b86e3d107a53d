/* `lockstep ledger audit`: runs the checks for one or several ledgers, and prints their reports. */
#include <limits.h>

#include "cmd/lockstep/format.h"
#include "cmd/lockstep/ledger/audit/audit.h"
#include "cmd/topology/report/object.h"

static const char *text_of(const json_t *report, const char *name)
{
    return json_string_value(json_object_get(report, name));
}

static int worse(int code, const json_t *report)
{
    if (report == NULL) {
        return EXIT_FAILED;
    }
    return code == EXIT_PARTLY || object_integer(report, "faults") > 0 ? EXIT_PARTLY
           : text_of(report, "incomplete") != NULL                     ? EXIT_NOT_LOOKED
                                                                       : code;
}

static void print_faults(const json_t *report)
{
    const json_t *messages = json_object_get(report, "messages");
    const json_t *unmatched = json_object_get(report, "unmatched"), *payoffs = json_object_get(report, "settlements");
    for (size_t i = 0; i < json_array_size(payoffs); i++) {
        printf("note: counted as part of a settlement: %s\n", json_string_value(json_array_get(payoffs, i)));
    }
    for (size_t i = 0; i < json_array_size(messages); i++) {
        printf("FAULT: %s\n", json_string_value(json_array_get(messages, i)));
    }
    for (size_t i = 0; i < json_array_size(unmatched); i++) {
        printf("UNMATCHED: %s\n", json_string_value(json_array_get(unmatched, i)));
    }
    if (text_of(report, "incomplete") != NULL) {
        printf("INCOMPLETE: %s\n", text_of(report, "incomplete"));
    }
}

static void print_ledger(const json_t *report)
{
    const bool ok = worse(EXIT_OK, report) == EXIT_OK;
    print_faults(report);
    if (text_of(report, "file") != NULL) {
        printf("last file: %s, sha256 %s\n", text_of(report, "file"), text_of(report, "sha256"));
    }
    if (object_integer(report, "unhashed") > 0) {
        printf("note: no hash chain covers %lld entries: an edit that keeps the balances may go unnoticed\n",
               object_integer(report, "unhashed"));
    }
    if (ok && object_integer(report, "first") > 1) {
        printf("checked from the checkpoint before entry %lld\n", object_integer(report, "first"));
    }
    if (text_of(report, "head") != NULL) {
        printf("head: %s\n", text_of(report, "head"));
    }
    printf("%lld entries, %lld accounts, %lld faults%s\n", object_integer(report, "entries"),
           object_integer(report, "accounts"), object_integer(report, "faults"),
           ok ? ": all balances and reserves agree" : "");
}

static json_t *audit_one_of_several(struct ledger_client *client, const struct ledger_options *o, const char *key,
                                    struct matching *matching)
{
    char archive[PATH_MAX];
    client->key = request_arg(key);
    json_t *report = audit_ledger(
        client, o, o->archive != NULL ? ledger_archive_location(archive, o->archive, key) : NULL, matching);
    if (report == NULL) {
        ledger_client_fail(client, "%s: %s", key, client->error);
    } else if (o->format != LISTING_JSON) {
        printf("ledger %s\n", key);
        print_ledger(report);
        putchar('\n');
    }
    (void)json_object_set_new(report, "ledger", json_from_text(key));
    return report;
}

static int audit_several(struct ledger_client *client, const struct ledger_options *o)
{
    struct matching matching = {0};
    json_t *ledgers = json_array();
    int code = ledger_client_reach_all_shards(client) && matching_init(&matching, client, o) ? EXIT_OK : EXIT_FAILED;
    for (unsigned i = 0; code != EXIT_FAILED && i < o->n_keys; i++) {
        json_t *report = audit_one_of_several(client, o, o->keys[i], &matching);
        code = worse(code, report);
        (void)json_array_append_new(ledgers, report);
    }
    json_t *clearing = code != EXIT_FAILED ? clearing_compare_sums(client, o, false) : NULL;
    if (clearing != NULL && !matching_report(&matching, clearing)) {
        json_decref(clearing);
        clearing = NULL;
    }
    matching_fini(&matching);
    code = worse(code, clearing);
    if (clearing != NULL && o->format == LISTING_JSON) {
        json_print(json_pack("{s:b, s:O, s:O}", "ok", code == EXIT_OK, "ledgers", ledgers, "clearing", clearing));
    } else if (clearing != NULL) {
        print_faults(clearing);
        printf("%lld clearing accounts between these ledgers, %lld faults\n", object_integer(clearing, "accounts"),
               object_integer(clearing, "faults"));
    }
    json_decref(ledgers);
    json_decref(clearing);
    return code;
}

int action_audit(struct ledger_client *client, const struct ledger_options *options)
{
    if (options->n_keys > 1) {
        return audit_several(client, options);
    }
    json_t *report = audit_ledger(client, options, options->archive, NULL);
    const int code = worse(EXIT_OK, report);
    if (report != NULL && options->format == LISTING_JSON) {
        json_print(json_incref(report));
    } else if (report != NULL) {
        print_ledger(report);
    }
    json_decref(report);
    return code;
}
