import { type ErrorCode, type ErrorReason, type TriremeError, errorFrom, reasonOf } from "@trireme/base";
import { USERS_NAMESPACE, projectUserOf } from "@trireme/contracts";
import type { ErrorId } from "./catalogue.ts";
import { CliError, type Problem, hasProblems } from "./problem.ts";

/**
 * The texts of the kernel, Node, OpenSSL and Kubernetes' authorizer. Other programs and the API drop the error number.
 * The first match wins. A group named `place` captures the place.
 */
const BY_TEXT: readonly (readonly [ErrorId, RegExp])[] = [
  ["disk-full", /\b(?:ENOSPC|EDQUOT)\b|no space left on device/i],
  ["read-only-disk", /\bEROFS\b|read-only file system/i],
  ["port-in-use", /\bEADDRINUSE\b/],
  ["address-not-local", /listen EADDRNOTAVAIL/],
  ["needs-root", /listen EACCES|\bEACCES\b.* '\/(?:var\/lib\/trireme|sys)\b/],
  ["permission-denied", /\b(?:EACCES|EPERM):/],
  ["missing-program", /spawn(?:Sync)? (?<place>\S+) ENOENT/],
  ["file-not-found", /\b(?:ENOENT|ENOTDIR|EISDIR|ELOOP|ENAMETOOLONG):/],
  ["file-exists", /\bEEXIST:/],
  ["certificate-expired", /certificate (?:has expired|expired|is not yet valid)/],
  ["certificate-untrusted", /self-signed cert|unable to (?:verify|get) .*certificate|certificate signature|altnames/],
  ["server-unreachable", /^(?:connect|getaddrinfo) E[A-Z]/],
  ["forbidden", /User ".*" cannot \w+ (?<place>.*)/],
];

const BY_REASON: Partial<Record<ErrorReason, ErrorId>> = {
  InvalidJoinToken: "invalid-join-token",
  ServerUnreachable: "server-unreachable",
};

const BY_CODE: Partial<Record<ErrorCode, ErrorId>> = {
  BadRequest: "invalid-request",
  Invalid: "invalid-request",
  MethodNotAllowed: "invalid-request",
  RequestEntityTooLarge: "invalid-request",
  Unauthorized: "unauthorized",
  Forbidden: "policy-denied",
  NotFound: "not-found",
  AlreadyExists: "conflict",
  Conflict: "conflict",
  NotAcceptable: "invalid-request",
  UnsupportedMediaType: "invalid-request",
  Gone: "unavailable",
  Expired: "unavailable",
  BadGateway: "unavailable",
  NotLeader: "unavailable",
  ServiceUnavailable: "unavailable",
  Timeout: "unavailable",
  TooManyRequests: "unavailable",
  Unknown: "unavailable",
};

const ADDRESS = /(?<=^|\s)(?:[\w.-]+|\[[\da-f:]+\]):\d{1,5}\b/g;
const LOOPBACK = /^(?:127\.0\.0\.1|localhost|\[::1\]):/;
const CONNECTION_LOST =
  /\bE(?:CONNRESET|TIMEDOUT|PIPE|PROTO|HOSTUNREACH|NETUNREACH)\b|socket hang up|socket disconnected|handshake has timed out|^aborted$/;
const PROGRAM_REASONS: ErrorReason[] = ["ProgramFailed", "RepositoryUnusable", "ResticFailed", "WrongPassword"];
/** Maximum number of nested causes to inspect. */
const MAX_CAUSES = 8;

/** Converts any thrown value to problems. `place` is the default location. */
export function problemsOf(thrown: unknown, place?: string): Problem[] {
  const problems = hasProblems(thrown) ? thrown.problems : [classify(errorFrom(thrown))];
  return problems.map((problem) => ({ ...problem, place: problem.place ?? place }));
}

/** Runs `work` and attributes its errors to `place`. For example, a failed write does not name its file. */
export async function withPlace<T>(place: string, work: () => T | Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (cause) {
    throw new CliError(problemsOf(cause, place), { cause });
  }
}

function classify(error: TriremeError): Problem {
  const { kind, name, fix } = error.details;
  const message =
    fix && error.message.endsWith(`; ${fix}`) ? error.message.slice(0, -`; ${fix}`.length) : error.message;
  const reason = reasonOf(error);
  if (reason === "CredentialRevoked") {
    const renew = "run `tri cluster kubeconfig --renew` on a server or for the local cluster, or get a new kubeconfig";
    return { id: "unauthorized", message, fix: renew };
  }
  const denial = projectDenial(message);
  if (denial !== undefined) return denial;
  const [textId, pattern] = BY_TEXT.find(([, one]) => one.test(message)) ?? [];
  const known = textId ?? (reason && BY_REASON[reason]);
  if (known !== undefined) {
    const addresses = [...new Set(message.match(ADDRESS))].join(", ") || undefined;
    if (known === "server-unreachable" && LOOPBACK.test(addresses ?? "")) {
      const start = "start the local cluster with `tri up`, or check the port";
      return { id: known, message, fix: fix ?? start, place: addresses };
    }
    return { id: known, message, fix, place: pattern?.exec(message)?.groups?.place ?? pathOf(error) ?? addresses };
  }
  const id = BY_CODE[error.code] ?? internalId(error, reason);
  if (kind === undefined || name === undefined) return { id, message, fix, place: pathOf(error) };
  if (kind === "Config" && error.code === "BadRequest") return { id: "invalid-kubeconfig", message, fix, place: name };
  const list = `check the name and the namespace (-n); \`tri get ${kind} -A\` lists all`;
  return { id, message, fix: id === "not-found" ? list : fix, place: `${kind.toLowerCase()}/${name}` };
}

/** Restates the message of Kubernetes' authorizer for a user of one project who has addressed another. */
function projectDenial(message: string): Problem | undefined {
  const [, username = "", project] = /User "([^"]+)" cannot .* in the namespace "([\w-]+)"/.exec(message) ?? [];
  const user = projectUserOf(username);
  if (user === undefined || [user.project, "kube-system", USERS_NAMESPACE].includes(project!)) return undefined;
  return {
    id: "forbidden",
    message: `${user.name} is a user of the project ${user.project}, and not of ${project}`,
    fix: `use -p ${user.project}, or have an administrator run \`tri user add ${user.name} --project ${project}\``,
    place: `project ${project}`,
  };
}

/** Classifies an error without a specific code by its origin. Only a fault of this program is unexpected. */
function internalId({ cause, message }: TriremeError, reason: ErrorReason | undefined): ErrorId {
  if (typeof cause === "object" && cause !== null && "httpStatus" in cause) return "server-failed";
  if (CONNECTION_LOST.test(message)) return "unavailable";
  if (reason && PROGRAM_REASONS.includes(reason)) return "program-failed";
  return cause instanceof Error && "syscall" in cause ? "system-call-failed" : "unexpected";
}

function pathOf(error: unknown, depth = 0): string | undefined {
  if (!(error instanceof Error) || depth > MAX_CAUSES) return undefined;
  return (error as NodeJS.ErrnoException).path ?? pathOf(error.cause, depth + 1);
}
