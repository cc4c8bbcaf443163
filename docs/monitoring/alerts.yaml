# Alerts for clusters that Prometheus scrapes, each as its own job. Each description includes the remedy.
groups:
  - name: paxosd
    rules:
      # A ready node has a leader, even if Prometheus cannot reach that leader.
      - alert: PaxosdNoLeader
        expr: >-
          (max by (job) (paxosd_is_leader) == 0 unless max by (job) (paxosd_ready) == 1)
          or max by (job) (up{job="paxosd"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.job }} has no leader and cannot serve requests.'
          description: >-
            Start the nodes that are down, because a majority is required. If a majority is up, check "paxosd status" and the
            logs. If the disks of a majority are lost, create a new cluster with "paxosd recover".

      # Targets that leave service discovery have no "up" series. The alert ends after a day, so that a removed cluster
      # does not cause it forever. It is silent while PaxosdNoLeader reports the same outage.
      - alert: PaxosdClusterMissing
        expr: >-
          group by (job) (max_over_time(paxosd_ready[1d]))
          unless group by (job) (paxosd_ready)
          unless max by (job) (up{job="paxosd"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No node of {{ $labels.job }} reports metrics any more.
          description: >-
            Start the nodes. If they are running, check the targets and the token of the job. If you have removed the cluster or
            renamed its job, silence this alert for a day.

      - alert: PaxosdNodeDown
        expr: min by (job, member, address) (paxosd_member_up and on (job, instance) paxosd_is_leader == 1) == 0
        for: 1m
        labels: { severity: warning, code: member-absent }
        annotations:
          summary: The leader cannot reach member {{ $labels.member }} at {{ $labels.address }}.
          description: >-
            Check the member's log and restart it. If its disk is lost, replace it:
            paxosd replace {{ $labels.member }} HOST:PORT

      - alert: PaxosdMemberLags
        expr: >-
          max by (job, member, address) (paxosd_member_entries_missing and on (job, instance) paxosd_is_leader == 1) > 1000
        for: 5m
        labels: { severity: warning, code: member-behind }
        annotations:
          summary: Member {{ $labels.member }} at {{ $labels.address }} is {{ $value }} entries behind.
          description: >-
            The member catches up automatically. If the lag does not decrease, check its disk and its network. Do not stop
            another node until it has caught up.

      - alert: PaxosdSlowDisk
        expr: rate(paxosd_flush_duration_seconds_sum[5m]) / rate(paxosd_flush_duration_seconds_count[5m]) > 0.1
        for: 10m
        labels: { severity: warning, code: disk-slow }
        annotations:
          summary: Flushes on {{ $labels.instance }} take {{ $value | humanizeDuration }} on average.
          description: >-
            Slow flushes delay clients and can cause unnecessary elections. Reduce other load on the disk, or use a faster
            one. Flushes of up to 2 s need no setting.

      - alert: PaxosdDiskFills
        expr: paxosd_disk_free_bytes / paxosd_disk_size_bytes < 0.1
        for: 1m
        labels: { severity: critical, code: disk-space }
        annotations:
          summary: The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free space.
          description: >-
            A node stops when its disk is full. Free space or enlarge the disk. If the log keeps growing, enable log
            compaction: docs/guides/applications.md#snapshots

      - alert: PaxosdApplicationDiffers
        expr: paxosd_application_differs == 1
        for: 1m
        labels: { severity: critical, code: app-diverged }
        annotations:
          summary: The application on {{ $labels.instance }} has diverged from that of another node.
          description: >-
            Its state or a response differs, and no repair has succeeded yet, so this node may be unable to take over.
            "paxosd status" names the entry, the table and the remedy: docs/reference/audits.md#when-a-state-differs

      # Even an idle cluster is audited daily. The rule is silent unless a running node has passed an audit.
      - alert: PaxosdAuditOverdue
        expr: time() - max by (job) (paxosd_audit_equal_timestamp_seconds > 0) > 2 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: No audit has found the states of {{ $labels.job }} equal for {{ $value | humanizeDuration }}.
          description: >-
            The states may have diverged. The line "States" of "paxosd status" gives the reason, and "paxosd audit" compares
            them now.

      - alert: PaxosdVersionCannotAnswer
        expr: max by (job) (paxosd_application_waits and on (job, instance) paxosd_is_leader == 1) == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No node of {{ $labels.job }} runs the active application version, so requests are not served.
          description: >-
            The new version cannot become active; "paxosd members" and the leader's /readyz give the reason. Start one node
            with the previous version. If that version is lost, activate the new one with "paxosd rewrite".

      - alert: PaxosdVersionWaits
        expr: paxosd_application_waits == 1
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has run a standby application version for a day.'
          description: >-
            An upgrade is incomplete. "paxosd members" shows how the new version compares and how many more nodes it needs.
            Upgrade the other nodes, or roll this one back.

      - alert: PaxosdPendingLimit
        expr: max by (job) (paxosd_pending_usage_ratio) > 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Pending alarms and calls of {{ $labels.job }} use {{ $value | humanizePercentage }} of their limit.
          description: >-
            At 100% all writes are refused, although /readyz returns 200. Repair the service whose calls are pending
            ("paxosd status" names it), or restart the nodes one at a time with a higher --max-pending-bytes.

      - alert: PaxosdPairUnprotected
        expr: max by (job, state) (paxosd_pair_state{state!="protected"}) == 1
        for: 5m
        labels: { severity: warning, code: pair-unprotected }
        annotations:
          summary: The two machines of {{ $labels.job }} are in the state "{{ $labels.state }}", so a failure could stop the service.
          description: >-
            A machine is down, cannot take over, or cannot use the tiebreaker. "paxosd members" gives the cause and the remedy.

      - alert: PaxosdProgramNowhere
        expr: max by (job) (paxosd_kept_running) == 0
        for: 30s
        labels: { severity: critical, code: program-stopped }
        annotations:
          summary: The program of {{ $labels.job }} is not running on any node.
          description: >-
            Run "paxosd status" on each node for the cause: the port is in use, the program exits, or members are missing
            before the first start.

      - alert: PaxosdProgramFails
        # The starts that "paxosd drill" causes do not count.
        expr: >-
          sum by (job) (increase(paxosd_kept_starts_total[10m]) - increase(paxosd_kept_drill_crashes_total[10m])
          or increase(paxosd_kept_starts_total[10m])) > 5
        labels: { severity: warning }
        annotations:
          summary: The program of {{ $labels.job }} was started {{ $value | humanize }} times in 10 minutes.
          description: >-
            The program or its machines keep failing. Its last output is in the log of the node that ran it, before each
            "keep-ended" line.

      - alert: PaxosdBackupUnhealthy
        expr: min by (job) (paxosd_backup_healthy) == 0
        for: 2m
        labels: { severity: warning, code: backup }
        annotations:
          summary: The continuous backup of {{ $labels.job }} is failing, behind or unverified.
          description: >-
            The service is not affected, but recent writes may not be restorable. "paxosd status" shows the cause.

      # Covers every problem that "paxosd status" lists, including one that recurs every minute. It is silent while a rule
      # above fires with the same code, or while there is no leader.
      - alert: PaxosdProblem
        expr: >-
          max by (job, code) (max_over_time(paxosd_problems[1m]) or paxosd_problems) > 0
          unless on (job, code) ALERTS{alertname=~"Paxosd.+", alertname!="PaxosdProblem", alertstate="firing"}
          unless on (job) ALERTS{alertname="PaxosdNoLeader", alertstate="firing"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.job }} has had the problem "{{ $labels.code }}" for 5 minutes.'
          description: >-
            "paxosd status" and the status page name the node, the cause and the remedy. If they list no problem, query the
            instance at which paxosd_problems is not 0.
