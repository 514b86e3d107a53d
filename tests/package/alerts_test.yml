# For `promtool test rules`: the alerts about missing pods, invariants, merge prefixes, ledgers and connectors fire when they should, and only then.
rule_files: [../../deploy/prometheus/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="lockstep", shard="first", instance="a"}', values: 1 stale}
      - {series: 'up{job="lockstep", shard="first", instance="b"}', values: 1x9 stale}
      - {series: 'up{job="lockstep", shard="shard-1", instance="c"}', values: 1x4 stale}
    alert_rule_test:
      - {alertname: LockstepShardGone, eval_time: 4m}
      - alertname: LockstepShardGone
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, job: lockstep, shard: shard-1}
            exp_annotations:
              summary: all nodes of a shard or a release have disappeared within the last hour
              description: Check that its pods exist and are scheduled. If you have removed it, silence this alert for an hour.
      - {alertname: LockstepAllNodesGone, eval_time: 8m}
      - alertname: LockstepAllNodesGone
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: lockstep}
            exp_annotations:
              summary: Prometheus finds no node of Lockstep
              description: Check that the pods exist and are scheduled, and that the scrape job selects them.
  - interval: 1m
    input_series:
      - {series: 'lockstep_merge_lag_seconds{instance="a", group="us+"}', values: 1 60 120 180 1}
      - {series: 'lockstep_merge_lag_seconds{instance="a", group="asia+"}', values: 1 1 1 30 1}
      - {series: 'lockstep_merge_clock_skew_seconds{instance="a", group="us+"}', values: 0.9x4}
      - {series: 'lockstep_merge_clock_skew_seconds{instance="a", group="asia+"}', values: 5x4}
      - {series: 'lockstep_merge_frozen_units{instance="a"}', values: 0 7x12}
    alert_rule_test:
      - alertname: LockstepMergeLags
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, group: us+}
            exp_annotations:
              summary: a lacks the writes of us+ of the last 3m 0s
              description: Clients go on writing merge prefixes. lockstep region status shows which regions are cut off or resync.
      - {alertname: LockstepMergeLags, eval_time: 4m}
      - alertname: LockstepRegionClocksApart
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, group: asia+}
            exp_annotations:
              summary: the clocks of a and asia+ are 5s apart
              description: The region that is ahead wins conflicts, and sees keys expire early. Synchronise the clocks.
      - {alertname: LockstepSharesFrozen, eval_time: 5m}
      - alertname: LockstepSharesFrozen
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: 7 units of bounded counters are frozen
              description: They are the shares of a lost region. lockstep region status says how to release them.
  # users: its standby takes over. carts: its only copy exits. orders: it retries. stock: its initial copy runs.
  - interval: 1m
    input_series:
      - {series: 'up{job="lockstep", instance="node1"}', values: 1x70}
      - {series: 'up{job="lockstep", instance="node2"}', values: 1x70}
      - {series: 'up{job="lockstep", instance="node3"}', values: 1x70}
      - {series: 'up{job="lockstep-sync", instance="c"}', values: 1 0x5}
      - {series: 'up{job="lockstep-sync", instance="b"}', values: 1x6}
      - {series: 'lockstep_sync_active{job="s", name="users", instance="a"}', values: 1 stale}
      - {series: 'lockstep_sync_active{job="s", name="users", instance="b"}', values: 0 1x5}
      - {series: 'lockstep_sync_active{job="s", name="carts", instance="c"}', values: 1 stale}
      - {series: 'lockstep_sync_active{job="s", name="orders", instance="d"}', values: 1 0 0 0 0 1}
      - {series: 'lockstep_sync_lag_seconds{job="s", name="orders", instance="d"}', values: 0 60 120 180 240 0}
      - {series: 'lockstep_sync_lag_seconds{job="s", name="stock", instance="e"}', values: 0+60x5}
      - {series: 'lockstep_sync_copying{job="s", name="stock", instance="e"}', values: 1x5}
      - {series: 'lockstep_sync_skipped_total{job="s", name="users", instance="b"}', values: 0 0 1x3}
    promql_expr_test:
      - expr: count by (alertname, name, instance) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="LockstepSyncDown", instance="c"}', value: 1}
          - {labels: '{alertname="LockstepSyncStopped", name="carts"}', value: 1}
          - {labels: '{alertname="LockstepSyncStopped", name="orders"}', value: 1}
          - {labels: '{alertname="LockstepSyncLags", name="orders"}', value: 1}
          - {labels: '{alertname="LockstepSyncLags", name="stock"}', value: 1}
          - {labels: '{alertname="LockstepSyncSkips", name="users"}', value: 1}
      - expr: count(ALERTS{name="orders"})
        eval_time: 5m
  - interval: 1m
    input_series:
      - {series: 'lockstep_ledger_room_bytes{instance="a"}', values: 3600000x20}
      - {series: 'lockstep_ledger_growth_bytes_per_second{instance="a"}', values: 1000x17 0 0 0}
      - {series: 'lockstep_ledger_room_bytes{instance="no ledgers"}', values: 0x20}
      - {series: 'lockstep_ledger_growth_bytes_per_second{instance="no ledgers"}', values: 0x20}
      - {series: 'lockstep_ledger_full_seconds{instance="a"}', values: -1 -1 -1 60 0 0}
      - {series: 'lockstep_ledger_lag_seconds{instance="a"}', values: 0+60x20}
      - {series: 'lockstep_ledgers_unarchived{instance="a"}', values: 2x20}
    alert_rule_test:
      - {alertname: LockstepLedgersFillMemory, eval_time: 19m}
      - alertname: LockstepLedgersFillMemory
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: ledgers fill the memory of a in 1h 0m 0s
              description: "Other keys may be evicted before that. Check that the ledgers have KEEP, and that their archivers run."
      - {alertname: LockstepLedgersFull, eval_time: 2m}
      - alertname: LockstepLedgersFull
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: ledgers have filled the memory of a
              description: "Transfers get -OOM. Start the archiver, or set a shorter KEEP: both work on a full node."
      - {alertname: LockstepLedgerConsumerLags, eval_time: 10m}
      - alertname: LockstepLedgerConsumerLags
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: a consumer of a ledger lags by 15m 0s
              description: "The journal grows until its archiver is back. lockstep status names both."
      - {alertname: LockstepLedgerUnarchived, eval_time: 5m}
      - alertname: LockstepLedgerUnarchived
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: 2 ledgers have KEEP but no consumer
              description: "They are not trimmed. Start an archiver, or set NOARCHIVE."
  # a and b: an election in shard first. c and d: both go on leading shard blue.
  - interval: 1m
    input_series:
      - {series: 'up{job="lockstep", instance="node1"}', values: 1x70}
      - {series: 'up{job="lockstep", instance="node2"}', values: 1x70}
      - {series: 'up{job="lockstep", instance="node3"}', values: 1x70}
      - {series: 'lockstep_is_leader{job="l", shard="first", instance="a"}', values: 1 1 0x70}
      - {series: 'lockstep_is_leader{job="l", shard="first", instance="b"}', values: 0 1 1x70}
      - {series: 'lockstep_is_leader{job="l", shard="blue", instance="c"}', values: 1x72}
      - {series: 'lockstep_is_leader{job="l", shard="blue", instance="d"}', values: 1x10 0x60}
      - {series: 'lockstep_is_leader{job="unlabelled", instance="e"}', values: 1x72}
      - {series: 'lockstep_is_leader{job="unlabelled", instance="f"}', values: 1x72}
      - {series: 'lockstep_shards{job="l", shard="blue", instance="c"}', values: 2x72}
      - {series: 'lockstep_shards{job="unlabelled", instance="e"}', values: 2x72}
      - {series: 'lockstep_shards{job="unlabelled", instance="f"}', values: 2x72}
      - {series: 'lockstep_warnings_by_code{job="l", instance="a", code="two-histories"}', values: 0 1x9 0x60}
      - {series: 'lockstep_warnings_by_code{job="l", instance="b", code="two-histories"}', values: 0 1x9 0x60}
      - {series: 'lockstep_warnings_by_code{job="l", instance="a", code="slots-unowned"}', values: 0 1x9 0x60}
      - {series: 'lockstep_warnings_by_code{job="l", instance="a", code="protection-differs"}', values: 0 1x9 0x60}
      - {series: 'lockstep_warnings_by_code{job="l", instance="a", code="open-port"}', values: 0 1x9 0x60}
      - {series: 'lockstep_warnings_by_code{job="l", instance="a", code="certificate"}', values: 0 1x9 0x60}
      - {series: 'lockstep_warnings_by_code{job="l", instance="a", code="waiting-for-init"}', values: 0 1x9 0x60}
      - {series: 'lockstep_warnings_by_code{job="l", instance="a", code="tls-rollout"}', values: 0 1x70}
      - {series: 'lockstep_warnings_by_code{job="l", instance="a", code="job-waits"}', values: 0 1x70}
      - {series: 'lockstep_warnings_by_code{job="l", instance="a", code="database-limit"}', values: 0 1x9 0x60}
      - {series: 'lockstep_warnings_by_code{job="l", instance="a", code="busy-user"}', values: 0 1x9 0x60}
      - {series: 'lockstep_warnings_by_code{job="l", instance="a", code="slow-cpu"}', values: 0 1x9 0x60}
    promql_expr_test:
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing", alertname="LockstepTwoLeaders"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="LockstepTwoLeaders", shard="blue"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="LockstepTwoHistories"}', value: 1}
          - {labels: '{alertname="LockstepTwoLeaders"}', value: 1}
          - {labels: '{alertname="LockstepSlotOwners"}', value: 1}
          - {labels: '{alertname="LockstepProtectionDiffers"}', value: 1}
          - {labels: '{alertname="LockstepOpenPort"}', value: 1}
          - {labels: '{alertname="LockstepDatabaseNearlyFull"}', value: 1}
          - {labels: '{alertname="LockstepUserKeepsOthersWaiting"}', value: 1}
          - {labels: '{alertname="LockstepHalfBroken"}', value: 1}
          - {labels: '{alertname="LockstepCertificateExpires"}', value: 1}
          - {labels: '{alertname="LockstepNodeNotAdmitted"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="LockstepTlsRolloutUnfinished"}', value: 1}
          - {labels: '{alertname="LockstepJobWaits"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'up{job="lockstep", instance="node1"}', values: 1x70}
      - {series: 'up{job="lockstep", instance="node2"}', values: 1x70}
      - {series: 'up{job="lockstep", instance="node3"}', values: 1x70}
      - {series: 'lockstep_warnings_by_code{job="dead", instance="a", code="restore-point"}', values: 0 1x9 0x9}
      - {series: 'lockstep_warnings_by_code{job="dead", instance="b", code="restore-point"}', values: 0x20}
      - {series: 'lockstep_warnings_by_code{job="late", instance="c", code="restore-point"}', values: 0x4 1 0x14}
      - {series: 'lockstep_warnings_by_code{job="never", instance="d", code="restore-point"}', values: 0x20}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="LockstepRestorePointOverdue", job="dead"}', value: 1}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: 'up{job="lockstep", instance="node1"}', values: 1x70}
      - {series: 'up{job="lockstep", instance="node2"}', values: 1x70}
      - {series: 'up{job="lockstep", instance="node3"}', values: 1x70}
      - {series: 'lockstep_warnings_by_code{job="failing", instance="a", code="rehearsal"}', values: 1x30}
      - {series: 'lockstep_rehearsal_age_seconds{job="failing", instance="a"}', values: 7200x30}
      - {series: 'lockstep_warnings_by_code{job="retried", instance="b", code="rehearsal"}', values: 1x10 0x20}
    alert_rule_test:
      - eval_time: 25m
        alertname: LockstepRehearsalFailing
        exp_alerts:
          - exp_labels: {job: failing, severity: warning}
            exp_annotations:
              summary: "the rehearsal of a restore has failed, or is overdue"
              description: "lockstep autobackup --status names the cause. The last good one is 2h 0m 0s old."
