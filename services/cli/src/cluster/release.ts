/** Finds or builds the release files for a set of machines. */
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
import { type Problem, cliError } from "../errors/problem.ts";
import { repoRoot } from "../machine/programs.ts";
import { installedRelease } from "../machine/release.ts";
import type { Progress } from "../progress.ts";
import { compareVersions } from "./checks.ts";
import type { Machine } from "./machines.ts";

export interface ReleaseFile {
  readonly path: string;
  readonly name: string;
  readonly kind: "deb" | "archive";
  readonly arch: string;
  readonly sha256: string;
  /** The text of SHA256SUMS and of its signature, which the machine verifies. */
  readonly sums: string | undefined;
  readonly signature: string | undefined;
}

export interface Release {
  readonly version: string;
  readonly files: readonly ReleaseFile[];
  /** The text of install.sh, if it is available outside of the files. */
  readonly installer: string | undefined;
}

export interface ReleaseOptions {
  /** A release file, or a folder of them. */
  readonly release?: string | undefined;
  /** A file with public ssh keys, one of which must have signed the release. */
  readonly key?: string | undefined;
}

const FILE_NAME = /^trireme[-_](?<version>\d[\w.+~-]*?)(?:-linux-|_)(?<arch>amd64|arm64)\.(?:tar\.gz|deb)$/;

/**
 * Returns the release at `path`. Without a path, builds it from this checkout or packs this installation. Throws if
 * there is none, or if a checksum or the signature is wrong.
 */
export async function openRelease(
  { release: path, key }: ReleaseOptions,
  architectures: readonly string[],
  progress: Progress,
): Promise<Release> {
  if (path !== undefined) return readRelease(path, architectures, progress.note, key);
  if (key !== undefined) throw cliError("usage", "--key needs --release");
  const root = repoRoot();
  const dir = temporaryFolder();
  const installed = installedRelease();
  if (installed === undefined) {
    const flags = [...new Set(architectures)].map((arch) => `--arch=${arch}`);
    await progress.step("build the release", () =>
      runProgram([`${root}/tri`, "dev", "release", "--no-npm", ...flags, `--out=${dir}`]),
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

/** Like `verify_signature` of install.sh, which a new machine can get only from the release itself. */
async function verifySignature(dir: string, sums: string, key: string): Promise<void> {
  const signers = join(temporaryFolder(), "signers");
  writeFileSync(signers, readFileSync(key, "utf8").replaceAll(/^(?=[a-z])/gm, "trireme "));
  const flags = ["-f", signers, "-I", "trireme", "-n", "trireme-release", "-s", join(dir, "SHA256SUMS.sig")];
  if ((await tryProgram(["ssh-keygen", "-Y", "verify", ...flags], { input: sums })).code === 0) return;
  const fix = "get the release again from its publisher, with SHA256SUMS and SHA256SUMS.sig";
  throw cliError("invalid-release", `SHA256SUMS is not signed by a key in ${key}`, { place: dir, fix });
}

/** Reads one file, or the files of the newest version in a folder. */
async function readRelease(
  path: string,
  architectures: readonly string[],
  note: Progress["note"],
  key?: string,
): Promise<Release> {
  const [dir, names] = statSync(path).isDirectory() ? [path, readdirSync(path)] : [dirname(path), [basename(path)]];
  const found = names.flatMap((name) => {
    const { version, arch } = FILE_NAME.exec(name)?.groups ?? {};
    return version === undefined || arch === undefined ? [] : [{ name, arch, version: version.replace("~", "-") }];
  });
  const version = found
    .map((one) => one.version)
    .toSorted(compareVersions)
    .at(-1);
  if (version === undefined) {
    const message = "expected trireme_VERSION_ARCH.deb or trireme-VERSION-linux-ARCH.tar.gz";
    throw cliError("invalid-release", message, { place: path });
  }
  const read = (name: string) => (existsSync(join(dir, name)) ? readFileSync(join(dir, name), "utf8") : undefined);
  const [sums, signature] = [read("SHA256SUMS"), read("SHA256SUMS.sig")];
  if (key !== undefined) await verifySignature(dir, sums ?? "", key);
  const verify = async (name: string, text?: string): Promise<string> => {
    const hash = createHash("sha256");
    if (text === undefined) await pipeline(createReadStream(join(dir, name)), hash);
    else hash.update(text);
    const sha256 = hash.digest("hex");
    const listed = sums?.split(/\r?\n/).find((line) => line.slice(sha256.length + 2) === name);
    if (listed === undefined && key !== undefined)
      throw cliError("invalid-release", `the signed SHA256SUMS does not list ${name}`, { place: dir });
    if (listed === undefined) note(`warning: ${name} is not verified, because no SHA256SUMS next to it lists it`);
    else if (!listed.startsWith(sha256))
      throw cliError("invalid-release", "the checksum differs from that in SHA256SUMS", { place: join(dir, name) });
    return sha256;
  };
  const installer = read("install.sh");
  if (installer !== undefined) await verify("install.sh", installer);
  const files = found
    .filter((one) => one.version === version && architectures.includes(one.arch))
    .map(async ({ name, arch }): Promise<ReleaseFile> => {
      const kind = name.endsWith(".deb") ? "deb" : "archive";
      return { path: join(dir, name), name, kind, arch, sha256: await verify(name), sums, signature };
    });
  return { version, files: await Promise.all(files), installer };
}

/** Returns the file for a machine: the kind that it has installed, or else the package if it has apt. */
export function fileFor({ files }: Release, machine: Machine): ReleaseFile | undefined {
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
