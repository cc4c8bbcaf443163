# Alerts for a cluster that Prometheus scrapes as the job "paxosd". Each says in its description what to do.
groups:
  - name: paxosd
    rules:
      - alert: PaxosdNoLeader
        expr: max by (job) (paxosd_is_leader) == 0 or max by (job) (up{job="paxosd"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No node of {{ $labels.job }} leads, so no request is answered.
          description: >-
            Start the nodes that are down: a majority has to be up. If it is, "paxosd status" and the nodes' logs say what is in
            the way. If the disks of a majority are lost for good, "paxosd recover" makes a new cluster of what is left.

      - alert: PaxosdNodeDown
        expr: min by (job, member, address) (paxosd_member_up and on (job, instance) paxosd_is_leader == 1) == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.member }} at {{ $labels.address }} doesn't answer its leader.
          description: >-
            Start it again on its machine; its log says why it ended. If its disk is lost, have another machine take its place:
            paxosd replace {{ $labels.member }} HOST:PORT

      - alert: PaxosdMemberLags
        expr: >-
          max by (job, member, address) (paxosd_member_entries_missing and on (job, instance) paxosd_is_leader == 1) > 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.member }} at {{ $labels.address }} is {{ $value }} entries behind.
          description: >-
            It fetches what it lacks by itself. If the number doesn't fall, look at its disk and at the network between it and the
            others. Stop no other node until it has caught up.

      - alert: PaxosdSlowDisk
        expr: rate(paxosd_flush_duration_seconds_sum[5m]) / rate(paxosd_flush_duration_seconds_count[5m]) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} on average to make a write durable.
          description: >-
            Leaders may be given up though they live, and clients wait. See what else uses that disk, or take a faster one. To live
            with it, start all nodes with the --leader-timeout-ms that the line "slow-disk" in the node's log names.

      - alert: PaxosdDiskFills
        expr: paxosd_disk_free_bytes / paxosd_disk_size_bytes < 0.1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} of its room left.
          description: >-
            A node whose disk is full stops. Make room, or give it a larger disk. If it is the log that grows, have the application
            save its state: docs/how-to/write-an-application.md says how.

      - alert: PaxosdApplicationDiffers
        expr: paxosd_application_differs == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The application of {{ $labels.instance }} has answered otherwise than that of the leader.
          description: >-
            They run different versions, or the application isn't deterministic: after a failover clients would get other answers.
            Install the same version everywhere and restart that node; "paxosd status" names the first entry that differs.

      - alert: PaxosdVersionCannotAnswer
        expr: max by (job) (paxosd_application_waits and on (job, instance) paxosd_is_leader == 1) == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No node of {{ $labels.job }} runs the version of the application that answered, so no request is answered.
          description: >-
            The new version can't take over by itself: "paxosd members" and the leader's /readyz say why. Start one node with the
            program that was there before. If nobody has it any more, "paxosd rewrite" has the new one answer all the same.

      - alert: PaxosdVersionWaits
        expr: paxosd_application_waits == 1
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: A version of the application has waited on {{ $labels.instance }} for a day.
          description: >-
            An upgrade has come to a stop. "paxosd members" says how the new version answers, and how many nodes it needs. Start the other nodes
            with it, or this one with the program of the others.

      - alert: PaxosdProgramNowhere
        expr: max by (job) (paxosd_kept_running) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The program that {{ $labels.job }} keeps runs nowhere, so its clients wait.
          description: >-
            "paxosd status" says what is in the way on each node: a port that another program has, a program that ends by itself, or
            members that are missing before the first start.

      - alert: PaxosdProgramFails
        expr: sum by (job) (increase(paxosd_kept_starts_total[10m])) > 5
        labels: { severity: warning }
        annotations:
          summary: The program that {{ $labels.job }} keeps was started {{ $value | humanize }} times within 10 minutes.
          description: >-
            It ends by itself, or its machines do. What it printed last stands in the log of the node where it ran; "keep-ended" marks
            each end.
