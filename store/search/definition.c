#include "store/search/definition.h"

#include <xxhash.h>

#include "base/levels.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/search_shared.h"

#define PREFIXES_MAX 128u
#define STOP_WORDS_MAX 1024u

const char *const search_type_names[] = {"TAG", "NUMERIC", "TEXT", "GEO", "VECTOR", NULL};
const char *const search_metric_names[] = {"L2", "IP", "COSINE", NULL};
const char *const search_flag_names[] = {"CASESENSITIVE",  "SORTABLE",   "UNF",          "NOSTEM", "NOINDEX",
                                         "WITHSUFFIXTRIE", "INDEXEMPTY", "INDEXMISSING", NULL};

/* The languages that every release of libstemmer supports. */
static const char *const languages[] = {"english",   "danish",  "dutch",     "finnish",    "french",   "german",
                                        "hungarian", "italian", "norwegian", "portuguese", "romanian", "russian",
                                        "spanish",   "swedish", "turkish",   NULL};

void search_location_compile(struct search_location *location, unsigned level, struct search_error *error)
{
    struct json_error reason;
    if (json_path_init(&location->path, location->identifier, level, &reason)) {
        return;
    }
    if (reason.status == JSON_NO_MEMORY) {
        memory_exhausted(location->identifier.iov_len);
    }
    search_fail(error, "ERR invalid JSONPath `%.*s`", SEARCH_QUOTED(location->identifier));
}

static enum component_type parse_component(struct search_options *o, unsigned level)
{
    const enum component_type type = (enum component_type)search_option_choice(o, component_type_names);

    if (type != COMPONENT_FLOAT32 && level < LEVEL_VECTOR_TYPES) {
        search_fail(o->error, "ERR %s needs feature level 11: upgrade all nodes, then run lockstep upgrade",
                    component_type_names[type]);
    }
    return type;
}

static void parse_vector(struct search_field *field, struct search_options *o, unsigned level)
{
    bool has_type = false, has_metric = false;
    field->is_hnsw = search_option_choice(o, (const char *const[]){"FLAT", "HNSW", NULL}) == 1;
    field->m = 16;
    field->ef_construction = 200;
    for (struct search_options list = search_option_list(o, 64); search_options_left(&list);) {
        if (search_option_is(&list, "TYPE")) {
            field->component = parse_component(&list, level);
            has_type = true;
        } else if (search_option_is(&list, "DIM")) {
            field->dimensions = search_option_number(&list, 1, SEARCH_DIMENSIONS_MAX);
        } else if (search_option_is(&list, "DISTANCE_METRIC")) {
            field->metric = (enum search_metric)search_option_choice(&list, search_metric_names);
            has_metric = true;
        } else if (search_option_is(&list, "M")) {
            field->m = search_option_number(&list, 1, INT32_MAX);
        } else if (search_option_is(&list, "EF_CONSTRUCTION")) {
            field->ef_construction = search_option_number(&list, 1, INT32_MAX);
        } else if (search_option_is(&list, "EF_RUNTIME")) {
            field->ef_runtime = (unsigned)search_option_real(&list, INT32_MAX);
        } else if (search_option_is(&list, "INITIAL_CAP") || search_option_is(&list, "BLOCK_SIZE") ||
                   search_option_is(&list, "EPSILON")) {
            (void)search_option_real(&list, INT32_MAX);
        } else {
            search_option_refuse(&list);
        }
    }
    if (!has_type || !has_metric || field->dimensions == 0) {
        search_fail(o->error, "ERR a VECTOR field needs TYPE, DIM and DISTANCE_METRIC");
    }
}

/* Parses one option of a field. Returns false if the next argument begins another field instead. */
static bool parse_field_option(struct search_field *field, struct search_options *o)
{
    enum {
        ANY = SEARCH_SORTABLE | SEARCH_UNF | SEARCH_NOINDEX | SEARCH_INDEXMISSING,
        STRING = ANY | SEARCH_WITHSUFFIXTRIE | SEARCH_INDEXEMPTY
    };
    static const unsigned allowed[] = {[SEARCH_TAG] = STRING | SEARCH_CASESENSITIVE,
                                       [SEARCH_NUMERIC] = ANY,
                                       [SEARCH_TEXT] = STRING | SEARCH_NOSTEM,
                                       [SEARCH_GEO] = ANY,
                                       [SEARCH_VECTOR] = SEARCH_INDEXMISSING};

    for (unsigned bit = 0; search_flag_names[bit] != NULL; bit++) {
        if ((allowed[field->type] >> bit & 1) != 0 && search_option_is(o, search_flag_names[bit])) {
            field->flags |= 1u << bit;
            return true;
        }
    }
    if (field->type == SEARCH_TAG && search_option_is(o, "SEPARATOR")) {
        field->separator = search_option_arg(o);
        if (field->separator.iov_len != 1) {
            search_fail(o->error, "ERR the SEPARATOR of tags must be a single character");
        }
        return true;
    }
    if (field->type == SEARCH_TEXT && search_option_is(o, "WEIGHT")) {
        field->weight = search_option_real(o, SEARCH_WEIGHT_MAX);
        return true;
    }
    if (field->type == SEARCH_TEXT && search_option_is(o, "PHONETIC")) {
        search_fail(o->error, "ERR PHONETIC is not supported: use fuzzy matching");
    }
    return false;
}

static void parse_field(struct search_definition *d, struct search_options *o, unsigned level)
{
    struct search_field *field = &d->fields[d->n_fields];
    field->location.identifier = search_option_arg(o);
    field->name = search_option_is(o, "AS") ? search_option_arg(o) : field->location.identifier;
    if (search_definition_field(d, field->name) != NULL) {
        search_fail(o->error, "Duplicate field in schema - %.*s", SEARCH_QUOTED(field->name));
    }
    field->number = d->n_fields++;
    field->type = (enum search_type)search_option_choice(o, search_type_names);
    field->separator = arg_of(d->type == KEYSPACE_HASH ? "," : "");
    field->weight = 1;
    if (field->type == SEARCH_VECTOR) {
        parse_vector(field, o, level);
    }
    while (parse_field_option(field, o)) {
    }
    if (d->type == KEYSPACE_JSON) {
        search_location_compile(&field->location, level, o->error);
    }
}

static void parse_index_option(struct search_definition *d, struct search_options *o)
{
    static const char *const layout_hints[] = {"MAXTEXTFIELDS", "NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS"};

    if (search_option_is(o, "ON")) {
        d->type =
            search_option_choice(o, (const char *const[]){"HASH", "JSON", NULL}) == 0 ? KEYSPACE_HASH : KEYSPACE_JSON;
    } else if (search_option_is(o, "PREFIX")) {
        const struct search_options list = search_option_list(o, PREFIXES_MAX);
        d->about.prefixes = list.at;
        d->about.n_prefixes = (unsigned)(list.end - list.at);
    } else if (search_option_is(o, "STOPWORDS")) {
        const struct search_options list = search_option_list(o, STOP_WORDS_MAX);
        d->stop_words = list.at;
        d->n_stop_words = (unsigned)(list.end - list.at);
    } else if (search_option_is(o, "LANGUAGE")) {
        d->language = languages[search_option_choice(o, languages)];
    } else if (search_option_is(o, "SCORE")) {
        d->score = search_option_real(o, 1);
    } else if (arg_is_one_of(*o->at, layout_hints, sizeof layout_hints / sizeof *layout_hints)) {
        o->at++;
    } else {
        search_option_refuse(o);
    }
}

static bool encode_arg(struct buffer *to, struct iovec word)
{
    const size_t bytes = packed_length_bytes(word.iov_len) + word.iov_len;
    if (to->len + bytes > SEARCH_DEFINITION_BYTES_MAX) {
        return false;
    }
    (void)put_text(buffer_tail_space(to, bytes), word);
    to->len += bytes;
    return true;
}

/* If the index has aliases, the encoding begins with an empty word and the aliases. No index has an empty name. */
bool search_definition_encode(struct buffer *to, const struct store_index *index)
{
    bool fits = index->aliases.iov_len == 0 || (encode_arg(to, arg_of("")) && encode_arg(to, index->aliases));
    for (unsigned i = 1; fits && i < index->argc; i++) {
        fits = encode_arg(to, index->argv[i]);
    }
    return fits;
}

/* Returns the aliases at the front of `stored`, if any, and leaves only the arguments in `stored`. */
static struct iovec take_aliases(struct iovec *stored)
{
    struct reader r = reader_of(*stored);
    const struct iovec name = take_text(&r, SEARCH_DEFINITION_BYTES_MAX);
    const struct iovec aliases = take_text(&r, SEARCH_DEFINITION_BYTES_MAX);

    if (!r.ok || name.iov_len > 0 || aliases.iov_len == 0) {
        return arg_of("");
    }
    *stored = reader_rest(&r);
    return aliases;
}

void search_definition_set_aliases(struct search_definition *d, struct iovec stored)
{
    d->about.digest = XXH3_64bits(stored.iov_base, stored.iov_len);
    d->aliases.len = 0;
    buffer_add(&d->aliases, take_aliases(&stored));
    d->about.aliases = buffer_bytes(&d->aliases);
}

bool store_index_next_alias(struct iovec *aliases, struct iovec *alias)
{
    struct reader r = reader_of(*aliases);

    *alias = take_text(&r, SEARCH_DEFINITION_BYTES_MAX);
    *aliases = reader_rest(&r);
    return r.ok;
}

bool store_index_is_called(const struct store_index *index, struct iovec name)
{
    bool is = arg_equal(index->argv[1], name);
    for (struct iovec rest = index->aliases, alias; !is && store_index_next_alias(&rest, &alias);) {
        is = arg_equal(alias, name);
    }
    return is;
}

static bool decode(struct search_definition *d, struct iovec stored)
{
    const uint8_t *at = arena_copy(&d->arena, stored).iov_base;
    struct reader r = {at, at + stored.iov_len, true};
    unsigned argc = 1;
    for (; r.ok && r.at < r.end; argc++) {
        (void)take_text(&r, SEARCH_DEFINITION_BYTES_MAX);
    }
    if (!r.ok || argc < 2) {
        return false;
    }
    struct iovec *argv = arena_alloc(&d->arena, argc * sizeof *argv);
    argv[0] = arg_of("FT.CREATE");
    for (unsigned i = 1; i < argc; i++) {
        at = packed_read(at, &argv[i]);
    }
    d->about =
        (struct store_index){.argv = argv, .argc = argc, .version = XXH3_64bits(stored.iov_base, stored.iov_len)};
    return true;
}

static bool parse(struct search_definition *d, struct iovec stored, unsigned level, struct search_error *error)
{
    static const struct iovec all_keys = {.iov_base = "", .iov_len = 0};
    struct iovec arguments = stored;
    const bool has_aliases = take_aliases(&arguments).iov_len > 0;

    *d = (struct search_definition){.type = KEYSPACE_HASH, .language = languages[0], .score = 1};
    if (stored.iov_len > SEARCH_DEFINITION_BYTES_MAX || (has_aliases && level < LEVEL_ALIASES) ||
        !decode(d, arguments)) {
        search_fail(error, "ERR the definition is malformed");
        return false;
    }
    search_definition_set_aliases(d, stored);
    struct search_options o = {d->about.argv + 2, d->about.argv + d->about.argc, error};
    while (search_options_left(&o) && !search_option_is(&o, "SCHEMA")) {
        parse_index_option(d, &o);
    }
    while (search_options_left(&o) && d->n_fields < SEARCH_FIELDS_MAX) {
        parse_field(d, &o, level);
    }
    if (d->n_fields == 0 || search_options_left(&o)) {
        search_fail(error, "ERR an index needs a SCHEMA of 1 to %u fields", SEARCH_FIELDS_MAX);
    }
    if (d->about.n_prefixes == 0) {
        d->about.prefixes = &all_keys;
        d->about.n_prefixes = 1;
    }
    return search_ok(error);
}

bool search_definition_init(struct search_definition *d, struct iovec stored, struct search_error *error)
{
    return parse(d, stored, STORE_LEVEL_MAX, error);
}

bool search_definition_check(struct iovec stored, unsigned level, struct search_error *error)
{
    struct search_definition d;
    const bool is_valid = parse(&d, stored, level, error);

    search_definition_fini(&d);
    return is_valid;
}

void search_definition_fini(struct search_definition *d)
{
    for (unsigned i = 0; i < d->n_fields; i++) {
        json_path_fini(&d->fields[i].location.path);
    }
    buffer_fini(&d->aliases);
    arena_fini(&d->arena);
}

bool search_definition_covers(const struct search_definition *d, struct iovec name)
{
    for (unsigned i = 0; i < d->about.n_prefixes; i++) {
        if (arg_begins_with(name, d->about.prefixes[i])) {
            return true;
        }
    }
    return false;
}

const struct search_field *search_definition_field(const struct search_definition *d, struct iovec name)
{
    for (unsigned i = 0; i < d->n_fields; i++) {
        if (arg_equal(d->fields[i].name, name)) {
            return &d->fields[i];
        }
    }
    return NULL;
}
