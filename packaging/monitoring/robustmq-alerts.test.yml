# promtool test rules *.test.yml
# Each alert is checked at one time when it is silent, and at one when it fires.
rule_files: [robustmq-alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="robustmq",instance="a"}', values: 1x5 0x5 }
    alert_rule_test:
      - { alertname: RobustMQNodeDown, eval_time: 6m }
      - alertname: RobustMQNodeDown
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: robustmq, instance: a, severity: warning }
            exp_annotations:
              summary: "a does not respond"
              description: "Start the node, or replace it (docs/recovery.md#replace-one-node)."
  - interval: 1m
    input_series:
      - { series: 'mqtt_connections{job="robustmq",instance="a"}', values: 5x5 stale }
    alert_rule_test:
      - { alertname: RobustMQNoBroker, eval_time: 5m }
      - alertname: RobustMQNoBroker
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: robustmq, severity: critical }
            exp_annotations:
              summary: "No node serves MQTT clients"
              description: "Run robust-server status on any node."
  - interval: 1m
    input_series:
      - { series: 'health_problems{job="robustmq",instance="a"}', values: 0x5 1x5 }
    alert_rule_test:
      - { alertname: RobustMQNodeHasProblems, eval_time: 6m }
      - alertname: RobustMQNodeHasProblems
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: robustmq, instance: a, severity: warning }
            exp_annotations:
              summary: "A health check of a is failing or degraded"
              description: "Run robust-server status on that node."
  - interval: 1m
    input_series:
      - { series: 'tls_file_problems{job="robustmq",instance="a",kind="expiring"}', values: 1x5 0x5 }
      - { series: 'tls_file_problems{job="robustmq",instance="a",kind="unusable"}', values: 0x5 1x5 }
    alert_rule_test:
      - { alertname: RobustMQTlsFilesUnusable, eval_time: 4m }
      - alertname: RobustMQTlsFilesExpire
        eval_time: 4m
        exp_alerts:
          - exp_labels: { job: robustmq, instance: a, kind: expiring, severity: warning }
            exp_annotations:
              summary: "A certificate, CA or revocation list of a expires soon"
              description: "Run robust-server status on that node, and renew the file that it names."
      - { alertname: RobustMQTlsFilesExpire, eval_time: 8m }
      - alertname: RobustMQTlsFilesUnusable
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: robustmq, instance: a, kind: unusable, severity: critical }
            exp_annotations:
              summary: "A certificate, CA or revocation list of a makes connections fail"
              description: "Run robust-server status on that node, and replace the file that it names."
  - interval: 1m
    input_series:
      - { series: 'meta_raft_leader_known{job="robustmq",instance="a"}', values: 1x5 0x5 }
    alert_rule_test:
      - { alertname: RobustMQNoMetadataLeader, eval_time: 6m }
      - alertname: RobustMQNoMetadataLeader
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: robustmq, instance: a, severity: critical }
            exp_annotations:
              summary: "a has no metadata leader"
              description: "A majority of the nodes must be running and reachable on port 1228."
  - interval: 1m
    input_series:
      - { series: 'journal_under_replicated_segments{job="robustmq",instance="a"}', values: 0x5 4x20 }
    alert_rule_test:
      - { alertname: RobustMQUnderReplicated, eval_time: 20m }
      - alertname: RobustMQUnderReplicated
        eval_time: 22m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "4 segments are under-replicated"
              description: "Another failure may lose messages. Start or replace the missing node (docs/recovery.md#replace-one-node)."
  - interval: 1m
    input_series:
      - { series: 'journal_disk_state{job="robustmq",instance="a"}', values: 0x5 2x5 }
    alert_rule_test:
      - { alertname: RobustMQDiskUnusable, eval_time: 5m }
      - alertname: RobustMQDiskUnusable
        eval_time: 6m
        exp_alerts:
          - exp_labels: { job: robustmq, instance: a, severity: critical }
            exp_annotations:
              summary: "A disk of a is full, stalled or failed"
              description: "Free space or replace the disk (docs/disks.md)."
  - interval: 1m
    input_series:
      - { series: 'journal_disk_free_bytes{job="robustmq",instance="a"}', values: 1000-1x90 }
    alert_rule_test:
      - { alertname: RobustMQDiskFillingUp, eval_time: 30m }
      - alertname: RobustMQDiskFillingUp
        eval_time: 70m
        exp_alerts:
          - exp_labels: { job: robustmq, instance: a, severity: warning }
            exp_annotations:
              summary: "A disk of a will be full within a day"
              description: "Shorten the retention, or add space (docs/disks.md#retention)."
  - interval: 1m
    input_series:
      - { series: 'journal_wal_sync_seconds_bucket{job="robustmq",instance="a",le="1"}', values: 0+60x20 }
      - { series: 'journal_wal_sync_seconds_bucket{job="robustmq",instance="a",le="+Inf"}', values: 0+60x20 }
    alert_rule_test:
      - { alertname: RobustMQDiskSlow, eval_time: 5m }
      - alertname: RobustMQDiskSlow
        eval_time: 15m
        exp_alerts:
          - exp_labels: { instance: a, severity: warning }
            exp_annotations:
              summary: "The p99 fsync latency of a is 990ms"
              description: "Acknowledgements wait for fsync. Reduce other load on the disk, or use a faster one."
  - interval: 1m
    input_series:
      - { series: 'mqtt_losses_unconfirmed{job="robustmq",instance="a"}', values: 0x5 1x5 }
    alert_rule_test:
      - { alertname: RobustMQMessagesLost, eval_time: 5m }
      - alertname: RobustMQMessagesLost
        eval_time: 6m
        exp_alerts:
          - exp_labels: { job: robustmq, instance: a, severity: critical }
            exp_annotations:
              summary: "Stored messages were lost"
              description: "Run robust-server losses list."
  - interval: 1m
    input_series:
      - { series: 'mqtt_messages_discarded_total{job="robustmq",instance="a",cause="retention"}', values: 0x19 1x30 }
      - { series: 'mqtt_messages_discarded_total{job="robustmq",instance="a",cause="cleanStart"}', values: 0+1x50 }
    alert_rule_test:
      - { alertname: RobustMQUnreadMessagesDeleted, eval_time: 40m }
      - alertname: RobustMQUnreadMessagesDeleted
        eval_time: 21m
        exp_alerts:
          - exp_labels: { job: robustmq, instance: a, cause: retention, severity: warning }
            exp_annotations:
              summary: "A limit of the server deleted messages before a subscriber read them"
              description: "Run robust-server losses list, and raise the limit (docs/reference/discard-records.md#causes)."
  - interval: 1m
    input_series:
      - {
          series: 'mqtt_messages_discarded_total{job="robustmq",instance="a",cause="sessionExpiryLimit"}',
          values: _x20 5000x30,
        }
      - { series: 'process_start_time_seconds{job="robustmq",instance="a"}', values: _x20 1190x30 }
    alert_rule_test:
      - { alertname: RobustMQUnreadMessagesDeleted, eval_time: 40m }
      - alertname: RobustMQUnreadMessagesDeleted
        eval_time: 21m
        exp_alerts:
          - exp_labels: { job: robustmq, instance: a, cause: sessionExpiryLimit, severity: warning }
            exp_annotations:
              summary: "A limit of the server deleted messages before a subscriber read them"
              description: "Run robust-server losses list, and raise the limit (docs/reference/discard-records.md#causes)."
  - interval: 1m
    input_series:
      - { series: 'mqtt_messages_dropped_total{job="robustmq",instance="a",reason="congested"}', values: 0+60x20 }
    alert_rule_test:
      - { alertname: RobustMQSlowConsumers, eval_time: 5m }
      - alertname: RobustMQSlowConsumers
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Messages for slow consumers are being dropped"
              description: "Run robust-server events to find the clients."
  - interval: 1m
    input_series:
      - { series: 'mqtt_limits_reached_total{job="robustmq",instance="a",limit="retained"}', values: 0x5 1x25 }
      - { series: 'mqtt_limits_reached_total{job="robustmq",instance="b",limit="retained"}', values: 0x30 }
      - { series: 'mqtt_limits_reached_total{job="robustmq",instance="a",limit="message_rate"}', values: 0+60x30 }
      - { series: 'mqtt_limits_reached_total{job="robustmq",instance="a",limit="connect_rate"}', values: 0x5 9x25 }
      - { series: 'mqtt_limits_reached_total{job="robustmq",instance="a",limit="quota_message_rate"}', values: 0+60x30 }
      - { series: 'mqtt_limits_reached_total{job="robustmq",instance="a",limit="quota_storage"}', values: 0+60x30 }
    alert_rule_test:
      - { alertname: RobustMQLimitReached, eval_time: 5m }
      - alertname: RobustMQLimitReached
        eval_time: 7m
        exp_alerts:
          - exp_labels: { limit: retained, severity: warning }
            exp_annotations:
              summary: "The limit retained was reached"
              description: "The log names the client and the setting (docs/reference/limits.md)."
      - { alertname: RobustMQLimitReached, eval_time: 25m }
      - { alertname: RobustMQLimitKeepsThrottling, eval_time: 8m }
      - alertname: RobustMQLimitKeepsThrottling
        eval_time: 17m
        exp_alerts:
          - exp_labels: { limit: message_rate, severity: warning }
            exp_annotations:
              summary: "The limit message_rate has been reached for ten minutes"
              description: "The log names the client and the setting (docs/reference/limits.md)."
  - interval: 1m
    input_series:
      - {
          series: 'mqtt_quota_exceeded_total{job="robustmq",instance="a",quota="customers",limit="stored_per_day"}',
          values: 0x5 1x25,
        }
      - {
          series: 'mqtt_quota_exceeded_total{job="robustmq",instance="a",quota="customers",limit="messages_per_second"}',
          values: 0+60x30,
        }
      - {
          series: 'mqtt_quota_exceeded_total{job="robustmq",instance="a",quota="customers",limit="bytes_per_second"}',
          values: 0x5 9x25,
        }
    alert_rule_test:
      - { alertname: RobustMQQuotaRefuses, eval_time: 5m }
      - alertname: RobustMQQuotaRefuses
        eval_time: 7m
        exp_alerts:
          - exp_labels: { quota: customers, limit: stored_per_day, severity: warning }
            exp_annotations:
              summary: "The quota customers refused messages or clients at its stored_per_day"
              description: "Run robust-server quotas list for the accounts (docs/teams.md#quotas)."
      - { alertname: RobustMQQuotaKeepsThrottling, eval_time: 8m }
      - alertname: RobustMQQuotaKeepsThrottling
        eval_time: 17m
        exp_alerts:
          - exp_labels: { quota: customers, limit: messages_per_second, severity: warning }
            exp_annotations:
              summary: "The quota customers has throttled clients at its messages_per_second for ten minutes"
              description: "Run robust-server quotas list for the accounts (docs/teams.md#find-and-stop-a-flood)."
  - interval: 1m
    input_series:
      - { series: 'mqtt_sessions_online{job="robustmq",instance="a"}', values: 1000x10 500x10 }
    alert_rule_test:
      - { alertname: RobustMQClientsDisconnected, eval_time: 10m }
      - alertname: RobustMQClientsDisconnected
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Over 30% of the clients disconnected within ten minutes"
              description: "Run robust-server events for the reasons."
  - interval: 1m
    input_series:
      - { series: 'mqtt_connect_refused_total{job="robustmq",instance="a"}', values: 0+600x20 }
      - { series: 'mqtt_connect_accepted_total{job="robustmq",instance="a"}', values: 0+60x20 }
    alert_rule_test:
      - { alertname: RobustMQConnectionsRefused, eval_time: 5m }
      - alertname: RobustMQConnectionsRefused
        eval_time: 18m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "10 connections per second are refused"
              description: "Run robust-server events for the clients and the reasons."
  - interval: 1m
    input_series:
      - { series: 'process_open_fds{job="robustmq",instance="a"}', values: 500x5 950x5 }
      - { series: 'process_max_fds{job="robustmq",instance="a"}', values: 1000x11 }
    alert_rule_test:
      - { alertname: RobustMQFileDescriptorsLow, eval_time: 5m }
      - alertname: RobustMQFileDescriptorsLow
        eval_time: 6m
        exp_alerts:
          - exp_labels: { job: robustmq, instance: a, severity: warning }
            exp_annotations:
              summary: "a uses over 90% of its file descriptors"
              description: "Raise the open files limit (LimitNOFILE), and restart the node."
  - interval: 1m
    input_series:
      - { series: 'bridge_behind_seconds{job="robustmq",instance="a",bridge="cloud"}', values: 0x5 600x10 }
    alert_rule_test:
      - { alertname: RobustMQBridgeLagging, eval_time: 8m }
      - alertname: RobustMQBridgeLagging
        eval_time: 12m
        exp_alerts:
          - exp_labels: { bridge: cloud, severity: warning }
            exp_annotations:
              summary: "The bridge cloud lags by 10m 0s"
              description: "Run robust-server bridges list."
  - interval: 15s
    input_series:
      - { series: 'bridge_connected{job="robustmq",instance="a",bridge="cloud"}', values: 1x7 0 1x10 0x7 1 0x8 }
      - { series: 'bridge_refused_total{job="robustmq",instance="a",bridge="cloud"}', values: 0x20 20x16 }
    alert_rule_test:
      - { alertname: RobustMQBridgeFailing, eval_time: 3m }
      - alertname: RobustMQBridgeFailing
        eval_time: 7m
        exp_alerts:
          - exp_labels: { bridge: cloud, severity: warning }
            exp_annotations:
              summary: "The bridge cloud cannot deliver messages"
              description: "Run robust-server bridges list for the reason."
      - { alertname: RobustMQBridgeDeadLetters, eval_time: 4m }
      - alertname: RobustMQBridgeDeadLetters
        eval_time: 7m
        exp_alerts:
          - exp_labels: { bridge: cloud, severity: warning }
            exp_annotations:
              summary: "Messages of the bridge cloud became dead letters"
              description: "The log has the reasons (docs/bridges.md#dead-letters)."
  - interval: 1m
    input_series:
      - {
          series: 'kafka_group_lag_seconds{job="robustmq",instance="a",group="lake",stream="sensors"}',
          values: 0x5 600x10,
        }
    alert_rule_test:
      - { alertname: RobustMQKafkaGroupLagging, eval_time: 8m }
      - alertname: RobustMQKafkaGroupLagging
        eval_time: 12m
        exp_alerts:
          - exp_labels: { group: lake, stream: sensors, severity: warning }
            exp_annotations:
              summary: "The Kafka consumer group lake lags by 10m 0s in sensors"
              description: "Run robust-server kafka groups. Delete the group if it is unused."
  - interval: 1m
    input_series: # the backlog moves from a to b
      - series: 'mqtt_share_group_oldest_message_age_seconds{job="robustmq",instance="a",group="workers"}'
        values: 0+60x8 0x20
      - series: 'mqtt_share_group_oldest_message_age_seconds{job="robustmq",instance="b",group="workers"}'
        values: 0x8 540+60x5 0x14
      - { series: 'mqtt_share_group_dead_letters_total{job="robustmq",instance="a",group="workers"}', values: 0x4 1x24 }
    alert_rule_test:
      - { alertname: RobustMQShareGroupLagging, eval_time: 10m }
      - alertname: RobustMQShareGroupLagging
        eval_time: 12m
        exp_alerts:
          - exp_labels: { group: workers, severity: warning }
            exp_annotations:
              summary: "The share group workers lags by 12m 0s"
              description: "Run robust-server queues list, and check the workers."
      - { alertname: RobustMQShareGroupLagging, eval_time: 16m }
      - { alertname: RobustMQShareGroupDeadLetters, eval_time: 4m }
      - alertname: RobustMQShareGroupDeadLetters
        eval_time: 6m
        exp_alerts:
          - exp_labels: { group: workers, severity: warning }
            exp_annotations:
              summary: "Messages of the share group workers became dead letters"
              description: "The log has the reasons (docs/work-queues.md#dead-letters)."
      - { alertname: RobustMQShareGroupDeadLetters, eval_time: 25m }
  - interval: 1m
    input_series:
      - { series: 'mqtt_silent_topics{job="robustmq",instance="a"}', values: 0x5 3x5 0x5 }
      - { series: 'mqtt_silent_topics{job="robustmq",instance="b"}', values: 0x17 }
    alert_rule_test:
      - { alertname: RobustMQSilentTopics, eval_time: 5m }
      - alertname: RobustMQSilentTopics
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Silent topics: 3"
              description: "Run robust-server silent for the topics and their clients."
      - { alertname: RobustMQSilentTopics, eval_time: 14m }
  - interval: 1m
    input_series:
      - { series: 'up{job="robustmq",instance="a"}', values: 1x50 }
      - { series: 'up{job="robustmq",instance="b"}', values: _x20 1x30 }
      - { series: 'cluster_tolerated_node_failures{job="robustmq",instance="a",component="metadata"}', values: 1x50 }
      - {
          series: 'cluster_tolerated_node_failures{job="robustmq",instance="a",component="messages"}',
          values: 0x40 -1x9,
        }
    alert_rule_test:
      - { alertname: RobustMQNoFaultTolerance, eval_time: 19m } # a single node
      - alertname: RobustMQNoFaultTolerance
        eval_time: 38m
        exp_alerts:
          - exp_labels: { component: messages, severity: warning }
            exp_annotations:
              summary: "The cluster tolerates no node failure, limited by its messages"
              description: "Run robust-server status (docs/cluster.md#fault-tolerance)."
      - { alertname: RobustMQComponentUnavailable, eval_time: 40m }
      - alertname: RobustMQComponentUnavailable
        eval_time: 44m
        exp_alerts:
          - exp_labels: { component: messages, severity: critical }
            exp_annotations:
              summary: "Too few nodes are available for the messages"
              description: "Run robust-server status, and start the nodes that are offline."
  - interval: 1m
    input_series:
      - { series: 'memory_limit_bytes{job="robustmq",instance="a"}', values: 100x10 }
      - { series: 'memory_resident_bytes{job="robustmq",instance="a"}', values: 64x5 66x5 }
      - { series: 'memory_resident_threshold_ratio{job="robustmq",instance="a"}', values: 0.7x10 }
      - { series: 'memory_live_ratio{job="robustmq",instance="b"}', values: 0.49x5 0.51x5 }
    alert_rule_test:
      - { alertname: RobustMQMemoryHigh, eval_time: 6m }
      - alertname: RobustMQMemoryHigh
        eval_time: 7m
        exp_alerts:
          - exp_labels: { job: robustmq, instance: a, severity: warning }
            exp_annotations:
              summary: "a is running out of memory"
              description: "It turns connections away near its limit, and all nodes refuse new sessions from a live ratio of 0.6. Add memory or nodes (docs/reference/memory.md#resident-memory)."
          - exp_labels: { job: robustmq, instance: b, severity: warning }
            exp_annotations:
              summary: "b is running out of memory"
              description: "It turns connections away near its limit, and all nodes refuse new sessions from a live ratio of 0.6. Add memory or nodes (docs/reference/memory.md#resident-memory)."
  - interval: 1m
    input_series: # two sites from one template
      - { series: 'up{job="robustmq",cluster="north",instance="n"}', values: 1x70 }
      - { series: 'up{job="robustmq",cluster="south",instance="s"}', values: 1x70 }
      - { series: 'mqtt_connections{job="robustmq",cluster="south",instance="s"}', values: 1x70 }
      - { series: 'bridge_connected{job="robustmq",cluster="north",instance="n",bridge="centre"}', values: 0x70 }
      - { series: 'bridge_connected{job="robustmq",cluster="south",instance="s",bridge="centre"}', values: 1x70 }
      - { series: 'bridge_dead_letters{job="robustmq",cluster="north",instance="n",bridge="centre"}', values: 3x70 }
      - { series: 'bridge_dead_letters{job="robustmq",cluster="south",instance="s",bridge="centre"}', values: 0x70 }
      - { series: 'dead_letters_bytes{job="robustmq",cluster="north",instance="n"}', values: 104857600x70 }
      - { series: 'dead_letters_bytes{job="robustmq",cluster="south",instance="s"}', values: 104857600x9 2147483648x60 }
      - { series: 'journal_disk_free_bytes{job="robustmq",cluster="north",instance="n"}', values: 3e8x70 }
      - { series: 'journal_disk_free_bytes{job="robustmq",cluster="south",instance="s"}', values: 1e11x70 }
      - {
          series: 'cluster_tolerated_node_failures{job="robustmq",cluster="north",instance="n",component="messages"}',
          values: 0x70,
        }
    alert_rule_test:
      - { alertname: RobustMQNoFaultTolerance, eval_time: 20m }
      - alertname: RobustMQNoBroker
        eval_time: 2m
        exp_alerts:
          - exp_labels: { cluster: north, job: robustmq, severity: critical }
            exp_annotations:
              summary: "No node serves MQTT clients"
              description: "Run robust-server status on any node."
      - alertname: RobustMQBridgeFailing
        eval_time: 5m
        exp_alerts:
          - exp_labels: { cluster: north, bridge: centre, severity: warning }
            exp_annotations:
              summary: "The bridge centre cannot deliver messages"
              description: "Run robust-server bridges list for the reason."
      - { alertname: RobustMQBridgeDeadLettersWaiting, eval_time: 30m }
      - alertname: RobustMQBridgeDeadLettersWaiting
        eval_time: 65m
        exp_alerts:
          - exp_labels: { cluster: north, bridge: centre, severity: warning }
            exp_annotations:
              summary: "3 dead letters of the bridge centre are undelivered"
              description: "Run robust-server bridges list, correct the cause, and resend them (docs/bridges.md#dead-letters)."
      - alertname: RobustMQDeadLettersLarge
        eval_time: 8m
        exp_alerts:
          - &small-disk
            exp_labels: { cluster: north, severity: warning }
            exp_annotations:
              summary: "Dead letters take 100MiB"
              description: "Run robust-server status for their owners, and resend or dismiss them."
      - alertname: RobustMQDeadLettersLarge
        eval_time: 20m
        exp_alerts:
          - *small-disk
          - exp_labels: { cluster: south, severity: warning }
            exp_annotations:
              summary: "Dead letters take 2GiB"
              description: "Run robust-server status for their owners, and resend or dismiss them."
