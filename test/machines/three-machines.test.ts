/**
 * Goal: three machines with public addresses and no firewall respond to outsiders only at a short, fixed list of ports.
 * Method: `tri cluster create`, and nmap as a stranger from another network and as a neighbour in the subnet, who also
 * routes packets through the machines. The tests depend on each other.
 */
import { writeFileSync } from "node:fs";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Any, ROOT } from "../e2e/cluster.ts";
import { eventually } from "../e2e/process.ts";
import { type Lab, type TestMachine, openLab, provideWireguard } from "./lab.ts";
import { install } from "./release.ts";

const DIR = "/var/lib/trireme/host";
const STRANGER = "203.0.113.66";
const NEIGHBOUR = "192.0.2.66";
const STRANGER_IPV6 = "2001:db8::66";
const PROMETHEUS = "192.0.2.1";
const VIRTUAL_IP = "192.0.2.100";
/** A host in a private network behind the first machine. */
const PRIVATE = "10.0.0.5";

const SITE = ["80/tcp", "443/tcp", "8000/tcp", "8001/tcp", "8002/tcp"];
const SITE_ON_IPV6 = ["80/tcp", "443/tcp", "8002/tcp"];
const API = ["6443/tcp", "6444/tcp"];
/** sshd, and the LLMNR of systemd-resolved. */
const OF_OWNER = ["22/tcp", "5355/tcp"];

const PROJECT = `services:
  web: { image: "trireme.local/hello:1", ports: ["8000:8080"], deploy: { mode: global }, x-trireme: { host: web.example } }
  both: { image: "trireme.local/hello:1", ports: ["0.0.0.0:8001:8080", "[::]:8002:8080"] }
  db: { image: "trireme.local/hello:1", ports: ["127.0.0.1:5432:8080"] }`;
const WITHOUT_POLICY = `{ apiVersion: v1, kind: Pod, metadata: { name: open },
  spec: { nodeName: a, containers: [{ name: open, image: "trireme.local/hello:1" }] } }`;
const PING = '{"type":"ping","id":"scan"}';

let lab: Lab;
let a: TestMachine, b: TestMachine, c: TestMachine, d: TestMachine;

const items = async (what: string): Promise<Any[]> => JSON.parse(await a.ok(`tri get ${what} -o json`)).items;
const agentPid = `$(grep -oP '"pid": ?\\K\\d+' ${DIR}/run/agent.pid)`;

/** Returns the ports that nmap finds open. */
async function nmap(source: string, address: string, options: string): Promise<string[]> {
  const timing = "--min-rate 300 --max-retries 2 --min-rtt-timeout 300ms --max-rtt-timeout 1s";
  const family = source.includes(":") ? "-6" : "-4";
  const report = await lab.ok(`nmap ${family} -n -Pn --send-ip -e switch -S ${source} ${timing} ${options} ${address}`);
  expect(report).toMatch(/\([1-9]\d* hosts? up\)/);
  return report.match(/^\d+\/\w+(?= +open )/gm) ?? [];
}

/** Returns each number in the machine's sockets and rules. A scan of all ports loses responses on a busy machine. */
async function candidatePorts(machine: TestMachine): Promise<string> {
  const numbers = (await machine.ok("ss -Hlntu; nft --stateless list ruleset")).match(/\d+/g)!.map(Number);
  return [...new Set(numbers)].filter((port) => port > 0 && port < 2 ** 16).join(",");
}

async function scan(source: string, machine: TestMachine, address = machine.address): Promise<string[]> {
  const ports = await candidatePorts(machine);
  // The payloads of nmap include DNS.
  const kinds = ["-sS", "-sU", `-sU --data-string '${PING}'`];
  const found = await Promise.all(kinds.map((kind) => nmap(source, address, `${kind} -p ${ports}`)));
  return [...new Set(found.flat())].toSorted();
}

/** Returns the pods, cluster IPs and private hosts that respond to the neighbour through `gateway`. */
async function reachedThrough(gateway: TestMachine): Promise<string[]> {
  const pods = (await items("pods -A")).flatMap(({ status }) => status.podIP ?? []);
  const services = (await items("services -A")).map(({ spec }) => spec.clusterIP).filter((ip) => ip !== "None");
  await lab.ok(`ip route replace 10.0.0.0/8 via ${gateway.address}`);
  return nmap(NEIGHBOUR, [...pods, ...services, PRIVATE].join(" "), "-sS -sU -p T:53,80,443,5432,8080,U:53");
}

const curl = (url: string): Promise<string> =>
  lab.ok(`curl -fksS --noproxy '*' --interface ${STRANGER} -m 3 -H 'Host: web.example' ${url}`);

async function waitUntilServing(address: string): Promise<void> {
  for (const url of [`http://${address}/`, `http://${address}:8000/`, `https://${address}:6443/readyz`]) {
    await eventually(url, () => curl(url));
  }
}

async function expectClosed(machine: TestMachine): Promise<void> {
  await waitUntilServing(machine.address);
  for (const source of [STRANGER, NEIGHBOUR]) {
    expect(await scan(source, machine), `${source} to ${machine.name}`).toEqual(
      [...SITE, ...API, ...OF_OWNER].toSorted(),
    );
  }
  expect(await reachedThrough(machine)).toEqual([]);
}

const expectHealthy = (): Promise<void> =>
  eventually("a healthy cluster", async () => {
    const { health } = JSON.parse(await a.ok("tri status -o json"));
    // The machines of the lab share their cores.
    expect(health.problems.filter(({ id }: Any) => !id.startsWith("cpu/"))).toEqual([]);
    expect(health.state).not.toBe("Starting");
  });

beforeAll(async () => {
  lab = await openLab("three");
  // The switch must not hide the responses of pods, cluster IPs and the private host.
  await lab.switch.allow(VIRTUAL_IP, "10.0.0.0/8");
  [a, b, c] = await Promise.all([lab.container("a"), lab.container("b"), lab.container("c")]);
  await lab.ok(`ip address add ${STRANGER}/32 dev switch; ip address add ${NEIGHBOUR}/24 dev switch`);
  await lab.ok(`ip address add ${STRANGER_IPV6}/64 dev switch nodad`);
  await Promise.all([a, b, c].map(install));
  await Promise.all([a, b, c].map(provideWireguard));
  const addresses = [a, b, c].map(({ address }) => address);
  await a.put(lab.sshKey, ".ssh/id_ed25519");
  await a.ok(`chmod 600 .ssh/id_ed25519; ssh-keyscan -t ed25519 ${addresses.join(" ")} >.ssh/known_hosts`);
  await a.ok(`tri cluster create ${addresses.map((one) => `root@${one}`).join(" ")} --virtual-ip ${VIRTUAL_IP}`, {
    timeoutMs: 800_000,
  });
  await a.ok("cat >compose.yaml && tri up -p web --context trireme-trireme", { input: PROJECT });
  await a.ok("tri apply -f -", { input: WITHOUT_POLICY });
  await a.ok(`set -e
    ip netns add private
    ip link add eth1 up type veth peer name eth0 netns private
    ip address add 10.0.0.1/24 dev eth1
    ip netns exec private sh -ec 'ip link set eth0 up; ip address add ${PRIVATE}/24 dev eth0; ip route add default via 10.0.0.1'
    systemd-run ip netns exec private systemd-socket-activate --listen 8080 --accept --inetd true`);
});
afterAll(() => lab?.close());

it("finds the cluster's ports and pods from a trusted source, as a control", async () => {
  await a.ok(`echo ${NEIGHBOUR} >${DIR}/trusted-sources`);
  await eventually("the open ports", async () => {
    expect(await scan(NEIGHBOUR, a)).toEqual(expect.arrayContaining(["2379/tcp", "4222/tcp", "53/udp", "10252/udp"]));
    expect(await reachedThrough(a)).toContain("8080/tcp");
  });
  await a.ok(`rm ${DIR}/trusted-sources`);
  await eventually("the rules", () => a.ok(`! nft list ruleset | grep -F ${NEIGHBOUR}`));
});

it("responds to a stranger and a neighbour only at the site, the API and the owner's ports", async () => {
  for (const machine of [a, b, c]) await expectClosed(machine);
  await waitUntilServing(VIRTUAL_IP);
  expect(await scan(STRANGER, a, VIRTUAL_IP)).toEqual([...SITE, ...API].toSorted());
  await expectHealthy();
});

it("responds to a stranger over IPv6 only at the site, at the ports on [::] and at the owner's", async () => {
  const address = "2001:db8::11";
  await a.ok(`ip address add ${address}/64 dev eth0 nodad`);
  await eventually("the open ports", async () => {
    expect(await scan(STRANGER_IPV6, a, address)).toEqual([...SITE_ON_IPV6, ...OF_OWNER].toSorted());
  });
});

it("is closed after a flush of the rules, and its DNS and monitor also without any rules", async () => {
  await b.ok(`kill -STOP ${agentPid}; nft flush ruleset`);
  const found = await scan(STRANGER, b).finally(() => b.ok(`kill -CONT ${agentPid}`));
  expect(found).toContain("4222/tcp");
  expect(found.filter((port) => port.endsWith("udp"))).toEqual([]);
  await Promise.all([a, c].map((machine) => machine.ok("nft flush ruleset")));
  for (const machine of [a, b, c]) await expectClosed(machine);
});

it("is closed during and after a reboot", async () => {
  const attempt = "curl -s --noproxy '*' -m 0.1 -w '%{num_connects}\\n' -o /dev/null";
  const attempts = lab.ok(`until [ -e ${lab.dir}/booted ]; do ${attempt} ${c.address}:4222; sleep 0.05; done`);
  await c.reboot();
  await waitUntilServing(c.address).finally(() => writeFileSync(`${lab.dir}/booted`, ""));
  expect(new Set((await attempts).trim().split("\n"))).toEqual(new Set(["0"]));
  await expectClosed(c);
  await expectHealthy();
});

it("admits an outside Prometheus once a setting names it", async () => {
  await a.ok(`tri apply -f ${ROOT}/deploy/prometheus/rbac.yaml`);
  const secret = `{ apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token,
    metadata: { name: token, namespace: monitoring, annotations: { kubernetes.io/service-account.name: prometheus } } }`;
  await a.ok("tri apply -f -", { input: secret });
  const files = {
    token: "tri get secret token -n monitoring -o jsonpath={.data.token} | base64 -d | grep .",
    "ca.crt": String.raw`tri get configmap kube-root-ca.crt -n default -o jsonpath='{.data.ca\.crt}'`,
    "node-ca.crt": String.raw`tri get configmap trireme-node-ca -n kube-public -o jsonpath='{.data.ca\.crt}'`,
    "prometheus.yml": "tri cluster metrics prometheus-config --static",
  };
  for (const [name, command] of Object.entries(files)) {
    writeFileSync(`${lab.dir}/${name}`, await eventually(name, () => a.ok(command)));
  }
  const flags = "--config.file=prometheus.yml --storage.tsdb.path=data --web.listen-address=127.0.0.1:9090";
  const pid = await lab.ok(`cd ${lab.dir}; prometheus ${flags} >prometheus.log 2>&1 </dev/null & echo $!`);
  const jobsThatAre = async (...states: string[]): Promise<string[]> => {
    const { data } = JSON.parse(await lab.ok("curl -fsS --noproxy '*' 127.0.0.1:9090/api/v1/targets?state=active"));
    const targets = (data.activeTargets as Any[]).filter(({ health }) => states.includes(health));
    return [...new Set(targets.map(({ labels }) => labels.job as string))];
  };
  await eventually("failed scrapes", async () => expect(await jobsThatAre("down")).toContain("kubelet"));
  await a.ok(`tri cluster set network.metrics-clients=${PROMETHEUS}`);
  await eventually("all targets", async () => expect(await jobsThatAre("down", "unknown")).toEqual([]));
  await lab.ok(`kill ${pid}`);
});

it("admits a machine that joins, also at a new address, and not its previous address", async () => {
  d = await lab.container("d");
  await install(d);
  await provideWireguard(d);
  const token = (await a.ok("tri cluster token create --role node")).trim();
  await d.ok(`tri agent --join https://${a.address}:6443 --token ${token} --install`);
  const reachesPod = (): Promise<string> =>
    eventually("the pod on d", async () => {
      const { metadata } = (await items("pods -n web")).find(({ spec }) => spec.nodeName === "d");
      return a.ok(`tri exec -n web ${metadata.name} -- timeout 3 nc db 8080 -e true`);
    });
  await reachesPod();
  // The previous address stays the source of the machine's routes.
  const address = "192.0.2.24";
  await lab.switch.allow(address);
  await d.ok(`ip address add ${address}/24 dev eth0; tri agent --address ${address} --install`);
  await eventually("the rules", () => b.ok(`! nft list set ip trireme-perimeter machines | grep -F ${d.address}`));
  await reachesPod();
  expect(await scan(STRANGER, d, address)).toEqual([...SITE, ...OF_OWNER].toSorted());
});

it("takes the virtual IP from a machine that was removed while it was cut off", async () => {
  const servers = `{ ${a.address}, ${b.address}, ${c.address} }`;
  const held = (): Promise<string> => d.ok(`ip address show to ${VIRTUAL_IP}`);
  await d.ok(`nft 'table ip cut { chain input { type filter hook input priority 0; ip saddr ${servers} drop; }; }'`);
  await a.ok("tri node remove d --force");
  await eventually("its own election", async () => expect(await held()).not.toBe(""));
  await d.ok("nft delete table ip cut");
  await eventually("the release", async () => expect(await held()).toBe(""));
  await d.kill();
});

it("admits a server at a new address", async () => {
  const address = "192.0.2.23";
  await lab.switch.allow(address);
  await c.ok(`ip address add ${address}/24 dev eth0; tri server --address ${address} --install`);
  await waitUntilServing(address);
  expect(await scan(STRANGER, c, address)).toEqual([...SITE, ...API, ...OF_OWNER].toSorted());
  await expectHealthy();
});

it.each([
  ["ufw", "ufw allow 22/tcp && ufw --force enable", "ufw disable"],
  ["firewalld", "systemctl start firewalld", "systemctl stop firewalld"],
])("keeps the API closed at the virtual IP behind %s, unless it is published", async (name, start, stop) => {
  const onEach = (script: string) => Promise.all([a, b, c].map((machine) => machine.ok(script)));
  const expectOpen = (ports: string[]): Promise<void> =>
    eventually("the open ports", async () => {
      expect(await nmap(STRANGER, VIRTUAL_IP, "-sS -p 80,6443,6444")).toEqual(ports);
    });
  await onEach(`DEBIAN_FRONTEND=noninteractive apt-get install -y ${name} && ${start}`);
  await eventually("the setting", () => a.ok("tri cluster set network.virtual-ip-api=published"));
  await expectOpen(["80/tcp", ...API]);
  await a.ok("tri cluster set network.virtual-ip-api=holder");
  await expectOpen(["80/tcp"]);
  await onEach(stop);
});
