import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { contextSettings, loadKubeconfig } from "./kubeconfig.ts";

const folder = mkdtempSync(join(tmpdir(), "trireme-kubeconfig-"));
afterAll(() => rmSync(folder, { recursive: true }));

function file(name: string, content: object | string): string {
  writeFileSync(join(folder, name), typeof content === "string" ? content : JSON.stringify(content));
  return join(folder, name);
}

const base = file("base", {
  "current-context": "a",
  contexts: [{ name: "a", context: { cluster: "c", user: "u", namespace: "shop" } }],
  clusters: [{ name: "c", cluster: { server: "https://example.org" } }],
  users: [{ name: "u", user: { token: "base" } }],
});
const withUser = (user: object) =>
  contextSettings(loadKubeconfig([file("user", { "current-context": "", users: [{ name: "u", user }] }), base]));

it("prefers the first file, and resolves paths against it", () => {
  file("token", "secret\n");
  expect(withUser({ tokenFile: "token" })).toMatchObject({
    host: "example.org",
    port: 443,
    namespace: "shop",
    token: "secret",
  });
});

it("runs a credential plugin", () => {
  expect(withUser({ exec: { command: "echo", args: ['{"status":{"token":"issued"}}'] } }).token).toBe("issued");
  expect(() => withUser({ exec: { command: "false" } })).toThrow("exit code 1");
});

it("rejects unknown contexts and unsupported fields", () => {
  expect(() => contextSettings(loadKubeconfig([base]), "b")).toThrow('context "b" does not exist; contexts: a');
  expect(() => withUser({ token: "t", as: "reader" })).toThrow("as is not supported");
});
