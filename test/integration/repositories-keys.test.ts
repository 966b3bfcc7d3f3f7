/**
 * Goal: session keys spare restic the stored key, and neither change a repository nor hide what has happened to it.
 * Method: restic writes to a holder with session keys, and reads its folder directly with the password.
 */
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type HeldOptions, Repository, SessionKeys } from "@trireme/machine";
import { afterAll, expect, it, vi } from "vitest";
import { startHolder } from "../../services/node-agent/testing/holder.ts";

vi.setConfig({ testTimeout: 300_000 });

const work = fs.mkdtempSync(join(tmpdir(), "trireme-keys-"));
const { holder, root, state, stop } = await startHolder("a", join(work, "a"));
state.caller = "server";
afterAll(async () => {
  await stop();
  fs.rmSync(work, { recursive: true });
});

function save(held: HeldOptions, content: string): Promise<string> {
  fs.writeFileSync(join(work, "rows"), content);
  return holder.write(held, (repository) => repository.save(work, "rows", { rereadsAll: true }));
}

/** Creates a repository, and has its session key remembered. */
async function opened(path: string): Promise<HeldOptions> {
  const held = { path, password: "secret", cacheDir: join(work, "cache"), sessionKeys: new SessionKeys() };
  await save(held, "first");
  expect(await holder.snapshots(held)).toHaveLength(1);
  return held;
}

/** Reads a snapshot as a user would, with nothing but the folder and the password. */
async function restoredDirectly({ password, path }: HeldOptions, id: string): Promise<string> {
  const credentials = new Map([["RESTIC_PASSWORD", Buffer.from(password)]]);
  const target = fs.mkdtempSync(join(work, "restored-"));
  await new Repository({ root, path, credentials, cacheDir: join(work, "direct") }).restore(id, target);
  return fs.readFileSync(join(target, "rows"), "utf8");
}

it("restic gets a key that the holder never stores, and writes a backup that the stored key opens", async () => {
  const held = await opened("shop/usual/uid");
  const stored = fs.readdirSync(join(root, held.path, "keys"));
  const seen = await holder.read(held, (repository) => repository.run(["list", "keys", "--quiet", "--no-lock"]));
  expect(seen).toMatch(/^[0-9a-f]{64}\n$/);
  expect(stored).not.toContain(seen.trim());
  expect(await restoredDirectly(held, await save(held, "second"))).toBe("second");
  expect(fs.readdirSync(join(root, held.path, "keys"))).toEqual(stored);
});

it("no backup is reported as saved once the stored key is damaged or gone, or with another password", async () => {
  const held = await opened("shop/damaged/uid");
  await expect(save({ ...held, password: "other" }, "second")).rejects.toThrow("wrong password");
  const [file] = fs.globSync(join(root, held.path, "keys/*"));
  fs.writeFileSync(file!, fs.readFileSync(file!, "utf8").replace('"salt":"', '"salt":"AAAA'));
  await expect(save(held, "second")).rejects.toThrow("restic backup failed");
  fs.rmSync(file!);
  await expect(save(held, "second")).rejects.toThrow();
  expect(fs.readdirSync(join(root, held.path, "snapshots"))).toHaveLength(1);
});

it("a repository that was removed is created again, with another master key", async () => {
  const held = await opened("shop/removed/uid");
  await holder.remove(held.path);
  await save(held, "second");
  expect(await restoredDirectly(held, await save(held, "third"))).toBe("third");
});
