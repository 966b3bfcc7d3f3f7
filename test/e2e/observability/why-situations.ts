// Broken applications, each with the cause that `tri why` must name.

export interface Situation {
  /** The argument of `tri why`. */
  readonly subject: string;
  readonly objects: readonly object[];
  /** Must match the messages and details, joined by line breaks. */
  readonly cause: RegExp;
  /** Values for the placeholders in the proposed command. */
  readonly values?: Readonly<Record<string, string>>;
}

const IMAGE = "trireme.local/hello:1";
const SLEEP = { PROGRAM: "sleep", ARGUMENT: "3600" };
const HOSTNAME = "kubernetes.io/hostname";

function podSpec(container: object, spec: object): object {
  const defaults = { name: "app", image: IMAGE, ports: [{ containerPort: 8080 }] };
  return { terminationGracePeriodSeconds: 1, containers: [{ ...defaults, ...container }], ...spec };
}

function deployment(name: string, container: object = {}, pod: object = {}, spec: object = {}): object {
  const labels = { app: name };
  const template = { metadata: { labels }, spec: podSpec(container, pod) };
  return {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name },
    spec: { selector: { matchLabels: labels }, template, ...spec },
  };
}

function core(kind: string, name: string, fields: object): object {
  return { apiVersion: "v1", kind, metadata: { name }, ...fields };
}

function app(name: string, cause: RegExp, container: object, pod: object = {}, spec: object = {}): Situation {
  return { subject: `deployment/${name}`, cause, objects: [deployment(name, container, pod, spec)] };
}

function service(name: string, cause: RegExp, label: string, targetPort = 8080): Situation {
  const spec = { selector: { app: label }, ports: [{ port: 80, targetPort }] };
  return { subject: `service/${name}`, cause, objects: [core("Service", name, { spec })] };
}

function claim(name: string, cause: RegExp, fields: object): Situation {
  const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Mi" } }, ...fields };
  const objects = [core("PersistentVolumeClaim", name, { spec }), deployment(name, {}, mounting(name))];
  return { subject: `pvc/${name}`, cause, objects };
}

const mounting = (claimName: string) => ({ volumes: [{ name: "data", persistentVolumeClaim: { claimName } }] });
const probe = (path: string, port = 8080) => ({ httpGet: { path, port }, periodSeconds: 2, timeoutSeconds: 10 });
const variable = (valueFrom: object) => ({ env: [{ name: "SETTING", valueFrom }] });
const script = (text: string) => ({ command: ["sh", "-c", text] });

function required(field: string, label: string): object {
  const term = { topologyKey: HOSTNAME, labelSelector: { matchLabels: { app: label } } };
  return { affinity: { [field]: { requiredDuringSchedulingIgnoredDuringExecution: [term] } } };
}

/** Healthy objects, and objects that several situations refer to. */
export const BACKGROUND: readonly object[] = [
  deployment("storefront"),
  deployment("checkout"),
  deployment("stopped", {}, {}, { replicas: 0 }),
  core("ConfigMap", "settings", { data: { other: "x" } }),
];

/** Situations that do not affect each other. */
export const SITUATIONS: readonly Situation[] = [
  app("selective", /didn't match Pod's node affinity/, {}, { nodeSelector: { "example.com/disk": "ssd" } }),
  app("exclusive", /didn't match pod anti-affinity/, {}, required("podAntiAffinity", "exclusive"), { replicas: 4 }),
  app("attached", /didn't match pod affinity/, {}, required("podAffinity", "cache")),
  app("gated", /scheduling gate example.com\/review/, {}, { schedulingGates: [{ name: "example.com/review" }] }),
  app("anonymous", /serviceaccount "robot" not found/, {}, { serviceAccountName: "robot" }),
  app("paused", /is paused/, {}, {}, { paused: true }),
  app("no-claim", /uploads does not exist/, {}, mounting("uploads")),
  claim("no-class", /StorageClass "fast" does not exist/, { storageClassName: "fast" }),
  claim("shared", /cannot be ReadWriteMany/, { accessModes: ["ReadWriteMany"] }),
  { ...app("checkout", /rollout[^]*cannot pull/, { image: "127.0.0.1:1/checkout:2" }), values: { IMAGE } },
  app("no-secret", /secret "db" not found/, variable({ secretKeyRef: { name: "db", key: "password" } })),
  app("no-key", /couldn't find key mode/, variable({ configMapKeyRef: { name: "settings", key: "mode" } })),
  app("root", /will run as root/, { ...script("sleep 3600"), securityContext: { runAsNonRoot: true } }),
  {
    ...app("crashing", /exited with code \d[^]*log: .*DATABASE_URL/, script("set -u; : $DATABASE_URL; sleep 3600")),
    values: { NAME: "DATABASE_URL" },
  },
  { ...app("no-program", /cannot run its command/, { command: ["/bin/missing"] }), values: SLEEP },
  { ...app("finishing", /exits with code 0/, { command: ["true"] }), values: SLEEP },
  app("hungry", /exceeding its memory limit of 32Mi/, {
    ...script("dd if=/dev/zero of=/dev/null bs=40M count=1 && sleep 3600"),
    resources: { limits: { memory: "32Mi" } },
  }),
  { ...app("wrong-path", /readiness probe[^]*404/, { readinessProbe: probe("/ready") }), values: { PATH: "readyz" } },
  app("wrong-port", /liveness probe[^]*port 80\n/, { livenessProbe: probe("/livez", 80) }),
  service("typo", /no pod has the labels app=storefrnot/, "storefrnot"),
  service("target", /forwards to port 80, which/, "storefront", 80),
  service("stopped", /is scaled to 0/, "stopped"),
];

/** Returns a situation with a pod that can only run on node1. */
export function onFirstNode(name: string, cause: RegExp, container: object = {}): Situation {
  const spec = podSpec(container, { nodeSelector: { [HOSTNAME]: "node1" } });
  return { subject: `pod/${name}`, cause, objects: [core("Pod", name, { spec })] };
}
