/** Only the health controller sees the requests of a service, so a diagnosis takes an overload from its report. */
import { type KubeObject, findCondition } from "@trireme/api";
import { scales } from "@trireme/contracts";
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

/** Returns the id of the alert for a workload whose autoscaler cannot read its metric. */
export const autoscalerId = (workload: string): string => `autoscaler/${workload}`;

/** Replaces the state of a workload that works, but does not scale. New pods lack metrics, so this awaits the alert. */
export function withAutoscaler(facts: Facts, { kind = "", metadata }: KubeObject, diagnosis: Diagnosis): Diagnosis {
  const alert = facts.reports?.[0]?.alerts?.find(({ id }) => id === autoscalerId(metadata.name));
  const autoscaler = facts.autoscalers?.find((one) => scales(one, kind, metadata.name));
  const { message } = findCondition(autoscaler?.status, "ScalingActive", "False") ?? {};
  if (alert === undefined || message === undefined || !diagnosis.healthy) return diagnosis;
  return { ...diagnosis, healthy: false, message: `does not scale: ${alert.reason}`, details: [message] };
}
