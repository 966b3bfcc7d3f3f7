/** The order of the checks of `tri cluster verify`, and its clean-up. */
import type { KubeObject, Pod } from "@trireme/api";
import { untilAborted } from "@trireme/base";
import type { Access } from "../../shared/access/access.ts";
import { readVerdict } from "../../shared/access/verdict.ts";
import { checkNetworks } from "../../shared/doctor/cluster.ts";
import { checkControlPlane } from "../../shared/doctor/control-plane.ts";
import { checkMachines } from "../../shared/doctor/monitor.ts";
import { type CheckResult, fail, hasFailure, ok, skip, waive } from "../../shared/doctor/result.ts";
import { CATALOGUE } from "../../shared/errors/catalogue.ts";
import { problemsOf } from "../../shared/errors/classify.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { localClusterOf } from "../../lab/local/api.ts";
import { readCredentials } from "../../projects/volumes/backup-settings.ts";
import type { Session } from "../cluster/session.ts";
import { checkBackup } from "./backup.ts";
import { type Cluster, readCluster, readyNodes } from "./cluster.ts";
import { CUT_SECONDS, canCut, prepareCut } from "./cut.ts";
import { type Candidate, checkFailover, checkReturn, readCandidates } from "./outage.ts";
import { checkPaths } from "./paths.ts";
import { INGRESS_CHECK, checkIngress, checkPorts } from "./ports.ts";
import { PROJECT, createProject, deployWeb, removeProject } from "./project.ts";
import { checkPull } from "./pull.ts";
import { formatReport } from "./report.ts";

const OUTAGE = "loss of a machine";
/** Bounds the steps that wait for a controller. */
const STEP_MS = 600_000;

export interface VerifyOptions {
  readonly image: string;
  readonly isOffline: boolean;
  /** The machine to take out. Default: the one that interrupts the fewest projects. */
  readonly machine: string | undefined;
  /** Returns whether a machine may be taken out. Undefined if none may. */
  readonly confirm: ((question: string) => Promise<boolean>) | undefined;
  readonly onResult: (result: CheckResult) => void;
  /** Ends the checks, but not the clean-up. */
  readonly signal: AbortSignal;
}

/** One run of the checks. */
export class Verification {
  readonly results: CheckResult[] = [];
  private readonly client: Access["client"];
  private readonly session: Session;
  private readonly options: VerifyOptions;
  private cluster: Cluster | undefined;
  private secrets: string[] = [];
  private project: Promise<KubeObject> | undefined;

  constructor(client: Access["client"], session: Session, options: VerifyOptions) {
    this.client = client;
    this.session = session;
    this.options = options;
  }

  /** Runs all checks, and removes the project. Throws only for invalid options. */
  async run(): Promise<void> {
    const { machine, signal } = this.options;
    await this.step("machines", () => this.checkMachines());
    const { cluster } = this;
    if (cluster === undefined) return this.add(skip("all other checks", "they need the API"));
    const names = cluster.machines.map(({ name }) => name);
    if (machine !== undefined && !names.includes(machine))
      throw cliError("usage", `the cluster has no machine "${machine}"`, { fix: `use one of ${names.join(", ")}` });
    await this.checkAll(cluster);
    await this.cleanUp();
    if (signal.aborted) this.add(skip("all other checks", "the command was interrupted"));
  }

  report(time: Date): string {
    return formatReport(this.cluster, this.results, this.secrets, time);
  }

  private async checkMachines(): Promise<CheckResult[]> {
    const { client } = this;
    this.secrets = [...(await readCredentials(client)).values()].map(String);
    this.cluster = await readCluster(client, this.options.signal);
    const { machines } = this.cluster;
    const down = machines.filter(({ isReady }) => !isReady).map(({ name }) => name);
    return [
      down.length === 0
        ? ok("machines", `ready: ${machines.map(({ name }) => name).join(", ")}`)
        : fail("machines", `not ready: ${down.join(", ")}`, "see `tri status`, and run `tri doctor` on the machine"),
      ...checkControlPlane(await readVerdict(client, undefined)),
      // An alert, such as that of a busy CPU, explains a failure of the other checks, but is none itself.
      ...(await checkMachines(client)).map((alert): CheckResult => ({ ...alert, level: "warn" })),
    ];
  }

  private async checkAll(cluster: Cluster): Promise<void> {
    const { client, options } = this;
    const nodes = readyNodes(cluster);
    await this.step("API port", () => checkPorts(cluster, localClusterOf({ client }) !== undefined));
    let pods: Pod[] = [];
    await this.step("project", async () => {
      if (nodes.length === 0) return [fail("project", "no node is ready", "add one with `tri cluster add`")];
      this.project = createProject(client);
      await this.project;
      options.signal.throwIfAborted();
      pods = await deployWeb(cluster);
      return [ok("project", `${PROJECT} runs on ${nodes.join(", ")}`)];
    });
    if (pods.length === 0 && !options.signal.aborted)
      return this.add(skip("all other checks", "they need the project"));
    await this.step("paths", () => checkPaths(cluster, pods));
    await this.step(INGRESS_CHECK, () => checkIngress(cluster));
    // After the Ingress exists, this shows whether a node's own firewall closes it.
    await this.step("network of each node", () => checkNetworks(client, nodes, !options.isOffline));
    await this.step("pull", () => checkPull(cluster, options.image, options.isOffline));
    await this.step("backup and restore", () => checkBackup(cluster));
    if (!options.signal.aborted) await this.record(OUTAGE, () => this.checkOutage(cluster, pods));
  }

  private async checkOutage(cluster: Cluster, pods: readonly Pod[]): Promise<CheckResult[]> {
    const { confirm, machine: wanted, signal } = this.options;
    const local = localClusterOf(cluster);
    if (confirm === undefined) return [waive(OUTAGE, "declined with --no-outage")];
    if (hasFailure(this.results)) return [skip(OUTAGE, "refused, because a check has failed")];
    if (local !== undefined && !canCut(local))
      return [skip(OUTAGE, "a local cluster needs root and the driver native")];
    const choose = async (name: string | undefined): Promise<Candidate> =>
      (await readCandidates(cluster)).find((one) => (name ?? one.machine.name) === one.machine.name)!;
    const { interrupted, machine, obstacle } = await choose(wanted);
    if (obstacle !== undefined) return [skip(OUTAGE, `refused: ${obstacle}`)];
    if (!(await untilAborted(confirm(questionOf(machine.name, interrupted)), signal)))
      return [skip(OUTAGE, "not confirmed; --yes confirms it")];
    const cut = await prepareCut(this.session, machine, cluster.machines, local);
    // The prompts may have taken any time.
    const { obstacle: recent } = await choose(machine.name);
    if (recent !== undefined) return [skip(OUTAGE, `refused: ${recent}`)];
    signal.throwIfAborted();
    const hasIngress = this.results.some(({ check, level }) => check === INGRESS_CHECK && level === "ok");
    try {
      await cut.start();
      await this.step(`without ${machine.name}`, async () => [await checkFailover(cluster, machine, pods, hasIngress)]);
    } finally {
      await cut.end().catch((cause: unknown) => {
        const fix = `the cut ends by itself within ${CUT_SECONDS} s`;
        throw cliError("remote-failed", `failed to reconnect ${machine.name}: ${problemsOf(cause)[0]!.message}`, {
          fix,
        });
      });
    }
    await this.step(`return of ${machine.name}`, async () => [await checkReturn(cluster, machine, hasIngress)]);
    return [];
  }

  private async cleanUp(): Promise<void> {
    // An interrupted step may still be creating the project. The step has reported a failure.
    const [created] = await Promise.allSettled([this.project]);
    if (created.status === "rejected" || created.value === undefined) return;
    const namespace = created.value;
    const remove = (): Promise<void> => removeProject(this.client, namespace);
    await this.record("clean-up", async () => {
      await this.session.progress.step("clean up", remove, "verify");
      return [ok("clean-up", `${PROJECT} is removed`)];
    });
  }

  /** Runs a check with a timeout, and shows its progress. Does nothing after an interruption. */
  private async step(name: string, check: () => Promise<CheckResult[]>): Promise<void> {
    const { signal } = this.options;
    if (signal.aborted) return;
    const deadline = AbortSignal.any([signal, AbortSignal.timeout(STEP_MS)]);
    const run = (): Promise<CheckResult[]> =>
      untilAborted(check(), deadline).catch((thrown: unknown) => {
        const isLate = deadline.aborted && !signal.aborted;
        if (isLate) return [fail(name, `it has not ended in ${STEP_MS / 60_000} minutes`, "see `tri status`")];
        return this.resultsOf(name, thrown);
      });
    this.add(...(await this.session.progress.step(name, run, "verify")));
  }

  /** Like {@link step}, for work that must not be abandoned. */
  private async record(name: string, work: () => Promise<CheckResult[]>): Promise<void> {
    this.add(...(await work().catch((thrown: unknown) => this.resultsOf(name, thrown))));
  }

  private resultsOf(name: string, thrown: unknown): CheckResult[] {
    const { signal } = this.options;
    if (signal.aborted && thrown === signal.reason) return [];
    return problemsOf(thrown).map(({ fix, id, message }) => fail(name, message, fix ?? CATALOGUE[id].fix));
  }

  private add(...results: CheckResult[]): void {
    this.results.push(...results);
    for (const result of results) this.options.onResult(result);
  }
}

function questionOf(machine: string, interrupted: readonly string[]): string {
  return [
    `The last check cuts ${machine} off from the other machines and from visitors, for at most ${CUT_SECONDS} s.`,
    "Its pods move to other nodes, visitors who use its address get no response, and the cluster sends its alerts.",
    interrupted.length === 0 ? "No project depends on this machine alone." : "These projects are interrupted:",
    ...interrupted.map((line) => `  ${line}`),
  ].join("\n");
}
