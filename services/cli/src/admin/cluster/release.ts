/** Finds, downloads or builds the release files for a set of machines. */
import { createHash } from "node:crypto";
import {
  createReadStream,
  existsSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { runProgram, tryProgram } from "@trireme/system";
import { type Problem, cliError } from "../../shared/errors/problem.ts";
import { repoRoot } from "../../shared/host/programs.ts";
import { TRUSTED_KEYS, installedRelease, isUrl } from "../../shared/host/release.ts";
import type { Progress } from "../../shared/progress.ts";
import { compareVersions } from "./checks.ts";
import type { Machine } from "./machines.ts";

/** The text of SHA256SUMS and of its signature. */
interface Sums {
  readonly sums: string | undefined;
  readonly signature: string | undefined;
}

export interface ReleaseFile extends Sums {
  readonly path: string;
  readonly name: string;
  readonly kind: "deb" | "archive";
  readonly arch: string;
  readonly sha256: string;
}

export interface Release extends Sums {
  readonly version: string;
  readonly files: readonly ReleaseFile[];
  /** The text of install.sh, if it is available outside of the files. */
  readonly installer: string | undefined;
  /** The names of the files that SHA256SUMS does not list, including install.sh. */
  readonly unlisted: readonly string[];
  /** The keys of `--key`, with which it was verified. */
  readonly keys?: string;
}

export interface ReleaseOptions {
  /** A release file or a folder of them, as a path or a URL. */
  readonly release?: string | undefined;
  /** A file with public ssh keys, one of which must have signed the release. */
  readonly key?: string | undefined;
}

/** Follows redirects, and bounds the size and the time without progress. */
const CURL_OPTIONS = "-fsSL --retry 3 --connect-timeout 20 --speed-limit 1000 --max-filesize 1G".split(" ");

const FILE_NAME = /^trireme[-_](?<version>\d[\w.+~-]*?)(?:-linux-|_)(?<arch>amd64|arm64)\.(?:tar\.gz|deb)$/;

/**
 * Returns the release at `path`. Without a path, builds it from this checkout or packs this installation. Throws if
 * there is none, or if a checksum or the signature is wrong.
 */
export async function openRelease(
  { release: path, key }: ReleaseOptions,
  machines: readonly Machine[],
  progress: Progress,
): Promise<Release> {
  const architectures = [...new Set(machines.map(({ facts }) => facts.arch))];
  if (path !== undefined && key !== undefined) {
    const keys = readFileSync(key, "utf8");
    const verify = (release: Sums & Partial<Release>): Promise<void> => requireSigned(release, keys, key, path);
    const local = isUrl(path)
      ? await progress.step("download the release", () => download(path, machines, verify))
      : path;
    const release = await readRelease(local, architectures, () => undefined);
    await verify(release);
    return { ...release, keys };
  }
  if (key !== undefined) throw cliError("usage", "--key needs --release");
  if (path !== undefined && isUrl(path))
    throw cliError("usage", "a release from a URL must be signed", { fix: "give its publisher's key with --key" });
  if (path !== undefined) return readRelease(path, architectures, progress.note);
  const root = repoRoot();
  const dir = temporaryFolder();
  const installed = installedRelease();
  if (installed === undefined) {
    const flags = [...architectures.map((arch) => `--arch=${arch}`), `--out=${dir}`];
    const onLine = (line: string): void => void (line.startsWith("warning: ") && progress.note(line));
    await progress.step("build the release", () =>
      runProgram([`${root}/tri`, "dev", "release", "--no-npm", ...flags], { onLine }),
    );
    return readRelease(dir, architectures, progress.note);
  }
  const { version, arch } = installed;
  if (arch === undefined) {
    throw cliError("invalid-release", "this client does not contain the programs for the machines", { place: root });
  }
  const file = join(dir, `trireme-${version}-linux-${arch}.tar.gz`);
  const caches = ["code-cache", "compile-cache", "images/containerd"].map((name) => `--exclude=./.build/${name}`);
  const tar = ["tar", "-czf", file, "-C", root, ...caches, String.raw`--transform=s,^\.,trireme,S`, "."];
  await progress.step("pack this installation", () => runProgram(tar));
  const release = await readRelease(file, architectures, () => undefined);
  return { ...release, installer: readFileSync(join(root, "install.sh"), "utf8") };
}

function temporaryFolder(): string {
  const dir = mkdtempSync(join(tmpdir(), "tri-release-"));
  process.once("exit", () => rmSync(dir, { recursive: true, force: true }));
  return dir;
}

/** Downloads the file of each machine, once `verify` has accepted the checksums. Returns their folder. */
async function download(url: string, machines: readonly Machine[], verify: (sums: Sums) => Promise<void>) {
  const dir = temporaryFolder();
  const named = FILE_NAME.test(basename(url)) ? basename(url) : undefined;
  const base = named === undefined ? url.replace(/\/?$/, "/") : url.slice(0, -named.length);
  const get = (name: string): Promise<string> =>
    runProgram(["curl", ...CURL_OPTIONS, "--output", join(dir, name), base + name], { name: `curl ${base}${name}` });
  for (const name of ["SHA256SUMS", "SHA256SUMS.sig"]) await get(name);
  const sums = readSums(dir);
  await verify(sums);
  const files = parseNames(named === undefined ? (sums.sums!.match(/\S+$/gm) ?? []) : [named]);
  const names = new Set(machines.flatMap((machine) => fileFor({ files }, machine)?.name ?? []));
  for (const name of ["install.sh", ...names]) await get(name);
  return dir;
}

function readIfExists(path: string): string | undefined {
  return existsSync(path) ? readFileSync(path, "utf8") : undefined;
}

function readSums(dir: string): Sums {
  return { sums: readIfExists(join(dir, "SHA256SUMS")), signature: readIfExists(join(dir, "SHA256SUMS.sig")) };
}

/**
 * Throws unless one of `keys`, the content of `keysFile`, has signed all files. Like `verify_signature` of install.sh,
 * which a new machine can get only from the release itself.
 */
async function requireSigned(release: Sums & Partial<Release>, keys: string, keysFile: string, place: string) {
  const { sums = "", signature = "", unlisted = [] } = release;
  const dir = mkdtempSync(join(tmpdir(), "tri-signature-"));
  writeFileSync(join(dir, "signers"), keys.replaceAll(/^(?=[a-z])/gm, "trireme "));
  writeFileSync(join(dir, "signature"), signature);
  const flags = ["-f", "signers", "-I", "trireme", "-n", "trireme-release", "-s", "signature"];
  const { code } = await tryProgram(["ssh-keygen", "-Y", "verify", ...flags], { cwd: dir, input: sums }).finally(() =>
    rmSync(dir, { recursive: true }),
  );
  if (code === 0 && unlisted.length === 0) return;
  const message =
    code === 0
      ? `the signed SHA256SUMS does not list ${unlisted.join(", ")}`
      : `SHA256SUMS is not signed by a key in ${keysFile}`;
  const fix = "get the release again from its publisher, with SHA256SUMS and SHA256SUMS.sig";
  throw cliError("invalid-release", message, { place, fix });
}

/** Throws if a machine has keys, and none of them has signed the release. */
export async function checkTrust(release: Release, { destination, facts }: Machine): Promise<void> {
  if (facts.trustedKeys !== undefined) await requireSigned(release, facts.trustedKeys, TRUSTED_KEYS, destination);
}

/** Returns those of the names that are names of release files, with their parts. */
function parseNames(names: readonly string[]): (Pick<ReleaseFile, "name" | "kind" | "arch"> & { version: string })[] {
  return names.flatMap((name) => {
    const { version, arch } = FILE_NAME.exec(name)?.groups ?? {};
    if (version === undefined || arch === undefined) return [];
    return { name, arch, kind: name.endsWith(".deb") ? "deb" : "archive", version: version.replace("~", "-") };
  });
}

/** Reads one file, or the files of the newest version in a folder. */
async function readRelease(path: string, architectures: readonly string[], note: Progress["note"]): Promise<Release> {
  const [dir, names] = statSync(path).isDirectory() ? [path, readdirSync(path)] : [dirname(path), [basename(path)]];
  const found = parseNames(names);
  const version = found
    .map((one) => one.version)
    .toSorted(compareVersions)
    .at(-1);
  if (version === undefined) {
    const message = "expected trireme_VERSION_ARCH.deb or trireme-VERSION-linux-ARCH.tar.gz";
    throw cliError("invalid-release", message, { place: path });
  }
  const { sums, signature } = readSums(dir);
  const unlisted: string[] = [];
  const verify = async (name: string, text?: string): Promise<string> => {
    const hash = createHash("sha256");
    if (text === undefined) await pipeline(createReadStream(join(dir, name)), hash);
    else hash.update(text);
    const sha256 = hash.digest("hex");
    const listed = sums?.split(/\r?\n/).find((line) => line.slice(sha256.length + 2) === name);
    if (listed === undefined) unlisted.push(name);
    else if (!listed.startsWith(sha256))
      throw cliError("invalid-release", "the checksum differs from that in SHA256SUMS", { place: join(dir, name) });
    return sha256;
  };
  const installer = readIfExists(join(dir, "install.sh"));
  if (installer !== undefined) await verify("install.sh", installer);
  const files: ReleaseFile[] = [];
  for (const one of found.filter((one) => one.version === version && architectures.includes(one.arch)))
    files.push({ ...one, path: join(dir, one.name), sha256: await verify(one.name), sums, signature });
  for (const name of unlisted) note(`warning: ${name} is not verified, because no SHA256SUMS next to it lists it`);
  return { version, files, installer, sums, signature, unlisted };
}

/** Returns the file for a machine: the kind that it has installed, or else the package if it has apt. */
export function fileFor<T extends Pick<ReleaseFile, "kind" | "arch">>(
  { files }: { readonly files: readonly T[] },
  machine: Machine,
): T | undefined {
  return kindsFor(machine)
    .map((kind) => files.find((file) => file.kind === kind && file.arch === machine.facts.arch))
    .find((file) => file !== undefined);
}

export function checkHasFile(release: Release, machine: Machine): Problem[] {
  if (fileFor(release, machine) !== undefined) return [];
  const { version } = release;
  const { arch } = machine.facts;
  const names = { deb: `trireme_${version}_${arch}.deb`, archive: `trireme-${version}-linux-${arch}.tar.gz` };
  const wanted = kindsFor(machine).map((kind) => names[kind]);
  return [{ id: "invalid-release", place: machine.destination, message: `it needs ${wanted.join(" or ")}` }];
}

function kindsFor({ facts }: Machine): ReleaseFile["kind"][] {
  if (facts.installedAs !== undefined) return [facts.installedAs];
  return facts.hasApt ? ["deb", "archive"] : ["archive"];
}
