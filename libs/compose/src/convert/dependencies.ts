import type { Container, Volume } from "@trireme/api";
import { DEPENDS_ON, DEPENDS_ON_CONTAINER, type Dependency, NAME_LABEL, formatDependencies } from "@trireme/contracts";
import type { WorkloadKind } from "../conversion.ts";
import type { Project } from "../load/load.ts";
import { checksum, sortedByKey } from "../names.ts";
import { type Value, definitionOf } from "../value.ts";
import type { Context, Draft, Service } from "./context.ts";
import { containerPorts } from "./ports.ts";

const KUBECTL_IMAGE = "registry.k8s.io/kubectl:v1.33.0";
/** The name of the ServiceAccount, Role and volume that let init containers read the state of other services. */
const ACCOUNT = "depends-on";

const CONDITIONS = {
  service_started: "started",
  service_healthy: "healthy",
  service_completed_successfully: "completed",
} as const;

interface Edge {
  /** The key of the service that must start first. */
  readonly key: string;
  readonly condition: Dependency["condition"];
  readonly source: Value;
}

/** Returns the key of the service whose network the service shares. */
export const networkOwner = (source: Value): string | undefined =>
  /^service:(.+)/.exec(source.get("network_mode")?.text ?? "")?.[1];

/** Returns the dependencies of a service, including those that other keys imply. */
export function edgesOf({ root, services }: Project, service: Value): Edge[] {
  const references = new Map<string, Value>();
  for (const item of [...service.list("links"), ...service.list("volumes_from")]) {
    if (!item.text.startsWith("container:")) references.set(item.text.split(":")[0]!, item);
  }
  const owner = networkOwner(service);
  if (owner !== undefined) references.set(owner, service.require("network_mode"));
  return sortedByKey(new Map([...references, ...service.entries("depends_on")])).flatMap(([key, source]) => {
    if (!services.has(key)) {
      if (source.given("required")?.boolean() === false) return [];
      const [profile] = definitionOf(root, "services", source, key).list("profiles");
      source.fail(`the service "${key}" is not active`, `pass --profile ${profile?.text}`, "reference");
    }
    const written = source
      .given("condition")
      ?.oneOf("service_started", "service_healthy", "service_completed_successfully");
    return { key, source, condition: CONDITIONS[written ?? "service_started"] };
  });
}

/** Returns the services in alphabetical order, except that dependencies come first. Fails if they form a cycle. */
export function startOrder(project: Project): Map<string, Value> {
  const ordered = new Map<string, Value>();
  const visit = (key: string, path: readonly string[]): void => {
    if (ordered.has(key)) return;
    const service = project.services.get(key)!;
    for (const edge of edgesOf(project, service)) {
      const next = [...path, edge.key];
      if (path.includes(edge.key))
        edge.source.fail(`dependency cycle: ${next.join(" -> ")}`, "remove one of the dependencies", "reference");
      visit(edge.key, next);
    }
    ordered.set(key, service);
  };
  for (const [key] of sortedByKey(project.services)) visit(key, [key]);
  return ordered;
}

/** Returns the conditions that other services wait for. */
export function awaitedConditions({ project }: Context, { key }: Service): Set<Edge["condition"]> {
  const edges = [...project.services.values()].flatMap((other) => edgesOf(project, other));
  return new Set(edges.flatMap((edge) => (edge.key === key ? edge.condition : [])));
}

export function convertDependencies(context: Context, service: Service, kinds: ReadonlyMap<Draft, WorkloadKind>): void {
  const { note, pod } = service;
  const dependencies: Dependency[] = [];
  const waiting: Container[] = [];
  for (const { condition, key, source } of edgesOf(context.project, service.source)) {
    const other = context.services.get(key)!;
    if (service.name !== pod.name) {
      if (source.type === "mapping")
        note("depends_on", "ignored", `${key}: the container starts with the pod of ${pod.name}`, source);
      continue;
    }
    if (isScheduled(other.source)) {
      if (condition !== "started")
        source.fail(
          `${key} runs only on its schedule`,
          "wait for a second service that extends it without the schedule",
        );
      continue;
    }
    if (replicasOf(other.source) === 0) continue;
    if (condition === "healthy" && other.container.startupProbe === undefined) {
      const port = containerPorts(other.source).find(({ protocol }) => protocol === "TCP")?.port;
      if (port !== undefined) other.container.readinessProbe = { tcpSocket: { port } };
      note(
        "depends_on",
        "adapted",
        `${key} has no healthcheck; waits until ${port ? `port ${port} is open` : "it runs"}`,
        source,
      );
    }
    if (source.isTrue("restart")) pod.inputs.push(checksum([other.container, other.pod.inputs]));
    dependencies.push({ service: other.pod.name, condition });
    waiting.push(waitingContainer(other, kinds.get(other.pod)!, condition));
  }
  if (dependencies.length === 0) return;
  pod.annotations[DEPENDS_ON] = formatDependencies(dependencies);
  if (!context.isPortable) return;
  if (service.source.get("depends_on"))
    note("depends_on", "adapted", "init containers wait; Trireme replaces them with a scheduling gate");
  (pod.spec.initContainers ??= []).unshift(...waiting);
  (pod.spec.volumes ??= []).push(CREDENTIALS);
  pod.spec.serviceAccountName = ACCOUNT;
  addAccount(context);
}

export const replicasOf = (source: Value): number =>
  (source.given("deploy.replicas") ?? source.given("scale"))?.integer() ?? 1;

export const isScheduled = (source: Value): boolean => source.given("x-trireme.schedule") !== undefined;

export const isReplicated = (source: Value): boolean =>
  replicasOf(source) > 1 || source.get("x-trireme.autoscale") !== undefined;

function waitingContainer(
  { container, name, pod }: Service,
  kind: WorkloadKind,
  condition: Edge["condition"],
): Container {
  const workload = `${kind.toLowerCase()}/${pod.name}`;
  let subject = [workload, "--for=jsonpath={.status.readyReplicas}"];
  if (condition === "completed") subject = [workload, "--for=condition=Complete"];
  else if (kind === "Job") subject = [workload, "--for=jsonpath={.status.startTime}"];
  else if (kind === "DaemonSet") subject = [workload, "--for=jsonpath={.status.numberAvailable}"];
  else if (condition === "started" && container.startupProbe !== undefined) {
    subject = ["pod", `--selector=${NAME_LABEL}=${pod.name}`, "--for=condition=Initialized"];
  }
  return {
    name: DEPENDS_ON_CONTAINER + name,
    image: KUBECTL_IMAGE,
    args: ["wait", ...subject, "--timeout=24h"],
    securityContext: { runAsUser: 65_534, allowPrivilegeEscalation: false },
    volumeMounts: [{ name: ACCOUNT, mountPath: "/var/run/secrets/kubernetes.io/serviceaccount", readOnly: true }],
  };
}

/** Mounted explicitly, so that the application's containers do not receive the token. */
const CREDENTIALS: Volume = {
  name: ACCOUNT,
  projected: {
    sources: [
      { serviceAccountToken: { path: "token" } },
      { configMap: { name: "kube-root-ca.crt" } },
      { downwardAPI: { items: [{ path: "namespace", fieldRef: { fieldPath: "metadata.namespace" } }] } },
    ],
  },
};

function addAccount(context: Context): void {
  const owner = { source: context.project.root };
  const readable = { "": ["pods"], apps: ["daemonsets", "deployments", "statefulsets"], batch: ["jobs"] };
  context.add("ServiceAccount", ACCOUNT, owner, {});
  context.add("Role", ACCOUNT, owner, {
    rules: Object.entries(readable).map(([group, resources]) => ({
      apiGroups: [group],
      resources,
      verbs: ["get", "list", "watch"],
    })),
  });
  context.add("RoleBinding", ACCOUNT, owner, {
    roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "Role", name: ACCOUNT },
    subjects: [{ kind: "ServiceAccount", name: ACCOUNT, namespace: context.project.name }],
  });
}
