import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { writePrivateFile } from "@trireme/pki";
import { beforeEach, expect, it, onTestFinished } from "vitest";
import { hasLostStore, readHostFile, writeHostFile } from "../files.ts";
import { firstServerFile } from "../host-file.ts";
import { readAllowList } from "../firewall/allow-list.ts";
import type { Machine } from "../machine.ts";
import { createCluster } from "./create-cluster.ts";

let servers: [Machine, Machine];
beforeEach(() => {
  const root = mkdtempSync(`${tmpdir()}/founding-`);
  onTestFinished(() => rmSync(root, { recursive: true }));
  const server = (name: string, address: string): Machine => {
    return { name, address, role: "server", dir: `${root}/${name}`, cgroup: "" };
  };
  servers = [server("a", "192.0.2.1"), server("b", "192.0.2.2")];
});

const found = async ({ dir }: Machine): Promise<void> => writePrivateFile(`${dir}/store/wal/1.wal`, "");
const create = (foundStore = found) => createCluster(servers[0], "test", foundStore, [servers[1]]);

it("records the founding only once every store exists, so an interrupted one is repeated", async () => {
  const interrupted = create((host) => (host.name === "a" ? found(host) : Promise.reject(new Error("interrupted"))));
  await expect(interrupted).rejects.toThrow("interrupted");
  expect(servers.map(({ dir }) => readHostFile(dir))).toEqual([undefined, undefined]);
  await create();
  for (const { dir } of servers) {
    expect(hasLostStore(dir)).toBe(false);
    rmSync(`${dir}/store/wal/1.wal`);
    expect(hasLostStore(dir)).toBe(true);
  }
});

it("does not found a cluster where a server has run, even without its host file", async () => {
  writePrivateFile(`${servers[0].dir}/log/store.log`, "");
  await expect(create()).rejects.toThrow("has belonged to a cluster");
});

it("expects no store on a node, or on a server that is still joining", () => {
  const file = firstServerFile(servers[0], "test");
  const store = { initialCluster: "", initialState: "existing" } as const;
  for (const change of [{ role: "node" }, { phase: "admitted", store }] as const) {
    writeHostFile(servers[0].dir, { ...file, ...change });
    expect(hasLostStore(servers[0].dir)).toBe(false);
  }
});

it("lets the stores of the founders connect before the cluster has recorded them", async () => {
  await create();
  const addresses = servers.map(({ address }) => address);
  for (const server of servers) expect(readAllowList(server.dir).storePeers).toEqual(addresses);
});
