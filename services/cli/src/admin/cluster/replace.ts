/** `add --replace`: recovers and removes a lost machine, and joins another in its place. */
import type { ConfigMap, Node, NodeRecovery, PersistentVolume, StatefulSet } from "@trireme/api";
import { hasCode, pollUntil } from "@trireme/base";
import { claimKeyOf, generationOf, replicatedClaimOf } from "@trireme/contracts";
import type { HostRole } from "@trireme/pki";
import { problemsOf } from "../../shared/errors/classify.ts";
import { CliError, type Problem, cliError } from "../../shared/errors/problem.ts";
import { type ShownPlan, printPlan } from "./recovery-plan.ts";
import { OWN_CLUSTER, change } from "./actions.ts";
import { checkIsMember } from "./checks.ts";
import { type GrowOptions, type Grown, grow } from "./grow.ts";
import { NAMESPACE, type OpenCluster, WAIT, applyObjects, list, readMembers } from "./inventory.ts";
import { type Member, type Target, destinationOf, findMember } from "./machines.ts";
import { leave } from "./remove.ts";
import { INCOMPLETE, type Session, UNCHANGED, failOn, forEach, inspect } from "./session.ts";
import { type Remote, quote } from "./ssh.ts";

/** A new standby copies its whole database. */
const STANDBY_WAIT = { ...WAIT, intervalMs: 2000, timeoutMs: 900_000 };

/** Throws unless the user agrees. */
type Confirm = (consequence: string) => Promise<void>;

/** What the new machine inherits. A ConfigMap keeps it from the removal until the end, for a repeated command. */
interface Legacy {
  readonly role: HostRole;
  readonly labels: Readonly<Record<string, string>>;
  /** The databases that lack a member without the lost machine, as `NAMESPACE/CLAIM`. */
  readonly databases: readonly string[];
  /** The destination of the new machine, once the old one is removed. A member of the same name is then the new one. */
  readonly successor?: string | undefined;
  /** The problems of the recovery, which the command reports at its end. */
  readonly unrestored?: readonly Problem[] | undefined;
}

/** A replacement that has changed nothing yet. */
export interface Replacement {
  /** The name of the lost machine. */
  readonly name: string;
  /** Undefined once the lost machine is removed. */
  readonly member: Member | undefined;
  /** Undefined if the machine ran no pods, or needs no recovery any more. */
  readonly plan: ShownPlan | undefined;
  readonly legacy: Legacy;
  readonly target: Target;
}

export async function replace(
  session: Session,
  cluster: OpenCluster,
  wanted: { readonly lost: string; readonly target: Target; readonly confirm: Confirm },
  options: GrowOptions,
): Promise<Grown> {
  const server = session.connect(cluster.server.destination);
  const replacement = await session.progress.step(`check whether ${wanted.lost} is down`, () =>
    planReplacement(session, cluster, wanted.lost, wanted.target),
  );
  // The new machine may have the name or the address of the lost one.
  const members = cluster.members.filter((one) => one !== replacement.member);
  const problems: Problem[] = [];
  const grown = await grow(session, [replacement.target], options, { ...cluster, members }, async () => {
    problems.push(...(await removeLost(session, server, replacement, wanted.confirm)));
  });
  const joined = findMember(grown.members, replacement.target.destination)!;
  const lacking = await finishReplacement(session, server, replacement, joined.name);
  const rest = problems.length > 0 ? ", but not all volumes are restored" : "";
  failOn([...problems, ...lacking], `${joined.name} has replaced ${replacement.name}${rest}`);
  return grown;
}

/** Changes nothing. Throws if the machine is unknown, or is not lost. */
export async function planReplacement(
  session: Session,
  cluster: OpenCluster,
  name: string,
  target: Target,
): Promise<Replacement> {
  const server = session.connect(cluster.server.destination);
  const member = cluster.members.find((one) => one.name === name);
  const stored = await readLegacy(server, name);
  if (member !== undefined && stored?.successor === target.destination)
    return { name, member: undefined, plan: undefined, legacy: stored, target: { ...target, role: stored.role } };
  if (member !== undefined) await refuseResponding(session, cluster, member);
  else if (stored === undefined) await requireRecovered(server, cluster, name);
  const inherited = member ? await legacyOf(server, member) : (stored ?? { role: target.role, labels: {} });
  // An interrupted recovery may have moved some members already.
  const databases = new Set([...(stored?.databases ?? []), ...(await affectedDatabases(server, name))]);
  const legacy = { ...inherited, databases: [...databases] };
  return { name, member, plan: await readPlan(server, name), legacy, target: { ...target, role: legacy.role } };
}

async function readPlan(server: Remote, name: string): Promise<ShownPlan | undefined> {
  try {
    return JSON.parse(await server.run(`${recoverCommand(name)} --dry-run --output=json`)) as ShownPlan;
  } catch (thrown) {
    if (hasCode(thrown, "NotFound")) return undefined;
    // The store admits no server while one is down, so the new machine cannot provide its room before the removal.
    const fix = `run \`tri cluster remove ${name} --force\`, add the new machine, and run \`tri node recover ${name}\``;
    const problems = problemsOf(thrown).map((one) => (one.id === "not-ready" ? { ...one, fix } : one));
    throw new CliError(problems, { outcome: UNCHANGED, cause: thrown });
  }
}

/** A machine that the cluster cannot reach may still have the newest data. */
async function refuseResponding(session: Session, { server }: OpenCluster, member: Member): Promise<void> {
  const { results } = await inspect(session, [{ ...member, destination: destinationOf(member) }]);
  if (!results.some((one) => checkIsMember(one, server.facts.caHash).length === 0)) return;
  throw cliError("conflict", `${member.role} "${member.name}" responds to ssh, so its machine is not lost`, {
    place: destinationOf(member),
    fix: "run `tri doctor` on it; if it is beyond repair, switch it off and run this command again",
  });
}

/** Accepts a machine that `tri node recover` has removed. */
async function requireRecovered(server: Remote, { members }: OpenCluster, name: string): Promise<void> {
  const recoveries = await list<NodeRecovery>(server, "noderecoveries");
  if (recoveries.some(({ spec }) => spec.node === name)) return;
  const message = `the cluster has no machine "${name}"; it has ${members.map((one) => one.name).join(", ")}`;
  throw cliError("not-found", message, { fix: "use one of these names, or omit --replace if it is removed already" });
}

/** Returns the claims of the databases that have a member on the node, or one without a node, as after its recovery. */
async function affectedDatabases(server: Remote, node: string): Promise<string[]> {
  const volumes = await list<PersistentVolume>(server, "persistentvolumes");
  return volumes
    .filter((volume) => generationOf(volume)?.members.some((place) => place === null || place.node === node))
    .map(claimKeyOf);
}

/** Labels with a prefix describe the machine itself, and are set by its agent, its provider or a storage driver. */
async function legacyOf(server: Remote, { name, role }: Member): Promise<Pick<Legacy, "labels" | "role">> {
  const [node] = await list<Node>(server, "nodes", `--field-selector=metadata.name=${name}`);
  const labels = Object.entries(node?.metadata.labels ?? {}).filter(([key]) => !key.includes("/"));
  return { role, labels: Object.fromEntries(labels) };
}

/** Recovers and removes the lost machine. Returns the problems of the volumes that were not restored. */
export async function removeLost(
  { progress }: Session,
  server: Remote,
  { legacy, member, name, plan, target }: Replacement,
  confirm: Confirm,
): Promise<readonly Problem[]> {
  if (legacy.successor !== undefined && plan === undefined) return legacy.unrestored ?? [];
  if (plan !== undefined) printPlan(plan);
  if (plan?.losesData) await confirm(plan.consequence);
  await writeLegacy(server, name, legacy);
  const recover = (): Promise<void> =>
    progress.step(`${name}: recover`, () => change(server, `${recoverCommand(name)} --yes --no-wait`));
  const { problems } = await forEach(plan === undefined ? [] : [plan], recover);
  // Without its machine, the cluster needs the new one even if a volume is missing.
  if (member !== undefined && findMember(await readMembers(server), name)) failOn(problems, INCOMPLETE);
  // This covers a server without a node, and a recovery that was interrupted before it had changed the store.
  const lost = { name, role: legacy.role };
  problems.push(...(await progress.step(`${name}: leave the cluster`, () => leave(server, lost, { force: true }))));
  await writeLegacy(server, name, { ...legacy, successor: target.destination, unrestored: problems });
  return problems;
}

/** Labels the new node, and waits for the standbys of the affected databases. Returns a problem for each that lacks one. */
export async function finishReplacement(
  { progress }: Session,
  server: Remote,
  { legacy: { databases, labels }, name }: Replacement,
  successor: string,
): Promise<Problem[]> {
  if (Object.keys(labels).length > 0)
    await applyObjects(server, [{ apiVersion: "v1", kind: "Node", metadata: { name: successor, labels } }]);
  let lacking: StatefulSet[] = [];
  const areComplete = async (): Promise<boolean> => {
    const all = await list<StatefulSet>(server, "statefulsets", "-A");
    const affected = all.filter((one) => databases.includes(`${one.metadata.namespace}/${replicatedClaimOf(one)}`));
    lacking = affected.filter(({ spec, status }) => (status?.readyReplicas ?? 0) < (spec.replicas ?? 1));
    return lacking.length === 0;
  };
  await progress.step("standbys ready", () => pollUntil(areComplete, STANDBY_WAIT));
  // Also after a failure: a later replacement of the same name must not take the new machine for its successor.
  await server.run(
    `tri delete configmap ${quote(legacyName(name), "-n", NAMESPACE, "--ignore-not-found", OWN_CLUSTER)}`,
  );
  return lacking.map(({ metadata }) => {
    const fix = `see \`tri why ${metadata.name} -p ${metadata.namespace}\``;
    return { id: "not-ready", message: `${metadata.namespace}/${metadata.name} still lacks a standby`, fix };
  });
}

const recoverCommand = (name: string): string => `tri node recover ${quote(name, OWN_CLUSTER)}`;
const legacyName = (name: string): string => `trireme-replacing-${name}`;

async function readLegacy(server: Remote, name: string): Promise<Legacy | undefined> {
  const selector = `--field-selector=metadata.name=${legacyName(name)}`;
  const [stored] = await list<ConfigMap>(server, "configmaps", "-n", NAMESPACE, selector);
  if (stored === undefined) return undefined;
  const { databases = "[]", labels = "{}", role, successor, unrestored = "[]" } = stored.data ?? {};
  return {
    role: role === "node" ? role : "server",
    labels: JSON.parse(labels) as Legacy["labels"],
    databases: JSON.parse(databases) as string[],
    successor,
    unrestored: JSON.parse(unrestored) as Problem[],
  };
}

function writeLegacy(server: Remote, name: string, legacy: Legacy): Promise<void> {
  const metadata = { name: legacyName(name), namespace: NAMESPACE };
  const data = {
    ...legacy,
    labels: JSON.stringify(legacy.labels),
    databases: JSON.stringify(legacy.databases),
    unrestored: JSON.stringify(legacy.unrestored ?? []),
  };
  return applyObjects(server, [{ apiVersion: "v1", kind: "ConfigMap", metadata, data }]);
}
