/** The named states of a service, and what each means. Code that decides reads the name, never the sentence. Pure. */
import { assert } from "@trireme/base";
import { GRACE } from "./grace-periods.ts";

/** A service is `waiting` while its dependencies are not up. */
export type Phase = "ready" | "starting" | "waiting" | "failing";

/** `cause` is empty if the runtime names none. */
interface Exit {
  readonly exitCode: number;
  readonly cause: string;
}

/** `message` is that of the scheduler. `keepsOnlyPod` is set if the only old pod leaves no room for the new one. */
interface Unplaced {
  readonly message: string;
  readonly keepsOnlyPod: boolean;
}

/** Why a container waits, in the words of its node. */
interface Unstarted {
  readonly reason: string;
  readonly message: string;
}

/** `node` is that of the missing member of a database, if it is down. */
interface Degraded {
  readonly node: string | undefined;
}

/** A state that hides the state of the pods. The times of the hidden state continue. */
interface Covering {
  readonly covered: NamedState;
}

/** `needsHost` is set if the program may refuse the request only because it has no host name. */
interface WrongResponse extends Covering {
  readonly url: string;
  readonly code: number;
  readonly needsHost: boolean;
}

/** The data of each state. */
interface Facts {
  Running: object;
  /** An autoscaled service runs with `count` replicas fewer than its autoscaler requests. */
  ShortOfRoom: { readonly count: number };
  LacksStandby: Degraded;
  /** A database serves in its old version, and the release does not have to prove the new one. */
  UpdateDeferred: Degraded;
  Completed: object;
  Stopped: object;
  Paused: object;
  Suspended: object;
  /** A Job that no service awaits. It may run forever. */
  JobRunning: object;

  /** The workload could not be read. */
  Unknown: object;
  /** `message` is the node's, and may be empty. */
  Starting: { readonly message: string };
  Initializing: object;
  /** The scheduler has preempted other pods for a pod of this service. */
  Preempting: object;
  /** An old pod must stop before the new one starts. `stopMs` is its grace period. */
  WaitingForOldPod: { readonly stopMs: number };
  /** A container runs, but has not passed its probes. `port` is set if its startup probe only connects. */
  Probing: { readonly port: number | string | undefined };
  /** The pods of a compose service are ready, and have to stay so. */
  Observed: object;
  Started: object;
  Replacing: object;
  Completing: object;
  ElectingPrimary: object;
  UpdateStalled: Degraded;
  SiteSilent: Covering & { readonly url: string; readonly port: number };

  /** A scheduling gate holds a pod back. */
  Gated: { readonly message: string };
  WaitingForNode: { readonly node: string };
  /** A standby copies its primary, which takes as long as the database is large. */
  CopyingPrimary: { readonly pod: string };
  /** A Job whose completion is awaited. */
  TaskRunning: { readonly job: string; readonly namespace: string | undefined };
  /** The service starts while a database that it depends on fails. */
  Blocked: Covering;

  /** A container has exited, and that is not yet a crash loop. */
  Restarting: Exit;
  /** A container keeps exiting under Docker's backoff. Its last run has lasted at least `ranMs`. */
  CrashLoop: Exit & { readonly ranMs: number };
  /** A container keeps exiting under Kubernetes' backoff. */
  BackingOff: Exit;
  /** A container has exited with an error, and does not restart. */
  Exited: Exit;
  /** A container that must keep running has exited with code 0, and does not restart. */
  Ended: object;
  /** A service that was running has completed right after its start. */
  EndedAtOnce: object;
  JobFailed: { readonly cause: string };
  NoImage: Unstarted;
  WrongArchitecture: Unstarted;
  CannotStart: Unstarted;
  UnknownUser: object;
  /** Nodes are tainted while they start or recover, so this is no failure. */
  Tainted: Unplaced;
  NoRoom: Unplaced;
  NoNodes: Unplaced;
  /** Admission has rejected a pod. */
  Rejected: { readonly message: string };
  QuotaExceeded: { readonly message: string; readonly quota: string; readonly namespace: string | undefined };
  SiteError: WrongResponse;
  /** A wrong response that a program behind the site may cause while it starts. */
  SiteUnavailable: WrongResponse;
}

export type StateName = keyof Facts;

/** The container that is not ready. */
interface ShownContainer {
  readonly pod: string;
  readonly name: string;
  readonly hasLog: boolean;
}

export type NamedState<N extends StateName = StateName> = {
  [K in N]: { readonly type: K; readonly container?: ShownContainer | undefined } & Facts[K];
}[N];

interface Failure {
  readonly id: "not-ready" | "image-not-found" | "wrong-architecture";
  readonly graceMs: number;
}

/** What follows from a named state. */
export interface Meaning {
  readonly phase: Phase;
  /** A sentence for people. */
  readonly status: string;
  /** Set if the service is unlikely to start. It counts as failed once this state has lasted for `graceMs`. */
  readonly failure?: Failure;
  /** Replaces the usual advice after a failure. */
  readonly fix?: string;
  /** Replaces it only for a service of a compose file. */
  readonly composeFix?: string | undefined;
}

export const HOST_KEY = "`x-trireme: {site_check: example.com}`";
const FOREGROUND_FIX = "start its program in the foreground,\nor declare it as a task with `x-trireme: {kind: Job}`";
const ONLY_POD_FIX =
  "the new pod has no room beside the only old one, which was not stopped: lower deploy.resources.reservations,\n" +
  "or accept downtime with `deploy.update_config.order: stop-first`";

const ready = (status: string): Meaning => ({ phase: "ready", status });
const starting = (status: string): Meaning => ({ phase: "starting", status });
const waiting = (status: string): Meaning => ({ phase: "waiting", status });

function failsAfter(grace: { readonly ms: number }, status: string, id: Failure["id"] = "not-ready"): Meaning {
  return { phase: "failing", status, failure: { id, graceMs: grace.ms } };
}

const TABLE: { readonly [N in StateName]: (state: NamedState<N>) => Meaning } = {
  Running: () => ready("Running"),
  ShortOfRoom: ({ count }) =>
    ready(`Running, but ${count === 1 ? "1 more replica has" : `${count} more replicas have`} no room`),
  LacksStandby: (state) => ready(`Running, but ${missingStandby(state)}`),
  UpdateDeferred: (state) => ready(`Running, but not updated while ${missingStandby(state)}`),
  Completed: () => ready("Completed"),
  Stopped: () => ready("Stopped"),
  Paused: () => ready("Paused"),
  Suspended: () => ready("Suspended"),
  JobRunning: () => ready("Still running, and may yet fail; check with `tri ps`"),

  Unknown: () => starting("Status unavailable"),
  Starting: ({ message }) => starting(message === "" ? "Starting" : `Starting: ${message}`),
  Initializing: () => starting("Initializing"),
  Preempting: () => starting("Waiting for another pod to stop and make room"),
  WaitingForOldPod: () => starting("Waiting for the old pod to stop"),
  Probing: ({ port }) => starting(`Started, not ${port === undefined ? "healthy" : `listening on port ${port}`} yet`),
  Observed: () => starting("Started, checking that it stays up"),
  Started: () => starting("Started"),
  Replacing: () => starting("Replacing old pods"),
  Completing: () => starting("Completing"),
  ElectingPrimary: () => starting("Electing a primary"),
  UpdateStalled: (state) => ({ ...starting(`Not updated while ${missingStandby(state)}`), composeFix: nodeFix(state) }),
  SiteSilent: ({ url, port }) => ({
    ...starting(`No response at ${url} from port ${port}`),
    composeFix:
      "make the program listen on this port of 0.0.0.0, or correct the port; if it only needs more time, raise healthcheck.start_period.\n" +
      "If it listens already, `tri logs` may show why it does not respond.\n" +
      "If the port no longer serves HTTP, set `x-trireme: {site_check: none}`",
  }),

  Gated: ({ message }) => waiting(message),
  WaitingForNode: (state) => ({
    ...waiting(`Waiting for node ${state.node}, which is down`),
    composeFix: nodeFix(state),
  }),
  CopyingPrimary: ({ pod }) => waiting(`${pod} copies the primary`),
  TaskRunning: ({ job, namespace }) => ({
    ...waiting("Still running"),
    composeFix: `follow it with \`tri logs ${job} -f -p ${namespace}\`, or run \`tri up\` again with a longer --timeout`,
  }),
  Blocked: ({ covered }) => ({ ...meaningOf(covered), phase: "waiting" }),

  Restarting: (exit) => ({ phase: "failing", status: exited(exit) }),
  CrashLoop: (exit) => failsAfter(GRACE.crashLoop, exited(exit)),
  BackingOff: (exit) => failsAfter(GRACE.persistent, exited(exit)),
  Exited: (exit) => ({
    ...failsAfter(GRACE.ended, exited(exit)),
    fix: "correct the service, or add `restart: unless-stopped` if it only has to try again",
  }),
  Ended: () => ({
    ...failsAfter(GRACE.ended, "Exited with code 0"),
    fix: `a service with ports or a healthcheck must keep running: ${FOREGROUND_FIX}`,
  }),
  EndedAtOnce: () => ({
    ...failsAfter(GRACE.none, "Exited with code 0"),
    fix: `its previous version kept running: ${FOREGROUND_FIX}`,
  }),
  JobFailed: ({ cause }) => failsAfter(GRACE.none, cause),
  NoImage: (state) => failsAfter(GRACE.noImage, unstarted(state), "image-not-found"),
  WrongArchitecture: (state) => failsAfter(GRACE.none, unstarted(state), "wrong-architecture"),
  CannotStart: (state) => failsAfter(GRACE.persistent, unstarted(state)),
  UnknownUser: () => failsAfter(GRACE.none, "Its user is not in /etc/passwd of the image"),
  Tainted: (state) => ({ phase: "failing", status: unplaced(state), composeFix: roomFix(state) }),
  NoRoom: (state) => ({ ...failsAfter(GRACE.persistent, unplaced(state)), composeFix: roomFix(state) }),
  NoNodes: (state) => ({
    ...failsAfter(GRACE.persistent, unplaced(state)),
    fix:
      "the cluster has no nodes: to run pods on a server, run `tri server --with-node --install` there,\n" +
      "or join another machine with a token from `tri cluster token create`",
  }),
  Rejected: ({ message }) => failsAfter(GRACE.persistent, message),
  QuotaExceeded: ({ message, namespace, quota }) => ({
    ...failsAfter(GRACE.persistent, message),
    fix:
      "an update needs room for new pods beside the old ones: reduce the project, or have an administrator run\n" +
      `\`kubectl -n ${namespace} edit quota ${quota}\``,
  }),
  SiteError: (state) => ({ ...failsAfter(GRACE.siteError, responded(state)), composeFix: siteFix(state) }),
  SiteUnavailable: (state) => ({ ...failsAfter(GRACE.siteUnavailable, responded(state)), composeFix: siteFix(state) }),
};

const exited = ({ exitCode, cause }: Exit): string => `Exited with code ${exitCode}${cause && `: ${cause}`}`;
const unstarted = ({ reason, message }: Unstarted): string => `${reason}: ${message}`;
const unplaced = ({ message }: Unplaced): string => `Unschedulable: ${message}`;
const responded = ({ code, url }: WrongResponse): string => `HTTP ${code} at ${url}`;
const missingStandby = ({ node }: Degraded): string => `a standby is missing${node ? `: node ${node} is down` : ""}`;

const nodeFix = ({ node = "the member's node" }: Degraded): string =>
  `start or replace ${node}, and run the command again`;
const roomFix = ({ keepsOnlyPod }: Unplaced): string | undefined => (keepsOnlyPod ? ONLY_POD_FIX : undefined);

function siteFix({ code, needsHost }: WrongResponse): string {
  if (needsHost) return `correct the service; if it now requires a host name, name that with ${HOST_KEY}`;
  const check = code < 500 ? code : "PATH";
  return `correct the service, or set \`x-trireme: {site_check: ${check}}\` if this response is expected`;
}

export function meaningOf<N extends StateName>(state: NamedState<N>): Meaning {
  return TABLE[state.type](state);
}

/** The containers of a service that have restarted. A restart can be too quick for any observation to show its exit. */
export interface Crashes {
  readonly exits: number;
  /** The state of the service at such an exit, if a container runs after its second or a later exit. */
  readonly last: NamedState | undefined;
}

/** The facts about a service that each state has. */
export interface Traits {
  readonly ready: number;
  readonly desired: number;
  /** The time that its health checks allow for a start. Undefined unless it comes from a compose file. */
  readonly startMs?: number | undefined;
  /** Whether it writes a volume, and stops before its replacement starts. */
  readonly writesAlone?: boolean | undefined;
  readonly crashes?: Crashes | undefined;
  /** Whether it replaces a version that was running, and its file requests no longer `monitor`. */
  readonly failsFast?: boolean | undefined;
}

export type ServiceState = NamedState & Meaning & Traits;

/** Returns a service in the state `named`. If `traits` is an earlier state, nothing else of it remains. */
export function inState(traits: Traits, named: NamedState): ServiceState {
  if ("covered" in named) {
    const { phase } = meaningOf(named.covered);
    assert(phase !== "failing", "no state hides a failure of the pods");
    assert(named.type !== "Blocked" || phase === "starting", "only a service that starts is blocked");
  }
  const { ready, desired, startMs, writesAlone, crashes, failsFast } = traits;
  return { ...named, ...meaningOf(named), ready, desired, startMs, writesAlone, crashes, failsFast };
}

/** Returns the state that the pods of a service give, without those that cover it. */
export const uncovered = (state: NamedState): NamedState => ("covered" in state ? uncovered(state.covered) : state);

/** Whether a service is ready, and has neither completed nor been stopped. */
export function isServiceRunning({ type }: NamedState): boolean {
  return type === "Running" || type === "ShortOfRoom" || type === "LacksStandby" || type === "UpdateDeferred";
}

export const isCompleted = ({ type }: NamedState): boolean => type === "Completed";

/** Whether the program of a service runs, and uses up its time to start. */
export function isProbing(state: NamedState): boolean {
  if (state.type === "SiteError" || state.type === "SiteUnavailable") return isProbing(state.covered);
  return state.type === "Probing" || state.type === "ElectingPrimary" || state.type === "SiteSilent";
}

/** Returns the grace period of an old pod that must stop before the new one starts, or 0. */
export function stopMsOf(state: NamedState): number {
  const own = uncovered(state);
  return own.type === "WaitingForOldPod" ? own.stopMs : 0;
}
