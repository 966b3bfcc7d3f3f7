# A StatefulSet, so that the pods have the same names in every run.
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: web }
spec:
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: trireme.local/hello:1
          ports: [{ name: http, containerPort: 8080 }]
          startupProbe: { tcpSocket: { port: http }, periodSeconds: 1, failureThreshold: 100 }
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec:
  selector: { app: web }
  ports: [{ port: 80, targetPort: http }]
