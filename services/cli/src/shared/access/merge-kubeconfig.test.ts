import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { kubeconfigOf } from "@trireme/machine";
import { expect, it, onTestFinished } from "vitest";
import { parse } from "yaml";
import { mergeKubeconfig, updateKubeconfig } from "./merge-kubeconfig.ts";

const pem = Buffer.from("pem");
const generated = (name: string, server = "https://old"): string =>
  kubeconfigOf(name, server, { ca: pem, cert: pem, key: pem });

it.each(["", "# mine", "clusters: null\nusers: []\n"])("merges into %j", (text) => {
  const { clusters, users, contexts } = parse(generated("a")) as Record<string, unknown>;
  expect(parse(mergeKubeconfig(text, generated("a"), true))).toMatchObject({ clusters, users, contexts });
});

it("replaces the cluster, and keeps comments and the namespace", () => {
  const own = mergeKubeconfig("# mine", generated("a"), true).replace("default", "shop");
  expect(own).toContain("# mine");
  expect(mergeKubeconfig(own, generated("a", "https://new"), true)).toBe(own.replace("old", "new"));
});

it("keeps JSON, other entries and the current context", () => {
  expect(JSON.parse(mergeKubeconfig(generated("a"), generated("b"), false))).toMatchObject({
    "current-context": "trireme-a",
    users: [{ name: "trireme-a" }, { name: "trireme-b" }],
  });
});

it.each(["a: [", "text"])("does not overwrite %j", (text) => {
  expect(() => mergeKubeconfig(text, generated("a"), true)).toThrow("not a kubeconfig");
});

it("releases its lock after a change, and respects that of kubectl", () => {
  const dir = mkdtempSync(`${tmpdir()}/kubeconfig-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const append = (): void => updateKubeconfig(`${dir}/config`, (text) => `${text}a`);
  append();
  append();
  writeFileSync(`${dir}/config.lock`, "");
  expect(append).toThrow("config.lock");
  expect(readFileSync(`${dir}/config`, "utf8")).toBe("aa");
});
