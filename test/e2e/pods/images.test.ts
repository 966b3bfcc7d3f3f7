/**
 * Goal: images reach the nodes from a developer's machine without a registry, or from a private registry. Method: `tri
 * image push` of two versions that share a layer, with a node that lacks the image; and Debian's docker-registry with
 * TLS and a password.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { helloImages } from "../../../deploy/images/hello.ts";
import { layerOf, packImages } from "../../../deploy/images/image.ts";
import { PrivateRegistry } from "../../integration/registry.ts";
import { apiRequest, serverIdentity, towardsNodes } from "../api-request.ts";
import {
  CLUSTER,
  type NodeStatus,
  applyText,
  ensureCluster,
  freshNamespace,
  getJson,
  kubectl,
  leaveNamespace,
  livePods,
  triOk,
} from "../cluster.ts";
import { eventually, expectThat, must } from "../process.ts";

const NS = "images";
const IMAGE = "docker.io/library/shop:latest";

const ctr = (node: NodeStatus, ...args: string[]): Promise<string> =>
  must("ctr", ["-a", node.criSocket, "-n", "k8s.io", ...args]);

let dir: string;
let nodes: readonly NodeStatus[];

beforeAll(async () => {
  dir = mkdtempSync("/tmp/trireme-images-");
  ({ nodes } = await ensureCluster());
  await freshNamespace(NS);
}, 300_000);

afterAll(async () => {
  await leaveNamespace(NS);
  rmSync(dir, { recursive: true, force: true });
});

describe("tri image push", () => {
  /** Writes an image archive for `version`, which adds one version-specific layer to the shared base. */
  const archiveOf = async (version: string): Promise<string> => {
    const [hello] = await helloImages();
    const own = await layerOf([{ type: "file", path: "version", content: Buffer.from(`shop ${version}\n`) }]);
    const image = { ...hello!, name: "shop", layers: [...hello!.layers, own] };
    const path = join(dir, `${version}.tar`);
    writeFileSync(path, await packImages([image], process.arch));
    return path;
  };

  /** Waits until every node has a pod running `version`. */
  const runs = (version: string): Promise<void> =>
    eventually(`shop ${version} on every node`, async () => {
      const pods = await livePods("app=shop", NS);
      expectThat(pods.length === nodes.length, `${pods.length} pods`);
      for (const { metadata } of pods) {
        const log = await kubectl("logs", "-n", NS, metadata.name);
        expectThat(log === `shop ${version}\n`, `${metadata.name}: ${log}`);
      }
    });

  it("sends an image to every node", async () => {
    expect(await triOk("image", "push", await archiveOf("1"))).toMatch(
      new RegExp(`^pushed shop \\([12] of 2 layers, .* [kM]?B\\) to ${nodes.length} nodes\n$`),
    );
    // The tag `latest` implies the pull policy Always, but no registry has the image.
    const container = { name: "shop", image: "shop", command: ["sh", "-c", "cat /version; exec sleep 1000"] };
    const labels = { app: "shop" };
    const template = {
      metadata: { labels },
      spec: { containers: [container], terminationGracePeriodSeconds: 0 },
    };
    const spec = { selector: { matchLabels: labels }, template };
    await applyText(
      JSON.stringify({ apiVersion: "apps/v1", kind: "DaemonSet", metadata: { name: "shop", namespace: NS }, spec }),
    );
    await runs("1");
  });

  it("sends only changed layers of the next version, which a node that lacks it copies from another one", async () => {
    expect(await triOk("image", "push", await archiveOf("2"))).toMatch(
      /pushed shop \(1 of 2 layers, (\d+ |[1-4]?\d\.\d k)B\)/,
    );
    const node = nodes.at(-1)!;
    // Simulate a node that was down during the push.
    await ctr(node, "images", "rm", "--sync", IMAGE);
    await kubectl("rollout", "restart", "-n", NS, "daemonset/shop");
    await runs("2");
    expect(await ctr(node, "images", "ls", "-q")).toContain(IMAGE);
  });

  it("lets nodes read only blobs of pushed images, and change none", async () => {
    const [node, peer] = nodes;
    const identity = towardsNodes(serverIdentity(CLUSTER, node!.name, "node"), CLUSTER);
    const request = async (method: string, path: string): Promise<number> =>
      (await apiRequest(`https://${peer!.address}:10250`, identity, { method, path })).status;
    const digests = new Map(
      (await ctr(peer!, "images", "ls")).split("\n").map((line) => {
        const [name = "", , digest = ""] = line.split(/\s+/);
        return [name, digest];
      }),
    );
    expect(await request("GET", `/images/blobs/${digests.get(IMAGE)}`)).toBe(200);
    expect(await request("GET", `/images/blobs/${digests.get("trireme.local/pause:1")}`)).toBe(404);
    expect(await request("POST", `/images/images?name=shop&digest=${digests.get(IMAGE)}`)).toBe(403);
    expect(await request("GET", "/metrics")).toBe(401);
  });

  it("removes images that no container uses", async () => {
    await triOk("image", "push", await archiveOf("1"), "--name", "spare:1");
    expect(await triOk("image", "ls")).toMatch(/library\/shop:latest .*\n.*library\/spare:1 /);
    await triOk("image", "rm", "shop", "spare:1");
    await eventually("only the used image is on the nodes", async () => {
      for (const node of nodes) {
        const names = await ctr(node, "images", "ls", "-q");
        expectThat(names.includes(IMAGE) && !names.includes("spare"), `${node.name}: ${names}`);
      }
    });
  });
});

describe("a private registry", () => {
  const settings = ["configmap", "trireme-settings", "-n", "kube-system"];
  let registry: PrivateRegistry;
  let image: string;

  beforeAll(async () => {
    const [node] = nodes;
    registry = await PrivateRegistry.start(node!.address, 5443, node!.netns);
    image = await registry.push((...args) => ctr(node!, ...args), "trireme.local/hello:1", "team/app:1");
    const data = { "images.registries": `${registry.address}\n${registry.ca}` };
    await kubectl("patch", ...settings, "--type=merge", "-p", JSON.stringify({ data }));
  });

  afterAll(async () => {
    await kubectl("patch", ...settings, "--type=merge", "-p", '{"data":{"images.registries":null}}');
    await registry?.stop();
  });

  const deploy = async (name: string, password?: string): Promise<void> => {
    const metadata = { name, namespace: NS };
    const labels = { app: name };
    const data = { ".dockerconfigjson": Buffer.from(registry.dockerConfig(password)).toString("base64") };
    const podSpec = { imagePullSecrets: [{ name }], containers: [{ name: "app", image }] };
    const spec = { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: podSpec } };
    for (const object of [
      { apiVersion: "v1", kind: "Secret", type: "kubernetes.io/dockerconfigjson", metadata, data },
      { apiVersion: "apps/v1", kind: "Deployment", metadata, spec },
    ]) {
      await applyText(JSON.stringify(object));
    }
  };

  it("is not contacted at an address of the node that the setting does not name", async () => {
    const spec = { containers: [{ name: "app", image: "127.0.0.1:5443/team/app:1" }] };
    await applyText(
      JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata: { name: "inward", namespace: NS }, spec }),
    );
    await expect
      .poll(() => kubectl("get", "events", "-n", NS, "--field-selector=involvedObject.name=inward"), {
        timeout: 30_000,
      })
      .toContain("Nodes do not pull from 127.0.0.1:5443");
  });

  it("runs a Deployment with imagePullSecrets", async () => {
    await deploy("right");
    await kubectl("rollout", "status", "-n", NS, "deployment/right", "--timeout=60s");
  });

  it("leaves the same image usable for all pods under the name with which it was loaded", async () => {
    const { items } = await getJson("pods", "-n", NS, "-l", "app=right");
    const { nodeName } = items[0].spec;
    const spec = { nodeName, containers: [{ name: "app", image: "trireme.local/hello:1" }] };
    await applyText(
      JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata: { name: "loaded", namespace: NS }, spec }),
    );
    await kubectl("wait", "-n", NS, "--for=condition=Ready", "pod/loaded", "--timeout=60s");
  });

  it("reports the registry and the Secret of a wrong password", async () => {
    await deploy("wrong", "hunter2");
    await eventually("an event with the registry and the Secret", async () => {
      const { items } = await getJson("events", "-n", NS);
      const messages = items.map(({ message }: { message: string }) => message).join("\n");
      expectThat(
        messages.includes(`Registry ${registry.address} rejected the credentials of Secret "wrong"`),
        messages,
      );
    });
  });
});
