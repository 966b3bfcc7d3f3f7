import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { COPY_MARK, GRANTS, MEMORY_BUDGET, type Namespace } from "@trireme/api";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished } from "vitest";
import { Tenants } from "./tenants.ts";

const namespace = (name: string, annotations = {}): Namespace => ({ metadata: { name, annotations } });
const copy = (name: string, verify: boolean) =>
  namespace(name, { [COPY_MARK]: JSON.stringify({ source: "shop", verify }) });

function startAgent(file: string, all: Namespace[] | undefined): Tenants {
  const namespaces = {
    hasSynced: all !== undefined,
    synced: Promise.resolve(),
    get: (_: string, name: string) => all?.find(({ metadata }) => metadata.name === name),
    list: () => all ?? [],
    onChange: () => () => {},
  };
  return new Tenants({ namespaces, pods: namespaces, file, log: silentLogger });
}

it("waits for the namespace of a new pod, and keeps the budgets for a start without an apiserver", async () => {
  const dir = mkdtempSync(`${tmpdir()}/trireme-tenants-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const file = `${dir}/tenants.json`;
  const shop = namespace("shop", { [MEMORY_BUDGET]: "1Ki" });
  const all = [shop, namespace("old", { [GRANTS]: "" }), namespace("own"), copy("check", true)];
  const late = startAgent(file, all).resolve("clone");
  all.push(copy("clone", false));
  expect(await late).toMatchObject({ account: "project-shop", budget: { memory: 1024 } });

  await expect.poll(() => existsSync(file)).toBe(true);
  const offline = startAgent(file, undefined);
  expect(await offline.resolve("check")).toMatchObject({ account: "work-shop", budget: { memory: 1024 } });
  expect(await offline.resolve("old")).toEqual({
    project: "old",
    account: "project-old",
    budget: {},
    hasUserNamespaces: false,
  });
  expect(await offline.resolve("own")).toBeUndefined();
});
