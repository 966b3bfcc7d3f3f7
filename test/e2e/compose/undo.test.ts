/**
 * Goal: one `tri undo` brings a site back after a wrong apply, and after `down --volumes`. Method: a service whose image
 * exists only in its project, as a built one does, with a volume and a mounted file.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { helloImages } from "../../../deploy/images/hello.ts";
import { layerOf, packImages } from "../../../deploy/images/image.ts";
import { CLUSTER, ensureCluster, leaveNamespace, triOk, tryKubectl } from "../cluster.ts";

const NAME = "undone";
const dir = mkdtempSync("/tmp/trireme-undone-");
const FILES = ["-p", NAME, "-f", dir];

const sh = (script: string): Promise<string> =>
  triOk("exec", "--cluster", CLUSTER, "-T", "-n", NAME, "web", "sh", "-c", script);
const state = (): Promise<string> => sh("echo $VERSION $(cat /own /data/post /x.ini)");

async function apply(VERSION: string, others = {}): Promise<void> {
  const volumes = ["data:/data", "./uploads.ini:/x.ini"];
  const web = { image: "site:1", restart: "always", stop_grace_period: "0s", environment: { VERSION }, volumes };
  writeFileSync(join(dir, "compose.yaml"), JSON.stringify({ services: { web, ...others }, volumes: { data: {} } }));
  await triOk("apply", ...FILES);
}

beforeAll(async () => {
  await ensureCluster();
  const [hello] = await helloImages();
  const own = await layerOf([{ type: "file", path: "own", content: Buffer.from("image\n") }]);
  const image = { name: "site:1", layers: [...hello!.layers, own], config: { ...hello!.config, user: "0:0" } };
  writeFileSync(join(dir, "image.tar"), await packImages([image], process.arch));
  writeFileSync(join(dir, "uploads.ini"), "file\n");
  await triOk("image", "push", join(dir, "image.tar"), "-n", NAME);
  await apply("one");
  await sh("echo post >/data/post");
});

afterAll(async () => {
  await leaveNamespace(NAME);
  rmSync(dir, { recursive: true });
});

it("reverts an apply, also the service that it has added", async () => {
  await apply("two", { extra: { image: "site:1", restart: "always", stop_grace_period: "0s" } });
  await triOk("undo", "-n", NAME, "--yes");
  expect(await state()).toBe("one image post file\n");
  expect((await tryKubectl(["get", "service/extra", "-n", NAME])).stderr).toContain("not found");
}, 180_000);

it("reverts down --volumes", async () => {
  await triOk("down", ...FILES, "--volumes");
  expect((await tryKubectl(["get", "namespace", NAME])).stderr).toContain("not found");
  await triOk("undo", "-n", NAME, "--yes");
  expect(await state()).toBe("one image post file\n");
  expect(await triOk("rollback", NAME, "--history")).toMatch(/apply .*good[^]*apply .*rejected[^]*undo .*good/);
  const rows = (await triOk("history", "-n", NAME, "--limit", "5")).match(/tri \w+/g);
  expect(rows).toEqual(["tri apply", "tri apply", "tri undo", "tri down", "tri undo"]);
}, 180_000);
