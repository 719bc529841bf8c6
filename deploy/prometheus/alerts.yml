# Alerts for Prometheus. Limits are for a start: what is normal depends on disks and load.
groups:
  - name: waymark
    rules:
      - alert: WaymarkNodeDown
        expr: up{job="waymark"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Its partitions are served by other nodes as long as a majority of their replicas lives.

      - alert: WaymarkNodeNotReady
        expr: waymark_node_ready == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} runs and does not serve"
          description: One of its replicas does not run or knows no leader. `waymark cluster health` names it.

      - alert: WaymarkClockSkew
        expr: abs(waymark_clock_skew_seconds) > 2
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "the clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off"
          description: Set it and keep it synchronised. As a leader, the node dates and checks records by it, unless a majority is minutes away.

      - alert: WaymarkOfflinePartitions
        expr: max(waymark_partitions_offline) > 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} partitions have no leader or no majority"
          description: They take and give no records until a majority of their replicas is back. `waymark cluster health` says what brings it back.

      - alert: WaymarkUnderReplicatedPartitions
        expr: sum(waymark_partitions_under_replicated) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} partitions lack a replica that keeps up"
          description: A node is down or catches up. Another loss may take partitions offline.

      - alert: WaymarkMoveStalled
        expr: max(waymark_replica_moves_stalled) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} moves of replicas make no progress"
          description: A removal or the balance waits for them. `waymark cluster moves` names their nodes.

      - alert: WaymarkAcknowledgedEntriesLost
        expr: increase(waymark_raft_reversions_total[1h]) > 0
        labels:
          severity: critical
        annotations:
          summary: "a follower of {{ $labels.instance }} has lost entries that it acknowledged"
          description: Its disk lies, or an older copy of it was put back. The log of {{ $labels.instance }} names the replica.

      - alert: WaymarkDiskNearlyFull
        expr: waymark_disk_free_bytes / waymark_disk_size_bytes < 0.15
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left"
          description: Give it a larger disk, tier large topics, or shorten the retention of those that are not tiered.

      - alert: WaymarkDiskFullSoon
        expr: predict_linear(waymark_disk_free_bytes[6h], 24 * 3600) < 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "the disk of {{ $labels.instance }} is full within a day at this rate"

      - alert: WaymarkDiskFull
        expr: min by (instance) (waymark_disk_room) == 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no room for more records"
          description: Once a majority of the replicas has none, records are refused. `waymark cluster health` names the folder, the free bytes and the mark. Free space; service comes back by itself.

      - alert: WaymarkJournalSyncSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(waymark_journal_sync_duration_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "1 of 100 journal syncs of {{ $labels.instance }} takes more than {{ $value | humanizeDuration }}"
          description: Every acknowledgement waits for a majority of such disks. At twice the election timeout a leader gives up.

      - alert: WaymarkNodeSlow
        expr: waymark_node_slow > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is much slower than its peers"
          description: Other nodes lead in its place, but the loss of one of them would slow every acknowledgement. `waymark cluster health` blames its disk or its process.

      - alert: WaymarkDiskHangs
        expr: waymark_journal_wait_seconds > 10
        labels:
          severity: critical
        annotations:
          summary: "a write to the journal of {{ $labels.instance }} has waited for {{ $value | humanizeDuration }}"
          description: The node acknowledges nothing meanwhile. If a majority of the disks hangs, writing stops. Check the disk and the kernel's log.

      - alert: WaymarkCheckpointsFail
        expr: increase(waymark_checkpoint_failures_total[15m]) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot write checkpoints"
          description: Its journal grows until the disk is full. Its log says what the disk answered.

      - alert: WaymarkCompactionFails
        expr: increase(waymark_compaction_failures_total[1h]) > 2
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot compact a partition"
          description: The partition grows until a pass succeeds. waymark cluster health names it, and the cause.

      - alert: WaymarkBucketFails
        expr: waymark_bucket_failing == 1 or waymark_bucket_claim_held == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot use the bucket"
          description: Old segments stay on the disks, and readers of offloaded records may wait. `waymark cluster bucket` names the cause.

      - alert: WaymarkOffloadedRecordsDamaged
        expr: waymark_bucket_damaged_bundles > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has met a missing or damaged object in the bucket"
          description: Reads of its records are refused, and no node has a copy. `waymark cluster health` names the object.

      - alert: WaymarkBackupIncomplete
        expr: min without (instance) (waymark_backup_restorable) == 0
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "The backup {{ $labels.backup }} cannot be restored whole"
          description: It lacks objects, or none of its runs has finished. `waymark cluster bucket` says which.

      - alert: WaymarkBackupOld
        # Only the newest backup counts, because older ones are kept on purpose. Two days suit a nightly one.
        expr: time() - max without (instance, backup) (waymark_backup_timestamp_seconds) > 2 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The newest backup in the bucket is more than two days old
          description: Its runs fail, or nothing starts them. `waymark cluster bucket` shows the age of each backup.

      - alert: WaymarkUploadBacklogGrows
        # After six hours of steady growth, half an hour adds less than a tenth. So a gibibyte counts too.
        expr: >-
          min_over_time(waymark_bucket_backlog_bytes[30m]) > 1.1 * min_over_time(waymark_bucket_backlog_bytes[30m] offset 30m)
          or min_over_time(waymark_bucket_backlog_bytes[30m]) > 2 ^ 30 + min_over_time(waymark_bucket_backlog_bytes[30m] offset 30m)
        for: 45m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} falls behind with its uploads, by {{ $value | humanize1024 }}B"
          description: Its disk fills meanwhile. Check the bucket with `waymark cluster bucket`, or raise bucket.upload_rate.

      # Every node reports each tenant, and one that lacks reports counts too little.
      - alert: WaymarkTenantNearlyFull
        expr: max by (job, prefix) (waymark_tenant_stored_bytes / waymark_tenant_max_stored_bytes) >= 0.8
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "the topics under {{ $labels.prefix }} store {{ $value | humanizePercentage }} of their limit"
          description: At the limit, new records are refused. Delete records, shorten the retention, or raise the limit with `waymark quota set`.

      - alert: WaymarkTenantFull
        expr: max by (job, prefix) (waymark_tenant_stored_bytes / waymark_tenant_max_stored_bytes) >= 1
        labels:
          severity: critical
        annotations:
          summary: "the topics under {{ $labels.prefix }} take no more records"
          description: Their producers get POLICY_VIOLATION. Delete records, or raise the limit with `waymark quota set`.

      - alert: WaymarkTenantPartitionsNearLimit
        expr: max by (job, prefix) (waymark_tenant_partitions / waymark_tenant_max_partitions) >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the topics under {{ $labels.prefix }} have {{ $value | humanizePercentage }} of their partitions"
          description: At the limit, new topics and partitions are refused. Delete topics, or raise the limit with `waymark quota set`.

      - alert: WaymarkTransactionOpenTooLong
        expr: waymark_transaction_oldest_open_seconds > 900
        labels:
          severity: warning
        annotations:
          summary: "A transaction on {{ $labels.instance }} has been open for {{ $value | humanizeDuration }}"
          description: Readers of committed records wait for it until its timeout. waymark transaction list names it, and its client.

      - alert: WaymarkJournalDamaged
        expr: waymark_journal_damaged_parts_total > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} found its journal damaged"
          description: What it took was fetched from other nodes, or the replica does not run. The disk loses what was written; replace it.

      - alert: WaymarkReplicaDoubtful
        expr: waymark_doubtful_replicas > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has replicas that must be replaced"
          description: Damage took what they voted or acknowledged last. `waymark cluster health` names them; their shards have one replica less.

      - alert: WaymarkDamageNotRepaired
        expr: waymark_damaged_ranges_open > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has damaged bytes that no other node gives again"
          description: Reads of them are refused. `waymark cluster health` names files and offsets.

      - alert: WaymarkRefusesBatches
        expr: rate(waymark_admission_refusals_total[5m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses batches: its disk is slower than its producers"
          description: Producers wait and repeat; nothing is lost. More partitions on more nodes share the load.

      - alert: WaymarkKafkaClientsRefused
        expr: increase(waymark_kafka_connections_refused_total[10m]) > 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} closes connections of Kafka's clients"
          description: Its log says whose and why, mostly because their security.protocol is not the listener's.

      - alert: WaymarkCertificateExpiresSoon
        expr: waymark_tls_certificate_expiry_seconds{certificate!="ca"} - time() < 30 * 86400
        labels:
          severity: warning
        annotations:
          summary: "the {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: Renew it, for example with `waymark cert renew`. The node takes the new files without a restart.

      # A new CA must reach every client before the old one ends, and that takes months.
      - alert: WaymarkCaExpiresSoon
        expr: waymark_tls_certificate_expiry_seconds{certificate="ca"} - time() < 180 * 86400
        labels:
          severity: warning
        annotations:
          summary: "the CA of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: Add a new CA, for example with `waymark cert rotate`. Give it to all nodes and clients, then renew the certificates.

      # For a moment, a new certificate may lie beside the old key.
      - alert: WaymarkTlsFilesRefused
        expr: waymark_tls_files_refused > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses its TLS files"
          description: It keeps its old certificates, and may not start again with these files. `waymark cluster health` says what is wrong.

      - alert: WaymarkAuditGap
        expr: increase(waymark_audit_missing_records_total[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "The audit topic lacks records of {{ $labels.instance }}: {{ $labels.cause }}"
          description: "`waymark audit show --type gap` says how many, and of which kind."

      - alert: WaymarkAuditStalled
        expr: waymark_audit_writes_failing == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot write the audit topic"
          description: Its records wait in memory, and a gap follows. The node's log has the cause.

      - alert: WaymarkManyFailedLogins
        expr: increase(waymark_failed_logins_total[5m]) > 50
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses more than ten logins a minute"
          description: A client has an old password or token, or somebody guesses. The node's log has the names and addresses.

      # A group counts as in use while it had a member within the last week: one that was left for good keeps its offsets, and
      # nobody waits for it.
      - record: waymark:group_in_use
        expr: max by (group) (max_over_time(waymark_group_members[7d])) > 0

      # Where a topic keeps records for an hour or less, a group that keeps up always has less than an hour left. So it also has
      # to be further behind than the time that is left.
      - alert: WaymarkGroupLosesRecordsSoon
        expr: >-
          min by (group, topic) (
            waymark_group_until_loss_seconds < 3600
            and waymark_group_until_loss_seconds <= waymark_group_lag_seconds
          )
          and on (group) waymark:group_in_use
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "group {{ $labels.group }} has {{ $value | humanizeDuration }} until retention removes unread records of {{ $labels.topic }}"
          description: Let it catch up, lengthen retention.ms, or name it in retention.hold.groups of the topic.

      - alert: WaymarkGroupLostRecords
        expr: >-
          sum by (group, topic) (
            max_over_time(waymark_group_lost_records[1h]) - min_over_time(waymark_group_lost_records[1h])
          ) > 0
          and on (group) waymark:group_in_use
        labels:
          severity: critical
        annotations:
          summary: "retention removed {{ $value }} records of {{ $labels.topic }} within an hour before group {{ $labels.group }} read them"
          description: Lengthen retention.ms, or name the group in retention.hold.groups of the topic.

      - alert: WaymarkGroupFallsBehind
        expr: >-
          max by (group) (waymark_group_lag_seconds) > 300
          and sum by (group) (waymark_group_catching_up) <= 0
          and on (group) waymark:group_in_use
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "group {{ $labels.group }} is {{ $value | humanizeDuration }} behind and does not catch up"
          description: "`waymark group explain` says what happened to it."

      - alert: WaymarkGroupsUnwatched
        expr: waymark_groups_unwatched > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} exports no series for the partitions of {{ $value }} groups, so their alerts cannot fire"
          description: "`waymark cluster health` says whether groups with members are among them, and what to do. The usual cause is abandoned groups."

      # Without the instance, so that a new coordinator continues the series.
      - record: waymark:group_given_up_records
        expr: max by (group, topic, partition) (waymark_group_given_up_records_total)

      # A rate would miss the records that were given up before the first scrape, or while the series was absent.
      - alert: WaymarkJobsGivenUp
        expr: >-
          sum by (group, topic) (
            waymark:group_given_up_records > 0
            unless (
              waymark:group_given_up_records == last_over_time(waymark:group_given_up_records[1d] offset 1h)
              and changes(waymark:group_given_up_records[1h]) == 0
            )
          )
        labels:
          severity: warning
        annotations:
          summary: "group {{ $labels.group }} has given up jobs of {{ $labels.topic }} within an hour"
          description: "`waymark group lag` counts them. Mend the worker, and bring back those with dead letters by `waymark group redrive`."

      - alert: WaymarkTeamMistake
        expr: sum by (cause) (waymark_team_mistakes) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A team's work waits because of its settings or its programs: {{ $labels.cause }}"
          description: "A note of `waymark cluster health` names the cure. Restarts and upgrades can go on."

      # A group that gives up many records has some dead ones at every moment, but its start offset moves on.
      - alert: WaymarkDeadLettersWait
        expr: >-
          sum by (group) (
            waymark_group_dead_records > 0
            and changes(waymark_group_committed_offset[2m]) == 0
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} dead letters of group {{ $labels.group }} cannot be written"
          description: "`waymark group explain` names the cause. A partition pauses once they fill share.partition.max.record.locks."

      - alert: WaymarkMirrorLags
        expr: max by (topic) (waymark_mirror_lag_seconds) > 300
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "the mirror of {{ $labels.topic }} is {{ $value | humanizeDuration }} behind its source"
          description: "`waymark mirror status` shows its progress, and whether its process runs."

      - alert: WaymarkMirrorNeedsAnOperator
        expr: >-
          max by (topic) (waymark_mirror_problem) > 0
          or max by (topic) (
            max_over_time(waymark_mirror_missed_offsets[1h]) - min_over_time(waymark_mirror_missed_offsets[1h])
          ) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "the mirror of {{ $labels.topic }} has stopped, or has missed records"
          description: "`waymark mirror status` names the cause and the cure."

      - alert: WaymarkMirrorOffsetsStall
        expr: max by (mirror) (waymark_mirror_offsets_age_seconds) > 120
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "the offsets of mirror {{ $labels.mirror }} are {{ $value | humanizeDuration }} old"
          description: "A failover would repeat that much work, and the disks fill. `waymark mirror status` names the cause."

      - alert: WaymarkMirrorReportsProblems
        expr: max by (mirror) (waymark_mirror_reported_problems) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "mirror {{ $labels.mirror }} does not copy everything"
          description: "`waymark mirror status` names each topic and group, with the cure."

      - alert: WaymarkClusterFenced
        expr: max by (job) (waymark_standby_term{role="fenced"}) > 0
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "the cluster is fenced, so its pair has no standby"
          description: "Finish or cancel `waymark standby switch`. After a failover, run `waymark standby rejoin`."

      - alert: WaymarkStandbyErasurePending
        expr: max by (job) (waymark_standby_pending_erasures) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "the standby may still have a value that the main cluster has erased"
          description: "`waymark standby check` names the topic and the cause."
