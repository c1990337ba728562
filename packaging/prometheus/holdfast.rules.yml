# Alerts for Holdfast. Scrape each cell as a job of its own, with a name that begins with
# "holdfast". Severity "page" is worth waking a person; "ticket" can wait for the next day.
#
# The nodes judge their own health, and these rules display their findings. A rule has a threshold
# only where no node can judge. One fault gives one page: causes come first in this file, and
# "unless ALERTS" silences their consequences.
groups:
  - name: holdfast
    rules:
      # A finding that the last evaluation didn't have: this rule must stand before the next one.
      # What a node's restart brings about is left out.
      - record: holdfast:finding_began
        expr: |
          group by (job, code) (holdfast_finding{severity!="note", code!="restarting"})
          unless on (job, code) holdfast:finding
          unless on (job) (up == 0 or time() - process_start_time_seconds < 60)
      # One series for each code in a cell. The first node that reports a code stands for all, so
      # three full disks give one page. Witnesses are not at fault, so they lose their instance.
      - record: holdfast:finding
        expr: |
          max by (job, code, severity) (
            holdfast_finding{code=~"two_cells|no_commits|no_redundancy|link_down|node_refused|.*_differ"}
            or (holdfast_finding{code="lagging"} and on (job, instance) holdfast_is_leader == 1))
          or on (job, code) (holdfast:finding and holdfast_finding)
          or on (job, code) topk by (job, code) (1, holdfast_finding)

      # -- The cell --------------------------------------------------------------------------------
      # Two cells that never meet find nothing. Only the scrapes show them.
      - alert: HoldfastTwoCells
        expr: |
          max by (job) (holdfast:finding{code="two_cells"})
          or count by (job) (count by (job, cell) (holdfast_cell_info{cell!=""})) > 1
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "The nodes belong to different cells, which can grant one lock twice."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#two_cells
      # A follower's word is enough, so a failed scrape of the leader is no outage. Service
      # discovery may drop dead nodes, so a cell without targets counts for another hour.
      - alert: HoldfastNoLeader
        expr: |
          group by (job) (up{job=~"holdfast.*"} or last_over_time(holdfast_has_leader[1h]))
          unless on (job) (
            holdfast_has_leader == 1 unless on (job, instance) holdfast_finding{code="no_leader"})
          unless on (job) ALERTS{alertname="HoldfastTwoCells"}
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "No node knows a leader, or none answers. The cell grants and renews nothing."
          description: &causes >-
            {{ range printf "up{job=%q} == 0" $labels.job | query | sortByLabel "instance" -}}
            {{ .Labels.instance }} does not answer. {{ end -}}
            {{ range printf "holdfast_finding{job=%q, severity='critical', code!~'no_.*'}"
            $labels.job | query | sortByLabel "instance" -}}
            {{ .Labels.instance }} reports {{ .Labels.code }}. {{ end }}
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#no_leader
      - alert: HoldfastNoCommits
        expr: |
          holdfast:finding{code="no_commits"}
          unless on (job) ALERTS{alertname=~"Holdfast(TwoCells|NoLeader)"}
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "The cell commits nothing, so it grants nothing."
          description: *causes
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#no_commits

      # -- Its nodes -------------------------------------------------------------------------------
      - alert: HoldfastNodeDown
        expr: |
          up{job=~"holdfast.*"} == 0
          unless on (job) ALERTS{alertname=~"Holdfast(TwoCells|NoLeader|NoCommits)"}
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} does not answer Prometheus."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-node-is-down
      - alert: HoldfastDiskNearlyFull
        expr: |
          holdfast:finding{code="disk_nearly_full"}
          unless on (job) ALERTS{alertname=~"Holdfast(NoLeader|NoCommits)"}
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full."
          description: &reporters >-
            Reported by{{ range printf "holdfast_finding{job=%q, code=%q}" $labels.job $labels.code
            | query | sortByLabel "instance" }} {{ .Labels.instance }}{{ end }}.
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#disk_nearly_full
      # A node may mend its damage between two scrapes, or before the first. The counter keeps it.
      - alert: HoldfastDamageFound
        expr: |
          max by (job, instance) (
            holdfast_finding{code="damage_found"} or increase(holdfast_damaged_rows_total[1h]) > 0 or
            (holdfast_damaged_rows_total > 0 and time() - process_start_time_seconds < 3600))
          unless on (job) ALERTS{alertname=~"Holdfast(NoLeader|NoCommits)"}
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} found corrupt data."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#damage_found
      - alert: HoldfastStillMending
        expr: |
          holdfast:finding{code="mending"}
          unless on (job) ALERTS{alertname=~"Holdfast(NoLeader|NoCommits|DamageFound)"}
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is still being repaired, and does not vote."
          description: *reporters
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#mending
      - alert: HoldfastClockRunsWrong
        expr: |
          holdfast:finding{code="clock_wrong"} or on (job) holdfast:finding{code="clocks_differ"}
        for: 1m
        labels: {severity: page}
        annotations:
          summary: >-
            {{ with $labels.instance }}The clock of {{ . }} runs at a wrong rate.
            {{- else }}The clocks of the nodes run at different rates.{{ end }}
          runbook_url: "file:///usr/share/doc/holdfast/manual/troubles.md#\
            {{ $labels.code }}"
      # Every critical finding without an alert of its own, such as disk_stalled.
      - alert: HoldfastCritical
        expr: |
          holdfast:finding{severity="critical",
            code!~"two_cells|no_leader|no_commits|disk_nearly_full|damage_found"}
          unless on (job) ALERTS{alertname=~"Holdfast(NoLeader|NoCommits)"}
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ or $labels.instance $labels.job }} reports {{ $labels.code }}."
          description: *reporters
          runbook_url: "file:///usr/share/doc/holdfast/manual/troubles.md#\
            {{ $labels.code }}"
      - alert: HoldfastNodeCutOff
        expr: |
          (
            max by (job, instance) (holdfast:finding{code=~"no_leader|not_founded"})
            unless on (job, instance) ALERTS{alertname=~"Holdfast(Critical|DamageFound|StillMending)"}
            or on (job) max by (job) (holdfast:finding{code=~"link_down|node_refused"})
            unless on (job) ALERTS{alertname=~"Holdfast(NodeDown|Critical)"}
          )
          unless on (job) ALERTS{alertname=~"Holdfast(TwoCells|NoLeader|NoCommits)"}
        for: 1m
        labels: {severity: page}
        annotations:
          summary: >-
            {{ with $labels.instance }}{{ . }} can't reach a leader. The other nodes are serving.
            {{- else }}A link between nodes is down. lockctl status names it.{{ end }}
          runbook_url: "file:///usr/share/doc/holdfast/manual/troubles.md#\
            {{ if $labels.instance }}no_leader{{ else }}link_down{{ end }}"

      # -- Findings that can wait ------------------------------------------------------------------
      - alert: HoldfastDiskLow
        expr: |
          holdfast:finding{code="disk_low"}
          unless on (job) ALERTS{alertname="HoldfastDiskNearlyFull"}
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} may not have enough disk space for a snapshot."
          description: *reporters
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#disk_low
      # A disk that stalls now and then reports the two codes in turn.
      - alert: HoldfastDiskSlow
        expr: |
          max by (job, instance) (holdfast_finding{code=~"disk_slow|disk_stalled"})
          unless on (job) ALERTS{alertname=~"Holdfast.*", severity="page", alertstate="firing"}
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#disk_slow
      - alert: HoldfastNodeLags
        expr: |
          holdfast:finding{code="lagging"}
          unless on (job) ALERTS{alertname=~"Holdfast.*", severity="page", alertstate="firing"}
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: >-
            {{ with $labels.instance }}{{ . }} is lagging.
            {{- else }}A node is lagging. lockctl status names it.{{ end }}
          description: *reporters
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#lagging
      # A cell that grows from one node to three passes through this state.
      - alert: HoldfastNoRedundancy
        expr: holdfast:finding{code="no_redundancy"}
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "The cell has several members, but too few voters to survive a failure."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#no_redundancy
      # Such a node misses many scrapes.
      - alert: HoldfastNodeRestarts
        expr: max_over_time(holdfast_finding{code="restarting"}[5m])
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} keeps restarting."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#restarting
      - alert: HoldfastCertificateRunsOut
        expr: holdfast:finding{code="certificate_expiring"}
        labels: {severity: ticket}
        annotations:
          summary: "The certificate or CA of {{ $labels.instance }} expires soon."
          description: *reporters
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#certificate_expiring
      - alert: HoldfastTlsFilesFaulty
        expr: holdfast:finding{code="tls_files_faulty"}
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} can't use its new TLS files."
          description: *reporters
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#tls_files_faulty
      # open_cell is only a note, because a cell may be meant to be open. This one is not: its
      # setup stopped halfway. A node that has not joined yet knows no rules, so any node counts.
      - alert: HoldfastRulesOff
        expr: |
          group by (job) (holdfast_tls_info{mode="required"})
          unless on (job) holdfast_rules_enabled == 1
          unless on (job) ALERTS{alertname="HoldfastNoLeader"}
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The cell requires TLS, but access rules are off: any certificate has full access."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#open_cell
      - alert: HoldfastWallClockDiffers
        expr: holdfast:finding{code="wall_clocks_differ"}
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "The wall clocks of the nodes differ. lockctl status names them."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#wall_clocks_differ
      # Every warning without an alert of its own.
      - alert: HoldfastWarning
        expr: |
          holdfast:finding{severity="warning",
            code!~"not_founded|link_down|node_refused|damage_found|mending|clock_wrong|clocks_differ",
            code!~"disk_low|disk_slow|lagging|restarting|certificate_expiring|tls_files_faulty",
            code!~"wall_clocks_differ|no_redundancy"}
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ or $labels.instance $labels.job }} reports {{ $labels.code }}."
          runbook_url: "file:///usr/share/doc/holdfast/manual/troubles.md#\
            {{ $labels.code }}"

      # -- Faults that come and go: each gap restarts the "for" of the alerts above ----------------
      - record: holdfast:finding_flaps
        expr: |
          count_over_time(holdfast:finding_began[30m]) >= 4
          and count_over_time(holdfast:finding_began[10m])
          unless on (job) ALERTS{alertname=~"Holdfast.*", alertname!="HoldfastOutagesRecur",
            severity="page", alertstate="firing"}
      - alert: HoldfastOutagesRecur
        expr: group by (job) (holdfast:finding_flaps{code=~"no_leader|no_commits"})
        labels: {severity: page}
        annotations:
          summary: "A node keeps losing the leader, or the cell's commits keep stalling."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-fault-comes-and-goes
      - alert: HoldfastFindingRecurs
        expr: |
          (
            holdfast:finding_flaps{code!~"disk_slow|disk_stalled"}
            or (holdfast:finding_flaps
              unless on (job) ALERTS{alertname="HoldfastDiskSlow", alertstate="firing"})
          )
          unless on (job) ALERTS{alertname="HoldfastOutagesRecur"}
          unless on (job, code) ALERTS{alertname!="HoldfastFindingRecurs", alertstate="firing"}
        labels: {severity: ticket}
        annotations:
          summary: "The finding {{ $labels.code }} comes and goes."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-fault-comes-and-goes
      # No finding counts orderly restarts, such as those by an impatient probe.
      - alert: HoldfastNodeComesAndGoes
        expr: |
          (resets(up{job=~"holdfast.*"}[30m]) >= 5
            or changes(process_start_time_seconds{job=~"holdfast.*"}[30m]) >= 10)
          unless on (job, instance) ALERTS{alertname=~"HoldfastNode(Down|Restarts)",
            alertstate="firing"}
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is repeatedly unreachable."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-fault-comes-and-goes

      # -- Trends and the cell's users: adjust these thresholds ------------------------------------
      - alert: HoldfastLeadersComeAndGo
        expr: |
          max by (job) (increase(holdfast_new_leaders_total[1h])) >= 4
          unless on (job) ALERTS{alertname=~"Holdfast.*", severity="page", alertstate="firing"}
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "The cell has changed its leader more than three times in an hour."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#the-cell-is-slow
      - alert: HoldfastLoopStalls
        expr: increase(holdfast_loop_stalls_total[5m]) > 10
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The event loop of {{ $labels.instance }} often stalls for 50 ms or more."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#the-cell-is-slow
      - alert: HoldfastRecordLags
        expr: |
          holdfast_record_backlog_ratio > 0.5
          unless on (job) ALERTS{alertname=~"Holdfast.*", severity="page", alertstate="firing"}
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} writes state.db more slowly than the cell changes."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#the-cell-is-slow
      # Both gauges leave out elections, whose leaders and standbys stay for months.
      - alert: HoldfastLongWait
        expr: |
          max by (job) (holdfast_oldest_wait_seconds) > 3600
          unless on (job) ALERTS{alertname=~"Holdfast(NoLeader|NoCommits)"}
        labels: {severity: ticket}
        annotations:
          summary: "A program has waited for a lock for more than an hour."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-lock-is-stuck
      - alert: HoldfastLongHold
        expr: |
          max by (job) (holdfast_oldest_hold_seconds) > 86400
          unless on (job) ALERTS{alertname=~"Holdfast(NoLeader|NoCommits|LongWait)"}
        labels: {severity: ticket}
        annotations:
          summary: "A program has held a lock for more than a day."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-lock-is-stuck
      - alert: HoldfastDeadlocks
        expr: max by (job) (increase(holdfast_deadlocks_total[1h])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "Deadlocks were detected: programs take the same locks in different orders."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-request-is-refused
      - alert: HoldfastBannedClient
        expr: sum by (job) (increase(holdfast_banned_connections_total[1h])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "A banned client tries to use the cell. The nodes' logs name it."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-request-is-refused
      # The numbers are those of lockcore/base/limits.h, and the names those of the refusals.
      - alert: HoldfastLimitNear
        expr: |
          max by (job, limit) (
            label_replace(holdfast_keys / 1000000, "limit", "keys", "", "")
            or label_replace(holdfast_key_bytes / 268435456, "limit", "keyBytes", "", "")
            or label_replace(holdfast_leases / 4000000, "limit", "leases", "", "")
            or label_replace((holdfast_holds + holdfast_waiters) / 4000000, "limit", "holds", "", "")
            or label_replace(holdfast_clients / 2000000, "limit", "clients", "", "")
            or label_replace(holdfast_rules / 10000, "limit", "rules", "", "")
            or label_replace(holdfast_policies / 256, "limit", "policies", "", "")
          ) >= 0.8
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "The cell uses {{ humanizePercentage $value }} of its limit {{ $labels.limit }}."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-limit-is-near
      - alert: HoldfastLimitReached
        expr: |
          sum by (job, limit) (rate(holdfast_rejected_total[5m])) > 0
          unless on (job) ALERTS{alertname=~"Holdfast(NoLeader|NoCommits|DiskNearlyFull)"}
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
          unless on (job) ALERTS{alertname=~"Holdfast.*", severity="page", alertstate="firing"}
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Calls keep failing with {{ $labels.code }}."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#a-request-is-refused
      # The age is +Inf until the first backup. A new cell gets two days for it. A node that is
      # down may be the one that serves the backups.
      - alert: HoldfastBackupOld
        expr: |
          min by (job) (holdfast_last_backup_age_seconds) > 172800 and
          (min by (job) (holdfast_last_backup_age_seconds) < +Inf or
           time() - min by (job) (process_start_time_seconds) > 172800)
          unless on (job) up == 0
        labels: {severity: ticket}
        annotations:
          summary: "No backup has been saved for two days."
          runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#the-last-backup-is-old
