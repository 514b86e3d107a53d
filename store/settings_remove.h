/* `lockstep.settings remove` (settings.h) deletes those of the settings that have the given values. */
#ifndef LOCKSTEP_STORE_SETTINGS_REMOVE_H
#define LOCKSTEP_STORE_SETTINGS_REMOVE_H

#define STORE_LEVEL_SETTINGS_REMOVE 10u

#endif
