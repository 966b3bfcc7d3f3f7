/** Keeps a registry from sending containerd to the addresses that only the node reaches. See DESIGN.md. */
import { lookup } from "node:dns/promises";
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { type Clock, errorFrom, ignoringSync, untilAborted } from "@trireme/base";
import { onlyProxyVariables } from "@trireme/contracts";
import { type Ranges, runTool, runtimeCgroupOf, tryTool, unifiedRoot } from "@trireme/machine";
import { CLOUD_SERVICES } from "./proxy/render.ts";

const TABLE = "inet trireme-pulls";
const REMOVAL = `add table ${TABLE}\ndelete table ${TABLE}\n`;
/** containerd may still follow a redirect after a pull was cancelled. */
const LINGER_MS = 2000;
/** Loopback, link-local addresses, and the metadata services of AWS and Google. */
const CLOSED_IPV6 = ["::1", "fe80::/10", "fd00:ec2::254", "fd20:ce::254"];
const DEFAULT_PORTS: Readonly<Record<string, number>> = { "http:": 80, "https:": 443 };
const SOCKS_PORT = 1080;
/** A pull waits this long for the names of registries, and then uses their last known addresses. */
const LOOKUP_MS = 2000;
/** In a container, older kernels count the levels of a cgroup from the machine's root, which is at most this far up. */
const HIDDEN_LEVELS = 8;

interface Endpoint {
  readonly host: string;
  readonly port: number;
}

export interface PullFilterOptions {
  readonly dir: string;
  /** Parent cgroup of all pods. */
  readonly cgroupParent: string;
  readonly ranges: Ranges;
  /** Records a Warning event on the Node. */
  readonly warn: (reason: string, message: string) => void;
  readonly clock: Clock;
}

/** Filters the connections of containerd, which follows each redirect, token issuer and layer URL of a registry. */
export class PullFilter {
  private readonly options: PullFilterOptions;
  /** The last known addresses of each name. */
  private readonly addresses = new Map<string, readonly string[]>();
  /** The names whose lookup still runs. It cannot be cancelled, and only one pull waits for it. */
  private readonly lookups = new Set<string>();
  private pulls = 0;
  private queue = Promise.resolve();

  constructor(options: PullFilterOptions) {
    this.options = options;
  }

  /** Removes the rules of an earlier agent, whose pulls have ended with it. */
  start(): void {
    void this.update();
  }

  /** Runs a pull behind the rules. They exist only meanwhile, since containerd also opens port-forwards to loopback. */
  async run<T>(pull: () => Promise<T>): Promise<T> {
    this.pulls += 1;
    await this.update();
    try {
      return await pull();
    } finally {
      this.options.clock.after(LINGER_MS, () => {
        if (--this.pulls === 0) void this.update();
      });
    }
  }

  /** Only warns of a failure, since a node that pulls nothing would be of no use. */
  private update(): Promise<void> {
    this.queue = this.queue.then(async () => {
      if (this.pulls === 0) return void (await tryTool("nft", ["-f", "-"], REMOVAL));
      await this.load().catch((error: unknown) => {
        const risk = "a registry can direct this node's requests to pods and to local ports";
        this.options.warn("PullsNotFiltered", `Failed to filter image pulls, so ${risk}: ${errorFrom(error).message}`);
      });
    });
    return this.queue;
  }

  private async load(): Promise<void> {
    const { cgroupParent, dir, ranges } = this.options;
    const group = `${runtimeCgroupOf(dirname(cgroupParent))}/containerd`;
    const root = unifiedRoot();
    if (root === undefined) throw new Error("the machine has not mounted cgroup v2");
    const path = join(root, group);
    if (readFileSync(`${path}/cgroup.procs`, "utf8") === "") throw new Error(`containerd does not run in ${path}`);
    const admitted = await Promise.all(configuredEndpoints(dir).map((one) => this.resolve(one)));
    await runTool(
      "nft",
      ["-f", "-"],
      renderRules(path, relative(root, path).split("/").length, ranges, admitted.flat()),
    );
  }

  private async resolve({ host, port }: Endpoint): Promise<Endpoint[]> {
    if (!this.lookups.has(host)) {
      this.lookups.add(host);
      const done = lookup(host, { all: true })
        .then((found) =>
          this.addresses.set(
            host,
            found.map(({ address }) => address),
          ),
        )
        .finally(() => this.lookups.delete(host));
      // A pull from this host reports the failure.
      await untilAborted(done, AbortSignal.timeout(LOOKUP_MS)).catch(() => undefined);
    }
    return (this.addresses.get(host) ?? []).map((address) => ({ host: address.replace(/%.*/, ""), port }));
  }
}

/** Returns the HTTP proxies, and the registries and mirrors of the setting `images.registries` or of the owner's files. */
function configuredEndpoints(dir: string): Endpoint[] {
  const folder = join(dir, "containerd/certs.d");
  const registries = (ignoringSync("ENOENT", () => readdirSync(folder)) ?? []).flatMap((name) => {
    const file = join(folder, name, "hosts.toml");
    const text = existsSync(file) ? readFileSync(file, "utf8") : "";
    const urls = [...text.matchAll(/^\s*(?:server\s*=\s*|\[host\.)["']([^"']+)["']/gm)].map(([, url]) => url!);
    return [name, ...urls].flatMap((url) => endpointOf(url, "https"));
  });
  const proxies = Object.entries(onlyProxyVariables(process.env)).filter(([name]) => /^http/i.test(name));
  return [...registries, ...proxies.flatMap(([, url = ""]) => endpointOf(url, "http"))];
}

function endpointOf(text: string, scheme: string): Endpoint[] {
  const url = URL.parse(text.includes("://") ? text : `${scheme}://${text}`);
  if (!url?.hostname) return [];
  const port = Number(url.port) || (DEFAULT_PORTS[url.protocol] ?? SOCKS_PORT);
  return [{ host: url.hostname.replace(/^\[(.*)\]$/, "$1"), port }];
}

/** Renders the transaction that replaces the table. Its rules run after the translation of Services. Pure. */
function renderRules(cgroup: string, level: number, ranges: Ranges, admitted: readonly Endpoint[]): string {
  const { podCidr, serviceCidr } = ranges;
  const toPort = (ports: string | number): string => `meta l4proto tcp ct original proto-dst ${ports}`;
  const toAddress = (host: string): string => `ct original ${host.includes(":") ? "ip6" : "ip"} daddr ${host}`;
  const closed = (addresses: readonly string[]): string[] => addresses.map((one) => `${toAddress(one)} goto refuse`);
  const match = (hidden: number): string =>
    `socket cgroupv2 level ${level + hidden} "${relative("/sys/fs/cgroup", cgroup)}"`;
  const chains = {
    refuse: ["reject with icmp type prot-unreachable", "reject with icmpv6 type admin-prohibited"],
    runtime: [
      ...admitted.map(({ host, port }) => `${toAddress(host)} ${toPort(port)} accept`),
      ...closed([podCidr, serviceCidr]),
      // Name servers are often on loopback or at a link-local address.
      `${toPort(53)} accept`,
      ...closed(["127.0.0.0/8", ...CLOUD_SERVICES, ...CLOSED_IPV6]),
      // The sites of the cluster are public, and one of them may be a registry.
      `${toPort("{ 80, 443 }")} accept`,
      `ip daddr ${podCidr} goto refuse`,
      "fib daddr type local goto refuse",
    ],
    output: [
      "type filter hook output priority filter",
      "meta l4proto != tcp accept",
      "ct state != new accept",
      ...Array.from({ length: HIDDEN_LEVELS + 1 }, (_, hidden) => `${match(hidden)} goto runtime`),
    ],
  };
  const lines = Object.entries(chains).flatMap(([name, rules]) => [`chain ${name} {`, ...rules, "}"]);
  return [REMOVAL, `table ${TABLE} {`, ...lines, "}", ""].join("\n");
}
