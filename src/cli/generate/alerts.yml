# Prometheus alerts for raft-server. Name this file under `rule_files` in prometheus.yml.
# Each alert is about one server, so the same rules serve any number of clusters.
groups:
  - name: raft-server
    rules:
      # A target counts if its job has "raft" in its name, or if it was a raft-server recently.
      - alert: RaftServerDown
        expr: >-
          up{job=~".*raft.*"} == 0
          or (up == 0 and on (job, instance) last_over_time(raft_server_build_info[1d]))
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} cannot be scraped. Read its /readyz and its log, and start it.
            If its disk is lost, use `raft-server member replace`.

      # These two cover the problems that have no alert of their own.
      - alert: RaftServerError
        expr: >-
          raft_server_problems{severity="error",
            kind!~"backup-old|cut-off|damaged-.*|disk-full"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.instance }} has the problem {{ $labels.kind }}. `raft-server status` says
            what to do.

      - alert: RaftServerWarning
        expr: >-
          raft_server_problems{severity="warning",
            kind!~"archive-behind|backup-failing|behind|(ca|certificate)-expiry",
            kind!~"(disk|memory)-low|many-connections|slow-disk"} > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} has the problem {{ $labels.kind }}. `raft-server status` says
            what to do.

      - alert: RaftServerNoLeader
        expr: raft_server_has_leader == 0 and raft_server_is_voter == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.instance }} has no leader and refuses requests. Run `raft-server status`,
            then start the servers that are down, or repair the network between them.

      - alert: RaftServerNotReady
        expr: >-
          raft_server_ready == 0
          unless (raft_server_has_leader == 0 and raft_server_is_voter == 1)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} is behind or is not a member. Its /readyz says which. Check its
            disk and network, or stop it if it was removed.

      - alert: RaftServerMajorityAtRisk
        expr: >-
          raft_server_voters_up < raft_server_voters
          and raft_server_voters_up <= floor(raft_server_voters / 2) + 1
          and raft_server_is_leader == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: >-
            One more failure stops the cluster that {{ $labels.instance }} leads. Find the missing
            server with `raft-server member list`, and start or replace it. Restart no other.

      # Only the winner counts an election.
      - alert: RaftServerFrequentElections
        expr: increase(raft_server_unplanned_leader_changes_total[15m]) >= 3
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} often replaces the leader. Look for a slow disk, a busy host or
            packet loss on all servers. On a slow network, raise [raft] election_ms.

      # It does not have what the leader had a minute ago, whatever the rate of writes.
      - alert: RaftServerPeerLagging
        expr: >-
          raft_server_peer_match_index
            < on (job, instance) group_left () (raft_server_last_index offset 1m)
          and raft_server_peer_up == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            Server {{ $labels.peer }} is over a minute behind its leader {{ $labels.instance }}.
            Check its disk and network.

      - alert: RaftServerSlowFsync
        expr: histogram_quantile(0.99, rate(raft_server_fsync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            Syncs on {{ $labels.instance }} take over 100 ms, which delays writes. Move other work
            off its disk, or use a faster one.

      # A new snapshot must fit beside the old one, so writes are refused well below the limit.
      - alert: RaftServerDiskNearlyFull
        expr: >-
          (raft_server_disk_used_bytes + raft_server_snapshot_size_bytes)
            / raft_server_disk_limit_bytes > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            The disk of {{ $labels.instance }} is nearly full. Free or add space, raise
            [storage] quota_bytes, or delete keys.

      - alert: RaftServerDiskFull
        expr: raft_server_disk_full == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.instance }} has no space for new writes. Free or add space, raise
            [storage] quota_bytes, or delete keys.

      # It also fires for a while if compaction has since removed the file: the disk is suspect.
      - alert: RaftServerDataDamaged
        expr: raft_server_scrub_damaged > 0 or increase(raft_server_scrub_errors_total[1h]) > 0
        labels:
          severity: critical
        annotations:
          summary: >-
            A file of {{ $labels.instance }} is damaged. Its log says which. If the file "cannot be
            read", replace the disk, because a restart would fail. Otherwise check the disk and,
            while the other servers are healthy, restart it with `serve --bootstrap`: it rejoins.

      - alert: RaftServerStoreMemoryNearLimit
        expr: raft_server_store_memory_bytes / raft_server_store_memory_limit_bytes > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            The keys on {{ $labels.instance }} nearly fill its memory, and writes will be refused.
            Delete keys, or add memory and raise [limits] store_bytes.

      - alert: RaftServerDatabaseNearLimit
        expr: raft_server_database_memory_bytes / raft_server_database_memory_limit_bytes > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            Database {{ $labels.database }} on {{ $labels.instance }} is nearly at its limit, and
            writes to it will be refused. Delete keys there, or raise [limits] database_bytes.

      - alert: RaftServerClientMemoryNearLimit
        expr: raft_server_client_memory_bytes / raft_server_client_memory_limit_bytes > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            The clients of {{ $labels.instance }} nearly fill their memory budget. Find those that
            do not read with CLIENT LIST, or raise [limits] client_memory_bytes.

      - alert: RaftServerConnectionsNearLimit
        expr: raft_server_connections / raft_server_connections_limit > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} is close to refusing connections. Look for a leak with
            CLIENT LIST, or raise [limits] connections and `ulimit -n`.

      - alert: RaftServerCertificateExpiring
        expr: >-
          raft_server_certificate_expiry_timestamp_seconds{certificate="server"} - time()
            < 30 * 86400
        labels:
          severity: warning
        annotations:
          summary: >-
            The certificate of {{ $labels.instance }} expires within 30 days. Renew it with
            `raft-server certs --renew`, and copy the files to its host.

      - alert: RaftServerAuthorityExpiring
        expr: >-
          raft_server_certificate_expiry_timestamp_seconds{certificate="ca"} - time() < 90 * 86400
        labels:
          severity: warning
        annotations:
          summary: >-
            The CA of {{ $labels.instance }} expires within 90 days. Rotate it as the manual's
            security page describes.

      - alert: RaftServerBackupFailed
        expr: increase(raft_server_backup_failures_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: >-
            A scheduled backup on {{ $labels.instance }} has failed. Its log says why. Check the
            space and the permissions of [backup] directory.

      - alert: RaftServerBackupOverdue
        expr: >-
          time() - (raft_server_backup_last_success_timestamp_seconds > 0
                    or raft_server_process_start_time_seconds)
            > 2 * raft_server_backup_interval_seconds
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.instance }} has missed two scheduled backups. Read its log, and take one now
            with `raft-server backup`.

      - alert: RaftServerArchiveBehind
        expr: raft_server_archive_lag_seconds > raft_server_archive_interval_seconds + 60
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} is over a minute behind with archiving its log. Read its log, and
            check the space, the permissions and the speed of [backup] directory.

      - alert: RaftServerArchiveGap
        expr: >-
          increase(raft_server_archive_gaps_total[1h]) > 0
            or (raft_server_archive_gaps_total > 0
                and time() - raft_server_process_start_time_seconds < 3600)
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} could not archive some log entries. `raft-server log verify` on
            the backup directory shows whether another server has archived them.
