/** A cluster with a mail and a webhook channel, as the person who receives its messages uses it. */
import { appendFileSync, mkdirSync, writeFileSync } from "node:fs";
import { loadavg } from "node:os";
import { dirname, join } from "node:path";
import type { Alert, HealthReport } from "@trireme/api";
import { sentenceOf } from "@trireme/health";
import { expect } from "vitest";
import { type Any, apiRequest } from "../api-request.ts";
import { CLUSTER, type ClusterStatus, ROOT, adminCredentials } from "../cluster.ts";
import { type Finished, type RunOptions, eventually, run, within } from "../process.ts";
import { type Received, Receivers } from "./receivers.ts";

export const NAME = `${CLUSTER.slice(0, 14)}-bad`;
export const DIR = `/var/lib/trireme/${NAME}`;
/** The messages, the output of their fixes, and the times. */
const TRANSCRIPT = join(ROOT, ".build/reports/faults.txt");
const MAIL = "ops@example.com";
const HOOK = "/hook";
/** Generous bounds. A node reports disk pressure for five minutes after its end. */
const WAIT_MS = { firing: 180_000, resolved: 480_000 };

export function tri(args: readonly string[], { env, ...options }: RunOptions = {}): Promise<Finished> {
  const all = { cwd: ROOT, timeoutMs: 600_000, ...options, env: { TZ: "UTC", ...env } };
  return run(join(ROOT, "tri"), args.toSpliced(end(args), 0, "--cluster", NAME), all);
}

const end = (args: readonly string[]): number => (args.includes("--") ? args.indexOf("--") : args.length);

export async function ok(args: readonly string[], options: RunOptions = {}): Promise<string> {
  const { code, stdout, stderr } = await tri(args, options);
  expect(code, `tri ${args.join(" ")}: ${stdout}${stderr}`).toBe(0);
  return stdout;
}

export const status = async (): Promise<ClusterStatus> => JSON.parse(await ok(["status", "-o", "json"]));

export async function get(path: string, address?: string): Promise<Any> {
  const { server, ...identity } = await adminCredentials(`${DIR}/admin.kubeconfig`);
  const { status: code, body } = await apiRequest(address ?? server, identity, { method: "GET", path });
  expect(code, path).toBe(200);
  return body;
}

/** Runs a command that a message has named, and returns all of its output. */
export async function type(command: string | undefined, code = 0): Promise<string> {
  const [program, ...args] = command!.split(" ");
  const done = await tri(args);
  appendFileSync(TRANSCRIPT, `$ ${command}\n${done.stderr}${done.stdout}\n`);
  expect([program, done.code], done.stdout + done.stderr).toEqual(["tri", code]);
  return done.stdout + done.stderr;
}

export interface Incident extends Alert {
  readonly namespace: string;
  /** The text of the mail. */
  readonly text: string;
  /** The number of messages that each channel had sent before. */
  readonly after: readonly number[];
}

export class OnCall {
  readonly figures: string[] = [];
  readonly receivers: Receivers;
  /** The keys of the causes that tests have brought about. */
  private readonly expected = new Set<string>();

  static async start(): Promise<OnCall> {
    mkdirSync(dirname(TRANSCRIPT), { recursive: true });
    writeFileSync(TRANSCRIPT, "");
    const receivers = await Receivers.onHost(NAME);
    for (const url of [receivers.mailUrl(MAIL), receivers.webhookUrl(HOOK)]) await ok(["notify", "add", url]);
    return new OnCall(receivers);
  }

  private constructor(receivers: Receivers) {
    this.receivers = receivers;
  }

  /**
   * Waits for the mail and the webhook about a fault that has just begun, or began at `since`. `key` is the namespace
   * and id of its alert.
   */
  async paged(key: string, sentence: RegExp, since = Date.now()): Promise<Incident> {
    this.expected.add(key);
    const after = [HOOK, MAIL].map((to) => this.receivers.to(to).filter(({ at }) => at < since).length);
    const alert = await within(WAIT_MS.firing, `a webhook about ${key}`, () => {
      const alerts = this.receivers.to(HOOK).flatMap((one, i) => (i < after[0]! ? [] : one.alerts!));
      return alerts.find((one) => keyOf(one) === key) ?? expect.fail(this.titles());
    });
    const mail = await this.arrived({ ...alert, after }, "firing", since);
    expect(mail.text).toMatch(sentence);
    expect(mail.text).toContain(`Fix: ${alert.fix}\n`);
    return { ...alert, text: mail.text, after };
  }

  /** Checks that the report, `status`, `ps`, `why` and the metrics agree on an alert. */
  async shownEverywhere(key: string, sentence: RegExp): Promise<void> {
    const [namespace, id] = key.split(/\/(.*)/) as [string, string];
    const report: HealthReport = await get(`/apis/trireme.dev/v1/namespaces/${namespace}/healthreports/${namespace}`);
    const alert = report.alerts?.find((one) => one.id === id) ?? expect.fail(JSON.stringify(report));
    const line = sentenceOf(alert, Date.now(), "UTC");
    expect(line).toMatch(sentence);
    for (const args of [["status"], ["ps", "-n", namespace], ["why", "-n", namespace]]) {
      const { stdout, stderr } = await tri(args);
      expect(stdout + stderr, args[0]).toContain(`${line}\n`);
    }
    const { elections, servers } = await status();
    const { address } = servers.find(({ name }) => name === elections["controllers"])!;
    expect(await get("/metrics", `${address}:8443`)).toContain(
      `tri_alert{namespace="${namespace}",id="${id}",type="${alert.type}"`,
    );
  }

  /** Waits for the messages about the end of a fault that has just been repaired. Each must be the second one. */
  async resolved(incident: Incident): Promise<void> {
    await this.arrived(incident, "resolved", Date.now());
    for (const messages of this.about(incident))
      expect(
        messages.map(({ title }) => title.includes("Resolved: ")),
        this.titles(),
      ).toEqual([false, true]);
  }

  /** Returns the messages about a cause that no test has brought about. */
  falseAlarms(): string[] {
    const alarms = this.receivers.to(HOOK).filter(({ alerts = [] }) => {
      const causes = alerts.filter(({ cause }, i) => i === 0 || cause === undefined);
      return causes.some((alert) => !this.expected.has(keyOf(alert)));
    });
    return alarms.map(({ text }) => text);
  }

  async stop(): Promise<void> {
    await this.receivers.stop();
    const mails = this.receivers.to(MAIL).map(({ title, text }) => `Subject: ${title}\n\n${text}\n`);
    appendFileSync(TRANSCRIPT, [...mails, ...this.figures].join("\n"));
  }

  /** Waits for the first or second message of both channels, records its delay, and returns the mail. */
  private async arrived(incident: Pick<Incident, "summary" | "after">, what: keyof typeof WAIT_MS, since: number) {
    const [hook, mail] = await within(WAIT_MS[what], `${what}: ${incident.summary}`, () =>
      this.about(incident).map((all) => all[what === "firing" ? 0 : 1] ?? expect.fail(this.titles())),
    );
    const seconds = Math.round((Math.max(hook!.at, mail!.at) - since) / 1000);
    this.figures.push(`${what} after ${seconds} s, at a load of ${loadavg()[0]!.toFixed(1)}: ${incident.summary}`);
    process.stdout.write(`${this.figures.at(-1)}\n${mail!.text}\n`);
    return mail!;
  }

  private about({ summary, after }: Pick<Incident, "summary" | "after">): Received[][] {
    return [HOOK, MAIL].map((to, i) =>
      this.receivers
        .to(to)
        .slice(after[i])
        .filter(({ text }) => text.includes(summary)),
    );
  }

  private titles(): string {
    return `received: ${this.receivers
      .to(MAIL)
      .map(({ title }) => title)
      .join(" | ")}`;
  }
}

const keyOf = ({ namespace, id }: Pick<Incident, "namespace" | "id">): string => `${namespace}/${id}`;

/** Waits until no report has an alert. */
export function withoutAlerts(): Promise<void> {
  return eventually("no alert is left", async () => {
    const { items } = await get("/apis/trireme.dev/v1/healthreports");
    expect(items.flatMap(({ alerts = [] }: HealthReport) => alerts)).toEqual([]);
  });
}
