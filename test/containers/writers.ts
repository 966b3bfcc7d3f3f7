import { dirname } from "node:path";
import { sleep } from "@trireme/base";
import type { StartedTriremeContainer } from "@trireme/testcontainers";
import { must } from "../e2e/process.ts";
import { NAMESPACE } from "./workload.ts";

const TIMEOUT_MS = 3_000;

/** A client that creates ConfigMaps with unique names and values. */
export interface Writer {
  /** The acknowledged values by name. A failed write may have been stored; it is not retried. */
  readonly acknowledged: ReadonlyMap<string, string>;
  stop(): Promise<void>;
}

/** Starts a gRPC writer and a kubectl writer. The latter pauses longer, since each write starts a process. */
export function startWriters(cluster: StartedTriremeContainer, kubectl: string): Writer[] {
  const kubeconfig = cluster.getKubeconfig();
  const flags = [`--kubeconfig=${kubeconfig}`, `--cache-dir=${dirname(kubeconfig)}/cache`, `--namespace=${NAMESPACE}`];
  return [
    startWriter("grpc", 50, (name, value) => {
      const object = { apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data: { value } };
      return cluster.getClient().apply(object, { namespace: NAMESPACE, timeoutMs: TIMEOUT_MS });
    }),
    startWriter("kubectl", 1_000, (name, value) => {
      const args = ["create", "configmap", name, `--from-literal=value=${value}`, "--validate=false"];
      return must(kubectl, [...flags, ...args], { timeoutMs: 2 * TIMEOUT_MS });
    }),
  ];
}

function startWriter(
  prefix: string,
  pauseMs: number,
  write: (name: string, value: string) => Promise<unknown>,
): Writer {
  const acknowledged = new Map<string, string>();
  const stopping = new AbortController();
  const run = async (): Promise<void> => {
    for (let i = 0; !stopping.signal.aborted; i++) {
      const name = `${prefix}-${i}`;
      const value = String(i);
      const [{ status }] = await Promise.allSettled([write(name, value)]);
      if (status === "fulfilled") acknowledged.set(name, value);
      await sleep(pauseMs);
    }
  };
  const done = run();
  return {
    acknowledged,
    stop() {
      stopping.abort();
      return done;
    },
  };
}
