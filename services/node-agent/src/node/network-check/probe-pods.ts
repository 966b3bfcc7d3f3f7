import { once } from "node:events";
import { existsSync } from "node:fs";
import { readFile, readdir } from "node:fs/promises";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { type Ipv4, parseIpv4 } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { runTool } from "@trireme/machine";
import { startProgram } from "@trireme/system";
import { runCniPlugin } from "../../traffic/network/cni.ts";
import { CONFLIST_FILE } from "../../traffic/network/pod-network.ts";
import { type Attempt, attempt } from "./attempt.ts";

/** The port on which every probe accepts connections. */
export const PROBE_PORT = 8080;

/** The ends of the link to the probe that plays a client outside the cluster. */
const LINK = { device: "trireme-check", node: "169.254.84.0", client: "169.254.84.1" as Ipv4 };
const ID_PREFIX = "trireme-check-";
/** Ends a probe that its check has not closed. */
const LIFETIME_MS = 120_000;

/** Prints a line once it listens, and a line of results for each line of attempts. Exits when its input is closed. */
const PROGRAM = `
const attempt = ${attempt};
require("net").createServer((one) => one.on("error", () => {}).end()).listen(${PROBE_PORT}, "0.0.0.0", () => console.log());
require("readline").createInterface({ input: process.stdin }).on("close", () => process.exit())
  .on("line", async (line) => console.log(JSON.stringify(await Promise.all(JSON.parse(line).map(attempt)))));`;

/** A process in a network namespace of its own. */
export interface Probe {
  readonly address: Ipv4;
  /** Makes the attempts concurrently. Returns why each failed, or null. */
  send(attempts: readonly Attempt[]): Promise<(string | null)[]>;
}

/** Registers work that undoes a step. The caller runs it in reverse order. */
export type Defer = (undo: () => Promise<unknown>) => void;

/**
 * Creates probes. A probe pod is attached with the same CNI plugin and configuration as a pod, but needs no image and no
 * object in the API. The kernel removes its namespace and devices when its process exits.
 */
export class ProbePods {
  private readonly dir: string;
  private count = 0;

  /** `dir` is the node's data directory. */
  constructor(dir: string) {
    this.dir = dir;
  }

  /** Starts a probe in the pod network. */
  async startPod(defer: Defer): Promise<Probe> {
    const id = `${ID_PREFIX}${process.pid}-${this.count++}`;
    const { pid, send } = await startProcess(defer);
    const netns = `/proc/${pid}/ns/net`;
    defer(() => this.cni("DEL", id, existsSync(netns) ? netns : ""));
    const { ips } = (await this.cni("ADD", id, netns)) as { ips: { address: string }[] };
    return { address: parseIpv4(ips[0]?.address.split("/")[0])!, send };
  }

  /** Starts a probe on a link of its own, so that firewalls treat its packets like those of another machine. */
  async startClient(defer: Defer): Promise<Probe> {
    const { client, device, node } = LINK;
    const { pid, send } = await startProcess(defer);
    await runTool("ip", ["link", "add", device, "type", "veth", "peer", "name", "eth0", "netns", `${pid}`]);
    // The kernel removes a namespace asynchronously, which would be too late for the next check.
    defer(() => runTool("ip", ["link", "del", device]));
    await runTool("ip", ["-batch", "-"], `address add ${node}/31 dev ${device}\nlink set ${device} up\n`);
    const inside = `address add ${client}/31 dev eth0\nlink set eth0 up\nroute add default via ${node}\n`;
    await runTool("nsenter", [`--net=/proc/${pid}/ns/net`, "ip", "-batch", "-"], inside);
    return { address: client, send };
  }

  /** Releases the addresses that probe pods held when an earlier agent was killed. Returns their number. */
  async releaseStale(): Promise<number> {
    const leases = join(this.dir, "ipam/trireme");
    const files = existsSync(leases) ? (await readdir(leases)).filter((name) => parseIpv4(name)) : [];
    // A pod may release its address meanwhile.
    const texts = await Promise.all(files.map((name) => readFile(join(leases, name), "utf8").catch(() => "")));
    const stale = texts.map((text) => text.split(/\s/)[0]!).filter((id) => id.startsWith(ID_PREFIX));
    for (const id of stale) await this.cni("DEL", id, "");
    return stale.length;
  }

  private async cni(command: "ADD" | "DEL", id: string, netns: string): Promise<unknown> {
    const list = await readFile(join(this.dir, "cni", CONFLIST_FILE), "utf8");
    const { plugins, ...network } = JSON.parse(list) as { plugins: object[] };
    return runCniPlugin("bridge", { command, id, netns }, { ...network, ...plugins[0] });
  }
}

async function startProcess(defer: Defer): Promise<Pick<Probe, "send"> & { pid: number }> {
  const child = startProgram(["unshare", "--net", process.execPath, "-e", PROGRAM], {
    stdio: ["pipe", "pipe", "ignore"],
    timeout: LIFETIME_MS,
  });
  await once(child, "spawn");
  const exited = once(child, "close");
  defer(() => {
    child.kill("SIGKILL");
    return exited;
  });
  child.stdin.on("error", () => undefined); // `read` reports the exit.
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const read = async (): Promise<string> => {
    const { done, value } = await lines.next();
    if (done) throw new TriremeError("InternalError", `the probe process exited: ${(await exited).join(" ").trim()}`);
    return value;
  };
  await read();
  const send: Probe["send"] = async (attempts) => {
    child.stdin.write(`${JSON.stringify(attempts)}\n`);
    return JSON.parse(await read()) as (string | null)[];
  };
  return { pid: child.pid!, send };
}
