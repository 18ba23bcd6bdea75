# For `promtool test rules`. In each test the alert fires for the server "bad" and for no other.
rule_files:
  - ../../../src/cli/generate/alerts.yml
evaluation_interval: 1m
tests:
  - name: RaftServerDown
    interval: 1m
    input_series:
      - {series: 'up{job="raft-server", instance="bad"}', values: 0+0x20}
      - {series: 'up{job="raft-server", instance="good1"}', values: 1+0x20}
      - {series: 'up{job="other", instance="good2"}', values: 0+0x20}
      - {series: 'up{job="pods", instance="bad"}', values: 1 0+0x20}
      - {series: 'raft_server_build_info{job="pods", instance="bad"}', values: 1 stale}
    promql_expr_test:
      - expr: count by (job, instance) (ALERTS{alertname="RaftServerDown", alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{job="raft-server", instance="bad"}', value: 1}
          - {labels: '{job="pods", instance="bad"}', value: 1}

  - name: RaftServerNoLeader
    interval: 1m
    input_series:
      - {series: 'raft_server_has_leader{instance="bad"}', values: 0+0x20}
      - {series: 'raft_server_has_leader{instance="good1"}', values: 1+0x20}
      - {series: 'raft_server_has_leader{instance="good2"}', values: 0+0x20}
      - {series: 'raft_server_is_voter{instance="bad"}', values: 1+0x20}
      - {series: 'raft_server_is_voter{instance="good1"}', values: 1+0x20}
      - {series: 'raft_server_is_voter{instance="good2"}', values: 0+0x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="RaftServerNoLeader", instance="bad"}', value: 1}

  - name: RaftServerNotReady
    interval: 1m
    input_series:
      - {series: 'raft_server_ready{instance="bad"}', values: 0+0x20}
      - {series: 'raft_server_ready{instance="good1"}', values: 1+0x20}
      - {series: 'raft_server_ready{instance="good2"}', values: 0+0x20}
      - {series: 'raft_server_has_leader{instance="bad"}', values: 1+0x20}
      - {series: 'raft_server_has_leader{instance="good1"}', values: 1+0x20}
      - {series: 'raft_server_has_leader{instance="good2"}', values: 0+0x20}
      - {series: 'raft_server_is_voter{instance="bad"}', values: 1+0x20}
      - {series: 'raft_server_is_voter{instance="good1"}', values: 1+0x20}
      - {series: 'raft_server_is_voter{instance="good2"}', values: 1+0x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing", severity="warning"})
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="RaftServerNotReady", instance="bad"}', value: 1}

  - name: RaftServerMajorityAtRisk
    interval: 1m
    input_series:
      - {series: 'raft_server_voters_up{instance="bad"}', values: 2+0x20}
      - {series: 'raft_server_voters_up{instance="good1"}', values: 4+0x20}
      - {series: 'raft_server_voters_up{instance="good2"}', values: 2+0x20}
      - {series: 'raft_server_voters_up{instance="good3"}', values: 2+0x20}
      - {series: 'raft_server_voters{instance="bad"}', values: 3+0x20}
      - {series: 'raft_server_voters{instance="good1"}', values: 5+0x20}
      - {series: 'raft_server_voters{instance="good2"}', values: 2+0x20}
      - {series: 'raft_server_voters{instance="good3"}', values: 3+0x20}
      - {series: 'raft_server_is_leader{instance="bad"}', values: 1+0x20}
      - {series: 'raft_server_is_leader{instance="good1"}', values: 1+0x20}
      - {series: 'raft_server_is_leader{instance="good2"}', values: 1+0x20}
      - {series: 'raft_server_is_leader{instance="good3"}', values: 0+0x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="RaftServerMajorityAtRisk", instance="bad"}', value: 1}

  - name: RaftServerFrequentElections
    interval: 1m
    input_series:
      - {series: 'raft_server_unplanned_leader_changes_total{instance="bad"}', values: 0+0.3x20}
      - {series: 'raft_server_unplanned_leader_changes_total{instance="good1"}', values: 0+0.1x20}
      - {series: 'raft_server_leader_changes_total{instance="good1"}', values: 0+1x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 17m
        exp_samples:
          - {labels: '{alertname="RaftServerFrequentElections", instance="bad"}', value: 1}

  - name: RaftServerPeerLagging
    interval: 1m
    input_series:
      - {series: 'raft_server_last_index{instance="bad"}', values: 5000+1000x20}
      - {series: 'raft_server_last_index{instance="good1"}', values: 5000+1000x20}
      - {series: 'raft_server_last_index{instance="good2"}', values: 5000+1000x20}
      - {series: 'raft_server_peer_match_index{peer="2", instance="bad"}', values: 3000+1000x20}
      - {series: 'raft_server_peer_match_index{peer="2", instance="good1"}', values: 4500+1000x20}
      - {series: 'raft_server_peer_match_index{peer="2", instance="good2"}', values: 0+0x20}
      - {series: 'raft_server_peer_up{peer="2", instance="bad"}', values: 1+0x20}
      - {series: 'raft_server_peer_up{peer="2", instance="good1"}', values: 1+0x20}
      - {series: 'raft_server_peer_up{peer="2", instance="good2"}', values: 0+0x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="RaftServerPeerLagging", instance="bad"}', value: 1}

  - name: RaftServerSlowFsync
    interval: 1m
    input_series:
      - series: 'raft_server_fsync_duration_seconds_bucket{le="0.1", instance="bad"}'
        values: 0+900x20
      - series: 'raft_server_fsync_duration_seconds_bucket{le="0.1", instance="good1"}'
        values: 0+999x20
      - series: 'raft_server_fsync_duration_seconds_bucket{le="1.0", instance="bad"}'
        values: 0+1000x20
      - series: 'raft_server_fsync_duration_seconds_bucket{le="1.0", instance="good1"}'
        values: 0+1000x20
      - series: 'raft_server_fsync_duration_seconds_bucket{le="+Inf", instance="bad"}'
        values: 0+1000x20
      - series: 'raft_server_fsync_duration_seconds_bucket{le="+Inf", instance="good1"}'
        values: 0+1000x20
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 13m
        exp_samples:
          - {labels: '{alertname="RaftServerSlowFsync", instance="bad"}', value: 1}

  - name: RaftServerDiskNearlyFull
    interval: 1m
    input_series:
      - {series: 'raft_server_disk_used_bytes{instance="bad"}', values: 50+0x20}
      - {series: 'raft_server_disk_used_bytes{instance="good1"}', values: 70+0x20}
      - {series: 'raft_server_snapshot_size_bytes{instance="bad"}', values: 35+0x20}
      - {series: 'raft_server_snapshot_size_bytes{instance="good1"}', values: 5+0x20}
      - {series: 'raft_server_disk_limit_bytes{instance="bad"}', values: 100+0x20}
      - {series: 'raft_server_disk_limit_bytes{instance="good1"}', values: 100+0x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RaftServerDiskNearlyFull", instance="bad"}', value: 1}

  - name: RaftServerError and RaftServerWarning
    interval: 1m
    input_series:
      - {series: 'raft_server_problems{instance="bad", kind="memory-full", severity="error"}', values: 1+0x20}
      - {series: 'raft_server_problems{instance="bad", kind="peer-silent", severity="warning"}', values: 1+0x20}
      - {series: 'raft_server_problems{instance="good1", kind="slow-link", severity="warning"}', values: 1 1 stale}
      - {series: 'raft_server_problems{instance="good2", kind="disk-low", severity="warning"}', values: 1+0x20}
      - {series: 'raft_server_problems{instance="good2", kind="disk-full", severity="error"}', values: 1+0x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="RaftServerError", instance="bad"}', value: 1}
          - {labels: '{alertname="RaftServerWarning", instance="bad"}', value: 1}

  - name: RaftServerDiskFull
    interval: 1m
    input_series:
      - {series: 'raft_server_disk_full{instance="bad"}', values: 1+0x20}
      - {series: 'raft_server_disk_full{instance="good1"}', values: 0+0x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="RaftServerDiskFull", instance="bad"}', value: 1}

  - name: RaftServerDataDamaged
    interval: 1m
    input_series:
      - {series: 'raft_server_scrub_damaged{job="lasting", instance="bad"}', values: 1+0x20}
      - {series: 'raft_server_scrub_errors_total{job="lasting", instance="bad"}', values: 1+0x20}
      - {series: 'raft_server_scrub_damaged{job="compacted", instance="bad"}', values: 0+0x20}
      - {series: 'raft_server_scrub_errors_total{job="compacted", instance="bad"}', values: 0 0 1+0x18}
      - {series: 'raft_server_scrub_damaged{instance="good1"}', values: 0+0x20}
      - {series: 'raft_server_scrub_errors_total{instance="good1"}', values: 0+0x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="RaftServerDataDamaged", instance="bad"}', value: 2}

  - name: RaftServerStoreMemoryNearLimit
    interval: 1m
    input_series:
      - {series: 'raft_server_store_memory_bytes{instance="bad"}', values: 81+0x20}
      - {series: 'raft_server_store_memory_bytes{instance="good1"}', values: 79+0x20}
      - {series: 'raft_server_store_memory_limit_bytes{instance="bad"}', values: 100+0x20}
      - {series: 'raft_server_store_memory_limit_bytes{instance="good1"}', values: 100+0x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RaftServerStoreMemoryNearLimit", instance="bad"}', value: 1}

  - name: RaftServerDatabaseNearLimit
    interval: 1m
    input_series:
      - {series: 'raft_server_database_memory_bytes{instance="bad", database="1"}', values: 81+0x20}
      - {series: 'raft_server_database_memory_bytes{instance="good1", database="1"}', values: 79+0x20}
      - {series: 'raft_server_database_memory_bytes{instance="good1", database="2"}', values: 900+0x20}
      - {series: 'raft_server_database_memory_limit_bytes{instance="bad", database="1"}', values: 100+0x20}
      - {series: 'raft_server_database_memory_limit_bytes{instance="good1", database="1"}', values: 100+0x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RaftServerDatabaseNearLimit", instance="bad"}', value: 1}

  - name: RaftServerClientMemoryNearLimit
    interval: 1m
    input_series:
      - {series: 'raft_server_client_memory_bytes{instance="bad"}', values: 81+0x20}
      - {series: 'raft_server_client_memory_bytes{instance="good1"}', values: 79+0x20}
      - {series: 'raft_server_client_memory_limit_bytes{instance="bad"}', values: 100+0x20}
      - {series: 'raft_server_client_memory_limit_bytes{instance="good1"}', values: 100+0x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RaftServerClientMemoryNearLimit", instance="bad"}', value: 1}

  - name: RaftServerConnectionsNearLimit
    interval: 1m
    input_series:
      - {series: 'raft_server_connections{instance="bad"}', values: 81+0x20}
      - {series: 'raft_server_connections{instance="good1"}', values: 79+0x20}
      - {series: 'raft_server_connections_limit{instance="bad"}', values: 100+0x20}
      - {series: 'raft_server_connections_limit{instance="good1"}', values: 100+0x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RaftServerConnectionsNearLimit", instance="bad"}', value: 1}

  - name: RaftServerCertificateExpiring
    interval: 1m
    input_series:
      - series: 'raft_server_certificate_expiry_timestamp_seconds{certificate="server", instance="bad"}'
        values: 2500000+0x20
      - series: 'raft_server_certificate_expiry_timestamp_seconds{certificate="server", instance="good1"}'
        values: 2700000+0x20
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="RaftServerCertificateExpiring", instance="bad"}', value: 1}

  - name: RaftServerAuthorityExpiring
    interval: 1m
    input_series:
      - series: 'raft_server_certificate_expiry_timestamp_seconds{certificate="ca", instance="bad"}'
        values: 7700000+0x20
      - series: 'raft_server_certificate_expiry_timestamp_seconds{certificate="ca", instance="good1"}'
        values: 7900000+0x20
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="RaftServerAuthorityExpiring", instance="bad"}', value: 1}

  - name: RaftServerBackupFailed
    interval: 1m
    input_series:
      - {series: 'raft_server_backup_failures_total{instance="bad"}', values: 0+1x20}
      - {series: 'raft_server_backup_failures_total{instance="good1"}', values: 3+0x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="RaftServerBackupFailed", instance="bad"}', value: 1}

  - name: RaftServerBackupOverdue
    interval: 1m
    input_series:
      - series: 'raft_server_backup_last_success_timestamp_seconds{instance="bad"}'
        values: 0+0x20
      - series: 'raft_server_backup_last_success_timestamp_seconds{instance="good1"}'
        values: 0+60x20
      - series: 'raft_server_backup_last_success_timestamp_seconds{instance="good2"}'
        values: 0+0x20
      - {series: 'raft_server_process_start_time_seconds{instance="bad"}', values: 1+0x20}
      - {series: 'raft_server_process_start_time_seconds{instance="good1"}', values: 1+0x20}
      - {series: 'raft_server_process_start_time_seconds{instance="good2"}', values: 900+0x20}
      - {series: 'raft_server_backup_interval_seconds{instance="bad"}', values: 120+0x20}
      - {series: 'raft_server_backup_interval_seconds{instance="good1"}', values: 120+0x20}
      - {series: 'raft_server_backup_interval_seconds{instance="good2"}', values: 120+0x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="RaftServerBackupOverdue", instance="bad"}', value: 1}

  - name: RaftServerArchiveBehind
    interval: 1m
    input_series:
      - {series: 'raft_server_archive_lag_seconds{instance="bad"}', values: 0+60x20}
      - {series: 'raft_server_archive_lag_seconds{instance="good1"}', values: 500+0x20}
      - {series: 'raft_server_archive_interval_seconds{instance="bad"}', values: 1+0x20}
      - {series: 'raft_server_archive_interval_seconds{instance="good1"}', values: 600+0x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="RaftServerArchiveBehind", instance="bad"}', value: 1}

  - name: RaftServerArchiveGap
    interval: 1m
    input_series:
      - {series: 'raft_server_archive_gaps_total{instance="bad"}', values: 0+1x20}
      - {series: 'raft_server_archive_gaps_total{instance="restarted"}', values: 1+0x20}
      - {series: 'raft_server_archive_gaps_total{instance="good1"}', values: 3+0x20}
      - {series: 'raft_server_process_start_time_seconds{instance="restarted"}', values: 1+0x20}
      - {series: 'raft_server_process_start_time_seconds{instance="good1"}', values: -9000+0x20}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="RaftServerArchiveGap", instance="bad"}', value: 1}
          - {labels: '{alertname="RaftServerArchiveGap", instance="restarted"}', value: 1}
