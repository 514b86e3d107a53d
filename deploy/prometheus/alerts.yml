# Alerts for the page /metrics of Lockstep's nodes (option health-port). They expect a scrape job with the name lockstep.
# Those for connectors (lockstep-sync --metrics) expect a job with the name lockstep-sync.
# With several shards, give each target a label `shard`.
# docs/guides/monitor.md shows how to use this file.
groups:
  - name: lockstep
    rules:
      - alert: LockstepNodeDown
        expr: up{job="lockstep"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: "Read the node's log. The cluster serves clients while more than half of its nodes are up."

      # A pod that is deleted or not scheduled is no target, so it has no series `up` that could be 0.
      - alert: LockstepAllNodesGone
        expr: absent(up{job="lockstep"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus finds no node of Lockstep"
          description: "Check that the pods exist and are scheduled, and that the scrape job selects them."

      - alert: LockstepShardGone
        expr: count by (job, namespace, shard) (last_over_time(up{job="lockstep"}[1h])) unless on (job, namespace, shard) up
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "all nodes of a shard or a release have disappeared within the last hour"
          description: "Check that its pods exist and are scheduled. If you have removed it, silence this alert for an hour."

      - alert: LockstepNoSpareNode
        expr: sum by (job, shard) (up{job="lockstep"}) - floor(count by (job, shard) (up{job="lockstep"}) / 2) < 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the cluster can't survive another failure, or it has stopped"
          description: "Start the nodes that are down, or replace them."

      - alert: LockstepCritical
        expr: lockstep_warnings{severity="critical"} > 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows of critical warnings in the cluster"
          description: "lockstep status and the node's console say what is wrong, and what to do."

      - alert: LockstepTwoHistories
        expr: max by (job) (lockstep_warnings_by_code{code="two-histories"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "two clusters were founded from the same configuration"
          description: "Each lacks the writes of the other. Run lockstep status with the addresses of all hosts, and stop the wrong cluster."

      # A leader without a quorum steps down within seconds. Nodes of a sharded cluster count only if they have the label.
      - alert: LockstepTwoLeaders
        expr: sum by (job, shard, group) (lockstep_is_leader unless on (job, instance) (lockstep_shards{shard=""} >= 2)) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} nodes lead the same group"
          description: "Run lockstep status with the addresses of all hosts, and stop the wrong cluster."

      - alert: LockstepSlotOwners
        expr: max by (job) (lockstep_warnings_by_code{code=~"slots-unowned|slots-shared|shard-outdated"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "a shard has lost data, and slots have no owner or two"
          description: "lockstep status names the shard. Start it with its newest data directories, or recover it."

      - alert: LockstepProtectionDiffers
        expr: max by (job) (lockstep_warnings_by_code{code="protection-differs"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "a node lacks the password, TLS or certificate checks that other nodes have"
          description: "Every node serves all data. lockstep status names the node and the option."

      - alert: LockstepTlsRolloutUnfinished
        expr: max by (job) (lockstep_warnings_by_code{code="tls-rollout"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "only some nodes require TLS"
          description: "Finish the rollout, and remove peer-auth optional. lockstep status names the nodes."

      - alert: LockstepJobWaits
        expr: max by (job) (lockstep_warnings_by_code{code="job-waits"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "a change of topology makes no progress"
          description: "lockstep job list says what it waits for."

      - alert: LockstepOpenPort
        expr: max by (job) (lockstep_warnings_by_code{code="open-port"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a node is open to the network without a password"
          description: "Set requirepass, or give the option bind a private address."

      - alert: LockstepCertificateExpires
        expr: max by (job) (lockstep_warnings_by_code{code="certificate"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "the certificate of a node expires within 14 days, or has expired"
          description: "lockstep status names the node. It reads a new certificate without a restart."

      - alert: LockstepRestorePointOverdue
        expr: max by (job) (lockstep_warnings_by_code{code="restore-point"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the backup service has stored no new restore point in time"
          description: "Start lockstep autobackup, or read its log. lockstep status shows the age of the newest point."

      - alert: LockstepRehearsalFailing
        expr: max by (job) (lockstep_warnings_by_code{code="rehearsal"}) > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "the rehearsal of a restore has failed, or is overdue"
          description: >-
            lockstep autobackup --status names the cause.
            {{ with printf "min(lockstep_rehearsal_age_seconds{job='%s'} >= 0)" $labels.job | query }}The last good one is
            {{ . | first | value | humanizeDuration }} old.{{ else }}None has succeeded so far.{{ end }}

      - alert: LockstepNodeNotAdmitted
        expr: lockstep_warnings_by_code{code=~"waiting-for-init|refused|shard-unconfirmed"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports a node that serves no clients: {{ $labels.code }}"
          description: "The node waits for lockstep init, is refused, or its shard is not confirmed. lockstep status says what to do."

      - alert: LockstepNoLeader
        expr: lockstep_has_leader == 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader{{ if $labels.group }} of the group {{ $labels.group }}{{ end }}"
          description: "Clients of this node can't write. Check that more than half of the nodes are up and reach each other."

      - alert: LockstepShardDown
        expr: lockstep_shards_without_leader > 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches no leader in {{ $value }} of the shards"
          description: "Its clients can't use the keys of these shards. lockstep shard status names them."

      - alert: LockstepSlotsLocked
        expr: lockstep_shard_locked_seconds >= 10
        labels: {severity: critical}
        annotations:
          summary: "A transaction has locked slots of {{ $labels.instance }} for {{ $value }} s"
          description: "Their keys wait for the leader of the shard first. Start its nodes, or repair the network to them."

      - alert: LockstepShardUnchecked
        expr: lockstep_shards_unchecked > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not know the health of {{ $value }} of the shards"
          description: "They are out of reach, or run a version before 0.4.0. lockstep status names them."

      - alert: LockstepMovesAbort
        expr: increase(lockstep_shard_moves_aborted_total[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps aborting moves of slots"
          description: "lockstep shard status and the node's log say why. Clients are served meanwhile."

      - alert: LockstepMergeLags
        expr: lockstep_merge_lag_seconds > 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks the writes of {{ $labels.group }} of the last {{ $value | humanizeDuration }}"
          description: "Clients go on writing merge prefixes. lockstep region status shows which regions are cut off or resync."

      - alert: LockstepRegionClocksApart
        expr: lockstep_merge_clock_skew_seconds > 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the clocks of {{ $labels.instance }} and {{ $labels.group }} are {{ $value | humanizeDuration }} apart"
          description: "The region that is ahead wins conflicts, and sees keys expire early. Synchronise the clocks."

      - alert: LockstepSharesFrozen
        expr: lockstep_merge_frozen_units > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} units of bounded counters are frozen"
          description: "They are the shares of a lost region. lockstep region status says how to release them."

      - alert: LockstepManyElections
        expr: changes(lockstep_term[15m]) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} elections within 15 minutes"
          description: "Look for lost links, slow disks and busy CPUs, or raise election-timeout-ms."

      - alert: LockstepDataDiffers
        expr: lockstep_quarantined > 0
        labels: {severity: critical}
        annotations:
          summary: "the data of {{ $labels.instance }} differs from that of the majority"
          description: "The node answers no reads until it has taken the data of the leader. Check its memory and its disk."

      - alert: LockstepDamageFound
        expr: increase(lockstep_damaged_files_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found damaged files"
          description: "The node repairs them by itself. lockstep status names the last one. Check the disk."

      - alert: LockstepRepairUnfinished
        expr: lockstep_repair_state > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been repairing its files for 15 minutes"
          description: "Restart no node meanwhile. lockstep status says what the repair waits for."

      - alert: LockstepRepairBlocked
        expr: max by (job, code) (lockstep_warnings_by_code{code=~"repair-waits|entries-lost"}) > 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "no running node has an intact copy of some log entries: {{ $labels.code }}"
          description: "Start all nodes, and replace none. lockstep status names the entries, and the node that may have them."

      - alert: LockstepDiskFailing
        expr: lockstep_recent_repairs >= 2
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} damages files again and again"
          description: "Replace the disk. lockstep status says how to replace the node."

      - alert: LockstepScrubOverdue
        expr: lockstep_scrub_age_seconds > 604800
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} last read all of its files back {{ $value | humanizeDuration }} ago"
          description: "Damage may go unnoticed. Raise scrub-rate."

      - alert: LockstepDiskFull
        expr: lockstep_disk_full > 0
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} is full"
          description: "If no other node has disk space, writes that add data get -NOSPACE."

      - alert: LockstepAuditLogFails
        expr: lockstep_audit_log_failing + increase(lockstep_audit_log_lost_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't write its audit log"
          description: "Lines wait in memory, and are lost when there are too many. The node's log says why."

      - alert: LockstepSnapshotsFail
        expr: increase(lockstep_snapshots_failed_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't write snapshots"
          description: "The log on disk grows until one succeeds. The node's log says why it fails."

      - alert: LockstepHandedOver
        expr: increase(lockstep_handovers_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gave leadership away by itself"
          description: "Its disk is full, or it is half broken. `lockstep status` says why."

      - alert: LockstepHalfBroken
        expr: max by (job, code) (lockstep_warnings_by_code{code=~"hung-disk|slow-disk|slow-cpu|slow-links|slow-link|broken-link"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "a node or link is half broken: {{ $labels.code }}"
          description: "lockstep status names it."

      - alert: LockstepScratchDisk
        expr: max by (job) (lockstep_warnings_by_code{code="scratch-disk"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the scratch disk of a node is full, failing, hung or slow"
          description: "That is the disk of tier-dir. No data is lost. lockstep status names the node."

      - alert: LockstepSlowDisk
        expr: lockstep_log_write_seconds > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} needs {{ $value | humanizeDuration }} for a write to its log"
          description: "Every write of a client waits until a majority of the nodes has stored it."

      - alert: LockstepFallsBehind
        expr: lockstep_commit_index - lockstep_applied_index > 10000
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} log entries still to apply"
          description: "Its CPU may be busy. Reads from its memory wait or are forwarded."

      - alert: LockstepMemoryNearlyFull
        expr: lockstep_memory_logical_bytes{job="lockstep"} / redis_memory_max_bytes{job="lockstep"} > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of maxmemory is used"
          description: "At 100 %, writes that add data get -OOM, or keys are evicted if maxmemory-policy says so."

      - alert: LockstepDatabaseNearlyFull
        expr: max by (job) (lockstep_warnings_by_code{code="database-limit"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a database whose keys can't be evicted is near its limit, or above it"
          description: "Above its limit in database-limits, writes that add to it get -OOM. lockstep status names it."

      - alert: LockstepUserKeepsOthersWaiting
        expr: max by (job) (lockstep_warnings_by_code{code="busy-user"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the long commands of one user delay the writes of others"
          description: "lockstep status names the user, and lockstep trace shows its commands."

      - alert: LockstepLedgersFillMemory
        expr: lockstep_ledger_room_bytes / lockstep_ledger_growth_bytes_per_second < 21600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "ledgers fill the memory of {{ $labels.instance }} in {{ $value | humanizeDuration }}"
          description: "Other keys may be evicted before that. Check that the ledgers have KEEP, and that their archivers run."

      - alert: LockstepLedgersFull
        expr: lockstep_ledger_full_seconds == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "ledgers have filled the memory of {{ $labels.instance }}"
          description: "Transfers get -OOM. Start the archiver, or set a shorter KEEP: both work on a full node."

      - alert: LockstepLedgerConsumerLags
        expr: lockstep_ledger_lag_seconds > 600
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "a consumer of a ledger lags by {{ $value | humanizeDuration }}"
          description: "The journal grows until its archiver is back. lockstep status names both."

      - alert: LockstepLedgerUnarchived
        expr: lockstep_ledgers_unarchived > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} ledgers have KEEP but no consumer"
          description: "They are not trimmed. Start an archiver, or set NOARCHIVE."

      - alert: LockstepClientsRefused
        expr: increase(redis_rejected_connections_total{job="lockstep"}[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses connections"
          description: "It has as many clients as maxclients and its limit of open files allow."

      - alert: LockstepUnknownOutcomes
        expr: rate(lockstep_unknown_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "clients of {{ $labels.instance }} get -UNKNOWN"
          description: "These writes were perhaps executed. Look for elections and lost links in the log."

  - name: lockstep-sync
    rules:
      - alert: LockstepSyncDown
        expr: up{job="lockstep-sync"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the connector at {{ $labels.instance }} is down"
          description: "The last line of its log says what to do. A standby takes over, if there is one."

      # A connector that has exited has no metrics, so those of the last hour say that it exists.
      - alert: LockstepSyncStopped
        expr: >-
          group by (job, name) (last_over_time(lockstep_sync_active[1h]))
          unless max by (job, name) (lockstep_sync_active) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "no copy of the connector {{ $labels.name }} is active"
          description: "Its destination grows stale, and a replication slot keeps WAL. Its log says why."

      - alert: LockstepSyncLags
        expr: max by (job, name) (lockstep_sync_lag_seconds) > 30
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the connector {{ $labels.name }} lags by {{ $value | humanizeDuration }}"
          description: "Its log names errors, copies and tables that need SQL. Otherwise look for an open Kafka transaction, or divide the work."

      - alert: LockstepSyncSkips
        expr: sum by (job, name) (increase(lockstep_sync_skipped_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "the connector {{ $labels.name }} skips changes"
          description: "Keys are missing or stale. The warnings in its log say what to change."
