import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { Repository } from "./restic.ts";

const root = mkdtempSync(join(tmpdir(), "trireme-restic-"));
afterAll(() => rmSync(root, { recursive: true }));

const credentials = new Map([["RESTIC_PASSWORD", Buffer.from("secret")]]);
const open = (options: object): Repository =>
  new Repository({ root, path: "volumes/ns/data", credentials, cacheDir: root, ...options });

it("a repository is rejected if it is not configured, not mounted or has no password", async () => {
  expect(() => open({ root: "" })).toThrow("the cluster setting backup.repository is not set");
  await expect(open({ root: join(root, "absent") }).create()).rejects.toThrow(
    "absent does not exist on this machine: mount it",
  );
  expect(() => open({ credentials: new Map() })).toThrow("Secret kube-system/trireme-backup has no RESTIC_PASSWORD");
});

it("a snapshot is named by its id, which cannot be an option of restic", async () => {
  await expect(open({}).restore("--json", root)).rejects.toThrow('must be "latest" or the id of a snapshot');
});

it("a list of all snapshots fails if one is damaged, and a list by ids omits it", async () => {
  const repository = open({ path: "damaged", cacheDir: join(root, "cache") });
  await repository.create();
  const id = "a".repeat(64);
  writeFileSync(join(root, "damaged/snapshots", id), "junk".repeat(100));
  await expect(repository.list()).rejects.toThrow("load snapshot aaaaaaaa");
  expect(await repository.list([id])).toEqual([]);
});
