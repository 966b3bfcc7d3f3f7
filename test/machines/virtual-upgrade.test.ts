/**
 * Goal: an upgrade replaces the runtime, fails no request and restarts no container. Afterwards `hostUsers: false` acts,
 * and containerd has a memory limit. Method: the package of this build under a higher version, and a visitor from
 * outside. Both kinds of machine run the same steps.
 */
import { spawn } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { startLoad } from "../e2e/load.ts";
import { type Lab, type TestMachine, openLab } from "./lab.ts";
import { lastReleaseDir, nextReleaseDir } from "./release.ts";

/** Emulation is about ten times slower than the processor. */
const SLOW = { timeoutMs: 800_000 };
const IMAGE = "trireme.local/hello:1";
const CTR = "/usr/lib/trireme/runtime/ctr -a /var/lib/trireme/host/containerd/containerd.sock -n k8s.io";

const COMPOSE = JSON.stringify({ name: "shop", services: { web: { image: IMAGE, ports: ["8080:8080"] } } });
const MAPPED = JSON.stringify({
  apiVersion: "v1",
  kind: "Pod",
  metadata: { name: "mapped" },
  spec: { hostUsers: false, containers: [{ name: "mapped", image: IMAGE }] },
});

/** Prints the memory limit of a process's cgroup, in version 1 or 2. */
const limitOf = (pid: string): string => String.raw`cd /sys/fs/cgroup
  if [ -d memory ]; then cat memory$(sed -n 's/^[0-9]*:memory://p' /proc/${pid}/cgroup)/memory.limit_in_bytes
  else cat .$(cut -d: -f3 /proc/${pid}/cgroup)/memory.max; fi`;

describe.each(["container", "virtualMachine"] as const)("on a %s", (kind) => {
  let lab: Lab;
  let machine: TestMachine;

  const ok = (script: string, input?: string): Promise<string> =>
    machine.ok(script, { ...SLOW, ...(input && { input }) });
  const upload = (dir: string, path: string): Promise<void> =>
    machine.put(
      join(
        dir,
        readdirSync(dir).find((name) => name.endsWith(".deb"))!,
      ),
      path,
    );

  beforeAll(async () => {
    const last = await lastReleaseDir();
    const next = await nextReleaseDir();
    lab = await openLab("upgrade");
    machine = await lab[kind]("one");
    // A user namespace can mount /proc only if the machine has one that nothing masks.
    if (kind === "container") await ok("mkdir -m 700 /run/proc && mount -t proc proc /run/proc");
    await upload(last, "/var/tmp/last.deb");
    await upload(next, "/var/tmp/next.deb");
    await ok(
      "apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends /var/tmp/last.deb",
    );
    await ok("tri server --with-node --install && cat >compose.yaml && tri apply -f compose.yaml", COMPOSE);
  });
  afterAll(() => lab?.close());

  it("the upgrade fails no request and restarts no container", async () => {
    const url = `http://${machine.address}:8080/`;
    await lab.ok(`curl -fsS -m 60 --retry 60 --retry-delay 2 --retry-all-errors --noproxy '*' ${url}`, SLOW);
    const containers = await ok("pgrep -x hello");
    const outside = spawn("nsenter", [`--net=/run/netns/${lab.netns}`, "sh", "-c", "echo; exec sleep 3600"]);
    onTestFinished(() => void outside.kill());
    await new Promise((resolve) => outside.stdout.once("data", resolve));
    // Few requests, since each takes processor time from an emulated machine.
    const load = startLoad(url, { fresh: 2, kept: 0, maxOpen: 1, timeoutMs: 120_000 }, outside.pid);

    const output = await ok("tri upgrade /var/tmp/next.deb");

    const { fresh } = await load.stop();
    expect(output).toMatch(/restarted: .*nats, .*containerd, agent/);
    expect([fresh.errors, fresh.ok > 10]).toEqual([[], true]);
    expect(await ok("pgrep -x hello")).toBe(containers);
    expect(await ok("for name in containerd nats-server; do readlink /proc/$(pgrep -x $name)/exe; done")).toBe(
      "/usr/lib/trireme/runtime/containerd\n/usr/lib/trireme/runtime/nats-server\n",
    );
    expect(await ok(`${CTR} version`)).toMatch(/^Server:\n +Version: +v?2\./m);
  });

  it("an old container is still managed", async () => {
    const task = `$(${CTR} tasks ls | grep -w $(pgrep -x hello) | cut -d' ' -f1)`;
    expect(await ok(`${CTR} tasks exec --exec-id test ${task} echo here`)).toBe("here\n");
  });

  it("hostUsers: false acts", async () => {
    await ok("tri apply -f -", MAPPED);
    await ok("timeout 120 sh -c 'until [ $(pgrep -cx hello) = 2 ]; do sleep 1; done' || { tri why mapped; false; }");
    expect(await ok("cat /proc/$(pgrep -nx hello)/uid_map")).toMatch(/^ +0 +\d{10} +65536\n$/);
  });

  it("containerd has a memory limit, and its shims have none", async () => {
    expect(Number(await ok(limitOf("$(pgrep -x containerd)")))).toBeLessThanOrEqual(1024 ** 3);
    expect(await ok(limitOf("$(pgrep -nx containerd-shim)"))).toMatch(/^(max|\d{19})\n$/);
  });
});
