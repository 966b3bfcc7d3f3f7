import { fnv1a } from "@trireme/base";
import { USERS_NAMESPACE } from "@trireme/contracts";

/** Leaves room for the suffixes of controllers: a StatefulSet's revision label has at most 63 characters. */
const MAX_NAME_LENGTH = 52;

/** Converts a name to an RFC 1123 label. Long names end in a checksum, so that they stay distinct. */
export function dnsLabel(name: string): string {
  const label =
    name
      .toLowerCase()
      .replaceAll(/[^a-z0-9]/g, "-")
      .replaceAll(/^-+|(?<!-)-+$/g, "") || checksum(name);
  return label.length <= MAX_NAME_LENGTH ? label : `${label.slice(0, MAX_NAME_LENGTH - 9)}-${checksum(name)}`;
}

/** Converts a name to an RFC 1035 label, which starts with a letter. */
export function serviceName(name: string): string {
  return dnsLabel(/^[a-z]/.test(dnsLabel(name)) ? name : `s-${name}`);
}

/** Returns the 32-bit FNV-1a hash of a value's JSON, for detecting changes. */
export function checksum(value: unknown): string {
  return fnv1a(JSON.stringify(value)).toString(16).padStart(8, "0");
}

/** Sorts entries by key, independently of the locale. */
export function sortedByKey<T>(entries: Iterable<readonly [string, T]>): (readonly [string, T])[] {
  return [...entries].toSorted(([a], [b]) => (a < b ? -1 : Number(a > b)));
}

/** Whether a namespace holds credentials of the cluster, which the pods of a project could use. */
export function isReservedName(name: string): boolean {
  return ["kube-system", "kube-public", "kube-node-lease", USERS_NAMESPACE].includes(name);
}
