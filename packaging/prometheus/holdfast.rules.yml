# Alerts for Holdfast. Scrape each cell as a job of its own, with a name that begins with
# "holdfast". Severity "page" is worth waking a person; "ticket" can wait for the next day.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastNoLeader
        expr: max by (job) (holdfast_is_leader) == 0
        for: 5s
        labels: {severity: page}
        annotations:
          summary: "No node leads. The cell grants and renews nothing."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#no-leader
      - alert: HoldfastNodeDown
        expr: up{job=~"holdfast.*"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} does not answer."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-node-is-down
      - alert: HoldfastNodeCutOff
        expr: holdfast_peer_connected == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has no link to node {{ $labels.peer }}."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-node-is-down
      - alert: HoldfastDiskLow
        expr: holdfast_disk_space_low == 1
        labels: {severity: page}
        annotations:
          summary: "A snapshot may find no room on {{ $labels.instance }}."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#the-disk-is-nearly-full
      - alert: HoldfastDiskNearlyFull
        expr: holdfast_disk_space_short == 1
        labels: {severity: page}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#the-disk-is-nearly-full
      # Damage that a start finds is counted before the first scrape.
      - alert: HoldfastDamageFound
        expr: |
          increase(holdfast_damaged_rows_total[1h]) > 0 or
          (holdfast_damaged_rows_total > 0 and time() - process_start_time_seconds < 3600)
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} found damaged data."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-node-found-damage
      - alert: HoldfastStillMending
        expr: holdfast_mending == 1
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} still mends damage, and does not vote."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-node-found-damage
      - alert: HoldfastClockRunsWrong
        expr: holdfast_clock_odd == 1 or holdfast_clock_disagrees == 1
        labels: {severity: page}
        annotations:
          summary: "The clock of {{ $labels.instance }} and another node's differ in rate."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-clock-is-wrong
      - alert: HoldfastCertificateRunsOut
        expr: holdfast_certificate_expires_soon == 1
        labels: {severity: ticket}
        annotations:
          summary: "The certificate or CA of {{ $labels.instance }} ends within 30 days."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-certificate-runs-out
      - alert: HoldfastTlsFilesFaulty
        expr: holdfast_tls_files_faulty == 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} can't use its new TLS files."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-certificate-runs-out
      - alert: HoldfastWallClockDiffers
        expr: holdfast_wall_clock_differs == 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "The wall clock of {{ $labels.instance }} differs from another node's."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-clock-is-wrong
      - alert: HoldfastLeadersComeAndGo
        expr: max by (job) (increase(holdfast_leader_changes_total[1h])) > 3
        labels: {severity: ticket}
        annotations:
          summary: "The cell has changed its leader more than three times in an hour."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#the-cell-is-slow
      - alert: HoldfastDiskSlow
        expr: histogram_quantile(0.99, rate(holdfast_log_fsync_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The disk of {{ $labels.instance }} takes more than 100 ms for some writes."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#the-cell-is-slow
      - alert: HoldfastLoopStalls
        expr: increase(holdfast_loop_stalls_total[5m]) > 10
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} often takes 50 ms to look at its sockets."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#the-cell-is-slow
      - alert: HoldfastRecordLags
        expr: holdfast_record_backlog_ratio > 0.5
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} writes state.db more slowly than the cell changes."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#the-cell-is-slow
      - alert: HoldfastNodeLags
        expr: holdfast_peer_lag_slots > 1000
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Node {{ $labels.peer }} does not keep up."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-node-lags
      - alert: HoldfastLongWait
        expr: max by (job) (holdfast_oldest_wait_seconds) > 3600
        labels: {severity: ticket}
        annotations:
          summary: "A program has waited for a lock for more than an hour."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-lock-is-stuck
      - alert: HoldfastDeadlocks
        expr: max by (job) (increase(holdfast_deadlocks_total[1h])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "Programs take the same locks in different orders."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-request-is-refused
      - alert: HoldfastLimitReached
        expr: sum by (job, limit) (rate(holdfast_rejected_total[5m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "A client reaches the limit {{ $labels.limit }}."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-request-is-refused
      # Ordinary ends are no errors: would block, timeout, cancelled, not leader and their kin.
      - alert: HoldfastCallsFail
        expr: |
          sum by (job, code) (rate(holdfast_rpc_errors_total{
            code=~"internal|invalidArgument|permissionDenied|unauthenticated|unavailable|unsupported"
          }[5m])) > 0.1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Calls keep failing with {{ $labels.code }}."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-request-is-refused
      # The age is +Inf until the first backup. A new cell gets two days for it.
      - alert: HoldfastBackupOld
        expr: |
          min by (job) (holdfast_last_backup_age_seconds) > 172800 and
          (min by (job) (holdfast_last_backup_age_seconds) < +Inf or
           time() - min by (job) (process_start_time_seconds) > 172800)
        labels: {severity: ticket}
        annotations:
          summary: "No node has served a backup for two days."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#the-last-backup-is-old
      - alert: HoldfastTwoCells
        expr: count by (job) (count by (job, cell) (holdfast_cell_info{cell!=""})) > 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "The nodes belong to different cells."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#the-nodes-are-in-different-cells
