import { DATA_DIR, DEFAULT_RANGES, firstServerFile } from "@trireme/machine";
import { describe, expect, it } from "vitest";
import { type Facts, checkBackupPrograms, checkFacts } from "./checks.ts";
import type { Installation } from "./installation.ts";
import { identify } from "./ports.ts";
import { formatResult } from "./result.ts";

const runc = { name: "runc", debianPackage: "runc", path: "/usr/sbin/runc", found: [1, 1] } as const;

const healthy: Facts = {
  dir: DATA_DIR,
  ranges: DEFAULT_RANGES,
  routes: [{ dst: "default", dev: "eth0" }],
  hasRules: false,
  firewalls: [],
  kernel: "6.1.0-18-amd64",
  isRoot: true,
  cgroupControllers: new Set(["cpu", "memory", "pids", "io"]),
  securityModules: {},
  system: { packageManager: "apt", hasSystemd: true },
  programs: [runc],
  takenPorts: [],
  takenIngressPorts: [],
  fsyncMs: 1.4,
  freeBytes: 20 * 1024 ** 3,
  servers: [{ name: "server1", address: "10.0.0.11", readyStatus: 200, clockSkewMs: 12 }],
  certificates: [{ file: "node.crt", daysLeft: 364 }],
};

const withAppArmor = (hasParser: boolean, confinesRunc: boolean, release: string): Partial<Facts> => ({
  securityModules: { appArmor: { hasParser, confinesRunc } },
  programs: [{ ...runc, name: "containerd", release }],
});

describe("checkFacts", () => {
  it("passes a healthy machine", () => {
    expect(checkFacts(healthy).filter((result) => result.level !== "ok")).toEqual([]);
    expect(checkFacts(healthy).map((result) => result.check)).toContain("clock of server1");
  });

  it.each([
    ["1.7.12", "warn"],
    ["2.1.9", "ok"],
  ])("checks containerd %s with a runc that AppArmor confines", (release, level) => {
    const results = checkFacts({ ...healthy, ...withAppArmor(true, true, release) });
    expect(results.find(({ check }) => check === "AppArmor")?.level).toBe(level);
  });

  it.each<[string, Partial<Facts>, "warn" | "fail", string]>([
    ["a user without privileges", { isRoot: false }, "fail", "sudo"],
    ["an old kernel", { kernel: "4.19.0" }, "fail", "newer kernel"],
    ["an untested kernel", { kernel: "5.4.0" }, "warn", "newer kernel"],
    ["missing controllers", { cgroupControllers: new Set(["cpu"]) }, "fail", "cgroup_enable=memory"],
    ["a missing program", { programs: [{ ...runc, path: undefined, problem: "not found" }] }, "fail", "--no-remove"],
    [
      "an old program that hides the package's",
      { programs: [{ ...runc, path: "/usr/local/bin/runc", problem: "old" }] },
      "fail",
      "mv /usr/local/bin/runc /usr/local/bin/runc.old && apt-get",
    ],
    [
      "an old program on a system without apt",
      { system: { packageManager: undefined, hasSystemd: true }, programs: [{ ...runc, problem: "old" }] },
      "fail",
      "install runc",
    ],
    [
      "a missing program on a system with dnf",
      {
        system: { packageManager: "dnf", hasSystemd: true },
        programs: [{ name: "ip", debianPackage: "iproute2", path: undefined, problem: "not found" }],
      },
      "fail",
      "$ dnf install -y --best iproute\n",
    ],
    ["SELinux", { securityModules: { selinux: "enforcing" } }, "warn", "ausearch"],
    ["AppArmor without its parser", withAppArmor(false, false, "2.1.9"), "warn", "package apparmor"],
    ["a runc with a known escape", { programs: [{ ...runc, release: "1.1.5+ds1-1+deb12u1" }] }, "warn", "1.3.6"],
    ["a default range in use", { routes: [{ dst: "10.244.3.0/24", dev: "eth0" }] }, "fail", "--pod-cidr 10.42.0.0/16"],
    ["a missing perimeter", { perimeter: { isLoaded: false, trusted: [] } }, "warn", "as root with nft"],
    ["an invalid trusted source", { perimeter: { isLoaded: true, trusted: ["laptop"] } }, "warn", "IPv4 addresses"],
    ["rules without a data directory", { hasRules: true }, "fail", "tri uninstall"],
    ["a port in use", { takenPorts: [{ port: 6443, purpose: "API" }] }, "fail", "sport = :6443"],
    ["a web server", { takenIngressPorts: [{ port: 80, purpose: "Ingress" }] }, "warn", "sport = :80"],
    [
      "a firewall before the backup gateway",
      { servers: [{ ...healthy.servers[0]!, isGatewayBlocked: true }] },
      "warn",
      "allow TCP port 10253",
    ],
    ["a slow disk", { fsyncMs: 40 }, "warn", "SSD"],
    ["a very slow disk", { fsyncMs: 900 }, "fail", "SSD"],
    ["a read-only data directory", { fsyncMs: undefined }, "fail", "--data-dir"],
    ["a full disk", { freeBytes: 1024 }, "fail", "free some space"],
    [
      "a server that does not respond",
      { servers: [{ name: "s", address: "10.0.0.1", problem: "timeout" }] },
      "fail",
      "server remove s",
    ],
    ["a server that is not ready", { servers: [{ name: "s", address: "a", readyStatus: 500 }] }, "warn", "control.log"],
    ["clock skew", { servers: [{ name: "s", address: "a", readyStatus: 200, clockSkewMs: -2_000 }] }, "warn", "NTP"],
    [
      "a server that was removed",
      { removed: { reason: "removed", remedy: "empty /x, and join again" } },
      "fail",
      "join again",
    ],
    ["a certificate that expires soon", { certificates: [{ file: "x", daysLeft: 3 }] }, "warn", "restart this one"],
    ["a certificate from the future", { certificates: [{ file: "x", daysLeft: 700, isEarly: true }] }, "fail", "clock"],
    ["an expired certificate", { certificates: [{ file: "x", daysLeft: -3 }] }, "fail", "restart this one"],
  ])("reports %s with a remedy", (_, facts, level, remedy) => {
    const results = checkFacts({ ...healthy, ...facts }).filter((result) => result.level !== "ok");
    expect(results).toHaveLength(1);
    expect(results[0]).toMatchObject({ level });
    expect(formatResult(results[0]!)).toContain(remedy);
  });
});

it.each([
  ["node /opt/.build/balancer.mjs --config=/var/lib/trireme/dev/balancer.json", "ok", 'local cluster "dev"'],
  ["nats-server -c /data/pki/nats.conf", "ok", "Trireme's nats-server (pid 7)"],
  ["node /opt/.build/control.mjs --pki-dir=/other/pki", "warn", "Trireme's control (pid 7)"],
  ["/usr/bin/etcd --data-dir /data/etcd", "fail", "systemctl disable --now etcd"],
  ["nginx: master process", "fail", "by nginx (pid 7)"],
])("reports a port of %s", (command, level, text) => {
  const listener = { pid: 7, ...identify(command.split(" "), "0::/system.slice/etcd.service", "/data") };
  const results = checkFacts({ ...healthy, takenPorts: [{ port: 6443, purpose: "API", listener }] });
  const result = results.find(({ check }) => check === "ports");
  expect(result?.level).toBe(level);
  expect(`${result?.message} ${result?.remedy}`).toContain(text);
});

describe("checkFacts on an installed machine", () => {
  const file = firstServerFile({ name: "a", address: "10.0.0.11", withNode: true }, "trireme");
  const installation: Installation = {
    dir: DATA_DIR,
    file,
    servers: file.servers,
    unit: "trireme-server",
    weight: undefined,
    isSupervised: true,
    running: new Map([["agent", 7]]),
    hasPods: true,
    status: { down: [], restarting: [], hasPods: true },
  };
  const silent = [{ name: "a", address: "10.0.0.11", problem: "timeout" }];
  const failing = (path: string, ...chains: string[]): Partial<Facts> => ({
    network: {
      paths: [{ path, status: "failed", message: "timed out" }],
      droppedBy: chains
        .map((one) => one.split(" "))
        .map(([family = "", table = "", chain = ""]) => ({ family, table, chain })),
    },
  });

  it.each<[string, Partial<Facts>, Partial<Installation>, string[]]>([
    ["nothing", {}, {}, []],
    [
      "a new address",
      { servers: silent },
      { moved: { current: "10.0.0.9" } },
      ["tri server --address 10.0.0.9 --install"],
    ],
    ["its own silent server", { servers: silent }, {}, ["systemctl restart trireme-server"]],
    ["a stop without systemd", { servers: silent }, { isSupervised: false, unit: undefined }, ["tri server --install"]],
    ["a silent agent", { network: { error: { code: "Timeout", message: "" } } }, {}, ["kill -KILL 7"]],
    [
      "a chain of iptables",
      failing("pod to DNS", "ip filter INPUT"),
      {},
      ["iptables -t filter -I INPUT -i cni0 -j ACCEPT"],
    ],
    [
      "a chain of nftables",
      failing("client to Ingress", "ip filter in"),
      {},
      ["nft insert rule ip filter in ct status dnat accept"],
    ],
    [
      "an untraced firewall",
      { ...failing("pod to pod"), firewalls: [{ name: "iptables-legacy", isOpen: true, command: "open" }] },
      {},
      ["open"],
    ],
    [
      "a module as the cause of a path",
      { ...failing("pod to Service"), features: [{ message: "", command: "load", modules: ["br_netfilter"] }] },
      {},
      ["load"],
    ],
    [
      "the machine's own network in a range",
      { routes: [...healthy.routes!, { dst: "10.96.0.0/24", dev: "eth0" }] },
      {},
      [],
    ],
  ])("has these commands for %s", (_, facts, changes, commands) => {
    const results = checkFacts({ ...healthy, hasRules: true, ...facts, installation: { ...installation, ...changes } });
    expect(results.flatMap(({ command }) => command ?? [])).toEqual(commands);
    expect(results.map(formatResult).join("")).not.toContain("server remove");
  });

  it.each<[Partial<Installation["status"]>, string]>([
    [{ down: ["store"] }, "store on a is failing: store is not running"],
    [{ restarting: ["store"] }, "store on a is failing: store keeps restarting"],
    [{ disk: { folder: "run", fault: "Stalled" } }, "the disk of a has stalled"],
  ])("fails for the status %j", (change, message) => {
    const status = { ...installation.status, ...change };
    const results = checkFacts({ ...healthy, installation: { ...installation, status } });
    expect(results.filter(({ level }) => level === "fail")).toMatchObject([
      { message: expect.stringContaining(message) },
    ]);
  });
});

it.each([
  ["", []],
  ["/mnt/backups", ["restic"]],
  ["s3:https://host/bucket", ["restic", "rclone"]],
])("names the missing programs of a server with the backup repository '%s'", (repository, missing) => {
  const results = checkBackupPrograms(repository, healthy.system, () => undefined);
  expect(results).toMatchObject(missing.map((name) => ({ level: "fail", command: expect.stringContaining(name) })));
  expect(checkBackupPrograms(repository, healthy.system, (name) => `/usr/bin/${name}`)).toEqual([]);
});
