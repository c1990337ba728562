# promtool test rules holdfast.rules.test.yml: each fault raises one alert, and never another.
# The nodes are a, b and c. Values are a minute apart, and most faults begin after five minutes.
rule_files: [holdfast.rules.yml]
tests:
  - name: a node is down
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast",instance="a"}', values: 1x4 0x15}
      - {series: 'holdfast_has_leader{job="holdfast",instance="b"}', values: 1x20}
      - series: 'holdfast_finding{job="holdfast",instance="b",code="link_down",severity="warning"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="c",code="link_down",severity="warning"}'
        values: _x5 1x15
      - series: 'holdfast_last_backup_age_seconds{job="holdfast",instance="a"}'
        values: 60x4 stale
      - series: 'holdfast_last_backup_age_seconds{job="holdfast",instance="b"}'
        values: _x5 200000x15
    promql_expr_test:
      - expr: &ever_fired >-
          group by (alertname, severity, instance) (max_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastNodeDown",severity="page",instance="a"}'
            value: 1
  - name: the leader is not scraped
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast",instance="a"}', values: 1x4 0x15}
      - {series: 'holdfast_has_leader{job="holdfast",instance="a"}', values: 1x4 stale}
      - {series: 'holdfast_has_leader{job="holdfast",instance="b"}', values: 1x20}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastNodeDown",severity="page",instance="a"}'
            value: 1
  - name: one scrape of a cell of one fails
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast",instance="a"}', values: 1x4 0 1x14}
      - {series: 'holdfast_has_leader{job="holdfast",instance="a"}', values: 1x4 stale 1x14}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples: []
  - name: a majority is down
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast",instance="a"}', values: 1x4 0x15}
      - {series: 'up{job="holdfast",instance="b"}', values: 1x4 0x15}
      - {series: 'holdfast_has_leader{job="holdfast",instance="c"}', values: 1x4 0x15}
      - series: 'holdfast_finding{job="holdfast",instance="c",code="no_leader",severity="critical"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastNoLeader",severity="page"}'
            value: 1
    alert_rule_test:
      - alertname: HoldfastNoLeader
        eval_time: 19m
        exp_alerts:
          - exp_labels: {job: holdfast, severity: page}
            exp_annotations:
              summary: "No node knows a leader, or none answers. The cell grants and renews nothing."
              description: "a does not answer. b does not answer. "
              runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#no_leader
  - name: all nodes are down
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast",instance="a"}', values: 1x4 0x15}
      - {series: 'up{job="holdfast",instance="b"}', values: 1x4 0x15}
      - {series: 'up{job="holdfast",instance="c"}', values: 1x4 0x15}
      - {series: 'holdfast_has_leader{job="holdfast",instance="a"}', values: 1x4 stale}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastNoLeader",severity="page"}'
            value: 1
    alert_rule_test:
      - alertname: HoldfastNoLeader
        eval_time: 19m
        exp_alerts:
          - exp_labels: {job: holdfast, severity: page}
            exp_annotations:
              summary: "No node knows a leader, or none answers. The cell grants and renews nothing."
              description: "a does not answer. b does not answer. c does not answer. "
              runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#no_leader
  - name: service discovery drops all nodes
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast",instance="a"}', values: 1x4 stale}
      - {series: 'holdfast_has_leader{job="holdfast",instance="a"}', values: 1x4 stale}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastNoLeader",severity="page"}'
            value: 1
  - name: an election is scraped
    interval: 1m
    input_series:
      - {series: 'holdfast_has_leader{job="holdfast",instance="a"}', values: 1x4 0 1x14}
      - series: 'holdfast_finding{job="holdfast",instance="a",code="no_leader",severity="critical"}'
        values: _x5 1 stale
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples: []
  - name: a node is cut off
    interval: 1m
    input_series:
      - {series: 'holdfast_has_leader{job="holdfast",instance="a"}', values: 1x4 0x15}
      - {series: 'holdfast_has_leader{job="holdfast",instance="b"}', values: 1x20}
      - series: 'holdfast_finding{job="holdfast",instance="a",code="no_leader",severity="critical"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="b",code="link_down",severity="warning"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="c",code="link_down",severity="warning"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastNodeCutOff",severity="page",instance="a"}'
            value: 1
  - name: one link is down
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="link_down",severity="warning"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="b",code="link_down",severity="warning"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastNodeCutOff",severity="page"}'
            value: 1
  - name: a node is refused
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="node_refused",severity="warning"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="b",code="node_refused",severity="warning"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="b",code="link_down",severity="warning"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastNodeCutOff",severity="page"}'
            value: 1
  - name: one disk hangs
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="disk_stalled",severity="critical"}'
        values: _x5 1x15
      - {series: 'holdfast_record_backlog_ratio{job="holdfast",instance="a"}', values: 0x4 1x15}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastCritical",severity="page",instance="a"}'
            value: 1
  - name: the disks of both followers hang
    interval: 1m
    input_series:
      - {series: 'holdfast_has_leader{job="holdfast",instance="a"}', values: 1x20}
      - series: 'holdfast_finding{job="holdfast",instance="a",code="no_commits",severity="critical"}'
        values: _x6 1x14
      - series: 'holdfast_finding{job="holdfast",instance="b",code="disk_stalled",severity="critical"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="c",code="disk_stalled",severity="critical"}'
        values: _x5 1x15
      - series: 'holdfast_rpc_errors_total{job="holdfast",instance="a",code="unavailable"}'
        values: 0x5 60+60x14
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastNoCommits",severity="page"}'
            value: 1
    alert_rule_test:
      - alertname: HoldfastNoCommits
        eval_time: 19m
        exp_alerts:
          - exp_labels: {job: holdfast, severity: page, code: no_commits}
            exp_annotations:
              summary: "The cell commits nothing, so it grants nothing."
              description: "b reports disk_stalled. c reports disk_stalled. "
              runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#no_commits
  - name: a disk stalls now and then
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="disk_stalled",severity="critical"}'
        values: 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale
      - series: 'holdfast_finding{job="holdfast",instance="a",code="disk_slow",severity="warning"}'
        values: stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastDiskSlow",severity="ticket",instance="a"}'
            value: 1
  - name: all disks fill up, one after the other
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="c",code="disk_nearly_full",severity="critical"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="a",code="disk_nearly_full",severity="critical"}'
        values: _x9 1x11
      - series: 'holdfast_finding{job="holdfast",instance="a",code="disk_low",severity="warning"}'
        values: _x5 1x3 stale
      - series: 'holdfast_finding{job="holdfast",instance="b",code="disk_nearly_full",severity="critical"}'
        values: _x12 1x8
      - series: 'holdfast_rejected_total{job="holdfast",instance="a",limit="diskSpace"}'
        values: 0x12 1+1x7
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastDiskNearlyFull",severity="page",instance="c"}'
            value: 1
    alert_rule_test:
      - alertname: HoldfastDiskNearlyFull
        eval_time: 19m
        exp_alerts:
          - exp_labels: {job: holdfast, severity: page, instance: c, code: disk_nearly_full}
            exp_annotations:
              summary: "The disk of c is nearly full."
              description: "Reported by a b c."
              runbook_url: file:///usr/share/doc/holdfast/manual/troubles.md#disk_nearly_full
  - name: two faults give two pages
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast",instance="a"}', values: 1x4 0x15}
      - {series: 'holdfast_has_leader{job="holdfast",instance="b"}', values: 1x20}
      - series: 'holdfast_finding{job="holdfast",instance="b",code="disk_nearly_full",severity="critical"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastNodeDown",severity="page",instance="a"}'
            value: 1
          - labels: '{alertname="HoldfastDiskNearlyFull",severity="page",instance="b"}'
            value: 1
  - name: a node mends damage
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="damage_found",severity="warning"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="a",code="mending",severity="warning"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastDamageFound",severity="page",instance="a"}'
            value: 1
  - name: damage is mended between two scrapes
    interval: 1m
    input_series:
      - {series: 'holdfast_damaged_rows_total{job="holdfast",instance="a"}', values: 0x5 1x15}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastDamageFound",severity="page",instance="a"}'
            value: 1
  - name: damage is mended at the start
    interval: 1m
    input_series:
      - {series: 'holdfast_damaged_rows_total{job="holdfast",instance="a"}', values: 1x20}
      - {series: 'process_start_time_seconds{job="holdfast",instance="a"}', values: 0x20}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastDamageFound",severity="page",instance="a"}'
            value: 1
  - name: a node mends after a restart
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="mending",severity="warning"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastStillMending",severity="page",instance="a"}'
            value: 1
  - name: one clock is wrong
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="clock_wrong",severity="warning"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="b",code="clocks_differ",severity="warning"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="c",code="clocks_differ",severity="warning"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastClockRunsWrong",severity="page",instance="a"}'
            value: 1
  - name: no majority of the clocks agrees
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="clocks_differ",severity="warning"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="b",code="clocks_differ",severity="warning"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastClockRunsWrong",severity="page"}'
            value: 1
  - name: an expired certificate cuts a node off
    interval: 1m
    input_series:
      - {series: 'holdfast_has_leader{job="holdfast",instance="b"}', values: 1x20}
      - series: 'holdfast_finding{job="holdfast",instance="a",code="certificate_expired",severity="critical"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="a",code="no_leader",severity="critical"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="b",code="link_down",severity="warning"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastCritical",severity="page",instance="a"}'
            value: 1
  - name: two cells meet
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="two_cells",severity="critical"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="b",code="two_cells",severity="critical"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="b",code="link_down",severity="warning"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastTwoCells",severity="page"}'
            value: 1
  - name: two cells never meet
    interval: 1m
    input_series:
      - {series: 'holdfast_cell_info{job="holdfast",instance="a",cell="1"}', values: 1x20}
      - {series: 'holdfast_cell_info{job="holdfast",instance="b",cell="2"}', values: 1x20}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastTwoCells",severity="page"}'
            value: 1
  - name: a disk has little room
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="disk_low",severity="warning"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastDiskLow",severity="ticket",instance="a"}'
            value: 1
  - name: a node lags
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="lagging",severity="warning"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastNodeLags",severity="ticket",instance="a"}'
            value: 1
  - name: the leader sees a node lag, and is not blamed
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="lagging",severity="warning"}'
        values: _x5 1x15
      - series: 'holdfast_is_leader{job="holdfast",instance="a"}'
        values: 1x20
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastNodeLags",severity="ticket"}'
            value: 1
  - name: a learner is never promoted
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="no_redundancy",severity="warning"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastNoRedundancy",severity="ticket"}'
            value: 1
  - name: a learner is promoted after five minutes
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="no_redundancy",severity="warning"}'
        values: _x5 1x5 stale
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples: []
  - name: a link comes and goes
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="link_down",severity="warning"}'
        values: 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale
      - series: 'holdfast_finding{job="holdfast",instance="b",code="link_down",severity="warning"}'
        values: 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastFindingRecurs",severity="ticket"}'
            value: 1
  - name: a lag comes and goes
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="lagging",severity="warning"}'
        values: 1x2 stale 1x2 stale 1x2 stale 1x2 stale 1x2 stale
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastFindingRecurs",severity="ticket"}'
            value: 1
  - name: a disk stalls now and then, and is fast in between
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="disk_stalled",severity="critical"}'
        values: 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastFindingRecurs",severity="ticket"}'
            value: 1
  - name: a node is cut off again and again
    interval: 1m
    input_series:
      - series: 'holdfast_has_leader{job="holdfast",instance="b"}'
        values: 1x20
      - series: 'holdfast_finding{job="holdfast",instance="a",code="no_leader",severity="critical"}'
        values: 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale
      - series: 'holdfast_finding{job="holdfast",instance="b",code="link_down",severity="warning"}'
        values: 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastOutagesRecur",severity="page"}'
            value: 1
  - name: a node is away again and again
    interval: 1m
    input_series:
      - series: 'holdfast_has_leader{job="holdfast",instance="b"}'
        values: 1x20
      - series: 'up{job="holdfast",instance="a"}'
        values: 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1
      - series: 'holdfast_finding{job="holdfast",instance="b",code="link_down",severity="warning"}'
        values: 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastNodeComesAndGoes",severity="ticket",instance="a"}'
            value: 1
  - name: a probe restarts a node between all scrapes
    interval: 1m
    input_series:
      - series: 'process_start_time_seconds{job="holdfast",instance="a"}'
        values: 0+60x20
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastNodeComesAndGoes",severity="ticket",instance="a"}'
            value: 1
  - name: five machines reboot in turn
    interval: 1m
    input_series:
      - series: 'holdfast_has_leader{job="holdfast",instance="b"}'
        values: 1x20
      - series: 'up{job="holdfast",instance="a"}'
        values: 1x1 0 1x18
      - series: 'up{job="holdfast",instance="b"}'
        values: 1x3 0 1x18
      - series: 'up{job="holdfast",instance="c"}'
        values: 1x5 0 1x18
      - series: 'up{job="holdfast",instance="d"}'
        values: 1x7 0 1x18
      - series: 'up{job="holdfast",instance="e"}'
        values: 1x9 0 1x18
      - series: 'holdfast_finding{job="holdfast",instance="e",code="link_down",severity="warning"}'
        values: _ _ 1 stale 1 stale 1 stale 1 stale
      - series: 'holdfast_finding{job="holdfast",instance="a",code="link_down",severity="warning"}'
        values: _x10 1 stale
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples: []
  - name: a node keeps restarting
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="restarting",severity="warning"}'
        values: 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale 1 stale
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastNodeRestarts",severity="ticket",instance="a"}'
            value: 1
  - name: a certificate ends soon
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="certificate_expiring",severity="warning"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastCertificateRunsOut",severity="ticket",instance="a"}'
            value: 1
  - name: new TLS files are unusable
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="tls_files_faulty",severity="warning"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastTlsFilesFaulty",severity="ticket",instance="a"}'
            value: 1
  - name: wall clocks differ
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="wall_clocks_differ",severity="warning"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="b",code="wall_clocks_differ",severity="warning"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastWallClockDiffers",severity="ticket"}'
            value: 1
  - name: timers differ
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="timers_differ",severity="warning"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="b",code="timers_differ",severity="warning"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastWarning",severity="ticket"}'
            value: 1
  - name: a new finding needs no rule
    interval: 1m
    input_series:
      - series: 'holdfast_finding{job="holdfast",instance="a",code="new",severity="critical"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="b",code="newer",severity="warning"}'
        values: _x5 1x15
      - series: 'holdfast_finding{job="holdfast",instance="c",code="newest",severity="note"}'
        values: _x5 1x15
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastCritical",severity="page",instance="a"}'
            value: 1
          - labels: '{alertname="HoldfastWarning",severity="ticket",instance="b"}'
            value: 1
  - name: leaders come and go
    interval: 1m
    input_series:
      - {series: 'holdfast_new_leaders_total{job="holdfast",instance="a"}', values: 0+1x20}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastLeadersComeAndGo",severity="ticket"}'
            value: 1
  - name: a cell grows, and its nodes restart in turn
    interval: 1m
    input_series:
      - {series: 'holdfast_leader_changes_total{job="holdfast",instance="a"}', values: 0+1x20}
      - {series: 'holdfast_new_leaders_total{job="holdfast",instance="a"}', values: 0x4 1 2 3x13}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples: []
  - name: a machine is overloaded
    interval: 1m
    input_series:
      - {series: 'holdfast_loop_stalls_total{job="holdfast",instance="a"}', values: 0+5x20}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastLoopStalls",severity="ticket",instance="a"}'
            value: 1
  - name: state.db falls behind
    interval: 1m
    input_series:
      - {series: 'holdfast_record_backlog_ratio{job="holdfast",instance="a"}', values: 0.8x20}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastRecordLags",severity="ticket",instance="a"}'
            value: 1
  - name: a holder hangs, and others wait
    interval: 1m
    input_series:
      - {series: 'holdfast_oldest_wait_seconds{job="holdfast",instance="a"}', values: 3000+60x20}
      - {series: 'holdfast_oldest_hold_seconds{job="holdfast",instance="a"}', values: 85500+60x20}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastLongWait",severity="ticket"}'
            value: 1
  - name: a holder hangs, and others only try
    interval: 1m
    input_series:
      - {series: 'holdfast_oldest_hold_seconds{job="holdfast",instance="a"}', values: 86000+60x20}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastLongHold",severity="ticket"}'
            value: 1
  - name: programs deadlock
    interval: 1m
    input_series:
      - {series: 'holdfast_deadlocks_total{job="holdfast",instance="a"}', values: 0x5 1x15}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastDeadlocks",severity="ticket"}'
            value: 1
  - name: a banned client comes back
    interval: 1m
    input_series:
      - {series: 'holdfast_banned_connections_total{job="holdfast",instance="a"}', values: 0x5 1x15}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastBannedClient",severity="ticket"}'
            value: 1
  - name: a limit is reached
    interval: 1m
    input_series:
      - series: 'holdfast_rejected_total{job="holdfast",instance="a",limit="keys"}'
        values: 0+1x20
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastLimitReached",severity="ticket"}'
            value: 1
  - name: each limit is nearly reached
    interval: 1m
    input_series:
      - series: 'holdfast_keys{job="holdfast",instance="a"}'
        values: 799999x9 800000x10
      - series: 'holdfast_key_bytes{job="holdfast",instance="a"}'
        values: 214748364x9 214748365x10
      - series: 'holdfast_leases{job="holdfast",instance="a"}'
        values: 3199999x9 3200000x10
      - series: 'holdfast_clients{job="holdfast",instance="a"}'
        values: 1599999x9 1600000x10
      - series: 'holdfast_rules{job="holdfast",instance="a"}'
        values: 7999x9 8000x10
      - series: 'holdfast_policies{job="holdfast",instance="a"}'
        values: 204x9 205x10
      - {series: 'holdfast_keys{job="holdfast",instance="b"}', values: 799999x9 800000x10}
      - {series: 'holdfast_holds{job="holdfast",instance="a"}', values: 3000000x20}
      - {series: 'holdfast_waiters{job="holdfast",instance="a"}', values: 199999x9 200000x10}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 9m
        exp_samples: []
      - expr: count by (alertname, limit) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples:
          - {labels: '{alertname="HoldfastLimitNear",limit="keys"}', value: 1}
          - {labels: '{alertname="HoldfastLimitNear",limit="keyBytes"}', value: 1}
          - {labels: '{alertname="HoldfastLimitNear",limit="leases"}', value: 1}
          - {labels: '{alertname="HoldfastLimitNear",limit="clients"}', value: 1}
          - {labels: '{alertname="HoldfastLimitNear",limit="rules"}', value: 1}
          - {labels: '{alertname="HoldfastLimitNear",limit="policies"}', value: 1}
          - {labels: '{alertname="HoldfastLimitNear",limit="holds"}', value: 1}
  - name: TLS is required, and the rules are off
    interval: 1m
    input_series:
      - {series: 'holdfast_tls_info{job="holdfast",instance="a",mode="required"}', values: 1x20}
      - {series: 'holdfast_tls_info{job="holdfast",instance="b",mode="required"}', values: 1x20}
      - {series: 'holdfast_rules_enabled{job="holdfast",instance="a"}', values: 1x9 0x10}
      - {series: 'holdfast_rules_enabled{job="holdfast",instance="b"}', values: 0x20}
      - {series: 'holdfast_tls_info{job="holdfast2",instance="c",mode="optional"}', values: 1x20}
      - {series: 'holdfast_rules_enabled{job="holdfast2",instance="c"}', values: 0x20}
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 9m
        exp_samples: []
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples:
          - {labels: '{alertname="HoldfastRulesOff",job="holdfast"}', value: 1}
  - name: calls fail
    interval: 1m
    input_series:
      - series: 'holdfast_rpc_errors_total{job="holdfast",instance="a",code="permissionDenied"}'
        values: 0+60x20
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastCallsFail",severity="ticket"}'
            value: 1
  - name: the last backup is old
    interval: 1m
    input_series:
      - series: 'holdfast_last_backup_age_seconds{job="holdfast",instance="a"}'
        values: 200000+60x20
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="HoldfastBackupOld",severity="ticket"}'
            value: 1
  - name: a new cell under ordinary load
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast",instance="a"}', values: 1x20}
      - {series: 'holdfast_has_leader{job="holdfast",instance="a"}', values: 1x20}
      - series: 'holdfast_finding{job="holdfast",instance="a",code="open_cell",severity="note"}'
        values: _x5 1x15
      - series: 'holdfast_last_backup_age_seconds{job="holdfast",instance="a"}'
        values: Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf
      - {series: 'process_start_time_seconds{job="holdfast",instance="a"}', values: 0x20}
      - series: 'holdfast_rpc_errors_total{job="holdfast",instance="a",code="wouldBlock"}'
        values: 0+6000x20
      - series: 'holdfast_rpc_errors_total{job="holdfast",instance="a",code="timeout"}'
        values: 0+6000x20
      - series: 'holdfast_rpc_errors_total{job="holdfast",instance="a",code="cancelled"}'
        values: 0+6000x20
      - series: 'holdfast_rpc_errors_total{job="holdfast",instance="a",code="notLeader"}'
        values: 0+6000x20
    promql_expr_test:
      - expr: *ever_fired
        eval_time: 19m
        exp_samples: []
