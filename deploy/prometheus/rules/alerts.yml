# README.md lists which alerts cause others, for inhibition.
groups:
  - name: store
    rules:
      - alert: TriremeStoreNoLeader
        expr: etcd_server_has_leader{job="etcd"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Store member {{ $labels.instance }} has no leader.
          description: Without a leader all writes fail. Running pods continue, but nothing is created, moved or repaired.
          runbook: >-
            Two of three members must run and reach each other on port 2380: check `tri status`, then run `tri local start NAME` or fix
            the network between the servers. Only if a majority is lost permanently, run `tri server recover` on a
            survivor, which loses less than the restore of a backup.
      - alert: TriremeStoreMemberDown
        expr: up{job="etcd"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Store member {{ $labels.instance }} does not respond.
          description: The cluster survives the loss of a minority of its members. With one more lost, writes may stop.
          runbook: >-
            On that server: is the machine up, do `store` and `control` run (`tri status`), what are the last messages in their logs?
            Replace a server that is lost permanently with `tri server --replace`.
      - alert: TriremeStoreFilling
        expr: max(etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd"} / etcd_server_quota_backend_bytes{job="etcd"}) >= 0.8
        labels: { severity: warning }
        annotations:
          summary: The store has used {{ $value | humanizePercentage }} of its quota.
          description: At 90 % it rejects new objects of users. At 100 % it accepts only deletions, and no controller runs.
          runbook: >-
            `tri status` names the largest users. Stop the writer and delete its objects; the store then frees the space itself.
      - alert: TriremeStoreCorrupt
        expr: max(tri_store_corrupt{job="etcd"}) == 1
        labels: { severity: critical }
        annotations:
          summary: The members of the store have different data.
          description: The store rejects all reads and writes. Running pods continue.
          runbook: >-
            `tri status` names the server whose data differs. Run `tri doctor` on it.
      - alert: TriremeStoreFsyncSlow
        expr: |
          histogram_quantile(0.99, sum by (instance, job, le) (
            rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd"}[5m])
          )) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The disk of store member {{ $labels.instance }} is slow.
          description: One percent of the fsyncs of its log take {{ $value | humanizeDuration }} or more. Writes wait for a majority of members.
          runbook: >-
            Look for other processes that write to that disk (`iostat -x 1`) and for disk errors (`dmesg`), or give the store a disk of
            its own. One slow member of three does not delay writes, two do.
  - name: api
    rules:
      - alert: TriremeAPIErrors
        expr: |
          sum by (job) (rate(apiserver_request_total{job="apiserver", code=~"5.."}[5m]))
            / sum by (job) (rate(apiserver_request_total{job="apiserver"}[5m])) > 0.03
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the API requests fail with server errors."
          description: More than 3 % of all requests fail with a 5xx code.
          runbook: >-
            Find the code, verb and resource: `topk(5, sum by (code, verb, resource) (rate(apiserver_request_total{code=~"5.."}[5m])))`.
            503 and 504 indicate the store (no leader, slow disk), 502 an agent, 500 a bug: see the apiserver's log.
      - alert: TriremeAPILatency
        expr: |
          histogram_quantile(0.99, sum by (job, verb, le) (
            rate(apiserver_request_sli_duration_seconds_bucket{job="apiserver", verb=~"POST|PUT|PATCH|DELETE|GET|LIST", subresource!~"log|exec|attach|portforward|proxy"}[5m])
          )) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: API requests with the verb {{ $labels.verb }} are slow.
          description: One percent of the {{ $labels.verb }} requests take {{ $value | humanizeDuration }} or more.
          runbook: >-
            If only writes are slow, check the store's disks and the network between servers (TriremeStoreFsyncSlow,
            `etcd_network_peer_round_trip_time_seconds`). Otherwise check the CPU of the servers, and clients that list large resources
            repeatedly (`topk(5, sum by (verb, resource) (rate(apiserver_request_total[5m])))`).
  - name: bus
    rules:
      - alert: TriremeNATSDown
        expr: tri_nats_up{job="nats"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The NATS server of {{ $labels.instance }} does not respond.
          description: Clients use the other servers. Without any NATS server the cluster still converges, but more slowly, through API watches.
          runbook: >-
            On that server: does nats-server run, is it stopped (`ps -o stat`), what is in its log? The supervisor restarts it when it
            exits; kill it if it hangs.
  - name: nodes
    rules:
      - alert: TriremeNodeNotReady
        expr: kube_node_status_condition{job="kube-state-metrics", condition="Ready", status="true"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.node }} is not ready.
          description: Its agent does not report, or reports that it cannot run pods. Its pods are replaced on other nodes.
          runbook: >-
            `kubectl describe node {{ $labels.node }}` shows the reason. Unknown: the machine is down or disconnected. False: its
            container runtime or pod network fails; see the logs of agent and containerd on the node.
      - alert: TriremeVolumeFull
        expr: |
          kubelet_volume_stats_available_bytes{job="kubelet", metrics_path="/metrics"}
            / kubelet_volume_stats_capacity_bytes{job="kubelet", metrics_path="/metrics"} < 0.03
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The volume of claim {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }} is full.
          description: Only {{ $value | humanizePercentage }} are free on node {{ $labels.node }}.
          runbook: >-
            Delete or move data. A volume of class local-path is a directory on the node's disk, which it shares with other claims,
            images and logs.
  - name: health
    rules:
      - alert: TriremeStateMetricsAbsent
        # Every cluster has namespaces.
        expr: absent(kube_namespace_created{job="kube-state-metrics"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The cluster reports no kube_* series.
          description: No server runs the controllers, or they are not scraped. TriremeHealth and TriremeNodeNotReady cannot fire.
          runbook: >-
            `tri status` names the cause. If it shows no problem, check the targets of the job kube-state-metrics.
      - alert: TriremeOverloaded
        # The cluster tells an overload from a fault. The figures appear if the Service has the name of the workload.
        expr: |
          max by (namespace, service, severity) (
            label_replace(tri_alert{job="kube-state-metrics", type="Overloaded"}, "service", "$1", "id", "overload/(.*)")
          )
        annotations:
          summary: "{{ $labels.service }} in namespace {{ $labels.namespace }} is overloaded."
          description: >-
            More requests arrive than it can serve.
            {{- $of := printf "{namespace=%q, service=%q}[1m]" $labels.namespace $labels.service }}
            {{- range printf "sum(rate(tri_ingress_arrivals_total%s))" $of | query }}
            {{ printf "%.0f" .Value }} arrive each second.{{ end }}
            {{- range printf "sum(rate(tri_ingress_requests_total%s) - rate(tri_ingress_errors_total%s))" $of $of | query }}
            {{ printf "%.0f" .Value }} are served.{{ end }}
          runbook: >-
            `tri status` names what limits the service, and the fix.
      - alert: TriremeHealth
        # An alert with a cause is the effect of another one. Lost machines, the quota and overloads have their own rules.
        expr: max by (namespace, id, type, severity) (tri_alert{job="kube-state-metrics", cause="", type!~"NodeLost|Overloaded|ServerLost|StoreFilling"})
        annotations:
          summary: "{{ $labels.type }}: {{ $labels.id }} in namespace {{ $labels.namespace }}."
          description: An application, release, scheduled job, backup, certificate, server, disk, process, network or clock needs a person.
          runbook: >-
            `tri status` shows the reason and the fix.
