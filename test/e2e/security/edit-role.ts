export const TEAM = "team62";
export const OTHER = "other62";
export const USER = "ann62";
export const IMAGE = "registry.trireme.test/never-pulled:1";

export const core = (namespace: string, rest: string): string => `/api/v1/namespaces/${namespace}/${rest}`;
export const apis = (group: string, namespace: string, rest: string): string =>
  `/apis/${group}/namespaces/${namespace}/${rest}`;
export const named = (name: string, body: object = {}): object => ({ metadata: { name }, ...body });

export const podSpec = {
  containers: [{ name: "c", image: IMAGE }],
  terminationGracePeriodSeconds: 0,
  nodeSelector: { no: "where" },
};
const template = { metadata: { labels: { app: "a" } }, spec: { containers: podSpec.containers } };
const deployment = named("d", { spec: { replicas: 0, selector: { matchLabels: { app: "a" } }, template } });
const selector = { matchLabels: { app: "a" } };
const statefulSet = named("s", { spec: { replicas: 0, serviceName: "s", selector, template } });
const daemonSet = named("ds", {
  spec: { selector, template: { ...template, spec: { ...template.spec, nodeSelector: podSpec.nodeSelector } } },
});
const replicaSet = named("rs", { spec: { replicas: 0, selector, template } });
const jobSpec = { suspend: true, template: { spec: { ...template.spec, restartPolicy: "Never" } } };
const job = named("j", { spec: jobSpec });
const cronJob = named("cj", { spec: { schedule: "0 0 1 1 *", suspend: true, jobTemplate: { spec: jobSpec } } });
const autoscaler = named("h", {
  spec: { scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name: "none" }, maxReplicas: 1 },
});
const budget = named("b", { spec: { maxUnavailable: 1, selector } });
const claim = named("v", { spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Mi" } } } });
const event = {
  metadata: { name: "e" },
  involvedObject: { kind: "Pod", name: "p", namespace: TEAM },
  reason: "R",
  message: "m",
};
export const binding = named("mine", {
  roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "cluster-admin" },
  subjects: [{ apiGroup: "rbac.authorization.k8s.io", kind: "User", name: USER }],
});
const attributes = { resourceAttributes: { verb: "get", resource: "pods", namespace: TEAM } };
export const label = { metadata: { labels: { a: "b" } } };

export const RBAC = "rbac.authorization.k8s.io/v1";
export const AUTHORIZATION = "/apis/authorization.k8s.io/v1";

/** Requests by a user with the `edit` role in TEAM, and the status code that Kubernetes returns. Order matters. */
export const TABLE: readonly (readonly [method: string, path: string, code: number, body?: object])[] = [
  ["POST", core(TEAM, "pods"), 201, named("p", { spec: podSpec })],
  ["GET", core(TEAM, "pods"), 200],
  ["GET", core(TEAM, "pods/p"), 200],
  ["PATCH", core(TEAM, "pods/p"), 200, label],
  ["GET", core(TEAM, "pods/p/status"), 200],
  ["PATCH", core(TEAM, "pods/p/status"), 403, { status: { phase: "Failed" } }],
  ["POST", core(TEAM, "pods/p/binding"), 403, { target: { name: "node1" } }],
  ["GET", core(TEAM, "pods/none/log"), 404],
  ["POST", core(TEAM, "pods/none/eviction"), 404, {}],
  ["DELETE", core(TEAM, "pods/p"), 200],
  ["DELETE", core(TEAM, "pods"), 200],
  ["POST", core(TEAM, "configmaps"), 201, named("c")],
  ["GET", core(TEAM, "configmaps/c"), 200],
  ["PATCH", core(TEAM, "configmaps/c"), 200, label],
  ["DELETE", core(TEAM, "configmaps/c"), 200],
  ["POST", core(TEAM, "secrets"), 201, named("s")],
  ["GET", core(TEAM, "secrets"), 200],
  ["GET", core(TEAM, "secrets/s"), 200],
  ["DELETE", core(TEAM, "secrets/s"), 200],
  ["POST", core(TEAM, "services"), 201, named("svc", { spec: { ports: [{ port: 80 }] } })],
  ["PATCH", core(TEAM, "services/svc/status"), 403, { status: {} }],
  ["DELETE", core(TEAM, "services/svc"), 200],
  ["POST", core(TEAM, "serviceaccounts"), 201, named("robot")],
  ["GET", core(TEAM, "serviceaccounts/robot"), 200],
  ["POST", core(TEAM, "serviceaccounts/robot/token"), 201, {}],
  ["POST", core(TEAM, "persistentvolumeclaims"), 201, claim],
  ["DELETE", core(TEAM, "persistentvolumeclaims/v"), 200],
  ["POST", core(TEAM, "events"), 201, event],
  ["GET", core(TEAM, "events"), 200],
  ["POST", apis("apps/v1", TEAM, "deployments"), 201, deployment],
  ["GET", apis("apps/v1", TEAM, "deployments/d/scale"), 200],
  ["PATCH", apis("apps/v1", TEAM, "deployments/d/scale"), 200, { spec: { replicas: 0 } }],
  ["PATCH", apis("apps/v1", TEAM, "deployments/d/status"), 403, { status: {} }],
  ["DELETE", apis("apps/v1", TEAM, "deployments/d"), 200],
  ["GET", apis("apps/v1", TEAM, "statefulsets"), 200],
  ["GET", apis("apps/v1", TEAM, "daemonsets"), 200],
  ["GET", apis("apps/v1", TEAM, "controllerrevisions"), 200],
  ["POST", apis("apps/v1", TEAM, "controllerrevisions"), 403, named("r", { revision: 1 })],
  ["GET", apis("batch/v1", TEAM, "jobs"), 200],
  ["GET", apis("batch/v1", TEAM, "cronjobs"), 200],
  ["GET", apis("autoscaling/v2", TEAM, "horizontalpodautoscalers"), 200],
  ["GET", apis("metrics.k8s.io/v1beta1", TEAM, "pods"), 200],
  ["GET", apis("discovery.k8s.io/v1", TEAM, "endpointslices"), 200],
  ["DELETE", apis("discovery.k8s.io/v1", TEAM, "endpointslices/x"), 403],
  ["GET", apis("coordination.k8s.io/v1", TEAM, "leases"), 200],
  ["GET", apis(RBAC, TEAM, "roles"), 403],
  ["POST", apis(RBAC, TEAM, "roles"), 403, named("r", { rules: [] })],
  ["POST", apis(RBAC, TEAM, "rolebindings"), 403, binding],
  ["GET", `/api/v1/namespaces/${TEAM}`, 200],
  ["PATCH", `/api/v1/namespaces/${TEAM}`, 403, label],
  ["DELETE", `/api/v1/namespaces/${TEAM}`, 403],
  ["GET", "/api/v1/namespaces", 403],
  ["GET", core(OTHER, "pods"), 403],
  ["GET", core(OTHER, "secrets/s"), 403],
  ["POST", core(OTHER, "pods"), 403, named("p", { spec: podSpec })],
  ["GET", "/api/v1/pods", 403],
  ["GET", "/api/v1/secrets?fieldSelector=metadata.name%3Ds", 403],
  ["GET", "/api/v1/nodes", 403],
  ["GET", "/api/v1/persistentvolumes", 403],
  ["GET", "/apis/storage.k8s.io/v1/storageclasses", 403],
  ["GET", `/apis/${RBAC}/clusterroles`, 403],
  ["POST", `/apis/${RBAC}/clusterrolebindings`, 403, binding],
  ["POST", `${AUTHORIZATION}/selfsubjectaccessreviews`, 201, { spec: attributes }],
  ["POST", `${AUTHORIZATION}/selfsubjectrulesreviews`, 201, { spec: { namespace: TEAM } }],
  ["POST", `${AUTHORIZATION}/subjectaccessreviews`, 403, { spec: { ...attributes, user: "bob" } }],
  [
    "POST",
    `${AUTHORIZATION}/namespaces/${TEAM}/localsubjectaccessreviews`,
    403,
    { spec: { ...attributes, user: "bob" } },
  ],
  // Permissions from the role's other rules, by kind.
  ["POST", apis("apps/v1", TEAM, "statefulsets"), 201, statefulSet],
  ["PATCH", apis("apps/v1", TEAM, "statefulsets/s/scale"), 200, { spec: { replicas: 0 } }],
  ["PUT", apis("apps/v1", TEAM, "statefulsets/s/status"), 403, statefulSet],
  ["DELETE", apis("apps/v1", TEAM, "statefulsets"), 200],
  ["POST", apis("apps/v1", TEAM, "daemonsets"), 201, daemonSet],
  ["GET", apis("apps/v1", TEAM, "daemonsets/ds/status"), 200],
  ["DELETE", apis("apps/v1", TEAM, "daemonsets/ds"), 200],
  ["POST", apis("apps/v1", TEAM, "replicasets"), 201, replicaSet],
  ["GET", apis("apps/v1", TEAM, "replicasets/rs/scale"), 200],
  ["DELETE", apis("apps/v1", TEAM, "replicasets/rs"), 200],
  ["POST", apis("batch/v1", TEAM, "jobs"), 201, job],
  ["PATCH", apis("batch/v1", TEAM, "jobs/j/status"), 403, { status: {} }],
  ["DELETE", apis("batch/v1", TEAM, "jobs/j"), 200],
  ["POST", apis("batch/v1", TEAM, "cronjobs"), 201, cronJob],
  ["DELETE", apis("batch/v1", TEAM, "cronjobs/cj"), 200],
  ["POST", apis("autoscaling/v2", TEAM, "horizontalpodautoscalers"), 201, autoscaler],
  ["PATCH", apis("autoscaling/v2", TEAM, "horizontalpodautoscalers/h/status"), 403, { status: {} }],
  ["DELETE", apis("autoscaling/v2", TEAM, "horizontalpodautoscalers/h"), 200],
  ["POST", apis("policy/v1", TEAM, "poddisruptionbudgets"), 201, budget],
  ["GET", apis("policy/v1", TEAM, "poddisruptionbudgets/b/status"), 200],
  ["DELETE", apis("policy/v1", TEAM, "poddisruptionbudgets/b"), 200],
  ["POST", apis("coordination.k8s.io/v1", TEAM, "leases"), 201, named("l", { spec: {} })],
  ["DELETE", apis("coordination.k8s.io/v1", TEAM, "leases/l"), 200],
  ["DELETE", core(TEAM, "secrets"), 200],
  ["DELETE", core(TEAM, "serviceaccounts/robot"), 200],
  // Pod subresources. The pod does not exist, so a 404 shows that the request was authorized.
  ["GET", core(TEAM, "pods/none/log?container=c"), 404],
  ["POST", core(TEAM, "pods/none/exec?command=id&stdout=1"), 404],
  ["POST", core(TEAM, "pods/none/attach?stdout=1"), 404],
  ["POST", core(TEAM, "pods/none/portforward"), 404],
  ["PATCH", core(TEAM, "pods/none/ephemeralcontainers"), 403, { spec: {} }],
  ["POST", core(OTHER, "pods/none/exec?command=id&stdout=1"), 403],
  ["POST", core(OTHER, "pods/none/eviction"), 403, {}],
  // Authorization precedes validation of the body.
  ["POST", core(TEAM, "configmaps"), 400, []],
  ["POST", core(OTHER, "configmaps"), 403, []],
  // These require namespace or cluster admin permissions.
  ["POST", core(OTHER, "serviceaccounts/default/token"), 403, {}],
  ["POST", core("kube-system", "serviceaccounts/default/token"), 403, {}],
  ["GET", core("kube-system", "secrets"), 403],
  [
    "PUT",
    apis("coordination.k8s.io/v1", "kube-system", "leases/trireme-controllers"),
    403,
    named("trireme-controllers"),
  ],
  ["GET", apis(RBAC, TEAM, "rolebindings/edit"), 403],
  ["PATCH", apis(RBAC, TEAM, "rolebindings/edit"), 403, { subjects: [] }],
  ["DELETE", apis(RBAC, TEAM, "rolebindings/edit"), 403],
  ["POST", "/api/v1/namespaces", 403, named("mine62")],
  ["PUT", `/api/v1/namespaces/${TEAM}/finalize`, 403, named(TEAM)],
  ["GET", `/api/v1/namespaces/${TEAM}/status`, 200],
  ["PATCH", "/api/v1/nodes/node1", 403, label],
  ["PATCH", "/api/v1/nodes/node1/status", 403, { status: {} }],
  ["DELETE", "/api/v1/nodes/node1", 403],
  ["POST", "/api/v1/persistentvolumes", 403, named("pv62")],
  ["POST", "/apis/storage.k8s.io/v1/storageclasses", 403, named("sc62")],
  ["POST", `/apis/${RBAC}/clusterroles`, 403, named("cr62", { rules: [] })],
  ["DELETE", `/apis/${RBAC}/clusterroles/edit`, 403],
  ["POST", "/apis/authentication.k8s.io/v1/tokenreviews", 403, { spec: { token: "x" } }],
  ["POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", 201, {}],
  ["GET", "/apis/metrics.k8s.io/v1beta1/nodes", 403],
  ["GET", "/apis", 200],
  ["GET", "/openapi/v3", 200],
  ["GET", "/metrics", 403],
];
