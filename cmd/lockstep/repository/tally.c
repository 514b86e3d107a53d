#include "cmd/lockstep/repository/tally.h"

#include "cmd/topology/report/object.h"

#define FILE_NAME "tally.json"

void tally_add(struct tally *t, uint64_t first_index)
{
    if (first_index > t->last) {
        t->first = t->count++ == 0 ? first_index : t->first;
        t->last = first_index;
        t->is_saved = false;
    }
}

bool tally_init(struct tally *t, const struct log_files *f, bool *has_loss)
{
    json_t *saved = storage_read_json(f->repository, FILE_NAME);
    const uint64_t first = object_number(saved, "first"), last = object_number(saved, "last");
    const size_t older = listing_up_to(&f->entries, listing_last(&f->bases) + 1);
    const bool ok = saved != NULL || log_files_is_loss(f->repository);

    *has_loss = first != 0 && listing_up_to(&f->entries, last) <
                                  listing_up_to(&f->entries, first - 1) + object_number(saved, "files");
    json_decref(saved);
    *t = (struct tally){0};
    for (size_t i = older - (older > 0); i < f->entries.n; i++) {
        tally_add(t, f->entries.at[i].key);
    }
    t->is_saved = t->first == first && t->last == last;
    return ok;
}

bool tally_save(struct tally *t, struct storage *archive)
{
    t->is_saved = t->is_saved || storage_write_json(archive, FILE_NAME,
                                                    json_pack("{s:I, s:I, s:I}", "first", (json_int_t)t->first, "last",
                                                              (json_int_t)t->last, "files", (json_int_t)t->count));
    return t->is_saved;
}
