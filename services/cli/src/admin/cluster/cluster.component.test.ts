import { execFileSync } from "node:child_process";
import type { Ipv4Cidr } from "@trireme/api";
import type { HostFile } from "@trireme/machine";
import { describe, expect, it } from "vitest";
import { failoverAddresses } from "../../shared/access/context-servers.ts";
import type { Problem } from "../../shared/errors/problem.ts";
import {
  checkIdentities,
  checkMembership,
  checkRanges,
  checkRemoval,
  checkRepetition,
  checkSystem,
  checkUpgrade,
  compareVersions,
} from "./checks.ts";
import { type Facts, parseFacts } from "./facts.ts";
import { type Machine, type Member, identify, parseTarget } from "./machines.ts";
import { needsRelease, startOf } from "./plan.ts";
import { checkReachability } from "./reachability.ts";
import { remoteMessages } from "./remote-output.ts";
import { quote } from "./ssh.ts";

const BARE = parseFacts(
  `time=1000
ssh=198.51.100.7 50000 10.0.0.1 22
uname=Linux x86_64 Web_1.example.com
systemd=
apt=
disk=/dev/vda1 20000000 1000000 19000000 5% /
route=203.0.113.1 via 192.0.2.1 dev eth0 src 192.0.2.9 uid 0
interface=2: eth0    inet 192.0.2.9/24 brd 192.0.2.255 scope global eth0
interface=3: eth1    inet 10.0.0.1/24 brd 10.0.0.255 scope global eth1
listener=LISTEN 0 4096 127.0.0.53%lo:53 0.0.0.0:* users:(("systemd-resolve",pid=9,fd=1))
listener=LISTEN 0 128 [::]:22 [::]:* users:(("sshd",pid=8,fd=4))
`,
  999_000,
  1_001_000,
);

function machine(name: string, last: number, facts: Partial<Facts> = {}): Machine {
  return { name, role: "server", destination: `root@${name}`, address: `10.0.0.${last}`, facts: { ...BARE, ...facts } };
}

function joined(name: string, last: number, facts: Partial<Facts> = {}, host: Partial<HostFile> = {}): Machine {
  const file = {
    name,
    role: "server",
    cluster: "shop",
    phase: "joined",
    podCidr: "10.244.0.0/16",
    ...host,
  } as HostFile;
  const state = { caHash: "ca", version: "0.2.0", isRunning: true, hasHostKey: true, startedWith: "" };
  return machine(name, last, { host: file, ...state, ...facts });
}

const messages = (problems: readonly Problem[]): string[] => problems.map(({ message }) => message);

describe("names and addresses", () => {
  it.each(["-oProxyCommand=x", "a b", "a;b", "$(x)", "root@-x", "`x`@a", "n=", ""])("rejects %j", (text) => {
    expect(() => parseTarget(text, "node")).toThrow("is not a destination");
  });

  it.each(["a", "root@a.example.com", "ssh://me@[2001:db8::1]:2222", "me@corp@10.0.0.1"])("accepts %j", (text) => {
    expect(parseTarget(`web=${text}`, "node")).toEqual({ name: "web", destination: text, role: "node" });
  });

  it("prefers --network, the members' subnet, the address of sshd and the default route, in this order", () => {
    const target = parseTarget("a", "server");
    const members = [{ name: "x", role: "server" as const, address: "192.0.2.1" }];
    const address = (facts: Facts, more = {}) => identify(target, facts, { members: [], ...more }).address;
    expect(address(BARE, { members, network: "10.0.0.0/8" as Ipv4Cidr })).toBe("10.0.0.1");
    expect(address(BARE, { network: "172.16.0.0/12" as Ipv4Cidr })).toBe("");
    expect(address(BARE, { members })).toBe("192.0.2.9");
    expect(address(BARE)).toBe("10.0.0.1");
    expect(address({ ...BARE, sshAddress: "2001:db8::1" })).toBe("192.0.2.9");
  });

  it.each([
    ["203.0.113.5", "203.0.113.5"],
    ["10.0.0.1", undefined],
    ["127.0.0.1", undefined],
  ])("derives the external address from ssh to %s", (dialled, externalAddress) => {
    const found = identify(parseTarget("a", "server"), BARE, { members: [], dialled });
    expect(found).toMatchObject({ name: "web-1", externalAddress });
  });
});

describe("checks", () => {
  it("accept a bare machine with systemd-resolved", () => {
    expect(checkSystem(machine("a", 1))).toEqual([]);
  });

  it("report all problems of a machine", () => {
    const listeners = [{ address: "*", port: 443, program: "nginx" }];
    const facts = { hasSystemd: false, clockOffsetMs: -600_000, freeBytes: 2 ** 20, listeners };
    expect(messages(checkSystem(machine("a", 1, facts)))).toEqual([
      "systemd is not running",
      "its clock is 10 minutes behind this computer's",
      "/var/lib/trireme/host has 1 MiB free, and needs 1024",
      "443 (Ingress) is in use by nginx",
    ]);
    expect(messages(checkSystem(machine("a", 1, { arch: "armv7l" })))).toEqual(["it runs Linux on armv7l"]);
  });

  it("do not count a slow connection as clock offset", () => {
    expect(parseFacts("time=1000", 0, 2_000_000).clockOffsetMs).toBe(0);
    expect(parseFacts("time=1000", 0, 400_000).clockOffsetMs).toBe(600_000);
  });

  it("reject duplicates, and a reinstalled member, but not an interrupted join", () => {
    expect(
      messages(checkIdentities([machine("a", 1), machine("a", 2), machine("b", 2), machine("localhost", 3)])),
    ).toEqual(['root@a is also named "a"', "root@a also has 10.0.0.2", '"localhost" cannot be the name of a machine']);
    expect(checkIdentities([machine("a", 1)], [machine("a", 1)])[0]?.fix).toContain("--replace a");
    expect(checkIdentities([machine("a", 1, { hasHostKey: true })], [machine("a", 1)])).toEqual([]);
  });

  it("reject members of another cluster, removed machines and a change of role", () => {
    const cluster = { caHash: "ca", members: [joined("a", 1)] };
    const check = (one: Machine) => messages(checkMembership(one, cluster)).join();
    expect(check(joined("a", 1))).toBe("");
    expect(check(joined("a", 1, { caHash: "other" }))).toContain("another cluster");
    expect(check(joined("b", 2))).toContain("was removed");
    expect(check({ ...joined("a", 1), role: "node" })).toContain("cannot become node");
  });

  it("reject ranges that overlap a route of any machine", () => {
    const ranges = { podCidr: "10.244.0.0/16", serviceCidr: "10.96.0.0/16" };
    const routed = (dst: string) => ({ routes: [{ dst, dev: "eth1" }] });
    const machines = [machine("a", 1, routed("10.42.0.0/24")), machine("b", 2, routed("10.244.3.0/24"))];
    expect(checkRanges(machines, ranges, true)).toMatchObject([
      { place: "root@b", fix: expect.stringContaining("--pod-cidr 10.43.0.0/16") },
    ]);
    expect(checkRanges(machines, ranges, false)).toMatchObject([{ place: "root@b", id: "range-overlap" }]);
  });

  it("let create continue only its own work", () => {
    const check = (first: Machine, members: Member[], options = {}) =>
      messages(checkRepetition(first, [first, machine("b", 2)], { caHash: "ca", members }, options)).join();
    const a = joined("a", 1);
    expect(check(a, [a])).toBe("");
    expect(check(a, [a, joined("z", 9)])).toContain("existing cluster");
    expect(check(joined("a", 1, { startedWith: undefined }), [a])).toContain("existing cluster");
    expect(check(a, [a], { podCidr: "10.1.0.0/16" })).toContain("cannot change");
  });

  it("keep a quorum when servers are removed", () => {
    const members = [joined("a", 1), joined("b", 2), joined("c", 3)];
    expect(checkRemoval(members, ["a"], ["b", "c"])).toEqual([]);
    expect(checkRemoval(members, ["a", "b"], ["c"])).toEqual([]);
    expect(checkRemoval(members, ["a"], ["b"])[0]?.message).toContain("no quorum");
    expect(checkRemoval(members, ["a", "b", "c"], [])[0]?.message).toContain("at least one server");
  });

  it("reject a downgrade", () => {
    const ordered = ["0.2.0-rc.2", "0.2.0-rc.10", "0.2.0", "0.9.0", "0.10.0"];
    expect(ordered.toReversed().toSorted(compareVersions)).toEqual(ordered);
    expect(checkUpgrade(joined("a", 1), "0.2.0")).toEqual([]);
    expect(checkUpgrade(joined("a", 1), "0.1.9")[0]?.message).toContain("downgrade");
  });

  it("need the API port only of the server that is joined, unless its firewall can be opened", () => {
    const check = (peer: Machine, joinsAt: string, output: string) =>
      messages(checkReachability(machine("b", 2), [peer], joinsAt, output)).join();
    expect(check(machine("a", 1), "10.0.0.1", "10.0.0.1/6443\n")).toBe("");
    expect(check(machine("a", 1), "10.0.0.1", "10.0.0.1/22\n")).toContain("a firewall blocks");
    expect(check(machine("a", 1), "10.0.0.3", "10.0.0.1/22\n")).toBe("");
    expect(check(machine("a", 1, { firewall: "ufw" }), "10.0.0.1", "10.0.0.1/22\n")).toBe("");
    expect(check(machine("a", 1, { firewall: "ufw" }), "10.0.0.1", "")).toContain("cannot reach");
  });
});

describe("the plan", () => {
  const options = { clusterName: "shop", acmeEmail: "me@example.com", tlsSan: ["api.example.com"] };
  const startedWith = startOf(machine("a", 1), true, options)!.digest;

  it.each([
    ["a bare machine", machine("a", 1), true, "create"],
    [
      "an interrupted installation",
      machine("a", 1, { installedAs: "deb", version: "0.2.0", isStaging: true }),
      true,
      "create",
    ],
    ["another release", machine("a", 1, { installedAs: "deb", version: "0.1.0" }), true, "create"],
    ["only the npm client", machine("a", 1, { version: "0.2.0" }), true, "create"],
    ["an installed machine", machine("a", 1, { installedAs: "deb", version: "0.2.0" }), false, "create"],
    ["a stopped server", joined("a", 1, { startedWith, isRunning: false }), false, "resume"],
    ["an interrupted join", joined("a", 1, {}, { phase: "admitted" }), false, "resume"],
    ["an interrupted start", joined("a", 1), false, "reconfigure"],
    ["a finished server", joined("a", 1, { startedWith, version: "0.3.0" }), false, undefined],
  ])("continues from %s", (_, one, install, kind) => {
    expect([needsRelease(one, "0.2.0"), startOf(one, true, options)?.kind]).toEqual([install, kind]);
  });

  it("passes the cluster's options to the first server, and the names of the API to all", () => {
    const args = (one: Machine, isFirst: boolean) => startOf(one, isFirst, options)?.args.join(" ");
    const server = "server --with-node --install --name=a --address=10.0.0.1 --tls-san=api.example.com";
    expect(args(machine("a", 1), true)).toBe(`${server} --cluster-name=shop --acme-email=me@example.com`);
    expect(args(machine("a", 1), false)).toBe(server);
    expect(args({ ...machine("a", 1), role: "node", externalAddress: "203.0.113.5" }, false)).toBe(
      "agent --install --name=a --address=10.0.0.1 --external-address=203.0.113.5",
    );
  });
});

it("attributes remote errors and warnings to their machine", () => {
  const stderr = `E: broken
{"type":"note","message":"warning: slow disk"}
{"type":"error","id":"from-a-newer-release","place":"x","cause":"c","fix":"f"}`;
  expect(remoteMessages("a", stderr)).toEqual({
    problems: [{ id: "remote-failed", place: "a: x", message: "c", fix: "f" }],
    warnings: ["warning: a: slow disk"],
    text: "E: broken",
  });
});

it("quotes any text for the shell", () => {
  const text = "a'b\"c $(exit 1) `x` \\\n*";
  expect(execFileSync("sh", ["-c", `printf %s ${quote(text)}`], { encoding: "utf8" })).toBe(text);
});

it("tries the context's own server first, and tunnels last", async () => {
  const servers = [
    { name: "a", ssh: "a", api: "a:6443", tunnel: true as const },
    { name: "b", ssh: "b", api: "b:6443" },
  ];
  const tunnel = expect.stringMatching(/^127\.0\.0\.1:\d+$/);
  expect(await failoverAddresses("balancer:443", servers)).toEqual(["balancer:443", "b:6443", tunnel]);
  expect(await failoverAddresses("a:6443", servers)).toEqual(["b:6443", tunnel]);
});
