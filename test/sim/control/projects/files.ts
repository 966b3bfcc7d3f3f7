/** A model of a compose file. Each form of a service has an image of its own, whose tag names its flaw. */
import type { KubeObject } from "@trireme/api";
import { DEPENDS_ON, NAME_LABEL, PART_OF_LABEL } from "@trireme/contracts";
import { NAMESPACE } from "../state.ts";

/** The image cannot be pulled, the pod never starts, the API rejects the workload, or the server responds with 500. */
export type Flaw = "missing" | "hangs" | "invalid" | "errors";

export const flawOf = (image = ""): Flaw | undefined => image.split("-")[1] as Flaw | undefined;

/** A tag such as `7.1` names a schema. The task `migrate` raises the data to it, and older code then fails. */
export const schemaOf = (image = ""): number => Number(/\.(\d+)/.exec(image)?.[1] ?? 0);

/** The services that publish a port. `site` writes a volume, and stops first. */
export const PORTS: Readonly<Record<string, number>> = { web: 80, site: 81 };

/** The tags of the services, by name. If there is a `migrate`, all others wait for it. */
export type File = Readonly<Record<string, string>>;

/** The volume of each service. `db` and `store` are two names of one database. */
const VOLUMES: Readonly<Record<string, string>> = { db: "data", store: "data", queue: "spool", site: "uploads" };

export function convert(file: File): KubeObject[] {
  return Object.entries(file).flatMap(([name, tag]) => {
    const claimName = VOLUMES[name];
    const image = `${name}:${tag}`;
    const labels = { [NAME_LABEL]: name };
    const pod = {
      automountServiceAccountToken: false,
      containers: [{ name, image, ...(claimName && { volumeMounts: [{ name: "data", mountPath: "/data" }] }) }],
      ...(claimName && { volumes: [{ name: "data", persistentVolumeClaim: { claimName } }] }),
    };
    if (name === "migrate") {
      const template = { metadata: { labels }, spec: { ...pod, restartPolicy: "Never" } };
      return [member("batch/v1", "Job", name, labels, { template })];
    }
    const annotations = "migrate" in file ? { [DEPENDS_ON]: "migrate=completed" } : undefined;
    const kind = name === "queue" ? "StatefulSet" : "Deployment";
    const workload = member("apps/v1", kind, name, labels, {
      selector: { matchLabels: labels },
      template: { metadata: { labels, ...(annotations && { annotations }) }, spec: pod },
      ...(claimName && (kind === "Deployment" ? { strategy: { type: "Recreate" } } : { serviceName: name })),
      ...(flawOf(image) === "invalid" && { minReadySeconds: -1 }),
    });
    const service = { type: "NodePort", selector: labels, ports: [{ port: PORTS[name] }] };
    const request = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Mi" } } };
    return [
      ...(claimName ? [member("v1", "PersistentVolumeClaim", claimName, {}, request)] : []),
      ...(name in PORTS ? [member("v1", "Service", name, labels, service)] : []),
      workload,
    ];
  });
}

function member(apiVersion: string, kind: string, name: string, labels: object, spec: object) {
  const metadata = { name, namespace: NAMESPACE, labels: { ...labels, [PART_OF_LABEL]: NAMESPACE } };
  return { apiVersion, kind, metadata, spec };
}
