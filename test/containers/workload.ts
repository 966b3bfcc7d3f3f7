export const NAMESPACE = "chaos";
const STATEFUL_SET = "single";
const WEB_REPLICAS = 4;
const SINGLE_REPLICAS = 2;
export const POD_COUNT = WEB_REPLICAS + SINGLE_REPLICAS;

const container = (name: string): string => `
      terminationGracePeriodSeconds: 1
      containers:
        - name: ${name}
          image: trireme.local/hello:1
          ports: [{ name: http, containerPort: 8080 }]
          readinessProbe: { httpGet: { path: /readyz, port: http }, periodSeconds: 1, timeoutSeconds: 10 }
          resources: { requests: { cpu: 10m, memory: 16Mi } }`;

/**
 * The test workload: a Deployment behind a Service, and a StatefulSet whose pods must never run twice at once. The
 * fencing period outlasts the restart of two servers on a busy machine, which must not change any container.
 */
export const MANIFEST = `
apiVersion: v1
kind: ConfigMap
metadata: { name: trireme-settings, namespace: kube-system }
data: { nodes.fencing-seconds: "40" }
---
apiVersion: v1
kind: Namespace
metadata: { name: ${NAMESPACE} }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web, namespace: ${NAMESPACE} }
spec:
  replicas: ${WEB_REPLICAS}
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:${container("web")}
---
apiVersion: v1
kind: Service
metadata: { name: web, namespace: ${NAMESPACE} }
spec:
  type: NodePort
  selector: { app: web }
  ports: [{ name: http, port: 80, targetPort: http }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: ${STATEFUL_SET}, namespace: ${NAMESPACE} }
spec:
  replicas: ${SINGLE_REPLICAS}
  serviceName: ${STATEFUL_SET}
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: ${STATEFUL_SET} } }
  template:
    metadata: { labels: { app: ${STATEFUL_SET} }, annotations: { trireme.dev/fencing: "true" } }
    spec:${container("single")}
`;
