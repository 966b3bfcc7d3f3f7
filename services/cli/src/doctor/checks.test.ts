import { describe, expect, it } from "vitest";
import { type Facts, checkFacts } from "./checks.ts";
import { identify } from "./ports.ts";

const runc = { name: "runc", debianPackage: "runc", path: "/usr/sbin/runc", found: [1, 1] } as const;

const healthy: Facts = {
  kernel: "6.1.0-18-amd64",
  isRoot: true,
  cgroupControllers: new Set(["cpu", "memory", "pids", "io"]),
  system: { hasApt: true, hasSystemd: true },
  programs: [runc],
  takenPorts: [],
  fsyncMs: 1.4,
  freeBytes: 20 * 1024 ** 3,
  servers: [{ name: "server1", address: "10.0.0.11", readyStatus: 200, clockSkewMs: 12 }],
  certificates: [{ file: "node.crt", daysLeft: 364 }],
};

describe("checkFacts", () => {
  it("passes a healthy machine", () => {
    expect(checkFacts(healthy).filter((result) => result.level !== "ok")).toEqual([]);
    expect(checkFacts(healthy).map((result) => result.check)).toContain("clock of server1");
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
      { system: { hasApt: false, hasSystemd: true }, programs: [{ ...runc, problem: "old" }] },
      "fail",
      "install runc",
    ],
    ["a port in use", { takenPorts: [{ port: 6443, purpose: "API" }] }, "fail", "sport = :6443"],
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
    ["an expired certificate", { certificates: [{ file: "x", daysLeft: -3 }] }, "fail", "restart this one"],
  ])("reports %s with a remedy", (_, facts, level, remedy) => {
    const results = checkFacts({ ...healthy, ...facts }).filter((result) => result.level !== "ok");
    expect(results).toHaveLength(1);
    expect(results[0]).toMatchObject({ level });
    expect(results[0]?.remedy).toContain(remedy);
  });
});

it.each([
  ["node /opt/.build/balancer.mjs --config=/var/lib/trireme/dev/balancer.json", "ok", 'local cluster "dev"'],
  ["nats-server -c /data/nats/nats.conf", "ok", "Trireme's nats-server (pid 7)"],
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
