import { mkdirSync, readdirSync } from "node:fs";

import { join } from "node:path";
import { Cluster } from "./cluster.ts";
import { Network } from "./network.ts";
import type { Reaper } from "./reaper.ts";
import type { Row } from "./report.ts";
import type { Environment, Scenario, StandaloneScenario } from "./scenario.ts";
import { type Result, Trial } from "./trial.ts";
import { until } from "./waiting.ts";

/** Leases expire at most this long after their last renewal. */
const LAST_LEASE_MS = 15_000;

/** Runs scenarios. Clusters are shared until a scenario fails. */
export class Campaign {
  private readonly reaper: Reaper;
  private readonly network: Network;
  private readonly shared = new Map<number, Cluster>();
  private own: Cluster[] = [];
  private count = 0;

  constructor(reaper: Reaper) {
    this.reaper = reaper;
    this.network = new Network(reaper.prefix);
  }

  /** Runs a scenario and returns its result, even if the scenario throws. */
  async run(scenario: Scenario | StandaloneScenario, round: number): Promise<Row> {
    const started = performance.now();
    const prefix = `${scenario.id.toLowerCase()}.${++this.count}/`;
    const head = { id: scenario.id, title: scenario.title, holds: scenario.holds, round };
    try {
      const result =
        scenario.members === undefined
          ? await scenario.run(this.environment(), prefix)
          : await this.runShared(scenario, prefix);
      const { violations, proofs, undecided } = result;
      const all = [...violations];
      if (proofs.length === 0) all.push("no proof that the fault happened");
      if (undecided > 0) all.push(`the histories of ${undecided} keys were too concurrent to check`);
      return { ...head, result, violations: all, seconds: (performance.now() - started) / 1000 };
    } catch (error) {
      const text = error instanceof Error ? `${error.message}` : String(error);
      if (process.env["VERBOSE"] !== undefined) console.error(error);
      return { ...head, violations: [text], seconds: (performance.now() - started) / 1000 };
    } finally {
      for (const cluster of this.own) await cluster.stop();
      this.own = [];
    }
  }

  private async runShared({ members, clockRate, run }: Scenario, prefix: string): Promise<Result> {
    const cluster =
      this.shared.get(members) ?? (await Cluster.start(this.network, this.folder(`c${members}`), members));
    this.shared.set(members, cluster);
    const trial = await Trial.start(cluster, prefix, clockRate);
    try {
      await run(trial);
      return await trial.finish();
    } finally {
      await trial.stop();
    }
  }

  private environment(): Environment {
    return {
      startCluster: async (size, flags) => {
        const cluster = await Cluster.start(this.network, this.folder("own"), size, flags);
        this.own.push(cluster);
        return cluster;
      },
      folder: (name) => this.folder(name),
    };
  }

  private folder(name: string): string {
    const dir = join(this.reaper.dir, `${name}-${++this.count}`);
    mkdirSync(dir, { recursive: true });
    return dir;
  }

  /** Returns the names and paths of the members' logs. */
  logs(): [string, string][] {
    const { dir } = this.reaper;
    return readdirSync(dir, { recursive: true, encoding: "utf8" })
      .filter((file) => file.endsWith("store.log"))
      .map((file) => [file.replaceAll("/", "-"), join(dir, file)]);
  }

  /** Stops the shared clusters: a failure may have left them in any state. */
  async reset(): Promise<void> {
    for (const cluster of this.shared.values()) await cluster.stop();
    this.shared.clear();
  }

  /** L1, T1: checks that all leases expired, then stops the shared clusters. */
  async close(): Promise<string[]> {
    const lines: string[] = [];
    for (const [size, cluster] of this.shared) {
      const what = `all leases expired in the cluster of ${size}`;
      try {
        const expired = async (): Promise<boolean> => (await cluster.members[0]!.connection.leases()) === 0;
        await until(what, expired, LAST_LEASE_MS);
        lines.push(`ok ${what}`);
      } catch (error) {
        lines.push(`not ok ${what}: ${(error as Error).message}`);
      }
      await cluster.stop();
    }
    return lines;
  }
}
