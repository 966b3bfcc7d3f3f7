/**
 * Goal: pods, Services, DNS and NetworkPolicies work between nodes in different subnets. Method: the fabric of the
 * local cluster routes between the bridge and a second subnet with one node. Like a real router, it has no routes to
 * pod CIDRs.
 */
import { rmSync, writeFileSync } from "node:fs";
import { MONITOR_PORT } from "@trireme/api";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { CLUSTER, KUBECTL_ENV, kubectlPath } from "../cluster.ts";
import { fetchText } from "../http.ts";
import { Machines } from "../machines.ts";
import { eventually, must, run } from "../process.ts";

const NAME = `${CLUSTER.slice(0, 14)}-nets`;
const KUBECONFIG = `/var/lib/trireme/${NAME}/hosts/server1/admin.kubeconfig`;
const MANIFEST = `/tmp/${NAME}.yaml`;
const machines = new Machines(NAME);

/** Returns manifests for a pod pinned to `node` and a Service with the same name. */
const application = (name: string, node: string, nodePort: number): string => `
apiVersion: v1
kind: Pod
metadata: { name: ${name}, labels: { app: ${name} } }
spec:
  nodeName: ${node}
  terminationGracePeriodSeconds: 0
  containers:
    - name: c
      image: trireme.local/hello:1
      readinessProbe: { httpGet: { path: /readyz, port: 8080 }, periodSeconds: 1, timeoutSeconds: 10 }
---
apiVersion: v1
kind: Service
metadata: { name: ${name} }
spec: { type: NodePort, selector: { app: ${name} }, ports: [{ port: 80, targetPort: 8080, nodePort: ${nodePort} }] }
---`;

/** Returns a NetworkPolicy that allows connections to the "far" pod from `address`. */
const policy = (address: string): string => `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: far }
spec: { podSelector: { matchLabels: { app: far } }, ingress: [{ from: [{ ipBlock: { cidr: ${address}/32 } }] }] }
`;

async function kubectl(...args: string[]): Promise<string> {
  return must(await kubectlPath(), args, { env: { KUBECONFIG, ...KUBECTL_ENV } });
}

async function apply(text: string): Promise<void> {
  writeFileSync(MANIFEST, text);
  await kubectl("apply", "-f", MANIFEST);
}

/** Fetches `url` from inside the pod. Returns the response body, or an empty string on failure. */
async function get(pod: string, url: string): Promise<string> {
  const args = ["exec", pod, "--", "timeout", "3", "wget", "-qO-", url];
  return (await run(await kubectlPath(), args, { env: { KUBECONFIG, ...KUBECTL_ENV } })).stdout.trim();
}

/** Moves a host from the bridge into a subnet of its own. */
async function moveBehindRouter(host: string): Promise<string> {
  const router = `tri-${NAME}-fabric`;
  const netns = `tri-${NAME}-${host}`;
  const gateway = "198.51.100.1";
  const address = "198.51.100.2";
  await must("ip", ["-n", router, "link", "set", host, "nomaster"]);
  await must("ip", ["-n", router, "addr", "add", `${gateway}/24`, "dev", host]);
  await must("ip", ["-n", netns, "addr", "flush", "dev", "eth0"]);
  await must("ip", ["-n", netns, "addr", "add", `${address}/24`, "dev", "eth0"]);
  await must("ip", ["-n", netns, "route", "add", "default", "via", gateway]);
  return address;
}

beforeAll(async () => {
  await machines.add("server1", "node1", "node2");
  machines.addresses.set("node2", await moveBehindRouter("node2"));
  await machines.follow("A server and a node");
  await machines.type({ host: "server1", command: "./tri token create --role node" });
  const join = "--join https://10.0.0.11:6443 --token TOKEN";
  await machines.type({ host: "node2", command: `./tri agent --name node2 --address 10.0.0.22 ${join}` });
  await apply(application("near", "node1", 30081) + application("far", "node2", 30082));
  await kubectl("wait", "--for=condition=Ready", "pod", "--all", "--timeout=120s");
});

afterAll(async () => {
  rmSync(MANIFEST, { force: true });
  await machines.purge();
});

describe("between nodes of different subnets", () => {
  it("pods reach Services by name", async () => {
    await eventually("rules on both nodes", async () => {
      expect(await get("near", "http://far.default.svc.cluster.local")).toBe("far");
      expect(await get("far", "http://near.default.svc.cluster.local")).toBe("near");
    });
  });

  it("clients reach pods by the node port of the other node, and processes of a node by the cluster IP", async () => {
    expect((await fetchText(`http://${machines.addresses.get("node1")}:30082`)).trim()).toBe("far");
    const address = await kubectl("get", "service", "far", "-o", "jsonpath={.spec.clusterIP}");
    const wget = ["busybox", "timeout", "30", "wget", "-qO-", `http://${address}`];
    expect((await must("ip", ["netns", "exec", `tri-${NAME}-node1`, ...wget])).trim()).toBe("far");
  });

  it("the pings of monitors pass the tunnel, and a firewall that drops by default", async () => {
    const on = (host: string, ...command: string[]) => must("ip", ["netns", "exec", `tri-${NAME}-${host}`, ...command]);
    const chain =
      "chain input { type filter hook input priority 0; policy drop; iif lo accept; meta l4proto tcp accept; }";
    for (const host of ["node1", "node2"]) {
      await on(host, "nft", `table inet firewall { ${chain}; }`);
      onTestFinished(async () => void (await on(host, "nft", "delete table inet firewall")));
    }
    const cidr = await kubectl("get", "node", "node2", "-o", "jsonpath={.spec.podCIDR}");
    const ping = `
      const socket = dgram.createSocket("udp4", (data) => console.log(String(data))).unref();
      const query = (fields) => socket.send(JSON.stringify({ type: "query", peers: [], ...fields }), ${MONITOR_PORT});
      query({ id: String(process.pid), peers: ["${cidr.replace(/0\/\d+$/, "1")}"] });
      setTimeout(query, 1000, { id: "result", previous: String(process.pid) });
      setTimeout(process.exit, 2000);`;
    await eventually("all pongs", async () =>
      expect(await on("node1", process.execPath, "-e", ping)).toContain('"pongs":[10]'),
    );
  });

  it("policies see the addresses of pods and nodes, and take no outsider for a node", async () => {
    const near = await kubectl("get", "pod", "near", "-o", "jsonpath={.status.podIP}");
    const node = machines.addresses.get("node1")!;
    const far = await kubectl("get", "service", "far", "-o", "jsonpath={.spec.clusterIP}");
    const fromNode = ["netns", "exec", `tri-${NAME}-node1`, "curl", "-sm3", `http://${far}`];
    const results = async (): Promise<boolean[]> => [
      (await get("near", "http://far.default.svc.cluster.local")) === "far",
      (await run("ip", fromNode)).code === 0,
      await fetchText(`http://${node}:30082`, 3000).then(
        () => true,
        () => false,
      ),
    ];
    await apply(policy(near));
    await eventually("access from the pod alone", async () => expect(await results()).toEqual([true, false, false]));
    await apply(policy(node));
    await eventually("access from the node alone", async () => expect(await results()).toEqual([false, true, false]));
  });
});
