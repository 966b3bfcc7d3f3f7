import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { setImmediate as settle } from "node:timers/promises";
import type { Pod } from "@trireme/api";
import type { Cri } from "@trireme/cri";
import { USERNS_HANDLER } from "@trireme/machine";
import { expect, it, onTestFinished } from "vitest";
import { UserNamespaces } from "../../runtime/user-namespaces.ts";
import { SandboxRunner, type SandboxRunnerOptions } from "./sandboxes.ts";

const podIn = (namespace: string, hostUsers: boolean): Pod => ({
  metadata: { name: "p", namespace },
  spec: { containers: [], hostUsers },
});

it.each<[string, (runner: SandboxRunner, namespace: string) => Promise<unknown>]>([
  ["creations", (runner, namespace) => runner.create(podIn(namespace, true), 0)],
  ["creations with a user namespace", (runner, namespace) => runner.create(podIn(namespace, false), 0)],
  ["stops", (runner, namespace) => runner.stop(namespace, namespace)],
  ["removals", (runner, namespace) => runner.remove(namespace, namespace)],
])("serves another namespace while the %s of one hang", async (_, operation) => {
  const dir = mkdtempSync(`${tmpdir()}/trireme-sandboxes-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const called: string[] = [];
  const hang = (namespace: string) => new Promise(() => called.push(namespace));
  const cri = {
    runPodSandbox: hang,
    stopPodSandbox: hang,
    removePodSandbox: hang,
    listPodSandbox: async () => [],
    status: async () => ({ handlers: [{ name: USERNS_HANDLER, features: { userNamespaces: true } }] }),
  } as unknown as Cri;
  const runner = new SandboxRunner({
    cri,
    users: new UserNamespaces(cri, async () => undefined),
    host: { seccompFile: `${dir}/seccomp`, sandboxConfig: ({ metadata }: Pod) => metadata.namespace },
    cgroups: { ensure() {} },
    tenants: { resolve: async () => undefined },
    parallel: { total: 3, perGroup: 2 },
  } as unknown as SandboxRunnerOptions);
  for (const namespace of ["flood", "flood", "flood", "other"]) void operation(runner, namespace);
  await settle();
  expect(called).toEqual(["flood", "flood", "other"]);
});
