import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pollUntil } from "@trireme/base";
import { type Machine, blobFolderOf, criSocketOf, localCtrFlags } from "@trireme/machine";
import { runProgram, syncDirectory, tryProgram } from "@trireme/system";
import { repoRoot } from "./programs.ts";

/** containerd usually starts in a few hundred milliseconds, but takes much longer on a busy machine. */
const CONTAINERD_START_MS = 120_000;
const POLL_MS = 50;

/** The containerd namespace that holds CRI images. */
const NAMESPACE = "k8s.io";

/** An image archive, and the digest that containerd reports for each image name. */
export interface ImageArchive {
  readonly archive: string;
  readonly digests: ReadonlyMap<string, string>;
}

/** Reads an archive that deploy/images has built. */
export function readArchive(dir: string): ImageArchive {
  const lines = readFileSync(join(dir, "images.txt"), "utf8").split("\n");
  const digests = lines.flatMap((line): [string, string][] => {
    const [name = "", digest = ""] = line.split(" ");
    return name === "" ? [] : [[name, digest]];
  });
  return { archive: join(dir, "images.tar"), digests: new Map(digests) };
}

export function hasBuiltinImages(): boolean {
  return existsSync(join(repoRoot(), ".build", "images", "images.txt"));
}

/** Returns the archive of Trireme's built-in images. */
export function builtinImages(): ImageArchive {
  return readArchive(join(repoRoot(), ".build", "images"));
}

/** Waits for a node's containerd, and loads an archive unless the node has all its images with the same digests. */
export async function loadImages(host: Machine, { archive, digests }: ImageArchive): Promise<void> {
  const there = await listImages(host);
  if ([...digests].every(([name, digest]) => there.get(name) === digest)) return;
  // A starting agent discards unconfirmed layers, which would fail the import. The first container unpacks them.
  await importImages(host, archive, ["--no-unpack"]);
}

/** Loads an image archive (OCI or docker) onto a node. */
export async function importImages(host: Pick<Machine, "dir">, archive: string, flags: string[] = []): Promise<void> {
  const options = [...localCtrFlags(), ...flags];
  await runProgram(["ctr", "-a", criSocketOf(host), "-n", NAMESPACE, "images", "import", ...options, archive]);
  await syncDirectory(blobFolderOf(host));
}

/** Waits for a node's containerd, and returns the digests of its images by name. */
export async function listImages(host: Machine): Promise<ReadonlyMap<string, string>> {
  const socket = criSocketOf(host);
  const list = async (): Promise<ReadonlyMap<string, string> | false> => {
    if (!existsSync(socket)) return false;
    // Skip running ctr on a new node, which has no images.
    if (!existsSync(blobFolderOf(host))) return new Map();
    const { code, stdout } = await tryProgram(["ctr", "-a", socket, "-n", NAMESPACE, "images", "list"]);
    return code === 0 && parseImageList(stdout);
  };
  const message = `${host.name}: containerd is not responding on ${socket}`;
  const fix = `see ${host.dir}/log/containerd.log`;
  return pollUntil(list, { intervalMs: POLL_MS, timeoutMs: CONTAINERD_START_MS, message, fix });
}

/** Parses the output of `ctr images list`. */
export function parseImageList(text: string): ReadonlyMap<string, string> {
  const rows = text.split("\n").map((line) => line.split(/\s+/));
  return new Map(rows.flatMap(([name = "", , digest = ""]) => (digest.startsWith("sha256:") ? [[name, digest]] : [])));
}
