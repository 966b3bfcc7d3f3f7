import type { Container, ContainerStatus, Pod } from "@trireme/api";
import {
  EVENT_ACTIONS,
  NAME_LABEL,
  isComposeService,
  isPinnedImageName,
  registryOf,
  stopsAfter,
} from "@trireme/contracts";
import { amountsOf } from "@trireme/scheduling";
import { diagnoseMember } from "./database.ts";
import { type Diagnosis, type Fix, formatAmount, problem } from "./diagnosis.ts";
import { type Facts, lastWarning, warningsOf } from "./facts.ts";
import { changePod, complete, containerPatch, fixIn, fixesForFailure, sh } from "./fixes.ts";
import { creationFailure, isPullFailure, probeFailure, withoutRuntimePrefix } from "./foreign-text.ts";

/** One container of a pod. */
export interface Subject {
  readonly facts: Facts;
  readonly pod: Pod;
  readonly container: Container;
  readonly status: ContainerStatus | undefined;
  readonly isInit: boolean;
}

type Termination = NonNullable<NonNullable<ContainerStatus["state"]>["terminated"]>;
type ProbeField = "readinessProbe" | "livenessProbe" | "startupProbe";

/** Exit codes after SIGTERM and SIGKILL, and of a process that handles SIGTERM. */
const STOPPED_CODES = [143, 137, 0];
const PULL_ACTIONS = new Set<string>([
  EVENT_ACTIONS.pullImage,
  EVENT_ACTIONS.authenticate,
  EVENT_ACTIONS.awaitRateLimit,
  EVENT_ACTIONS.trustRegistry,
  EVENT_ACTIONS.refreshImage,
]);

/** Explains why a container is not ready. */
export function diagnoseContainer(subject: Subject): Diagnosis {
  const { facts, pod, container, status } = subject;
  const { waiting, running, terminated } = status?.state ?? {};
  if (isPullFailure(waiting?.reason) || waiting?.reason === "ImageInspectError") return diagnosePull(subject);
  const member = running && !subject.isInit ? diagnoseMember(pod, container.name) : undefined;
  if (member !== undefined) return member;
  const probe = status?.started === false ? "startupProbe" : "readinessProbe";
  const failingProbe = running === undefined ? undefined : diagnoseProbe(subject, probe, "is not ready");
  const exit = terminated ?? status?.lastState?.terminated;
  const isBlocked =
    waiting?.reason?.startsWith("CreateContainer") || (waiting?.reason === "ContainerCreating" && waiting.message);
  if (failingProbe !== undefined) return failingProbe;
  if (exit !== undefined && !isBlocked) return diagnoseExit(subject, exit);
  if (running !== undefined) {
    return problem(
      pod,
      `is starting: ${nameOf(subject)} is running, but not ${subject.isInit ? "done" : "ready"} yet`,
      {
        log: { pod: pod.metadata.name, container: container.name, previous: false },
      },
    );
  }
  const message = waiting?.message ?? lastWarning(facts, pod, /^Failed(?!Scheduling)/);
  if (message === undefined) return problem(pod, `is starting: ${nameOf(subject)} is being created`);
  const failure = creationFailure(message);
  const fixes =
    failure?.reason === "RunsAsRoot"
      ? [change(subject, "Run it as another user", "user", { securityContext: { runAsUser: 1000 } })]
      : fixesForFailure(pod, failure);
  return problem(pod, `cannot start ${nameOf(subject)}: ${message}`, { fixes });
}

function diagnosePull(subject: Subject): Diagnosis {
  const { facts, pod, container, status } = subject;
  const image = container.image ?? "";
  const failed = warningsOf(facts, pod).find(({ action }) => PULL_ACTIONS.has(action ?? ""));
  const message = failed?.message ?? status?.state?.waiting?.message ?? "";
  // The status does not say which of the images has failed.
  if (pod.spec.volumes?.some((one) => one.image && container.volumeMounts?.some(({ name }) => name === one.name)))
    return problem(pod, `cannot pull the image of ${nameOf(subject)} or of its volume`, {
      details: [message],
      fixes: [],
    });
  const title = `cannot pull the image ${image} of ${nameOf(subject)}`;
  const login = sh`tri login ${registryOf(image)} -u USER`;
  // The message names the setting.
  if (failed?.action === EVENT_ACTIONS.trustRegistry) return problem(pod, title, { details: [message], fixes: [] });
  if (failed?.action === EVENT_ACTIONS.awaitRateLimit) {
    const fix = fixIn(pod, "Store a login for a higher limit, which new pods use", login);
    return problem(pod, title, { details: [message], fixes: [fix] });
  }
  const fixes = [
    change(subject, "If the name of the image is wrong, correct it", "image", { image: "IMAGE" }),
    // A pinned name exists only in the cluster.
    isPinnedImageName(image)
      ? { description: "Or push or load it again unless it is built, and apply its project", command: "tri apply" }
      : { description: "Or, if you built it on this machine, push it", command: sh`tri image push ${image}` },
  ];
  if (failed?.action === EVENT_ACTIONS.authenticate) {
    fixes.push(fixIn(pod, "Or, if it is private, store a login, which new pods use", login));
  }
  if (failed?.action === EVENT_ACTIONS.refreshImage) {
    fixes.unshift(change(subject, "Use the image on the node", "pull_policy", { imagePullPolicy: "IfNotPresent" }));
  }
  return problem(pod, title, { details: [message], fixes });
}

/** Explains the latest exit of a container. */
export function diagnoseExit(subject: Subject, { reason, exitCode, message }: Termination): Diagnosis {
  const { pod, container, status } = subject;
  const name = nameOf(subject);
  const outcome = pod.spec.restartPolicy === "Never" ? "has failed" : "keeps restarting";
  const restarts = status?.restartCount ? [`restarts: ${status.restartCount}`] : [];
  const details = [...(message ? [withoutRuntimePrefix(message).trim()] : []), ...restarts];
  const explain = (cause: string, fixes: Fix[], rest: Partial<Diagnosis> = {}): Diagnosis =>
    problem(pod, `${outcome}: ${name} ${cause}`, { details, fixes, ...rest });
  const setCommand = (text: string): Fix => change(subject, text, "command", { command: ["PROGRAM", "ARGUMENT"] });
  if (reason === "OOMKilled") {
    const limit = amountsOf(container.resources?.limits)["memory"];
    const [field, memory] =
      limit === undefined ? ["requests", "AMOUNT"] : ["limits", formatAmount("memory", 2 * limit)];
    const fix = change(subject, "Give it more memory, and repeat if it is killed again", "deploy.resources", {
      resources: { [field]: { memory } },
    });
    // The node's message names a budget that has run out.
    const exceeded =
      limit === undefined
        ? "the memory of its node or project"
        : `its memory limit of ${formatAmount("memory", limit)}`;
    return explain(`was killed for exceeding ${exceeded}`, [fix]);
  }
  if (reason === "StartError")
    return explain("cannot run its command", [setCommand("Set a command that exists in the image")]);
  if (stopsAfter(pod, container.name, status?.state?.terminated?.exitCode, status?.restartCount)) {
    const { labels = {}, name: podName } = pod.metadata;
    const start = isComposeService(pod) ? sh`tri start ${labels[NAME_LABEL]}` : sh`tri delete pod ${podName}`;
    const fixes = [
      complete(fixIn(pod, "Start it again", start)),
      {
        description: "To restart it automatically, set restart: unless-stopped in the compose file",
        command: "tri apply",
      },
    ];
    const log = { pod: pod.metadata.name, container: container.name, previous: false };
    return problem(pod, `has ended: ${name} exited with code ${exitCode}, and is not restarted`, { fixes, log });
  }
  const killedBy = diagnoseProbe(subject, "livenessProbe", outcome) ?? diagnoseProbe(subject, "startupProbe", outcome);
  if (killedBy !== undefined && STOPPED_CODES.includes(exitCode)) return killedBy;
  const previous = status?.state?.terminated === undefined;
  const log = { pod: pod.metadata.name, container: container.name, previous };
  if (exitCode === 0) {
    const task = isComposeService(pod) ? "remove `restart`" : "use a Job";
    const fix = setCommand(`Run a program that stays in the foreground (or ${task} for a one-off task)`);
    return explain("exits with code 0, but is expected to keep running", [fix], { log });
  }
  const readLog = sh`tri logs pod/${log.pod} -c ${log.container}` + (previous ? " --previous" : "");
  const fixes = [
    change(subject, "If the log names a missing variable, set it", "environment", {
      env: [{ name: "NAME", value: "VALUE" }],
    }),
    fixIn(pod, "Read the whole log", readLog),
  ];
  return explain(`exited with code ${exitCode}`, fixes, { log });
}

/** Returns undefined unless the probe has failed. */
function diagnoseProbe(subject: Subject, field: ProbeField, outcome: string): Diagnosis | undefined {
  const { facts, pod, container } = subject;
  const kind = field.replace("Probe", "");
  const failure = warningsOf(facts, pod).find(
    ({ reason, message }) => reason === "Unhealthy" && probeFailure(message).probe === kind,
  )?.message;
  const probe = container[field];
  if (probe === undefined || failure === undefined) return undefined;
  const [description, patch] = probeChange(container, probe, failure);
  const { httpGet, tcpSocket, grpc, exec } = probe;
  const request = httpGet === undefined ? "connects to" : `requests ${httpGet.path} on`;
  const action = exec ? `runs ${exec.command?.join(" ")}` : `${request} port ${(httpGet ?? tcpSocket ?? grpc)?.port}`;
  const check = isComposeService(pod) ? (tcpSocket ? "port check" : "healthcheck") : `${kind} probe`;
  const output = isComposeService(pod) ? failure.replace(/^\w+ probe failed:?/, "") : failure;
  return problem(pod, `${outcome}: the ${check} of ${nameOf(subject)} fails`, {
    details: [`the check ${action}`, output.trim()].filter(Boolean),
    fixes: [change(subject, description, "healthcheck", { [field]: patch })],
    log: { pod: pod.metadata.name, container: container.name, previous: false },
  });
}

function probeChange(
  container: Container,
  probe: NonNullable<Container[ProbeField]>,
  failure: string,
): [string, object] {
  const { reason } = probeFailure(failure);
  if (reason === "Timeout") {
    return ["Give the check more time", { timeoutSeconds: 5 * (probe.timeoutSeconds ?? 1) }];
  }
  const action = (["httpGet", "tcpSocket", "grpc"] as const).find((key) => probe[key] !== undefined);
  if (action === undefined) {
    return ["If the application works, correct the check", { exec: { command: ["PROGRAM", "ARGUMENT"] } }];
  }
  if (reason === "HttpStatus") {
    return ["If the application works, probe a path that returns 200", { httpGet: { path: "/PATH" } }];
  }
  const { ports = [] } = container;
  const isDeclared = ports.some(({ name, containerPort }) => [name, containerPort].includes(probe[action]?.port));
  if (ports.length > 0 && !isDeclared) {
    return ["Probe the port that the container declares", { [action]: { port: ports[0]!.containerPort } }];
  }
  const description = "Check that the application listens on this port on 0.0.0.0. If it starts slowly, wait longer";
  return [description, { initialDelaySeconds: (probe.initialDelaySeconds ?? 0) + 60 }];
}

function change({ facts, pod, container }: Subject, description: string, composeKey: string, fields: object): Fix {
  return changePod(facts, pod, { description, composeKey, patch: containerPatch(pod, container, fields) });
}

function nameOf({ container, isInit }: Subject): string {
  return `${isInit ? "init " : ""}container "${container.name}"`;
}
