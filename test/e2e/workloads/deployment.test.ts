/**
 * Goal: pods, Services and probes behave as their manifests specify. Method: a Deployment with three pods on three
 * nodes, checked from outside, from a pod, from a node and in the kernel's cgroups.
 */
import { type Socket, createSocket } from "node:dgram";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  type Any,
  applyText,
  cachedStatus,
  cgroupOf,
  containerTask,
  ensureCluster,
  freshNamespace,
  getJson,
  inHost,
  isReady,
  kubectl,
  leaveNamespace,
  livePods,
  nodePortResponds,
} from "../cluster.ts";
import { fetchText } from "../http.ts";
import { expectThat, must, eventually } from "../process.ts";

const NS = "workload";
const NODE_PORT = 30123;
const MANIFEST = `
apiVersion: apps/v1
kind: Deployment
metadata: { name: echo, namespace: ${NS} }
spec:
  replicas: 3
  selector: { matchLabels: { app: echo } }
  template:
    metadata: { labels: { app: echo } }
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: echo
          image: trireme.local/hello:1
          env: [{ name: COLOUR, value: green }]
          ports: [{ name: http, containerPort: 8080 }]
          readinessProbe: { httpGet: { path: /readyz, port: http }, periodSeconds: 1, timeoutSeconds: 10, failureThreshold: 1 }
          livenessProbe: { httpGet: { path: /livez, port: http }, periodSeconds: 1, timeoutSeconds: 10, failureThreshold: 2 }
          resources: { requests: { cpu: 10m, memory: 16Mi }, limits: { cpu: 500m, memory: 48Mi } }
---
apiVersion: v1
kind: Service
metadata: { name: echo, namespace: ${NS} }
spec:
  type: NodePort
  selector: { app: echo }
  ports: [{ name: http, port: 80, targetPort: http, nodePort: ${NODE_PORT} }]
`;

const CONFIG = `
apiVersion: v1
kind: ConfigMap
metadata: { name: settings, namespace: ${NS} }
data: { colour: blue }
---
apiVersion: v1
kind: Secret
metadata: { name: keys, namespace: ${NS} }
stringData: { password: hush }
---
apiVersion: v1
kind: Pod
metadata: { name: reader, namespace: ${NS} }
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - name: c
      image: trireme.local/hello:1
      env:
        - { name: COLOUR, valueFrom: { configMapKeyRef: { name: settings, key: colour } } }
        - { name: PASSWORD, valueFrom: { secretKeyRef: { name: keys, key: password } } }
      volumeMounts: [{ name: s, mountPath: /etc/s }, { name: k, mountPath: /etc/k }]
  volumes:
    - { name: s, configMap: { name: settings } }
    - { name: k, secret: { secretName: keys } }
`;

/** Runs a command in the namespaces of a pod's container, using nsenter rather than Trireme's exec API. */
async function inPod(pod: Any, ...command: string[]): Promise<string> {
  const { pid } = await containerTask(pod);
  return must("nsenter", ["-t", String(pid), "-n", "-m", "-u", "--", ...command], { timeoutMs: 30_000 });
}

/** Starts a DNS server that returns one address for all names. Returns its port. */
async function serveAddress(server: Socket, address: string): Promise<number> {
  server.on("message", (query, { port, address: client }) => {
    const question = query.subarray(12, query.indexOf(0, 12) + 5);
    // A response with one answer: a pointer to the name, type A, class IN, 60 seconds, four bytes.
    const head = Buffer.from([query[0]!, query[1]!, 0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0]);
    const answer = Buffer.from([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, ...address.split(".").map(Number)]);
    server.send(Buffer.concat([head, question, answer]), port, client);
  });
  server.bind(0);
  await once(server, "listening");
  return server.address().port;
}

async function hits(count: number, url: string): Promise<Map<string, number>> {
  const seen = new Map<string, number>();
  for (let i = 0; i < count; i++) {
    const pod = (await fetchText(url)).trim();
    seen.set(pod, (seen.get(pod) ?? 0) + 1);
  }
  return seen;
}

describe("a workload", () => {
  const url = `http://127.0.0.1:${NODE_PORT}/`;
  beforeAll(async () => {
    await ensureCluster();
    await freshNamespace(NS);
    await applyText(MANIFEST);
    await kubectl("rollout", "status", "deployment/echo", "-n", NS, "--timeout=60s");
  });
  afterAll(async () => {
    await leaveNamespace(NS);
  });

  it("runs three pods on three nodes", async () => {
    const pods = await livePods("app=echo", NS);
    expect(pods.map((pod) => pod.status.phase)).toEqual(["Running", "Running", "Running"]);
    expect(new Set(pods.map((pod) => pod.spec.nodeName)).size).toBe(3);
  });

  it("reaches all three pods with 60 requests through the Service", async () => {
    await nodePortResponds(NODE_PORT);
    const names = (await livePods("app=echo", NS)).map((pod) => pod.metadata.name);
    await eventually("the rules contain all pods", async () => {
      expect([...(await hits(60, url)).keys()].toSorted()).toEqual(names.toSorted());
    });
  });

  it("is reachable by DNS name and cluster IP, from a pod and from a node", async () => {
    const [pod] = await livePods("app=echo", NS);
    const name = `echo.${NS}.svc.cluster.local`;
    for (const host of ["echo", `echo.${NS}`, name]) {
      expect(await inPod(pod, "busybox", "timeout", "20", "wget", "-qO-", `http://${host}/`), host).toMatch(/^echo-/);
    }
    const { clusterIP } = (await getJson("service", "echo", "-n", NS)).spec;
    const { nodes } = await cachedStatus();
    for (const node of nodes) {
      const get = ["20", "busybox", "wget", "-qO-"];
      expect((await inHost(node.netns, "timeout", [...get, `http://${clusterIP}/`])).stdout, node.name).toMatch(
        /^echo-/,
      );
      expect((await inHost(node.netns, "timeout", [...get, `http://${node.address}:${NODE_PORT}/`])).stdout).toMatch(
        /^echo-/,
      );
      const lookup = await inHost(node.netns, "busybox", ["nslookup", name, node.address]);
      expect(lookup.stdout, node.name).toContain(clusterIP);
    }
  });

  it("is reachable by the name of an ExternalName Service in a stub domain", async () => {
    const [pod] = await livePods("app=echo", NS);
    const { clusterIP } = (await getJson("service", "echo", "-n", NS)).spec;
    const [node] = (await cachedStatus()).nodes;
    const here = /src (\S+)/.exec(await must("ip", ["route", "get", node!.address]))![1]!;
    const setStubDomains = (value: string | null): Promise<string> => {
      const patch = JSON.stringify({ data: { "dns.stub-domains": value } });
      return kubectl("patch", "configmap", "trireme-settings", "-n", "kube-system", "--type=merge", "-p", patch);
    };
    const server = createSocket("udp4");
    try {
      await setStubDomains(`corp.test ${here}:${await serveAddress(server, clusterIP)}`);
      await kubectl("create", "service", "externalname", "legacy", "--external-name=web.corp.test", "-n", NS);
      await eventually("the name resolves", async () => {
        expect(await inPod(pod, "busybox", "wget", "-qO-", "http://legacy/")).toMatch(/^echo-/);
      });
    } finally {
      server.close();
      await setStubDomains(null);
    }
  });

  it("resolves names while the DNS server of its node does not respond", async () => {
    const [pod] = await livePods("app=echo", NS);
    const { pids } = (await cachedStatus()).nodes.find(({ name }) => name === pod.spec.nodeName)!;
    process.kill(pids.dns, "SIGSTOP");
    try {
      expect(await inPod(pod, "busybox", "wget", "-qO-", `http://echo.${NS}.svc.cluster.local./`)).toMatch(/^echo-/);
    } finally {
      process.kill(pids.dns, "SIGCONT");
    }
  });

  it("prefers the pod on the client's node if the Service requests it", async () => {
    const patch = (value: string | null): Promise<string> =>
      kubectl("patch", "service", "echo", "-n", NS, "-p", JSON.stringify({ spec: { trafficDistribution: value } }));
    await patch("PreferSameNode");
    const [pod] = await livePods("app=echo", NS);
    const script = "for i in 1 2 3 4 5 6 7 8; do busybox wget -qO- http://echo/; done";
    await eventually("all requests reach the same pod", async () => {
      const names = (await inPod(pod, "busybox", "sh", "-c", script)).trim().split("\n");
      expect(names).toEqual(Array(8).fill(pod.metadata.name));
    });
    await patch(null);
  });

  it("is reachable through a load balancer, whose port a second Service gets once it is free", async () => {
    const port = 8180;
    const balancer = (name: string): string => `
apiVersion: v1
kind: Service
metadata: { name: ${name}, namespace: ${NS} }
spec: { type: LoadBalancer, selector: { app: echo }, ports: [{ port: ${port}, targetPort: http }] }
`;
    const addresses = async (name: string): Promise<string[]> =>
      ((await getJson("service", name, "-n", NS)).status.loadBalancer.ingress ?? []).map((one: Any) => one.ip);
    const expected = (await cachedStatus()).nodes.map(({ address }) => address).toSorted();
    const hasAll = (name: string): Promise<void> =>
      eventually(`${name} has the nodes' addresses`, async () => {
        expectThat((await addresses(name)).join() === expected.join(), "other addresses");
      });
    await applyText(balancer("first"));
    await hasAll("first");
    for (const address of [...expected, "127.0.0.1"]) {
      await eventually(`${address} responds`, async () => {
        expectThat((await fetchText(`http://${address}:${port}/`)).startsWith("echo-"), "another response");
      });
    }
    await applyText(balancer("second"));
    await eventually("the second Service has an event", async () => {
      const events = await kubectl("get", "events", "-n", NS, "--field-selector=involvedObject.name=second");
      expectThat(events.includes("in use by Service workload/first"), events);
    });
    expect(await addresses("second")).toEqual([]);
    await kubectl("delete", "service", "first", "-n", NS);
    await hasAll("second");
    await kubectl("delete", "service", "second", "-n", NS);
  });

  it("has the memory limit of the manifest in the kernel", async () => {
    const [pod] = await livePods("app=echo", NS);
    const { pid } = await containerTask(pod);
    const dir = cgroupOf(pid);
    const path = ["memory.limit_in_bytes", "memory.max"].map((file) => `${dir}/${file}`).find(existsSync)!;
    expect(Number(readFileSync(path, "utf8"))).toBe(48 * 1024 * 1024);
    expect(readFileSync(`/proc/${pid}/environ`, "utf8")).toContain("COLOUR=green");
  });

  it("sends no request to a pod that fails readiness", async () => {
    const [pod] = await livePods("app=echo", NS);
    const name = pod.metadata.name;
    await inPod(pod, "busybox", "rm", "/www/readyz");
    await eventually("the pod is not Ready", async () => {
      expectThat(!isReady(await getJson("pod", name, "-n", NS)), "still Ready");
    });
    await eventually("the pod gets no requests", async () => {
      // Enough requests to detect a single node with stale proxy rules.
      expectThat(!(await hits(90, url)).has(name), "still gets requests");
    });
    expect((await hits(60, url)).has(name)).toBe(false);
    expect((await getJson("pod", name, "-n", NS)).status.containerStatuses[0].restartCount).toBe(0);
    await inPod(pod, "busybox", "touch", "/www/readyz");
    await eventually("the pod is Ready again", async () => {
      expectThat(isReady(await getJson("pod", name, "-n", NS)), "not Ready");
    });
  });

  it("restarts a container that fails liveness", async () => {
    const [pod] = await livePods("app=echo", NS);
    await inPod(pod, "busybox", "rm", "/www/livez");
    await eventually("restarted and Ready", async () => {
      const now = await getJson("pod", pod.metadata.name, "-n", NS);
      expectThat(now.status.containerStatuses[0].restartCount === 1, "not restarted");
      expectThat(isReady(now), "not Ready");
    });
  });

  it("rolls out a new image with at least N-1 ready pods", async () => {
    let least = Infinity;
    let watching = true;
    const watch = (async () => {
      while (watching) {
        const ready = (await getJson("pods", "-n", NS, "-l", "app=echo")).items.filter(isReady).length;
        least = Math.min(least, ready);
      }
    })();
    await kubectl("set", "image", "deployment/echo", "echo=trireme.local/hello:2", "-n", NS);
    await kubectl("rollout", "status", "deployment/echo", "-n", NS, "--timeout=90s");
    watching = false;
    await watch;
    expect(least).toBeGreaterThanOrEqual(2);
    const pods = await livePods("app=echo", NS);
    expect(pods.map((pod) => pod.spec.containers[0].image)).toEqual(Array(3).fill("trireme.local/hello:2"));
  });

  it("provides a ConfigMap and a Secret as environment variables and files", async () => {
    await applyText(CONFIG);
    await kubectl("wait", "--for=condition=Ready", "pod/reader", "-n", NS, "--timeout=90s");
    const script = "echo $COLOUR $PASSWORD $(cat /etc/s/colour) $(cat /etc/k/password)";
    expect(await kubectl("exec", "reader", "-n", NS, "--", "sh", "-c", script)).toBe("blue hush blue hush\n");
    await kubectl("delete", "pod", "reader", "-n", NS);
  });

  it("removes ReplicaSet and pods with the Deployment", async () => {
    await kubectl("delete", "deployment", "echo", "-n", NS);
    await eventually("dependents gone", async () => {
      const left = (await getJson("replicasets,pods", "-n", NS)).items;
      expectThat(left.length === 0, `${left.length} left`);
    });
  });
});
