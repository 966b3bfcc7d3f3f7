import { mkdirSync, mkdtempSync, readFileSync, readdirSync, readlinkSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { silentLogger } from "@trireme/telemetry";
import { afterAll, expect, it } from "vitest";
import { LogFiles } from "./log-files.ts";

const root = mkdtempSync(join(tmpdir(), "trireme-log-files-"));
const linkRoot = join(root, "containers");
const host = { logDirectory: (...parts: string[]) => join(root, "pods", parts.join("_")) };
const files = new LogFiles({ host, linkRoot, archive: { keepLog: async () => undefined }, log: silentLogger });
const pod = { namespace: "shop", name: "web", uid: "u" };

afterAll(() => rmSync(root, { recursive: true }));

it("links logs under kubelet's names, and removes those before the previous instance", async () => {
  const [old, current] = [1, 10].map((attempt) => ({ id: `id${attempt}`, name: "main", attempt }));
  const directory = dirname(files.pathOf(pod, old!));
  mkdirSync(directory, { recursive: true });
  for (const name of ["1.log", "1.log.20260101-000000", "9.log", "10.log"]) writeFileSync(join(directory, name), name);
  for (const container of [old!, current!, current!]) await files.link(pod, container);
  const link = join(linkRoot, "web_shop_main-id10.log");
  expect([readlinkSync(link), readFileSync(link, "utf8")]).toEqual(["../pods/shop_web_u/main/10.log", "10.log"]);
  await files.removeOlder(pod, current!);
  await files.pruneLinks();
  expect([readdirSync(directory), readdirSync(linkRoot)]).toEqual([["10.log", "9.log"], ["web_shop_main-id10.log"]]);
});

it("shortens a link's name to the limit of the file system", async () => {
  await files.link({ ...pod, name: "p".repeat(200) }, { id: "i".repeat(64), name: "main", attempt: 0 });
  expect(readdirSync(linkRoot).find((name) => name.startsWith("p"))).toMatch(/^p{200}_shop_main-i{40}\.log$/);
});
