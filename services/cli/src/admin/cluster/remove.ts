/** `remove`: take machines out of the cluster, then uninstall Trireme from them. */
import { hasCode, ignoring } from "@trireme/base";
import { DATA_DIR } from "@trireme/machine";
import { isSshDestination } from "../../shared/access/ssh-tunnel.ts";
import { problemsOf } from "../../shared/errors/classify.ts";
import { CliError, type Problem, cliError } from "../../shared/errors/problem.ts";
import { OWN_CLUSTER, change } from "./actions.ts";
import { checkIsMember, checkRemoval } from "./checks.ts";
import { writeContext } from "./context.ts";
import type { Facts } from "./facts.ts";
import { type OpenCluster, readMembers } from "./inventory.ts";
import { type Machine, type Member, destinationOf, findMember } from "./machines.ts";
import { type Session, UNCHANGED, failOn, forEach, inspect } from "./session.ts";
import { type Remote, quote } from "./ssh.ts";

export interface RemoveOptions {
  readonly force?: boolean;
  readonly purge?: boolean;
}

/** A machine to remove. It has no facts if it is unreachable, or was reinstalled. */
type Leaving = Member & { readonly facts?: Facts | undefined };

/** Removes the machines with these names or destinations. Returns a line for each. */
export async function remove(
  session: Session,
  cluster: OpenCluster,
  words: readonly string[],
  options: RemoveOptions,
): Promise<string[]> {
  const { connect, progress } = session;
  const { leaving, staying } = await progress.step("inspect the machines", () =>
    checkAll(session, cluster, words, options),
  );
  const server = connect(staying.destination);
  const lines: string[] = [];
  const leftovers: Problem[] = [];
  // Failed machines go first, because the store needs a quorum for each removal.
  for (const machine of leaving.toSorted((a, b) => Number(a.facts?.isRunning ?? 0) - Number(b.facts?.isRunning ?? 0))) {
    const { name, role, facts } = machine;
    const { problems } = await forEach([machine], async () => {
      leftovers.push(...(await progress.step(`${name}: leave the cluster`, () => leave(server, machine, options))));
      if (facts !== undefined) await progress.step(`${name}: uninstall`, () => uninstall(session, machine, options));
    });
    const again = `run \`tri cluster remove ${destinationOf(machine)}\` with the same options to continue`;
    failOn(problems, leaving.length === 1 ? again : `${again}, and again for the remaining machines`);
    lines.push(`${role} "${name}" is removed; ${describeRest(machine, options)}`);
  }
  await writeContext(session, staying, cluster.name, await readMembers(server), false);
  failOn(leftovers, lines.join("\n"));
  return lines;
}

/**
 * Takes a machine out of the cluster, unless an interrupted command has done so. Returns the problem of pods that it has
 * left behind, which the caller reports after its remaining steps. Throws if the removal itself fails.
 */
export async function leave(
  server: Remote,
  { name, role }: Pick<Member, "name" | "role">,
  { force }: RemoveOptions,
): Promise<Problem[]> {
  try {
    await ignoring(
      "NotFound",
      change(server, `tri ${role} remove ${quote(name, OWN_CLUSTER)}${force ? " --force" : ""}`),
    );
    return [];
  } catch (thrown) {
    if (!hasCode(thrown, "Conflict") || findMember(await readMembers(server), name)) throw thrown;
    return [...problemsOf(thrown)];
  }
}

function uninstall({ connect }: Session, machine: Leaving, options: RemoveOptions): Promise<void> {
  return change(connect(destinationOf(machine)), uninstallScript(machine.facts?.version !== undefined, options));
}

export function uninstallScript(isInstalled: boolean, { purge }: RemoveOptions): string {
  if (!purge) return isInstalled ? "tri uninstall --yes" : ":";
  // The directory may be a link to another disk.
  return isInstalled ? "tri uninstall --yes --purge" : `rm -rf --one-file-system ${DATA_DIR}/* ${DATA_DIR}`;
}

function describeRest({ facts, role }: Leaving, { purge }: RemoveOptions): string {
  if (facts === undefined) return "if the machine returns, run `tri uninstall --purge` on it";
  if (purge) return "Trireme and its data are deleted from the machine";
  return `Trireme is uninstalled, and ${DATA_DIR} still has its volumes${role === "server" ? " and the cluster's keys" : ""}`;
}

/** Returns the machines to remove, and a running server that stays. Throws all problems. */
async function checkAll(
  session: Session,
  cluster: OpenCluster,
  words: readonly string[],
  options: RemoveOptions,
): Promise<{ leaving: Leaving[]; staying: Machine }> {
  const { server, members } = cluster;
  const { results, problems } = await forEach(words, (word) => findLeaving(session, cluster, word, options));
  const leaving = [...new Map(results.map((one) => [one.name, one])).values()];
  const names = leaving.map(({ name }) => name);
  if (leaving.every(({ role }) => role === "node")) {
    failOn(problems, UNCHANGED);
    return { leaving, staying: server };
  }
  const others = members.filter(({ name, role }) => role === "server" && !names.includes(name));
  const inspected = await inspect(
    session,
    others.map((one) => ({ ...one, destination: destinationOf(one) })),
  );
  const running = inspected.results.filter(
    (one) => one.facts.isRunning && checkIsMember(one, server.facts.caHash).length === 0,
  );
  failOn(
    [
      ...problems,
      ...checkRemoval(
        members,
        names,
        running.map(({ name }) => name),
      ),
    ],
    UNCHANGED,
  );
  return { leaving, staying: running[0]! };
}

/** Finds a member by name, address or destination. A machine that is no longer listed is found by its destination. */
async function findLeaving(
  session: Session,
  { server, members }: OpenCluster,
  word: string,
  { force }: RemoveOptions,
): Promise<Leaving> {
  const member = findMember(members, word);
  const destination = member === undefined ? word : destinationOf(member);
  const { results, problems } = await inspect(session, isSshDestination(destination) ? [{ destination }] : []);
  const facts = results[0]?.facts;
  if (member === undefined) {
    const host = facts?.caHash === server.facts.caHash ? facts?.host : undefined;
    const isReplaced = members.some(({ name, address }) => name === host?.name && address !== host.address);
    if (host !== undefined && !isReplaced)
      return { name: host.name, role: host.role, address: host.address, destination, facts };
    const message = `the cluster has no machine "${word}"; it has ${members.map(({ name }) => name).join(", ")}`;
    throw cliError("not-found", message, { fix: "use one of these names" });
  }
  const obstacles =
    facts === undefined
      ? problems.map((one) => ({ ...one, fix: `${one.fix}; if the machine is lost, add --force` }))
      : checkIsMember({ ...member, destination, facts }, server.facts.caHash);
  if (obstacles.length === 0) return { ...member, facts };
  if (force) return member;
  throw new CliError(obstacles);
}
