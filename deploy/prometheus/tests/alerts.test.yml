# Run `promtool test rules alerts.test.yml`. Each alert must not fire below its threshold or before its duration, and must fire
# afterwards, for the affected series only.
rule_files:
  - ../rules/alerts.yml

evaluation_interval: 15s

tests:
  - name: no leader
    interval: 15s
    input_series:
      - { series: 'etcd_server_has_leader{job="etcd", instance="a"}', values: "1x4 0x20" }
      - { series: 'etcd_server_has_leader{job="etcd", instance="b"}', values: "1x40" }
    promql_expr_test:
      # 45 s without a leader at 2m, which is less than the duration.
      - { expr: 'count(ALERTS{alertname="TriremeStoreNoLeader", alertstate="firing"})', eval_time: 2m, exp_samples: [] }
      - expr: ALERTS{alertname="TriremeStoreNoLeader", alertstate="firing"}
        eval_time: 2m30s
        exp_samples:
          - labels: 'ALERTS{alertname="TriremeStoreNoLeader", alertstate="firing", job="etcd", instance="a", severity="critical"}'
            value: 1

  - name: member down
    interval: 15s
    input_series:
      - { series: 'up{job="etcd", instance="a"}', values: "1x4 0x40" }
      - { series: 'up{job="etcd", instance="b"}', values: "1x60" }
      - { series: 'up{job="nats", instance="c"}', values: "0x60" }
    promql_expr_test:
      - {
          expr: 'count(ALERTS{alertname="TriremeStoreMemberDown", alertstate="firing"})',
          eval_time: 3m,
          exp_samples: [],
        }
      - expr: ALERTS{alertname="TriremeStoreMemberDown", alertstate="firing"}
        eval_time: 3m30s
        exp_samples:
          - labels: 'ALERTS{alertname="TriremeStoreMemberDown", alertstate="firing", job="etcd", instance="a", severity="critical"}'
            value: 1

  - name: quota and corruption
    interval: 15s
    input_series:
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd", instance="a"}', values: "79x4 80x4" }
      - { series: 'etcd_server_quota_backend_bytes{job="etcd", instance="a"}', values: "100x9" }
      - { series: 'tri_store_corrupt{job="etcd", instance="a"}', values: "0x4 1x4" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertname=~"TriremeStore.*"})', eval_time: 1m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertname=~"TriremeStore.*", alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="TriremeStoreCorrupt"}', value: 1 }
          - { labels: '{alertname="TriremeStoreFilling"}', value: 1 }

  - name: state metrics absent
    interval: 15s
    input_series:
      - { series: 'kube_namespace_created{job="kube-state-metrics", namespace="default"}', values: "1x4 stale" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="TriremeStateMetricsAbsent", alertstate="firing"})
        eval_time: 3m
        exp_samples: []
      - expr: count(ALERTS{alertname="TriremeStateMetricsAbsent", alertstate="firing"})
        eval_time: 3m30s
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: fsync slow
    interval: 15s
    input_series:
      # a: 2 % take between 0.512 and 1.024 s; b: 0.5 %.
      - {
          series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="a", le="0.512"}',
          values: "0+98x80",
        }
      - {
          series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="a", le="1.024"}',
          values: "0+100x80",
        }
      - {
          series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="a", le="+Inf"}',
          values: "0+100x80",
        }
      - {
          series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="b", le="0.256"}',
          values: "0+199x80",
        }
      - {
          series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="b", le="1.024"}',
          values: "0+200x80",
        }
      - {
          series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="b", le="+Inf"}',
          values: "0+200x80",
        }
    promql_expr_test:
      - {
          expr: 'count(ALERTS{alertname="TriremeStoreFsyncSlow", alertstate="firing"})',
          eval_time: 5m,
          exp_samples: [],
        }
      - expr: ALERTS{alertname="TriremeStoreFsyncSlow", alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - labels: 'ALERTS{alertname="TriremeStoreFsyncSlow", alertstate="firing", job="etcd", instance="a", severity="warning"}'
            value: 1

  - name: API errors
    interval: 15s
    input_series:
      - { series: 'apiserver_request_total{job="apiserver", code="200"}', values: "0+96x80" }
      - { series: 'apiserver_request_total{job="apiserver", code="503"}', values: "0+4x80" }
      # Conflicts and rejections are not server errors.
      - { series: 'apiserver_request_total{job="apiserver", code="409"}', values: "0+0x80" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertname="TriremeAPIErrors", alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - expr: ALERTS{alertname="TriremeAPIErrors", alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - {
              labels: 'ALERTS{alertname="TriremeAPIErrors", alertstate="firing", job="apiserver", severity="critical"}',
              value: 1,
            }

  - name: few API errors and many rejected requests
    interval: 15s
    input_series:
      - { series: 'apiserver_request_total{job="apiserver", code="200"}', values: "0+50x80" }
      - { series: 'apiserver_request_total{job="apiserver", code="503"}', values: "0+2x80" }
      - { series: 'apiserver_request_total{job="apiserver", code="409"}', values: "0+48x80" }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="TriremeAPIErrors"}', eval_time: 15m, exp_samples: [] }

  - name: API latency
    interval: 15s
    input_series:
      - {
          series: 'apiserver_request_sli_duration_seconds_bucket{job="apiserver", verb="PUT", le="1"}',
          values: "0+98x80",
        }
      - {
          series: 'apiserver_request_sli_duration_seconds_bucket{job="apiserver", verb="PUT", le="2"}',
          values: "0+100x80",
        }
      - {
          series: 'apiserver_request_sli_duration_seconds_bucket{job="apiserver", verb="PUT", le="+Inf"}',
          values: "0+100x80",
        }
      - {
          series: 'apiserver_request_sli_duration_seconds_bucket{job="apiserver", verb="GET", le="0.2"}',
          values: "0+199x80",
        }
      - {
          series: 'apiserver_request_sli_duration_seconds_bucket{job="apiserver", verb="GET", le="1"}',
          values: "0+200x80",
        }
      - {
          series: 'apiserver_request_sli_duration_seconds_bucket{job="apiserver", verb="GET", le="+Inf"}',
          values: "0+200x80",
        }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertname="TriremeAPILatency", alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - expr: ALERTS{alertname="TriremeAPILatency", alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - labels: 'ALERTS{alertname="TriremeAPILatency", alertstate="firing", job="apiserver", verb="PUT", severity="warning"}'
            value: 1

  - name: NATS down
    interval: 15s
    input_series:
      - { series: 'tri_nats_up{job="nats", instance="a"}', values: "1x4 0x20" }
      - { series: 'tri_nats_up{job="nats", instance="b"}', values: "1x40" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertname="TriremeNATSDown", alertstate="firing"})', eval_time: 2m, exp_samples: [] }
      - expr: ALERTS{alertname="TriremeNATSDown", alertstate="firing"}
        eval_time: 2m30s
        exp_samples:
          - {
              labels: 'ALERTS{alertname="TriremeNATSDown", alertstate="firing", job="nats", instance="a", severity="warning"}',
              value: 1,
            }

  - name: node not ready
    interval: 15s
    input_series:
      - series: 'kube_node_status_condition{job="kube-state-metrics", node="n1", condition="Ready", status="true"}'
        values: "1x4 0x40"
      - series: 'kube_node_status_condition{job="kube-state-metrics", node="n2", condition="Ready", status="true"}'
        values: "1x60"
      # Other conditions must not fire the alert.
      - series: 'kube_node_status_condition{job="kube-state-metrics", node="n2", condition="DiskPressure", status="true"}'
        values: "0x60"
    promql_expr_test:
      - { expr: 'count(ALERTS{alertname="TriremeNodeNotReady", alertstate="firing"})', eval_time: 3m, exp_samples: [] }
      - expr: count by (node) (ALERTS{alertname="TriremeNodeNotReady", alertstate="firing"})
        eval_time: 3m30s
        exp_samples: [{ labels: '{node="n1"}', value: 1 }]

  - name: volume full
    interval: 15s
    input_series:
      - series: 'kubelet_volume_stats_available_bytes{job="kubelet", metrics_path="/metrics", namespace="x", persistentvolumeclaim="full", node="n"}'
        values: "10x4 2x40"
      - series: 'kubelet_volume_stats_capacity_bytes{job="kubelet", metrics_path="/metrics", namespace="x", persistentvolumeclaim="full", node="n"}'
        values: "100x60"
      - series: 'kubelet_volume_stats_available_bytes{job="kubelet", metrics_path="/metrics", namespace="x", persistentvolumeclaim="tight", node="n"}'
        values: "4x60"
      - series: 'kubelet_volume_stats_capacity_bytes{job="kubelet", metrics_path="/metrics", namespace="x", persistentvolumeclaim="tight", node="n"}'
        values: "100x60"
    promql_expr_test:
      - { expr: 'count(ALERTS{alertname="TriremeVolumeFull", alertstate="firing"})', eval_time: 2m, exp_samples: [] }
      - expr: count by (persistentvolumeclaim) (ALERTS{alertname="TriremeVolumeFull", alertstate="firing"})
        eval_time: 2m30s
        exp_samples: [{ labels: '{persistentvolumeclaim="full"}', value: 1 }]

  - name: health
    interval: 15s
    input_series:
      - series: 'tri_alert{job="kube-state-metrics", namespace="x", id="application/x", type="ApplicationDown", severity="critical"}'
        values: "1x20"
      - series: 'tri_alert{job="kube-state-metrics", namespace="y", id="application/y", type="ApplicationDown", severity="critical", cause="node/n1"}'
        values: "1x20"
    promql_expr_test:
      - expr: count by (id, severity) (ALERTS{alertname="TriremeHealth", alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{id="application/x", severity="critical"}', value: 1 }]

  - name: overloaded
    interval: 15s
    input_series:
      - series: 'tri_alert{job="kube-state-metrics", namespace="x", id="overload/web", type="Overloaded", severity="warning"}'
        values: "1x20"
      - { series: 'tri_ingress_arrivals_total{namespace="x", service="web", node="a"}', values: "0+600x20" }
      - { series: 'tri_ingress_arrivals_total{namespace="x", service="web", node="b"}', values: "0+450x20" }
      - { series: 'tri_ingress_arrivals_total{namespace="x", service="api", node="a"}', values: "0+900x20" }
      - { series: 'tri_ingress_requests_total{namespace="x", service="web", node="a"}', values: "0+600x20" }
      - { series: 'tri_ingress_errors_total{namespace="x", service="web", node="a"}', values: "0+300x20" }
    alert_rule_test:
      - { alertname: TriremeHealth, eval_time: 2m, exp_alerts: [] }
      - alertname: TriremeOverloaded
        eval_time: 2m
        exp_alerts:
          - exp_labels: { namespace: x, service: web, severity: warning }
            exp_annotations:
              summary: web in namespace x is overloaded.
              description: More requests arrive than it can serve. 70 arrive each second. 20 are served.
              runbook: "`tri status` names what limits the service, and the fix."
