import { PERSISTENTVOLUMECLAIMS, PROJECTS, type Project, type ProjectSpec, resourceForKind } from "@trireme/api";
import { type Prng, ignoring, sleepOn } from "@trireme/base";
import { projectStore } from "@trireme/client";
import { COMPOSE_MANAGER } from "@trireme/contracts";
import {
  type ProjectStore,
  previousRevision,
  readDeployed,
  readRecord,
  releaseProgress,
  revisionObjects,
  rollbackRequest,
  selectedObjects,
  stopPatch,
  submitRelease,
  writeSpec,
  writeVersion,
} from "@trireme/release";
import type { SimulatedCluster, VirtualTime } from "@trireme/simulator";
import { pick } from "../scenario.ts";
import { NAMESPACE } from "../state.ts";
import { type File, type Flaw, convert } from "./files.ts";
import type { Oracle } from "./oracle.ts";
import { STEPS, WRITES } from "./profiles.ts";

const EDITS = 3;

export interface UsersOptions {
  readonly cluster: SimulatedCluster;
  readonly time: VirtualTime;
  readonly prng: Prng;
  readonly oracle: Oracle;
  readonly count: (what: string) => void;
  readonly note: (line: string) => void;
}

interface Command {
  readonly file: File;
  /** The services that `tri up SERVICE` leaves out. */
  readonly unselected: readonly string[];
  readonly deletesVolumes: boolean;
  /** Whether it is a hand-written Project, whose author has not looked at the cluster. */
  readonly isInline: boolean;
  readonly spec: ProjectSpec;
}

/** The users of one project. They edit its file, apply it against each other, and change its workloads by hand. */
export class Users {
  private readonly options: UsersOptions;
  private readonly store: ProjectStore;
  private file: File = { web: "0", db: "0" };
  private serial = 0;
  private hasHung = false;
  private readonly waiting: (() => void)[] = [];

  constructor(options: UsersOptions) {
    this.options = options;
    this.store = projectStore(options.cluster.client, NAMESPACE);
    options.cluster.api.onChange(PROJECTS, () => this.waiting.splice(0).forEach((wake) => wake()));
  }

  /** Returns the rounds of a seed. */
  rounds(): (() => Promise<void>)[] {
    const edits = Array.from({ length: EDITS }, () => () => this.round());
    return [() => this.begin(), ...edits, ...this.rareCase(), ...this.migrations()];
  }

  /** Deploys the project, in a few seeds without a good revision. */
  private begin(): Promise<void> {
    return this.chance(0.1) ? this.round() : this.apply(this.command(this.file));
  }

  /** Runs an apply, and a second action at one of its steps. The first client may be killed there. */
  private async round(): Promise<void> {
    const { oracle, prng, time } = this.options;
    const step = pick(prng, [...WRITES, ...STEPS, "Verify", "Verify", "Prune", "Done"]);
    const second = pick(prng, [
      "apply",
      "apply",
      "apply",
      "apply",
      "repeat",
      "edit",
      "edit",
      "suspend",
      "none",
    ] as const);
    const flaws: Flaw[] = ["missing", "missing", "hangs", "invalid"];
    // Server errors are a flaw only in comparison with a version that responds.
    const hasBaseline = oracle.isServing("web") && second !== "edit" && second !== "suspend";
    const fails = /back|Return/.test(step) || this.chance(second === "edit" ? 0.6 : 0.3);
    const first = this.edit(
      fails ? pick(prng, hasBaseline ? [...flaws, "errors" as const] : flaws) : undefined,
      step.startsWith("Clear"),
    );
    const client = this.apply(first, second === "repeat" || this.chance(0.5) ? step : undefined);
    if (!WRITES.includes(step)) await Promise.race([client, this.until(() => oracle.step === step)]);
    if (this.chance(0.5)) await sleepOn(time, prng.int(0, step.startsWith("Verify") ? 2500 : 60));
    if (second === "repeat") await this.apply(first);
    if (second === "edit") await this.editByHand(pick(prng, ["stops", "stops", "edits", "edits", "deletes"]));
    if (second === "suspend") await writeSpec(this.store, { suspend: true, requestID: `${++this.serial}` });
    if (second === "apply") await this.apply(this.edit(this.chance(0.5) ? pick(prng, flaws) : undefined, false));
    await client;
  }

  /** Returns the rounds of a case that random edits rarely reach, or none. */
  private rareCase(): (() => Promise<void>)[] {
    const { oracle, prng } = this.options;
    const tag = `${++this.serial}`;
    const round = (file: File, spec: ProjectSpec) => (): Promise<void> =>
      this.apply({ ...this.command(file), isInline: true, spec });
    const good = { web: tag, queue: tag };
    // A hand-written Project omits a service that has had a good revision, and one that has had none.
    const orphans = [
      round(good, { removeOrphans: true }),
      round({ ...good, worker: `${tag}-missing` }, { onFailure: "Keep" }),
      round({ web: tag }, {}),
    ];
    const repair = async (): Promise<void> => {
      const client = round({ web: `${tag}-missing` }, { removeOrphans: true })();
      await Promise.race([client, this.until(() => oracle.step === "Verify")]);
      await this.editByHand("edits");
      await client;
    };
    return pick(prng, [orphans, [repair], [], []]);
  }

  /** Returns the rounds of a project with a migration: a good release, one that may fail, and the first version again. */
  private migrations(): (() => Promise<void>)[] {
    const { oracle, prng } = this.options;
    const front = pick(prng, ["web", "web", "site"]);
    const flawed = pick(prng, ["worker", "worker", "worker", "migrate", undefined]);
    const isBreaking = this.chance(0.7);
    // Without a task, the site migrates as it starts.
    const hasTask = front === "site" || flawed === "migrate" || this.chance(0.5);
    const fileOf = (tag: string): File => ({ ...(hasTask && { migrate: tag }), [front]: tag, worker: tag });
    const first = fileOf(`${++this.serial}`);
    const tag = `${++this.serial}.${Number(isBreaking)}`;
    // A worker that hangs fails only at the timeout. By then, a rollback needs a new pod of the old site.
    const hangs = flawed === "worker" && !hasTask;
    const second = { ...fileOf(tag), ...(flawed && { [flawed]: `${tag}-${hangs ? "hangs" : "missing"}` }) };
    const stays = flawed === "worker" && (isBreaking || hasTask);
    const round = (file: File, phase: string) => (): Promise<void> => {
      oracle.expected = phase;
      const spec = { removeOrphans: true, timeoutSeconds: hangs && file === second ? 50 : 300 };
      return this.apply({ ...this.command(file), isInline: true, spec });
    };
    const rounds = [round(first, "Succeeded"), round(second, stays ? "Failed" : flawed ? "RolledBack" : "Succeeded")];
    // A service that stops first cannot be tried, so it would be the user who takes it down.
    if ((flawed && !stays) || (isBreaking && front === "site")) return rounds;
    if (!isBreaking || this.chance(0.5)) return [...rounds, () => this.rollBack(isBreaking ? "Failed" : "Succeeded")];
    return [...rounds, round(first, flawed ? "Failed" : "RolledBack")];
  }

  /** Requests a rollback as `tri rollback` does. It must end in this phase. */
  private async rollBack(phase: string): Promise<void> {
    const { cluster, count, oracle } = this.options;
    const deployed = await readDeployed(cluster.client, NAMESPACE, this.store);
    const { spec, version } = rollbackRequest(deployed, previousRevision(deployed.revisions)!.revision);
    oracle.expected = phase;
    count("rollbacks requested");
    const submitted = await submitRelease(this.store, version, { ...spec, requestID: `${++this.serial}` });
    await this.until(() => releaseProgress(submitted, oracle.project) === "finished");
  }

  /** Updates, adds, drops or renames a service. The flaw does not stay in the file. */
  private edit(flaw: Flaw | undefined, renames: boolean): Command {
    const { prng } = this.options;
    const tag = `${++this.serial}`;
    const file = { ...this.file };
    const toggle = (name: string): unknown => (name in file ? delete file[name] : (file[name] = tag));
    const change = renames
      ? "rename"
      : pick(prng, ["update", "update", "queue", "queue", "database", "rename", "none"]);
    if (change === "update") file[pick(prng, Object.keys(file))] = tag;
    if (change === "queue") toggle("queue");
    if (change === "database") toggle("store" in file ? "store" : "db");
    if (change === "rename" && ("db" in file || "store" in file)) ["db", "store"].forEach(toggle);
    // The next user may lack this edit.
    if (this.chance(0.5)) this.file = file;
    const chosen = flaw === "errors" ? "web" : pick(prng, Object.keys(file));
    const command = this.command(flaw ? { ...file, [chosen]: `${tag}-${flaw}` } : file);
    const spec = {
      removeOrphans: change === "rename" || this.chance(0.6),
      onFailure: this.chance(0.1) ? "Keep" : "RollBack",
    };
    const unselected = !renames && this.chance(0.2) ? Object.keys(file).filter((name) => name !== chosen) : [];
    // An unselected service keeps the version of a superseded release, and the release waits for that too.
    const mayHang = unselected.length > 0 && this.hasHung;
    this.hasHung ||= flaw === "hangs";
    return { ...command, spec: { ...spec, timeoutSeconds: flaw === "hangs" ? 5 : mayHang ? 60 : 300 }, unselected };
  }

  private command(file: File): Command {
    return { file, unselected: [], deletesVolumes: this.chance(0.5), isInline: this.chance(0.35), spec: {} };
  }

  /** Requests a release, and follows it until it ends or the client is killed. */
  private async apply(command: Command, killedAt?: string): Promise<void> {
    const { oracle, count, note } = this.options;
    const requestID = `${++this.serial}`;
    note(`client ${requestID} applies ${JSON.stringify(command)}`);
    const submitted = await this.submit(command, requestID, killedAt);
    if (submitted !== undefined) {
      const progress = () => releaseProgress(submitted, oracle.project);
      await this.until(() => oracle.step === killedAt || ["finished", "superseded"].includes(progress()));
      if (progress() === "finished") return oracle.checkReport(requestID);
      if (progress() === "superseded") return;
    }
    note(`fault: client ${requestID} is killed at ${killedAt}`);
    count(`clients killed at ${killedAt}`);
  }

  /** Sends the requests of `tri apply`. Returns undefined if the client is killed before the last. */
  private async submit(command: Command, requestID: string, killedAt?: string): Promise<Project | undefined> {
    const { cluster, oracle, time } = this.options;
    const { file, unselected } = command;
    const whole = { objects: convert(file) };
    const existing = oracle.objects(PERSISTENTVOLUMECLAIMS).map(({ metadata }) => metadata);
    const unused = existing.filter(({ name }) => !whole.objects.some(({ metadata }) => metadata.name === name));
    const spec = {
      ...command.spec,
      requestID,
      deleteVolumes: command.deletesVolumes ? unused.map(({ uid }) => uid!) : [],
    };
    if (command.isInline) return writeSpec(this.store, { ...spec, objects: whole.objects.map((one) => ({ ...one })) });

    const deployed = oracle.workloads().map(({ metadata }) => metadata.name);
    const orphans = spec.removeOrphans ? [] : deployed.filter((name) => !(name in file));
    const skipServices = [...unselected, ...orphans];
    const { revisions } = await readRecord(this.store, (_, reason) => time.fail(new Error(reason)));
    const objects = revisionObjects(whole, skipServices, revisions.at(-1)?.version.objects ?? []);
    const inactive = orphans.filter((name) => !objects.some(({ metadata }) => metadata.name === name));
    const version = { name: NAMESPACE, objects, inactive, declared: Object.keys(file), pins: {} };
    if (killedAt === "claims") return undefined;
    const claims = cluster.client.resource(PERSISTENTVOLUMECLAIMS, NAMESPACE);
    for (const body of selectedObjects(whole.objects, skipServices)) {
      if (body.kind === "PersistentVolumeClaim" && !existing.some(({ name }) => name === body.metadata.name))
        await claims.patch(body.metadata.name, { type: "apply", body, fieldManager: COMPOSE_MANAGER });
    }
    if (killedAt === "version") return undefined;
    if (killedAt === "spec") return void (await writeVersion(this.store, version));
    return submitRelease(this.store, version, { ...spec, skipServices });
  }

  /** Stops or deletes a workload, or gives it an image that works. It prefers one that does not serve. */
  private async editByHand(how: "stops" | "edits" | "deletes"): Promise<void> {
    const { cluster, oracle, prng, note } = this.options;
    const all = oracle.workloads();
    if (all.length === 0) return;
    const workload = all.find(({ metadata }) => !oracle.isServing(metadata.name)) ?? pick(prng, all);
    const { name } = workload.metadata;
    const client = cluster.client.resource(resourceForKind("apps/v1", workload.kind!)!, NAMESPACE);
    note(`a user ${how} ${name}`);
    const containers = [{ name, image: `${name}:${++this.serial}` }];
    const body = how === "stops" ? (stopPatch(workload) ?? {}) : { spec: { template: { spec: { containers } } } };
    await ignoring(
      "NotFound",
      how === "deletes" ? client.delete(name) : client.patch(name, { type: "strategic", body }),
    );
  }

  /** Waits for a state of the Project. */
  private async until(holds: () => boolean): Promise<void> {
    while (!holds()) await new Promise<void>((wake) => this.waiting.push(wake));
  }

  private chance(probability: number): boolean {
    return this.options.prng.next() < probability;
  }
}
