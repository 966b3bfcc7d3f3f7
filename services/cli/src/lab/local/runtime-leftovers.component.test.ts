import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { type Server, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it, onTestFinished } from "vitest";
import { removeCniResults, removeDeadShimSockets } from "./runtime-leftovers.ts";

const root = mkdtempSync(join(tmpdir(), "trireme-leftovers-"));
afterAll(() => rmSync(root, { recursive: true }));

async function listen(path: string): Promise<Server> {
  const server = createServer().listen(path);
  await once(server, "listening");
  return server;
}

/** Leaves a socket without a listener. `close` removes only the original path. */
async function createDeadSocket(path: string): Promise<void> {
  const server = await listen(`${path}.new`);
  renameSync(`${path}.new`, path);
  await once(server.close(), "close");
}

it("removes dead shim sockets, except for those that are older than the host", async () => {
  const dir = join(root, "sockets");
  mkdirSync(dir);
  const live = await listen(`${dir}/live`);
  onTestFinished(() => void live.close());
  await createDeadSocket(`${dir}/dead`);
  await createDeadSocket(`${dir}/older`);
  utimesSync(`${dir}/older`, 1, 1);
  await removeDeadShimSockets(root, dir);
  expect(readdirSync(dir).toSorted()).toEqual(["live", "older"]);
});

it("removes the CNI results of one host only", async () => {
  const dir = join(root, "results");
  mkdirSync(dir);
  for (const host of ["node1", "node10"]) {
    const interfaces = [{ name: "eth0", sandbox: `/hosts/${host}/containerd/state/netns/cni-1` }];
    writeFileSync(`${dir}/${host}`, JSON.stringify({ result: { interfaces } }));
  }
  // A power cut leaves empty files.
  for (const network of ["trireme", "other"]) writeFileSync(`${dir}/${network}-f4f5-eth0`, "");
  await removeCniResults("/hosts/node1", dir);
  expect(readdirSync(dir)).toEqual(["node10", "other-f4f5-eth0"]);
});
