import { randomUUID } from "node:crypto";
import { createSocket } from "node:dgram";
import { HEALTHREPORTS, type HealthReport, MONITOR_PORT } from "@trireme/api";
import { ignoring, pollUntil } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { type MachineStatus, parseMonitorMessage } from "@trireme/contracts";
import { CLUSTER_NAMESPACE, EVIDENCE_TYPES } from "@trireme/health";
import { type CheckResult, fail } from "./result.ts";

const QUERY = { intervalMs: 100, timeoutMs: 5_000 };

/** Returns the status from the monitor at an address of this machine, or undefined if it does not respond. */
export async function queryMonitor(address: string): Promise<MachineStatus | undefined> {
  const id = randomUUID();
  let status: MachineStatus | undefined;
  await using socket = createSocket("udp4", (data) => {
    const message = parseMonitorMessage(data.toString());
    if (message?.type === "response" && message.id === id) status = message.status;
  });
  await pollUntil(() => {
    socket.send(JSON.stringify({ type: "query", id, peers: [] }), MONITOR_PORT, address, () => undefined);
    return status !== undefined;
  }, QUERY);
  return status;
}

/** Returns the failure for an alert or a finding, in the words of `tri status`. */
export function failureOf(alert: {
  id: string;
  summary: string;
  reason?: string | undefined;
  fix?: string | undefined;
}) {
  return fail(alert.id.split("/")[0]!, `${alert.summary}: ${alert.reason}`, alert.fix ?? "");
}

/** Returns the cluster's alerts on disks, clocks, processes and paths. */
export async function checkMachines(client: ApiClient): Promise<CheckResult[]> {
  const request = client.resource<HealthReport>(HEALTHREPORTS, CLUSTER_NAMESPACE).get(CLUSTER_NAMESPACE);
  const report = await ignoring("NotFound", request);
  return (report?.alerts ?? []).filter(({ type }) => EVIDENCE_TYPES.includes(type)).map(failureOf);
}
