/** Only the health controller sees the requests of a service, so a diagnosis takes an overload from its report. */
import type { KubeObject } from "@trireme/api";
import type { Diagnosis } from "./diagnosis.ts";
import type { Facts } from "./facts.ts";

const PREFIX = "overload/";

/** Returns the id of the alert for an overloaded workload, which is also the `symptom` of its application. */
export const overloadId = (workload: string): string => PREFIX + workload;

export const isOverloaded = (application: { readonly symptom?: string | undefined } | undefined): boolean =>
  application?.symptom?.startsWith(PREFIX) ?? false;

/** Replaces the state of an overloaded workload. Its pods may all be ready, and a rollback would not help. */
export function withOverload({ reports = [] }: Facts, { kind, metadata }: KubeObject, diagnosis: Diagnosis): Diagnosis {
  if (kind !== "Deployment" && kind !== "StatefulSet") return diagnosis;
  const id = overloadId(metadata.name);
  const [report] = reports;
  const found =
    report?.alerts?.find((one) => one.id === id) ?? report?.applications?.find(({ symptom }) => symptom === id);
  if (found === undefined) return diagnosis;
  const details = [found.reason ?? [], found.fix ? `fix: ${found.fix}` : []].flat();
  return { ...diagnosis, healthy: false, message: "is overloaded", details, fixes: [] };
}
