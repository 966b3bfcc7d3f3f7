# One object of each kind that has metrics, so that no expected series is empty.
apiVersion: v1
kind: Namespace
metadata: { name: prom-e2e }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web, namespace: prom-e2e }
spec:
  replicas: 1
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: c
          image: trireme.local/hello:1
          command: [busybox, sleep, "100000"]
          resources: { requests: { cpu: 10m, memory: 8Mi }, limits: { cpu: 500m, memory: 32Mi } }
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: { name: web, namespace: prom-e2e }
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: web }
  minReplicas: 1
  maxReplicas: 2
  metrics: [{ type: Resource, resource: { name: cpu, target: { type: Utilization, averageUtilization: 90 } } }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: web, namespace: prom-e2e }
spec: { maxUnavailable: 1, selector: { matchLabels: { app: web } } }
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: everywhere, namespace: prom-e2e }
spec:
  selector: { matchLabels: { app: everywhere } }
  template:
    metadata: { labels: { app: everywhere } }
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{ name: c, image: "trireme.local/hello:1", command: [busybox, sleep, "100000"] }]
---
apiVersion: batch/v1
kind: Job
metadata: { name: once, namespace: prom-e2e }
spec:
  template:
    metadata: { labels: { app: once } }
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 0
      containers: [{ name: c, image: "trireme.local/hello:1", command: [busybox, sleep, "100000"] }]
---
apiVersion: v1
kind: Service
metadata: { name: data, namespace: prom-e2e }
spec: { clusterIP: None, selector: { app: data }, ports: [{ port: 8080 }] }
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: data, namespace: prom-e2e }
spec:
  rules:
    - host: prom-e2e.example
      http: { paths: [{ path: /, pathType: Prefix, backend: { service: { name: data, port: { number: 8080 } } } }] }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: data, namespace: prom-e2e }
spec:
  serviceName: data
  replicas: 1
  selector: { matchLabels: { app: data } }
  template:
    metadata:
      labels: { app: data }
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "8080" }
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: c
          image: trireme.local/hello:1
          # Serves its own metrics, which Prometheus discovers through the pod's annotations.
          command:
            - busybox
            - sh
            - -c
            - busybox mkdir -p /tmp/www && echo demo_orders_total 7 > /tmp/www/metrics && busybox httpd -f -p 8080 -h /tmp/www
          volumeMounts: [{ name: disk, mountPath: /disk }]
  volumeClaimTemplates:
    - metadata: { name: disk }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 16Mi } } }
