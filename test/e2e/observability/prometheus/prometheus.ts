import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, cpSync, mkdtempSync, openSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import { type Any, ROOT, kubectl, triOk } from "../../cluster.ts";
import { expectThat, must, eventually } from "../../process.ts";

const RULES = join(ROOT, "deploy/prometheus/rules");

/** Scale factors that shorten the `for` durations and range selectors of the alerting rules. */
const WAITS = 1 / 60;
const RANGES = 1 / 40;

/** A port that is unused on nodes. */
const PORT = 19_075;

/** One sample of a query result. */
export interface Sample {
  readonly metric: Readonly<Record<string, string>>;
  readonly value: readonly [number, string];
}

/** Returns the rules with all `for` durations and `[range]`s scaled. Thresholds are unchanged. */
export function scaleDurations(rules: string): string {
  const seconds = (text: string): number => Number(text.slice(0, -1)) * { s: 1, m: 60, h: 3600 }[text.at(-1)!]!;
  const scaled = (text: string, by: number): string => `${Math.max(1, Math.ceil(seconds(text) * by))}s`;
  const document = parse(rules) as { groups: { rules: Any[] }[] };
  for (const { rules: all } of document.groups) {
    for (const rule of all) {
      if (rule.for !== undefined) rule.for = scaled(rule.for, WAITS);
      rule.expr = rule.expr.replaceAll(/\[(\d+[smh])\]/g, (_: string, range: string) => `[${scaled(range, RANGES)}]`);
    }
  }
  return stringify(document);
}

/** Debian's Prometheus with the configuration that `tri metrics prometheus-config` prints. */
export class Prometheus {
  readonly dir = mkdtempSync(join(tmpdir(), "prometheus-"));
  private url = "";
  private child: ChildProcess | undefined;

  /**
   * Writes the configuration, checks it with promtool, and starts Prometheus in a node's network namespace, where pods
   * are reachable.
   */
  async start({ netns, address }: { netns: string; address: string }): Promise<void> {
    this.url = `http://${address}:${PORT}`;
    writeFileSync(join(this.dir, "token"), await kubectl("create", "token", "prometheus", "-n", "monitoring"));
    const config = parse(await triOk("metrics", "prometheus-config", "--static")) as Any;
    config.global = { scrape_interval: "2s", scrape_timeout: "2s", evaluation_interval: "1s" };
    writeFileSync(join(this.dir, "prometheus.yml"), stringify(config));
    cpSync(RULES, join(this.dir, "rules"), { recursive: true });
    await must("promtool", ["check", "config", join(this.dir, "prometheus.yml")]);
    for (const file of readdirSync(RULES)) {
      writeFileSync(join(this.dir, "rules", file), scaleDurations(readFileSync(join(RULES, file), "utf8")));
    }
    const log = openSync(join(this.dir, "log"), "a");
    const { host } = new URL(this.url);
    const flags = [`--web.listen-address=${host}`, "--storage.tsdb.path=data", "--config.file=prometheus.yml"];
    // `nsenter` execs Prometheus, so the child's PID is that of Prometheus.
    const command = [`--net=/run/netns/${netns}`, `--wd=${this.dir}`, "prometheus", ...flags];
    this.child = spawn("nsenter", command, { stdio: ["ignore", log, log] });
    closeSync(log);
    await eventually("prometheus responds", async () => {
      expectThat((await fetch(`${this.url}/-/ready`)).ok, readFileSync(join(this.dir, "log"), "utf8").slice(-2000));
    });
  }

  async stop(): Promise<void> {
    if (this.child?.exitCode === null) {
      const ended = once(this.child, "exit");
      this.child.kill("SIGKILL");
      await ended;
    }
    rmSync(this.dir, { recursive: true });
  }

  /** Returns the samples of an instant query. Throws if the query is invalid. */
  async query(expr: string): Promise<readonly Sample[]> {
    const response = await fetch(`${this.url}/api/v1/query?${new URLSearchParams({ query: expr }).toString()}`);
    const body = (await response.json()) as Any;
    if (body.status !== "success") throw new Error(`${expr}: ${body.error}`);
    return body.data.result;
  }

  /** Returns the scrape targets: job, address, and the last error. */
  async targets(): Promise<readonly { job: string; url: string; health: string; error: string }[]> {
    const body = (await (await fetch(`${this.url}/api/v1/targets?state=active`)).json()) as Any;
    return body.data.activeTargets.map((one: Any) => ({
      job: one.labels.job,
      url: one.scrapeUrl,
      health: one.health,
      error: one.lastError,
    }));
  }

  /** Returns the alerts in `state` as sorted `<name> <object>` strings, with the `Trireme` name prefix removed. */
  async alerts(state: "firing" | "pending"): Promise<readonly string[]> {
    const body = (await (await fetch(`${this.url}/api/v1/alerts`)).json()) as Any;
    return body.data.alerts
      .filter((one: Any) => one.state === state)
      .map(nameOf)
      .toSorted();
  }
}

function nameOf({ labels, annotations }: Any): string {
  for (const key of ["summary", "description", "runbook"]) {
    if (!annotations[key]) throw new Error(`${labels.alertname} has no ${key}`);
  }
  const about = labels.node && labels.alertname === "TriremeNodeNotReady" ? labels.node : undefined;
  const what = about ?? labels.id ?? labels.persistentvolumeclaim ?? labels.verb ?? labels.instance ?? "";
  return `${labels.alertname.replace("Trireme", "")} ${what}`.trim();
}
