import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { systemClock } from "@trireme/base";
import { WARM_UP_SECONDS } from "@trireme/contracts";
import { expect, it, onTestFinished, vi } from "vitest";
import { SandboxRunner, type SandboxRunnerOptions } from "./sandboxes.ts";

it("loads the DNS rules of a compose pod in the pod's network namespace", async () => {
  const dir = mkdtempSync(`${tmpdir()}/trireme-resolver-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  writeFileSync(`${dir}/nsenter`, `#!/bin/sh\n{ echo "$1"; /bin/cat; } >"$0.log"\n`, { mode: 0o755 });
  // No real program can change this machine's rules.
  vi.stubEnv("PATH", dir);
  const runner = new SandboxRunner({
    cri: { podSandboxStatus: async () => ({}), podSandboxProcess: async () => ({ pid: 4242 }) },
    users: { withRange: async () => "sandbox" },
    host: { seccompFile: `${dir}/seccomp`, node: { address: "192.0.2.1" } },
    cgroups: { ensure() {} },
    tenants: { resolve: async () => undefined },
    index: { add() {} },
    volumes: { async writeHosts() {} },
    parallel: { total: 1, perGroup: 1 },
    clock: systemClock,
  } as unknown as SandboxRunnerOptions);
  const metadata = { name: "web", namespace: "shop", annotations: { [WARM_UP_SECONDS]: "6" } };
  await runner.create({ metadata, spec: { containers: [] } }, 0);
  const [namespace, ...rules] = readFileSync(`${dir}/nsenter.log`, "utf8").split("\n");
  expect(namespace).toBe("--net=/proc/4242/ns/net");
  expect(rules.join("\n")).toContain("dnat to 192.0.2.1");
});
