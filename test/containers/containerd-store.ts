/** A Docker engine with the containerd image store. That of Debian 12 lacks it, so the programs are Debian 13's. */
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { debianMirror } from "../../deploy/runtime/download.ts";
import { installPins } from "../../deploy/runtime/fetch.ts";
import type { PinnedPackage } from "../../deploy/runtime/lock.ts";
import { readIndex, readRelease, renewed } from "../../deploy/runtime/renew.ts";
import { ROOT } from "../runner/files.ts";

/** TRIREME_TEST_DOCKER_SUITE=testing selects a newer Docker. */
const SUITE = process.env["TRIREME_TEST_DOCKER_SUITE"] ?? "trixie";
const FOLDER = join(ROOT, `.tools/docker-${SUITE}`);

const PACKAGES = [
  { name: "containerd", files: ["./usr/bin/containerd", "./usr/bin/containerd-shim-runc-v2"] },
  { name: "docker.io", files: ["./usr/sbin/dockerd"] },
  { name: "docker-cli", files: ["./usr/bin/docker"] },
  { name: "docker-buildx", files: ["./usr/libexec/docker/cli-plugins/docker-buildx"], subfolder: "cli-plugins" },
];

/** The arguments of `startPrivateEngine`, and the environment of the engine's clients. */
export interface ImageStore {
  readonly settings: object;
  readonly setup: string;
  readonly env: Readonly<Record<string, string>>;
}

/** Returns how to start and use such an engine. The first call downloads its programs. */
export async function containerdStore(): Promise<ImageStore> {
  if (!existsSync(`${FOLDER}/pins.json`)) await installPins(await newestPackages(), FOLDER);
  return {
    settings: { features: { "containerd-snapshotter": true }, "storage-driver": "overlayfs" },
    setup: `PATH=${FOLDER}:$PATH`,
    env: { PATH: `${FOLDER}:${process.env["PATH"]}`, DOCKER_CONFIG: FOLDER },
  };
}

async function newestPackages(): Promise<PinnedPackage[]> {
  using cleanup = new DisposableStack();
  const work = cleanup.adopt(mkdtempSync(join(tmpdir(), "trireme-index-")), (dir) => rmSync(dir, { recursive: true }));
  const url = `${debianMirror()}dists/${SUITE}`;
  const index = await readIndex(url, await readRelease(url, work), process.arch.replace("x64", "amd64"), work);
  const unpinned = { version: "0", sources: ["debian:"], sha256: "", license: "Apache-2.0", needs: [] };
  return PACKAGES.map((one) => renewed({ ...unpinned, ...one }, index));
}
