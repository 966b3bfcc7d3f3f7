import { existsSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../e2e/cluster.ts";
import { must } from "../e2e/process.ts";
import { lastRelease } from "../last-release.ts";
import { NEXT_VERSION } from "../next-build.ts";
import type { TestMachine } from "./lab.ts";

const RELEASE_MS = 600_000;
export const ARCH = process.arch === "x64" ? "amd64" : process.arch;
let built: Promise<string> | undefined;

/** Builds this checkout's release for this machine, once, unless TRIREME_TEST_RELEASE names one. Returns its folder. */
export function releaseDir(): Promise<string> {
  built ??= (async () => {
    const given = process.env["TRIREME_TEST_RELEASE"];
    if (given) return given;
    const dir = join(ROOT, ".build/test-release");
    await must(join(ROOT, "tri"), ["dev", "release", "--arch", ARCH, "--out", dir], { timeoutMs: RELEASE_MS });
    return dir;
  })();
  return built;
}

/** Installs the release's Debian package and its dependencies with apt. */
export async function install(machine: TestMachine): Promise<void> {
  const dir = await releaseDir();
  const file = readdirSync(dir).find((name) => name.endsWith(".deb"));
  await machine.put(join(dir, file!), "/var/tmp/trireme.deb");
  await machine.ok("apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y /var/tmp/trireme.deb", {
    timeoutMs: RELEASE_MS,
  });
}

/** Builds the release of this checkout as {@link NEXT_VERSION}. Returns its folder. */
export async function nextReleaseDir(): Promise<string> {
  const dir = join(ROOT, ".build/test-release-upgrade");
  const flags = ["--no-npm", "--arch", ARCH, "--as", NEXT_VERSION, "--out", dir];
  await must(join(ROOT, "tri"), ["dev", "release", ...flags], { timeoutMs: RELEASE_MS });
  return dir;
}

/** Builds the last release from its commit, unless an earlier run has, or else this checkout. Returns its folder. */
export async function lastReleaseDir(): Promise<string> {
  const commit = lastRelease()?.commit;
  if (commit === undefined) return releaseDir();
  const dir = join(ROOT, ".tools/releases", commit);
  if (existsSync(`${dir}/SHA256SUMS`)) return dir;
  const clone = mkdtempSync(join(tmpdir(), "trireme-release-"));
  try {
    await must("git", ["clone", "--shared", "--no-checkout", ROOT, clone]);
    await must("git", ["-C", clone, "checkout", commit]);
    await must(join(clone, "tri"), ["dev", "release", "--arch", ARCH, "--out", dir], { timeoutMs: RELEASE_MS });
  } finally {
    rmSync(clone, { recursive: true, force: true });
  }
  return dir;
}

/** Prints the state that Trireme must restore. */
export const SNAPSHOT = String.raw`
  ps -eo comm= | grep -E '^(node|MainThread|containerd|haproxy|nats|pause|hello|nft|ip$|pasta|passt)' | sort
  findmnt -rn -o TARGET | grep -vE '^/run/(user|credentials)/' | sort
  ip -brief link | cut -d' ' -f1; ip route; ip netns list
  nft list tables; iptables-save | grep -v '^#' | sed 's/\[.*\]$//'
  systemctl list-units --all --plain --no-legend 'trireme*'
  find /sys/fs/cgroup /etc /opt /run /usr /var -path ${ROOT} -prune -o -path /var/tmp -prune -o \
    \( -iname '*trireme*' -o -name tri -o -name 'tri.*' -o -name _tri -o -path '/run/containerd*' -o -path '/var/lib/cni*' \) -print -prune | sort`;
