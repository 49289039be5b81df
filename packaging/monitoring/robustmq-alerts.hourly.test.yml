# Tests that span days. promtool evaluates every rule at each interval, so these use a longer one.
rule_files: [robustmq-alerts.yml]
evaluation_interval: 1h
tests:
  - interval: 1h
    input_series:
      - { series: 'backup_last_success_timestamp_seconds{job="robustmq",instance="a"}', values: 60x50 }
    alert_rule_test:
      - { alertname: RobustMQBackupTooOld, eval_time: 47h }
      - alertname: RobustMQBackupTooOld
        eval_time: 49h
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The last successful backup is 2d 0h 59m 0s old"
              description: "Run robust-server status, and read the log of the backup job."
