# promtool test rules alerts.test.yml: each alert fires for what it is about, and none for a healthy node.
rule_files: [alerts.yml]
tests:
  - name: a healthy node
    interval: 1m
    input_series:
      - { series: 'holdfast_partitions{state="unavailable"}', values: '0x90' }
      - { series: 'holdfast_partitions{state="degraded"}', values: '0x90' }
      - { series: 'holdfast_registry_connected', values: '1x90' }
      - { series: 'holdfast_moves_paused', values: '0x90' }
      - { series: 'holdfast_store_integrity_errors_total', values: '3x90' }
      - { series: 'holdfast_store_disk_full_total', values: '3x90' }
      - { series: 'holdfast_held_bytes', values: '100x90' }
      - { series: 'holdfast_disk_free_bytes', values: '20x90' }
      - { series: 'holdfast_scrub_late', values: '0x90' }
      - { series: 'holdfast_census_age_seconds', values: '30x90' }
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
