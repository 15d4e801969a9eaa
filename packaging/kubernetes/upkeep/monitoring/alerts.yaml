# Alerts for Prometheus. To use them, add this file to rule_files in prometheus.yml. docs/metrics.md in the source code has an example.
#
# Each cluster needs its own scrape job, because the label "job" determines which members are compared. The groups "cluster" and "disk"
# use only metrics that etcd has too, so they also work for members of etcd.
groups:
  - name: cluster
    rules:
      - alert: UpkeepNoLeader
        expr: etcd_server_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader and cannot serve writes."
          description: Start members until a majority is running, and check the network between their peer ports.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/recovery.md#lost-quorum

      # A job belongs to a cluster if one of its targets was a member during the last day. ALERTS keeps the alert
      # firing after that.
      - alert: UpkeepMemberNotScraped
        expr: |
          up == 0
            and on (job) (last_over_time(etcd_server_has_leader[1d]) or ALERTS{alertname="UpkeepMemberNotScraped"})
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}, so no other alert can report its problems."
          description: Start the member, or repair the scrape job. Remove the target if the member is gone for good.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/metrics.md#alerts-and-a-dashboard

      # It also fires, for a day, if service discovery finds no target any more.
      - alert: UpkeepClusterNotScraped
        expr: |
          count by (job) (last_over_time(etcd_server_has_leader[1d]) or ALERTS{alertname="UpkeepMemberNotScraped"})
            unless on (job) etcd_server_has_leader
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus can scrape no member of {{ $labels.job }}, so the cluster may be down."
          description: Start the members, or repair the scrape job. Silence the alert if the cluster is gone for good.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/metrics.md#alerts-and-a-dashboard

      # A rolling restart may change the leader once for each member, and a member also counts the leader that it finds
      # at its start. One more change is allowed, because increase() extrapolates.
      - alert: UpkeepFrequentLeaderChanges
        expr: |
          max by (job) (increase(etcd_server_leader_changes_seen_total[15m]))
            > count by (job) (increase(etcd_server_leader_changes_seen_total[15m])) + 2
        labels: {severity: warning}
        annotations:
          summary: "The cluster {{ $labels.job }} elected {{ $value | humanize }} leaders in 15 minutes."
          description: Look for members that restart, slow disks (UpkeepSlowLogSync) and a network that loses packets.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/overload.md#leadership

      # Each member is among its own known peers, but has no connection to itself.
      - alert: UpkeepMemberUnreachable
        expr: |
          count by (job, Remote) (
            etcd_network_known_peers == 1
              unless on (job, instance, Remote) etcd_network_active_peers == 1
              unless on (job, instance, Remote) label_replace(etcd_server_id, "Remote", "$1", "server_id", "(.*)")
          )
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.Remote }} of {{ $labels.job }} is not connected to {{ $value }} of the other members."
          description: Start the member, or repair its network. Remove it from the cluster if it is lost for good.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/sizing.md#members-that-were-down

      # The applied index is compared with the commit index of two minutes ago. So the limit is a time, and does not depend on the rate of
      # writes.
      - alert: UpkeepMemberLags
        expr: |
          etcd_server_proposals_applied_total
            < on (job) group_left () max by (job) (etcd_server_proposals_committed_total offset 2m)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not applied entries that the cluster committed two minutes ago."
          description: Compare its disk and network with those of the other members. If they are fast enough, it catches up automatically.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/sizing.md#members-that-were-down

      - alert: UpkeepQuotaNearlyUsed
        expr: etcd_mvcc_db_total_size_in_bytes / (etcd_server_quota_backend_bytes > 0) > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The database of {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota."
          description: Delete keys, or set --retention or --quota with `upkeepctl maintenance policy set`. At 100 % the cluster refuses writes.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/maintenance.md#when-the-database-is-full

      - alert: UpkeepNoSpace
        expr: max by (job, server_id) (etcd_debugging_server_alarms{alarm_type="NOSPACE"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "The cluster {{ $labels.job }} refuses writes, because member {{ $labels.server_id }} reached its quota or its disk is nearly full."
          description: Run `upkeepctl maintenance status`. It names the cause, and the commands that end the alarm.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/maintenance.md#when-the-database-is-full

      - alert: UpkeepCorrupt
        expr: max by (job, server_id) (etcd_debugging_server_alarms{alarm_type="CORRUPT"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "The cluster {{ $labels.job }} refuses writes, because the data of its members differs (alarm for member {{ $labels.server_id }})."
          description: Run `upkeepctl maintenance check` to see which member differs, and then `upkeepctl maintenance rebuild` with its name.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/recovery.md#a-corrupt-member

      # It lasts for a day after the repair, because the disk may fail again.
      - alert: UpkeepDamage
        expr: upkeep_server_damaged > 0 or time() - (upkeep_server_damage_found_timestamp_seconds > 0) < 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found damage in its database."
          description: Check its disk. `upkeepctl maintenance status` shows whether the member still needs a repair.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/recovery.md#a-corrupt-member

  # Each limit is the upper bound of a histogram bucket.
  - name: disk
    rules:
      - alert: UpkeepSlowLogSync
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.128
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One in a hundred syncs of the log of {{ $labels.instance }} takes {{ $value | humanizeDuration }} or longer."
          description: Every write waits for these syncs. Move other programs off the disk, or the data directory to a faster one.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/metrics.md#metrics-with-another-meaning

      - alert: UpkeepSlowCommit
        expr: histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket[5m])) > 0.512
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One in a hundred commits of the database of {{ $labels.instance }} takes {{ $value | humanizeDuration }} or longer."
          description: Move other programs off the disk, or the data directory to a faster one.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/metrics.md#metrics-with-another-meaning

  # UpkeepSlowLogSync and UpkeepSlowCommit see an operation only when it has ended.
  - name: log
    rules:
      - alert: UpkeepLogStalled
        expr: upkeep_server_log_stalled > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write to its log."
          description: Check whether its disk hangs or is full. If the other members are a majority, stop this one.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/recovery.md#a-disk-that-hangs

      - alert: UpkeepCommitStalled
        expr: upkeep_server_commit_stalled > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot commit to its database."
          description: Check whether its disk hangs, fails or is full. If the others are a majority, stop this member.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/recovery.md#a-disk-that-hangs

  # A certificate counts for its last 30 days or the last sixth of its life, whichever is shorter.
  - name: certificates
    rules:
      - alert: UpkeepCertificateExpires
        expr: upkeep_tls_expiring_certificates > 0
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires soon or has expired."
          description: Renew it. The log and `upkeepctl maintenance status` name the file and the date.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/security.md#when-a-certificate-expires

  - name: maintenance
    rules:
      # The value is infinite if there is no backup yet, and 0 if none are configured. Raise the limit if you take backups less often.
      - alert: UpkeepBackupOld
        expr: max by (job) (upkeep_backup_last_age_seconds) > 2 * 3600
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The newest backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old."
          description: "`upkeepctl maintenance status` and `upkeepctl maintenance history` show why no backup is taken."
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/backups.md#failed-backups

      - alert: UpkeepBackupFails
        expr: increase(upkeep_backup_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A backup that {{ $labels.instance }} took has failed."
          description: "`upkeepctl maintenance history` shows the reason. Failed backups are retried automatically."
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/backups.md#failed-backups

      - alert: UpkeepRestoreBlocked
        expr: max by (job) (upkeep_backup_restore_blocked) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A restore of {{ $labels.job }} would fail, or would ask which cluster is meant."
          description: "`upkeepctl maintenance status` shows the reason, and what to do."
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/backups.md#would-a-restore-work

      - alert: UpkeepMaintenanceFails
        expr: increase(upkeep_maintenance_tasks_total{kind!="backup", result=~"failed|abandoned"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A maintenance task of the kind {{ $labels.kind }} has failed, as {{ $labels.instance }} reports."
          description: "`upkeepctl maintenance history` shows the reason. Tasks that are still due are retried automatically."
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/maintenance.md#results-and-events

      - alert: UpkeepDatabaseFillsUp
        expr: upkeep_backend_full_in_seconds <= 24 * 3600
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The database of {{ $labels.instance }} will reach its quota or fill its disk in
            {{ $value | humanizeDuration }}."
          description: "`upkeepctl maintenance status` shows what fills it, and which retention would fit."
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/maintenance.md#when-the-database-is-full

      # The status warns of the same disks. A disk is also full if it has no room for the database of the leader.
      - alert: UpkeepDiskNearlyFull
        expr: upkeep_disk_low > 0 or upkeep_disk_full > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A disk of {{ $labels.instance }} is nearly full."
          description: Delete other files from it, or enlarge it. `upkeepctl maintenance status` names the disk.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/recovery.md#a-full-disk

      - alert: UpkeepWritesWaitForRoom
        expr: upkeep_server_writes_wait_for_room > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Writes to {{ $labels.instance }} wait until it has made room in its database."
          description: "`upkeepctl maintenance status` shows what they wait for."
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/maintenance.md#when-the-database-is-full

      # Slower writes usually stop the growth within seconds.
      - alert: UpkeepMaintenanceDebtGrows
        expr: upkeep_pace_debt_bytes > upkeep_pace_allowed_debt_bytes and deriv(upkeep_pace_debt_bytes[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Maintenance on {{ $labels.instance }} falls further and further behind the writes."
          description: "`upkeepctl maintenance status` shows the running jobs. Check the disk, or write less."
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/maintenance.md#maintenance-under-load

      - alert: UpkeepTwoClusters
        expr: max by (job) (upkeep_server_two_clusters) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The machines of {{ $labels.job }} form two clusters, so clients may see different data."
          description: "`upkeepctl endpoint status` shows the revision of each side. Stop one of the two sides."
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/recovery.md#split-brain

      # The cluster replaces a lost voter after ten minutes, if it has a standby.
      - alert: UpkeepTooFewVoters
        expr: max by (job) (upkeep_maintenance_running_voters) < max by (job) (upkeep_maintenance_wanted_voters)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Only {{ $value }} voters of {{ $labels.job }} are running, which is fewer than wanted."
          description: "`upkeepctl maintenance status` shows what is missing. Usually, start the lost member again, or another one."
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/members.md#lost-members

      # The alert waits for a day, because maintenance may be allowed only during a part of the night.
      - alert: UpkeepMaintenanceWaits
        expr: max by (job) (upkeep_maintenance_waiting) > 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "Maintenance of {{ $labels.job }} has been due for a day."
          description: "`upkeepctl maintenance status` shows the reason for the delay."
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/maintenance.md#why-maintenance-waits

      - alert: UpkeepMaintenancePaused
        expr: max by (job) (upkeep_maintenance_paused) > 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "Maintenance of {{ $labels.job }} has been paused for a day."
          description: Run `upkeepctl maintenance resume` when the reason for the pause no longer exists.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/maintenance.md#pause-maintenance

  - name: overload
    rules:
      - alert: UpkeepReadsWait
        expr: upkeep_budget_waiting_requests > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.instance }} read more than it can send."
          description: Find the clients that read large ranges, and make them read in pages, or limit them with `upkeepctl limit`.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/overload.md#metrics

      - alert: UpkeepWritesWait
        expr: upkeep_budget_waiting_large_requests > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.instance }} write more than its disk can handle."
          description: Find the clients that write large values, limit them with `upkeepctl limit`, or use a faster disk.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/overload.md#metrics

      - alert: UpkeepAnswersTooLarge
        expr: increase(upkeep_budget_refused_requests_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refused requests whose responses do not fit into its memory."
          description: Make the client read the range in pages, or give the member more memory.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/overload.md#what-clients-notice

      - alert: UpkeepClientsDisconnected
        expr: increase(upkeep_budget_disconnected_clients_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} disconnected clients that received their responses too slowly."
          description: Check these clients and their network, or give the member more memory.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/overload.md#what-clients-notice

      - alert: UpkeepWatchersStalled
        expr: upkeep_watch_stalled_watchers > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.instance }} watch keys but do not read the events."
          description: Find the clients that hang, and restart them. Their watches end when the events are compacted.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/overload.md#what-clients-notice

      - alert: UpkeepConnectionsNearLimit
        expr: upkeep_client_connections / (upkeep_client_connections_limit > 0) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its limit for client connections."
          description: Find the clients that open so many connections, or raise the limit of open files and restart the member.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/overload.md#connections

      - alert: UpkeepConnectionsRefused
        expr: increase(upkeep_client_connections_refused_total[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refused client connections, because their limit was reached."
          description: Find the clients that open so many connections, or raise the limit of open files and restart the member.
          runbook_url: https://github.com/upkeep-kv/upkeep/blob/main/docs/overload.md#connections
