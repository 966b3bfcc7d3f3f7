// Goal: a pod mounts an image read-only, whole or in part, under the rules of its containers' images. Method: the
// kubelet on a real containerd, and a private registry.
import { readFileSync, writeFileSync } from "node:fs";
import type { Pod, VolumeMount } from "@trireme/api";
import { findRuntime, isOlder } from "@trireme/machine";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { Agent, podOf } from "./agent-process.ts";
import { type NodeHost, busyboxImage, createNodeHost } from "./node-host.ts";
import { PrivateRegistry } from "./registry.ts";

const POD_CIDR = "10.244.214.0/24";
const DATA = "local.test/data:1";
const isSupported = !isOlder(findRuntime().version, [2, 1]);

let host: NodeHost;
let agent: Agent;

beforeAll(async () => {
  host = await createNodeHost(214, POD_CIDR);
  const files = [
    { type: "directory", path: "site/", mode: 0o755 },
    { type: "file", path: "site/page", content: Buffer.from("page\n"), mode: 0o600 },
    { type: "symlink", path: "out", target: "/etc" },
  ] as const;
  writeFileSync(`${host.dir}/data.tar`, await busyboxImage(DATA, { files }));
  host.ctr("images", "import", "--no-unpack", `${host.dir}/data.tar`);
  agent = new Agent(host, POD_CIDR);
  agent.send({ op: "listed" });
  await agent.ready();
});
afterAll(async () => {
  await agent?.kill();
  host?.destroy();
});

function start(
  name: string,
  reference: string,
  mounts: object[],
  script: string,
  spec: Partial<Pod["spec"]> = {},
): Pod {
  const volumeMounts = mounts.map((mount) => ({ name: "data", ...mount }) as VolumeMount);
  const command = ["sh", "-c", `(${script}) >/dev/termination-log 2>&1`];
  const volumes = [{ name: "data", image: { reference, pullPolicy: "IfNotPresent" as const } }];
  const env = [{ name: "PART", value: "site" }];
  const pod = podOf(name, { command, env, volumeMounts }, { restartPolicy: "Never", volumes, ...spec });
  agent.send({ op: "put", pod });
  return pod;
}

const mountPoints = (): string[] =>
  readFileSync("/proc/self/mounts", "utf8")
    .split(" ")
    .filter((word) => word.startsWith(`${host.dir}/`));
const stateOf = (name: string) => agent.statuses.get(name)?.containerStatuses?.[0]?.state;
const outputOf = (name: string) => agent.until(`the end of ${name}`, () => stateOf(name)?.terminated?.message);
const failureOf = (name: string) => agent.until(`a failure of ${name}`, () => stateOf(name)?.waiting?.message);

// A skip would fail each run with --strict on the pinned runtime.
if (!isSupported) {
  it("an old containerd refuses the pod", async () => {
    start("old", DATA, [{ mountPath: "/data" }], "true");
    expect(await failureOf("old")).toContain("image volumes need containerd 2.1");
  });
}

describe.runIf(isSupported)("an image volume", () => {
  it.each([true, false])("is read-only, has subPaths and leaves no mount, with hostUsers: %s", async (hostUsers) => {
    const mounts = [
      { mountPath: "/whole" },
      { mountPath: "/folder/", subPathExpr: "$(PART)" },
      { mountPath: "/file", subPath: "site/page" },
    ];
    const script = "cat /whole/site/page /folder/page /file; stat -c %u /file; touch /whole/new /folder/new";
    const pod = start(`read-${hostUsers}`, DATA, mounts, script, { hostUsers });
    expect(await outputOf(pod.metadata.name)).toMatch(/^(page\n){3}0\n(.*Read-only file system\n){2}$/);
    agent.send({ op: "remove", pod });
    await expect.poll(mountPoints).toEqual([`${host.dir}/containerd/state`]);
  });

  it.each(["out", "missing"])("has no subPath %s", async (subPath) => {
    start(subPath, DATA, [{ mountPath: "/data", subPath }], "ls /data");
    expect(await failureOf(subPath)).toContain(subPath);
  });

  it("cannot be the image of another namespace", async () => {
    start("foreign", "shop.trireme.local/web:1", [{ mountPath: "/data" }], "true");
    expect(await failureOf("foreign")).toContain('only pods of the namespace "shop"');
  });

  it("needs the pull secret, also once the node has the image", async ({ onTestFinished }) => {
    const registry = await PrivateRegistry.start("172.30.214.254", 5443);
    onTestFinished(() => registry.stop());
    const image = await registry.push(host.ctr, DATA, "team/data:1");
    registry.trust(host);
    const data = { ".dockerconfigjson": Buffer.from(registry.dockerConfig()).toString("base64") };
    const metadata = { name: "login", namespace: "default", uid: "login" };
    agent.send({ op: "secret", secret: { metadata, type: "kubernetes.io/dockerconfigjson", data } });
    start("owner", image, [{ mountPath: "/data" }], "cat /data/site/page", { imagePullSecrets: [{ name: "login" }] });
    expect(await outputOf("owner")).toBe("page\n");
    start("stranger", image, [{ mountPath: "/data" }], "cat /data/site/page");
    await expect.poll(() => stateOf("stranger")?.waiting?.message).toContain(`Back-off pulling image "${image}"`);
  });
});
