/** The commands of `tri` in the simulation. They use the converter and libs/release, as the command line does. */
import { parseArgs } from "node:util";
import { PROJECTS, type ProjectProblem } from "@trireme/api";
import { sleepOn } from "@trireme/base";
import { projectStore } from "@trireme/client";
import { convert, describeNextRuns, loadSent } from "@trireme/compose";
import {
  type Plan,
  type ProjectStore,
  type ReleaseRequest,
  applyObject,
  asApplied,
  createVolumes,
  differencesOf,
  planRelease,
  prepareRequest,
  readDeployed,
  readDestination,
  releaseProgress,
  rollbackRequest,
  specOf,
  submitRelease,
} from "@trireme/release";
import type { SimulatedCluster, VirtualTime } from "@trireme/simulator";
import { must } from "../../../guarantees/violation.ts";
import { NAMESPACE } from "../state.ts";
import type { Output } from "./user.ts";

const OPTIONS = {
  "dry-run": { type: "boolean" },
  "no-rollback": { type: "boolean" },
  "remove-orphans": { type: "boolean" },
  "to-revision": { type: "string" },
  volumes: { type: "boolean" },
} as const;

/** The configuration of the image that all services use. */
const IMAGE = { architectures: [], config: { ExposedPorts: { "8080/tcp": {} } } };
const POLL_MS = 100;
/** A release and its rollback, each with the default timeout. */
const MAX_RELEASE_MS = 600_000;

const describe = ({ fix, message }: ProjectProblem): string => [message, fix ?? []].flat().join("\nfix: ");

export class Commands {
  /** The text of the compose file. */
  file = "";
  private readonly cluster: SimulatedCluster;
  private readonly time: VirtualTime;
  private readonly store: ProjectStore;
  private serial = 0;

  constructor(cluster: SimulatedCluster, time: VirtualTime) {
    this.cluster = cluster;
    this.time = time;
    this.store = projectStore(cluster.client, NAMESPACE);
  }

  async run([name, ...args]: readonly string[]): Promise<Output> {
    // The other commands only read, and are not simulated.
    if (name !== "plan" && name !== "up" && name !== "rollback") return { code: 0, stdout: "", stderr: "" };
    const { client } = this.cluster;
    const { values: flags } = parseArgs({ args, options: OPTIONS, allowPositionals: true });
    const request =
      name === "rollback"
        ? rollbackRequest(await readDeployed(client, NAMESPACE, this.store), Number(flags["to-revision"]))
        : await this.requestOfFile(flags["remove-orphans"] === true);
    const plan = await planRelease(client, { ...request, deletesVolumes: flags.volumes });
    if (plan.obstacles.length > 0)
      return { code: 1, stdout: "", stderr: [...plan.obstacles, "nothing was applied"].join("\n") };
    if (name !== "plan" && !flags["dry-run"]) return this.release(plan, name === "rollback" || flags["no-rollback"]);
    const sentences = [...differencesOf(plan), ...describeNextRuns(plan.changes, this.time.now())];
    const lines = sentences.map(({ subject, text }) => `${subject}: ${text}\n`);
    // Unlike the web interface, the command line does not advise `tri up` for new volumes.
    const cautions = plan.cautions.filter((text) => !text.startsWith("New volumes"));
    return { code: 0, stdout: lines.join(""), stderr: cautions.join("\n") };
  }

  private async requestOfFile(removeOrphans: boolean): Promise<ReleaseRequest> {
    const { client } = this.cluster;
    const { project } = loadSent({ file: this.file }, NAMESPACE, []);
    const { request } = await prepareRequest(client, await readDestination(client, this.store), {
      draft: convert(project, { target: "trireme" }),
      convert: (known) => convert(project, { ...known, target: "trireme" }),
      resolveImages: async ({ images }) =>
        new Map(images.map((one) => [one, { ...IMAGE, image: one.image, reference: one.image }])),
      spec: { cause: "apply", removeOrphans },
      newKey: "key",
      note() {},
    });
    return request;
  }

  private async release(plan: Plan, keepsFailure = false): Promise<Output> {
    const { cluster, store, time } = this;
    const create = async (kind: string): Promise<void> => {
      for (const { object, result } of plan.changes)
        if (object.kind === kind && result === "created") await applyObject(cluster.client, asApplied(object));
    };
    await createVolumes(cluster.client, plan, create, () => {});
    const spec = { ...specOf(plan, `${++this.serial}`), onFailure: keepsFailure ? "Keep" : "RollBack" };
    const submitted = await submitRelease(store, plan.version, spec);
    const deadline = time.now() + MAX_RELEASE_MS;
    const current = () => cluster.api.objects(PROJECTS)[0]!;
    while (releaseProgress(submitted, current()) !== "finished") {
      must(time.now() < deadline, `violated "every release ends": it is ${current().status?.phase}`);
      await sleepOn(time, POLL_MS);
    }
    const { message = "", phase, problems = [], warnings = [] } = current().status!;
    const stderr = [...warnings, ...problems.map(describe), message].join("\n");
    return { code: phase === "Succeeded" ? 0 : 1, stdout: "", stderr };
  }
}
