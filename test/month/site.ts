/** The blog on three machines of the last release, and the commands with which its operator causes each event. */
import { mkdirSync, statfsSync } from "node:fs";
import { dirname, join } from "node:path";
import { type Prng, sleep } from "@trireme/base";
import { ensureBuilt } from "@trireme/cli";
import { systemPath } from "@trireme/machine";
import { BLOG, buildImages } from "../bench/events/compose.ts";
import { untilProtected, uploadsMachine } from "../bench/events/trireme.ts";
import { memoryOf } from "../bench/memory/readings.ts";
import { CLUSTER, type ClusterStatus, ROOT, useKubeconfig } from "../e2e/cluster.ts";
import { expectThat, run } from "../e2e/process.ts";
import { extractRelease, lastRelease } from "../last-release.ts";
import { NEXT_VERSION, copyAsNextVersion } from "../next-build.ts";
import type { Event } from "./events.ts";
import type { Announcement } from "./judge.ts";

/** As in compose.three-machines.yaml. */
export const MAX_LOSS_MS = 120_000;
const COMMAND_TIMEOUT_MS = 900_000;
const RUSH_MS = 60_000;
/** Long enough for the failover of a volume. */
const POWER_CUT_MS = 45_000;
/** A restore then has writes to discard. */
const BACKUP_AGE_MS = 5000;

const FILES = [
  join(BLOG, "compose.yaml"),
  join(BLOG, "compose.three-machines.yaml"),
  join(import.meta.dirname, "compose.override.yaml"),
].flatMap((file) => ["-f", file]);

/** Bytes, of all three machines together. */
export interface Usage {
  /** The PSS of Trireme's processes, without the blog's containers. */
  readonly memory: number;
  readonly disk: number;
}

export class Site {
  readonly #work: string;
  readonly #prng: Prng;
  /** The folder of the version that the operator uses. */
  #checkout: string;
  #releases = 0;

  /** `work` is an empty folder for both versions. */
  constructor(work: string, prng: Prng) {
    this.#work = work;
    this.#prng = prng;
    this.#checkout = join(work, "old");
  }

  /** Starts the cluster and the blog with the old version. Returns the blog's URL. */
  async start(): Promise<string> {
    process.env.TRIREME_ROOT = ROOT;
    ensureBuilt("bundles", "images", "patroni");
    copyAsNextVersion(join(this.#work, "next"));
    mkdirSync(this.#checkout);
    extractRelease(lastRelease()!, this.#checkout);
    // A checkout downloads these only on request.
    await this.#tri(["dev", "install", "restic", "rclone"]);
    await this.#tri(["up", "--small", "--servers=3", "--disk-size=8Gi"]);
    const { kubeconfig, servers } = await this.#status();
    useKubeconfig(kubeconfig);
    const address = servers[0]!.address.replace(/\d+$/, "100");
    await this.#tri(["cluster", "set", `network.virtual-ip=${address}`]);
    await this.#tri(["image", "load", await buildImages()]);
    await this.#tri(["backup", "enable"]);
    await this.#release();
    await untilProtected();
    return `http://${address}:8090`;
  }

  /**
   * Causes an event, and waits until the blog's data is protected again. Returns the loss that Trireme has announced for
   * the event. Throws if a command has an unexpected exit code, or if the blog does not recover.
   */
  async cause(event: Event): Promise<Announcement | undefined> {
    const machine = `server${this.#prng.int(1, 3)}`;
    let announced: Announcement | undefined;
    switch (event) {
      case "upgrade":
        await this.#upgrade();
        break;
      case "restart of the database":
        await this.#tri(["restart", "postgres", "-p", "blog"]);
        break;
      case "release":
        await this.#release();
        break;
      case "bad release":
        await this.#releaseBadly();
        break;
      case "rollback":
        await this.#release();
        await this.#tri(["rollback", "-p", "blog", "--yes"]);
        break;
      case "rush":
        await sleep(RUSH_MS);
        break;
      case "backup":
        await this.#tri(["backup", "now", "-p", "blog"]);
        break;
      case "restore":
        announced = await this.#restore();
        break;
      case "drain":
        await this.#tri(["node", "drain", machine]);
        await this.#tri(["node", "uncordon", machine]);
        break;
      case "reboot":
        await this.#tri(["local", "shutdown", machine]);
        await this.#tri(["local", "start", machine]);
        break;
      case "power cut":
        if ((await uploadsMachine()) === machine) announced = { kinds: ["upload"], since: Date.now() - MAX_LOSS_MS };
        await this.#tri(["local", "kill", machine]);
        await sleep(POWER_CUT_MS);
        await this.#tri(["local", "start", machine]);
        break;
    }
    await untilProtected();
    return announced;
  }

  async readUsage(): Promise<Usage> {
    const { kubeconfig, nodes, servers } = await this.#status();
    const pids = new Set([...servers, ...nodes].flatMap((host) => Object.values<number>(host.pids)));
    const disks = servers.map(({ name }) => statfsSync(join(dirname(kubeconfig), "hosts", name)));
    const areRunning = pids.values().every((pid) => pid > 0);
    expectThat(areRunning, `a process is not running: ${JSON.stringify([servers, nodes])}`);
    return {
      memory: pids.values().reduce((sum, pid) => sum + memoryOf(pid).pss, 0),
      disk: disks.reduce((sum, { bfree, blocks, bsize }) => sum + (blocks - bfree) * bsize, 0),
    };
  }

  async #upgrade(): Promise<void> {
    this.#checkout = join(this.#work, "next");
    await this.#tri(["upgrade"]);
    const versions = await this.#tri(["version"]);
    expectThat(versions.includes(`Server Version: v${NEXT_VERSION}`), versions);
  }

  /** Each release has the other image of the backend, and so runs the migration. */
  async #release(): Promise<void> {
    this.#releases += 1;
    await this.#apply("8080", 0);
  }

  /** The new backend exits at its start. It has the image of the last release, so no migration prevents the rollback. */
  async #releaseBadly(): Promise<void> {
    await this.#release();
    const output = await this.#apply("none", 1);
    expectThat(output.includes("PORT must be a number") && output.includes("rolled back"), output);
  }

  #apply(port: string, expectedCode: number): Promise<string> {
    const variables = {
      RELEASE: String(this.#releases),
      BACKEND_VERSION: String(1 + (this.#releases % 2)),
      BACKEND_PORT: port,
    };
    return this.#tri(["apply", "--no-build", ...FILES], variables, expectedCode);
  }

  async #restore(): Promise<Announcement> {
    await this.#tri(["backup", "now", "-p", "blog"]);
    await sleep(BACKUP_AGE_MS);
    const output = await this.#tri(["backup", "restore", "-p", "blog", "--yes"]);
    const since = Date.parse(/Everything written since (\S+) is lost/.exec(output)?.[1] ?? "");
    expectThat(Number.isFinite(since), `the restore has announced no loss:\n${output}`);
    return { kinds: ["article", "upload"], since };
  }

  async #status(): Promise<ClusterStatus> {
    return JSON.parse(await this.#tri(["status", "-o", "json"]));
  }

  /** Returns both output streams, or only the standard output if that is JSON. */
  async #tri(args: readonly string[], variables = {}, expectedCode = 0): Promise<string> {
    const isOld = this.#checkout === join(this.#work, "old");
    // The old version would find the pinned runtime of this checkout on PATH.
    const env = {
      PATH: systemPath(),
      TRIREME_CLUSTER: CLUSTER,
      ...(!isOld && { TRIREME_NO_BUILD: "1" }),
      ...variables,
    };
    const options = { cwd: this.#work, env, timeoutMs: COMMAND_TIMEOUT_MS };
    const { code, stderr, stdout } = await run(join(this.#checkout, "tri"), args, options);
    expectThat(code === expectedCode, `tri ${args.join(" ")}: exit ${code}\n${stdout}${stderr}`);
    return args.includes("json") ? stdout : stdout + stderr;
  }
}
