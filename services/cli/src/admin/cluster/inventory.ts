/** The machines of a cluster, read through ssh on one of its servers, because the API may not be reachable directly. */
import {
  type ConfigMap,
  HOST_LABEL,
  type Node,
  SSH_ANNOTATION,
  findCondition,
  isNodeReady,
  parseIpv4,
} from "@trireme/api";
import { hasCode, pollUntil } from "@trireme/base";
import { SETTINGS_CONFIGMAP } from "@trireme/contracts";
import { type HostData, hostRecordName } from "@trireme/pki";
import { isSshDestination } from "../../shared/access/ssh-tunnel.ts";
import { CliError, type Problem, cliError } from "../../shared/errors/problem.ts";
import { OWN_CLUSTER } from "./actions.ts";
import type { Machine, Member } from "./machines.ts";
import { type Remote, quote } from "./ssh.ts";

export const NAMESPACE = "kube-system";
export const WAIT = {
  intervalMs: 500,
  timeoutMs: 120_000,
  // A server that has just joined or restarted may cause an election.
  retryIf: (error: unknown): boolean => hasCode(error, "ServiceUnavailable"),
};

/** An existing cluster, and the server through which it is managed. */
export interface OpenCluster {
  readonly name: string;
  readonly server: Machine;
  readonly members: readonly Member[];
}

export async function list<T>(server: Remote, ...args: string[]): Promise<T[]> {
  return (JSON.parse(await server.run(`tri get ${quote(...args, "-o", "json", OWN_CLUSTER)}`)) as { items: T[] }).items;
}

/** Returns the machines, servers first. */
export async function readMembers(server: Remote): Promise<Member[]> {
  return membersOf(await list<ConfigMap>(server, "configmaps", "-n", NAMESPACE, "-l", HOST_LABEL));
}

/** Returns the machines of these host records, servers first. */
export function membersOf(records: readonly ConfigMap[]): Member[] {
  const members = records.map(({ metadata, data }): Member => {
    const { role, address } = data as unknown as HostData;
    if (parseIpv4(address) === undefined)
      throw cliError("invalid-field", "the address is not IPv4", { place: `configmap/${metadata.name}` });
    const destination = metadata.annotations?.[SSH_ANNOTATION] ?? "";
    const name = metadata.name.slice(hostRecordName("").length);
    return { name, role, address, destination: isSshDestination(destination) ? destination : undefined };
  });
  return members.toSorted((a, b) => Number(a.role === "node") - Number(b.role === "node"));
}

/** Returns the settings that are set. Waits for them, since a new cluster creates them shortly after it is ready. */
export async function readSettings(server: Remote): Promise<NonNullable<ConfigMap["data"]>> {
  const selector = `metadata.name=${SETTINGS_CONFIGMAP.name}`;
  const read = async () =>
    (await list<ConfigMap>(server, "configmaps", "-n", NAMESPACE, "--field-selector", selector))[0];
  return (await pollUntil(read, { ...WAIT, message: "the cluster has not created its settings" })).data ?? {};
}

/** Records the destinations of machines, for later commands. */
export async function recordDestinations(server: Remote, machines: readonly Member[]): Promise<void> {
  if (machines.length === 0) return;
  const records = machines.map(({ name, destination }) => {
    const metadata = {
      name: hostRecordName(name),
      namespace: NAMESPACE,
      annotations: { [SSH_ANNOTATION]: destination },
    };
    return { apiVersion: "v1", kind: "ConfigMap", metadata };
  });
  await applyObjects(server, records);
}

export async function applyObjects(server: Remote, objects: readonly object[]): Promise<void> {
  const documents = objects.map((object) => JSON.stringify(object));
  await server.run(`printf %s ${quote(documents.join("\n---\n"))} | tri apply -f - ${OWN_CLUSTER}`);
}

/** Waits until the Nodes of these machines are Ready. Throws with the reason of each one that is not. */
export async function waitForNodes(server: Remote, machines: readonly Member[]): Promise<void> {
  let problems: Problem[] = [];
  const areReady = async (): Promise<boolean> => {
    const nodes = await list<Node>(server, "nodes");
    problems = machines.flatMap(({ name, destination }): Problem[] => {
      const node = nodes.find(({ metadata }) => metadata.name === name);
      if (node !== undefined && isNodeReady(node)) return [];
      const reason = findCondition(node?.status, "Ready")?.message ?? "it has not registered";
      const fix = "run `tri doctor` on the machine, and this command again";
      return [{ id: "not-ready", place: destination, message: `node "${name}" is not Ready: ${reason}`, fix }];
    });
    return problems.length === 0;
  };
  if (!(await pollUntil(areReady, WAIT))) throw new CliError(problems);
}
