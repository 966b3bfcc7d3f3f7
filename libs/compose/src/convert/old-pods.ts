/** Keeps the pods of a release working while the objects that they share with the next release change. */
import type { Service, Volume } from "@trireme/api";
import { FILES_CHECKSUM, NAME_LABEL, TARGET_PORT } from "@trireme/contracts";
import { checksum } from "../names.ts";
import type { Context, Draft } from "./context.ts";

/** Records the pod's files and published ports in its template. Their objects must have been added. */
export function pinToRelease(context: Context, pod: Draft): void {
  const mounted = pod.spec.containers.flatMap(({ volumeMounts = [] }) => volumeMounts.map(({ name }) => name));
  const sources = (pod.spec.volumes ?? []).filter(({ name }) => mounted.includes(name)).flatMap(sourcesOf);
  const checksums: string[] = [];
  for (const object of context.objects()) {
    const { kind, metadata } = object;
    if (sources.includes(`${kind}/${metadata.name}`) && !("immutable" in object)) {
      const sum = context.conceal(checksum([Reflect.get(object, "data"), Reflect.get(object, "binaryData")]));
      metadata.annotations = { ...metadata.annotations, [FILES_CHECKSUM]: sum };
      checksums.push(sum);
    } else if (kind === "Service" && metadata.labels?.[NAME_LABEL] === pod.name) {
      const { type, ports = [] } = (object as Service).spec;
      for (const { name, targetPort } of type === "LoadBalancer" ? ports : [])
        if (typeof targetPort === "number") pod.annotations[`${TARGET_PORT}${name}`] = String(targetPort);
    }
  }
  if (checksums.length > 0) pod.annotations[FILES_CHECKSUM] = checksums.join(",");
}

function sourcesOf({ configMap, projected, secret }: Volume): string[] {
  return [
    ...(configMap ? [`ConfigMap/${configMap.name}`] : []),
    ...(secret ? [`Secret/${secret.secretName}`] : []),
    ...(projected?.sources ?? []).flatMap((one) => (one.secret ? `Secret/${one.secret.name}` : [])),
  ];
}
