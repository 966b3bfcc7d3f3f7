/**
 * Goal: a checkout builds a release after each mirror has dropped its pins, and with only the programs of a Mac. Method:
 * stand-ins for the mirrors and the archives, and a mount namespace whose `.tools` is empty and executes nothing.
 */
import { hash } from "node:crypto";
import { once } from "node:events";
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, realpathSync, rmSync, symlinkSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { VERSION } from "@trireme/base";
import { findProgram } from "@trireme/machine";
import { afterAll, expect, it } from "vitest";
import { readPins } from "../../deploy/patroni/packages.ts";
import { readLock } from "../../deploy/runtime/lock.ts";
import { downloadPin, npmPin } from "../../deploy/runtime/sources.ts";
import { ROOT } from "../e2e/cluster.ts";
import { type Finished, must, run } from "../e2e/process.ts";

const ARCH = process.arch === "x64" ? "amd64" : "arm64";
const SLOW_MS = 1_800_000;
const PROGRAMS = "cat cksum curl env find git ln mkdir readlink sed sh uname".split(" ");
const dir = mkdtempSync(`${tmpdir()}/pins-`);

/** The files of the archives by their path. The mirrors have only a damaged runc. */
const archived = new Map<string, Buffer>();
const requests: string[] = [];
const server = createServer(({ url = "" }, response) => {
  requests.push(url);
  const content = url.includes("/runc_") ? "damaged" : archived.get(url);
  response.writeHead(content === undefined ? 404 : 200).end(content);
}).listen(0, "127.0.0.1");
await once(server, "listening");
const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

afterAll(() => {
  server.close();
  rmSync(dir, { recursive: true });
});

mkdirSync(`${dir}/bin`);
for (const name of PROGRAMS) copyFileSync(findProgram(name)!, `${dir}/bin/${name}`);
copyFileSync(findProgram("bsdtar")!, `${dir}/bin/tar`);
symlinkSync(realpathSync(findProgram("npm")!), `${dir}/bin/npm`);
copyFileSync(process.execPath, `${dir}/bin/node`);

function buildRelease(...args: string[]): Promise<Finished> {
  const script = `mkdir -p ${dir}/tools; mount --bind ${ROOT}/.tools ${dir}/tools
    mount -t tmpfs -o noexec empty ${ROOT}/.tools; ln -s ${dir}/tools/node-* ${dir}/tools/npm-* ${ROOT}/.tools
    for path in /etc/apt /usr/lib/apt /usr/share/common-licenses; do mount -t tmpfs empty $path; done
    mount --bind ${dir}/bin /usr/bin
    exec ${ROOT}/tri dev release "$@"`;
  const env = {
    PATH: "/usr/bin",
    TRIREME_DEBIAN_MIRROR: `${origin}/debian`,
    TRIREME_PIN_ARCHIVE: origin,
    npm_config_registry: `${origin}/npm`,
    npm_config_cache: `${dir}/npm`,
    no_proxy: "127.0.0.1",
  };
  return run("unshare", ["--mount", "sh", "-ec", script, "sh", ...args], { cwd: dir, env, timeoutMs: SLOW_MS });
}

it("packs the clients without a download", { timeout: SLOW_MS }, async () => {
  expect(await buildRelease("--clients", "--out=clients")).toMatchObject({ code: 0 });
  const packages = readdirSync(`${dir}/clients`).filter((name) => name.endsWith(".tgz"));
  expect(packages.toSorted()).toEqual([`trireme-${VERSION}.tgz`, `trireme-grpc-client-${VERSION}.tgz`]);
  expect(requests).toEqual([]);
});

it("builds a release without apt and busybox, from the last source of each pin", { timeout: SLOW_MS }, async () => {
  const lock = readLock();
  for (const pin of [...lock[ARCH], ...readPins(ARCH)]) {
    const content = await downloadPin(pin, `${dir}/download`);
    archived.set(`/file/${hash("sha1", content)}`, content);
  }
  const node = Object.values(lock.npmPackages).find(({ name }) => name === `node-linux-${process.arch}`)!;
  archived.set(`/${node.name}/-/${node.name}-${node.version}.tgz`, await downloadPin(npmPin(node), `${dir}/download`));

  const { code, stderr } = await buildRelease("--no-npm", `--arch=${ARCH}`, "--out=release");
  expect(code, stderr).toBe(0);
  expect(stderr.match(/^warning: .*/gm)).toEqual([expect.stringMatching(/runc_.* does not have the pinned SHA-256/)]);
  expect(requests).toEqual(expect.arrayContaining([...archived.keys()]));

  const sh = (script: string): Promise<string> => must("sh", ["-ec", script], { cwd: dir, timeoutMs: SLOW_MS });
  await sh("tar -xf release/*.tar.gz; test -s trireme/.build/patroni/images.tar");
  expect(await sh("cd trireme/runtime; ./restic version; ./rclone version")).toMatch(/^restic \d[^]*^rclone /m);
  expect(await sh("cat trireme/THIRD-PARTY-LICENSES")).toContain("Version 2, June 1991");
  expect(await sh("dpkg-deb --field release/*.deb Depends Recommends")).not.toMatch(
    /containerd|runc|nats|restic|rclone/,
  );
  const neededMb = Number(await sh("sed -n 's/^NEEDED_MB=//p' release/install.sh"));
  expect(2 * Number.parseInt(await sh("du -sm trireme"))).toBeLessThan(neededMb);
});
