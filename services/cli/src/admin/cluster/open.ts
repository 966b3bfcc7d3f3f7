/** Finds an existing cluster for `add`, `remove` and `upgrade`. */
import { clusterOfContext } from "@trireme/client";
import { contextServers } from "../../shared/access/context-servers.ts";
import { problemsOf } from "../../shared/errors/classify.ts";
import { CliError, type Problem, cliError } from "../../shared/errors/problem.ts";
import { caHashOf, checkContext, readKubeconfig } from "./context.ts";
import { type OpenCluster, readMembers } from "./inventory.ts";
import { parseTarget } from "./machines.ts";
import { type Session, UNCHANGED, failOn, inspect } from "./session.ts";

export interface ClusterSelection {
  readonly context?: string | undefined;
  /** The destination of a server, to use instead of a context. */
  readonly via?: string | undefined;
}

/** Reads the cluster from the first of its servers that responds. Skips those with a name or destination in `avoid`. */
export async function openCluster(
  session: Session,
  selection: ClusterSelection,
  avoid: readonly string[] = [],
): Promise<OpenCluster> {
  const { destinations, caHash } = candidatesOf(session, selection);
  const problems: Problem[] = [];
  const open = async (destination: string): Promise<OpenCluster> => {
    const inspected = await inspect(session, [{ destination }]);
    failOn(inspected.problems, UNCHANGED);
    const { facts } = inspected.results[0]!;
    if (facts.host?.role !== "server" || (caHash ?? facts.caHash) !== facts.caHash) {
      const fix = "select the cluster with --context, or name one of its servers with --via";
      throw cliError("no-cluster", "it is not a server of this cluster", { place: destination, fix });
    }
    const { name, address, cluster } = facts.host;
    const server = { name, address, role: "server" as const, destination, facts };
    failOn(checkContext(session, cluster, [server]), UNCHANGED);
    const recorded = await readMembers(session.connect(destination));
    return {
      name: cluster,
      server,
      members: recorded.map((one) => (one.name === name ? { ...one, destination } : one)),
    };
  };
  const isAvoided = ({ name, ssh }: Candidate): number => Number(avoid.includes(name) || avoid.includes(ssh));
  for (const { ssh } of destinations.toSorted((a, b) => isAvoided(a) - isAvoided(b))) {
    try {
      return await session.progress.step(`read the cluster from ${ssh}`, () => open(ssh));
    } catch (thrown) {
      problems.push(...problemsOf(thrown, ssh));
    }
  }
  throw new CliError(problems, { outcome: UNCHANGED });
}

interface Candidate {
  readonly name: string;
  readonly ssh: string;
}

function candidatesOf(
  session: Session,
  { context, via }: ClusterSelection,
): { destinations: readonly Candidate[]; caHash?: string } {
  if (via !== undefined) return { destinations: [{ name: "", ssh: parseTarget(via, "server").destination }] };
  const config = readKubeconfig(session);
  const name = context ?? config.currentContext ?? "";
  const destinations = contextServers(config, name);
  if (destinations.length > 0) return { destinations, caHash: caHashOf(config, clusterOfContext(config, name).name) };
  const message = name === "" ? "there is no current context" : `context "${name}" was not written by tri cluster`;
  throw cliError("no-cluster", message, {
    fix: "select the cluster with --context, or name one of its servers: --via root@SERVER",
  });
}
