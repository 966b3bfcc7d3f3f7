/** A model of a compose file. Each form of a service has an image of its own, whose tag names its flaw. */
import type { KubeObject } from "@trireme/api";
import { NAME_LABEL, PART_OF_LABEL } from "@trireme/extensions";
import { NAMESPACE } from "../state.ts";

/** The image cannot be pulled, the pod never starts, the API rejects the workload, or the server responds with 500. */
export type Flaw = "missing" | "hangs" | "invalid" | "errors";

export const flawOf = (image = ""): Flaw | undefined => image.split("-")[1] as Flaw | undefined;

/** The tags of the services, by name. Only `web` publishes a port. */
export type File = Readonly<Record<string, string>>;

/** The volume of each service. `db` and `store` are two names of one database. */
const VOLUMES: Readonly<Record<string, string>> = { db: "data", store: "data", queue: "spool" };

export function convert(file: File): KubeObject[] {
  return Object.entries(file).flatMap(([name, tag]) => {
    const [claimName, image, labels] = [VOLUMES[name], `${name}:${tag}`, { [NAME_LABEL]: name }];
    const pod = {
      automountServiceAccountToken: false,
      containers: [{ name, image, ...(claimName && { volumeMounts: [{ name: "data", mountPath: "/data" }] }) }],
      ...(claimName && { volumes: [{ name: "data", persistentVolumeClaim: { claimName } }] }),
    };
    const kind = name === "queue" ? "StatefulSet" : "Deployment";
    const workload = member("apps/v1", kind, name, labels, {
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: pod },
      ...(claimName && (kind === "Deployment" ? { strategy: { type: "Recreate" } } : { serviceName: name })),
      ...(flawOf(image) === "invalid" && { minReadySeconds: -1 }),
    });
    if (claimName === undefined)
      return [
        member("v1", "Service", name, labels, { type: "NodePort", selector: labels, ports: [{ port: 80 }] }),
        workload,
      ];
    const request = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Mi" } } };
    return [member("v1", "PersistentVolumeClaim", claimName, {}, request), workload];
  });
}

function member(apiVersion: string, kind: string, name: string, labels: object, spec: object) {
  const metadata = { name, namespace: NAMESPACE, labels: { ...labels, [PART_OF_LABEL]: NAMESPACE } };
  return { apiVersion, kind, metadata, spec };
}
