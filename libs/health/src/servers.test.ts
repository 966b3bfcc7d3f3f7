import type { ClusterStatus, ServerStatus } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { START, World } from "../testing/world.ts";
import type { ServerSample } from "./facts.ts";
import { lostMajority, rejectedWrites } from "./servers.ts";
import { outageVerdict, sentenceOf } from "./verdict.ts";

type Change = Omit<Partial<ServerStatus>, "raft"> & { raft?: Partial<ServerStatus["raft"]> };

const SILENT: Change = { version: undefined, raft: undefined };
const LARGEST = [
  { resource: "configmaps", namespace: "shop", bytes: 600 },
  { resource: "nodes", namespace: "", bytes: 200 },
  { resource: "pods", namespace: "blog", bytes: 10 },
];

/** Returns the status of well servers s1, s2, ..., each with one of the changes. s1 leads. */
function statusOf(...changes: Change[]): ClusterStatus {
  const servers = changes.map((change, i) => {
    const role = i === 0 ? "leader" : "follower";
    const well = { role, memberId: `${i + 1}`, appliedIndex: 100, uptimeSeconds: 60, liveBytes: 1, quotaBytes: 100 };
    const raft = "raft" in change && change.raft === undefined ? undefined : { ...well, ...change.raft };
    return { name: `s${i + 1}`, address: `10.0.0.${i + 1}`, isLearner: false, version: "1", ...change, raft };
  });
  return { server: "s1", servers, largest: LARGEST } as ClusterStatus;
}

function factsOf(sample: ServerSample, unready = "") {
  const servers = (sample.status?.servers ?? []).map(({ name, address }) => ({
    addresses: [address],
    hostname: name,
    conditions: { ready: name !== unready },
  }));
  const cluster = { servers, sample: { ...sample, committedBefore: 100 }, disks: new Map(), volumes: [] };
  return { workloads: [], pods: [], routes: [], cluster, restartedAt: START };
}

const alertsAfter = (seconds: number, status: ClusterStatus, unready?: string) =>
  new World().run(seconds, factsOf({ status }, unready)).report.alerts;

describe("a server", () => {
  it.each<[string, Change]>([
    ["its store does not respond or keeps restarting", { raft: undefined }],
    ["its store does not respond or keeps restarting", { raft: { uptimeSeconds: 3 } }],
    ["its disk does not complete the writes of its store", { raft: { diskHangs: true } }],
    ["its store lags behind the others", { raft: { appliedIndex: 99 } }],
    ["its store has no connection to the leader", { raft: { role: "candidate" } }],
    ["its store is only a learner, and does not vote", { isLearner: true, raft: { role: "learner" } }],
    ["it does not respond to s1", SILENT],
  ])("is named with the cost, also after a restart of the cluster: %s", (reason, change) => {
    expect(alertsAfter(19, statusOf({}, {}, change))).toEqual([]);
    expect(alertsAfter(20, statusOf({}, {}, change))).toMatchObject([
      { id: "server/s3", reason: `${reason}; the next lost server stops the API`, fix: "ssh root@10.0.0.3 tri doctor" },
    ]);
  });

  it.each([
    ["processes/s3", { restarting: ["store"] }],
    ["disk/s3", { disk: { folder: "store", fault: "Stalled" } }],
  ] as const)("has the fault %s of its machine as its cause", (cause, fault) => {
    const status = { down: [], restarting: [], hasPods: false, ...fault };
    const s3 = { status, isSilent: false, offsetMs: 0, arePodsReachable: false, brokenPaths: [] };
    const facts = { ...factsOf({ status: statusOf({}, {}, { raft: undefined }) }), restartedAt: undefined };
    const world = new World().run(20, { ...facts, evidence: new Map([["s3", s3]]) });
    expect(world.begun).toEqual([cause, `server/s3<${cause}`]);
  });

  it("costs less among five, and no redundancy without NATS", () => {
    expect(alertsAfter(20, statusOf({}, {}, SILENT, {}, {}), "s3")).toMatchObject([
      { summary: "server s3 is down", reason: "it does not respond to the other servers" },
    ]);
    expect(alertsAfter(20, statusOf({}, { isNatsDown: true }, {}))).toMatchObject([
      { id: "server/s2", reason: "its NATS server does not respond; without any, changes take longer" },
    ]);
  });

  it("that is not checked is not well", () => {
    expect(new World().run(150, factsOf({ problem: "Forbidden" })).begun).toEqual(["cluster/status"]);
  });
});

it("warns at 80 % of the quota and names the largest users, until they are deleted", () => {
  const world = new World();
  const at = (liveBytes: number) => world.run(10, factsOf({ status: statusOf({ raft: { liveBytes } }) })).report.alerts;
  expect(at(79)).toEqual([]);
  const reason = expect.stringMatching(/largest users: configmaps in shop and nodes$/);
  expect(at(80)).toMatchObject([{ severity: "Warning", reason, fix: "tri get configmaps -n shop" }]);
  expect(at(89.9)).toMatchObject([{ severity: "Critical", summary: "the store is full", reason }]);
  expect(at(50)).toEqual([]);
});

describe("an outage", () => {
  const alarm = (type: "NOSPACE" | "CORRUPT"): Change => ({ raft: { alarms: [{ memberId: "2", type }] } });
  const candidate: Change = { raft: { role: "candidate" } };

  it.each<[RegExp, Change[]]>([
    [/^the store of s2 is corrupt: .* => ssh root@10.0.0.2 tri doctor/, [alarm("CORRUPT"), {}, {}]],
    [/^the store has reached its quota: .*configmaps in shop/, [alarm("NOSPACE")]],
    [/^the disk of s1 is full/, [{ raft: { diskFull: true } }]],
    [/store of s2, s3;.* => start or reconnect s2, s3; only if .* loses the writes/, [candidate, SILENT, SILENT]],
    [/store of s2, s3;.* => run `tri doctor` on s3$/, [candidate, SILENT, { raft: undefined }]],
    [/store of s2, and the disk of s3 does not/, [candidate, SILENT, { raft: { diskHangs: true } }]],
    [/the stores of s1, s2, s3 elect no leader/, [candidate, candidate, candidate]],
  ])("has its cause: %s", (text, changes) => {
    const status = statusOf(...changes);
    const { state, problems } = outageVerdict((rejectedWrites(status) ?? lostMajority(status))!);
    expect([state, `${sentenceOf(problems[0]!, START)} => ${problems[0]!.fix}`]).toEqual([
      "Unknown",
      expect.stringMatching(text),
    ]);
  });

  it("is neither a lost minority, nor the old alarm of a member that lags", () => {
    const status = statusOf({}, { raft: { ...alarm("NOSPACE").raft, appliedIndex: 1 } }, SILENT);
    expect([rejectedWrites(status), lostMajority(status)]).toEqual([undefined, undefined]);
  });
});
