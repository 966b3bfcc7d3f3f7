/**
 * Goal: for each fault of a real machine, `tri doctor` fails and prints a fix that works when typed. Method: one
 * installed machine with an application and an Ingress. Each test causes a fault, runs the printed commands, and runs
 * `tri doctor` again.
 */
import { spawn } from "node:child_process";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Lab, type TestMachine, openLab } from "./lab.ts";
import { install } from "./release.ts";

const DATA = "/var/lib/trireme/host";
const AGENT = `$(tr -c 0-9 ' ' <${DATA}/run/agent.pid | awk '{print $1}')`;
const APPLICATION = `
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec: { terminationGracePeriodSeconds: 1, containers: [{ name: web, image: "trireme.local/hello:1" }] }
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec: { selector: { app: web }, ports: [{ port: 8080 }] }
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: web }
spec: { defaultBackend: { service: { name: web, port: { number: 8080 } } } }
`;
/** A nameserver that returns each query as its response, and prints its source. */
const NAMESERVER = `const socket = require("dgram").createSocket("udp4");
socket.on("message", (query, { address, port }) => {
  if (query.includes("localhost")) console.log(address);
  query[2] |= 0x80;
  socket.send(query, port, address);
}).bind(53);`;

let lab: Lab;
let machine: TestMachine;
let nameserver: ReturnType<typeof spawn>;
let queries = "";

beforeAll(async () => {
  lab = await openLab("doctor");
  nameserver = spawn("nsenter", [`--net=/run/netns/${lab.netns}`, process.execPath, "-e", NAMESERVER]);
  nameserver.stdout!.on("data", (text) => (queries += text));
  machine = await lab.container("a");
  await install(machine);
});

afterAll(async () => {
  nameserver?.kill();
  await lab?.close();
});

/** The test machine is not offline: its lab is closed. */
const doctor = (options = "") => machine.run(`tri doctor ${options}`);

/** Expects `doctor` to fail with a finding. Returns the commands that it prints. */
async function diagnose(finding: RegExp, options = ""): Promise<string[]> {
  const { code, stdout, stderr } = await doctor(options);
  expect(stdout + stderr).toMatch(finding);
  expect(stdout).not.toMatch(/\.\/tri|as root|server remove/);
  expect(code).toBe(1);
  return [...stdout.matchAll(/^ +\$ (.*)$/gm)].map((match) => match[1]!);
}

async function expectHealth(options = ""): Promise<string> {
  const { code, stdout, stderr } = await doctor(options);
  expect({ code, output: stdout + stderr }).toEqual({ code: 0, output: expect.not.stringMatching(/^fail/m) });
  return stdout;
}

async function cure(finding: RegExp, options = ""): Promise<void> {
  const commands = await diagnose(finding, options);
  expect(commands).not.toEqual([]);
  for (const command of commands) await machine.ok(command);
  await expectHealth(options);
}

it("finds default ranges that overlap a route, before the first start", async () => {
  await machine.ok(`ip route add 10.244.7.0/24 via ${lab.address}`);
  const [command] = await diagnose(/^fail +ranges +the pod range 10.244.0.0\/14 overlaps/m);
  await machine.ok(command!);
  await machine.ok("ip route del 10.244.7.0/24");
  await expectHealth();
});

it("finds a missing and an old program, with which the machine does not start", async () => {
  await machine.ok(`rm /usr/sbin/conntrack
    printf '#!/bin/sh\\necho HAProxy version 2.2.9\\n' >/usr/local/sbin/haproxy && chmod +x /usr/local/sbin/haproxy`);
  const start = await machine.run("tri server --with-node --install");
  expect(start.stderr).toMatch(/missing-program[^]*version 2.2, older than 2.4[^]*conntrack/);
  expect(start.code).toBe(1);
  await cure(/^fail +haproxy +\/usr\/local\/sbin\/haproxy is version 2.2[^]*^fail +conntrack +not found/m);
});

it("sends packets along every path of a healthy machine, and leaves nothing", async () => {
  // The sbin folders are found without being on PATH.
  await machine.ok("PATH=/usr/bin tri server --with-node --install");
  await machine.ok("tri apply -f - && tri rollout status deployment/web", { input: APPLICATION });
  const request = `curl -sf --max-time 2 http://${machine.address}/`;
  await expect.poll(async () => (await lab.run(request)).code, { timeout: 120_000 }).toBe(0);
  const state = `ip -o link | cut -d: -f2; nft list tables; ls ${DATA}/ipam/trireme; lsns -t net | wc -l`;
  const before = await machine.ok(state);
  const output = await expectHealth();
  for (const path of ["pod", "Service", "API", "DNS", "outside", "published port", "Ingress"]) {
    expect(output).toMatch(new RegExp(`^ok +(pod|client) to ${path} +\\S+ responds$`, "m"));
  }
  expect(await machine.ok(state)).toBe(before);
});

it("sends nothing beyond an offline machine", async () => {
  expect(queries).toContain(machine.address);
  queries = "";
  expect(await machine.ok("TRIREME_OFFLINE=1 tri doctor")).toMatch(/^skip +pod to outside +offline/m);
  expect(queries).toBe("");
});

it("reports only the need for root to another user", async () => {
  const asNobody = "setpriv --reuid=65534 --regid=65534 --clear-groups env HOME=/nonexistent tri";
  expect((await machine.run(`${asNobody} doctor`)).stdout).toMatch(/^fail +user +not root.*\n.*sudo.*\n$/);
  expect((await machine.run(`${asNobody} kubeconfig --export`)).stderr).toContain("error[needs-root]");
});

it("finds a web server whose requests the Ingress receives", async () => {
  await machine.ok(`systemd-run -u other-web /usr/lib/trireme/node -e 'require("http").createServer().listen(80, "0.0.0.0")'
    until ss -Hltn 'sport = :80' | grep -q .; do sleep 0.1; done`);
  await diagnose(/^fail +ports +80 \(Ingress\) is in use by node/m);
  await machine.ok("systemctl stop other-web");
  await expectHealth();
});

it("loads an image archive", async () => {
  const output = await machine.ok(`tri image load /usr/lib/trireme/.build/images/images.tar`);
  expect(output).toContain("trireme.local/hello:1: loaded onto a\n");
});

it("finds the nftables chain that drops the packets of pods, and `why` reports no health", async () => {
  // The agent opens default denials, but not a chain that runs before its marks are set.
  await machine.ok(
    "nft 'add table inet strict; add chain inet strict early { type filter hook forward priority -200; policy drop; }'",
  );
  expect(await machine.ok("tri why web")).toMatch(/its network does not work[^]*chain early of table inet strict/);
  await cure(/^fail +pod to pod [^]*^fail +firewall +chain early of table inet strict/m);
  expect(await machine.ok("tri why web")).toBe("deployment/web has 1 of 1 pods ready\n");
  await machine.ok("nft delete table inet strict");
});

it("finds an iptables rule that drops requests to the Ingress", async () => {
  await machine.ok("iptables -A INPUT -p tcp --dport 10800:10900 ! -i cni0 -j DROP");
  await cure(/^fail +client to Ingress [^]*^fail +firewall +chain INPUT of table ip filter/m);
  await lab.ok(`curl -sf http://${machine.address}/`);
});

it("finds an iptables rule that separates the machine from its agent", async () => {
  await machine.ok("iptables -F INPUT && iptables -A INPUT -p tcp --dport 10000:10300 -j DROP");
  await cure(/^fail +firewall +connections of this machine to its own port 10250 are dropped/m);
  await machine.ok("iptables -F INPUT");
});

it("finds an agent that hangs", async () => {
  await machine.ok(`kill -STOP ${AGENT}`);
  await cure(/^fail +network +not checked: the agent did not respond/m);
});

it("finds a kernel module that is disabled", async () => {
  // This kernel cannot unload the module, so its files are hidden, and a stand-in for modprobe reveals them.
  await machine.ok(`set -e
    printf '#!/bin/sh\\n[ "$*" = "--ignore-install -a br_netfilter" ] && umount /proc/sys/net/bridge\\n' >/usr/local/sbin/modprobe
    chmod +x /usr/local/sbin/modprobe
    mount -t tmpfs -o ro none /proc/sys/net/bridge`);
  await cure(/^fail +kernel features +the kernel lacks br_netfilter/m);
  await machine.ok("rm /usr/local/sbin/modprobe");
});

it("finds pods that outweigh the system", async () => {
  await machine.ok("cd /sys/fs/cgroup; echo 8192 >cpu/trireme/cpu.shares || echo 800 >trireme/cpu.weight");
  await cure(/^fail +CPU weight +pods have the weight/m);
});

it("finds routes and networks in the cluster's ranges", async () => {
  await machine.ok(`ip route add 10.96.5.0/24 via ${lab.address}
    ip link add other type bridge && ip link set other up && ip address add 10.244.200.1/24 dev other`);
  await cure(/^fail +ranges +the pod range[^]*^fail +ranges +the Service range/m);
});

it("finds a name that the API certificate lacks", async () => {
  await machine.ok(`echo ${machine.address} api.test >>/etc/hosts && mkdir -p ~/.kube &&
    tri kubeconfig --export | sed 's/${machine.address}/api.test/' >~/.kube/config`);
  await cure(/^fail +context .* the API certificate lacks the name api.test/m);
  expect(await expectHealth("--kubeconfig ~/.kube/config")).toMatch(/^ok +a: pod to Service/m);
  await machine.ok("rm ~/.kube/config");
});

it("finds the leftovers of a stopped installation", async () => {
  await machine.ok("systemctl stop trireme-server");
  await cure(/^fail +processes +server "a" is stopped; still running: containerd, agent, dns, ingress, relay, pods$/m);
});

it("finds a flushed ruleset and a changed sysctl while the agent is stopped", async () => {
  await machine.ok(
    `systemctl stop trireme-server && kill -KILL ${AGENT} && nft flush ruleset && echo 0 >/proc/sys/net/ipv4/ip_forward`,
  );
  await cure(/^fail +kernel features +sysctl net.ipv4.ip_forward is 0[^]*^fail +processes .*rules are gone/m);
});

/** Changes the machine's address, as a DHCP server would. The lab routes the first one to it, and it translates ssh. */
async function moveTo(address: string): Promise<void> {
  await machine.ok(`set -e
    nft 'destroy table ip ssh; add table ip ssh; add chain ip ssh in { type nat hook prerouting priority -150; }'
    nft 'add rule ip ssh in ip daddr ${machine.address} tcp dport 22 dnat to ${address}'
    sed -i 's|^Address=.*|Address=${address}/24|' /etc/systemd/network/eth0.network
    systemd-run --on-active=1s --timer-property=AccuracySec=1ms networkctl reload`);
  await lab.run(`ssh -F none -O exit -oControlPath=${lab.dir}/${machine.name}/ssh ${machine.name}`);
  const hasAddress = `timeout 1 bash --norc -c '</dev/tcp/${address}/22'`;
  await lab.run(`ip route del ${machine.address}`);
  await expect.poll(async () => (await lab.run(hasAddress)).code, { timeout: 60_000 }).toBe(0);
  if (address !== machine.address) await lab.ok(`ip route add ${machine.address} via ${address}`);
}

it("finds a changed address", async () => {
  // A running machine would follow the address before `doctor` reports it.
  await machine.ok("systemctl stop trireme-server");
  await lab.switch.allow("192.0.2.99");
  await moveTo("192.0.2.99");
  await cure(/^fail +address +192.0.2.11 is no longer on any interface/m);
  await machine.ok("systemctl stop trireme-server");
  await moveTo(machine.address);
});

it("finds the rules and pods of a node whose data was deleted", async () => {
  await machine.ok(`systemctl stop trireme-server && rm ${DATA}/host.json`);
  const [command] = await diagnose(/^fail +leftovers /m);
  expect(command).toMatch(/ && reboot$/);
  await machine.ok(command!.replace(" && reboot", ""));
  await machine.reboot();
  await expectHealth();
});
