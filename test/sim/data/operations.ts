import * as api from "@trireme/api";
import { TriremeError, ignoring, pollUntil, repeat, retryUntil, sleep } from "@trireme/base";
import { projectStore } from "@trireme/client";
import { SNAPSHOT_TAGS, isConfirmed, recordOf } from "@trireme/contracts";
import {
  backUpProject,
  moveClaims,
  planRecovery,
  readRestorePlan,
  requestName,
  runRecovery,
} from "@trireme/operations";
import { type ReleaseRequest, readDeployed, releaseOutcome, rollbackRequest, submitRelease } from "@trireme/release";
import { pick } from "../control/scenario.ts";
import { DockerMove } from "./docker/move.ts";
import { drain, leavingMachine, shutDown } from "./hand-over.ts";
import { type Consent, violation } from "./ledger.ts";
import { rowsIn } from "./machine/disk.ts";
import type { Rows } from "./machine/rows.ts";
import type { OperationName } from "./matrix.ts";
import { settle } from "./oracle.ts";
import { MAX_LOSS_MS, type Project, claimsOf, convertProject } from "./projects.ts";
import { PATIENT, type World } from "./world.ts";

/**
 * Acts as a user, and throws a TriremeError if the cluster reports a failure. It calls `begin` after its preparations,
 * with about the number of steps that follow.
 */
type Operation = (world: World, project: Project, begin: (steps: number) => void) => Promise<void>;

/** The operations that the restored state of a cluster lacks. */
const BEFORE_CLUSTER_RESTORE = ["failover", "failover", "move", "restore", "change of standbys", "release"] as const;
/** How often the place of a moving volume is observed. Any failover takes longer. */
const OBSERVE_MS = 1000;
/** The timeline already has the progress of operations. */
const quiet = (): void => {};
const failure = (message = ""): TriremeError => new TriremeError("Conflict", message);

const OPERATIONS: Record<OperationName, Operation> = {
  async release(world, project, begin) {
    for (const service of project.services) service.version += 1;
    begin(8 * project.services.length);
    await release(world, project);
  },

  async "degraded release"(world, _, begin) {
    const { project, service: database } = world.services().find(({ service }) => service.name === "db") ?? {};
    if (!project || !database) throw failure("no project has a database");
    const upgrade = (steps: number): void => {
      for (const service of project.services) service.version += steps;
    };
    world.bringBack();
    await settle(world);
    database.protection = "standbys";
    project.services[0]!.dependsOn = database;
    const earlier = await release(world, project);
    upgrade(1);
    await release(world, project);
    await settle(world);
    world.lose(pick(world.context.prng, world.machines), pick(world.context.prng, ["power", "network"]));
    await settle(world);
    upgrade(1);
    await expectRefusal(world, project);
    upgrade(-2);
    const deployed = await readDeployed(world.client, project.name, projectStore(world.client, project.name));
    const { message, type } = await request(world, rollbackRequest(deployed, earlier));
    if (type !== "Succeeded") throw violation("all that fits runs", `a rollback waits for a machine: ${message}`);
    project.services[0]!.version += 1;
    begin(8);
    await release(world, project);
  },

  async "change of standbys"(world, _, begin) {
    const database = world.services().find(({ service }) => service.name === "db");
    if (database === undefined) throw failure("no project has a database");
    const { project, service } = database;
    service.protection = service.protection === "standbys" ? "none" : "standbys";
    begin(20);
    await release(world, project);
  },

  async backup({ client }, project, begin) {
    begin(5 * project.services.length);
    await backUpProject(client, project.name, quiet);
  },

  async restore(world, project, begin) {
    const nodes = await placeStranded(world, project);
    const spec = { ...(await readRestorePlan(world.client, project.name, {})).spec, nodes };
    const stranded = Object.keys(nodes).map((volume) => world.ledger.last.get(`${project.name}/${volume}`)!);
    begin(10 + 15 * spec.volumes.length);
    await restore(world, project.name, spec, backupContents(world, project.name, spec));
    if (stranded.length > 0) world.context.count("folders left on a lost machine");
    world.ledger.stranded.push(...stranded);
  },

  async undo(world, project, begin) {
    const { spec } = await readRestorePlan(world.client, project.name, {});
    const { consent, name } = await restore(world, project.name, spec, backupContents(world, project.name, spec));
    await pollUntil(() => consent.pending.size === 0, PATIENT);
    begin(10 + 12 * spec.volumes.length);
    await restore(
      world,
      project.name,
      { undo: name },
      [...consent.replaced].map(([claim, rows]) => [claim, [rows]]),
    );
  },

  async move(world, preferred, begin) {
    const { note, prng, time } = world.context;
    const moves = world
      .services()
      .flatMap(({ claims, project, service }) =>
        world.machines
          .filter((machine) => machine !== world.homeOf(claims[0]!) && world.roomOn(machine) >= service.memory)
          .map(({ name }) => ({ name, project, service })),
      );
    const own = moves.filter(({ project }) => project === preferred);
    const { name, project, service } = pick(prng, own.length > 0 ? own : moves);
    note(`USER: moves ${project.name}/${service.name} to ${name}`);
    begin(20 * service.volumes.length);
    // A failover may take the volumes away again while the command still waits for their pods.
    let hasArrived = false;
    const observe = async (): Promise<void> => {
      hasArrived ||= claimsOf(project, service).every((claim) => world.homeOf(claim)?.name === name);
    };
    const ended = new AbortController();
    repeat(time, ended.signal, () => OBSERVE_MS, observe);
    await moveClaims(world.client, project.name, service.volumes, name, quiet).finally(() => ended.abort());
    await observe();
    if (!hasArrived) throw violation("reports are true", `a move has succeeded, but has never reached ${name}`);
  },

  async clone(world, project, begin) {
    const { client, ledger, servers } = world;
    const name = requestName("copy");
    const clones = client.resource<api.ProjectClone>(api.PROJECTCLONES, project.name);
    const volumes = project.services.flatMap((service) => service.volumes);
    const contents = backupContents(world, project.name, { volumes });
    const consent = ledger.allow(contents.map(([claim, rows]) => [claim.replace(project.name, name), rows]));
    consent.isCommitted = true;
    for (const [claim, ms] of [...ledger.maxLossMs]) ledger.maxLossMs.set(claim.replace(project.name, name), ms);
    await clones.create({ metadata: { name }, spec: { timeoutSeconds: 20 } });
    begin(10 + 12 * volumes.length);
    const { status } = await finished(world, api.PROJECTCLONES, project.name, name);
    if (status?.phase === "Ready") await pollUntil(() => consent.pending.size === 0, PATIENT);
    await retryUntil(() => clones.delete(name), PATIENT);
    await pollUntil(() => servers.objects(api.PODS, name).every(({ metadata }) => metadata.deletionTimestamp), PATIENT);
    if (status?.phase !== "Ready") throw failure(status?.message);
  },

  async failover(world, project, begin) {
    await loseHome(world, project, pick(world.context.prng, ["power", "network"]));
    begin(20);
    // A machine that is cut off runs its pods until their fence ends them.
    await sleep(world.lost?.how === "network" ? MAX_LOSS_MS + 15_000 : 30_000);
  },

  async "node recovery"(world, project, begin) {
    const { client, ledger, servers } = world;
    await loseHome(world, project, "power");
    const { machine } = world.lost!;
    await settle(world);
    const restoresAll = world.context.prng.int(0, 3) === 0;
    const wanted = { node: machine.name, ...(restoresAll && { survivingVolumes: "Restore" as const }) };
    // Without the option, the user gives up only the data on the lost machine, whatever the plan says.
    const isGivenUp = ([claim]: Contents[number]): boolean =>
      restoresAll || ledger.last.get(claim)?.machine === machine;
    const plan = await planRecovery(client, wanted);
    if (plan.unsaved.length > 0) throw failure("a volume has no backup, so the user waits for the machine");
    world.context.note(`USER: ${plan.consequence}`);
    machine.powerOff();
    world.machines = world.machines.filter((one) => one !== machine);
    world.lost = undefined;
    await world.addMachine();
    begin(10 + 15 * plan.rows.length);
    // After a failure, the user repeats the command, as its message says.
    const recover = async (): Promise<void> => {
      await pollUntil(() => servers.objects(api.NODERECOVERIES).every(isFinished), PATIENT);
      const next = await planRecovery(client, wanted);
      for (const { name, restore: spec } of next.projects)
        if (spec) ledger.allow(backupContents(world, name, spec).filter(isGivenUp));
      await runRecovery(client, next, quiet);
    };
    await retryUntil(recover, { intervalMs: 20_000, timeoutMs: 300_000, retryIf: () => true });
  },

  async "cluster restore"(world, project, begin) {
    const { context, servers } = world;
    const backup = servers.backUp();
    context.note("USER: backs up the cluster's state");
    await perform(world, pick(context.prng, BEFORE_CLUSTER_RESTORE), project, quiet);
    await settle(world);
    for (const remainder of world.ledger.remainders) remainder.isBeforeRestore = true;
    context.note("USER: restores the cluster's state");
    servers.stop();
    await sleep(context.prng.int(5000, 20_000));
    if (context.prng.int(0, 3) > 0) world.bringBack();
    await servers.load([], backup);
    servers.start();
    begin(5);
    await sleep(5000);
    await pollUntil(() => resolveConflicts(world), PATIENT);
  },

  "move from Docker": (world, _, begin) => new DockerMove(world).run(begin),

  drain(world, _, begin) {
    begin(30);
    return drain(world, leavingMachine(world));
  },

  shutdown(world, _, begin) {
    begin(40);
    return shutDown(world, leavingMachine(world));
  },
};

export type Outcome = "succeeded" | "failed";

/** Runs an operation, and records its outcome. */
export async function perform(
  world: World,
  name: OperationName,
  project: Project,
  begin: (steps: number) => void,
): Promise<Outcome> {
  const { count, note } = world.context;
  note(`USER: ${name} of ${project.name}`);
  if (world.lost !== undefined) count("operations with a machine down");
  try {
    await OPERATIONS[name](world, project, begin);
    note(`USER: the ${name} of ${project.name} has succeeded`);
    count(`${name} succeeded`);
    return "succeeded";
  } catch (thrown) {
    if (!(thrown instanceof TriremeError)) throw thrown;
    note(`USER: the ${name} of ${project.name} has failed: ${thrown.message}`);
    count("operations failed");
    return "failed";
  }
}

/** Returns the number of the revision. */
export async function release(world: World, project: Project): Promise<number> {
  const version = convertProject(project);
  await ignoring("AlreadyExists", world.client.resource(api.NAMESPACES).create(version.objects[0]!));
  const outcome = await request(world, { version, spec: {} });
  if (outcome.type !== "Succeeded") throw failure(outcome.message);
  return outcome.revision!;
}

async function request({ client, servers }: World, { spec, version }: Pick<ReleaseRequest, "spec" | "version">) {
  await submitRelease(projectStore(client, version.name), version, {
    ...spec,
    requestID: requestName("up"),
    timeoutSeconds: 60,
  });
  return pollUntil(() => releaseOutcome(servers.objects(api.PROJECTS, version.name)[0]!), PATIENT);
}

/** Requests a release that needs the machine that is down. It must name that machine, and replace no pod. */
async function expectRefusal(world: World, project: Project): Promise<void> {
  const pods = (): string =>
    world.servers
      .objects(api.PODS, project.name)
      .filter(api.isPodReady)
      .map(({ metadata }) => metadata.uid)
      .join();
  const before = pods();
  const { message, problems, type } = await request(world, { version: convertProject(project), spec: {} });
  const { name } = world.lost!.machine;
  if (pods() !== before) throw violation("a refusal stops nothing", `the release has replaced pods: ${message}`);
  if (type !== "Failed" || !problems.some((one) => one.message.includes(name)))
    throw violation("reports are true", `the release does not name ${name}: ${message}`);
}

/** Returns other nodes for the volumes that wait for a machine that is down, as a user names them with `--node`. */
async function placeStranded(world: World, project: Project): Promise<Record<string, string>> {
  const lost = world.lost?.machine;
  if (lost === undefined || world.context.prng.int(0, 3) === 0) return {};
  await settle(world);
  const room = new Map(world.machines.filter((one) => one !== lost).map((one) => [one.name, world.roomOn(one)]));
  const nodes: Record<string, string> = {};
  for (const service of project.services.filter((one) => world.homeOf(claimsOf(project, one)[0]!) === lost)) {
    const [name, free] = [...room].find(([, one]) => one >= service.memory)!;
    room.set(name, free - service.memory);
    for (const volume of service.volumes) nodes[volume] = name;
  }
  return nodes;
}

/** Takes down the machine of one of the project's services, unless a machine is down already. */
async function loseHome(world: World, project: Project, how: "power" | "network"): Promise<void> {
  if (world.lost !== undefined) return;
  const [claim] = claimsOf(project, pick(world.context.prng, project.services));
  const home = world.homeOf(claim!)!;
  await world.awaitMoment(home);
  world.lose(home, how);
}

/** Runs the commands that the alerts name. Returns whether each volume is checked, or waits for a machine that is down. */
async function resolveConflicts(world: World): Promise<boolean> {
  const { client, context, ledger, servers } = world;
  const { revision } = servers.cluster.api;
  const open = world
    .services()
    .flatMap(({ claims }) => claims)
    .filter((claim) => !isConfirmed({ volume: world.volumeOf(claim)!, revision }));
  for (const { fix = "" } of servers.objects(api.HEALTHREPORTS).flatMap(({ alerts = [] }) => alerts)) {
    const [, name = "", namespace = "", node = ""] = /^tri volume move (\S+) -p (\S+) --to (\S+)$/.exec(fix) ?? [];
    const claim = `${namespace}/${name}`;
    if (!open.includes(claim)) continue;
    const [newest] = recordOf(world.volumeOf(claim)!).check?.newer ?? [];
    if (newest === undefined) continue;
    const target = node === "NODE_OF_LAST_PRIMARY" ? ledger.last.get(claim)!.machine.name : newest.node;
    context.note(`USER: chooses the folder of ${claim} on ${target}`);
    context.count("conflicts resolved");
    await moveClaims(client, namespace, [name], target, quiet).catch((error: Error) =>
      context.note(`USER: ${error.message}`),
    );
  }
  return open.every((claim) => ledger.last.get(claim)!.machine === world.lost?.machine);
}

type Request = api.NodeRecovery | api.ProjectClone | api.ProjectRestore;
type Contents = (readonly [claim: string, candidates: Rows[]])[];

const isFinished = ({ status }: Request): boolean =>
  api.isConditionTrue(status, "Finished") || "completionTime" in (status ?? {});

function finished<T extends Request>(
  { servers }: World,
  resource: api.Resource<T>,
  namespace: string,
  name: string,
): Promise<T> {
  return pollUntil(
    () => servers.objects(resource, namespace).find((one) => one.metadata.name === name && isFinished(one)),
    PATIENT,
  );
}

async function restore(
  world: World,
  namespace: string,
  spec: api.ProjectRestoreSpec,
  contents: Contents,
): Promise<{ name: string; consent: Consent }> {
  const { client, ledger } = world;
  const name = requestName("restore");
  await client.resource<api.ProjectRestore>(api.PROJECTRESTORES, namespace).create({ metadata: { name }, spec });
  const consent = ledger.allow(contents);
  const { message, phase, reason } = (await finished(world, api.PROJECTRESTORES, namespace, name)).status!;
  if (phase !== "Succeeded") {
    if (reason !== "SwitchFailed") ledger.withdraw(consent);
    throw failure(message);
  }
  consent.isCommitted = true;
  return { name, consent };
}

/** Returns the contents of the named backup, or else those of all backups. */
function backupContents({ repositories, servers }: World, namespace: string, spec: api.ProjectRestoreSpec): Contents {
  const named = servers.objects(api.PROJECTBACKUPS, namespace).find(({ metadata }) => metadata.name === spec.backup);
  const instant =
    api.parseTime(named?.status?.time ?? "") ?? repositories.snapshots.find(({ id }) => id === spec.backup)?.at;
  const snapshots = repositories.snapshots.filter(
    ({ at, tags }) => !tags.includes(SNAPSHOT_TAGS.draft) && at === (instant ?? at),
  );
  return spec.volumes!.map((volume) => {
    const claim = `${namespace}/${volume}`;
    return [claim, snapshots.filter(({ path }) => path.startsWith(`${claim}/`)).map(({ folder }) => rowsIn(folder))];
  });
}
