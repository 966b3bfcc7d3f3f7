/** A real mail server (aiosmtpd) and a webhook that verifies signatures, for tests of notifications. */
import { type ChildProcess, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Alert } from "@trireme/api";
import { ROOT } from "../cluster.ts";
import { expectThat, must, within } from "../process.ts";

export interface Received {
  readonly via: "mail" | "webhook" | "heartbeat";
  /** The recipients, or the path. */
  readonly to: string;
  readonly title: string;
  readonly text: string;
  /** When it arrived, in milliseconds since the epoch. */
  readonly at: number;
  /** Only of a webhook. */
  readonly alerts?: readonly (Alert & { readonly namespace: string })[];
}

export class Receivers {
  /** In the order of arrival. */
  readonly received: Received[] = [];
  readonly address: string;
  /** With a certificate, `starttls`, `smtps` and `cleartextLogin` accept the user `tri` with the password `p@ss`. */
  ports: Readonly<Record<string, number>> = {};
  private readonly signingKey = `whsec_${randomBytes(24).toString("base64")}`;
  private readonly child: ChildProcess;
  private errors = "";

  /** Starts them on a new host of a local cluster. */
  static async onHost(cluster: string, host = "receivers1"): Promise<Receivers> {
    const tri = join(ROOT, "tri");
    const address = (await must(tri, ["host", "add", host, "--cluster", cluster])).trim().split(" ").at(-1)!;
    return new Receivers(address, [tri, "host", "exec", "--cluster", cluster, host, "--"], []).ready();
  }

  static onLoopback(certFile: string, keyFile: string): Promise<Receivers> {
    return new Receivers("127.0.0.1", [], [certFile, keyFile]).ready();
  }

  private constructor(address: string, prefix: readonly string[], certificate: readonly string[]) {
    this.address = address;
    const script = ["/usr/bin/python3", join(import.meta.dirname, "receivers.py"), address, this.signingKey];
    const [program, ...args] = [...prefix, ...script, ...certificate];
    this.child = spawn(program!, args, { stdio: ["ignore", "pipe", "pipe"] });
    this.child.stderr!.on("data", (text) => (this.errors += text));
    createInterface({ input: this.child.stdout! }).on("line", (line) => {
      const value = JSON.parse(line) as Received | Pick<Receivers, "ports">;
      if ("ports" in value) this.ports = value.ports;
      else this.received.push({ ...value, at: Date.now() });
    });
  }

  mailUrl(recipient: string): string {
    return `smtp://${this.address}:${this.ports["smtp"]}?to=${recipient}`;
  }

  webhookUrl(path: string): string {
    return `http://${this.address}:${this.ports["http"]}${path}#${this.signingKey}`;
  }

  heartbeatUrl(path: string): string {
    return `heartbeat+http://${this.address}:${this.ports["http"]}${path}`;
  }

  /** Returns the messages for a recipient or a path. */
  to(recipient: string): Received[] {
    return this.received.filter(({ to }) => to === recipient);
  }

  /** Waits for a message whose text matches. */
  waitFor(recipient: string, text: RegExp, timeoutMs = 120_000): Promise<Received> {
    return within(timeoutMs, `a message ${text} to ${recipient}`, () => {
      const found = this.to(recipient).find((one) => text.test(one.text));
      expectThat(found !== undefined, JSON.stringify(this.received, null, 1));
      return found;
    });
  }

  async stop(): Promise<void> {
    if (this.child.kill()) await once(this.child, "exit");
  }

  private async ready(): Promise<this> {
    await within(60_000, "the receivers listen", () => expectThat("http" in this.ports, this.errors));
    return this;
  }
}
