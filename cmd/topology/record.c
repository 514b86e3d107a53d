#include "cmd/topology/record.h"

#include <assert.h>
#include <ctype.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/topology/plan.h"

enum type { NUMBER, FLAG, TEXT, UUID, CHOICE, NODES };

struct field {
    const char *name; /* NULL ends a table */
    enum type type;
    size_t offset, size; /* for a CHOICE, `size` is the number of its words */
    const char *const *words;
};
static_assert(sizeof(enum job_kind) == sizeof(unsigned), "choices are read as unsigned");

#define FIELD(of, name, type, member)                                                                                  \
    {                                                                                                                  \
        name, type, offsetof(struct of, member), sizeof((struct of *)NULL)->member, NULL                               \
    }

static const struct field job_fields[] = {
    FIELD(job, "id", NUMBER, id),
    FIELD(job, "version", NUMBER, version),
    FIELD(job, "cluster", UUID, cluster),
    {"kind", CHOICE, offsetof(struct job, request.kind), JOB_KINDS, job_kinds},
    FIELD(job, "group", TEXT, request.group),
    FIELD(job, "region", TEXT, request.region),
    FIELD(job, "number", NUMBER, request.number),
    FIELD(job, "prefix", TEXT, request.prefix),
    FIELD(job, "rule", TEXT, request.rules[0]),
    FIELD(job, "second_rule", TEXT, request.rules[1]),
    FIELD(job, "token", UUID, token),
    FIELD(job, "timeout_ms", NUMBER, timeout_ms),
    FIELD(job, "without", NODES, without),
    FIELD(job, "without_shard", TEXT, without_shard),
    {"state", CHOICE, offsetof(struct job, state), JOB_STATES, job_states},
    FIELD(job, "phase", NUMBER, phase),
    FIELD(job, "shard", NUMBER, shard),
    FIELD(job, "committed", FLAG, is_committed),
    {"reason", CHOICE, offsetof(struct job, reason), JOB_REASONS, job_reasons},
    FIELD(job, "text", TEXT, text),
    FIELD(job, "advice", TEXT, advice),
    FIELD(job, "created_s", NUMBER, created_s),
    FIELD(job, "progress_s", NUMBER, progress_s),
    FIELD(job, "restarting", NUMBER, restarting),
    FIELD(job, "up", NODES, visit.up),
    FIELD(job, "silent", NODES, visit.silent),
    FIELD(job, "next_id", NUMBER, visit.next_id),
    FIELD(job, "copy", NUMBER, visit.copy),
    FIELD(job, "term", NUMBER, visit.term),
    FIELD(job, "refused_term", NUMBER, visit.refused_term),
    FIELD(job, "had_vote", FLAG, visit.had_vote),
    FIELD(job, "repaired", UUID, visit.repaired),
    FIELD(job, "restarted", NODES, visit.restarted),
    FIELD(job, "asked", NUMBER, visit.asked),
    FIELD(job, "asked_process", NUMBER, visit.asked_process),
    FIELD(job, "attempt_state", NUMBER, visit.attempts.state),
    FIELD(job, "attempt_process", NUMBER, visit.attempts.process),
    FIELD(job, "attempts", NUMBER, visit.attempts.n),
    FIELD(job, "by_host", FLAG, sweep.is_on),
    FIELD(job, "host", TEXT, sweep.host),
    FIELD(job, "awaits_host", FLAG, sweep.awaits),
    FIELD(job, "first_asked", FLAG, sweep.is_first_asked),
    FIELD(job, "parked", TEXT, sweep.parked),
    FIELD(job, "has_region", FLAG, has_region),
    FIELD(job, "has_merge_groups", FLAG, has_merge_groups),
    FIELD(job, "lacks_merge_group", FLAG, lacks_merge_group),
    {0},
};

static const struct field lost_fields[] = {
    FIELD(lost_group, "group", TEXT, name),           FIELD(lost_group, "uuid", UUID, uuid),
    FIELD(lost_group, "next", UUID, successor),       FIELD(lost_group, "home", TEXT, home),
    FIELD(lost_group, "given_up", FLAG, is_given_up), FIELD(lost_group, "ends", FLAG, ends),
    FIELD(lost_group, "ended", FLAG, has_ended),      FIELD(lost_group, "outdated", FLAG, is_outdated),
    FIELD(lost_group, "alive", FLAG, is_alive),       {0},
};

static const struct field origin_fields[] = {
    FIELD(origin, "group", TEXT, name), FIELD(origin, "origin", TEXT, digits), {0}};

/* Percent-encodes a text, since a prefix need not be UTF-8, and other texts may be cut inside a character. */
static json_t *text_write(const char *text)
{
    char encoded[3 * JOB_PARKED_BYTES]; /* enough for the longest text */
    size_t len = 0;

    for (const unsigned char *at = (const unsigned char *)text; *at != '\0'; at++) {
        len += (size_t)snprintf(encoded + len, sizeof encoded - len,
                                *at < ' ' || *at > '~' || *at == '%' ? "%%%02x" : "%c", *at);
    }
    return json_stringn(encoded, len);
}

static bool text_read(const char *at, char *text, size_t size)
{
    for (size_t len = 0; at != NULL && len < size; len++, at++) {
        text[len] = *at;
        if (*at == '%' && isxdigit((unsigned char)at[1]) && isxdigit((unsigned char)at[2])) {
            text[len] = (char)strtoul((const char[]){at[1], at[2], '\0'}, NULL, 16);
            at += 2;
        }
        if (text[len] == '\0') {
            return *at == '\0';
        }
    }
    return false;
}

static json_t *append(json_t *array, json_t *value)
{
    if (json_array_append_new(array, value) == 0) {
        return array;
    }
    json_decref(array);
    return NULL;
}

static json_t *put(json_t *object, const char *name, json_t *value)
{
    if (json_object_set_new(object, name, value) == 0) {
        return object;
    }
    json_decref(object);
    return NULL;
}

static json_t *nodes_write(const struct node_set *set)
{
    json_t *array = json_array();

    for (unsigned i = 0; i < set->n; i++) {
        array = append(array, json_integer((json_int_t)set->ids[i]));
    }
    return array;
}

/* Returns the fields as a JSON object, without those that are zero, or NULL if memory is exhausted. */
static json_t *fields_write(const struct field *f, const void *base)
{
    json_t *object = json_object();

    for (; f->name != NULL; f++) {
        const void *at = (const char *)base + f->offset;
        if (f->type == NUMBER && *(const uint64_t *)at != 0) {
            object = put(object, f->name, json_integer(*(const int64_t *)at));
        } else if (f->type == FLAG && *(const bool *)at) {
            object = put(object, f->name, json_true());
        } else if ((f->type == TEXT || f->type == UUID) && *(const char *)at != '\0') {
            object = put(object, f->name, text_write(at));
        } else if (f->type == CHOICE) {
            object = put(object, f->name, json_string(f->words[*(const unsigned *)at]));
        } else if (f->type == NODES && ((const struct node_set *)at)->n > 0) {
            object = put(object, f->name, nodes_write(at));
        }
    }
    return object;
}

static bool field_read(const struct field *f, const json_t *value, void *at)
{
    const char *text = json_string_value(value);
    unsigned i = 0;

    switch (f->type) {
    case NUMBER:
        *(uint64_t *)at = (uint64_t)json_integer_value(value);
        return json_is_integer(value) && json_integer_value(value) >= 0;
    case FLAG:
        *(bool *)at = json_is_true(value);
        return json_is_boolean(value);
    case TEXT:
        return text_read(text, at, f->size);
    case UUID:
        return text_read(text, at, f->size) && strspn(at, "0123456789abcdef") == f->size - 1;
    case CHOICE:
        while (i < f->size && (text == NULL || strcmp(text, f->words[i]) != 0)) {
            i++;
        }
        *(unsigned *)at = i;
        return i < f->size;
    case NODES:
        for (; i < NODE_STATUS_MEMBERS_MAX && json_integer_value(json_array_get(value, i)) > 0; i++) {
            node_set_add(at, (uint64_t)json_integer_value(json_array_get(value, i)));
        }
        return json_is_array(value) && i == json_array_size(value);
    }
    return false;
}

static bool fields_read(const struct field *f, const json_t *object, void *base)
{
    bool ok = json_is_object(object);

    for (; ok && f->name != NULL; f++) {
        const json_t *value = json_object_get(object, f->name);
        ok = value == NULL || field_read(f, value, (char *)base + f->offset);
    }
    return ok;
}

bool job_record_write(const struct job *job, char record[JOB_RECORD_BYTES])
{
    json_t *lost = json_array(), *origins = json_array();

    for (unsigned i = 0; i < job->visit.n_lost; i++) {
        lost = append(lost, fields_write(lost_fields, &job->visit.lost[i]));
    }
    for (unsigned i = 0; i < job->origins.n; i++) {
        origins = append(origins, fields_write(origin_fields, &job->origins.at[i]));
    }
    json_t *object = put(put(fields_write(job_fields, job), "lost", lost), "origins", origins);
    json_t *text = json_object_get(object, "text");
    size_t len = json_dumpb(object, record, JOB_RECORD_BYTES, JSON_COMPACT);
    if (len >= JOB_RECORD_BYTES && len - JOB_RECORD_BYTES < json_string_length(text)) {
        (void)json_string_setn(text, json_string_value(text), json_string_length(text) - (len - JOB_RECORD_BYTES) - 1);
        len = json_dumpb(object, record, JOB_RECORD_BYTES, JSON_COMPACT);
    }
    json_decref(object);
    record[len < JOB_RECORD_BYTES ? len : 0] = '\0';
    return record[0] != '\0';
}

bool job_record_read(struct job *job, const char *record, size_t len)
{
    json_t *object = len < JOB_RECORD_BYTES ? json_loadb(record, len, 0, NULL) : NULL;
    const json_t *lost = json_object_get(object, "lost"), *origins = json_object_get(object, "origins");

    memset(job, 0, sizeof *job);
    bool ok = json_object_get(object, "kind") != NULL && fields_read(job_fields, object, job) &&
              json_array_size(lost) <= NODE_GROUPS_MAX && json_array_size(origins) <= NODE_GROUPS_MAX;
    for (; ok && job->visit.n_lost < json_array_size(lost); job->visit.n_lost++) {
        ok = fields_read(lost_fields, json_array_get(lost, job->visit.n_lost), &job->visit.lost[job->visit.n_lost]);
    }
    for (; ok && job->origins.n < json_array_size(origins); job->origins.n++) {
        ok = fields_read(origin_fields, json_array_get(origins, job->origins.n), &job->origins.at[job->origins.n]);
    }
    json_decref(object);
    return ok && job->token[0] != '\0' && plan_phase_name(job) != NULL;
}
