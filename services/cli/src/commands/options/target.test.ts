import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { type AccessOptions, withClient } from "./access-options.ts";
import { prefersOtherContext, selectTarget } from "./target.ts";

/** Returns the target if the current context has this name, and is in ~/.kube/config or in the file of KUBECONFIG. */
function select(name: string | undefined, from: "home" | "KUBECONFIG", options: Partial<AccessOptions> = {}) {
  const home = mkdtempSync(join(tmpdir(), "tri-target-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const file = join(home, ".kube/config");
  const kubeconfig = {
    "current-context": name,
    contexts: [{ name, context: { cluster: name, user: "me" } }],
    clusters: [{ name, cluster: { server: "https://192.0.2.1:6443" } }],
    users: [{ name: "me", user: { token: "x" } }],
  };
  mkdirSync(join(home, ".kube"));
  if (name !== undefined) writeFileSync(file, JSON.stringify(kubeconfig));
  vi.stubEnv("HOME", home);
  vi.stubEnv("KUBECONFIG", from === "home" ? undefined : file);
  vi.stubEnv("TRIREME_DATA_DIR", join(home, "data"));
  return selectTarget({ dataDir: join(home, "data"), ...options });
}

it.each(["home", "KUBECONFIG"] as const)("selects a context of Trireme from %s, or else the local cluster", (from) => {
  expect(select("trireme-shop", from)).toMatchObject({
    name: "trireme-shop at 192.0.2.1:6443",
    isCurrentContext: true,
  });
  expect(select("trireme-shop", from).local).toBeUndefined();
  expect(select("trireme-shop", from, { cluster: "demo" })).toMatchObject({ local: "demo" });
  expect(select(undefined, from)).toMatchObject({ local: "local", access: { cluster: "local" } });
});

it("selects a foreign context only by its name", () => {
  expect(select("work", "home")).toMatchObject({ local: "local", access: { cluster: "local" } });
  expect(() => select("work", "KUBECONFIG")).toThrow('the context "work", which Trireme did not create');
  const named = select("work", "home", { context: "work", cluster: "demo" });
  expect(named).toMatchObject({ name: "work at 192.0.2.1:6443", isCurrentContext: false });
});

it.each([
  ["trireme-shop", "home", true],
  ["trireme-shop", "KUBECONFIG", true],
  ["work", "home", false],
  [undefined, "home", false],
] as const)("shows the status of the cluster that up has deployed to, with %s from %s", (name, from, isRemote) => {
  expect(select(name, from).local === undefined).toBe(isRemote);
  expect(prefersOtherContext()).toBe(isRemote);
});

it("says that TRIREME_CLUSTER overrides the user of KUBECONFIG", async () => {
  vi.stubEnv("TRIREME_CLUSTER", "absent").stubEnv("KUBECONFIG", "/tenant.json");
  using write = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  await expect(withClient({ cluster: "absent", dataDir: "/absent" }, async () => {})).rejects.toThrow("absent");
  expect(write).toHaveBeenCalledWith(expect.stringContaining("administrator"));
});
