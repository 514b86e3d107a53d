/* The catalog in a repository's status: any JSON. What is accepted can be described, and is accepted again. */
#include <stdlib.h>

#include "cmd/lockstep/repository/catalog.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    json_t *object = json_loadb((const char *)data, size, 0, NULL);
    struct catalog catalog, again;

    if (catalog_unpack(&catalog, object)) {
        catalog_describe(&catalog, object);
        for (size_t i = 0; i < catalog.points.n; i++) {
            (void)catalog_can_restore(&catalog, catalog.points.at[i].needs);
        }
        json_t *packed = catalog_pack(&catalog);
        if (!catalog_unpack(&again, packed) || again.points.n != catalog.points.n) {
            abort();
        }
        json_decref(packed);
        catalog_fini(&again);
        catalog_fini(&catalog);
    }
    json_decref(object);
    return 0;
}
