# What somebody must act on; the jobs are those of prometheus.yml. Use one Prometheus per cluster: of two clusters, the leader of one would
# hide that the other has none. One fault raises one alert: a line with ALERTS silences a symptom while its cause is reported.

groups:
  - name: ringhold
    rules:
      - alert: RingholdNodeDown
        # The other nodes name a member even if service discovery has lost it with its container. Without a leader they cannot.
        expr: >-
          label_replace(max by (member, address) (ringhold_cluster_member_down == 1), "instance", "$1", "address", "(.*)")
          or (up{job="ringhold-node"} == 0 unless on () ringhold_cluster_member_down == 1)
        for: 30s
        labels: {severity: warning}
        annotations:
          runbook: docs/operate/runbook.md#ringholdnodedown
          summary: A node is down
          description: "Node {{ with $labels.member }}{{ . }} {{ end }}at {{ $labels.instance }} is down or unreachable. Start it again; after rehome_after_s its replicas are rebuilt elsewhere."

      - alert: RingholdRouterDown
        expr: up{job="ringhold-router"} == 0
        for: 30s
        labels: {severity: warning}
        annotations:
          runbook: docs/operate/runbook.md#ringholdrouterdown
          summary: A router is down
          description: "{{ $labels.instance }} does not respond. Any other router can serve its clients."

      - alert: RingholdNoLeader
        expr: (max(ringhold_raft_is_leader) or vector(0)) < 1
        for: 10s
        labels: {severity: critical}
        annotations:
          runbook: docs/operate/runbook.md#ringholdnoleader
          summary: The cluster has no leader
          description: A majority of the voters is down or unreachable. Nodes stop serving when their leases expire.

      - alert: RingholdRangesUnderReplicated
        # The replicas of a dead node have a quarter of an hour to be rebuilt.
        expr: >-
          max(ringhold_cluster_under_replicated_ranges) > 0
          unless on () time() - ALERTS_FOR_STATE{alertname="RingholdNodeDown"} < 900
        for: 2m
        labels: {severity: warning}
        annotations:
          runbook: docs/operate/runbook.md#ringholdrangesunderreplicated
          summary: Ranges are under-replicated
          description: "{{ $value }} ranges may lose items, or refuse writes, if another node is lost."

      - alert: RingholdRangesLost
        expr: max(increase(ringhold_cluster_range_resets_total[10m])) > 0
        labels: {severity: critical}
        annotations:
          runbook: docs/operate/runbook.md#ringholdrangeslost
          summary: Ranges lost all their replicas and were reset to empty
          description: Their items are gone. This is expected only after a restart of all nodes.

      - alert: RingholdBackendDown
        expr: max by (backend) (ringhold_backend_breaker_open unless ringhold_backend_needed == 0) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          runbook: docs/operate/runbook.md#ringholdbackenddown
          summary: A backend does not respond
          description: "The circuit breaker for {{ $labels.backend }} is open on at least one node. Items there can be neither read nor written; everything else works."

      - alert: RingholdBackendRefusesWrites
        expr: max by (backend) (ringhold_backend_refuses_writes unless ringhold_backend_needed == 0) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          runbook: docs/operate/runbook.md#ringholdbackendrefuseswrites
          summary: A backend refuses writes
          description: "{{ $labels.backend }} is full, read-only or locked. `ringhold doctor` with an admin API key shows the server's reason."

      - alert: RingholdWriteBehindLag
        # The label of items in memory is "memory", whichever backend stores them.
        expr: >-
          max by (backend) (ringhold_write_behind_lag_seconds) > 30
          unless on () ALERTS{alertname=~"RingholdBackend.*"}
        for: 1m
        labels: {severity: warning}
        annotations:
          runbook: docs/operate/runbook.md#ringholdwritebehindlag
          summary: Write-behind is lagging
          description: "The oldest pending write of {{ $labels.backend }} has waited for {{ $value | humanizeDuration }}. Each node queues up to CACHE_WRITE_BEHIND_MAX writes; see `ringhold write-behind status`."

      - alert: RingholdCertificateEnds
        expr: >-
          min by (instance, certificate) (ringhold_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
          unless on (instance, certificate)
          ringhold_certificate_expiry_timestamp_seconds - time() >= ringhold_certificate_lifetime_seconds / 6
        for: 1h
        labels: {severity: warning}
        annotations:
          runbook: docs/operate/runbook.md#ringholdcertificateends
          summary: A certificate expires soon
          description: "Renew {{ $labels.certificate }}, which {{ $labels.instance }} uses. The new one is loaded without a restart."

      - alert: RingholdDiskNearlyFull
        expr: >-
          ringhold_node_disk_free_bytes < 16 * 2^20
          or ringhold_node_disk_free_bytes < 2^30 and ringhold_node_disk_free_bytes / ringhold_node_disk_size_bytes < 0.1
          or ringhold_node_disk_free_bytes and ringhold_node_disk_free_inodes < 256
        for: 1m
        labels: {severity: warning}
        annotations:
          runbook: docs/operate/runbook.md#ringholddisknearlyfull
          summary: A node's disk is nearly full
          description: "{{ $labels.instance }} has {{ $value | humanize1024 }}B free, or is low on inodes. Below 8 MiB or 128 inodes, it refuses to store items on disk."

      - alert: RingholdMemoryNearLimit
        expr: >-
          label_replace(
            ringhold_node_records_size_bytes / on (instance) (ringhold_node_max_memory_bytes{namespace="default", backend="memory"} > 0) > 0.95,
            "limit", "max_memory", "", "")
          or on (instance) label_replace(
            ringhold_node_records / on (instance) (ringhold_node_max_items{namespace="default", backend="memory"} > 0) > 0.95,
            "limit", "max_items", "", "")
        for: 5m
        labels: {severity: info}
        annotations:
          runbook: docs/operate/runbook.md#ringholdmemorynearlimit
          summary: A node is full
          description: "{{ $labels.instance }} evicts items. If the hit rate falls, add nodes or raise {{ $labels.limit }}."

      - alert: RingholdOverloaded
        expr: sum by (instance, limit) (rate(ringhold_shed_operations_total[1m])) > 1
        for: 1m
        labels: {severity: warning}
        annotations:
          runbook: docs/operate/runbook.md#ringholdoverloaded
          summary: A node or router is shedding load
          description: "{{ $labels.instance }} sheds {{ $value | humanize }} operations per second. The bottleneck is {{ $labels.limit }}."

      - alert: RingholdRequestsFail
        expr: >-
          sum(rate(ringhold_router_requests_total{status="5xx", route=~"/api/.*"}[1m]))
          / sum(rate(ringhold_router_requests_total{route=~"/api/.*"}[1m])) > 0.01
          unless on () ALERTS{alertname=~"RingholdNoLeader|RingholdBackend.*"}
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook: docs/operate/runbook.md#ringholdrequestsfail
          summary: More than 1 % of requests fail
          description: "{{ $value | humanizePercentage }} of requests fail with a 5xx status. The error code in the responses says why."

      - alert: RingholdRedisCommandsFail
        expr: >-
          sum(rate(ringhold_router_redis_commands_total{result="error"}[1m]))
          / sum(rate(ringhold_router_redis_commands_total[1m])) > 0.1
          unless on () ALERTS{alertname=~"RingholdNoLeader|RingholdBackend.*"}
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: docs/operate/runbook.md#ringholdrediscommandsfail
          summary: More than 10 % of Redis commands fail
          description: "{{ $value | humanizePercentage }} of commands return an error. Either the cluster cannot serve them, or an application sends invalid ones."
