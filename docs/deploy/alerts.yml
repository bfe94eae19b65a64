# Rules for Prometheus. Every node tells how it sees the whole cluster: the worst word counts.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastPartitionsUnavailable
        # Where all nodes are down, nobody tells anything.
        expr: max(holdfast_partitions{state="unavailable"}) > 0 or absent(holdfast_partitions{state="unavailable"})
        for: 30s
        labels: { severity: page }
        annotations:
          summary: Some objects can be neither read nor written
          do: Start the nodes that are down. `node cluster status` names them.
      - alert: HoldfastPartitionsDegraded
        expr: max(holdfast_partitions{state="degraded"}) > 0
        for: 20m
        labels: { severity: ticket }
        annotations:
          summary: Some objects have fewer whole copies than they should, and that has lasted longer than healing takes to begin
          do: "`node cluster status` names the node that is down. Start it, replace its disk, or add another node."
      - alert: HoldfastRegistryAway
        expr: min(holdfast_registry_connected) == 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: A node does not reach the registry. Objects are served, but nodes that come or go are not noticed
          do: Look at etcd.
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
          summary: Moves have been paused for a day. Lost nodes are not replaced meanwhile
          do: "`node cluster resume`"
      - alert: HoldfastDamagedBytes
        # increase() misses corruption found at start, before the first scrape. The second clause covers a series that
        # begins above 0. The third covers a restart that reaches the previous count again, which only another counter shows.
        expr: >-
          increase(holdfast_store_integrity_errors_total[1h]) > 0
          or (holdfast_store_integrity_errors_total > 0 unless last_over_time(holdfast_store_integrity_errors_total[10m] offset 1h))
          or (holdfast_store_integrity_errors_total > 0 and resets(holdfast_store_commits_total[1h]) > 0)
        labels: { severity: ticket }
        annotations:
          summary: A node has read bytes that have changed on its disk
          do: Nothing, if it is once, since the node has them back from others. Replace the disk where it goes on.
      - alert: HoldfastDiskFull
        expr: increase(holdfast_store_disk_full_total[5m]) > 0 or max(holdfast_nodes{state="full"}) > 0
        labels: { severity: page }
        annotations:
          summary: A node has no room for new objects
          do: Add a node, delete objects, or give it a larger disk and a higher `capacity`.
      - alert: HoldfastDiskFillsUp
        expr: holdfast_disk_free_bytes < 0.15 * holdfast_held_bytes
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: A node has little room left beside what it holds
          do: Add a node now. Moves take their time, and `node cluster plan` tells how much.
      - alert: HoldfastScrubLate
        expr: holdfast_scrub_late == 1
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: A node has not read all that it holds within scrub-every-s, so damage may go unseen for longer
          do: Look for damage in its log. Else its disk is too slow for so much, even with half of its time. Add a node, or raise `scrub-every-s`.
      - alert: HoldfastCensusOld
        expr: holdfast_census_age_seconds > 3600
        labels: { severity: ticket }
        annotations:
          summary: A node has not compared its copies with the others for an hour
          do: Nothing while `holdfast_copied_bytes_total` rises there, since it is getting what it lacks. Else look at its log and its disk.
      - alert: HoldfastNoCensus
        # Before the first one there is no age to tell.
        expr: holdfast_held_bytes unless holdfast_census_age_seconds
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: A node has run for an hour and never compared its copies with the others
          do: Nothing while `holdfast_copied_bytes_total` rises there, since it is getting what it lacks. Else look at its log and its disk.
