import { type Deployment, type NetworkPolicy, PIDS_LIMIT, type Service, TMPFS_OPTIONS } from "@trireme/api";
import * as x from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { projectOf } from "../../testing/project.ts";
import { type ConvertOptions, convert, convertPorts, describeNetworkChange, publishedFor } from "../index.ts";
import { replaceMarkers } from "./stored-secrets.ts";

const LOCAL = { target: "local", machineAddress: "172.30.0.254" } as const;
const SOCKET = "volumes: [/var/run/docker.sock:/var/run/docker.sock]";

function converted(web: string, rest = "", options: ConvertOptions = { target: "trireme" }) {
  const text = `networks: {inner: {internal: true}}\nservices:\n  web: {image: app, restart: always, ${web}}\n  ${rest}`;
  const result = convert(projectOf(text), options);
  const all = <T>(kind: string) => result.objects.filter((one) => one.kind === kind) as T[];
  const { template } = all<Deployment>("Deployment")[0]!.spec;
  const annotations = template.metadata!.annotations!;
  const container = template.spec.containers[0]!;
  return { ...result, all, template, annotations, container, policy: all<NetworkPolicy>("NetworkPolicy")[0]! };
}

describe("a container", () => {
  it.each([
    ["extra_hosts: [a.test:host-gateway, b=host-gateway]", { [x.HOST_GATEWAY]: "a.test,b" }],
    ["hostname: mail.shop.test", { [x.POD_HOSTNAME]: "mail.shop.test", [x.POD_FQDN]: "mail.shop.test" }],
    ["hostname: mail, domainname: shop.test", { [x.POD_FQDN]: "mail.shop.test" }],
  ])("with %s has its names", (web, expected) => expect(converted(web).annotations).toMatchObject(expected));

  it.each([
    ["tmpfs: [/a]", "noexec,nosuid,nodev"],
    ["shm_size: 1m", "noexec,nosuid,nodev"],
    ["tmpfs: ['/a:exec,size=1m,mode=700,uid=7']", "nosuid,nodev,mode=700,uid=7"],
    ["volumes: [{type: tmpfs, target: /a, tmpfs: {mode: 01770}}]", "noexec,nosuid,nodev,mode=1770"],
  ])("with %s has the mount options of Docker", (web, options) => {
    const { annotations, container } = converted(web);
    expect(annotations[TMPFS_OPTIONS + container.volumeMounts![0]!.name]).toBe(options);
  });

  it.each(["pids_limit: 9", "deploy: {resources: {limits: {pids: 9}}}"])("with %s has that limit", (web) => {
    expect(converted(web).annotations).toMatchObject({ [`${PIDS_LIMIT}web`]: "9" });
  });

  it("keeps no-new-privileges beside SYS_ADMIN", () => {
    const { container } = converted("cap_add: [CAP_SYS_ADMIN], security_opt: [no-new-privileges=1]");
    expect(container.securityContext).toMatchObject({ allowPrivilegeEscalation: false });
  });

  it.each(["4294967296", "'1:42949672960000'", "'+4294967296'"])("cannot have the user %s", (user) => {
    expect(() => converted(`user: ${user}`)).toThrow(/runAs|user/);
  });

  it("keeps the first label of its host name", () => {
    expect(converted("hostname: my_mq.test").annotations).not.toHaveProperty([x.POD_HOSTNAME]);
  });

  it("runs each hook with its own user, folder and variables", () => {
    const { container } = converted(
      'post_start: [{command: a \uE000KEY\uE001, user: "root:0"}, {command: b, working_dir: /w, environment: [A=1]}]',
    );
    replaceMarkers(container);
    expect(x.hookSteps(container.lifecycle!.postStart!.exec!.command!)).toEqual([
      { user: "root:0", line: `'a' ''"$${container.env![0]!.name}"''` },
      { user: "", line: `'sh' '-c' 'cd "$0" && exec "$@"' '/w' 'env' 'A=1' 'b'` },
    ]);
  });

  it("keeps the form of plain hooks, since a new one would restart it", () => {
    expect(
      converted("post_start: [{command: a b}], pre_stop: [{command: c}, {command: d}]").container.lifecycle,
    ).toEqual({
      postStart: { exec: { command: ["a", "b"] } },
      preStop: { exec: { command: ["/bin/sh", "-c", "'c' && 'd'"] } },
    });
  });
});

it.each([
  ["network_mode: host", true],
  ["ports: [127.0.0.1:82:2]", false],
])("a service admits the host network if another has %s: %s", (other, isAdmitted) => {
  const policies = converted("", `other: {image: app, ${other}}`).all<NetworkPolicy>("NetworkPolicy");
  expect(JSON.stringify(policies).includes('"host-network"')).toBe(isAdmitted);
});

describe("a port on 127.0.0.1", () => {
  const MACHINE = [{ ipBlock: { cidr: "172.30.0.254/32" } }, { ipBlock: { cidr: "192.88.99.0/24" } }];
  const RELAY = {
    from: [expect.objectContaining({ podSelector: { matchLabels: { [x.NAME_LABEL]: "loopback-relay" } } })],
    ports: [{ port: 2, protocol: "TCP" }],
  };

  it("admits the relay, and is not opened to all", () => {
    const { metadata, spec } = converted("ports: [81:1, 127.0.0.1:82:2]").policy;
    expect(metadata.annotations?.[x.ADMITS_PUBLISHED]).toBeUndefined();
    expect(spec.ingress!.slice(1)).toEqual([{ ports: [{ port: 1, protocol: "TCP" }] }, RELAY]);
  });

  it("is named in the plan that closes it", () => {
    const [open, closed] = ["82:2", "127.0.0.1:82:2"].map((port) => converted(`ports: [${port}]`).policy);
    expect(describeNetworkChange(open, closed)).toEqual([expect.stringContaining("127.0.0.1")]);
    expect(describeNetworkChange(closed, closed)).toEqual([]);
  });

  it("of a local cluster admits the machine, with the pods that a public port has", () => {
    const { all, policy, template } = converted("ports: [127.0.0.1:82:2]", "", LOCAL);
    expect(all<Service>("Service")[1]!.spec.loadBalancerSourceRanges).toEqual(["172.30.0.254/32"]);
    expect(policy.metadata.annotations?.[x.ADMITS_PUBLISHED]).toBeUndefined();
    expect(policy.spec.ingress!.slice(1)).toEqual([RELAY, { from: MACHINE }]);
    expect(template).toEqual(converted("ports: [82:2]", "", LOCAL).template);
  });

  it.each([
    [LOCAL, [{ from: MACHINE, ports: [{ port: 2, protocol: "TCP" }] }]],
    [{ target: "trireme" } as const, [RELAY]],
  ])("of a one-off pod is not opened to all: %j", (options, ingress) => {
    const objects = publishedFor("1", "shop", "web", convertPorts("web", ["127.0.0.1:82:2"], options));
    expect((objects.at(-1) as NetworkPolicy).spec.ingress).toEqual(ingress);
  });
});

it.each([
  ["networks: [inner]", 0],
  ["network_mode: none", 0],
  ["networks: [inner, default]", 1],
])("a service with %s publishes %i ports", (web, count) => {
  expect(converted(`ports: [81:1], ${web}`).ports).toHaveLength(count);
});

it.each([
  ["x-trireme: {balancing: closest}", ["PreferSameNode", undefined]],
  ["x-trireme: {balancing: least-busy}", [undefined, "least-busy"]],
  ["labels: [trireme.dev/load-balancing=least-busy]", [undefined, "least-busy"]],
  ["x-trireme: {balancing: even}", [undefined, "even"]],
])("%s applies to all Services", (web, expected) => {
  const services = converted(`ports: [81:1], container_name: box, ${web}`).all<Service>("Service");
  const found = services.map(({ metadata, spec }) => [
    spec.trafficDistribution,
    metadata.annotations![x.LOAD_BALANCING],
  ]);
  expect(found).toEqual([expected, expected, expected]);
});

describe("the HTTP port", () => {
  const annotationsOf = (web: string) =>
    converted(web)
      .all<Service>("Service")
      .map(({ metadata }) => metadata.annotations!);
  const warningsOf = (web: string) =>
    converted(web).report.flatMap(({ outcome, reason }) => (outcome === "ignored" ? reason : []));

  it.each([
    ["expose: [3000, 53/udp], x-trireme: {balancing: least-busy}", "3000"],
    ["expose: [3000, 9229], x-trireme: {balancing: least-busy, port: 9229}", "9229"],
    ["x-trireme: {balancing: least-busy, port: 3000}", "3000"],
    ["expose: [3000, 9229], x-trireme: {host: a.test, autoscale: {max: 2, requests_per_second: 1}}", "3000"],
    ["expose: [3000], x-trireme: {autoscale: {max: 2, concurrent_requests: 1}}", "3000"],
    ["expose: [3000], x-trireme: {host: a.test, autoscale: {max: 2, cpu: 70}}", undefined],
  ])("of %s is %s", (web, port) => {
    const [{ metadata, spec }] = converted(web).all<Service>("Service") as [Service];
    expect(metadata.annotations![x.HTTP_PORT]).toBe(port);
    expect(spec.ports!.map((one) => one.port)).toContain(Number(port ?? 3000));
    expect(warningsOf(web)).toEqual([]);
  });

  it("has the limits of the autoscaler, and aliases count under the service's name", () => {
    const web = "expose: [80], container_name: box, x-trireme: {autoscale: {max: 12, concurrent_requests: 3}}";
    const found = annotationsOf(web).map((one) => [one[x.ALIAS_OF], one[x.EXPECTED_PODS], one[x.REQUESTS_PER_POD]]);
    expect(found).toHaveLength(2);
    expect(found).toContainEqual([undefined, "12", "3"]);
    expect(found).toContainEqual(["web", "12", "3"]);
  });

  it.each([
    ["expose: [1, 2]", "add x-trireme.port"],
    ["expose: [1], deploy: {endpoint_mode: dnsrr}", "add x-trireme.host"],
  ])("is needed by an autoscaler: %s", (web, fix) => {
    const convert = () => converted(`${web}, x-trireme: {autoscale: {max: 2, concurrent_requests: 1}}`);
    expect(convert).toThrow(expect.objectContaining({ fix }));
  });

  it.each([
    ["expose: [1, 2]", "add x-trireme.port"],
    ["ports: [81:80]", "on the published ports, which bypass the proxy"],
  ])("least-busy warns of %s", (web, message) => {
    expect(warningsOf(`${web}, x-trireme: {balancing: least-busy}`)).toEqual([expect.stringContaining(message)]);
  });
});

describe("what needs Docker", () => {
  it.each([
    [SOCKET, "host_access"],
    ["use_api_socket: true", "remove"],
    ["gpus: all", "devices"],
    ["deploy: {resources: {reservations: {devices: [{capabilities: [gpu]}]}}}", "devices"],
    ["models: [llm]", "as a service"],
    ["pre_start: [{command: migrate}]", "depends_on"],
    ["network_mode: container:vpn", "its service"],
    ["volumes_from: [container:data]", "its service"],
    ["volumes: [{type: image, source: a, target: /a}]", "copy"],
  ])("stops the conversion and names the way on: %s", (web, fix) => {
    expect(() => converted(web)).toThrow(expect.objectContaining({ fix: expect.stringContaining(fix) as string }));
    expect(convert(projectOf(`services: {web: {image: a, ${web}}}`), { target: "trireme", isRemoval: true }).name).toBe(
      "shop",
    );
  });

  it("does not stop it if it is inactive or mounted from the node", () => {
    expect(
      converted("use_api_socket: false", `ai: {image: a, gpus: all, ${SOCKET}, profiles: [off]}`).services,
    ).toHaveLength(1);
    expect(
      converted(`${SOCKET}, x-trireme: {host_access: true, kind: Deployment}`).container.volumeMounts,
    ).toHaveLength(1);
  });

  it.each(["containrrr/watchtower", "willfarrell/autoheal:1.2"])("is left out if it is %s", (image) => {
    const { report, services } = converted("depends_on: [tool]", `tool: {image: ${image}, ${SOCKET}}`);
    expect(services.map(({ key }) => key)).toEqual(["web"]);
    expect(report.find(({ reason }) => reason.startsWith("left out"))?.section).toBe("services.tool");
  });

  it.each([
    ["labels: {autoheal: true}", "", true],
    ["labels: {}", "", false],
    ["labels: {}", "AUTOHEAL_CONTAINER_LABEL: all", true],
    ["x-trireme: {restart_unhealthy: false}", "AUTOHEAL_CONTAINER_LABEL: all", false],
  ])("is replaced by a restart if it is autoheal: %s %s", (web, variable, restarts) => {
    const autoheal = `tool: {image: willfarrell/autoheal, environment: {${variable}}, ${SOCKET}}`;
    expect("livenessProbe" in converted(`healthcheck: {test: ok}, ${web}`, autoheal).container).toBe(restarts);
  });
});
