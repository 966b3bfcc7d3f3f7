import { AssertionError } from "@trireme/base";
import { expect, it } from "vitest";
import {
  type NamedState,
  type StateName,
  inState,
  isCompleted,
  isProbing,
  isServiceRunning,
  meaningOf,
  stopMsOf,
} from "./table.ts";

const COUNTS = { ready: 0, desired: 1 };
const RUNNING = { type: "Running" } as const;
const PROBING = { type: "Probing", port: undefined } as const;
const exit = { exitCode: 1, cause: "" };
const unstarted = { reason: "Reason", message: "text" };
const unplaced = { message: "full", keepsOnlyPod: false };
const response = { url: "shop/", code: 500, needsHost: false, covered: RUNNING };
const silent = { type: "SiteSilent", url: "shop/", port: 80, covered: RUNNING } as const;

/** The data of a state, its summary, and its fix. The type requires a row for each name. */
const ROWS: { [N in StateName]: [facts: Omit<NamedState<N>, "type">, summary: string, fix?: RegExp] } = {
  Running: [{}, "ready: Running"],
  ShortOfRoom: [{ count: 1 }, "ready: Running, but 1 more replica has no room"],
  LacksStandby: [{ node: "b" }, "ready: Running, but a standby is missing: node b is down"],
  UpdateDeferred: [{ node: undefined }, "ready: Running, but not updated while a standby is missing"],
  Completed: [{}, "ready: Completed"],
  Stopped: [{}, "ready: Stopped"],
  Paused: [{}, "ready: Paused"],
  Suspended: [{}, "ready: Suspended"],
  JobRunning: [{}, "ready: Still running, and may yet fail; check with `tri ps`"],
  Unknown: [{}, "starting: Status unavailable"],
  Starting: [{ message: "pulling" }, "starting: Starting: pulling"],
  Initializing: [{}, "starting: Initializing"],
  Preempting: [{}, "starting: Waiting for another pod to stop and make room"],
  WaitingForOldPod: [{ stopMs: 1 }, "starting: Waiting for the old pod to stop"],
  Probing: [{ port: 80 }, "starting: Started, not listening on port 80 yet"],
  Observed: [{}, "starting: Started, checking that it stays up"],
  Started: [{}, "starting: Started"],
  Replacing: [{}, "starting: Replacing old pods"],
  Completing: [{}, "starting: Completing"],
  ElectingPrimary: [{}, "starting: Electing a primary"],
  UpdateStalled: [
    { node: undefined },
    "starting: Not updated while a standby is missing",
    /^compose: start or replace the member's node, and run the command again$/,
  ],
  SiteSilent: [silent, "starting: No response at shop/ from port 80", /^compose: make the program listen[^]*: none}`$/],
  Gated: [{ message: "Waiting for db" }, "waiting: Waiting for db"],
  WaitingForNode: [{ node: "b" }, "waiting: Waiting for node b, which is down", /^compose: start or replace b,/],
  CopyingPrimary: [{ pod: "db-1" }, "waiting: db-1 copies the primary"],
  TaskRunning: [{ job: "seed", namespace: "shop" }, "waiting: Still running", /^compose: .*`tri logs seed -f -p shop`/],
  Blocked: [{ covered: silent }, "waiting: No response at shop/ from port 80", /^compose: make the program listen/],
  Restarting: [exit, "failing: Exited with code 1"],
  CrashLoop: [{ ...exit, ranMs: 0 }, "failing: Exited with code 1 (not-ready after 20 s)"],
  BackingOff: [{ exitCode: 2, cause: "panic" }, "failing: Exited with code 2: panic (not-ready after 25 s)"],
  Exited: [exit, "failing: Exited with code 1 (not-ready after 2 s)", /^all: .*`restart: unless-stopped`/],
  Ended: [{}, "failing: Exited with code 0 (not-ready after 2 s)", /^all: a service with ports[^]*{kind: Job}`$/],
  EndedAtOnce: [{}, "failing: Exited with code 0 (not-ready after 0 s)", /^all: its previous[^]*{kind: Job}`$/],
  JobFailed: [{ cause: "Too late" }, "failing: Too late (not-ready after 0 s)"],
  NoImage: [unstarted, "failing: Reason: text (image-not-found after 3 s)"],
  WrongArchitecture: [unstarted, "failing: Reason: text (wrong-architecture after 0 s)"],
  CannotStart: [unstarted, "failing: Reason: text (not-ready after 25 s)"],
  UnknownUser: [{}, "failing: Its user is not in /etc/passwd of the image (not-ready after 0 s)"],
  Tainted: [
    { ...unplaced, keepsOnlyPod: true },
    "failing: Unschedulable: full",
    /^compose: the new pod[^]*stop-first`$/,
  ],
  NoRoom: [unplaced, "failing: Unschedulable: full (not-ready after 25 s)"],
  NoNodes: [
    unplaced,
    "failing: Unschedulable: full (not-ready after 25 s)",
    /^all: the cluster has no[^]*token create`$/,
  ],
  Rejected: [{ message: "forbidden" }, "failing: forbidden (not-ready after 25 s)"],
  QuotaExceeded: [
    { message: "exceeded", quota: "limits", namespace: "shop" },
    "failing: exceeded (not-ready after 25 s)",
    /^all: an update needs room[^]*`kubectl -n shop edit quota limits`$/,
  ],
  SiteError: [response, "failing: HTTP 500 at shop/ (not-ready after 10 s)", /^compose: .*{site_check: PATH}/],
  SiteUnavailable: [
    { ...response, code: 404 },
    "failing: HTTP 404 at shop/ (not-ready after 60 s)",
    /^compose: .*{site_check: 404}/,
  ],
};
const STATES = Object.entries(ROWS).map(([type, [facts]]) => ({ ...facts, type }) as NamedState);

it.each(STATES)("the meaning of $type", (state) => {
  const [, summary, expectedFix = /^$/] = ROWS[state.type];
  const { composeFix, failure, fix, phase, status } = meaningOf(state);
  expect(`${phase}: ${status}${failure ? ` (${failure.id} after ${failure.graceMs / 1000} s)` : ""}`).toBe(summary);
  expect(`${fix ? `all: ${fix}` : ""}${composeFix ? `compose: ${composeFix}` : ""}`).toMatch(expectedFix);
});

it("proposes a host name if a site may need one", () => {
  const { composeFix } = meaningOf({ type: "SiteError", ...response, code: 400, needsHost: true });
  expect(composeFix).toMatch(/requires a host name.*{site_check: example.com}/);
});

it.each([
  [isServiceRunning, ["Running", "ShortOfRoom", "LacksStandby", "UpdateDeferred"]],
  [isCompleted, ["Completed"]],
  [isProbing, ["Probing", "ElectingPrimary", "SiteSilent"]],
])("%o holds for %j", (holds, names) => {
  expect(STATES.filter(holds).map(({ type }) => type)).toEqual(names);
});

it("continues the time of a start during a wrong response, but not while the start is blocked", () => {
  const types = ["SiteError", "SiteUnavailable", "Blocked"] as const;
  expect(types.map((type) => isProbing({ ...response, type, covered: PROBING }))).toEqual([true, true, false]);
});

it("finds the grace period of an old pod below the states that cover it", () => {
  const covered = { ...silent, covered: { type: "WaitingForOldPod", stopMs: 7 } } as const;
  expect([stopMsOf({ type: "Blocked", covered }), stopMsOf(silent)]).toEqual([7, 0]);
});

it("keeps the traits of a service in its next state, and nothing else", () => {
  const traits = { ...COUNTS, startMs: 1, writesAlone: true, failsFast: true, crashes: { exits: 1, last: undefined } };
  const earlier = inState(traits, { type: "Exited", ...exit });
  expect(inState(earlier, RUNNING)).toEqual({ ...traits, type: "Running", phase: "ready", status: "Running" });
});

it("asserts what a state may cover", () => {
  expect(() => inState(COUNTS, { ...silent, covered: { type: "Restarting", ...exit } })).toThrow(AssertionError);
  expect(() => inState(COUNTS, { type: "Blocked", covered: RUNNING })).toThrow(AssertionError);
  expect(inState(COUNTS, silent).phase).toBe("starting");
});
