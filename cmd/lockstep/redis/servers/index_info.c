#include "cmd/lockstep/redis/servers/index_info.h"

#include <inttypes.h>
#include <stdio.h>

#include "store/arg.h"

/* One element of an array, with those inside it. */
struct element {
    struct reply_item item;
    struct iovec text;
    struct reply_cursor inside;
};

static bool next(struct reply_cursor *array, struct element *e)
{
    if (!reply_read(array, &e->item)) {
        return false;
    }
    const bool is_aggregate = reply_is_aggregate(&e->item);
    e->text = is_aggregate || e->item.is_null ? arg_of("") : reply_item_bytes(&e->item);
    e->inside.at = array->at;
    const bool ok = !is_aggregate || reply_pass(array, &e->item);
    e->inside.end = array->at;
    return ok;
}

/* Finds the value of `name` in an array of alternating names and values. */
static bool find(struct reply_cursor pairs, const char *name, struct element *value)
{
    struct element key;
    while (next(&pairs, &key) && next(&pairs, value)) {
        if (arg_is(key.text, name)) {
            return true;
        }
    }
    return false;
}

static void add(struct index_command *c, struct iovec word)
{
    if (c->argc < INDEX_INFO_ARGS_MAX) {
        c->argv[c->argc++] = word;
    }
}

static void add_number(struct index_command *c, int64_t number)
{
    if (c->argc < INDEX_INFO_ARGS_MAX) {
        (void)snprintf(c->numbers[c->argc], sizeof c->numbers[0], "%" PRId64, number);
        add(c, arg_of(c->numbers[c->argc]));
    }
}

/* Appends `keyword`, unless it is NULL, and the value of `name`. A list is preceded by its length. Returns false if
 * `pairs` lacks that name. */
static bool add_option(struct index_command *c, const char *keyword, struct reply_cursor pairs, const char *name)
{
    struct element value, item;
    if (!find(pairs, name, &value)) {
        return false;
    }
    if (keyword != NULL) {
        add(c, arg_of(keyword));
    }
    if (value.item.type == ':' || reply_is_aggregate(&value.item)) {
        add_number(c, value.item.integer);
    } else {
        add(c, value.text);
    }
    while (next(&value.inside, &item)) {
        add(c, item.text);
    }
    return true;
}

static bool add_vector(struct index_command *c, struct reply_cursor field)
{
    static const char *const tuning[] = {"M", "EF_CONSTRUCTION", "EF_RUNTIME"};
    const bool has_algorithm = add_option(c, NULL, field, "algorithm");
    struct element value;
    int64_t n_words = 6;
    for (size_t i = 0; i < sizeof tuning / sizeof tuning[0]; i++) {
        n_words += find(field, tuning[i], &value) ? 2 : 0;
    }
    add_number(c, n_words);
    const bool ok = has_algorithm && add_option(c, "TYPE", field, "data_type") && add_option(c, "DIM", field, "dim") &&
                    add_option(c, "DISTANCE_METRIC", field, "distance_metric");
    for (size_t i = 0; i < sizeof tuning / sizeof tuning[0]; i++) {
        (void)add_option(c, tuning[i], field, tuning[i]);
    }
    return ok;
}

/* Appends a field of the schema. In FT.INFO, its names with values come first, and then its flags. */
static bool add_field(struct index_command *c, struct reply_cursor field)
{
    static const char *const flags[] = {"CASESENSITIVE", "SORTABLE",       "UNF",        "NOSTEM",
                                        "NOINDEX",       "WITHSUFFIXTRIE", "INDEXEMPTY", "INDEXMISSING"};
    struct element word, value;
    if (!add_option(c, NULL, field, "identifier") || !add_option(c, "AS", field, "attribute") ||
        !add_option(c, NULL, field, "type") || (arg_is(c->argv[c->argc - 1], "VECTOR") && !add_vector(c, field))) {
        return false;
    }
    while (next(&field, &word)) {
        if (arg_is_one_of(word.text, flags, sizeof flags / sizeof flags[0])) {
            add(c, word.text);
        } else if (!next(&field, &value)) {
            return false;
        } else if ((arg_is(word.text, "WEIGHT") || arg_is(word.text, "SEPARATOR")) && value.text.iov_len > 0) {
            add(c, word.text);
            add(c, value.text);
        }
    }
    return true;
}

bool index_info_read(struct index_command *c, struct reply_cursor info)
{
    static const char *const options[][2] = {{"ON", "key_type"},
                                             {"PREFIX", "prefixes"},
                                             {"FILTER", "filter"},
                                             {"LANGUAGE", "default_language"},
                                             {"LANGUAGE_FIELD", "language_field"},
                                             {"SCORE", "default_score"},
                                             {"SCORE_FIELD", "score_field"},
                                             {"PAYLOAD_FIELD", "payload_field"}};
    struct element definition, fields, field, aliases;
    c->argc = 0;
    c->aliases =
        find(info, "aliases", &aliases) ? aliases.inside : (struct reply_cursor){.at = info.end, .end = info.end};
    bool ok = add_option(c, "FT.CREATE", info, "index_name") && find(info, "index_definition", &definition) &&
              find(info, "attributes", &fields);
    for (size_t i = 0; ok && i < sizeof options / sizeof options[0]; i++) {
        (void)add_option(c, options[i][0], definition.inside, options[i][1]);
    }
    (void)add_option(c, "STOPWORDS", info, "stopwords_list");
    add(c, arg_of("SCHEMA"));
    while (ok && next(&fields.inside, &field)) {
        ok = add_field(c, field.inside);
    }
    return ok && c->argc < INDEX_INFO_ARGS_MAX;
}
