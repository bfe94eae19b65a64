# promtool test rules alerts.test.yml: each alert fires for what it is about, and none for a healthy node.
rule_files: [alerts.yml]
tests:
  - name: a healthy node
    interval: 1m
    input_series:
      - { series: 'holdfast_partitions{state="unavailable"}', values: '0x90' }
      - { series: 'holdfast_partitions{state="degraded"}', values: '0x90' }
      - { series: 'holdfast_registry_connected', values: '1x90' }
      - { series: 'holdfast_registry_writable', values: '1x90' }
      - { series: 'holdfast_moves_paused', values: '0x90' }
      - { series: 'holdfast_hook_oldest_event_seconds{hook="files",state="pending"}', values: '2x90' }
      - { series: 'holdfast_hook_oldest_event_seconds{hook="files",state="failed"}', values: '0x90' }
      - { series: 'holdfast_hook_oldest_unqueued_event_seconds', values: '1x90' }
      - { series: 'holdfast_store_integrity_errors_total', values: '3x90' }
      - { series: 'holdfast_store_disk_full_total', values: '3x90' }
      - { series: 'holdfast_held_bytes', values: '100x90' }
      - { series: 'holdfast_disk_free_bytes', values: '20x90' }
      - { series: 'holdfast_scrub_late', values: '0x90' }
      - { series: 'holdfast_census_age_seconds', values: '30x90' }
      - { series: 'holdfast_store_compaction_paused', values: '0x90' }
      - { series: 'holdfast_certificate_expiry_timestamp_seconds', values: '2592000x90' }
      - { series: 'holdfast_clock_jump_seconds', values: '0x90' }
      - { series: 'holdfast_clock_offset_seconds', values: '1x90' }
      - { series: 'holdfast_settings_bytes', values: '800000x90' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 90m
        exp_samples: []
  - name: no node answers
    interval: 1m
    input_series: []
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="HoldfastPartitionsUnavailable"}', value: 1 }
  - name: no first census
    interval: 1m
    input_series:
      - { series: 'holdfast_partitions{state="unavailable"}', values: '0x90' }
      - { series: 'holdfast_held_bytes', values: '100x90' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 90m
        exp_samples:
          - { labels: '{alertname="HoldfastNoCensus"}', value: 1 }
  - name: corruption found at start, before the first scrape
    interval: 1m
    input_series:
      - { series: 'holdfast_store_integrity_errors_total', values: '_x10 2x90' }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HoldfastDamagedBytes", alertstate="firing"})
        eval_time: 11m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="HoldfastDamagedBytes", alertstate="firing"})
        eval_time: 75m
        exp_samples: []
  - name: corruption found at a restart, with the same count as before
    interval: 1m
    input_series:
      - { series: 'holdfast_store_integrity_errors_total', values: '1x200' }
      - { series: 'holdfast_store_commits_total', values: '0+10x99 0+10x100' }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HoldfastDamagedBytes", alertstate="firing"})
        eval_time: 99m
        exp_samples: []
      - expr: count(ALERTS{alertname="HoldfastDamagedBytes", alertstate="firing"})
        eval_time: 101m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="HoldfastDamagedBytes", alertstate="firing"})
        eval_time: 165m
        exp_samples: []
  - name: a restart that finds no corruption
    interval: 1m
    input_series:
      - { series: 'holdfast_store_integrity_errors_total', values: '1x99 0x100' }
      - { series: 'holdfast_store_commits_total', values: '0+10x99 0+10x100' }
    promql_expr_test:
      - expr: count(last_over_time(ALERTS{alertname="HoldfastDamagedBytes", alertstate="firing"}[2h]))
        eval_time: 200m
        exp_samples: []
  - name: missed scrapes do not report old corruption again
    interval: 1m
    input_series:
      - { series: 'holdfast_store_integrity_errors_total', values: '1x99 stale _x3 1x100' }
    promql_expr_test:
      - expr: count(last_over_time(ALERTS{alertname="HoldfastDamagedBytes", alertstate="firing"}[2h]))
        eval_time: 200m
        exp_samples: []
  - name: etcd is over its space quota, then recovers
    interval: 1m
    input_series:
      - { series: 'holdfast_registry_writable{instance="a"}', values: '1x9 0x9 1x9' }
      - { series: 'holdfast_registry_writable{instance="b"}', values: '1x29' }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HoldfastRegistryReadOnly", alertstate="firing"})
        eval_time: 9m
        exp_samples: []
      - expr: count(ALERTS{alertname="HoldfastRegistryReadOnly", alertstate="firing"})
        eval_time: 12m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="HoldfastRegistryReadOnly", alertstate="firing"})
        eval_time: 21m
        exp_samples: []
  - name: a certificate has 7 days and 30 minutes left, and is renewed after an hour
    interval: 1m
    input_series:
      - { series: 'holdfast_certificate_expiry_timestamp_seconds', values: '606600x59 7776000x30' }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HoldfastCertificateExpires", alertstate="firing"})
        eval_time: 29m
        exp_samples: []
      - expr: count(ALERTS{alertname="HoldfastCertificateExpires", alertstate="firing"})
        eval_time: 31m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="HoldfastCertificateExpires", alertstate="firing"})
        eval_time: 61m
        exp_samples: []
  - name: compaction pauses briefly, then until a snapshot is removed
    interval: 1m
    input_series:
      - { series: 'holdfast_store_compaction_paused', values: '1x4 0x4 1x29 0x9' }
    promql_expr_test:
      - expr: count(last_over_time(ALERTS{alertname="HoldfastCompactionPaused", alertstate="firing"}[1h]))
        eval_time: 24m
        exp_samples: []
      - expr: count(ALERTS{alertname="HoldfastCompactionPaused", alertstate="firing"})
        eval_time: 26m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="HoldfastCompactionPaused", alertstate="firing"})
        eval_time: 41m
        exp_samples: []
  - name: a receiver is down, its event fails, and is replayed
    interval: 1m
    input_series:
      - { series: 'holdfast_hook_oldest_event_seconds{instance="a",hook="files",state="pending"}', values: '0+60x30 0x30' }
      - { series: 'holdfast_hook_oldest_event_seconds{instance="b",hook="files",state="pending"}', values: '0+60x30 0x30' }
      - { series: 'holdfast_hook_oldest_event_seconds{instance="a",hook="files",state="failed"}', values: '0x30 1860+60x10 0x20' }
      - { series: 'holdfast_hook_oldest_event_seconds{instance="a",hook="other",state="pending"}', values: '0x60' }
    promql_expr_test:
      - expr: count by (alertname, hook) (ALERTS{hook!="", alertstate="firing"})
        eval_time: 14m
        exp_samples: []
      - expr: count by (alertname, hook) (ALERTS{hook!="", alertstate="firing"})
        eval_time: 16m
        exp_samples: [{ labels: '{alertname="HoldfastHookBehind", hook="files"}', value: 1 }]
      - expr: count by (alertname, hook) (ALERTS{hook!="", alertstate="firing"})
        eval_time: 35m
        exp_samples: [{ labels: '{alertname="HoldfastHookFailed", hook="files"}', value: 1 }]
      - expr: count by (alertname, hook) (ALERTS{hook!="", alertstate="firing"})
        eval_time: 50m
        exp_samples: []
  - name: events stay unqueued, briefly after a restart and then for long
    interval: 1m
    input_series:
      - { series: 'holdfast_hook_oldest_unqueued_event_seconds', values: '3600x2 0+60x20' }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HoldfastEventsNotQueued", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count(ALERTS{alertname="HoldfastEventsNotQueued", alertstate="firing"})
        eval_time: 12m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: a peer confirms one clock after a downtime, and another is a year ahead until it is corrected
    interval: 1m
    input_series:
      - { series: 'holdfast_clock_jump_seconds{instance="a"}', values: '200000 0x20' }
      - { series: 'holdfast_clock_jump_seconds{instance="b"}', values: '31536000x10 0x10' }
      - { series: 'holdfast_clock_offset_seconds{instance="b"}', values: '31536000x10 0x10' }
    promql_expr_test:
      - expr: count by (alertname, instance) (last_over_time(ALERTS{instance!="", alertstate="firing"}[1h]))
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="HoldfastClockJumped", instance="b"}', value: 1 }
          - { labels: '{alertname="HoldfastClockOffset", instance="b"}', value: 1 }
      - expr: count(ALERTS{instance!="", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
  - name: everything else at once
    interval: 1m
    input_series:
      - { series: 'holdfast_partitions{state="unavailable"}', values: '1x1500' }
      - { series: 'holdfast_partitions{state="degraded"}', values: '1x1500' }
      - { series: 'holdfast_registry_connected', values: '0x1500' }
      - { series: 'holdfast_moves_paused', values: '1x1500' }
      - { series: 'holdfast_store_integrity_errors_total', values: '0+1x1500' }
      - { series: 'holdfast_store_disk_full_total', values: '0+1x1500' }
      - { series: 'holdfast_held_bytes', values: '100x1500' }
      - { series: 'holdfast_disk_free_bytes', values: '10x1500' }
      - { series: 'holdfast_scrub_late', values: '1x1500' }
      - { series: 'holdfast_census_age_seconds', values: '0+60x1500' }
      - { series: 'holdfast_settings_bytes', values: '900000x1500' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25h
        exp_samples:
          - { labels: '{alertname="HoldfastPartitionsUnavailable"}', value: 1 }
          - { labels: '{alertname="HoldfastPartitionsDegraded"}', value: 1 }
          - { labels: '{alertname="HoldfastRegistryAway"}', value: 1 }
          - { labels: '{alertname="HoldfastMovesPaused"}', value: 1 }
          - { labels: '{alertname="HoldfastDamagedBytes"}', value: 1 }
          - { labels: '{alertname="HoldfastDiskFull"}', value: 1 }
          - { labels: '{alertname="HoldfastDiskFillsUp"}', value: 1 }
          - { labels: '{alertname="HoldfastScrubLate"}', value: 1 }
          - { labels: '{alertname="HoldfastCensusOld"}', value: 1 }
          - { labels: '{alertname="HoldfastSettingsNearlyFull"}', value: 1 }
  - name: a risk counts only where there are several domains
    interval: 1m
    input_series:
      - { series: 'holdfast_partitions_at_risk{loss="disk"}', values: '0x70' }
      - { series: 'holdfast_failure_domains{loss="disk"}', values: '4x70' }
      - { series: 'holdfast_partitions_at_risk{loss="machine"}', values: '1024x70' }
      - { series: 'holdfast_failure_domains{loss="machine"}', values: '1x70' }
      - { series: 'holdfast_partitions_at_risk{loss="zone"}', values: '512x70' }
      - { series: 'holdfast_failure_domains{loss="zone"}', values: '2x70' }
    promql_expr_test:
      - expr: count by (alertname, loss) (ALERTS{alertstate="firing",severity="ticket"})
        eval_time: 30m
        exp_samples: []
      - expr: count by (alertname, loss) (ALERTS{alertstate="firing",severity="ticket"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="HoldfastPartitionsAtRisk",loss="zone"}', value: 1 }
  - name: a machine's faults alert once, and a node's name the node
    interval: 1m
    input_series:
      - { series: 'holdfast_disk_up{node="a",folder="/c"}', values: '0x40' }
      - { series: 'holdfast_disk_up{node="b",folder="/c"}', values: '0x40' }
      - { series: 'holdfast_etcd_member_up{node="a",member="c"}', values: '0x40' }
      - { series: 'holdfast_etcd_member_up{node="b",member="c"}', values: '0x40' }
      - { series: 'holdfast_etcd_certificate_expiry_timestamp_seconds{node="a"}', values: '2592600x40' }
      - { series: 'holdfast_etcd_certificate_expiry_timestamp_seconds{node="b"}', values: '2592600x40' }
      - { series: 'holdfast_held_bytes{node="a"}', values: '100x40' }
      - { series: 'holdfast_held_bytes{node="b"}', values: '100x40' }
      - { series: 'holdfast_disk_up{node="a",folder="/a"}', values: '1x40' }
      - { series: 'holdfast_etcd_member_up{node="a",member="a"}', values: '1x40' }
      - { series: 'holdfast_disk_free_bytes{node="a"}', values: '90x40' }
      - { series: 'holdfast_disk_free_bytes{node="b"}', values: '10x40' }
    promql_expr_test:
      - expr: count by (alertname, folder, member, node) (ALERTS{alertstate="firing",severity="ticket"})
        eval_time: 4m
        exp_samples: []
      - expr: count by (alertname, folder, member, node) (ALERTS{alertstate="firing",severity="ticket"})
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="HoldfastDiskDown",folder="/c"}', value: 1 }
          - { labels: '{alertname="HoldfastEtcdMemberDown",member="c"}', value: 1 }
          - { labels: '{alertname="HoldfastEtcdCertificateExpires"}', value: 1 }
          - { labels: '{alertname="HoldfastDiskFillsUp",node="b"}', value: 1 }
  - name: a backup of the cluster covers a bucket until it is 2 days old
    interval: 1m
    input_series:
      - { series: 'holdfast_backup_timestamp_seconds{bucket=""}', values: '-172200x20' }
      - { series: 'holdfast_backup_timestamp_seconds{bucket="photos"}', values: '-259200x20' }
    promql_expr_test:
      - expr: count by (alertname, bucket) (ALERTS{alertstate="firing",severity="ticket"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (alertname, bucket) (ALERTS{alertstate="firing",severity="ticket"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="HoldfastBackupOld"}', value: 1 }
          - { labels: '{alertname="HoldfastBucketBackupOld",bucket="photos"}', value: 1 }
  - name: a one-off backup of a bucket stops alerting after a week
    interval: 1m
    input_series:
      - { series: 'holdfast_backup_timestamp_seconds{bucket="once"}', values: '-604200x20' }
      - { series: 'holdfast_backup_timestamp_seconds{bucket="daily"}', values: '0x20' }
    promql_expr_test:
      - expr: count by (alertname, bucket) (ALERTS{alertstate="firing",severity="ticket"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="HoldfastBucketBackupOld",bucket="once"}', value: 1 }
      - expr: count by (alertname, bucket) (ALERTS{alertstate="firing",severity="ticket"})
        eval_time: 20m
        exp_samples: []
  - name: a mirror alerts when it is behind, holds deletes, is down or has vanished, but not when its pod is replaced
    interval: 1m
    input_series:
      - { series: 'holdfast_mirror_lag_seconds{bucket="stuck"}', values: '0+60x20' }
      - { series: 'holdfast_mirror_lag_seconds{bucket="busy"}', values: '2x17 400x2' }
      - { series: 'holdfast_mirror_held_deletes{bucket="emptied"}', values: '0x10 500x10' }
      - { series: 'holdfast_mirror_held_deletes{bucket="busy"}', values: '0x20' }
      - { series: 'up{job="holdfast-mirror",instance="down"}', values: '1x5 0x15' }
      - { series: 'up{job="holdfast-mirror",instance="vanished"}', values: '1x5 stale' }
      - { series: 'up{job="holdfast-mirror",instance="replaced",pod="a"}', values: '1x5 stale' }
      - { series: 'up{job="holdfast-mirror",instance="replaced",pod="b"}', values: '_x8 1x12' }
      - { series: 'up{job="other",instance="other"}', values: '0x20' }
    promql_expr_test:
      - expr: count by (alertname, bucket, instance) (ALERTS{alertstate="firing",severity="ticket"})
        eval_time: 7m
        exp_samples: []
      - expr: count by (alertname, bucket, instance) (ALERTS{alertstate="firing",severity="ticket"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="HoldfastMirrorBehind",bucket="stuck"}', value: 1 }
          - { labels: '{alertname="HoldfastMirrorHoldsDeletes",bucket="emptied"}', value: 1 }
          - { labels: '{alertname="HoldfastMirrorDown",instance="down"}', value: 1 }
          - { labels: '{alertname="HoldfastMirrorDown",instance="vanished"}', value: 1 }
  - name: a mirror pages at once when its source went back in time, and alerts on a lasting conflict, skipped setting or wait
    interval: 1m
    input_series:
      - { series: 'holdfast_mirror_diverged{instance="rolled-back"}', values: '0x19 1' }
      - { series: 'holdfast_mirror_diverged{instance="resolved"}', values: '1x10 0x10' }
      - { series: 'holdfast_mirror_conflicts{instance="lasting"}', values: '0x10 2x10' }
      - { series: 'holdfast_mirror_conflicts{instance="brief"}', values: '0x17 1x2' }
      - { series: 'holdfast_mirror_skipped_settings{instance="other-key"}', values: '0x10 2x10' }
      - { series: 'holdfast_mirror_skipped_settings{instance="brief"}', values: '0x17 1x2' }
      - { series: 'holdfast_mirror_lag_seconds{instance="waiting"}', values: '0+60x20' }
    promql_expr_test:
      - expr: count by (alertname, instance, severity) (ALERTS{alertstate="firing",alertname=~"HoldfastMirror.*"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="HoldfastMirrorDiverged",instance="rolled-back",severity="page"}', value: 1 }
          - { labels: '{alertname="HoldfastMirrorHasConflicts",instance="lasting",severity="ticket"}', value: 1 }
          - { labels: '{alertname="HoldfastMirrorSkipsSettings",instance="other-key",severity="ticket"}', value: 1 }
          - { labels: '{alertname="HoldfastMirrorBehind",instance="waiting",severity="ticket"}', value: 1 }
  - name: a lasting finding alerts once for all nodes, unless it is planned or has its own alert
    interval: 1m
    input_series:
      - { series: 'holdfast_findings{code="corruption",severity="critical",instance="a"}', values: '1x2 stale' }
      - { series: 'holdfast_findings{code="corruption",severity="critical",instance="b"}', values: '_x2 2x40' }
      - { series: 'holdfast_findings{code="certificate",severity="warning",instance="a"}', values: '3x40' }
      - { series: 'holdfast_findings{code="certificate",severity="warning",instance="b"}', values: '3x40' }
      - { series: 'holdfast_findings{code="etcd",severity="critical"}', values: '_x3 1x3 stale' }
      - { series: 'holdfast_findings{code="rotation",severity="warning"}', values: '1x10 stale' }
      - { series: 'holdfast_findings{code="maintenance",severity="warning"}', values: '1x40' }
      - { series: 'holdfast_findings{code="loss",severity="warning"}', values: '1x40' }
      - { series: 'holdfast_findings{code="unavailable",severity="critical"}', values: '1x40' }
    promql_expr_test:
      - expr: count by (alertname, code, severity) (ALERTS{alertstate="firing",code!=""})
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="HoldfastCriticalFinding",code="corruption",severity="page"}', value: 1 }
      - expr: count by (alertname, code, severity) (ALERTS{alertstate="firing",code!=""})
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="HoldfastCriticalFinding",code="corruption",severity="page"}', value: 1 }
          - { labels: '{alertname="HoldfastWarningFinding",code="certificate",severity="ticket"}', value: 1 }
  - name: a site's certificate is not renewed
    interval: 1m
    input_series:
      - { series: 'holdfast_site_certificate_expiry_timestamp_seconds{domain="stuck.example"}', values: '518400x40' }
      - { series: 'holdfast_site_certificate_expiry_timestamp_seconds{domain="renewed.example"}', values: '518400x10 7776000x30' }
    promql_expr_test:
      - expr: count by (alertname, domain) (ALERTS{alertstate="firing",severity="ticket"})
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="HoldfastSiteCertificateExpires",domain="stuck.example"}', value: 1 }
