# Alert rules for Cairn. They select the scrape job "cairn", because other exporters use some of the same metric names.
# critical: data is unavailable or lost, or writes are about to be refused. warning: redundancy or speed is reduced.
# The annotation runbook names a page of the manual, which the package installs below /usr/share/doc/cairn.
groups:
  - name: cairn-nodes
    rules:
      - alert: CairnNodeDown
        expr: up{job="cairn"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus can't scrape {{ $labels.instance }}."
          description: "Run 'systemctl status cairn' on that machine. Beyond loopback, scrapes need the admin token."
          runbook: docs/runbooks/failed-node.md
      - alert: CairnNodeNotReady
        expr: node_ready{job="cairn"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is running but does not serve requests."
          description: "Read its log: 'journalctl -u cairn'."
          runbook: docs/runbooks/failed-node.md
      - alert: CairnMemoryCorruption
        expr: sum by (instance) (increase(engine_spoiled_memory_pages_total{job="cairn"}[1d])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Cached pages were corrupted in the memory of {{ $labels.instance }}."
          description: "The node read them from the device again. If this recurs, test the machine's RAM."
          runbook: docs/operating/devices.md
      # 'cairn status' warns earlier, from 4 GiB, but that depends on the size of the file system, which no metric gives.
      - alert: CairnDataDirectoryFull
        expr: node_store_available_bytes{job="cairn"} < 2 ^ 30
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The data directory of {{ $labels.instance }} has only {{ $value | humanize1024 }}B of free space."
          description: "Writes fail when its file system is full. Free space there; 'cairn status' shows the path."
          runbook: docs/operating/troubleshooting.md

  - name: cairn-cluster
    rules:
      # Only some nodes report these metrics. Grouping by cluster keeps an alert when another node takes over.
      - alert: CairnUnhealthy
        expr: >-
          max by (cluster) (cluster_unhealthy{job="cairn"}
          * on (instance) group_left (cluster) node_info{job="cairn"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} is not healthy."
          description: "'cairn health' gives each problem, its risk and its remedy."
          runbook: docs/reference/health.md
      - alert: CairnDataLost
        expr: >-
          max by (cluster) (cluster_data_lost{job="cairn"}
          * on (instance) group_left (cluster) node_info{job="cairn"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }} may have lost data."
          description: "Read 'cairn health' before you delete anything. 'cairn check lost' names the data."
          runbook: docs/guide/after-a-loss.md
      - alert: CairnGroupsUnavailable
        expr: >-
          max by (cluster) (cluster_groups_unavailable{job="cairn"}
          * on (instance) group_left (cluster) node_info{job="cairn"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} placement groups of cluster {{ $labels.cluster }} have no leader."
          description: "Their data can't be read or written. 'cairn health' names the nodes to bring back."
          runbook: docs/runbooks/lost-quorum.md
      - alert: CairnGroupsDegraded
        expr: >-
          max by (cluster) (cluster_groups_degraded{job="cairn"}
          * on (instance) group_left (cluster) node_info{job="cairn"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} placement groups of cluster {{ $labels.cluster }} have too few replicas in sync."
          description: "'cairn health' gives the cause and says whether a rebuild is running."
          runbook: docs/runbooks/failed-node.md
      - alert: CairnPeersUnreachable
        expr: max by (instance) (cluster_nodes_unreachable{job="cairn"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets no response from {{ $value }} of the other nodes."
          description: "'cairn health' on this node names them. If they are running, check the network and firewalls."
          runbook: docs/runbooks/failed-node.md
      # A single node has no etcd; its map epoch is 0.
      - alert: CairnEtcdUnavailable
        expr: max by (instance) (cluster_etcd_up{job="cairn"} == 0 and cluster_map_epoch{job="cairn"} > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reaches no etcd with a quorum."
          description: "I/O continues, but joins, drains and rebuilds wait. Run 'cairn health'."
          runbook: docs/runbooks/lost-quorum.md

  - name: cairn-devices
    rules:
      - alert: CairnDeviceMissing
        expr: node_device_missing{job="cairn"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Device {{ $labels.device }} of {{ $labels.instance }} is missing or can't be opened."
          description: "This node does not serve the device's data. Run 'cairn device list' there."
          runbook: docs/runbooks/failed-disk.md
      - alert: CairnDeviceFailed
        expr: max by (instance, device) (engine_fenced{job="cairn"} + engine_damaged{job="cairn"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "Device {{ $labels.device }} of {{ $labels.instance }} failed a write or has an unreadable journal."
          description: "'cairn status' on that node gives the cause. Drain the device and replace it."
          runbook: docs/runbooks/failed-disk.md
      - alert: CairnDeviceHung
        expr: node_device_hung{job="cairn"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Requests to device {{ $labels.device }} of {{ $labels.instance }} neither complete nor fail."
          description: "Reset the disk, or detach it so that its requests fail. 'cairn health' gives the next steps."
          runbook: docs/runbooks/failed-disk.md
      - alert: CairnDeviceErrors
        expr: sum by (instance, device) (increase(engine_device_errors_total{job="cairn"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Device {{ $labels.device }} of {{ $labels.instance }} returned I/O errors in the last hour."
          description: "Read the kernel's log and the device's SMART data, and run 'cairn device check'."
          runbook: docs/runbooks/failed-disk.md
      - alert: CairnDeviceSlow
        expr: node_device_slow{job="cairn"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Device {{ $labels.device }} of {{ $labels.instance }} is much slower than before, or than the others."
          description: "'cairn device list' on that node shows its latency."
          runbook: docs/runbooks/slow-cluster.md
      - alert: CairnDeviceFailing
        expr: node_device_smart_state{job="cairn"} == 4
        labels: {severity: warning}
        annotations:
          summary: "Device {{ $labels.device }} of {{ $labels.instance }} fails its SMART self-assessment."
          description: "Replace it now. 'cairn health' gives its serial number and the commands."
          runbook: docs/operating/hardware.md
      - alert: CairnDeviceWearing
        expr: node_device_smart_state{job="cairn"} == 3
        labels: {severity: warning}
        annotations:
          summary: "Device {{ $labels.device }} of {{ $labels.instance }} has media errors or is nearly worn out."
          description: "Plan its replacement. 'cairn device list' on that node shows the findings."
          runbook: docs/operating/hardware.md
      - alert: CairnDeviceHot
        expr: node_device_smart_state{job="cairn"} == 2
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Device {{ $labels.device }} of {{ $labels.instance }} is too hot."
          description: "Check the fans and the airflow of that machine."
          runbook: docs/operating/hardware.md
      - alert: CairnDataCorrupt
        expr: sum by (instance, device) (engine_damaged_pages{job="cairn"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} corrupt pages on device {{ $labels.device }} of {{ $labels.instance }} are not repaired."
          description: "'cairn check scrub --status' on that node names the chunks."
          runbook: docs/operating/devices.md
      - alert: CairnScrubOverdue
        expr: max by (instance, device) (engine_scrub_overdue_seconds{job="cairn"}) > 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The scrub of device {{ $labels.device }} of {{ $labels.instance }} is more than a day late."
          description: "Run 'cairn check scrub' on that node at a quiet time, or raise engine.scrub_interval."
          runbook: docs/operating/devices.md
      - alert: CairnCheckpointsFailing
        expr: sum by (instance, device) (increase(engine_checkpoint_failures_total{job="cairn"}[5m])) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "Checkpoints of device {{ $labels.device }} of {{ $labels.instance }} keep failing."
          description: "Writes stop when the journal is full. Run 'cairn status', and check the data directory's free space."
          runbook: docs/operating/troubleshooting.md
      - alert: CairnSpaceLow
        expr: max by (instance, device) (engine_space_alarm_percent{job="cairn"}) >= 80 < 95
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A shard of device {{ $labels.device }} of {{ $labels.instance }} is over {{ $value }} % full."
          description: "Add a device or a node, or delete data."
          runbook: docs/runbooks/full-pool.md
      - alert: CairnSpaceCritical
        expr: max by (instance, device) (engine_space_alarm_percent{job="cairn"}) >= 95
        labels: {severity: critical}
        annotations:
          summary: "A shard of device {{ $labels.device }} of {{ $labels.instance }} is over 95 % full."
          description: "Writes are refused when it is full. Add a device or a node, or delete data."
          runbook: docs/runbooks/full-pool.md

  - name: cairn-clients
    rules:
      - alert: CairnS3Errors
        expr: >-
          sum by (instance) (rate(http_requests_total{job="cairn", listener="s3", status="5xx"}[5m]))
          / sum by (instance) (rate(http_requests_total{job="cairn", listener="s3"}[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the S3 requests to {{ $labels.instance }} fail with status 5xx."
          description: "Run 'cairn status' and 'cairn health'."
          runbook: docs/operating/troubleshooting.md
      - alert: CairnVolumeErrors
        expr: sum by (instance, volume) (increase(volume_errors_total{job="cairn"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "I/O to volume {{ $labels.volume }} through {{ $labels.instance }} failed in the last 10 minutes."
          description: "Run 'cairn status' and 'cairn health', and check the file systems on the volume."
          runbook: docs/operating/troubleshooting.md

  - name: cairn-backups
    rules:
      - alert: CairnBackupJobFailed
        expr: >-
          max by (cluster, type) (increase(cairn_backup_jobs_total{job="cairn", result="failed"}[1h])
          * on (instance) group_left (cluster) node_info{job="cairn"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "A {{ $labels.type }} job of cluster {{ $labels.cluster }} failed in the last hour."
          description: "'cairn backup jobs' gives the cause."
          runbook: docs/operating/backups.md
      - alert: CairnBackupOverdue
        expr: >-
          max by (cluster) (cairn_backup_overdue_sources{job="cairn"}
          * on (instance) group_left (cluster) node_info{job="cairn"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} scheduled backups of cluster {{ $labels.cluster }} are overdue."
          description: "'cairn backup status' names them, and 'cairn remote check' tests their remote."
          runbook: docs/operating/backups.md
      - alert: CairnBackupDamaged
        expr: >-
          max by (cluster) (cairn_backup_damaged_sources{job="cairn"}
          * on (instance) group_left (cluster) node_info{job="cairn"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} backups of cluster {{ $labels.cluster }} are damaged."
          description: "'cairn backup status' names them. Back them up again, and check the remote's storage."
          runbook: docs/operating/backups.md
      # The count is 0 until a remote with a backup key exists.
      - alert: CairnBackupMissing
        expr: >-
          max by (cluster, kind) (cairn_backup_unprotected_sources{job="cairn"}
          * on (instance) group_left (cluster) node_info{job="cairn"}) > 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} sources of kind {{ $labels.kind }} in cluster {{ $labels.cluster }} have no backup."
          description: "'cairn backup status' names them. Add them to a schedule that has a remote."
          runbook: docs/operating/backups.md
      - alert: CairnReplicationFailed
        expr: >-
          max by (cluster) (object_replication_failed{job="cairn"}
          * on (instance) group_left (cluster) node_info{job="cairn"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} object versions of cluster {{ $labels.cluster }} can't be replicated."
          description: "'cairn replication list' names the buckets. Remove the cause, then run 'cairn replication retry'."
          runbook: docs/guide/replication.md
      - alert: CairnReplicationDelayed
        expr: >-
          max by (cluster) (object_replication_lag_seconds{job="cairn"}
          * on (instance) group_left (cluster) node_info{job="cairn"}) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Bucket replication of cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} behind."
          description: "'cairn replication list' names the buckets. Check their remotes and rate limits."
          runbook: docs/guide/replication.md
