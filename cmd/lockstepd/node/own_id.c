#include "cmd/lockstepd/node/own_id.h"

#include "cmd/files/datadir.h"
#include "cmd/lockstepd/util/small_file.h"

void own_id_take(struct config *config, const struct node_dir *dir)
{
    const char *folder = node_dir_group(dir, 0);
    char error[DATADIR_ERROR_MAX];
    struct datadir d;

    /* Only an initial member lacks the file `joined`, and its uuid depends on its configured id. */
    if ((config->spare == NULL && config_is_given(config, config_option_find("id"))) ||
        !small_file_exists(folder, "joined") || !datadir_open_locked(&d, folder, error)) {
        return;
    }
    if (d.slots_status == SLOTS_OK && d.state.id != config->id) {
        config->id = d.state.id;
        config->n_members = 0; /* the member lines name this node by its former id */
        log_set_node(config->log, config->id);
    }
    datadir_close(&d);
}
