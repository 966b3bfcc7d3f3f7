/** This code cannot run beside processes older than release 0.3.0, so `tri upgrade` looks for them first. */
import { readFileSync } from "node:fs";
import { type Machine, PORTS, commandOf, knownServers, readHostFile, readLivePid } from "@trireme/machine";
import { createAccess } from "../access/access.ts";
import { cliError } from "../errors/problem.ts";
import { repoRoot } from "./programs.ts";
import { PACKAGE_ROOT, installedRelease } from "./release.ts";

const VERSION_TIMEOUT_MS = 5_000;

export interface RunningHost {
  readonly name: string;
  /** The command line of its supervisor, which shows release 0.2.0 without the API, and also on a node. */
  readonly supervisor?: readonly string[] | undefined;
  /** What a server returns for `/version`. Builds between 0.2.0 and 0.3.0 report 0.2.0. */
  readonly gitVersion?: string | undefined;
}

/** Returns the names of the hosts that are known to run a release older than 0.3.0. Pure. */
export function tooOld(hosts: readonly RunningHost[]): string[] {
  const old = hosts.filter(
    ({ supervisor = [], gitVersion = "" }) =>
      /\/supervisor\.mjs --spec=/.test(supervisor.join(" ")) || /\+trireme-0\.[0-2]\./.test(gitVersion),
  );
  return [...new Set(old.map(({ name }) => name))];
}

/** Throws if one of the hosts, or a server of their cluster, is too old. Skips those that are down. */
export async function requireUpgradable(hosts: readonly Machine[]): Promise<void> {
  const own = hosts.map(({ name, dir }) => ({
    name,
    supervisor: commandOf(readLivePid(`${dir}/run/supervisor.pid`)?.pid),
  }));
  const joined = hosts.find(({ dir }) => readHostFile(dir)?.phase === "joined");
  const old = tooOld([...own, ...(joined === undefined ? [] : await serversOf(joined))]);
  if (old.length === 0) return;
  throw cliError("conflict", `a release older than 0.3.0 runs on ${old.join(", ")}; nothing was restarted`, {
    fix: `upgrade all machines to release 0.3.0 first; its commit is in CHANGELOG.md. Here:\n${stepsBack()}`,
  });
}

function serversOf(host: Machine): Promise<RunningHost[]> {
  return Promise.all(
    knownServers(host.dir, readHostFile(host.dir)!).map(async ({ name, address }) => ({
      name,
      gitVersion: await requestVersion(host, address).catch(() => undefined),
    })),
  );
}

async function requestVersion(host: Machine, address: string): Promise<string | undefined> {
  const read = (file: string): string => readFileSync(`${host.dir}/pki/${file}`, "utf8");
  const identity = host.role === "server" ? "apiserver-client" : "node";
  const tls = { ca: read("ca.crt"), cert: read(`${identity}.crt`), key: read(`${identity}.key`) };
  const { client } = createAccess([`${address}:${PORTS.https}`], tls);
  try {
    const { body } = await client.raw("GET", "/version", { timeoutMs: VERSION_TIMEOUT_MS });
    return (JSON.parse(body.toString()) as { gitVersion?: string }).gitVersion;
  } finally {
    client.close();
  }
}

/** The files of this release are already installed, and install.sh refuses to replace them by older ones. */
function stepsBack(): string {
  const arch = installedRelease()?.arch;
  if (arch === undefined) return "git checkout COMMIT && ./tri upgrade";
  if (repoRoot() === PACKAGE_ROOT) return `dpkg -i trireme_0.3.0_${arch}.deb && tri upgrade`;
  return `rm ${repoRoot()}/release.json && sh install.sh trireme-0.3.0-linux-${arch}.tar.gz && tri upgrade`;
}
