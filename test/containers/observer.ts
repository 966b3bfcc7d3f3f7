import { readFileSync } from "node:fs";
import { join } from "node:path";
import { findProgram } from "@trireme/machine";
import type { StartedTriremeContainer, TriremeContainer } from "@trireme/testcontainers";
import type { Any, ClusterStatus } from "../e2e/cluster.ts";
import { expectThat } from "../e2e/process.ts";
import type { Sample } from "./checks.ts";

const MONITOR = "/opt/pod-monitor.mts";
const SAMPLES = "/tmp/samples";
const ETCDCTL = "/opt/etcdctl";

/** Observes the hosts from the cluster's container, with other programs than Trireme's. */
export class Observer {
  readonly #cluster: StartedTriremeContainer;
  #status!: ClusterStatus;

  private constructor(cluster: StartedTriremeContainer) {
    this.#cluster = cluster;
  }

  /** Adds the observer's programs to a container. */
  static equip(container: TriremeContainer): TriremeContainer {
    const content = readFileSync(join(import.meta.dirname, "pod-monitor.ts"));
    return container
      .withCopyContentToContainer([{ content, target: MONITOR }])
      .withBindMounts([{ source: findProgram("etcdctl")!, target: ETCDCTL, mode: "ro" }]);
  }

  static async start(cluster: StartedTriremeContainer): Promise<Observer> {
    const observer = new Observer(cluster);
    await observer.#exec("sh", "-c", `setsid --fork node ${MONITOR} >${SAMPLES} 2>/tmp/monitor.log`);
    observer.#status = JSON.parse(await observer.#exec("tri", "status", "-o", "json")) as ClusterStatus;
    return observer;
  }

  /** Returns all samples of pod-monitor.ts. */
  async samples(): Promise<Sample[]> {
    const lines = (await this.#exec("cat", SAMPLES)).split("\n").slice(0, -1);
    return lines.map((line) => JSON.parse(line) as Sample);
  }

  /** Returns whether the API of a server, or the agent of a node, accepts a connection within a second. */
  async isReachable(host: string): Promise<boolean> {
    const { address } = [...this.#status.servers, ...this.#status.nodes].find(({ name }) => name === host)!;
    const port = this.#cluster.servers.includes(host) ? 6443 : 10_250;
    return (await this.#cluster.exec(["timeout", "1", "bash", "-c", `</dev/tcp/${address}/${port}`])).exitCode === 0;
  }

  /** Throws unless all members of the store are healthy and have the same data at one revision. */
  async expectConsistentStore(): Promise<void> {
    const { endpoints, cacert, cert, key } = this.#status.etcd;
    const flags = ["--cacert", cacert, "--cert", cert, "--key", key, "--endpoints", endpoints.join(), "-w", "json"];
    const ask = async (...args: string[]) =>
      JSON.parse(await this.#exec(ETCDCTL, ...flags, "endpoint", ...args)) as Any[];
    await ask("health");
    const revision = Math.min(...(await ask("status")).map(({ Status }) => Number(Status.header.revision)));
    const hashes = (await ask("hashkv", `--rev=${revision}`)).map(({ HashKV }) => HashKV.hash);
    const areEqual = hashes.length === this.#cluster.servers.length && new Set(hashes).size === 1;
    expectThat(areEqual, `members differ at revision ${revision}: ${hashes.join(", ")}`);
  }

  async #exec(...command: string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await this.#cluster.exec(command);
    if (exitCode !== 0) throw new Error(`${command.join(" ")}: exit ${exitCode}\n${stdout}\n${stderr}`);
    return stdout;
  }
}
