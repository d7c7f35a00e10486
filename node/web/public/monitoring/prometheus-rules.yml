# Alerting rules for Posthouse. Each cluster needs its own scrape job, whose name begins with "posthouse".
groups:
  - name: posthouse
    rules:
      - alert: PosthouseNotScraped
        expr: absent(up{job=~"posthouse.*"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: No scrape job has a name that begins with "posthouse".
      - alert: PosthouseNodeDown
        expr: up{job=~"posthouse.*"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
      - alert: PosthouseNoQuorum
        expr: max by (job, group) (posthouse_raft_quorum) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "The replication group {{ $labels.group }} has no quorum and accepts no writes."
      - alert: PosthouseDiskFull
        expr: posthouse_disk_full == 1
        labels: { severity: critical }
        annotations:
          summary: "The data disk of {{ $labels.instance }} is full."
      - alert: PosthouseDiskFilling
        expr: predict_linear(posthouse_store_disk_free_bytes[6h], 3 * 86400) < 0
        for: 2h
        labels: { severity: warning }
        annotations:
          summary: "At the current rate, the data disk of {{ $labels.instance }} is full within three days."
      - alert: PosthouseFrequentElections
        expr: max by (job, group) (delta(posthouse_raft_term[1h])) > 10
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The replication group {{ $labels.group }} changes its leader often. Check the network and the disks."
      - alert: PosthouseReplicaLagging
        expr: max by (job, group, node) (posthouse_replica_lag_entries) > 1000
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node }} lags behind the leader of {{ $labels.group }}."
      - alert: PosthouseQueueDelayed
        expr: max by (job, store) (posthouse_queue_age_seconds) > 4 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A message has been in the queue of store {{ $labels.store }} for more than four hours."
      - alert: PosthouseBackupOld
        # The second term matches a cluster that has no restore point at all.
        expr: >-
          min by (job) (posthouse_backup_age_seconds) > 36 * 3600
          or (count by (job) (posthouse_raft_term) unless count by (job) (posthouse_backup_age_seconds))
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: No backup job has completed within 36 hours.
      - alert: PosthouseCertificateExpiring
        expr: min by (job) (posthouse_certificate_end_timestamp_seconds) - time() < 14 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The TLS certificate expires within 14 days.
      - alert: PosthouseFinding
        # The rules above report the excluded kinds sooner. The severity is that of the finding.
        expr: max by (job, kind, severity) (posthouse_alert{kind!~"no_quorum|disk_full"}) > 0
        for: 5m
        annotations:
          summary: "Posthouse reports the finding {{ $labels.kind }}. Its dashboard has the details and the remedy."
