// Runs the node agent without an API server, for tests. See node-harness.ts.
import type { ChildProcess } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import type { Container, Pod, PodStatus } from "@trireme/api";
import type { NodeHost } from "./node-host.ts";

const HARNESS = fileURLToPath(new URL("node-harness.ts", import.meta.url));

/** An agent process running on a test host. */
export class Agent {
  readonly statuses = new Map<string, PodStatus>();
  readonly messages: Record<string, unknown>[] = [];
  private readonly process: ChildProcess;
  private changed: () => void = () => {};

  constructor(host: NodeHost, podCidr: string, env: Record<string, string> = {}) {
    const assignments = Object.entries(env).map(([name, value]) => `${name}=${value}`);
    const args = [process.execPath, HARNESS, host.dir, host.address, host.cgroupParent, podCidr];
    this.process = host.spawn("env", [...assignments, ...args], {
      stderr: process.env["DEBUG"] ? "inherit" : "ignore",
    });
    createInterface({ input: this.process.stdout! }).on("line", (line) => {
      const message = JSON.parse(line) as { name?: string; status?: PodStatus };
      this.messages.push(message as Record<string, unknown>);
      if (message.status !== undefined) this.statuses.set(message.name!, message.status);
      this.changed();
    });
  }

  send(command: object): void {
    this.process.stdin!.write(`${JSON.stringify(command)}\n`);
  }

  /** Waits until `find` returns a value, re-evaluating it after each message from the agent. */
  async until<T>(condition: string, find: () => T | undefined | false, ms = 60_000): Promise<T> {
    const deadline = Date.now() + ms;
    for (;;) {
      const value = find();
      if (value !== undefined && value !== false) return value;
      if (Date.now() > deadline) {
        const last = JSON.stringify([...this.statuses.entries()].slice(-3));
        throw new Error(`waited ${ms} ms for: ${condition}; last statuses: ${last}`);
      }
      await new Promise<void>((resolve) => {
        this.changed = resolve;
        setTimeout(resolve, 200);
      });
    }
  }

  ready(): Promise<unknown> {
    return this.until("the agent", () => this.messages.some((message) => message["ready"] === true));
  }

  podReady(name: string, ms?: number): Promise<PodStatus> {
    return this.until(`${name} ready`, () => this.isReady(name) && this.statuses.get(name)!, ms);
  }

  isReady(name: string): boolean {
    return this.statuses.get(name)?.conditions?.find((c) => c.type === "Ready")?.status === "True";
  }

  /** Idempotent. */
  async kill(): Promise<void> {
    if (this.process.killed) return;
    const ended = new Promise((resolve) => this.process.once("exit", resolve));
    this.process.kill("SIGKILL");
    await ended;
  }
}

/** Returns a single-container pod. The image defaults to busybox, which is preloaded on every test host. */
export function podOf(name: string, change: Partial<Container>, spec: Partial<Pod["spec"]> = {}): Pod {
  const container: Container = { name: "c", image: "local.test/busybox:1", imagePullPolicy: "IfNotPresent", ...change };
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name, namespace: "default", uid: `uid-${name}`, labels: { app: name } },
    spec: { nodeName: "n1", terminationGracePeriodSeconds: 1, ...spec, containers: [container] },
  };
}
