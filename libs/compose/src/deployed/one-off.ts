/** The pods of `tri run`. */
import {
  type Container,
  type CronJob,
  type Job,
  type KubeObject,
  type PersistentVolumeClaim,
  type Pod,
  type Service,
  type StatefulSet,
  finishedCondition,
  isPodTerminal,
  labelSelectorRequirements,
  podSpecOf,
  podTemplateOf,
} from "@trireme/api";
import {
  ANONYMOUS_VOLUMES,
  HOST_IP,
  JOINED_SERVICES,
  NAME_LABEL,
  ONE_OFF,
  REPLICATED_CLAIM,
  SERVE_UNREADY,
  TASK_MARKER,
  VOLUME_ANNOTATIONS,
  exclusiveVolumes,
  isComposeService,
  isDatabaseImage,
  isLoopback,
  startsDatabase,
  withoutMembers,
  writtenVolumes,
} from "@trireme/contracts";
import type { ConvertOptions } from "../conversion.ts";
import { convert } from "../convert/convert.ts";
import { nodePeer, rangePeers } from "../convert/policies.ts";
import { type Files, isWithin } from "../files.ts";
import { loadProject } from "../load/load.ts";
import { dnsLabel } from "../names.ts";

/** Returns a pod that runs the main container of a workload once, with its environment and volumes. */
export function oneOffPod(workload: KubeObject, main: string): Pod {
  const { name, namespace = "" } = workload.metadata;
  const owner = ((workload as CronJob).spec?.jobTemplate ?? withoutMembers(workload)) as StatefulSet;
  const { template, selector, volumeClaimTemplates = [], ordinals } = structuredClone(owner.spec);
  const { subdomain: _subdomain, ...spec } = template.spec;
  const container: Container = spec.containers.find((one) => one.name === main)!;
  for (const field of ["ports", "livenessProbe", "readinessProbe", "startupProbe"] as const) delete container[field];
  // NetworkPolicies select the pod by the labels of its service. Only those of a single Job are dropped.
  const given = template.metadata?.labels ?? {};
  const dropped = workload.kind === "Job" && selector ? labelSelectorRequirements(selector) : [];
  const labels = Object.entries(given).filter(([label]) => !dropped.some(({ key }) => key === label));
  const claims = volumeClaimTemplates.map(({ metadata }) => ({
    name: metadata.name,
    persistentVolumeClaim: { claimName: `${metadata.name}-${name}-${ordinals?.start ?? 0}` },
  }));
  // As in compose, a one-off container gets anonymous volumes of its own.
  const anonymous = [
    ...(template.metadata?.annotations?.[ANONYMOUS_VOLUMES]?.split(",") ?? []),
    ...volumeClaimTemplates.flatMap(({ metadata }) =>
      metadata.annotations?.[VOLUME_ANNOTATIONS.source] ? metadata.name : [],
    ),
  ];
  // Only the members of a database may mount its folders.
  const replicated = podTemplateOf(workload)?.metadata?.annotations?.[REPLICATED_CLAIM] ?? "";
  const volumes = [...(spec.volumes ?? []), ...claims].map((one) =>
    anonymous.includes(one.name) || one.persistentVolumeClaim?.claimName === replicated
      ? { name: one.name, emptyDir: {} }
      : one,
  );
  const { [SERVE_UNREADY]: _serves, [JOINED_SERVICES]: _joined, ...annotations } = template.metadata?.annotations ?? {};
  return {
    metadata: {
      name: "",
      generateName: `${name}-run-`,
      namespace,
      labels: { ...Object.fromEntries(labels), [ONE_OFF]: "true" },
      annotations: { ...(isComposeService(workload) && TASK_MARKER), ...annotations },
    },
    spec: {
      ...spec,
      containers: [container],
      volumes,
      readinessGates: [{ conditionType: ONE_OFF }],
    },
  };
}

/** Returns the claim of a volume, given its name in Docker or that of the claim. */
export function claimNamed(name: string, claims: readonly KubeObject[]): string {
  const found = claims.find(({ metadata: { annotations = {}, namespace } }) => {
    const [kind, key] = annotations[VOLUME_ANNOTATIONS.source]?.split(":") ?? [];
    return kind === "docker" ? key === name : kind === "volume" && dnsLabel(`${namespace}_${key}`) === dnsLabel(name);
  });
  return found?.metadata.name ?? dnsLabel(name);
}

/**
 * Returns the workload or pod whose data the server in `pod` would also write, through a claim or by its path. A stopped
 * workload counts unless the pod `isTemporary`, because the server would still run when the service starts again.
 */
export function otherWriter(
  pod: Pod,
  others: readonly KubeObject[],
  claims: readonly PersistentVolumeClaim[],
  isTemporary: boolean,
): KubeObject | undefined {
  const placeOf = (volume: string): string =>
    claims.find(({ metadata }) => metadata.name === volume)?.metadata.annotations?.[VOLUME_ANNOTATIONS.folder] ??
    volume;
  const written = writtenVolumes(pod.spec, pod.spec.containers).map(placeOf);
  return others.find((other) => {
    const spec = podSpecOf(other)!;
    if (isPodTerminal(other as Pod) || (isTemporary && (other as StatefulSet).spec.replicas === 0)) return false;
    if (other.kind === "Job" && finishedCondition((other as Job).status)) return false;
    const servers = spec.containers.filter(
      ({ args, command, image }) => isDatabaseImage(image) && startsDatabase((command ?? args)?.[0]),
    );
    // The pods of a workload may share their volumes on purpose.
    const isBare = other.kind === "Pod" && other.metadata.ownerReferences === undefined;
    const held = (isBare ? writtenVolumes(spec, servers) : exclusiveVolumes(other)).map(placeOf);
    return held.some((one) => written.some((own) => isWithin(one, own) || isWithin(own, one)));
  });
}

/** Converts a service that has only these items of `ports`. */
export function convertPorts(service: string, ports: readonly string[], options: ConvertOptions) {
  const path = "/run/--publish";
  const content = new TextEncoder().encode(JSON.stringify({ services: { [service]: { image: "none", ports } } }));
  const info = { type: "file", bytes: content.length, mode: 0o644, uid: 0, gid: 0 } as const;
  const files: Files = { read: () => content, list: () => [], stat: (one) => (one === path ? info : undefined) };
  return convert(loadProject({ paths: [path], files, environment: new Map() }), options).objects;
}

/** Returns copies of the objects that publish a service's ports, for the pod whose label {@link ONE_OFF} is `id`. */
export function publishedFor(
  id: string,
  namespace: string,
  service: string,
  objects: readonly KubeObject[],
): KubeObject[] {
  const selector = { [ONE_OFF]: id };
  const services = (objects as Service[])
    .filter(
      ({ kind, metadata }) =>
        kind === "Service" && metadata.labels?.[NAME_LABEL] === service && metadata.annotations?.[HOST_IP],
    )
    .map(({ metadata: { annotations = {} }, spec, ...type }, i) => ({
      ...type,
      metadata: { name: `run-${id}-${i}`, namespace, annotations },
      spec: { ...spec, selector, publishNotReadyAddresses: true },
    }));
  const ingress = services.map(({ metadata, spec: { loadBalancerSourceRanges, ports = [] } }) => ({
    ...(isLoopback(metadata.annotations[HOST_IP]!) && { from: [nodePeer("loopback-relay")] }),
    ...(loadBalancerSourceRanges && { from: rangePeers(loadBalancerSourceRanges) }),
    ports: ports.map(({ protocol, targetPort }) => ({ protocol, port: targetPort })),
  }));
  const spec = { podSelector: { matchLabels: selector }, ingress };
  const policy = {
    apiVersion: "networking.k8s.io/v1",
    kind: "NetworkPolicy",
    metadata: { name: `run-${id}`, namespace },
    spec,
  };
  return services.length === 0 ? [] : [...services, policy];
}
