// Goal: the pods of a node survive a change from the system's containerd 1 to the pinned runtime, and the way back is
// refused while they run. Method: the kubelet on both, with copies of the old shim that are then removed.
import { once } from "node:events";
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { type Cri, createCri } from "@trireme/cri";
import { findProgram, findRuntime, pinnedRuntime, systemPath } from "@trireme/machine";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { Agent, podOf } from "./agent-process.ts";
import { type NodeHost, createNodeHost } from "./node-host.ts";

const POD_CIDR = "10.244.215.0/24";
const SHIM = "containerd-shim-runc-v2";

const hasPinned = pinnedRuntime() !== undefined;
vi.stubEnv("TRIREME_RUNTIME", "system");
const hasLegacy = findProgram("containerd") !== undefined && findRuntime().version[0] === 1;

describe.runIf(hasPinned && hasLegacy)("a node that changes its runtime", () => {
  let host: NodeHost;
  let agent: Agent;
  let cri: Cri;
  let installed: string;
  const command = ["sh", "-c", "until rm /tmp/exit; do sleep 0.2; done 2>&1"];
  const readinessProbe = { exec: { command: ["true"] }, periodSeconds: 1, timeoutSeconds: 60 };
  const pods = ["old", "new"].map((name) => podOf(name, { command, readinessProbe }));
  const statusOf = (name: string) => agent.statuses.get(name)!.containerStatuses![0]!;
  const idOf = (name: string): string => statusOf(name).containerID!.replace("containerd://", "");

  async function changeTo(runtime: string): Promise<void> {
    vi.stubEnv("TRIREME_RUNTIME", runtime);
    host.configure();
    host.containerd.kill();
    await once(host.containerd, "exit");
    host.restartContainerd();
    await expect.poll(async () => (await cri.version()).runtimeVersion).toContain(findRuntime().version.join("."));
  }

  beforeAll(async () => {
    installed = mkdtempSync("/var/tmp/old-runtime-");
    copyFileSync(findProgram(SHIM)!, `${installed}/${SHIM}`);
    host = await createNodeHost(215, POD_CIDR);
    cri = createCri({ socket: host.socket });
    // Started directly, so that each bundle records the installed shim.
    host.containerd.kill();
    await once(host.containerd, "exit");
    host.restartContainerd([
      "env",
      `PATH=${installed}:${systemPath()}`,
      findProgram("containerd")!,
      "-c",
      `${host.dir}/containerd/config.toml`,
    ]);
    agent = new Agent(host, POD_CIDR);
    agent.send({ op: "listed" });
    await agent.ready();
    agent.send({ op: "put", pod: pods[0] });
    await agent.podReady("old");
  });
  afterAll(async () => {
    await agent?.kill();
    cri?.close();
    host?.destroy();
    rmSync(installed, { recursive: true });
  });

  it("keeps a container, its log and its address, although its shim is no longer installed", async () => {
    const id = idOf("old");
    const { podIP } = agent.statuses.get("old")!;
    rmSync(`${installed}/${SHIM}`);
    await changeTo("");
    expect(String((await cri.execSync(id, ["echo", "here"], 60)).stdout)).toBe("here\n");
    const logged = async () => readFileSync((await cri.containerStatus(id)).logPath).length;
    await expect.poll(logged).toBeGreaterThan(await logged());
    const [sandbox] = await cri.listPodSandbox();
    expect(await cri.podSandboxProcess(sandbox!.id)).toMatchObject({ ip: podIP, interfaces: { eth0: {} } });
    expect(statusOf("old")).toMatchObject({ restartCount: 0, ready: true });
  });

  it("restarts a container in an old sandbox, and keeps it through a restart of containerd", async () => {
    await cri.execSync(idOf("old"), ["touch", "/tmp/exit"], 60);
    await agent.until("the restart", () => statusOf("old").restartCount === 1 && statusOf("old").ready);
    agent.send({ op: "put", pod: pods[1] });
    await agent.podReady("new");
    await changeTo("");
    for (const name of ["old", "new"]) expect((await cri.execSync(idOf(name), ["true"], 60)).exitCode).toBe(0);
    expect(await cri.listPodSandbox()).toHaveLength(2);
  });

  it("removes an old pod and its shim", async () => {
    agent.send({ op: "remove", pod: pods[0] });
    await expect.poll(() => cri.listPodSandbox(), { timeout: 60_000 }).toHaveLength(1);
    await expect.poll(() => host.run("ps", "-eo", "args")).not.toContain(installed);
  });

  it("refuses containerd 1 while a pod runs, and runs that pod on it once it has stopped", async () => {
    await expect(changeTo("system")).rejects.toThrow("cannot take over the pods");
    await agent.kill();
    for (const { id } of await cri.listPodSandbox()) await cri.stopPodSandbox(id);
    const ids = [idOf("new")];
    for (const runtime of ["system", ""]) {
      await agent.kill();
      await changeTo(runtime);
      agent = new Agent(host, POD_CIDR);
      agent.send({ op: "put", pod: pods[1] });
      agent.send({ op: "listed" });
      await agent.podReady("new");
      ids.push(idOf("new"));
    }
    expect([ids[0] === ids[1], ids[1] === ids[2]]).toEqual([false, true]);
  });
});
