// Goal: a rented server works behind NAT, with ranges of its own and with IPv6 clients, protects its services from pods,
// and survives a reboot, a power cut and a change of its address. Method: one server with a node and a second machine,
// installed from the release. The lab's namespace plays the NAT router and the clients.
import { writeFileSync } from "node:fs";
import { type Node, type Pod, parseQuantity } from "@trireme/api";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ROOT } from "../e2e/cluster.ts";
import { eventually } from "../e2e/process.ts";
import { type Lab, type TestMachine, openLab } from "./lab.ts";
import { install } from "./release.ts";

const PUBLIC = "203.0.113.7";
const IPV6 = { lab: "2001:db8::1", a: "2001:db8::11" };
const MOVED = { a: "192.0.2.111", b: "192.0.2.112" };

const APPLICATION = `
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      terminationGracePeriodSeconds: 1
      dnsPolicy: Default
      nodeSelector: { kubernetes.io/hostname: a }
      containers: [{ name: web, image: "trireme.local/hello:1", resources: { limits: { cpu: 500m, memory: 64Mi } } }]
---
apiVersion: v1
kind: Service
metadata: { name: web, annotations: { trireme.dev/ipv6-ports: "8000" } }
spec: { type: LoadBalancer, selector: { app: web }, ports: [{ port: 8000, targetPort: 8080, nodePort: 30080 }] }
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: web }
spec:
  rules:
    - host: web.example
      http: { paths: [{ path: /, pathType: Prefix, backend: { service: { name: web, port: { number: 8000 } } } }] }
`;

let lab: Lab;
let a: TestMachine;
let b: TestMachine;

const get = async <T>(what: string): Promise<T> => JSON.parse(await a.ok(`tri get ${what} -o json`)) as T;
const pods = async (): Promise<Pod[]> => (await get<{ items: Pod[] }>("pods")).items;
const curl = (url: string): string => `curl -fsSk --noproxy '*' -m 5 -H 'Host: web.example' '${url}'`;
const serves = (url: string): Promise<string> => eventually(`${url} responds`, () => lab.ok(curl(url)));
const joinOptions = async (address: string): Promise<string> =>
  `--join https://${address}:6443 --token ${(await a.ok("tri token create")).trim()} --install`;

function isReadyAt(name: string, address: string): Promise<void> {
  return eventually(`${name} is ready at ${address}`, async () => {
    const { status } = await get<Node>(`node ${name}`);
    expect(status?.addresses).toContainEqual({ type: "InternalIP", address });
    expect(status?.conditions).toContainEqual(expect.objectContaining({ type: "Ready", status: "True" }));
  });
}

/** Runs a command that must fail, and returns its error. */
async function failure(machine: TestMachine, command: string): Promise<string> {
  const { code, stdout, stderr } = await machine.run(command);
  expect(code, stdout + stderr).not.toBe(0);
  return stderr;
}

beforeAll(async () => {
  lab = await openLab("rented");
  await lab.switch.allow(MOVED.a, MOVED.b);
  [a, b] = await Promise.all([lab.container("a"), lab.container("b")]);
  await Promise.all([a, b].map(install));
  await lab.ok(`set -e
    ip addr add ${IPV6.lab}/64 dev switch nodad
    ip route add ${PUBLIC} dev switch
    nft 'table ip nat { chain out { type nat hook output priority -100; ip daddr ${PUBLIC} dnat to ${a.address}; }; }'`);
  await a.ok(`ip addr add ${IPV6.a}/64 dev eth0 nodad; ip route add 10.244.9.0/24 via ${lab.address}`);
});
afterAll(() => lab?.close());

describe("a rented server", () => {
  it("rejects ranges that overlap a route, and starts with others", async () => {
    expect(await failure(a, "tri server --with-node --install")).toMatch(/10\.244\.9\.0\/24[^]*--pod-cidr 10\.42/);
    await a.ok("tri server --with-node --install --pod-cidr 10.42.0.0/16 --service-cidr 172.29.4.0/24");
    await a.ok("tri apply --wait -f -", { input: APPLICATION });
    expect((await pods())[0]?.status?.podIP).toMatch(/^10\.42\.0\./);
    expect(await a.ok("tri get services -A")).toMatch(/kubernetes .* 172\.29\.4\.1 [^]* 172\.29\.4\.10 /);
    await a.ok("curl -sS --cacert /var/lib/trireme/host/pki/ca.crt https://172.29.4.1/livez");
  });

  it("publishes its external address and names when they are added later", async () => {
    await a.ok(`tri server --external-address ${PUBLIC} --tls-san api.example --tls-san a --install`);
    await eventually("the Ingress has the external address", async () => {
      expect(await get("ingress web")).toMatchObject({ status: { loadBalancer: { ingress: [{ ip: PUBLIC }] } } });
    });
    expect(await a.ok("tri apply --wait -f - 2>&1", { input: APPLICATION })).toContain(`http://${PUBLIC}:8000/\n`);
    for (const port of [80, 8000, 30_080]) await serves(`http://${PUBLIC}:${port}/`);
    writeFileSync(`${lab.dir}/kubeconfig`, await a.ok("tri kubeconfig --export"));
    expect(await lab.ok(`${ROOT}/tri get nodes -o wide --kubeconfig ${lab.dir}/kubeconfig`)).toContain(PUBLIC);
    expect(await a.ok("tri kubeconfig --export --server api.example")).toContain("https://api.example:6443");
    expect(await failure(a, "tri kubeconfig --export --server other.example")).toContain("--tls-san other.example");
  });

  it("serves IPv6 clients, except those that an Ingress or a NetworkPolicy excludes", async () => {
    const http = `http://[${IPV6.a}]/`;
    const https = `https://[${IPV6.a}]/`;
    const published = `http://[${IPV6.a}]:8000/`;
    for (const url of [http, https, published, `http://[${IPV6.a}]:30080/`]) await serves(url);
    const denied = `annotations: { nginx.ingress.kubernetes.io/denylist-source-range: "::/0" }`;
    const ingress = APPLICATION.split("---")[2]!.replace("{ name: web }", `{ name: web, ${denied} }`);
    const policy =
      "{ apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: { name: deny }, spec: { podSelector: {} } }";
    await a.ok("tri apply -f -", { input: `${ingress}---\n${policy}` });
    await eventually("IPv6 clients are rejected", async () => {
      expect((await lab.run(curl(http))).stderr).toContain("403");
      expect((await lab.run(curl(published))).stderr).toContain("(7)");
      // The policy also stops the ingress proxy of the pod's own node.
      expect((await lab.run(curl(`http://${PUBLIC}/`))).code).not.toBe(0);
    });
    await a.ok("tri delete networkpolicy deny");
    await serves(`http://${PUBLIC}/`);
  });

  it("gives a pod with dnsPolicy Default a nameserver that forwards to systemd-resolved", async () => {
    expect(await a.ok("cat /etc/resolv.conf")).toContain("nameserver 127.0.0.53");
    await a.ok("echo '192.0.2.99 only.resolved.example' >>/etc/hosts");
    await eventually("the name resolves", async () => {
      expect(await a.ok("tri exec web -- busybox nslookup -type=a only.resolved.example")).toContain("192.0.2.99");
    });
  });

  it("limits pods to the allocatable memory and to the weight of the system", async () => {
    const { capacity = {}, allocatable = {} } = (await get<Node>("node a")).status ?? {};
    const bytes = parseQuantity(allocatable["memory"]!).value;
    expect(bytes).toBeLessThan(parseQuantity(capacity["memory"]!).value);
    expect(allocatable["cpu"]).toBe(`${Number(capacity["cpu"]) * 1000 - 250}m`);
    const either = (v1: string, v2: string): Promise<string> =>
      a.ok(`cd /sys/fs/cgroup; cat ${v1} 2>/dev/null || cat ${v2}`);
    expect(Number(await either("memory/trireme/pods/memory.limit_in_bytes", "trireme/pods/memory.max"))).toBe(bytes);
    expect(await either("cpu/trireme/cpu.shares", "trireme/cpu.weight")).toMatch(/^(1024|100)\n$/);
    expect(Number(await a.ok("tri exec web -- busybox cat /proc/1/oom_score_adj"))).toBeGreaterThanOrEqual(0);
  });

  it("leaves no ended pod after a reboot", async () => {
    await a.reboot();
    await serves(`http://${PUBLIC}:8000/`);
    await eventually("one pod is left", async () =>
      expect(await pods()).toMatchObject([{ status: { phase: "Running" } }]),
    );
  });

  it("counts a restart after a power cut", async () => {
    const { name } = (await pods())[0]!.metadata;
    await a.kill();
    await a.boot();
    await eventually("the restart is counted", async () => {
      const containerStatuses = [{ restartCount: 1, ready: true }];
      expect(await pods()).toMatchObject([{ metadata: { name }, status: { containerStatuses } }]);
    });
  });

  it("follows a new address with its data", async () => {
    const { uid } = (await pods())[0]!.metadata;
    // The test's ssh connection needs the first address, so the server starts from a second one and loses that.
    await a.ok(`ip addr add ${MOVED.a}/24 dev eth0 && tri server --address ${MOVED.a} --install`);
    await isReadyAt("a", MOVED.a);
    await a.ok(`ip addr del ${MOVED.a}/24 dev eth0 && systemctl restart trireme-server`);
    await eventually("the service has followed the address", async () => {
      expect(await a.ok("journalctl -b -u trireme-server")).toContain(`has moved from ${MOVED.a} to ${a.address}`);
    });
    await isReadyAt("a", a.address);
    await serves(`http://${PUBLIC}/`);
    expect((await pods())[0]?.metadata.uid).toBe(uid);
    await eventually("the pod has the new nameserver", async () => {
      expect(await a.ok("tri exec web -- busybox cat /etc/resolv.conf")).toContain(`nameserver ${a.address}\n`);
    });
    expect(await a.ok("tri get endpointslice kubernetes")).toContain(`${a.address} `);
  });

  it("admits a node only without overlapping routes, and again at a new address", async () => {
    const join = `tri agent ${await joinOptions(a.address)}`;
    await b.ok("ip route add 172.29.4.128/25 dev eth0");
    expect(await failure(b, join)).toContain("overlaps this machine's route 172.29.4.128/25");
    await b.ok(`ip route del 172.29.4.128/25 && ${join}`);
    await isReadyAt("b", b.address);
    await b.ok(`ip addr add ${MOVED.b}/24 dev eth0`);
    const move = `tri agent --address ${MOVED.b}`;
    await b.ok(`${move} ${await joinOptions(a.address)}`);
    await isReadyAt("b", MOVED.b);
    await b.ok(`rm /var/lib/trireme/host/host.json && tri agent --name b ${await joinOptions(a.address)}`);
    await isReadyAt("b", b.address);
  });
});
