import { type Deployment, type Service, ULIMITS } from "@trireme/api";
import { DEVICES, HOST_IP, IPV6_PORTS, NETWORKS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { projectOf } from "../../testing/project.ts";
import { convert } from "../index.ts";

function converted(web: string, rest = "") {
  const result = convert(projectOf(`services:\n  web: {image: app, restart: always, ${web}}\n${rest}`), {
    target: "trireme",
  });
  const find = (kind: string, name = "web") =>
    result.objects.find((one) => one.kind === kind && one.metadata.name === name);
  return { ...result, find, template: ((find("Deployment") ?? find("StatefulSet")) as Deployment).spec.template };
}

describe("ports", () => {
  it("have one Service for each address", () => {
    const { objects } = converted("ports: [22:22, 53:53/udp, 8443:1, 127.0.0.1:81:2, 10.0.0.1:81:3]");
    const published = (objects as Service[]).filter(({ metadata }) => metadata.annotations?.[HOST_IP]);
    expect(
      published.map(({ metadata, spec }) => [
        metadata.annotations![HOST_IP],
        spec.type,
        spec.externalIPs,
        spec.ports!.map(({ port }) => port),
      ]),
    ).toEqual([
      ["0.0.0.0", "LoadBalancer", undefined, [22, 53, 8443]],
      ["127.0.0.1", "ClusterIP", undefined, [81]],
      ["10.0.0.1", "ClusterIP", ["10.0.0.1"], [81]],
    ]);
  });

  it.each([
    ["81:1, 0.0.0.0:82:2", undefined],
    ["81:1, '[::]:82:2', '[::]:83:3/udp', 83:3", "82"],
    ["0.0.0.0:81:1, '[::]:81:1', {host_ip: '::', published: 82, target: 2}", "81,82"],
  ])("are published over IPv6 only on request: %s", (ports, expected) => {
    const { metadata } = converted(`ports: [${ports}]`).find("Service", "web-published")!;
    expect(metadata.annotations?.[IPV6_PORTS]).toBe(expected);
  });

  it.each([
    ["ports: [6443:1]", "", "reserve port 6443/TCP"],
    ["ports: [127.0.0.1:22:1]", "", "reserve port 127.0.0.1:22/TCP"],
    ["ports: [81:1]", "  db: {image: db, ports: [127.0.0.1:81:1]}", "db already publishes port 81"],
    ["ports: [443:1]", "  db: {image: db, expose: [1], x-trireme: {host: a.example}}", "port 443 is needed"],
  ])("reject %s %s", (web, rest, message) => expect(() => converted(web, rest)).toThrow(message));

  it("are not published on the host network", () => {
    const { ports, template } = converted("network_mode: host, ports: [81:81]");
    expect([ports, template.spec?.hostNetwork]).toEqual([[], true]);
  });
});

describe("host access", () => {
  it("needs no extension key", () => {
    const keys = "devices: [/dev/dri, /dev/a:/dev/b:r], ulimits: {memlock: -1, nofile: {soft: 1, hard: 2}}";
    expect(converted(`${keys}, pid: host, sysctls: [net.ipv4.ip_forward=1]`).template).toMatchObject({
      metadata: {
        annotations: { [`${DEVICES}web`]: "/dev/dri:rwm,/dev/b:r", [`${ULIMITS}web`]: "memlock=-1:-1,nofile=1:2" },
      },
      spec: { hostPID: true, initContainers: [{ command: ["/bin/busybox", "sysctl", "-w", "net.ipv4.ip_forward=1"] }] },
    });
  });

  it("does not include the sysctls of the whole machine", () => {
    expect(() => converted("sysctls: [vm.max_map_count=1]")).toThrow("would change the whole machine");
  });

  it("is not given for a value that only starts with host", () => {
    const { spec } = converted('pid: "host:a", ipc: "host:"').template;
    expect([spec?.hostPID, spec?.hostIPC]).toEqual([undefined, undefined]);
  });

  it.each(["net.//.kernel.core_pattern", "net....kernel.core_pattern"])("does not include the sysctl %s", (name) => {
    expect(() => converted(`sysctls: [${name}=x]`)).toThrow("would change the whole machine");
    expect(converted("sysctls: [net.ipv4.conf.eth0/100.forwarding=1, fs.mqueue.msg_max=9]").access).toHaveLength(1);
  });

  it.each([
    ['build: {additional_contexts: {a: "a:/../../root"}}', "builds from /root"],
    ['build: {additional_contexts: {a: "service:/../../root"}}', "builds from /root"],
    ['build: "https://a/../../../root"', "builds from /root"],
    ['build: {network: "ns:/proc/1/ns/net"}', "builds on the network ns:/proc/1/ns/net"],
    ["develop: {watch: [{action: sync, path: /root, target: /a}]}", "lets `tri watch` copy /root"],
    ["volumes: [a:/a:ro]", "reads and may fill /etc/a.d"],
  ])("is listed for %s", (web, action) => {
    const { access } = converted(web, "volumes: {a: {driver_opts: {o: bind, device: /etc/a.d}}}");
    expect(access).toEqual([{ subject: "web", action }]);
  });

  it("is not hidden in the name of a build context", () => {
    expect(() => converted('build: {additional_contexts: {"a=/tmp/link": "git@"}}')).toThrow('contains "="');
  });

  it("is listed with the paths outside the folder, also behind links", () => {
    const web = "image: app, privileged: true, cap_add: [NET_ADMIN], env_file: env, secrets: [key], build: ../src";
    const text = `services:\n  web: {${web}, volumes: [./own:/o, ./link:/l, /sys:/s:ro]}\nsecrets: {key: {file: key}}`;
    const project = projectOf(text, { env: "A=b", key: "k" });
    const realPath = (path: string): string => path.replace(/^\/shop\/(link|env|key)$/, "/root/$1");
    const { access } = convert({ ...project, files: { ...project.files, realPath } }, { target: "trireme" });
    expect(access.map(({ action, subject }) => `${subject} ${action}`)).toEqual([
      "web is privileged, which equals root on its node",
      "web adds the capabilities NET_ADMIN",
      "web reads and writes /root/link (through the link ./link)",
      "web reads /sys",
      "web builds from /src",
      "web reads /root/key (through the link ./key)",
      "the project reads /root/env (through the link ./env)",
    ]);
    expect(converted("volumes: [./own:/o], ulimits: {nofile: 65536}").access).toEqual([]);
  });
});

describe("networks", () => {
  it("that are external or named are shared", () => {
    const { find } = converted("networks: [a, b, c]", "networks: {a: {external: true}, b: {name: Named}, c: {}}");
    expect(find("Service")?.metadata.annotations?.[NETWORKS]).toBe("a,named");
  });

  it("cannot give a service an address that another uses", () => {
    const fixed = "networks: {default: {ipv4_address: 172.22.1.25}}";
    expect(() => converted(fixed, "  db: {image: db, dns: [172.22.1.25]}")).toThrow("fixed address of web");
    expect(() => converted(fixed, "  db: {image: db, dns: [172.22.1.254]}")).not.toThrow();
  });
});
