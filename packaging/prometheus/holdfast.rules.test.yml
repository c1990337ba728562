# promtool test rules holdfast.rules.test.yml: each fault raises its alert and no other.
rule_files: [holdfast.rules.yml]
tests:
  - name: NoLeader
    interval: 1m
    input_series:
      - series: 'holdfast_is_leader{job="holdfast",instance="a"}'
        values: 0x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastNoLeader"}', value: 1}]
  - name: NodeDown
    interval: 1m
    input_series:
      - series: 'up{job="holdfast",instance="a"}'
        values: 0x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastNodeDown"}', value: 1}]
  - name: NodeCutOff
    interval: 1m
    input_series:
      - series: 'holdfast_peer_connected{job="holdfast",instance="a",peer="2"}'
        values: 0x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastNodeCutOff"}', value: 1}]
  - name: DiskLow
    interval: 1m
    input_series:
      - series: 'holdfast_disk_space_low{job="holdfast",instance="a"}'
        values: 1x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastDiskLow"}', value: 1}]
  - name: DiskNearlyFull
    interval: 1m
    input_series:
      - series: 'holdfast_disk_space_short{job="holdfast",instance="a"}'
        values: 1x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastDiskNearlyFull"}', value: 1}]
  - name: DamageFound
    interval: 1m
    input_series:
      - series: 'holdfast_damaged_rows_total{job="holdfast",instance="a"}'
        values: 0x5 1x15
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastDamageFound"}', value: 1}]
  - name: StillMending
    interval: 1m
    input_series:
      - series: 'holdfast_mending{job="holdfast",instance="a"}'
        values: 1x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastStillMending"}', value: 1}]
  - name: ClockRunsWrong
    interval: 1m
    input_series:
      - series: 'holdfast_clock_odd{job="holdfast",instance="a"}'
        values: 1x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastClockRunsWrong"}', value: 1}]
  - name: CertificateRunsOut
    interval: 1m
    input_series:
      - series: 'holdfast_certificate_expires_soon{job="holdfast",instance="a"}'
        values: 1x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastCertificateRunsOut"}', value: 1}]
  - name: TlsFilesFaulty
    interval: 1m
    input_series:
      - series: 'holdfast_tls_files_faulty{job="holdfast",instance="a"}'
        values: 1x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastTlsFilesFaulty"}', value: 1}]
  - name: WallClockDiffers
    interval: 1m
    input_series:
      - series: 'holdfast_wall_clock_differs{job="holdfast",instance="a"}'
        values: 1x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastWallClockDiffers"}', value: 1}]
  - name: LeadersComeAndGo
    interval: 1m
    input_series:
      - series: 'holdfast_leader_changes_total{job="holdfast",instance="a"}'
        values: 1+1x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastLeadersComeAndGo"}', value: 1}]
  - name: DiskSlow
    interval: 1m
    input_series:
      - series: 'holdfast_log_fsync_seconds_bucket{job="holdfast",instance="a",le="0.1"}'
        values: 0x20
      - series: 'holdfast_log_fsync_seconds_bucket{job="holdfast",instance="a",le="1"}'
        values: 0+9x20
      - series: 'holdfast_log_fsync_seconds_bucket{job="holdfast",instance="a",le="+Inf"}'
        values: 0+9x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastDiskSlow"}', value: 1}]
  - name: LoopStalls
    interval: 1m
    input_series:
      - series: 'holdfast_loop_stalls_total{job="holdfast",instance="a"}'
        values: 0+5x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastLoopStalls"}', value: 1}]
  - name: RecordLags
    interval: 1m
    input_series:
      - series: 'holdfast_record_backlog_ratio{job="holdfast",instance="a"}'
        values: 0.8x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastRecordLags"}', value: 1}]
  - name: NodeLags
    interval: 1m
    input_series:
      - series: 'holdfast_peer_lag_slots{job="holdfast",instance="a",peer="2"}'
        values: 5000x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastNodeLags"}', value: 1}]
  - name: LongWait
    interval: 1m
    input_series:
      - series: 'holdfast_oldest_wait_seconds{job="holdfast",instance="a"}'
        values: 3000+60x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastLongWait"}', value: 1}]
  - name: Deadlocks
    interval: 1m
    input_series:
      - series: 'holdfast_deadlocks_total{job="holdfast",instance="a"}'
        values: 0x5 1x15
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastDeadlocks"}', value: 1}]
  - name: LimitReached
    interval: 1m
    input_series:
      - series: 'holdfast_rejected_total{job="holdfast",instance="a",limit="keys"}'
        values: 0+1x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastLimitReached"}', value: 1}]
  - name: CallsFail
    interval: 1m
    input_series:
      - series: 'holdfast_rpc_errors_total{job="holdfast",instance="a",code="permissionDenied"}'
        values: 0+60x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastCallsFail"}', value: 1}]
  - name: BackupOld
    interval: 1m
    input_series:
      - series: 'holdfast_last_backup_age_seconds{job="holdfast",instance="a"}'
        values: 200000+60x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastBackupOld"}', value: 1}]
  - name: TwoCells
    interval: 1m
    input_series:
      - series: 'holdfast_cell_info{job="holdfast",instance="a",cell="a"}'
        values: 1x20
      - series: 'holdfast_cell_info{job="holdfast",instance="a",cell="b"}'
        values: 1x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastTwoCells"}', value: 1}]
  - name: damage that a start found
    interval: 1m
    input_series:
      - series: 'holdfast_damaged_rows_total{job="holdfast",instance="a"}'
        values: 1x20
      - series: 'process_start_time_seconds{job="holdfast",instance="a"}'
        values: 0x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastDamageFound"}', value: 1}]
  - name: a new cell under ordinary load
    interval: 1m
    input_series:
      - series: 'up{job="holdfast",instance="a"}'
        values: 1x20
      - series: 'holdfast_is_leader{job="holdfast",instance="a"}'
        values: 1x20
      - series: 'holdfast_leader_changes_total{job="holdfast",instance="a"}'
        values: 0 1x19
      - series: 'holdfast_last_backup_age_seconds{job="holdfast",instance="a"}'
        values: Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf
      - series: 'process_start_time_seconds{job="holdfast",instance="a"}'
        values: 0x20
      - series: 'holdfast_rpc_errors_total{job="holdfast",instance="a",code="wouldBlock"}'
        values: 0+6000x20
      - series: 'holdfast_rpc_errors_total{job="holdfast",instance="a",code="timeout"}'
        values: 0+6000x20
      - series: 'holdfast_rpc_errors_total{job="holdfast",instance="a",code="cancelled"}'
        values: 0+6000x20
      - series: 'holdfast_rpc_errors_total{job="holdfast",instance="a",code="notLeader"}'
        values: 0+6000x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: []
