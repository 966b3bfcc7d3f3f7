/** Which pods and workloads use a claim. Pure. */
import { type KubeObject, type PodSpec, claimsOf, podSpecOf } from "@trireme/api";
import { NAME_LABEL } from "@trireme/contracts";

export { claimsOf, podSpecOf };

interface Mount {
  readonly path: string;
  readonly subPath: string | undefined;
  readonly isWritable: boolean;
}

/** Returns where the containers mount a claim. Init containers do not count. */
export function mountsOf(spec: PodSpec | undefined, claim: string): Mount[] {
  const volumes = (spec?.volumes ?? []).filter((one) => one.persistentVolumeClaim?.claimName === claim);
  return (spec?.containers ?? [])
    .flatMap(({ volumeMounts = [] }) => volumeMounts)
    .filter((mount) => volumes.some(({ name }) => name === mount.name))
    .map(({ mountPath, readOnly, subPath }) => ({ path: mountPath, subPath, isWritable: readOnly !== true }));
}

export function serviceOf({ metadata }: KubeObject): string {
  return metadata.labels?.[NAME_LABEL] ?? metadata.name;
}

/** The constraints that put a new volume on a node where its services can run. */
export interface Placement {
  /** The claims that have to be on one node, because pods mount them together. */
  readonly claims: readonly string[];
  readonly spec: Pick<PodSpec, "nodeSelector" | "tolerations" | "affinity">;
}

export function placementOf(claim: string, workloads: readonly KubeObject[]): Placement {
  const specs = workloads.flatMap((one) => podSpecOf(one) ?? []);
  const claims = new Set([claim]);
  const group = new Set<PodSpec>();
  for (const name of claims) {
    for (const spec of specs.filter((one) => claimsOf(one).includes(name))) {
      group.add(spec);
      for (const other of claimsOf(spec)) claims.add(other);
    }
  }
  const [first, ...others] = [...group]
    .map(({ affinity }) => affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms)
    .filter((terms) => terms !== undefined);
  // The terms of one pod are alternatives, so the terms for all pods are their combinations.
  let nodeSelectorTerms = first;
  for (const terms of others) {
    nodeSelectorTerms = nodeSelectorTerms?.flatMap((a) =>
      terms.map((b) => ({
        matchExpressions: [...(a.matchExpressions ?? []), ...(b.matchExpressions ?? [])],
        matchFields: [...(a.matchFields ?? []), ...(b.matchFields ?? [])],
      })),
    );
  }
  return {
    claims: [...claims],
    spec: {
      nodeSelector: Object.fromEntries([...group].flatMap(({ nodeSelector = {} }) => Object.entries(nodeSelector))),
      tolerations: [...group].flatMap(({ tolerations = [] }) => tolerations),
      ...(nodeSelectorTerms && {
        affinity: { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } } },
      }),
    },
  };
}

/** Returns an affinity for a node. It is only a preference, since the rules in `affinity` may exclude that node. */
export function preferring(node: string, affinity: PodSpec["affinity"]): NonNullable<PodSpec["affinity"]> {
  const preference = { matchFields: [{ key: "metadata.name", operator: "In" as const, values: [node] }] };
  const preferred = [{ weight: 100, preference }];
  return { nodeAffinity: { ...affinity?.nodeAffinity, preferredDuringSchedulingIgnoredDuringExecution: preferred } };
}
