/**
 * Goal: what a compromised node serves or appends neither harms its readers nor changes an earlier backup.
 * Method: restic reads from a forged holder, and from repositories with forged snapshots.
 */
import { hash } from "node:crypto";
import { once } from "node:events";
import * as fs from "node:fs";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createServer } from "node:tls";
import { backupOwnerOf } from "@trireme/contracts";
import { Holder } from "@trireme/machine";
import { createCa, issue } from "@trireme/pki";
import { afterAll, expect, it, onTestFinished, vi } from "vitest";
import { readRepository, withRepository } from "../../services/cli/src/admin/backup/to-repository.ts";
import { createStore } from "../../services/node-agent/testing/snapshot-store.ts";
import { startHolder } from "../../services/node-agent/testing/holder.ts";

vi.setConfig({ testTimeout: 300_000 });

const work = fs.mkdtempSync(join(tmpdir(), "trireme-forged-"));
const held = { path: "shop/db/uid", password: "password of shop/db/uid", cacheDir: join(work, "cache") };
afterAll(() => fs.rmSync(work, { recursive: true }));

it("a holder's headers do not end the caller, and a key that takes hours to derive does not hold it", async () => {
  const host = "127.0.0.1";
  const ca = await createCa("test");
  const key = JSON.stringify({ kdf: "scrypt", N: 32_768, r: 8, p: 50_000, salt: btoa("s".repeat(64)) });
  const bodies: Record<string, string> = { arrivals: '{"a":1}', "keys/": JSON.stringify([hash("sha256", key)]) };
  const server = createServer(await issue({ ca, cn: "node", sans: [host], server: true }), (socket) => {
    socket.on("error", () => {});
    socket.on("data", (request) => {
      const [method, url = ""] = String(request).split(" ");
      const body = bodies[url.split(`${held.path}/`)[1]!] ?? key;
      socket.write(`HTTP/1.1 200 OK\r\nTrailer: x\r\nContent-Length: ${body.length}\r\n\r\n`);
      if (method !== "HEAD") socket.write(body);
    });
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, host), "listening");
  const { port } = server.address() as AddressInfo;
  const holder = new Holder("node", { host, port, ca: ca.cert, checkServerIdentity: () => undefined });
  await expect(holder.snapshots(held, 3000)).rejects.toThrow("timeout");
}, 20_000);

it("a later snapshot with the id of a backup changes neither its data, time nor size", async () => {
  const volume = { metadata: { name: "pv" }, spec: { claimRef: { namespace: "shop", name: "db", uid: "uid" } } };
  const namespace = () => ({ metadata: { name: "shop", uid: "uid" } });
  const nodes = await Promise.all(["a", "b"].map((name) => startHolder(name, join(work, name))));
  for (const { state, stop } of nodes) {
    state.caller = [backupOwnerOf(volume, namespace)!];
    onTestFinished(stop);
  }
  const holders = nodes.map(({ holder }) => holder);
  const store = createStore(work, { namespace, holders: () => holders });
  const save = (holder: Holder, content: string, at: number, tags: string[]): Promise<string> => {
    fs.writeFileSync(join(work, "rows"), content);
    return holder.write(held, (repository) => repository.save(work, "rows", { at, tags }));
  };
  const id = await save(holders[0]!, "good", 1000, ["bytes=4"]);
  for (const holder of holders) await save(holder, "forged", 2000, [`copy-of=${id}`, `bytes=${2 ** 50}`]);
  expect.soft(await store.list(volume)).toMatchObject([{ id, at: 1000, bytes: 4 }]);
  await store.restore(volume, id, join(work, "restored"));
  expect(fs.readFileSync(join(work, "restored/rows"), "utf8")).toBe("good");
});

it("the restore of a cluster writes nothing through a link in a snapshot", async () => {
  const outside = fs.mkdtempSync(join(work, "outside-"));
  const entry = join(work, "tree/entry");
  const place = { root: work, credentials: new Map([["RESTIC_PASSWORD", Buffer.from("secret")]]) };
  const save = (): Promise<string> => withRepository(place, (repository) => repository.save(work, "tree"));
  fs.mkdirSync(join(work, "tree"));
  fs.symlinkSync(outside, entry);
  const link = await save();
  fs.unlinkSync(entry);
  fs.mkdirSync(entry);
  fs.writeFileSync(join(entry, "job"), "forged");
  const file = await save();
  await readRepository(place, async (repository, folder) => {
    await repository.restore(link, folder);
    // Newer releases of restic replace the link, and older ones fail.
    await Promise.allSettled([repository.restore(file, folder)]);
  });
  expect(fs.readdirSync(outside)).toEqual([]);
});
