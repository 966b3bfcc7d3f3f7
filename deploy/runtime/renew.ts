/** `tri dev runtime`: pins the versions that Debian and npm have now, and prints the changes. See README.md. */
import { hash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { gunzipSync } from "node:zlib";
import { errorFrom } from "@trireme/base";
import { replaceFile, runProgram, tryProgramSync } from "@trireme/system";
import { PINS_FILE, SUITE, formatPin, readPins } from "../patroni/packages.ts";
import { debianMirror, download } from "./download.ts";
import { installPins } from "./fetch.ts";
import { needsOf } from "./glibc.ts";
import { LOCK_FILE, type NpmPin, type PinnedPackage, installedPath, readLock } from "./lock.ts";
import { downloadPin, snapshotUrl } from "./sources.ts";

const KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg";

/** RHEL 9 has glibc 2.34, and apt and systemd depend on libseccomp. */
const AVAILABLE = /^(GLIBC_2\.([12]?\d|3[0-4])(\.\d+)?|lib(pthread|resolv|dl|seccomp)\.so\.\d)$/;

/** Returns the text of a suite's InRelease. Throws unless a key of the keyring has signed it. */
export async function readRelease(suiteUrl: string, work: string): Promise<string> {
  await download(`${suiteUrl}/InRelease`, `${work}/InRelease`);
  const command = ["gpgv", "--keyring", KEYRING, "--status-fd=1", "--output", `${work}/Release`, `${work}/InRelease`];
  // The exit code is not 0 if a further signature is by a key that is newer than the keyring.
  const { stdout, stderr } = tryProgramSync(command);
  if (!/^\[GNUPG:\] GOODSIG /m.test(stdout)) throw new Error(`InRelease is not signed by ${KEYRING}: ${stderr.trim()}`);
  return readFileSync(`${work}/Release`, "utf8");
}

/** Returns the index of an architecture's packages. Throws unless `release` has its checksum. */
export async function readIndex(suiteUrl: string, release: string, arch: string, work: string): Promise<string> {
  const path = `main/binary-${arch}/Packages.gz`;
  const bytes = await download(`${suiteUrl}/${path}`, `${work}/${arch}.gz`);
  const isListed = new RegExp(`^ ${hash("sha256", bytes)} +\\d+ ${path}$`, "m").test(release);
  if (!isListed) throw new Error(`${path} does not have the SHA-256 in InRelease`);
  return gunzipSync(bytes).toString();
}

/** Returns a pin with the newest version of an index. A pin by URL stays, and so does a newer one. */
export function renewed(pin: PinnedPackage, index: string): PinnedPackage {
  if (!pin.sources[0]!.startsWith("debian:")) return pin;
  const entries = index.split("\n\n").filter((entry) => entry.startsWith(`Package: ${pin.name}\n`));
  if (entries.length === 0) throw new Error(`the suite has no package ${pin.name}`);
  return entries.reduce((newest, entry) => {
    const field = (name: string): string => new RegExp(`^${name}: (.*)`, "m").exec(entry)![1]!;
    const version = field("Version");
    // An outdated or replayed index must not bring a fixed hole back.
    if (tryProgramSync(["dpkg", "--compare-versions", version, "gt", newest.version]).code !== 0) return newest;
    return { ...newest, version, sources: [`debian:${field("Filename")}`], sha256: field("SHA256") };
  }, pin);
}

/** Adds the permanent source to a pin of Debian that lacks it. The index has no SHA-1, so this downloads the file. */
export async function withSnapshot(pin: PinnedPackage, work: string): Promise<PinnedPackage> {
  if (!pin.sources.at(-1)!.startsWith("debian:")) return pin;
  return { ...pin, sources: [...pin.sources, snapshotUrl(await downloadPin(pin, `${work}/package`))] };
}

const indexes = new Map<string, string>();

/** Returns a pin with the newest version of a suite. Downloads each index once. */
async function renewedFromDebian(pin: PinnedPackage, suite: string, arch: string, work: string) {
  const key = `${suite} ${arch}`;
  if (!indexes.has(key)) {
    const suiteUrl = `${debianMirror()}dists/${suite}`;
    const dir = mkdtempSync(`${work}/index-`);
    const release = await readRelease(suiteUrl, dir);
    const validUntil = /^Valid-Until: (.*)/m.exec(release)?.[1] ?? "";
    if (Date.parse(validUntil) < Date.now()) console.error(`warning: the index of ${key} has expired: ${validUntil}`);
    indexes.set(key, await readIndex(suiteUrl, release, arch, dir));
  }
  return withSnapshot(renewed(pin, indexes.get(key)!), work);
}

/** Returns a pin with the registry's newest release of the same major version. */
export async function renewedFromNpm(pin: NpmPin): Promise<NpmPin> {
  const text = await runProgram(["npm", "view", "--json", `${pin.name}@^${pin.version}`, "version", "dist.integrity"]);
  // npm prints a single match without an array.
  const releases = [JSON.parse(text)].flat() as { version: string; "dist.integrity": string }[];
  return releases.reduce((newest, { version, "dist.integrity": integrity }) => {
    if (version.localeCompare(newest.version, "en", { numeric: true }) <= 0) return newest;
    return { ...newest, version, sha512: Buffer.from(integrity.replace("sha512-", ""), "base64").toString("hex") };
  }, pin);
}

function describeChange(name: string, old: string, version: string): string {
  return `${name} ${old === version ? `${old}: unchanged` : `${old} -> ${version}`}`;
}

/** Returns a pin with what its unpacked programs load. Throws if a supported system lacks some of that. */
function withNeeds(pin: PinnedPackage, folder: string): PinnedPackage {
  const needs = [
    ...new Set(pin.files.flatMap((file) => needsOf(readFileSync(`${folder}/${installedPath(pin, file)}`)))),
  ];
  const lacking = needs.filter((need) => !AVAILABLE.test(need)).join(", ");
  if (lacking !== "") throw new Error(`${pin.name} ${pin.version} needs ${lacking}; pin another build of it by URL`);
  return { ...pin, needs };
}

async function renew(suite: string, work: string): Promise<string[]> {
  const lock: Record<string, PinnedPackage[]> = {};
  const changes: string[] = [];
  const { npmPackages: oldPackages, ...runtimes } = readLock();
  const npmPackages: Record<string, NpmPin> = {};
  for (const [key, old] of Object.entries(oldPackages)) {
    npmPackages[key] = await renewedFromNpm(old);
    changes.push(describeChange(old.name, old.version, npmPackages[key].version));
  }
  for (const [arch, before] of Object.entries(runtimes)) {
    const pins: PinnedPackage[] = [];
    for (const pin of before) pins.push(await renewedFromDebian(pin, pin.suite ?? suite, arch, work));
    await installPins(pins, `${work}/${arch}`);
    lock[arch] = pins.map((pin) => withNeeds(pin, `${work}/${arch}`));
    for (const [at, { name, version }] of pins.entries()) {
      changes.push(describeChange(`${arch} ${name}`, before[at]!.version, version));
    }
  }
  await replaceFile(LOCK_FILE, JSON.stringify({ npmPackages, ...lock }, null, 2), { mode: 0o644 });
  await runProgram([process.execPath, `${import.meta.dirname}/../../node_modules/oxfmt/bin/oxfmt`, LOCK_FILE]);
  return changes;
}

/** Pins the packages of Patroni's kit, which come from a stable suite. */
async function renewKit(work: string): Promise<string[]> {
  const lines: string[] = [];
  const changes: string[] = [];
  for (const arch of ["amd64", "arm64"] as const) {
    for (const old of readPins(arch)) {
      const pin = await renewedFromDebian(old, SUITE, arch, work);
      lines.push(formatPin(arch, pin));
      if (pin.version !== old.version) changes.push(`${arch} ${pin.name} ${old.version} -> ${pin.version}`);
    }
  }
  await replaceFile(PINS_FILE, lines.join(""), { mode: 0o644 });
  return changes;
}

if (import.meta.main) {
  const work = mkdtempSync(`${tmpdir()}/trireme-runtime-`);
  try {
    console.log([...(await renew(process.argv[2]!, work)), ...(await renewKit(work))].join("\n"));
  } catch (thrown) {
    console.error(`error: ${errorFrom(thrown).message}`);
    process.exitCode = 1;
  } finally {
    rmSync(work, { recursive: true });
  }
}
