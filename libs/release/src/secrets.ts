/** The values of `tri secret`. Each is a key of the Secret that is named after it, in the project's namespace. */
import { type Pod, SECRET_LABEL, type Secret, referenceKey, referencesOf } from "@trireme/api";
import { dnsLabel } from "@trireme/compose";

export const isSecretName = (name: string): boolean => /^\w[\w.-]{0,200}$/.test(name);

/** Returns the Secret with a value in base64, which is also the merge patch that stores it in an existing one. */
export function secretWith(name: string, value: string): Secret {
  return { metadata: { name: dnsLabel(name), labels: { [SECRET_LABEL]: "true" } }, data: { [name]: value } };
}

/** Returns why `existing` cannot hold a secret: the other keys of a foreign Secret would become secrets too. */
export function secretConflict(existing: Secret | undefined, name: string): string | undefined {
  if (existing === undefined || existing.metadata.labels?.[SECRET_LABEL] !== undefined) return undefined;
  const other = Object.keys(existing.data ?? {}).find((key) => key !== name);
  return other && `the Secret ${existing.metadata.name} already exists, with the key ${other}`;
}

/** Returns the secrets in Secrets with {@link SECRET_LABEL}, without their values. */
export function secretsIn(managed: readonly Secret[]): { name: string; changed: string }[] {
  return managed.flatMap(({ metadata, data = {} }) => {
    const times = [metadata.creationTimestamp, ...(metadata.managedFields ?? []).map(({ time }) => time)];
    const changed = times.map((time) => time ?? "").toSorted();
    return Object.keys(data).map((name) => ({ name, changed: changed.at(-1)! }));
  });
}

/** Returns a pod that uses a Secret, or a version of it. */
export function secretUser(pods: readonly Pod[], { metadata: { namespace = "", name } }: Secret): Pod | undefined {
  const key = referenceKey("secrets", namespace, name);
  const isOfSecret = (other: string): boolean => other === key || other.replace(/-[\da-f]{8}$/, "") === key;
  return pods.find((pod) => !pod.metadata.deletionTimestamp && [...referencesOf(pod)].some(isOfSecret));
}

/** Returns the merge patch that removes a secret, or undefined if it is the last one, whose Secret is deleted. */
export function secretRemoval({ data = {} }: Secret, name: string): object | undefined {
  return Object.keys(data).length === 1 ? undefined : { data: { [name]: null } };
}
