/* Tenants are users that are limited to databases. The store knows no users, but charges two pools to those who fill
 * them: loaded scripts to a tenant's id (store/script/texts.h), and idempotency records to a database
 * (store/guards/idmp_record.h). Constants only. */
#ifndef LOCKSTEP_STORE_TENANTS_H
#define LOCKSTEP_STORE_TENANTS_H

/* A group has this setting while the cluster has tenants. It is only added once all groups of all shards have
 * LEVEL_TENANTS, so the new formats may then be sent to any of them. */
#define STORE_TENANTS_SETTING "has-tenants"

#endif
