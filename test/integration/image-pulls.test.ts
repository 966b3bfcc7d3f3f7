// Goal: pods get images from a private registry using only the credentials in their own pull Secrets. Method: the
// kubelet on a real containerd, and Debian's docker-registry with TLS and a password.
import { spawn } from "node:child_process";
import type { Pod } from "@trireme/api";
import { createCri } from "@trireme/cri";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { Agent, podOf } from "./agent-process.ts";
import { type NodeHost, createNodeHost } from "./node-host.ts";
import { PrivateRegistry, StalledRegistry } from "./registry.ts";

const MIB = 1024 * 1024;
const POD_CIDR = "10.244.201.0/24";

describe("images of a private registry", () => {
  let host: NodeHost;
  let registry: PrivateRegistry;
  let agent: Agent;
  let image: string;

  const addSecret = (name: string, dockerConfig: string): void => {
    const data = { ".dockerconfigjson": Buffer.from(dockerConfig).toString("base64") };
    const metadata = { name, namespace: "default", uid: `uid-${name}` };
    agent.send({ op: "secret", secret: { metadata, type: "kubernetes.io/dockerconfigjson", data } });
  };
  const start = (name: string, secrets: string[], imagePullPolicy = "IfNotPresent"): Pod => {
    const imagePullSecrets = secrets.map((secret) => ({ name: secret }));
    const pod = podOf(name, { image, imagePullPolicy, command: ["sleep", "600"] }, { imagePullSecrets });
    agent.send({ op: "put", pod });
    return pod;
  };
  const failureOf = (name: string): Promise<string> =>
    agent.until(`a failure of ${name}`, () => {
      const waiting = agent.statuses.get(name)?.containerStatuses?.[0]?.state?.waiting;
      return waiting?.message;
    });

  beforeAll(async () => {
    host = await createNodeHost(202, POD_CIDR);
    registry = await PrivateRegistry.start("172.30.202.254", 5443);
    image = await registry.push(host.ctr, "local.test/busybox:1", "team/app:1");
    agent = new Agent(host, POD_CIDR);
    agent.send({ op: "listed" });
    await agent.ready();
    // Configure the registry both under its own host name and as a mirror of a nonexistent registry.
    const registries = `${registry.address}\n${registry.ca}\nmirrored.example https://${registry.address}`;
    agent.send({ op: "setting", key: "images.registries", value: registries });
    addSecret("wrong", registry.dockerConfig("hunter2"));
    addSecret("right", registry.dockerConfig());
  });
  afterAll(async () => {
    await agent?.kill();
    await registry?.stop();
    host?.destroy();
  });

  it("reports the registry and the Secret of a wrong password", async () => {
    start("denied", ["wrong"]);
    expect(await failureOf("denied")).toContain(
      `Registry ${registry.address} rejected the credentials of Secret "wrong"`,
    );
    start("anonymous", []);
    expect(await failureOf("anonymous")).toContain(`Registry ${registry.address} requires credentials`);
  });

  it("pulls with the first Secret that the registry accepts", async () => {
    start("allowed", ["missing", "wrong", "right"]);
    await agent.podReady("allowed");
    const event = agent.messages.find((message) => message["event"] === "FailedToRetrieveImagePullSecret");
    expect(event?.["message"]).toContain("missing: not found");
  });

  it("reads the progress of downloads from containerd", async () => {
    const cri = createCri({ socket: host.socket });
    const args = [
      "-a",
      host.socket,
      "-n",
      "k8s.io",
      "content",
      "ingest",
      "--expected-size",
      String(4 * MIB),
      "layer-test",
    ];
    const download = spawn("ctr", args, { stdio: ["pipe", "ignore", "ignore"] });
    download.stdin.write(Buffer.alloc(2 * MIB));
    try {
      const total = BigInt(4 * MIB);
      const offset = BigInt(2 * MIB);
      await expect.poll(() => cri.listDownloads()).toMatchObject([{ offset, total }]);
    } finally {
      download.kill("SIGKILL");
      cri.close();
    }
  });

  it("pulls from a mirror", async () => {
    const auths = { "mirrored.example": JSON.parse(registry.dockerConfig()).auths[`https://${registry.address}`] };
    addSecret("mirrored", JSON.stringify({ auths }));
    const mirrored = podOf(
      "mirrored",
      { image: "mirrored.example/team/app:1", command: ["sleep", "600"] },
      { imagePullSecrets: [{ name: "mirrored" }] },
    );
    agent.send({ op: "put", pod: mirrored });
    await agent.podReady("mirrored");
  });

  it("pulls while a registry stalls the pulls of another namespace, and cancels those with their pods", async () => {
    const stalled = await StalledRegistry.start("172.30.202.254");
    onTestFinished(() => stalled.stop());
    const value = `http://${stalled.address}\n${registry.address}\n${registry.ca}`;
    agent.send({ op: "setting", key: "images.registries", value });
    const pods = [1, 2, 3, 4]
      .map((i) => podOf(`stalled${i}`, { image: `${stalled.address}/app:${i}` }))
      .map((pod) => ({ ...pod, metadata: { ...pod.metadata, namespace: "greedy" } }));
    for (const pod of pods) agent.send({ op: "put", pod });
    await expect.poll(() => stalled.pulls, { timeout: 60_000 }).toBe(3);
    start("beside", ["right"], "Always");
    await agent.podReady("beside");
    expect(stalled.pulls).toBe(3);
    for (const pod of pods) agent.send({ op: "remove", pod });
    await expect.poll(() => stalled.pulls, { timeout: 60_000 }).toBe(0);
  });

  it("denies the image on the node to pods without credentials, also after a restart of the agent", async () => {
    start("intruder", []);
    expect(await failureOf("intruder")).toContain("requires credentials");
    const status = agent.statuses.get("allowed")!;
    await agent.kill();
    agent = new Agent(host, POD_CIDR);
    const allowed = { ...start("allowed", []), status };
    agent.send({ op: "put", pod: allowed });
    agent.send({ op: "listed" });
    await agent.ready();
    start("never", [], "Never");
    expect(await failureOf("never")).toContain("is not present with pull policy of Never");
    // With the registry down, a pod can still use the image if it has the same credentials or has used it before.
    await registry.stop();
    addSecret("copy", registry.dockerConfig());
    start("second", ["copy"], "Never");
    await agent.podReady("second");
    const { containerID = "" } =
      agent.statuses.get("allowed")?.containerStatuses?.[0] ?? allowed.status!.containerStatuses![0]!;
    host.ctr("task", "kill", "-s", "SIGKILL", containerID.replace("containerd://", ""));
    await agent.until("a restart", () => {
      const status = agent.statuses.get("allowed")?.containerStatuses?.[0];
      return status?.restartCount === 1 && status.ready;
    });
  });
});
