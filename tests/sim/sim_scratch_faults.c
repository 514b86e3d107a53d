#include "tests/sim/sim_scratch_faults.h"

#include "tests/sim/groups/process.h"
#include "tests/sim/sim_knobs.h"

static const char *draw_fault(struct sim_random *random, struct scratch_faults *fault)
{
    const uint32_t ppm = sim_random_chance(random, 300000) ? 1000000 : (uint32_t)sim_random_range(random, 1000, 300000);

    switch (sim_random_below(random, 10)) {
    case 0:
    case 1:
        fault->delay_us = sim_random_range(random, 1000, 50000);
        return "is slow";
    case 2:
        fault->hangs = true;
        return "hangs";
    case 3:
        fault->is_full = true;
        return "is full";
    case 4:
        fault->write_error_ppm = ppm;
        return "fails writes";
    case 5:
        fault->read_error_ppm = ppm;
        return "fails reads";
    case 6:
        fault->damage_ppm = ppm;
        return "damages values";
    default:
        return "works";
    }
}

/* A fault lasts until its disk is drawn again. */
static void next_fire_cb(struct sim_task *task)
{
    struct sim_scratch_faults *f = task->data;
    const struct sim_node *node = &f->cluster->nodes[sim_random_below(&f->random, f->cluster->n_nodes)];
    struct scratch_faults *fault = &node->group->process->scratch.faults;

    *fault = (struct scratch_faults){0};
    sim_world_log(f->cluster->world, "node %u: the scratch disk %s", node->label, draw_fault(&f->random, fault));
    sim_world_after(f->cluster->world, task, sim_random_below(&f->random, 2 * f->gap_us / f->cluster->n_nodes + 1));
}

void sim_scratch_faults_start(struct sim_scratch_faults *f, struct sim_cluster *cluster, uint64_t gap_us)
{
    *f = (struct sim_scratch_faults){
        .random = sim_random_fork(&cluster->random, 582), .next = {.data = f, .cb = next_fire_cb}, .gap_us = gap_us};
    if (sim_knobs.tiering.starts_ppm > 0 && sim_random_chance(&f->random, 800000)) {
        f->cluster = cluster;
        sim_world_after(cluster->world, &f->next, sim_random_below(&f->random, gap_us + 1));
    }
}

void sim_scratch_faults_stop(struct sim_scratch_faults *f)
{
    if (f->cluster == NULL) {
        return;
    }
    sim_world_cancel(f->cluster->world, &f->next);
    for (unsigned i = 0; i < f->cluster->n_nodes; i++) {
        f->cluster->nodes[i].group->process->scratch.faults = (struct scratch_faults){0};
    }
}
