import { type Pod, type Service, labelSelectorMatches } from "@trireme/api";
import { PRIMARY_LABELS, selectsPrimary } from "@trireme/contracts";
import { type Diagnosis, type Fix, formatLabels, healthy, problem, referenceTo } from "./diagnosis.ts";
import { type Facts, lastWarning } from "./facts.ts";
import { fixIn, sh } from "./fixes.ts";
import { diagnosePods } from "./pod.ts";
import { diagnoseDeployment } from "./workload.ts";

const NO_ENDPOINTS = "has no endpoints";

export function diagnoseService(facts: Facts, service: Service): Diagnosis {
  const { selector = {}, type, externalName } = service.spec;
  if (type === "ExternalName") return healthy(service, `is an alias of ${externalName}`);
  const ready = (facts.slices ?? [])
    .filter(({ metadata }) => metadata.labels?.["kubernetes.io/service-name"] === service.metadata.name)
    .flatMap(({ endpoints = [] }) => endpoints.filter(({ conditions }) => conditions?.ready !== false)).length;
  const hasSelector = Object.keys(selector).length > 0;
  if (!hasSelector && ready === 0) {
    return problem(service, `${NO_ENDPOINTS}: it has no selector`, { fixes: [select(service, { KEY: "VALUE" })] });
  }
  const pods = facts.pods?.filter(({ metadata }) => hasSelector && selects(service, metadata.labels)) ?? [];
  if (pods.length === 0 && ready === 0) return diagnoseSelector(facts, service);
  const causes = diagnosePods(facts, pods);
  if (ready === 0 && causes.length > 0)
    return problem(service, `${NO_ENDPOINTS}: none of its pods is ready`, { causes });
  const wrongPort = diagnosePorts(service, pods);
  if (wrongPort !== undefined) return wrongPort;
  if (ready === 0) return problem(service, `${NO_ENDPOINTS} yet`);
  if (type === "LoadBalancer" && !service.status?.loadBalancer?.ingress?.length) {
    const fixes = [{ description: "Look for another Service with the same port", command: "tri get services -A" }];
    return problem(service, "has no external address", { details: [lastWarning(facts, service) ?? []].flat(), fixes });
  }
  return { ...healthy(service, `has ${ready} ready ${ready === 1 ? "endpoint" : "endpoints"}`), causes };
}

function diagnoseSelector(facts: Facts, service: Service): Diagnosis {
  const { selector = {} } = service.spec;
  const message = `${NO_ENDPOINTS}: no pod has the labels ${formatLabels(selector)}`;
  // Any other selector would send writes to the standbys.
  if (selectsPrimary(service)) {
    const members = facts.pods?.filter(({ metadata }) => selects(service, { ...metadata.labels, ...PRIMARY_LABELS }));
    const causes = diagnosePods(facts, members ?? []);
    return problem(service, `${NO_ENDPOINTS}: its database has no primary`, { causes });
  }
  const deployment = facts.deployments?.find(({ spec }) => selects(service, spec.template.metadata?.labels));
  if (deployment?.spec.replicas === 0) {
    const fixes = [fixIn(service, "Start a replica", sh`tri scale ${referenceTo(deployment)} --replicas 1`)];
    return problem(service, message, { causes: [problem(deployment, "is scaled to 0", { fixes })] });
  }
  if (deployment !== undefined) return problem(service, message, { causes: [diagnoseDeployment(facts, deployment)] });
  const closest = closestPod(service, facts.pods ?? []);
  if (closest === undefined) return problem(service, message, { fixes: [select(service, { KEY: "VALUE" })] });
  const { labels = {} } = closest.metadata;
  const corrected = Object.fromEntries(Object.entries(labels).filter(([key]) => Object.hasOwn(selector, key)));
  const details = [`the closest match is ${referenceTo(closest)}, with ${formatLabels(corrected)}`];
  return problem(service, message, { details, fixes: [select(service, corrected)] });
}

/** Returns the pod whose label values share the longest prefixes with the selector's or with the Service's name. */
function closestPod({ spec, metadata }: Service, pods: readonly Pod[]): Pod | undefined {
  let best: { pod?: Pod; score: number } = { score: 1 };
  for (const pod of pods) {
    let score = 0;
    for (const [key, value] of Object.entries(pod.metadata.labels ?? {})) {
      if (!Object.hasOwn(spec.selector ?? {}, key)) continue;
      score += commonPrefix(value, spec.selector![key]!) + commonPrefix(value, metadata.name);
    }
    if (score > best.score) best = { pod, score };
  }
  return best.pod;
}

function commonPrefix(a: string, b: string): number {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length += 1;
  return length;
}

/**
 * Diagnoses target ports. Ports need not be declared, so a numeric one is reported only if the Service uses no declared
 * port.
 */
function diagnosePorts(service: Service, pods: readonly Pod[]): Diagnosis | undefined {
  const { ports = [] } = service.spec;
  const declared = pods.flatMap(({ spec }) =>
    [...spec.containers, ...(spec.initContainers ?? [])].flatMap((container) => container.ports ?? []),
  );
  const known = new Set(declared.flatMap(({ name, containerPort }) => [name, containerPort]));
  const unknown = ports.filter(({ targetPort }) => !known.has(targetPort));
  const isNoneUsed = declared.length > 0 && unknown.length === ports.length;
  const wrong = unknown.find(({ targetPort }) => typeof targetPort === "string" || isNoneUsed);
  if (wrong === undefined || pods.length === 0) return undefined;
  const targetPort = declared[0]?.containerPort ?? wrong.port;
  const command = sh`kubectl patch ${referenceTo(service)} -p ${{ spec: { ports: [{ port: wrong.port, targetPort }] } }}`;
  return problem(service, `forwards to port ${JSON.stringify(wrong.targetPort)}, which its pods do not declare`, {
    fixes: [
      fixIn(service, `Forward to port ${targetPort}${declared.length > 0 ? ", which they declare" : ""}`, command),
    ],
  });
}

function selects({ spec }: Service, labels: Readonly<Record<string, string>> = {}): boolean {
  return labelSelectorMatches({ matchLabels: spec.selector ?? {} }, labels);
}

function select(service: Service, labels: Readonly<Record<string, string>>): Fix {
  const command = sh`kubectl set selector ${referenceTo(service)} ${formatLabels(labels)}`;
  return fixIn(service, "Select the labels of its pods", command);
}
