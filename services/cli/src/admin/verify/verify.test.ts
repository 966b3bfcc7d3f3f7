import type { Node, PersistentVolume, Pod } from "@trireme/api";
import { LOCAL_PATH_PROVISIONER, MAX_LOSS } from "@trireme/contracts";
import type { LossFacts } from "@trireme/diagnosis";
import { describe, expect, it } from "vitest";
import { type CheckResult, fail, ok, skip } from "../../shared/doctor/result.ts";
import type { VerifiedMachine } from "./cluster.ts";
import { candidatesOf } from "./outage.ts";
import { judgePaths } from "./paths.ts";
import { ingressFailure, judgeScans } from "./ports.ts";
import { isInside } from "./pull.ts";
import { exitCodeOf, formatReport } from "./report.ts";

const levels = (results: readonly CheckResult[]): string[] => results.map(({ check, level }) => `${level} ${check}`);

function machine(name: string, more: Partial<VerifiedMachine> = {}): VerifiedMachine {
  const status = { conditions: [{ type: "Ready", status: "True" }] };
  const node = { metadata: { name, labels: { "kubernetes.io/hostname": name } }, spec: {}, status } as Node;
  return { name, role: "server", address: "", publicAddress: "", node, isReady: true, isLeader: false, ...more };
}

describe("paths", () => {
  const path = (largest: number) => ({ from: "a", to: "b", mtu: 1440, largest });

  it("are not reported as working if they were not measured", () => {
    expect(levels(judgePaths([], "none"))).toEqual(["skip paths", "skip MTU"]);
    expect(levels(judgePaths([path(1440), path(0)], "none"))).toEqual(["fail paths", "skip MTU"]);
  });

  it("get the fix for the tunnel in use", () => {
    const [paths, mtu] = judgePaths([path(0), path(1400), path(1390)], "wireguard");
    expect(paths?.remedy).toContain("UDP port 51871");
    expect(mtu?.remedy).toContain("interface to 1450");
  });
});

describe("ports", () => {
  const judge = (...all: number[][]): string[] => {
    const scans = all.map((open) => ({ open, machine: machine("a") }));
    return levels(judgeScans(scans, true));
  };

  it("may be closed to the API on all servers, but not on some", () => {
    expect(judge([22], [22])).toEqual(["warn API port", "ok internal ports"]);
    expect(judge([22, 6443], [22])).toEqual(["fail API port", "ok internal ports"]);
  });

  it("are blamed on the firewall only if they accept no connection", () => {
    const open = { address: "192.0.2.1", port: 80 };
    const closed = { address: "192.0.2.2", port: 443 };
    expect(ingressFailure([open, closed], [closed], "").message).toBe("closed to this computer: 192.0.2.2:443");
    expect(ingressFailure([open], [], "").remedy).not.toContain("firewall");
    expect(ingressFailure([closed], [closed], closed.address).remedy).toContain("--address-hook");
  });

  it("do not count as closed on a machine that is out of reach", () => {
    expect(judge([])).toEqual(["warn API port", "skip internal ports"]);
  });
});

it.each([
  ["10.0.0.5:5000/web", true],
  ["busybox", false],
  ["registry.internal/web", false],
  ["8.8.8.8/web", false],
])("decides whether an offline run may pull %s", (image, expected) => {
  expect(isInside(image)).toBe(expected);
});

describe("the machine to take out", () => {
  const three = [machine("a"), machine("b", { isLeader: true }), machine("c")];

  function candidates(machines: VerifiedMachine[], more: Partial<LossFacts> = {}, thisComputer?: VerifiedMachine) {
    const nodes = machines.flatMap(({ node }) => node ?? []);
    const servers = machines.filter(({ role }) => role === "server").map(({ name }) => ({ name, ready: true }));
    const empty = { pods: [], claims: [], volumes: [], drivers: [], csiNodes: [], namespaces: [] };
    const all = candidatesOf(machines, { ...empty, nodes, servers, now: 0, ...more }, thisComputer);
    return all.map((one) => one.obstacle ?? [one.machine.name, ...one.interrupted].join(" interrupts "));
  }

  it("is the leader, unless that interrupts a project or runs the command", () => {
    expect(candidates(three)).toEqual(["b", "a", "c"]);
    const pod = { metadata: { name: "db", namespace: "shop" }, spec: { nodeName: "b", containers: [] } } as Pod;
    expect(candidates(three, { pods: [pod] })).toEqual(["a", "c", "b interrupts shop: db on b (is not replaced)"]);
    expect(candidates(three, {}, three[1])).toEqual(["a", "c", "this command runs on b"]);
  });

  it("is none that the cluster cannot lose", () => {
    expect(candidates(three.slice(0, 2))[0]).toBe("without b, the servers would have no majority");
    expect(candidates([...three, machine("d", { isReady: false })])[0]).toBe("d is down already");
    const servers = three.map(({ name }) => machine(name, { node: undefined }));
    expect(candidates([...servers, machine("d", { role: "node" })]).at(-1)).toBe("d is the only node");
  });

  it("has no volume with max_loss", () => {
    const annotations = { [MAX_LOSS]: "2m", "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER };
    const term = { matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: ["b"] }] };
    const spec = {
      local: { path: "/data" },
      claimRef: { namespace: "blog", name: "uploads" },
      nodeAffinity: { required: { nodeSelectorTerms: [term] } },
    };
    const volume = { metadata: { name: "pv", annotations }, spec, status: { phase: "Bound" } } as PersistentVolume;
    const claims = [{ metadata: { name: "uploads" }, spec: { volumeName: "pv" } }];
    expect(candidates(three, { claims, volumes: [volume] }).at(-1)).toMatch(/^b has a volume of blog with max_loss/);
  });
});

it("exits with 7 if the backup or the ports were not checked", () => {
  const passed = [ok("machines", ""), ...judgePaths([], "none")];
  const ports = judgeScans([{ open: [6443], machine: machine("a") }], false);
  expect(exitCodeOf(passed)).toBe(0);
  expect(exitCodeOf([...passed, ...ports])).toBe(7);
  expect(exitCodeOf([...passed, skip("backup and restore", "")])).toBe(7);
  expect(exitCodeOf([...ports, fail("pull", "", "")])).toBe(1);
});

it("writes a report without the secrets that errors quote", () => {
  const results = [
    fail("backup", "the key AKIAEXAMPLE is not valid", ""),
    fail("pull", 'Get "https://cdn.example.com/blob?Signature=signed": proxy http://me:p@ss@proxy:3128 refused', ""),
  ];
  const report = formatReport(undefined, results, ["AKIAEXAMPLE", ""], new Date(0));
  expect(report).toContain("the key [removed] is not valid");
  expect(report).toContain('Get "https://cdn.example.com/blob?[removed]": proxy http://[removed]@proxy:3128 refused');
});
