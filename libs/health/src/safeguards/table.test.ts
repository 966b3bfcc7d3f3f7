import {
  BACKUP_VERIFY,
  type KubeObject,
  type NotificationChannel,
  type PersistentVolume,
  type ProjectClone,
} from "@trireme/api";
import * as contracts from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { START, World, at, deployment, project } from "../../testing/world.ts";
import type { ClusterFacts, HealthFacts } from "../facts.ts";
import { safeguardWarnings, verdictOf } from "../verdict.ts";

const HOUR = 3600;
const DAY = 24 * HOUR;
const ms = (seconds: number): number => START + 1000 * seconds;
const world = (facts: Partial<HealthFacts>): World =>
  new World().run(0, { workloads: [], pods: [], routes: [], ...facts });
const cluster = (facts: Partial<ClusterFacts> = {}) => ({ servers: [], disks: new Map(), volumes: [], ...facts });
const rowOf = ({ report }: World, id: string) => report.safeguards?.find((one) => one.id === id);

function settings(data: object = {}, annotations: Record<string, string> = {}) {
  return { metadata: { name: "s", annotations }, data: { "backup.peers": "on", "backup.schedule": "none", ...data } };
}

function volume(snapshots = [{ id: "abc", at: START, bytes: 100 }]): PersistentVolume {
  const annotations = { "pv.kubernetes.io/provisioned-by": contracts.LOCAL_PATH_PROVISIONER };
  return {
    metadata: { name: "data", annotations, creationTimestamp: at(0) },
    spec: { claimRef: { namespace: "blog", name: "data" } },
    status: { phase: "Bound", data: { copies: { snapshots } } },
  };
}

describe("a verification", () => {
  const facts = { project: project("Succeeded"), settings: settings(), volumes: [volume()] };
  const ended = (phase: string, seconds: number, message = ""): ProjectClone => {
    return { metadata: { name: "v" }, spec: { verify: true }, status: { phase, message, completionTime: at(seconds) } };
  };

  it("that is overdue is an alert, until one succeeds", () => {
    const blog = world({ ...facts, clones: [ended("Verified", 0)] }).run(9 * DAY - 1);
    expect(rowOf(blog, "backups/verification")).toMatchObject({ state: "Active", lastSuccessTime: at(0) });
    expect(blog.run(2 * HOUR).report.alerts).toMatchObject([
      { type: "BackupUnverified", summary: "the verification of the backups of blog is overdue" },
    ]);
    expect(blog.run(60, { clones: [ended("Verified", blog.seconds)] }).report.alerts).toEqual([]);
  });

  it("that has found damage stays an alert without its object, until one succeeds", () => {
    const blog = world({ ...facts, clones: [ended("Failed", 0, "bad pack")] }).run(60);
    const { alerts } = blog.report;
    expect(alerts).toMatchObject([{ type: "BackupVerificationFailed" }]);
    for (const clones of [[], [ended("Inconclusive", 70)], [ended("Refused", 80)]])
      expect(blog.changeLeader().run(HOUR, { clones }).report.alerts).toEqual(alerts);
    expect(rowOf(blog, "backups/verification")?.state).toBe("Lapsed");
    expect(blog.run(60, { clones: [ended("Verified", blog.seconds)] }).report.alerts).toEqual([]);
  });

  const optedOut = { ...deployment("web"), metadata: { name: "web", annotations: { [BACKUP_VERIFY]: "false" } } };
  it.each<[string, Partial<HealthFacts>]>([
    ["the project is gone", { project: undefined }],
    ["its backups are gone", { volumes: [volume([])] }],
    ["backups are disabled", { settings: settings({ "backup.peers": "off" }) }],
    ["the project opts out", { workloads: [optedOut] }],
  ])("that has found damage and is deleted raises no alert once %s", (_, change) => {
    const blog = world({ ...facts, clones: [ended("Failed", 0)] }).run(60);
    expect(blog.run(HOUR, { clones: [] }).report.alerts).toHaveLength(1);
    expect(blog.run(HOUR, change).report.alerts?.map(({ id }) => id)).not.toContain("backups/verification");
  });

  it("that never starts is an alert, also if the leader changes each day", () => {
    const blog = world(facts);
    for (let day = 0; day < 3; day++) expect(blog.changeLeader().run(DAY).begun).toEqual([]);
    expect(blog.run(2 * HOUR).begun).toEqual(["backups/verification"]);
  });

  it("that is always refused is an alert with that reason", () => {
    const { alerts } = world({ ...facts, clones: [ended("Refused", 0, "no copy")] }).run(4 * DAY).report;
    expect(alerts).toMatchObject([{ reason: expect.stringContaining('"no copy"') }]);
  });

  it("that is turned off raises no alert, and gets its time again once it is turned on", () => {
    const blog = world({ ...facts, settings: settings({ "backup.verify-days": "0" }) }).run(30 * DAY);
    expect(rowOf(blog, "backups/verification")?.state).toBe("Off");
    expect(blog.run(2 * DAY, facts).begun).toEqual([]);
  });
});

it.each([
  ["none", "Off"],
  ["0 0 31 2 *", "Off"],
  ["0 2 * * *", "Active"],
])("the backup of a volume on the schedule %s is %s", (schedule, state) => {
  const blog = world({ settings: settings({ "backup.schedule": schedule }), volumes: [volume()] });
  expect(rowOf(blog, "backup/data")).toMatchObject({ state, lastSuccessTime: at(0) });
});

it("a volume that never gets its first backup is an alert", () => {
  const blog = world({ settings: settings({ "backup.schedule": "0 * * * *" }), volumes: [volume([])] });
  expect(blog.run(2 * HOUR).begun).toEqual([]);
  expect(blog.run(2 * HOUR).report.alerts).toMatchObject([{ id: "backup/data", type: "BackupLate" }]);
});

it.each([
  ["fails", { [contracts.PRUNE_PROBLEM]: "server s1: denied" }, '"server s1: denied"'],
  ["stalls", {}, "no server has finished their deletion for two days"],
])("a prune that %s is an alert after two days", (_, problem, reason) => {
  const prunedAt = (seconds: number) => settings({}, { [contracts.PRUNED]: at(seconds), ...problem });
  const system = world({ cluster: cluster(), settings: prunedAt(0) }).run(2 * DAY + 2 * HOUR);
  expect(system.report.alerts).toMatchObject([{ type: "BackupPruneLate", reason, since: at(2 * DAY) }]);
  expect(system.run(2 * DAY, { settings: prunedAt(system.seconds) }).report.alerts).toEqual([]);
});

it("the pause of a backup is an alert at half of its limit", () => {
  const alertsAt = (pauseMilliseconds: number, data = {}) => {
    const backup = { metadata: { name: "b" }, spec: {}, status: { phase: "Succeeded", pauseMilliseconds } } as const;
    return world({ settings: settings(data), backups: [backup] }).report.alerts;
  };
  expect([alertsAt(14_999), alertsAt(15_000, { "backup.max-pause-seconds": "60" })]).toEqual([[], []]);
  expect(alertsAt(15_000)).toMatchObject([
    { type: "BackupPauseLong", fix: "tri cluster set backup.max-pause-seconds=60" },
  ]);
});

describe("a credential", () => {
  const account = (days: number): KubeObject => {
    const annotations = { [contracts.EXPIRES_ANNOTATION]: at(days * DAY) };
    return { metadata: { name: "u", creationTimestamp: at(0), labels: { [contracts.USER_LABEL]: "ci" }, annotations } };
  };
  const certificate = (id: string, day: number, lastDay = day): contracts.ListedCredential => {
    const times = { firstUsedAt: ms(day * DAY), lastUsedAt: ms(lastDay * DAY), expiresAt: ms((day + 365) * DAY) };
    return { kind: "certificate", id, user: "admin", ...times };
  };
  const using = (...clientCertificates: contracts.ListedCredential[]) => ({ cluster: cluster({ clientCertificates }) });

  it("of CI is an alert from 30 days before its expiry, until its user is removed", () => {
    const blog = world({ accounts: [account(180)] });
    expect(blog.run(150 * DAY - 1).begun).toEqual([]);
    expect(blog.run(1).report.alerts).toMatchObject([{ summary: "the token of user ci is expiring" }]);
    expect(rowOf(blog, "token/u")).toMatchObject({ state: "Expiring", expiryTime: at(180 * DAY) });
    expect(blog.run(30 * DAY).report.alerts).toMatchObject([{ summary: "the token of user ci has expired" }]);
    expect(blog.run(60, { accounts: [] }).report.alerts).toEqual([]);
  });

  it("that is temporary expires without an alert", () => {
    expect(world({ accounts: [account(30)] }).run(60 * DAY).begun).toEqual([]);
  });

  it("of the administrator is an alert from 30 days before its expiry, until a later one is used instead", () => {
    const system = world(using(certificate("old", 0)));
    expect(system.run(335 * DAY - 1).begun).toEqual([]);
    expect(system.run(1).report.alerts).toMatchObject([{ summary: "the certificate of admin is expiring" }]);
    expect(system.run(60, using(certificate("old", 0, 335), certificate("other", 9))).report.alerts).toHaveLength(1);
    expect(system.run(60, using(certificate("old", 0, 334), certificate("new", 335))).report.alerts).toEqual([]);
  });
});

describe("the certificates of a server", () => {
  function expiring(days: Record<string, number>) {
    const certificates = Object.entries(days).map(([name, day]) => ({ name, notAfter: ms(day * DAY) }));
    const servers = [{ name: "s1", address: "10.0.0.1", isLearner: false, certificates }];
    return { cluster: cluster({ sample: { status: { server: "s1", servers, largest: [] } } }) };
  }
  const alertsOf = ({ report }: World) => report.alerts?.filter(({ type }) => type === "CredentialExpiring");

  it("are an alert from 30 days before the first expires, until it is renewed", () => {
    const system = world(expiring({ ca: 3650, apiserver: 365, peer: 100 })).run(70 * DAY - 1);
    expect(rowOf(system, "server-certificate/s1")).toMatchObject({ state: "Active", expiryTime: at(100 * DAY) });
    expect(alertsOf(system.run(HOUR))).toMatchObject([{ summary: "the certificate of server s1 is expiring" }]);
    expect(alertsOf(system.run(HOUR, expiring({ ca: 3650, apiserver: 365, peer: 435 })))).toEqual([]);
  });

  it("are no alert if the server renews them soon after its start", () => {
    expect(alertsOf(world(expiring({ ca: 3650, apiserver: -1 })).run(300))).toEqual([]);
  });

  it("include the authorities, whose alert advises a rotation", () => {
    const system = world(expiring({ ca: 3650, "store-ca": 29, apiserver: 365 })).run(HOUR);
    expect(alertsOf(system)).toMatchObject([{ id: "authority", fix: "tri cluster certs rotate" }]);
    expect(rowOf(system, "authority")).toMatchObject({ state: "Expiring", expiryTime: at(29 * DAY) });
  });
});

describe("channels", () => {
  const channel = (name: string, status: object): NotificationChannel => {
    return { metadata: { name }, spec: { secretName: name, allNamespaces: true }, status };
  };
  const mail = channel("mail", { type: "mail" });
  const heartbeat = channel("ping", { type: "heartbeat" });
  const warningsOf = ({ report }: World) => safeguardWarnings(verdictOf([report])).map(({ text }) => text);

  it.each([
    [1, [], ["no channel receives the alerts of the cluster", "no heartbeat reports the loss of the only server"]],
    [1, [heartbeat], ["no channel receives the alerts of the cluster"]],
    [1, [mail], ["no heartbeat reports the loss of the only server"]],
    [1, [mail, heartbeat], []],
    [3, [mail], []],
  ])("that %i servers lack are warnings, and no alerts", (length, channels, warnings) => {
    const servers = Array.from({ length }, (_, i) => ({ addresses: [`10.0.0.${i}`], conditions: { ready: true } }));
    const system = world({ cluster: cluster({ servers }), channels }).run(DAY);
    expect([warningsOf(system), verdictOf([system.report]).state]).toEqual([warnings, "Healthy"]);
  });

  it("that are muted are off, with a warning, until the muting ends", () => {
    const blog = world({ channels: [{ ...mail, spec: { ...mail.spec, mutedUntil: at(HOUR) } }] });
    expect(rowOf(blog, "channel/mail")).toMatchObject({ state: "Off", fix: "tri notify mute mail --off -p blog" });
    expect([warningsOf(blog), blog.report.alerts]).toEqual([[`channel mail is muted until ${at(HOUR)}`], []]);
    expect([rowOf(blog.run(HOUR), "channel/mail")?.state, warningsOf(blog)]).toEqual(["Active", []]);
  });

  it("that fail are a warning at once, and an alert instead after ten minutes", () => {
    const blog = world({ channels: [channel("mail", { error: "refused" })] });
    expect([warningsOf(blog), blog.report.alerts]).toEqual([["channel mail gets no messages: refused"], []]);
    expect(blog.run(600).report.alerts).toMatchObject([
      { type: "ChannelFailing", fix: "tri notify test mail -p blog" },
    ]);
    expect(warningsOf(blog)).toEqual([]);
  });
});

describe("a move", () => {
  const marked = (...states: string[]) => ({
    claims: states.map((state) => ({
      metadata: { name: "c", annotations: { [contracts.MOVE_STATE]: state } },
      spec: {},
    })),
  });
  const renewed = (resourceVersion: number) => ({
    moveLease: { metadata: { name: contracts.MOVE_LEASE, resourceVersion: String(resourceVersion) }, spec: {} },
  });

  it.each([
    [["copying"], "docker compose start"],
    [["unconfirmed", "copying"], "docker compose start"],
    [["unconfirmed"], "tri up --no-import"],
  ])("that was killed with the marks %j is an alert that names `%s`", (states, command) => {
    const blog = world({ ...marked(...states), ...renewed(1) }).run(60);
    const alerts = [{ type: "MoveInterrupted", fix: expect.stringContaining(command) }];
    expect(blog.report.alerts).toMatchObject(alerts);
    expect(blog.changeLeader().run(30).report.alerts).toMatchObject(alerts);
    expect(blog.run(60, marked()).report.alerts).toEqual([]);
  });

  it("that takes long, or that has returned to Docker, is none", () => {
    const blog = world(marked("copying"));
    for (let i = 0; i < 100; i++) blog.run(10, renewed(i));
    expect(blog.run(HOUR, { moveLease: undefined }).begun).toEqual([]);
  });
});

it("a report with only safeguards does not change the texts of another", () => {
  const blog = world({
    channels: [{ metadata: { name: "mail" }, spec: { secretName: "s" }, status: { error: "no" } }],
  });
  const system = { ...world({ cluster: cluster() }).report, metadata: { name: "kube-system" } };
  expect(verdictOf([blog.run(600).report, system]).summary).toBe("channel mail gets no messages");
});
