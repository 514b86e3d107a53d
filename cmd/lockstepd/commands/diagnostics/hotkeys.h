/* The samples that HOTKEYS collects (services.collection). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_COMMANDS_DIAGNOSTICS_HOTKEYS_H
#define LOCKSTEP_LOCKSTEPD_COMMANDS_DIAGNOSTICS_HOTKEYS_H

struct sessions;

/* Frees the collected samples, if there are any. */
void hotkeys_free(struct sessions *sessions);

#endif
