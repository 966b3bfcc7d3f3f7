/**
 * Goal: a cluster works beside ufw, Docker, nftables.service and firewalld, opens nothing but published ports, and
 * restores rules that another program removes. Method: a server with a node, a server without one and a node get one
 * firewall after the other. Each time, the same connections must succeed, and the same ones must fail.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import type { Any } from "../e2e/cluster.ts";
import { within } from "../e2e/process.ts";
import { type Lab, type TestMachine, openLab } from "./lab.ts";
import { install } from "./release.ts";

const IMAGE = "trireme.local/hello:1";
const WAIT_MS = 120_000;
/** A documentation prefix (RFC 3849). */
const IPV6 = { lab: "2001:db8::1", a: "2001:db8::11" };
/** A port on which the user's own service listens. No firewall allows it. */
const OWN_PORT = 9999;

const object = (apiVersion: string, kind: string, name: string, spec: object, annotations = {}): object => ({
  apiVersion,
  kind,
  metadata: { name, labels: { app: name }, annotations },
  spec,
});
const pod = (name: string, nodeName: string, port: object = {}): object =>
  object("v1", "Pod", name, {
    nodeName,
    containers: [{ name, image: IMAGE, ports: [{ containerPort: 8080, ...port }] }],
  });
const service = (name: string, type: string, port: object, annotations = {}): object =>
  object("v1", "Service", name, { type, selector: { app: name }, ports: [{ targetPort: 8080, ...port }] }, annotations);
const backend = { service: { name: "far", port: { number: 80 } } };

const OBJECTS = [
  pod("client", "a"),
  pod("near", "a", { hostPort: 8091 }),
  pod("far", "c"),
  pod("isolated", "a"),
  service("near", "LoadBalancer", { port: 8081 }, { "trireme.dev/ipv6-ports": "8081" }),
  service("far", "NodePort", { port: 80, nodePort: 30_080 }),
  service("isolated", "NodePort", { port: 80, nodePort: 30_081 }),
  object("networking.k8s.io/v1", "NetworkPolicy", "isolated", { podSelector: { matchLabels: { app: "isolated" } } }),
  object("networking.k8s.io/v1", "Ingress", "far", { defaultBackend: backend }),
];

const NFTABLES_CONF = `flush ruleset
table inet filter {
  chain input {
    type filter hook input priority filter; policy drop;
    ct state vmap { established : accept, related : accept, invalid : drop }
    iif lo accept
    meta l4proto { icmp, ipv6-icmp } accept
    tcp dport { 22, 80, 443 } accept
    counter drop
  }
  chain forward { type filter hook forward priority filter; policy drop; }
  chain output {
    type filter hook output priority filter; policy drop;
    ct state established,related accept
    oif lo accept
    meta l4proto ipv6-icmp accept
  }
}`;

let lab: Lab;
/** A server with a node, a server without one, and a node. */
let a: TestMachine;
let b: TestMachine;
let c: TestMachine;
/** Addresses of the pods and of the Service `near`. */
const ips: Record<string, string> = {};

const onEach = (machines: readonly TestMachine[], script: string): Promise<string[]> =>
  Promise.all(machines.map((machine) => machine.ok(script)));
const apt = (name: string): string => `DEBIAN_FRONTEND=noninteractive apt-get install -y ${name}`;
const get = async (what: string): Promise<Any> => JSON.parse(await a.ok(`tri get ${what} -o json`));

/** Returns a script that tries all connections at once, and prints those whose outcome is not the expected one. */
function probes(connect: string, open: readonly string[], closed: readonly string[]): string {
  const each = (targets: readonly string[], operator: string, outcome: string): string[] =>
    targets.map(
      (target) => `(${connect.replace("TARGET", target)} >/dev/null 2>&1 ${operator} echo "${target} ${outcome}") &`,
    );
  return [...each(open, "||", "is closed"), ...each(closed, "&&", "is open"), "wait"].join("\n");
}

const HTTP = "curl -gks --noproxy '*' -m 3 'TARGET'";
const TCP = "timeout 3 bash -c 'echo >/dev/tcp/TARGET'";

/** Returns the connections with an unexpected outcome. Without `isFiltered`, only Trireme closes anything. */
async function surprises(isFiltered: boolean): Promise<string[]> {
  const filtered = (...targets: string[]): string[] => (isFiltered ? targets : []);
  const published = [80, 8081, 30_080].map((port) => `${a.address}:${port}`);
  // Each firewall allows port 80, and none the other port that is published over IPv6.
  const relayed = `[${IPV6.a}]:8081`;
  const openOnIpv6 = [`[${IPV6.a}]:80`, ...(isFiltered ? [] : [relayed])];
  const fromPod = probes(
    "timeout 3 nc TARGET -e true",
    [
      `${ips["near"]} 8080`,
      `${ips["far"]} 8080`,
      "near 8081",
      "far 80",
      "kubernetes 443",
      `${b.address} 6443`,
      `${c.address} 53`,
      `${lab.address} 8000`,
    ],
    [`${ips["isolated"]} 8080`, "isolated 80", ...filtered(`${a.address} ${OWN_PORT}`)],
  );
  const outputs = await Promise.all([
    a.ok("tri exec -i client -- sh", { input: fromPod }),
    lab.ok(
      probes(
        HTTP,
        [...published, ...openOnIpv6, `${a.address}:8091`, `${c.address}:8081`, `https://${c.address}`],
        [
          `${a.address}:30081`,
          `${ips["near"]}:8080`,
          `${ips["service"]}:8081`,
          `[${IPV6.a}]:30080`,
          ...filtered(relayed),
        ],
      ),
    ),
    lab.ok(
      probes(
        TCP,
        [],
        [
          ...[2379, 10_250, 10_880, 53].map((port) => `${a.address}/${port}`),
          `${b.address}/4222`,
          ...filtered(`${a.address}/6443`, `${a.address}/${OWN_PORT}`, `${IPV6.a}/${OWN_PORT}`),
        ],
      ),
    ),
    b.ok(
      probes(
        TCP,
        [2379, 2380, 4222, 6222, 6443, 10_251].map((port) => `${a.address}/${port}`),
        filtered(`${a.address}/${OWN_PORT}`),
      ),
    ),
    a.ok(
      probes(
        TCP,
        [...[2379, 2380, 6222].map((port) => `${b.address}/${port}`), `${c.address}/10251`, `${ips["far"]}/8080`],
        [],
      ),
    ),
    c.ok(probes(TCP, [`${b.address}/6443`, `${b.address}/4222`], [])),
  ]);
  return outputs.join("").split("\n").filter(Boolean);
}

function expectTraffic(isFiltered = true): Promise<void> {
  return within(WAIT_MS, "all connections have the expected outcome", async () => {
    expect(await surprises(isFiltered)).toEqual([]);
  });
}

function expectEvent(reason: string, message: string): Promise<void> {
  return within(WAIT_MS, `the Node has the event ${reason}`, async () => {
    const events = ((await get("events")).items as Any[]).filter((one) => one.involvedObject.name === "a");
    expect(events.map((one) => `${one.reason}: ${one.message}`).join("\n")).toMatch(
      new RegExp(`${reason}: .*${message}`),
    );
  });
}

beforeAll(async () => {
  lab = await openLab("firewalls");
  [a, b, c] = await Promise.all([lab.container("a"), lab.container("b"), lab.container("c")]);
  await Promise.all([a, b, c].map(install));
  await onEach([a, b, c], `${apt("ufw")} && ufw allow 22,80,443/tcp && ufw --force enable`);
  await a.ok(`ip address add ${IPV6.a}/64 dev eth0 nodad`);
  await a.ok(`systemd-run systemd-socket-activate --listen ${OWN_PORT} --accept --inetd true`);
  // A neighbour can route packets for the cluster's ranges to a node. The switch must not hide the responses.
  await lab.switch.allow("10.244.0.0/16", "10.96.0.0/16");
  await lab.ok(`set -e
    ip address add ${IPV6.lab}/64 dev switch nodad
    for range in 10.244.0.0/16 10.96.0.0/16; do ip route add $range via ${a.address}; done
    mkdir ${lab.dir}/www
    busybox httpd -p ${lab.address}:8000 -h ${lab.dir}/www`);
  await a.ok("tri server --with-node --install");
});
afterAll(() => lab?.close());

it("reports a missing kernel module as NotReady, until it is there", async () => {
  const expectReady = (expected: object): Promise<void> =>
    within(WAIT_MS, "the Node reports its state", async () => {
      const { conditions } = (await get("node a")).status;
      expect((conditions as Any[]).find(({ type }) => type === "Ready")).toMatchObject(expected);
    });
  // Containers cannot unload modules. This hides the files by which the agent recognizes br_netfilter.
  await a.ok("mount -t tmpfs tmpfs /proc/sys/net/bridge");
  await expectReady({ status: "False", message: expect.stringContaining("run: modprobe -a br_netfilter") });
  await a.ok("umount /proc/sys/net/bridge");
  await expectReady({ status: "True" });
});

describe("ufw", () => {
  it("blocks a join, whose error has the command that admits the machine", async () => {
    const join = async (role: string): Promise<string> => {
      const token = (await a.ok(`tri token create --role ${role}`)).trim();
      return `tri ${role === "server" ? "server" : "agent"} --join ${a.address} --token ${token} --install`;
    };
    const asServer = await join("server");
    const asNode = await join("node");
    const failures = await Promise.all([b.run(asServer), c.run(asNode)]);
    expect(failures.map(({ code }) => code)).not.toContain(0);
    const commands = failures.map(({ stderr }) => /ufw (allow .*)/.exec(stderr)?.[1]);
    await a.ok(commands.map((rule) => `ufw ${rule}`).join(" && "));
    await b.ok(asServer);
    await c.ok(asNode);
    // Members need no rule of the user.
    await a.ok(commands.map((rule) => `ufw delete ${rule}`).join(" && "));
  });

  it("passes the cluster's traffic and published ports, and nothing else", async () => {
    await a.ok("tri apply -f -", { input: OBJECTS.map((one) => JSON.stringify(one)).join("\n---\n") });
    await within(WAIT_MS, "all pods run", async () => {
      const pods = (await get("pods")).items as Any[];
      expect(pods.map(({ status }) => status.phase)).toEqual(Array(4).fill("Running"));
      for (const { metadata, status } of pods) ips[metadata.name] = status.podIP;
    });
    ips["service"] = (await get("service near")).spec.clusterIP;
    await expectTraffic();
  });

  it("applies the user's explicit denials to published ports", async () => {
    const rules = [`deny from ${lab.address} to any port 10880`, `route deny from ${lab.address}`];
    await a.ok(rules.map((rule) => `ufw ${rule}`).join(" && "));
    expect(await lab.ok(probes(HTTP, [], [`${a.address}:80`, `${a.address}:8081`]))).toBe("");
    await a.ok(`ufw delete ${rules[0]} && ufw route delete deny from ${lab.address}`);
  });

  it("applies the user's rules for a port to IPv6 clients", async () => {
    await a.ok("ufw allow 8081/tcp && ufw prepend deny 80/tcp");
    expect(await lab.ok(probes(HTTP, [`[${IPV6.a}]:8081`], [`[${IPV6.a}]:80`]))).toBe("");
    await a.ok("ufw delete allow 8081/tcp && ufw delete deny 80/tcp");
  });

  it("passes them after a reload", async () => {
    await onEach([a, b, c], "ufw default reject incoming && ufw reload");
    await expectTraffic();
    await onEach([a, b, c], "ufw disable");
  });
});

describe("the agent", () => {
  it("restores a flushed ruleset, with an event", async () => {
    await a.ok("nft flush ruleset");
    await expectEvent("RulesRestored", "NetworkPolicies, the tunnel, Services, the pod bridge, host ports");
    await expectTraffic(false);
  });

  it("sets a sysctl again that another process has changed", async () => {
    await a.ok("sysctl -w net.ipv4.ip_forward=0");
    await expectEvent("SysctlRestored", "net.ipv4.ip_forward");
    expect(await a.ok("sysctl -n net.ipv4.ip_forward")).toBe("1\n");
  });
});

describe("Docker", () => {
  it("serves a container beside the pods", async () => {
    await a.ok(apt("docker.io docker-cli busybox-static"));
    // Docker sets this policy only if it has to enable forwarding itself, as it does when it starts first at boot.
    await a.ok(`set -e
      iptables -P FORWARD DROP
      mkdir -p image/www && cp /usr/bin/busybox image && echo docker >image/www/index.html
      tar -C image -c . | docker import - web
      docker run -d -p 8070:80 web /busybox httpd -f -h /www`);
    const page = (): Promise<string> => lab.ok(`curl -fsS --noproxy '*' -m 3 ${a.address}:8070`);
    expect(await within(WAIT_MS, "the container responds", page)).toBe("docker\n");
    await expectTraffic(false);
    expect(await page()).toBe("docker\n");
    await a.ok(`docker run --rm web /busybox nc -w 5 ${lab.address} 8000 -e /busybox true`);
    await a.ok("docker rm -f $(docker ps -q) && systemctl stop docker.socket docker");
  });

  it("may use legacy iptables", async () => {
    await onEach([a, c], "iptables-legacy -P FORWARD DROP");
    await expectTraffic(false);
  });
});

describe("nftables.service", () => {
  it("passes the same traffic after its start and after a reload", async () => {
    await Promise.all([a, b, c].map((machine) => machine.ok("cat >/etc/nftables.conf", { input: NFTABLES_CONF })));
    for (const verb of ["start", "reload"]) {
      await onEach([a, b, c], `systemctl ${verb} nftables`);
      await expectTraffic();
    }
    await onEach([a, b, c], "systemctl stop nftables");
  });
});

describe("firewalld", () => {
  it("passes the same traffic after its start and after a reload", async () => {
    await onEach([a, b], `${apt("firewalld")} && systemctl start firewalld`);
    await a.ok("firewall-cmd --permanent --add-port=80/tcp && firewall-cmd --reload");
    await expectTraffic();
    await onEach([a, b], "firewall-cmd --reload");
    await expectTraffic();
  });

  it("follows a change of the cluster without losing the user's runtime configuration", async () => {
    await a.ok(`firewall-cmd --add-port=${OWN_PORT}/tcp`);
    const spec = { externalTrafficPolicy: "Local", healthCheckNodePort: 30_082 };
    await a.ok(`tri patch service near -p '${JSON.stringify({ spec })}'`);
    await within(WAIT_MS, "the port of the health check is open", async () => {
      const rules = await a.ok("firewall-cmd --policy=trireme-host --list-rich-rules");
      expect([rules.includes('"30082"'), rules.includes("ipv6")]).toEqual([true, false]);
    });
    await a.ok(`firewall-cmd --query-port=${OWN_PORT}/tcp`);
  });
});

it("leaves no rule in any firewall after tri uninstall", async () => {
  await a.ok("nft add table inet own '{ chain forward { type filter hook forward priority 0; policy drop; }; }'");
  await within(WAIT_MS, "the chain is opened", () => a.ok("nft list table inet own | grep trireme"));
  await a.ok("tri uninstall --purge --yes");
  const left = "nft list ruleset; iptables-legacy-save; find /etc/firewalld; firewall-cmd --get-policies";
  expect((await a.ok(left)).split("\n").filter((line) => line.includes("trireme"))).toEqual([]);
});
