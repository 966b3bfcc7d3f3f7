import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Finished, eventually, expectThat, must, run } from "../e2e/process.ts";
import { GATEWAY, type Identity, filesOf, has, namesOf } from "./project.ts";
import { type State, initialState } from "./scenario.ts";
import { PROBE, type Side } from "./sides.ts";
import type { Facts } from "./wanted.ts";

/** Longer than the timeout of a release. */
const COMMAND_MS = 360_000;

interface Container {
  readonly address: string;
  readonly name: string;
  /** Differs for each start. */
  readonly start: string;
}

/** The other project of a scenario, on the same side. */
interface Neighbour {
  readonly instance: Instance;
  readonly state: State;
}

/** Parses the output of probe.sh. */
export const parseLines = (text: string): Record<string, string> =>
  Object.fromEntries([...text.matchAll(/^([^\s=]+)=(.*)$/gm)].map(([, aspect, value]) => [aspect, value]));

/** One project on one side. */
export class Instance {
  private readonly side: Side;
  private readonly identity: Identity;
  private readonly cwd: string;
  private files: Record<string, string> = {};
  /** The containers of the last observation, and those before the current step. */
  private current: readonly Container[] = [];
  private previous: readonly Container[] = [];
  private crashed: readonly Container[] = [];

  constructor(side: Side, identity: Identity) {
    this.side = side;
    this.identity = identity;
    this.cwd = join(side.folder, identity.name);
    for (const name of ["bind", "site", "src"]) mkdirSync(join(this.cwd, name), { recursive: true });
    chmodSync(join(this.cwd, "bind"), 0o777);
  }

  /** Begins a step, and writes the files that it changes. */
  begin({ content, file }: State): void {
    const files = filesOf(this.identity, file, content);
    for (const [path, text] of Object.entries(files))
      if (text !== this.files[path]) writeFileSync(join(this.cwd, path), text);
    this.files = files;
    this.previous = this.current;
  }

  command(args: readonly string[]): Promise<Finished> {
    const { env, program, translate } = this.side;
    return run(program, translate(args), { cwd: this.cwd, env, input: "typed\n", timeoutMs: COMMAND_MS });
  }

  containersOf(service: string): Container[] {
    return this.current.filter(({ name }) => name === service);
  }

  /** Writes a file into the volumes of new containers. No start writes it, so it shows whether a volume was lost. */
  async mark(): Promise<void> {
    for (const { address } of this.current.filter(({ start }) => !this.previous.some((one) => one.start === start)))
      await eventually(`${address} writes`, async () =>
        expectThat((await this.request(address, ["mark"])) !== "", "no response"),
      );
  }

  /** Makes all containers of a service exit. */
  async crash(service: string, code: number): Promise<void> {
    this.crashed = this.containersOf(service);
    await this.send(service, "crash", String(code));
  }

  /** Calls probe.sh in all containers of a service, and returns the responses. */
  send(service: string, ...args: string[]): Promise<string[]> {
    return Promise.all(this.containersOf(service).map(({ address }) => this.request(address, args)));
  }

  /** Returns how many containers of a service run, or undefined while one starts or ends. */
  async running(service: string): Promise<string | undefined> {
    const facts = await this.observe(initialState([]), undefined);
    return facts && String(this.containersOf(service).length);
  }

  /** Describes the health of the project, and the checks that the containers of a service have seen. */
  async health(service: string): Promise<string> {
    const checks = await this.send(service, "checks");
    return [`${await this.side.unhealthy(this.identity.name)} unhealthy`, ...new Set(checks)].join(", ");
  }

  /** Returns what the containers and the published ports show, or undefined while a container starts or ends. */
  async observe(state: State, neighbour: Neighbour | undefined): Promise<Facts | undefined> {
    const { deployed } = state;
    const addresses = await this.side.addresses(this.identity.name);
    if (addresses === undefined) return undefined;
    const peers = [...this.targets(state, false), ...(neighbour?.instance.targets(neighbour.state, true) ?? [])];
    const responses = await Promise.all(addresses.map((address) => this.request(address, ["observe", ...peers])));
    const containers: Container[] = [];
    const values: Record<string, string[]> = {};
    for (const [i, response] of responses.entries()) {
      const { name, start, ...aspects } = parseLines(response);
      if (name === undefined || start === undefined || this.crashed.some((one) => one.start === start))
        return undefined;
      containers.push({ address: addresses[i]!, name, start });
      const started = this.previous.some((one) => one.start === start) ? "earlier" : "now";
      for (const [aspect, value] of Object.entries({ running: "yes", started, ...aspects }))
        (values[`${name} ${aspect}`] ??= []).push(value);
    }
    for (const one of deployed.filter((it) => has(it, "port", "loopback"))) {
      const network = has(one, "port") ? this.side.network : this.side.machine;
      values[`${one.name} published`] = [
        await this.request("127.0.0.1", ["name"], this.identity.firstPort + one.id, network),
      ];
    }
    this.current = containers;
    return Object.fromEntries(Object.entries(values).map(([key, list]) => [key, list.toSorted().join(" | ")]));
  }

  /** Returns the ways to this project that containers try, as `LABEL=HOST:PORT`. Only port 8080 is ever published. */
  private targets({ deployed }: State, isForeign: boolean): string[] {
    // A name of two services may resolve to either.
    const all = deployed.flatMap((one) => (isForeign ? [one.name] : namesOf(one, this.identity)));
    const names = all.filter((name) => all.indexOf(name) === all.lastIndexOf(name));
    const others = deployed.flatMap((one) => {
      const { id, name } = one;
      const host = isForeign ? this.containersOf(name)[0]?.address : name;
      return [
        ...(isForeign && host ? [`address:${name}=${host}:8081`] : []),
        ...(has(one, "port", "loopback") ? [`gateway:${name}=${GATEWAY}:${this.identity.firstPort + id}`] : []),
        ...(has(one, "port", "loopback") && host
          ? [`${has(one, "port") ? "public" : "private"}:${name}=${host}:8080`]
          : []),
      ];
    });
    return [...names.map((name) => `${name}=${name}:8081`), ...others];
  }

  /** Runs `watch` until the result is disposed. Its changes apply to a new folder below the watched one. */
  watch(service: string, folder: string) {
    const { env, program } = this.side;
    const child = spawn(program, ["watch", "--no-up", service], { cwd: this.cwd, env: { ...process.env, ...env } });
    const closed = once(child, "close");
    let output = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (output += String(data)));
    const local = join(this.cwd, "src", folder);
    mkdirSync(local);
    return {
      output: () => output,
      started: () => eventually("watch starts", () => expectThat(/Watch enabled|: watching/.test(output), output)),
      change: (line: string) => run("sh", ["-c", line], { cwd: local }),
      local: async () => (await must("busybox", ["sh", PROBE, "tree", local])).trim(),
      synced: () => this.send(service, "tree", `/app/${folder}`),
      async [Symbol.asyncDispose](): Promise<void> {
        child.kill("SIGKILL");
        await closed;
      },
    };
  }

  remove(): Promise<unknown> {
    return this.side.remove(this.identity.name);
  }

  /** Calls probe.sh over HTTP, which is far cheaper than an exec. Returns nothing if it is not reachable. */
  private async request(
    address: string,
    args: readonly string[],
    port = 8081,
    network = this.side.network,
  ): Promise<string> {
    const url = `http://${address}:${port}/cgi-bin/probe?${args.join()}`;
    const wget = ["busybox", "wget", "-Y", "off", "-qO-", url];
    const { code, stdout } = await run("nsenter", [`--net=${network()}`, ...wget], { timeoutMs: 30_000 });
    return code === 0 ? stdout.trim() : "";
  }
}
