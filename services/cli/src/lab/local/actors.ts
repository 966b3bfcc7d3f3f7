import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import { json } from "node:stream/consumers";
import { type SecureContext, createSecureContext } from "node:tls";
import { ACTORS_PATH, type ActorStatus } from "@trireme/actor";
import { errorFrom } from "@trireme/base";
import { PORTS } from "@trireme/machine";
import type { ClusterPlan, HostPlan } from "./cluster-plan.ts";
import { hostPid } from "./keeper.ts";

/** Short, since `tri status` is interactive. All processes are queried at once. */
const TIMEOUT_MS = 1_000;

/** The actors of one process. `error` is set if they could not be read. */
export interface ProcessActors {
  readonly host: string;
  readonly process: "control" | "agent";
  readonly actors: readonly ActorStatus[];
  readonly error?: string;
}

/** Queries the actors of all control processes and agents. */
export function observeActors(plan: ClusterPlan): Promise<ProcessActors[]> {
  let tls: SecureContext | undefined;
  const observe = async (host: HostPlan, process: ProcessActors["process"], port: number): Promise<ProcessActors> => {
    const empty = { host: host.name, process, actors: [] };
    if (hostPid(host, process) === undefined) return { ...empty, error: "not running" };
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    try {
      tls ??= adminContext(plan);
      const options = { host: host.address, port, path: ACTORS_PATH, secureContext: tls, agent: false, signal };
      const response = await new Promise<IncomingMessage>((resolve, reject) =>
        get(options, resolve).on("error", reject),
      );
      if (response.statusCode === 200) return { ...empty, actors: ((await json(response)) as ProcessActors).actors };
      response.destroy();
      return { ...empty, error: `HTTP status ${response.statusCode}` };
    } catch (thrown) {
      return { ...empty, error: signal.aborted ? `no response within ${TIMEOUT_MS} ms` : errorFrom(thrown).message };
    }
  };
  return Promise.all([
    ...plan.servers.map((host) => observe(host, "control", PORTS.controlMetrics)),
    ...plan.nodes.map((host) => observe(host, "agent", PORTS.agentHttps)),
  ]);
}

function adminContext({ dir }: ClusterPlan): SecureContext {
  const read = (file: string): Buffer => readFileSync(`${dir}/pki/${file}`);
  return createSecureContext({
    ca: [read("ca.crt"), read("node-ca.crt")],
    cert: read("admin.crt"),
    key: read("admin.key"),
  });
}
