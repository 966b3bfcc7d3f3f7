/** Plural names of the resources that tests read, by API path prefix. */
const GROUPS: Readonly<Record<string, readonly string[]>> = {
  "/api/v1": ["configmaps", "events", "pods", "secrets", "serviceaccounts", "services", "persistentvolumeclaims"],
  "/apis/trireme.dev/v1": ["projectbackups", "projects"],
  "/apis/apps/v1": ["deployments", "replicasets", "statefulsets"],
  "/apis/autoscaling/v2": ["horizontalpodautoscalers"],
  "/apis/batch/v1": ["cronjobs", "jobs"],
  "/apis/coordination.k8s.io/v1": ["leases"],
  "/apis/discovery.k8s.io/v1": ["endpointslices"],
  "/apis/networking.k8s.io/v1": ["ingresses"],
  "/apis/policy/v1": ["poddisruptionbudgets"],
};
const OF_NO_NAMESPACE: readonly string[] = ["namespaces", "nodes", "persistentvolumes"];
const SHORT: Readonly<Record<string, string>> = {
  hpa: "horizontalpodautoscalers",
  pdb: "poddisruptionbudgets",
  pv: "persistentvolumes",
  pvc: "persistentvolumeclaims",
};

/**
 * Returns the paths that `kubectl get` reads for its arguments, one per kind: `KIND[,KIND...] [NAME]` with `-n`, `-A`,
 * `-l` and `--field-selector`. Throws for other arguments.
 */
export function objectPaths(args: readonly string[]): string[] {
  const [kinds = "", ...rest] = args;
  const name = rest[0]?.startsWith("-") === false ? rest.shift() : undefined;
  let namespace: string | undefined = "default";
  const query = new URLSearchParams();
  while (rest.length > 0) {
    const flag = rest.shift()!;
    const value = (): string => rest.shift() ?? "";
    if (flag === "-A") namespace = undefined;
    else if (flag === "-n") namespace = value();
    else if (flag === "-l") query.set("labelSelector", value());
    else if (flag === "--field-selector") query.set("fieldSelector", value());
    else throw new Error(`${flag}: unsupported flag`);
  }
  const selected = query.size === 0 ? "" : `?${query.toString()}`;
  return kinds.split(",").map((kind) => {
    const plural = SHORT[kind] ?? (kind.endsWith("s") ? kind : `${kind}s`);
    return `${collectionOf(plural, namespace)}${name === undefined ? "" : `/${name}`}${selected}`;
  });
}

function collectionOf(plural: string, namespace: string | undefined): string {
  if (OF_NO_NAMESPACE.includes(plural)) return `/api/v1/${plural}`;
  const group = Object.keys(GROUPS).find((one) => GROUPS[one]!.includes(plural));
  if (group === undefined) throw new Error(`${plural}: unknown kind`);
  return namespace === undefined ? `${group}/${plural}` : `${group}/namespaces/${namespace}/${plural}`;
}
