import type { EndpointSlice, Ipv4, Service } from "@trireme/api";
import { parseIpv4, parseIpv4Cidr } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { renderChanges, renderReplacement } from "../network/nft-table.ts";
import { AcceptedRules } from "./accepted-rules.ts";
import { FaultEvents } from "./fault.ts";
import { serviceHealth } from "./health-checks.ts";
import { type NodeNetwork, apiTargets } from "./node-network.ts";
import { TABLE, proxyTable } from "./render.ts";
import { type PortRule, portRules } from "./service-rules.ts";
import { StaleFlowQueue, staleFlows } from "./stale-flows.ts";

const service = (name: string, spec: Partial<Service["spec"]>): Service => ({
  metadata: { name, namespace: "default" },
  spec: { clusterIP: "10.96.0.10", ports: [{ port: 80, targetPort: 8080, name: "http" }], ...spec },
});

const slice = (name: string, endpoints: EndpointSlice["endpoints"], ports = [{ name: "http", port: 8080 }]) =>
  ({
    metadata: { name: `${name}-1`, namespace: "default", labels: { "kubernetes.io/service-name": name } },
    addressType: "IPv4",
    endpoints,
    ports,
  }) as EndpointSlice;

const at = (ip: string, nodeName: string, conditions = { ready: true }) => ({ addresses: [ip], nodeName, conditions });
const cidrs = ["10.244.1.0/24", "10.244.2.0/24"].map((text) => parseIpv4Cidr(text)!);
const machines = (...addresses: string[]): Ipv4[] => addresses.map((text) => parseIpv4(text)!);
const network: NodeNetwork = {
  address: machines("172.30.0.21")[0]!,
  podCidr: cidrs[0]!,
  podCidrs: cidrs,
  servers: machines("172.30.0.11"),
  nodes: machines("172.30.0.21", "172.30.0.22"),
};

it("closes the private ports of other nodes at their addresses in the pod network", () => {
  const { elements } = proxyTable([], network).sets.get("private-ports")!;
  expect([...elements]).toEqual(expect.arrayContaining(["10.244.2.0 . udp . 10252", "10.244.2.1 . udp . 10252"]));
});

it("forwards the API at the virtual IP to its own server if that is ready, and to others only if it is published", () => {
  const ip = machines("172.30.0.100")[0]!;
  const own = network.address!;
  const rulesWith = (ready: boolean, mode: "holder" | "published" = "holder"): readonly string[] => {
    const servers = apiTargets(slice("kubernetes", [at(own, "", { ready }), at("172.30.0.11", "")]), own, mode);
    const table = proxyTable([], { ...network, virtualIp: { ip, servers } });
    // The machine's own ports are closed there.
    expect([...table.sets.get("pool-ips")!.elements]).toEqual([ip]);
    return table.chains.get("services")!.rules.filter((rule) => rule.includes(ip));
  };
  expect(rulesWith(true)).toEqual([expect.stringMatching(/6443, 6444.* dnat .*172.30.0.21 }$/)]);
  expect(rulesWith(false)).toEqual([]);
  expect(rulesWith(false, "published").join()).toMatch(/masquerade.* dnat .*{ 0 : 172.30.0.11 }$/);
});

it("forwards all ports of an annotated Service to pods, preferring ready ones", () => {
  const web = service("web", {});
  web.metadata.annotations = { "trireme.dev/all-ports": "true" };
  const starting = at("10.244.1.3", "n1", { ready: false });
  const before = portRules(
    [web],
    [slice("web", [starting, at("10.244.1.2", "n1"), at("172.30.0.11", "n1")])],
    "n1",
    network,
  );
  const after = portRules([web], [slice("web", [starting])], "n1", network);
  expect([before, after].map((rules) => proxyTable(rules, network).chains.get("all/10.96.0.10")?.rules.at(-1))).toEqual(
    ["dnat to numgen random mod 1 map { 0 : 10.244.1.2 }", "dnat to numgen random mod 1 map { 0 : 10.244.1.3 }"],
  );
  expect(staleFlows(before, after)).toEqual([["--orig-dst", "10.96.0.10", "--reply-src", "10.244.1.2"]]);
});

it("applies hints to the ports that a Service does not list", () => {
  const web = service("web", {});
  web.metadata.annotations = { "trireme.dev/all-ports": "true" };
  const ruleOf = (one: EndpointSlice) =>
    proxyTable(portRules([web], [one], "n1", network), network)
      .chains.get("all/10.96.0.10")
      ?.rules.at(-1);
  const pods = [at("10.244.1.2", "n1"), at("10.244.1.3", "n2")];
  const hinted = pods.map((one) => ({ ...one, hints: { forNodes: [{ name: one.nodeName }] } }));
  expect(ruleOf(slice("web", hinted))).toContain("mod 1 map { 0 : 10.244.1.2 }");
});

describe("portRules", () => {
  it.each(["service-proxy-name", "headless"])("skips a Service with the label %s", (label) => {
    const web = service("web", {});
    web.metadata.labels = { [`service.kubernetes.io/${label}`]: "" };
    expect(portRules([web], [], "n1")).toEqual([]);
  });

  it("returns the ready endpoints of the named port, sorted", () => {
    const slices = [
      slice("web", [at("10.244.2.3", "n2"), at("10.244.1.2", "n1"), at("10.244.1.9", "n1", { ready: false })]),
    ];
    const [rule] = portRules(
      [service("web", { type: "NodePort", ports: [{ port: 80, name: "http", nodePort: 30080 }] })],
      slices,
      "n1",
    );
    expect(rule).toEqual({
      key: "default/web:http",
      protocol: "tcp",
      clusterIP: "10.96.0.10",
      port: 80,
      nodePort: 30080,
      externalIPs: [],
      loadBalancerIPs: [],
      affinitySeconds: 0,
      targets: [
        { ip: "10.244.1.2", port: 8080 },
        { ip: "10.244.2.3", port: 8080 },
      ],
    });
  });

  it("falls back to terminating endpoints that serve", () => {
    const ending = { ready: false, serving: true, terminating: true };
    const slices = [slice("web", [at("10.244.1.2", "n1", ending), at("10.244.1.3", "n1", { ready: false })])];
    expect(portRules([service("web", {})], slices, "n1")[0]!.targets.map((t) => t.ip)).toEqual(["10.244.1.2"]);
  });

  // Columns: topology hints of endpoints .1 and .2, and the last octets of the targets chosen on node n1 in zone a.
  const nodes = (name: string) => ({ forNodes: [{ name }] });
  const zones = (name: string) => ({ forZones: [{ name }] });
  it.each([
    [zones("a"), zones("b"), "1"],
    [zones("b"), zones("c"), "1 2"],
    [zones("a"), undefined, "1 2"],
    [{ ...nodes("n2"), ...zones("a") }, { ...nodes("n1"), ...zones("a") }, "2"],
    [{ ...nodes("n2"), ...zones("a") }, { ...nodes("n3"), ...zones("b") }, "1"],
    [nodes("n2"), nodes("n3"), "1 2"],
  ])("prefers endpoints by their hints %j and %j", (first, second, expected) => {
    const endpoints = [first, second].map((hints, i) => ({
      ...at(`10.244.1.${i + 1}`, `n${i + 2}`),
      ...(hints && { hints }),
    }));
    const [rule] = portRules([service("web", {})], [slice("web", endpoints)], "n1", { ...network, zone: "a" });
    expect(rule!.targets.map(({ ip }) => ip.split(".")[3]).join(" ")).toBe(expected);
  });

  it("supports externalTrafficPolicy: Local, and skips headless Services", () => {
    const slices = [slice("web", [at("10.244.1.2", "n1"), at("10.244.2.3", "n2")])];
    const local = service("web", { externalTrafficPolicy: "Local" });
    expect(portRules([local], slices, "n2")[0]!.localTargets).toEqual([{ ip: "10.244.2.3", port: 8080 }]);
    expect(portRules([service("web", { clusterIP: "None" })], slices, "n1")).toEqual([]);
  });
});

describe("the traffic policy Local", () => {
  const ports = [{ port: 80, name: "http", nodePort: 30080 }];
  const remote = at("10.244.2.3", "n2");
  const toRemote = "meta l4proto tcp dnat to 10.244.2.3:8080";

  it.each([
    ["internalTrafficPolicy", ["jump mark-masquerade", toRemote], []],
    [
      "externalTrafficPolicy",
      ["ip saddr != @pod-cidrs fib saddr type != local return", "fib saddr type local jump mark-masquerade", toRemote],
      ["tcp . 30080 : goto refuse"],
    ],
  ])("as %s leaves the node port open to other clients", (field, rules, refused) => {
    const web = service("web", { ports, [field]: "Local" });
    const { chains, sets } = proxyTable(portRules([web], [slice("web", [remote])], "n1"), network);
    expect(chains.get("ext/10.96.0.10/tcp/80")?.rules).toEqual(rules);
    expect([...sets.get("refused-node-ports")!.elements]).toEqual(refused);
  });

  it("uses the node's terminating endpoints, and fails the health check", () => {
    const ending = { ready: false, serving: true, terminating: true };
    const web = service("web", { type: "LoadBalancer", externalTrafficPolicy: "Local", healthCheckNodePort: 30999 });
    const rules = portRules([web], [slice("web", [at("10.244.1.2", "n1", ending), remote])], "n1");
    expect(rules[0]!.localTargets).toMatchObject([{ ip: "10.244.1.2" }]);
    expect([...serviceHealth([web], rules).values()]).toMatchObject([{ localEndpoints: 0 }]);
  });
});

describe("a faulty object", () => {
  const rulesOf = (services: Service[], slices: EndpointSlice[] = []): { rules: PortRule[]; faults: string[] } => {
    const faults: string[] = [];
    const rules = portRules(services, slices, "n1", network, ({ metadata }, reason, message) => {
      faults.push(`${metadata.name} ${reason}: ${message}`);
    });
    return { rules, faults };
  };

  it("ignores invalid external addresses", () => {
    const bad = ["2001:db8::1", "127.0.0.1", "10.96.0.99", "10.244.2.7", "172.30.0.22", "1.2.3.4 } ; flush ruleset"];
    const ports = [{ port: 53, name: "http" }];
    const { rules, faults } = rulesOf([
      service("a", { clusterIP: "10.96.0.99" }),
      service("b", { ports, externalIPs: [...bad, "192.0.2.7", "192.0.2.7"] }),
    ]);
    expect(rules.map(({ externalIPs }) => externalIPs)).toEqual([[], ["192.0.2.7"]]);
    expect(faults).toHaveLength(bad.length);
    expect(faults[0]).toBe(
      'b ExternalAddressIgnored: external address "2001:db8::1" is ignored: only IPv4 is supported',
    );
  });

  it("ignores ports that an older Service has", () => {
    const at = (name: string, year: number, spec: Partial<Service["spec"]>): Service => {
      const made = service(name, spec);
      return { ...made, metadata: { ...made.metadata, creationTimestamp: `${year}-01-01T00:00:00Z` } };
    };
    const ports = [{ port: 80, nodePort: 30_080 }];
    const young = at("a", 2026, { clusterIP: "10.96.0.11", ports, externalIPs: ["192.0.2.7"] });
    const old = at("b", 2025, { clusterIP: "10.96.0.12", ports, externalIPs: ["192.0.2.7"] });
    const { rules, faults } = rulesOf([young, old, at("c", 2027, { clusterIP: "10.96.0.12", ports: [{ port: 80 }] })]);
    expect(rules.map(({ key, externalIPs, nodePort }) => [key, externalIPs, nodePort])).toEqual([
      ["default/a:", [], undefined],
      ["default/b:", ["192.0.2.7"], 30_080],
    ]);
    expect(faults).toEqual([
      "a PortConflict: tcp node port 30080 is ignored: it is in use by an older Service",
      "a PortConflict: tcp port 80 of 192.0.2.7 is ignored: it is in use by an older Service",
      "c PortConflict: tcp port 80 of 10.96.0.12 is ignored: it is in use by an older Service",
    ]);
  });

  it("ignores endpoints with reserved ports", () => {
    const to = (port: number): number =>
      rulesOf([service("web", {})], [slice("web", [at("172.30.0.11", "n1")], [{ name: "http", port }])]).rules[0]!
        .targets.length;
    expect([2379, 4222, 6443, 80].map(to)).toEqual([0, 0, 1, 1]);
  });

  it("ignores endpoints that are not routable", () => {
    const addresses = ["127.0.0.1", "169.254.169.254", "10.244.1.2 }", "fd00::1", "10.244.1.2"];
    const { rules, faults } = rulesOf(
      [service("web", {})],
      [
        slice(
          "web",
          addresses.map((ip) => at(ip, "n1")),
        ),
      ],
    );
    expect(rules[0]!.targets).toEqual([{ ip: "10.244.1.2", port: 8080 }]);
    expect(faults).toHaveLength(4);
  });

  it("is reported once until it is gone, with a limit per object", () => {
    const written: string[] = [];
    const events = new FaultEvents({
      warning: ({ kind, metadata }, _, message) => written.push(`${kind} ${metadata.name} ${message}`),
    });
    const a = service("a", {});
    for (let round = 0; round < 3; round++) {
      for (let i = 0; i < 10; i++) events.report(a, "R", String(i));
      if (round < 2) events.report(service("b", {}), "R", "x");
      events.flush();
    }
    expect(written).toEqual(["Service a 0", "Service a 1", "Service a 2", "Service b x"]);
  });
});

describe("AcceptedRules", () => {
  const many = Array.from({ length: 300 }, (_, i) =>
    service(`s${i}`, { clusterIP: `10.96.1.${i % 250}`, ports: [{ port: i + 1 }] }),
  );
  const rules = portRules(many, [], "n1");
  const isBad = ({ key }: PortRule): boolean => /\/s(?:17|203):/.test(key);

  it("finds rejected Services with few checks and omits them until they change", async () => {
    const accepted = new AcceptedRules();
    let checks = 0;
    const found = await accepted.search(rules, async (some) => {
      checks++;
      return !some.some(isBad);
    });
    expect(found?.rejected.toSorted()).toEqual(["default/s17", "default/s203"]);
    expect(found?.rules).toHaveLength(298);
    expect(checks).toBeLessThan(50);
    expect(accepted.known(rules)).toHaveLength(298);
    const changed = rules.map((rule) => (isBad(rule) ? { ...rule, affinitySeconds: 1 } : rule));
    expect(accepted.known(changed)).toHaveLength(300);
  });

  it("returns undefined if even an empty table is rejected", async () => {
    expect(await new AcceptedRules().search(rules, async () => false)).toBeUndefined();
  });
});

describe("proxyTable", () => {
  const render = (services: Service[], slices: EndpointSlice[]): string =>
    renderReplacement(TABLE, proxyTable(portRules(services, slices, "n1"), network));

  it("balances load, rejects ports without targets, and masquerades external traffic", () => {
    const web = service("web", { ports: [{ port: 80, name: "http", nodePort: 30080 }] });
    const none = service("none", { clusterIP: "10.96.0.11", ports: [{ port: 80, name: "http", nodePort: 30081 }] });
    const text = render([web, none], [slice("web", [at("10.244.1.2", "n1"), at("10.244.2.3", "n2")])]);
    expect(text).toMatchSnapshot();
  });

  it.each([
    [["192.0.2.9/24", " 10.0.0.0/8", "fd00::/8"], "0.0.0.0/0"],
    [[], "192.0.2.9/24, 10.0.0.0/8,invalid"],
  ])("limits the clients of a load balancer to its source ranges %j, or else %s", (ranges, annotated) => {
    const web = service("web", { type: "LoadBalancer", loadBalancerSourceRanges: ranges });
    const annotations = { "service.beta.kubernetes.io/load-balancer-source-ranges": annotated };
    const balancer = {
      ...web,
      metadata: { ...web.metadata, annotations },
      status: { loadBalancer: { ingress: [{ ip: "172.30.0.21" }] } },
    };
    const text = render([balancer], [slice("web", [at("10.244.1.2", "n1")])]);
    const chain = "lb/10.96.0.10/tcp/80";
    expect(text).toContain(`172.30.0.21 . tcp . 80 : goto ${chain}`);
    expect(text.split("\n").filter((line) => line.startsWith(`add rule ip ${TABLE} ${chain}`))).toEqual(
      [
        "ip saddr 192.0.2.0/24 goto ext/10.96.0.10/tcp/80",
        "ip saddr 10.0.0.0/8 goto ext/10.96.0.10/tcp/80",
        "drop",
      ].map((rule) => `add rule ip ${TABLE} ${chain} ${rule}`),
    );
  });

  it("supports session affinity with a timeout, and by hash for many targets", () => {
    const sticky = { sessionAffinity: "ClientIP", sessionAffinityConfig: { clientIP: { timeoutSeconds: 7 } } };
    const withTargets = (count: number): string =>
      render(
        [service("web", sticky)],
        [
          slice(
            "web",
            Array.from({ length: count }, (_, i) => at(`10.244.1.${i + 2}`, "n1")),
          ),
        ],
      );
    const [name] = /clients-[0-9a-f]+/.exec(withTargets(2))!;
    expect(withTargets(2)).toContain(`update @${name} { ip saddr timeout 7s }`);
    expect(withTargets(2)).toContain(`ip saddr @${name} goto to-${name}`);
    expect(withTargets(3), "sets keep their name").toContain(` ${name} { type ipv4_addr;`);
    expect(withTargets(101)).toContain("dnat to jhash ip saddr mod 101 seed 0x1 map");
  });

  it("changes only the Service that has changed", () => {
    const many = Array.from({ length: 100 }, (_, i) => service(`s${i}`, { clusterIP: `10.96.1.${i}` }));
    const slices = many.map(({ metadata }, i) => slice(metadata.name!, [at(`10.244.1.${i + 2}`, "n1")]));
    const tableOf = (...more: EndpointSlice[]): ReturnType<typeof proxyTable> =>
      proxyTable(portRules(many, [...slices, ...more], "n1"), network);
    const changes = renderChanges(TABLE, tableOf(), tableOf(slice("s7", [at("10.244.2.2", "n2")])));
    expect(changes.trimEnd().split("\n")).toEqual([
      "flush chain ip trireme-proxy svc/10.96.1.7/tcp/80",
      "add rule ip trireme-proxy svc/10.96.1.7/tcp/80 meta l4proto tcp dnat to numgen random mod 2 map { 0 : 10.244.1.9 . 8080, 1 : 10.244.2.2 . 8080 }",
      "add element ip trireme-proxy hairpins { 10.244.2.2 . 10.244.2.2 }",
    ]);
    expect(renderChanges(TABLE, tableOf(), tableOf())).toBe("");
  });

  it("does not depend on the order of objects", () => {
    const services = [service("a", {}), service("b", { clusterIP: "10.96.0.12" })];
    const slices = [slice("a", [at("10.244.1.2", "n1")]), slice("b", [at("10.244.2.2", "n2"), at("10.244.1.3", "n1")])];
    expect(render(services, slices)).toBe(render(services.toReversed(), slices.toReversed()));
  });
});

describe("staleFlows", () => {
  it("returns removed UDP endpoints, but no TCP ones", () => {
    const ports = [{ port: 53, name: "http", protocol: "UDP" }];
    const udpSlice = (ips: string[]) => ({
      ...slice(
        "dns",
        ips.map((ip) => at(ip, "n1")),
      ),
      ports: [{ name: "http", port: 53, protocol: "UDP" }],
    });
    const rules = (ips: string[]) =>
      portRules([service("dns", { ports, externalIPs: ["192.0.2.1"] })], [udpSlice(ips)], "n1");
    const stale = staleFlows(rules(["10.244.1.2", "10.244.1.3"]), rules(["10.244.1.3"]));
    expect(stale.map((filter) => filter.join(" "))).toEqual([
      "--orig-dst 10.96.0.10 --orig-port-dst 53 --reply-src 10.244.1.2",
      "--orig-dst 192.0.2.1 --orig-port-dst 53 --reply-src 10.244.1.2",
    ]);
    const tcp = portRules([service("web", {})], [slice("web", [at("10.244.1.2", "n1")])], "n1");
    expect(staleFlows(tcp, [])).toEqual([]);
  });

  const udpRules = (name: string, count: number, spec = {}): PortRule[] => {
    const ports = Array.from({ length: count }, (_, i) => ({ name: `p${i}`, port: 1000 + i, protocol: "UDP" }));
    const endpoints = ports.map((_, i) => at(`10.244.1.${i + 2}`, "n1"));
    return portRules([service(name, { ports, ...spec })], [slice(name, endpoints, ports)], "n1");
  };

  it("include those to a previous target port or node port, and those that began without the Service", () => {
    const rules = (port: number, nodePort: number): PortRule[] => {
      const udp = { name: "u", protocol: "UDP" };
      const ports = [{ ...udp, port: 80, nodePort }];
      return portRules([service("u", { ports })], [slice("u", [at("10.244.1.2", "n1")], [{ ...udp, port }])], "n1");
    };
    const deleted = (before: PortRule[], after: PortRule[]): string[] => {
      const queue = new StaleFlowQueue();
      queue.add(before, after);
      return queue.take().map((filter) => filter.join(" "));
    };
    expect(deleted(rules(8080, 30_001), rules(9090, 30_001))).toEqual([
      "--orig-dst 10.96.0.10 --orig-port-dst 80 --reply-src 10.244.1.2 --reply-port-src 8080",
      "--orig-port-dst 30001 --reply-src 10.244.1.2 --reply-port-src 8080",
    ]);
    expect(deleted(rules(8080, 30_001), rules(8080, 30_002))).toEqual([
      "--orig-port-dst 30001 --reply-src 10.244.1.2",
      "--orig-port-dst 30002 --reply-port-src 30002",
    ]);
    expect(deleted([], rules(8080, 30_001))[0]).toBe("--orig-dst 10.96.0.10 --orig-port-dst 80 --reply-src 10.96.0.10");
  });

  it("selects all flows of a Service instead of many pairs of port and endpoint", () => {
    expect(staleFlows(udpRules("large", 20), [])).toEqual([["--orig-dst", "10.96.0.10"]]);
  });

  it("are deleted in batches, those of small Services first", () => {
    const queue = new StaleFlowQueue();
    queue.add(udpRules("large", 20, { externalIPs: ["192.0.2.1"] }), []);
    queue.add(udpRules("small", 1, { clusterIP: "10.96.0.11" }), []);
    const first = queue.take();
    expect(first[0]).toContain("10.96.0.11");
    expect([first.length, queue.isEmpty, queue.take().length, queue.isEmpty]).toEqual([16, false, 6, true]);
  });
});
