# Cases for `promtool test rules`: the series of one fault, and all alerts that then fire.

rule_files: [../../deploy/prometheus/alerts.yml]
evaluation_interval: 15s

tests:
  - name: a dead node, whose replicas are never rebuilt
    interval: 1m
    input_series:
      - &leader {series: 'ringhold_raft_is_leader{instance="a:1"}', values: 1x30}
      - {series: 'up{job="ringhold-node", instance="10.0.0.3:1"}', values: 0x30}
      - &down {series: 'ringhold_cluster_member_down{instance="a:1", member="3", address="c:1"}', values: 1x30}
      - {series: 'ringhold_cluster_member_down{instance="b:1", member="3", address="c:1"}', values: 1x30}
      - {series: 'ringhold_cluster_member_down{instance="b:1", member="1", address="a:1"}', values: 0x30}
      - {series: ringhold_cluster_under_replicated_ranges, values: 9x30}
    promql_expr_test:
      - expr: &firing count by (alertname, instance, backend, limit) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: &node [{labels: '{alertname="RingholdNodeDown", instance="c:1"}', value: 1}]
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="RingholdNodeDown", instance="c:1"}', value: 1}
          - {labels: '{alertname="RingholdRangesUnderReplicated"}', value: 1}

  - name: a dead node that service discovery has lost
    interval: 1m
    input_series: [*leader, *down]
    promql_expr_test: [{expr: *firing, eval_time: 10m, exp_samples: *node}]

  - name: a node that serves but cannot be scraped
    interval: 1m
    input_series: [*leader, {series: 'up{job="ringhold-node", instance="c:1"}', values: 0x30}]
    promql_expr_test: [{expr: *firing, eval_time: 10m, exp_samples: *node}]

  - name: a backend that is down, beside one that was never used
    interval: 15s
    input_series:
      - {series: 'ringhold_raft_is_leader{instance="a:1"}', values: 1x60}
      - {series: 'ringhold_backend_breaker_open{backend="redis"}', values: 1x60}
      - {series: 'ringhold_backend_needed{backend="redis"}', values: 1x60}
      - {series: 'ringhold_backend_breaker_open{backend="memcached"}', values: 1x60}
      - {series: 'ringhold_backend_needed{backend="memcached"}', values: 0x60}
      - {series: 'ringhold_write_behind_lag_seconds{backend="memory"}', values: 0+15x60}
      - &failing {series: 'ringhold_router_requests_total{status="5xx", route="/api/cache/set"}', values: 0+100x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: [{labels: '{alertname="RingholdBackendDown", backend="redis"}', value: 1}]}

  - name: failing requests without a known cause
    interval: 15s
    input_series: [{series: 'ringhold_raft_is_leader{instance="a:1"}', values: 1x60}, *failing]
    promql_expr_test: [{expr: *firing, eval_time: 10m, exp_samples: [{labels: '{alertname="RingholdRequestsFail"}', value: 1}]}]

  - name: nodes that are full by their items, by both limits, and not at all
    interval: 1m
    input_series:
      - *leader
      - {series: 'ringhold_node_records{instance="a:1"}', values: 100x30}
      - {series: 'ringhold_node_records{instance="b:1"}', values: 100x30}
      - {series: 'ringhold_node_records{instance="c:1"}', values: 100x30}
      - {series: 'ringhold_node_max_items{instance="a:1", namespace="default", backend="memory"}', values: 100x30}
      - {series: 'ringhold_node_max_items{instance="b:1", namespace="default", backend="memory"}', values: 100x30}
      - {series: 'ringhold_node_max_items{instance="c:1", namespace="default", backend="memory"}', values: 0x30}
      - {series: 'ringhold_node_records_size_bytes{instance="b:1"}', values: 99x30}
      - {series: 'ringhold_node_max_memory_bytes{instance="b:1", namespace="default", backend="memory"}', values: 100x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="RingholdMemoryNearLimit", instance="a:1", limit="max_items"}', value: 1}
          - {labels: '{alertname="RingholdMemoryNearLimit", instance="b:1", limit="max_memory"}', value: 1}
