import type { Node } from "@trireme/api";
import type { ServerStatus } from "@trireme/extensions";
import type { ProjectView } from "./projects.ts";
import { counted, listed } from "./format.ts";
import { type Status, isProblem, nodeStatus } from "./status.ts";

/** Returns how many more servers may fail before the store loses its quorum, as a sentence. */
export function quorumOf(servers: readonly ServerStatus[]): Status {
  const voters = servers.filter(({ isLearner }) => !isLearner);
  const up = voters.filter(({ raft }) => raft !== undefined).length;
  const needed = Math.floor(voters.length / 2) + 1;
  if (up < needed) {
    return { tone: "failed", label: `No quorum: ${up} of ${voters.length} servers respond, and ${needed} are needed.` };
  }
  if (!voters.some(({ raft }) => raft?.role === "leader")) return { tone: "busy", label: "Electing a leader." };
  if (voters.length === 1) return { tone: "ok", label: "The cluster depends on its only server." };
  const tone = up === voters.length ? "ok" : "warning";
  if (up > needed) return { tone, label: `The cluster can lose ${counted(up - needed, "server")}.` };
  return { tone, label: `The cluster cannot lose ${up === voters.length ? "a" : "another"} server.` };
}

export interface HealthFacts {
  readonly projects: readonly ProjectView[];
  /** Empty if the user may not read them. */
  readonly nodes: readonly Node[];
  readonly servers: readonly ServerStatus[];
}

/** Returns one sentence on the health of all that the user can see. */
export function healthOf({ projects, nodes, servers }: HealthFacts): Status {
  const named = (names: readonly string[], state: string): string[] =>
    names.length === 0 ? [] : [`${listed([...new Set(names)])} ${new Set(names).size === 1 ? "is" : "are"} ${state}`];
  const withTone = (tone: string): string[] => projects.flatMap((one) => (one.status.tone === tone ? one.name : []));
  const down = [
    ...servers.flatMap(({ name, raft }) => (raft === undefined ? name : [])),
    ...nodes.flatMap((node) => (nodeStatus(node).tone === "failed" ? node.metadata.name : [])),
  ];
  const short = nodes.flatMap((node) => (nodeStatus(node).tone === "warning" ? node.metadata.name : []));
  const problems = [
    ...named(withTone("failed"), "failing"),
    ...named(down, "down"),
    ...named(withTone("warning"), "degraded"),
    ...named(short, "short of resources"),
  ];
  if (problems.length > 0) {
    const isFailed = withTone("failed").length > 0 || (servers.length > 0 && quorumOf(servers).tone === "failed");
    return { tone: isFailed ? "failed" : "warning", label: `${problems.join(", and ")}.` };
  }
  if (withTone("busy").length > 0) return { tone: "busy", label: `${named(withTone("busy"), "in progress")[0]}.` };
  const running = projects.filter(({ status }) => !isProblem(status) && status.tone !== "idle");
  if (running.length === 0) return { tone: "ok", label: "Ready, and no project is running." };
  const subject = running.length === 1 ? `${running[0]!.name} is` : `All ${running.length} projects are`;
  return { tone: "ok", label: `${subject} healthy.` };
}
