# Unit tests of the alerting rules, for `promtool test rules`. An entry without `exp_alerts` expects no alert.
rule_files: [../../node/web/public/monitoring/prometheus-rules.yml]
evaluation_interval: 1m
tests:
  - name: a missing scrape job
    interval: 1m
    input_series:
      - { series: 'up{job="other"}', values: 1x10 }
    alert_rule_test:
      - { alertname: PosthouseNotScraped, eval_time: 4m }
      - alertname: PosthouseNotScraped
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: 'No scrape job has a name that begins with "posthouse".' }
  - name: a node that stops responding
    interval: 1m
    input_series:
      - { series: 'up{job="posthouse",instance="a"}', values: 1 1 0 0 }
    alert_rule_test:
      - { alertname: PosthouseNodeDown, eval_time: 2m }
      - alertname: PosthouseNodeDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, job: posthouse, instance: a }
            exp_annotations: { summary: 'Prometheus cannot scrape a.' }
  - name: quorum is lost only if no node has it
    interval: 1m
    input_series:
      - { series: 'posthouse_raft_quorum{job="posthouse",instance="a",group="domain"}', values: 0x5 }
      - { series: 'posthouse_raft_quorum{job="posthouse",instance="b",group="domain"}', values: 1 1 1 0 0 }
    alert_rule_test:
      - { alertname: PosthouseNoQuorum, eval_time: 2m }
      - alertname: PosthouseNoQuorum
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: critical, job: posthouse, group: domain }
            exp_annotations: { summary: 'The replication group domain has no quorum and accepts no writes.' }
  - name: a full disk
    interval: 1m
    input_series:
      - { series: 'posthouse_disk_full{job="posthouse",instance="a"}', values: 0 1 }
    alert_rule_test:
      - { alertname: PosthouseDiskFull, eval_time: 0m }
      - alertname: PosthouseDiskFull
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, job: posthouse, instance: a }
            exp_annotations: { summary: 'The data disk of a is full.' }
  - name: only the disk that fills quickly
    interval: 1m
    input_series:
      - { series: 'posthouse_store_disk_free_bytes{job="posthouse",instance="a"}', values: 1000000-500x200 }
      - { series: 'posthouse_store_disk_free_bytes{job="posthouse",instance="b"}', values: 1000000-5x200 }
    alert_rule_test:
      - { alertname: PosthouseDiskFilling, eval_time: 1h }
      - alertname: PosthouseDiskFilling
        eval_time: 3h
        exp_alerts:
          - exp_labels: { severity: warning, job: posthouse, instance: a }
            exp_annotations: { summary: 'At the current rate, the data disk of a is full within three days.' }
  - name: an election every minute
    interval: 1m
    input_series:
      - { series: 'posthouse_raft_term{job="posthouse",group="domain"}', values: 1+1x60 }
      - { series: 'posthouse_raft_term{job="posthouse",group="store-1"}', values: 1x30 2x30 }
    alert_rule_test:
      - { alertname: PosthouseFrequentElections, eval_time: 10m }
      - alertname: PosthouseFrequentElections
        eval_time: 50m
        exp_alerts:
          - exp_labels: { severity: warning, job: posthouse, group: domain }
            exp_annotations: { summary: 'The replication group domain changes its leader often. Check the network and the disks.' }
  - name: replica lag across a change of leader
    interval: 1m
    input_series:
      - { series: 'posthouse_replica_lag_entries{job="posthouse",instance="a",group="domain",node="3"}', values: 2000x9 stale }
      - { series: 'posthouse_replica_lag_entries{job="posthouse",instance="b",group="domain",node="3"}', values: _x10 2000x10 }
    alert_rule_test:
      - { alertname: PosthouseReplicaLagging, eval_time: 14m }
      - alertname: PosthouseReplicaLagging
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: warning, job: posthouse, group: domain, node: "3" }
            exp_annotations: { summary: 'Node 3 lags behind the leader of domain.' }
  - name: a delayed message
    interval: 1m
    input_series:
      - { series: 'posthouse_queue_age_seconds{job="posthouse",store="1"}', values: 0+60x260 }
    alert_rule_test:
      - { alertname: PosthouseQueueDelayed, eval_time: 4h }
      - alertname: PosthouseQueueDelayed
        eval_time: 250m
        exp_alerts:
          - exp_labels: { severity: warning, job: posthouse, store: "1" }
            exp_annotations: { summary: 'A message has been in the queue of store 1 for more than four hours.' }
  - name: an old backup
    interval: 1m
    input_series:
      - { series: 'posthouse_raft_term{job="posthouse"}', values: 1x200 }
      - { series: 'posthouse_backup_age_seconds{job="posthouse",backup_job="daily"}', values: 126000+60x200 }
      - { series: 'posthouse_backup_age_seconds{job="posthouse",backup_job="monthly"}', values: 900000+60x200 }
    alert_rule_test:
      - { alertname: PosthouseBackupOld, eval_time: 90m }
      - alertname: PosthouseBackupOld
        eval_time: 130m
        exp_alerts:
          - exp_labels: { severity: warning, job: posthouse }
            exp_annotations: { summary: 'No backup job has completed within 36 hours.' }
  - name: no backup at all
    interval: 1m
    input_series:
      - { series: 'posthouse_raft_term{job="posthouse"}', values: 1x70 }
    alert_rule_test:
      - alertname: PosthouseBackupOld
        eval_time: 61m
        exp_alerts:
          - exp_labels: { severity: warning, job: posthouse }
            exp_annotations: { summary: 'No backup job has completed within 36 hours.' }
  - name: an expiring certificate
    interval: 1m
    input_series:
      - { series: 'posthouse_certificate_end_timestamp_seconds{job="posthouse"}', values: 1213200x200 }
    alert_rule_test:
      - { alertname: PosthouseCertificateExpiring, eval_time: 90m }
      - alertname: PosthouseCertificateExpiring
        eval_time: 130m
        exp_alerts:
          - exp_labels: { severity: warning, job: posthouse }
            exp_annotations: { summary: 'The TLS certificate expires within 14 days.' }
  - name: a finding that two nodes report
    interval: 1m
    input_series:
      - { series: 'posthouse_alert{job="posthouse",instance="a",kind="node_unreachable",severity="critical"}', values: 0 1x10 }
      - { series: 'posthouse_alert{job="posthouse",instance="b",kind="node_unreachable",severity="critical"}', values: 0 1x10 }
      - { series: 'posthouse_alert{job="posthouse",instance="b",kind="disk_full",severity="critical"}', values: 1x10 }
    alert_rule_test:
      - { alertname: PosthouseFinding, eval_time: 5m }
      - alertname: PosthouseFinding
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: critical, job: posthouse, kind: node_unreachable }
            exp_annotations: { summary: 'Posthouse reports the finding node_unreachable. Its dashboard has the details and the remedy.' }
