/** `create` and `add`: check all machines, then install the release and start or join them. */
import type { Ipv4Cidr } from "@trireme/api";
import { VERSION, errorFrom, ignoring } from "@trireme/base";
import { newRanges } from "../../shared/addresses/ranges.ts";
import type { Problem } from "../../shared/errors/problem.ts";
import { installedRelease } from "../../shared/host/release.ts";
import { copyRelease, createJoinToken, installRelease, startMachine } from "./actions.ts";
import { type Cluster, checkIdentities, checkMembership, checkRanges, checkRepetition, checkSystem } from "./checks.ts";
import { checkContext, writeContext } from "./context.ts";
import { type EncryptionOptions, applyEncryption, checkEncryption } from "./encryption.ts";
import { type OpenCluster, readMembers, recordDestinations, waitForNodes } from "./inventory.ts";
import { type Machine, type Member, type Target, identify } from "./machines.ts";
import { type ServerOptions, type Start, needsRelease, startOf } from "./plan.ts";
import { checkPodNetwork } from "./pod-network.ts";
import { type Peer, checkReachability, joinRule, reachabilityScript } from "./reachability.ts";
import { type Release, type ReleaseOptions, checkHasFile, checkTrust, fileFor, openRelease } from "./release.ts";
import { INCOMPLETE, type Session, UNCHANGED, dialledAddress, failOn, forEach, inspect } from "./session.ts";
import { quote } from "./ssh.ts";
import { type AddressOptions, applyAddressSettings, checkVirtualIp, installHooks } from "./virtual-ip.ts";

export interface GrowOptions extends AddressOptions, EncryptionOptions, ServerOptions, ReleaseOptions {
  readonly network?: Ipv4Cidr | undefined;
}

export interface Grown {
  readonly members: readonly Member[];
  /** Describes the change of the kubeconfig. */
  readonly context: string;
}

interface Plan {
  /** The server that the others join. */
  readonly server: Machine;
  readonly machines: readonly Machine[];
  readonly release: Release | undefined;
}

/** Adds machines to an existing cluster, or else creates one on the first of them. `prepare` follows the checks. */
export async function grow(
  session: Session,
  targets: readonly Target[],
  options: GrowOptions,
  existing?: OpenCluster,
  prepare?: () => Promise<void>,
): Promise<Grown> {
  const plan = await checkAll(session, targets, options, existing);
  await prepare?.();
  await execute(session, plan, options);
  const server = session.connect(plan.server.destination);
  await recordDestinations(server, plan.machines);
  const install = (machine: Machine) => installHooks(session.connect(machine.destination), machine, options);
  failOn((await forEach(plan.machines, install)).problems, INCOMPLETE);
  await applyAddressSettings(server, options);
  const members = await readMembers(server);
  const cluster = plan.server.facts.host?.cluster ?? options.clusterName!;
  // The context is written first, because it helps to find out why a node is not Ready.
  const write = () => writeContext(session, plan.server, cluster, members, existing === undefined);
  const context = await session.progress.step("write the kubeconfig", write);
  await session.progress.step("nodes ready", () => waitForNodes(server, plan.machines));
  await session.progress.step("check the pod network", () => checkPodNetwork(session, cluster, plan.machines));
  return { members, context };
}

/** Throws all problems that can be found without changing a machine. */
async function checkAll(
  session: Session,
  targets: readonly Target[],
  options: GrowOptions,
  existing: OpenCluster | undefined,
): Promise<Plan> {
  const inspected = await session.progress.step("inspect the machines", () => inspect(session, targets));
  const surroundings = { network: options.network, members: existing?.members ?? [] };
  const machines = await Promise.all(
    inspected.results.map(async ({ facts, ...target }) =>
      identify(target, facts, { ...surroundings, dialled: await dialledAddress(session, target.destination) }),
    ),
  );
  const server = existing?.server ?? machines.find(({ destination }) => destination === targets[0]!.destination);
  const cluster: Cluster = {
    caHash: server?.facts.host && server.facts.caHash,
    members: existing?.members ?? (await membersIfAvailable(session, server)),
  };
  const isCreation = existing === undefined && server !== undefined;
  const problems = [
    ...inspected.problems,
    ...machines.flatMap(checkSystem),
    ...checkIdentities(machines, cluster.members),
    ...(server === undefined ? [] : machines.flatMap((machine) => checkMembership(machine, cluster))),
    ...checkRanges(machines, server?.facts.host ?? newRanges(options), server?.facts.host === undefined),
    ...checkVirtualIp(options, machines, server?.facts.host ?? newRanges(options)),
    ...(isCreation ? checkRepetition(server, machines, cluster, options) : []),
    ...(isCreation ? checkContext(session, server.facts.host?.cluster ?? options.clusterName!, machines) : []),
  ];
  const usable = machines.filter((one) => one.address !== "" && one.facts.missingPrograms.length === 0);
  problems.push(...(await checkNetwork(session, usable, server, cluster.members ?? [])));
  if (server !== undefined)
    problems.push(...(await checkEncryption(session, server, usable, cluster.members, options)));
  // A given release is checked together with the machines. Building one takes too long for that.
  if (options.release === undefined) failOn(problems, UNCHANGED);
  const { results, problems: ofRelease } = await forEach([usable], () => releaseFor(session, usable, server, options));
  const [release] = results;
  problems.push(...ofRelease, ...(release === undefined ? [] : await checkRelease(session, release, usable, server)));
  failOn(problems, UNCHANGED);
  return { server: server!, machines, release };
}

/** An interrupted `create` may have left a cluster without a quorum, which the next steps restore. */
async function membersIfAvailable({ connect }: Session, server: Machine | undefined): Promise<Member[] | undefined> {
  if (server?.facts.host?.role !== "server" || !server.facts.isRunning) return undefined;
  return ignoring("ServiceUnavailable", readMembers(connect(server.destination)));
}

async function checkNetwork(
  { connect, progress }: Session,
  machines: readonly Machine[],
  server: Machine | undefined,
  members: readonly Member[],
): Promise<Problem[]> {
  const others = members.filter(({ address }) => !machines.some((one) => one.address === address));
  // A member that is down must not prevent its replacement, so only the server that is joined has to respond.
  const all: Peer[] = [...machines, ...(others.some(({ name }) => name === server?.name) ? [server!] : [])];
  const joining = machines.filter(({ facts }) => facts.host === undefined);
  const { results, problems } = await progress.step("check the network", () =>
    forEach(joining, async (machine) => {
      const peers = all.filter(({ address }) => address !== machine.address);
      const output = await connect(machine.destination).run(reachabilityScript(peers));
      return checkReachability(machine, peers, server?.address, output);
    }),
  );
  return [...problems, ...results.flat()];
}

/** Opens the release, unless all machines are members or have the version that they would get. */
async function releaseFor(
  { progress }: Session,
  machines: readonly Machine[],
  server: Machine | undefined,
  options: GrowOptions,
): Promise<Release | undefined> {
  const own = options.release === undefined ? (installedRelease()?.version ?? VERSION) : undefined;
  const version = (server?.facts.host && server.facts.version) ?? own;
  const lacking = machines.filter((machine) => version === undefined || needsRelease(machine, version));
  if (lacking.length === 0) return undefined;
  return openRelease(options, lacking, progress);
}

async function checkRelease(
  { connect }: Session,
  release: Release,
  machines: readonly Machine[],
  server: Machine | undefined,
): Promise<Problem[]> {
  const running = server?.facts.host && server.facts.version;
  if (running !== undefined && running !== release.version) {
    const fix = `pass --release with ${running}, or run \`tri cluster upgrade\` first`;
    return [
      { id: "invalid-release", message: `the cluster runs ${running}, and the release is ${release.version}`, fix },
    ];
  }
  const lacking = machines.filter((machine) => needsRelease(machine, release.version));
  // Nothing of the release may run on a machine before this check.
  const untrusted = await forEach(lacking, (machine) => checkTrust(release, machine));
  if (untrusted.problems.length > 0) return untrusted.problems;
  const { installer } = release;
  const { problems } = await forEach(installer === undefined ? [] : lacking, ({ destination }) =>
    connect(destination).run(`sh -c ${quote(installer!)} install.sh --check`),
  );
  return [...lacking.flatMap((machine) => checkHasFile(release, machine)), ...problems];
}

async function execute(session: Session, plan: Plan, options: GrowOptions): Promise<void> {
  const { connect, progress } = session;
  const { machines, release, server } = plan;
  const planned = (machine: Machine): Start | undefined => startOf(machine, machine === server, options);
  const inParallel = async (list: readonly Machine[], work: (machine: Machine) => Promise<void>): Promise<void> =>
    failOn((await forEach(list, work)).problems, INCOMPLETE);
  const starting = (...kinds: Start["kind"][]): Machine[] =>
    machines.filter((machine) => kinds.some((kind) => kind === planned(machine)?.kind));
  const start = (machine: Machine): Promise<void> =>
    progress.step(`${machine.name}: start`, () => startMachine(connect(machine.destination), planned(machine)!));

  // No machine starts before all have the release, so that a failed installation does not leave half a cluster.
  await inParallel(machines, async (machine) => {
    if (release === undefined || !needsRelease(machine, release.version)) return;
    const remote = connect(machine.destination);
    const file = fileFor(release, machine)!;
    await progress.step(`${machine.name}: copy ${file.name}`, () => copyRelease(remote, file));
    await progress.step(`${machine.name}: install`, () => installRelease(remote, file, release.keys));
  });
  await inParallel(starting("create", "resume"), start);
  for (const machine of starting("reconfigure")) await inParallel([machine], start);
  await inParallel([server], () => applyEncryption(session, server, machines, options));
  await withJoinRules(session, server, machines, starting("join"), () =>
    inParallel(starting("join"), (machine) =>
      progress.step(`${machine.name}: join as ${machine.role}`, async () => {
        const token = await createJoinToken(connect(server.destination), machine.role, machine.address);
        await startMachine(connect(machine.destination), planned(machine)!, { address: server.address, token });
      }),
    ),
  );
}

/** Opens the server's firewall for `joining` during `work`. Closes it for all machines, in case a run was interrupted. */
async function withJoinRules(
  { connect, progress }: Session,
  server: Machine,
  machines: readonly Machine[],
  joining: readonly Machine[],
  work: () => Promise<void>,
): Promise<void> {
  const { firewall } = server.facts;
  if (firewall === undefined) return work();
  const apply = (action: "add" | "remove", list: readonly Machine[]): Promise<string> =>
    connect(server.destination).run(list.map(({ address }) => joinRule(firewall, address)[action]).join("\n"));
  try {
    await apply("add", joining);
    await work();
  } catch (thrown) {
    // A failed cleanup must not replace the original error.
    await apply("remove", machines).catch((cause: unknown) => {
      progress.note(`warning: failed to remove the join rules of ${server.name}: ${errorFrom(cause).message}`);
    });
    throw thrown;
  }
  await apply("remove", machines);
}
