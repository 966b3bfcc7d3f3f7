import { Exposition } from "@trireme/telemetry";
import type { ProbeTally } from "../../pods/probes/container-probes.ts";

const TYPES = { startup: "Startup", readiness: "Readiness", liveness: "Liveness" } as const;

/** Renders `/metrics/probes`. */
export function renderProbes(tallies: readonly ProbeTally[]): string {
  const out = new Exposition();
  const total = out.family("prober_probe_total", "counter", "Number of probes of running containers.");
  for (const { namespace, pod, uid, container, kind, successful, failed } of tallies) {
    const labels = { container, namespace, pod, pod_uid: uid, probe_type: TYPES[kind] };
    total.add({ ...labels, result: "successful" }, successful);
    total.add({ ...labels, result: "failed" }, failed);
  }
  return out.text();
}
