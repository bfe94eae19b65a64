# Rules for Prometheus. Every node tells how it sees the whole cluster: the worst word counts.
groups:
  - name: holdfast
    rules:
      # These two leave out maintenance, which is planned, and four codes that the alerts below cover with better timing.
      - alert: HoldfastCriticalFinding
        expr: max by (code) (holdfast_findings{severity="critical",code!~"maintenance|unavailable|degraded|loss|paused"}) > 0
        # Longer than a restart.
        for: 5m
        labels: { severity: page }
        annotations:
          summary: The cluster has a critical finding with the code {{ $labels.code }}
          do: "`holdfast doctor` prints the problem and its remedy. See docs/doctor.md#findings."
      - alert: HoldfastWarningFinding
        expr: max by (code) (holdfast_findings{severity="warning",code!~"maintenance|unavailable|degraded|loss|paused"}) > 0
        # Longer than a reboot, a rotation or a rolling upgrade.
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: The cluster has a warning with the code {{ $labels.code }}
          do: "`holdfast doctor` prints the problem and its remedy. See docs/doctor.md#findings."
      - alert: HoldfastPartitionsUnavailable
        # Where all nodes are down, nobody tells anything.
        expr: max(holdfast_partitions{state="unavailable"}) > 0 or absent(holdfast_partitions{state="unavailable"})
        for: 30s
        labels: { severity: page }
        annotations:
          summary: Some partitions have no quorum, so their objects cannot be read or written
          do: Start the nodes that are down. `holdfast cluster status` names them.
      - alert: HoldfastPartitionsDegraded
        expr: max(holdfast_partitions{state="degraded"}) > 0
        for: 20m
        labels: { severity: ticket }
        annotations:
          summary: Some partitions still have too few healthy replicas after automatic repair should have started
          do: "`holdfast cluster status` names the node that is down. Start it, replace its disk, or add another node."
      - alert: HoldfastRegistryAway
        expr: min(holdfast_registry_connected) == 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: A node cannot reach the registry. Objects are served, but membership changes are not detected
          do: Check etcd's health and the node's connection to it.
      - alert: HoldfastRegistryReadOnly
        expr: min(holdfast_registry_writable) == 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: etcd is over its space quota and refuses writes. Objects are served, but nodes cannot register and the layout cannot change
          do: Follow "etcd is over its space quota" in docs/operations.md.
      - alert: HoldfastMovesPaused
        expr: max(holdfast_moves_paused) == 1
        for: 1d
        labels: { severity: ticket }
        annotations:
          summary: Rebalancing has been paused for a day. Lost nodes are not replaced meanwhile
          do: "`holdfast cluster resume`"
      - alert: HoldfastDamagedBytes
        # increase() misses corruption found at start, before the first scrape. The second clause covers a series that
        # begins above 0. The third covers a restart that reaches the previous count again, which only another counter shows.
        expr: >-
          increase(holdfast_store_integrity_errors_total[1h]) > 0
          or (holdfast_store_integrity_errors_total > 0 unless last_over_time(holdfast_store_integrity_errors_total[10m] offset 1h))
          or (holdfast_store_integrity_errors_total > 0 and resets(holdfast_store_commits_total[1h]) > 0)
        labels: { severity: ticket }
        annotations:
          summary: A node has detected corrupt data on its disk
          do: A single error is repaired from other replicas. Replace the disk if errors recur.
      - alert: HoldfastDiskFull
        expr: increase(holdfast_store_disk_full_total[5m]) > 0 or max(holdfast_nodes{state="full"}) > 0
        labels: { severity: page }
        annotations:
          summary: A node has no free space for new objects
          do: Add a node, delete objects, or give it a larger disk and a higher `capacity`.
      - alert: HoldfastDiskFillsUp
        expr: holdfast_disk_free_bytes < 0.15 * holdfast_held_bytes
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: A node has less free space than 15% of its stored data
          do: Add a node now. Rebalancing takes time; `holdfast cluster plan` estimates how long.
      - alert: HoldfastCompactionPaused
        # A file system that frees space late pauses it briefly.
        expr: holdfast_store_compaction_paused == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: A node's disk is nearly full, and deleting segments returns no space
          do: Follow "Compaction is paused" in docs/operations.md.
      - alert: HoldfastCertificateExpires
        # ACME renews with a third of the lifetime left. For certificates of 21 days or less, lower this threshold.
        # HoldfastWarningFinding reports a certificate that nothing renews from 30 days.
        expr: holdfast_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        labels: { severity: ticket }
        annotations:
          summary: A node's TLS certificate expires within 7 days, or has expired
          do: Follow "A certificate is about to expire" in docs/operations.md.
      - alert: HoldfastSiteCertificateExpires
        expr: min by (domain) (holdfast_site_certificate_expiry_timestamp_seconds) - time() < 7 * 86400
        # A node that was off needs time to renew.
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: The certificate of the site {{ $labels.domain }} expires within 7 days, or has expired
          do: Check that the domain still points to the node, and look for ACME errors in its log.
      - alert: HoldfastScrubLate
        expr: holdfast_scrub_late == 1
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: A node has not completed a scrub within scrub-every-s, so corruption may go undetected for longer
          do: Check its log for corruption. Otherwise the disk is too slow to scrub this much data in half of its time. Add a node, or raise `scrub-every-s`.
      - alert: HoldfastCensusOld
        expr: holdfast_census_age_seconds > 3600
        labels: { severity: ticket }
        annotations:
          summary: A node has not completed an anti-entropy round for an hour
          do: Nothing while `holdfast_copied_bytes_total` rises there, since the node is catching up. Otherwise check its log and its disk.
      - alert: HoldfastNoCensus
        # Before the first one there is no age to tell.
        expr: holdfast_held_bytes unless holdfast_census_age_seconds
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: A node has run for an hour without completing an anti-entropy round
          do: Nothing while `holdfast_copied_bytes_total` rises there, since the node is catching up. Otherwise check its log and its disk.
      - alert: HoldfastHookBehind
        # Longer than the longest backoff, which is 12.5 minutes.
        expr: max by (hook) (holdfast_hook_oldest_event_seconds{state="pending"}) > 900
        labels: { severity: ticket }
        annotations:
          summary: A webhook has an event that its receiver has not accepted for 15 minutes
          do: Follow "A webhook is behind" in docs/operations.md.
      - alert: HoldfastHookFailed
        expr: max by (hook) (holdfast_hook_oldest_event_seconds{state="failed"}) > 0
        labels: { severity: ticket }
        annotations:
          summary: A webhook has failed deliveries, which are kept but no longer retried
          do: Follow "A webhook is behind" in docs/operations.md.
      - alert: HoldfastEventsNotQueued
        expr: max(holdfast_hook_oldest_unqueued_event_seconds) > 60
        # A node that returns holds old events until it has checked them.
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: Webhook events cannot be moved to their queues. A key with 32 of them refuses writes
          do: Look for unavailable partitions and full disks in `holdfast cluster status`.
      - alert: HoldfastClockJumped
        expr: holdfast_clock_jump_seconds > 0
        # After a long downtime, a peer confirms the clock within seconds.
        for: 5m
        labels: { severity: page }
        annotations:
          summary: A node distrusts its clock after a jump or a long downtime. Expiry may wait, and puts with a default retention may fail
          do: Follow "A clock is wrong" in docs/operations.md.
      - alert: HoldfastClockOffset
        # Well before the 15 minutes at which writes and S3 signatures can fail.
        expr: holdfast_clock_offset_seconds > 60
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: A node's clock is over a minute from every other machine's
          do: Follow "A clock is wrong" in docs/operations.md.
      - alert: HoldfastSettingsNearlyFull
        expr: max(holdfast_settings_bytes) > 0.8 * 1048576
        labels: { severity: ticket }
        annotations:
          summary: Buckets, keys, issuers and hooks take over 80% of their 1 MiB
          do: Follow "The settings are nearly full" in docs/operations.md.
      - alert: HoldfastPartitionsAtRisk
        # No layout survives the loss of its only disk, machine or zone.
        expr: max by (loss) (holdfast_partitions_at_risk > 0 and holdfast_failure_domains > 1)
        # A node that is down raises it too, and HoldfastPartitionsDegraded reports that first.
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: Losing one {{ $labels.loss }} would leave some partitions without a quorum
          do: Follow "One loss would stop the cluster" in docs/operations.md.
      - alert: HoldfastDiskDown
        # Each node of a machine reports all its disks.
        expr: min without (node) (holdfast_disk_up) == 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: The disk at {{ $labels.folder }} has failed, hangs or is not mounted
          do: Follow "Replace a disk" in docs/operations.md.
      - alert: HoldfastEtcdMemberDown
        expr: min by (member) (holdfast_etcd_member_up) == 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: The etcd member {{ $labels.member }} is down, has no quorum, or is unreachable from a node
          do: Follow "The members of etcd" in docs/operations.md.
      - alert: HoldfastEtcdCertificateExpires
        # Nothing renews it automatically.
        expr: min without (node) (holdfast_etcd_certificate_expiry_timestamp_seconds) - time() < 30 * 86400
        labels: { severity: ticket }
        annotations:
          summary: A machine's certificate for etcd expires within 30 days, or has expired
          do: Run `holdfast cluster rotate certificates`. For the chart, see docs/kubernetes.md.
      - alert: HoldfastBackupOld
        # For daily backups. The metric is absent until the first one.
        expr: time() - max(holdfast_backup_timestamp_seconds{bucket=""}) > 2 * 86400
        labels: { severity: ticket }
        annotations:
          summary: The last complete backup of the cluster is over 2 days old
          do: Check the schedule and output of `holdfast backup`, and whether its key has expired.
      - alert: HoldfastBucketBackupOld
        # It may have been a one-off, so the alert ends when it is a week old. A backup of the cluster covers every bucket.
        expr: >-
          (time() - max by (bucket) (holdfast_backup_timestamp_seconds{bucket!=""}) > 2 * 86400) < 7 * 86400
          unless on () time() - holdfast_backup_timestamp_seconds{bucket=""} <= 2 * 86400
        labels: { severity: ticket }
        annotations:
          summary: The last complete backup of the bucket {{ $labels.bucket }} is over 2 days old
          do: Unless it was a one-off, check the schedule and output of `holdfast backup`, and whether its key has expired.
      - alert: HoldfastMirrorBehind
        # Also during a long first copy. With an S3 source, keep the threshold above --interval plus one pass.
        # The bucket is empty while a mirror waits for a side at its start.
        expr: max by (instance, bucket) (holdfast_mirror_lag_seconds) > 300
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: The mirror{{ with $labels.bucket }} of the bucket {{ . }}{{ end }} is over 5 minutes behind
          do: Read the log of `holdfast mirror`. If the first site is lost, follow "Fail over" in docs/disaster-recovery.md.
      - alert: HoldfastMirrorHoldsDeletes
        expr: max by (instance, bucket) (holdfast_mirror_held_deletes) > 0
        labels: { severity: ticket }
        annotations:
          summary: The source of the bucket {{ $labels.bucket }} has lost more versions than the mirror may delete
          do: Follow "Held deletes" in docs/disaster-recovery.md.
      - alert: HoldfastMirrorDiverged
        # It pages, because clients are using a first site that has lost acknowledged writes and revocations.
        expr: max by (instance) (holdfast_mirror_diverged) > 0
        labels: { severity: page }
        annotations:
          summary: The source of the mirror {{ $labels.instance }} went back in time, so the mirror has stopped copying
          do: Follow "The first site went back in time" in docs/disaster-recovery.md.
      - alert: HoldfastMirrorHasConflicts
        # An operator who makes the same change at both sites causes a brief conflict.
        expr: max by (instance) (holdfast_mirror_conflicts) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: The mirror {{ $labels.instance }} cannot merge some settings, so a promotion would be refused
          do: Follow "Conflicts" in docs/disaster-recovery.md.
      - alert: HoldfastMirrorSkipsSettings
        expr: max by (instance) (holdfast_mirror_skipped_settings) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: The target of the mirror {{ $labels.instance }} cannot use some settings, so a promotion would leave them out
          do: Follow "Skipped settings" in docs/disaster-recovery.md.
      - alert: HoldfastMirrorDown
        # A pod that cannot be scheduled has no `up`, so a target that has vanished also counts, for a day.
        expr: count by (instance) (last_over_time(up{job="holdfast-mirror"}[1d])) unless on (instance) up{job="holdfast-mirror"} == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: The mirror {{ $labels.instance }} is not running, or cannot be scraped
          do: Read the log of `holdfast mirror`, and start it again. After a promotion, remove its scrape target and silence this alert for a day.
