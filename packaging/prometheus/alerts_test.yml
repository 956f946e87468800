# Cases for `promtool test rules`. Series have one sample a minute. A check of ALERTS lists every alert that fires.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a healthy single node and the series of another job raise nothing
    interval: 1m
    input_series:
      - {series: 'up{job="cairn", instance="a"}', values: 1x30}
      - {series: 'node_ready{job="cairn", instance="a"}', values: 1x30}
      - {series: 'node_info{job="cairn", instance="a", cluster="c"}', values: 1x30}
      - {series: 'node_store_available_bytes{job="cairn", instance="a"}', values: 1073741824x30}
      - {series: 'cluster_etcd_up{job="cairn", instance="a"}', values: 0x30}
      - {series: 'cluster_map_epoch{job="cairn", instance="a"}', values: 0x30}
      - {series: 'cluster_nodes_unreachable{job="cairn", instance="a"}', values: 0x30}
      - {series: 'cluster_groups_degraded{job="cairn", instance="a"}', values: 0x30}
      - {series: 'cluster_groups_unavailable{job="cairn", instance="a"}', values: 0x30}
      - {series: 'node_device_missing{job="cairn", instance="a", device="d"}', values: 0x30}
      - {series: 'node_device_slow{job="cairn", instance="a", device="d"}', values: 0x30}
      - {series: 'node_device_hung{job="cairn", instance="a", device="d"}', values: 0x30}
      - {series: 'engine_fenced{job="cairn", instance="a", device="d"}', values: 0x30}
      - {series: 'engine_damaged{job="cairn", instance="a", device="d"}', values: 0x30}
      - {series: 'engine_damaged_pages{job="cairn", instance="a", device="d"}', values: 0x30}
      - {series: 'engine_space_alarm_percent{job="cairn", instance="a", device="d"}', values: 0x30}
      - {series: 'engine_device_errors_total{job="cairn", instance="a", device="d"}', values: 7x30}
      - {series: 'engine_checkpoint_failures_total{job="cairn", instance="a", device="d"}', values: 7x30}
      - {series: 'engine_spoiled_memory_pages_total{job="cairn", instance="a", device="d"}', values: 7x30}
      - {series: 'volume_errors_total{job="cairn", instance="a", volume="v"}', values: 7x30}
      - {series: 'http_requests_total{job="cairn", instance="a", listener="s3", status="2xx"}', values: 0+99x30}
      - {series: 'http_requests_total{job="cairn", instance="a", listener="s3", status="5xx"}', values: 0+1x30}
      - {series: 'up{job="web", instance="w"}', values: 0x30}
      - {series: 'http_requests_total{job="web", instance="w", listener="s3", status="5xx"}', values: 0+99x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 30m, exp_samples: []}

  - name: a scrub that is a day late fires
    interval: 1m
    input_series:
      - {series: 'engine_scrub_overdue_seconds{job="cairn", instance="a", device="late"}', values: 90000x10}
      - {series: 'engine_scrub_overdue_seconds{job="cairn", instance="a", device="d"}', values: 3600x10}
    promql_expr_test:
      - expr: count by (alertname, device) (ALERTS{alertstate="firing", device!=""})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="CairnScrubOverdue", device="late"}', value: 1}

  - name: a node that stays away fires, and a restart does not
    interval: 1m
    input_series:
      - {series: 'up{job="cairn", instance="a"}', values: 1 0x10}
      - {series: 'up{job="cairn", instance="b"}', values: 1x8 0 0}
      - {series: 'node_ready{job="cairn", instance="c"}', values: 0x10}
      - {series: 'node_ready{job="cairn", instance="d"}', values: 1x8 0 0}
    promql_expr_test:
      - expr: &by_instance count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="CairnNodeDown", instance="a"}', value: 1}
          - {labels: '{alertname="CairnNodeNotReady", instance="c"}', value: 1}

  - name: degraded groups fire once for the cluster although the controller changes
    interval: 1m
    input_series:
      - {series: 'node_info{job="cairn", instance="a", cluster="c"}', values: 1x20}
      - {series: 'node_info{job="cairn", instance="b", cluster="c"}', values: 1x20}
      - {series: 'cluster_groups_degraded{job="cairn", instance="a"}', values: 16x9 0x10}
      - {series: 'cluster_groups_degraded{job="cairn", instance="b"}', values: 0x9 16x10}
    alert_rule_test:
      - {alertname: CairnGroupsDegraded, eval_time: 14m, exp_alerts: []}
      - alertname: CairnGroupsDegraded
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: 16 placement groups of cluster c have too few replicas in sync.
              description: "'cairn health' gives the cause and says whether a rebuild is running."
              runbook: docs/runbooks/failed-node.md

  - name: a loss fires at once, and bad health when it lasts, once for the cluster
    interval: 1m
    input_series:
      - {series: 'node_info{job="cairn", instance="a", cluster="c"}', values: 1x10}
      - {series: 'node_info{job="cairn", instance="b", cluster="c"}', values: 1x10}
      - {series: 'cluster_unhealthy{job="cairn", instance="a"}', values: 1x3 0x6}
      - {series: 'cluster_unhealthy{job="cairn", instance="b"}', values: 0x2 1x7}
      - {series: 'cluster_data_lost{job="cairn", instance="a"}', values: 0 1 0x8}
    promql_expr_test:
      - expr: *by_instance
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="CairnDataLost"}', value: 1}
      - expr: *by_instance
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="CairnUnhealthy"}', value: 1}

  - name: a cluster loses its quorum
    interval: 1m
    input_series:
      - {series: 'node_info{job="cairn", instance="a", cluster="c"}', values: 1x10}
      - {series: 'cluster_groups_unavailable{job="cairn", instance="a"}', values: 0 4x9}
      - {series: 'cluster_nodes_unreachable{job="cairn", instance="a"}', values: 0 2x9}
      - {series: 'cluster_etcd_up{job="cairn", instance="a"}', values: 1 0x9}
      - {series: 'cluster_map_epoch{job="cairn", instance="a"}', values: 9x10}
    promql_expr_test:
      - expr: *by_instance
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="CairnGroupsUnavailable"}', value: 1}
      - expr: *by_instance
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="CairnGroupsUnavailable"}', value: 1}
          - {labels: '{alertname="CairnPeersUnreachable", instance="a"}', value: 1}
          - {labels: '{alertname="CairnEtcdUnavailable", instance="a"}', value: 1}

  - name: each fault of a device fires once, whatever its number of shards
    interval: 1m
    input_series:
      - {series: 'node_device_missing{job="cairn", instance="a", device="gone"}', values: 0 1x19}
      - {series: 'node_device_slow{job="cairn", instance="a", device="slow"}', values: 0 1x19}
      - {series: 'node_device_hung{job="cairn", instance="a", device="hung"}', values: 0 1x19}
      - {series: 'node_device_smart_state{job="cairn", instance="a", device="unknown"}', values: 0x20}
      - {series: 'node_device_smart_state{job="cairn", instance="a", device="ok"}', values: 1x20}
      - {series: 'node_device_smart_state{job="cairn", instance="a", device="hot"}', values: 2x20}
      - {series: 'node_device_smart_state{job="cairn", instance="a", device="wearing"}', values: 3x20}
      - {series: 'node_device_smart_state{job="cairn", instance="a", device="failing"}', values: 4x20}
      - {series: 'engine_fenced{job="cairn", instance="a", device="fenced", shard="0"}', values: 0 1x19}
      - {series: 'engine_fenced{job="cairn", instance="a", device="fenced", shard="1"}', values: 0 1x19}
      - {series: 'engine_damaged{job="cairn", instance="a", device="fenced", shard="0"}', values: 0x20}
      - {series: 'engine_damaged{job="cairn", instance="a", device="fenced", shard="1"}', values: 0x20}
      - {series: 'engine_fenced{job="cairn", instance="a", device="journal"}', values: 0x20}
      - {series: 'engine_damaged{job="cairn", instance="a", device="journal"}', values: 1x20}
      - {series: 'engine_device_errors_total{job="cairn", instance="a", device="errors"}', values: 0 1x19}
      - {series: 'engine_damaged_pages{job="cairn", instance="a", device="corrupt"}', values: 0 3x19}
      - {series: 'engine_damaged_pages{job="cairn", instance="a", device="repaired"}', values: 0 3 0x18}
      - {series: 'engine_checkpoint_failures_total{job="cairn", instance="a", device="stuck"}', values: 0+2x20}
      - {series: 'engine_checkpoint_failures_total{job="cairn", instance="a", device="once"}', values: 0x17 1x2}
    promql_expr_test:
      - expr: &by_device count by (alertname, device) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="CairnDeviceMissing", device="gone"}', value: 1}
          - {labels: '{alertname="CairnDeviceSlow", device="slow"}', value: 1}
          - {labels: '{alertname="CairnDeviceHung", device="hung"}', value: 1}
          - {labels: '{alertname="CairnDeviceFailing", device="failing"}', value: 1}
          - {labels: '{alertname="CairnDeviceWearing", device="wearing"}', value: 1}
          - {labels: '{alertname="CairnDeviceHot", device="hot"}', value: 1}
          - {labels: '{alertname="CairnDeviceFailed", device="fenced"}', value: 1}
          - {labels: '{alertname="CairnDeviceFailed", device="journal"}', value: 1}
          - {labels: '{alertname="CairnDeviceErrors", device="errors"}', value: 1}
          - {labels: '{alertname="CairnDataCorrupt", device="corrupt"}', value: 1}
          - {labels: '{alertname="CairnCheckpointsFailing", device="stuck"}', value: 1}

  - name: the critical space alert replaces the warning
    interval: 1m
    input_series:
      - {series: 'engine_space_alarm_percent{job="cairn", instance="a", device="d", shard="0"}', values: 80x4 90x4 95}
      - {series: 'engine_space_alarm_percent{job="cairn", instance="a", device="d", shard="1"}', values: 80x10}
    promql_expr_test:
      - expr: *by_device
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="CairnSpaceLow", device="d"}', value: 1}
      - expr: *by_device
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="CairnSpaceCritical", device="d"}', value: 1}

  - name: a data directory that stays nearly full fires, and a short dip does not
    interval: 1m
    input_series:
      - {series: 'node_store_available_bytes{job="cairn", instance="a"}', values: 5e9 524288000x9}
      - {series: 'node_store_available_bytes{job="cairn", instance="b"}', values: 5e9x2 0x2 5e9x4}
    alert_rule_test:
      - {alertname: CairnDataDirectoryFull, eval_time: 5m, exp_alerts: []}
      - alertname: CairnDataDirectoryFull
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn, instance: a}
            exp_annotations:
              summary: The data directory of a has only 500MiB of free space.
              description: "Writes fail when its file system is full. Free space there; 'cairn status' shows the path."
              runbook: docs/operating/troubleshooting.md

  - name: errors that clients see, and corrupt memory
    interval: 1m
    input_series:
      - {series: 'http_requests_total{job="cairn", instance="a", listener="s3", status="2xx"}', values: 0+90x15}
      - {series: 'http_requests_total{job="cairn", instance="a", listener="s3", status="5xx"}', values: 0+10x15}
      - {series: 'http_requests_total{job="cairn", instance="idle", listener="s3", status="5xx"}', values: 5x15}
      - {series: 'volume_errors_total{job="cairn", instance="b", volume="v"}', values: 0x12 1x2}
      - {series: 'engine_spoiled_memory_pages_total{job="cairn", instance="c"}', values: 0 1x14}
    promql_expr_test:
      - expr: *by_instance
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="CairnS3Errors", instance="a"}', value: 1}
          - {labels: '{alertname="CairnVolumeErrors", instance="b"}', value: 1}
          - {labels: '{alertname="CairnMemoryCorruption", instance="c"}', value: 1}

  - name: backup and replication alerts survive a change of leader, and end with their cause
    interval: 1m
    input_series:
      - {series: 'node_info{job="cairn", instance="a", cluster="c"}', values: 1x70}
      - {series: 'node_info{job="cairn", instance="b", cluster="c"}', values: 1x30}
      - {series: 'cairn_backup_jobs_total{job="cairn", instance="a", type="backup", result="failed"}', values: 0x4 1x65}
      - {series: 'cairn_backup_overdue_sources{job="cairn", instance="a"}', values: 2x7 stale}
      - {series: 'cairn_backup_overdue_sources{job="cairn", instance="b"}', values: _x8 2x10 0}
      - {series: 'cairn_backup_damaged_sources{job="cairn", instance="a"}', values: 0x4 1x10 0}
      - {series: 'cairn_backup_unprotected_sources{job="cairn", instance="a", kind="volume"}', values: 1x70}
      - {series: 'object_replication_failed{job="cairn", instance="a"}', values: 3x15 0}
      - {series: 'object_replication_lag_seconds{job="cairn", instance="a"}', values: 1000x15 60x55}
    promql_expr_test:
      - expr: &by_name count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: *by_name
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="CairnBackupJobFailed"}', value: 1}
          - {labels: '{alertname="CairnBackupOverdue"}', value: 1}
          - {labels: '{alertname="CairnBackupDamaged"}', value: 1}
          - {labels: '{alertname="CairnReplicationFailed"}', value: 1}
          - {labels: '{alertname="CairnReplicationDelayed"}', value: 1}
      - expr: count by (alertname, alertstate) (ALERTS)
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="CairnBackupMissing", alertstate="pending"}', value: 1}
