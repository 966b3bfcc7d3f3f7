import { type TriremeError, hasCode } from "@trireme/base";
import { EVENT_ACTIONS, registryOf } from "@trireme/contracts";

/** A failed pull. */
export interface PullFailure {
  readonly image: string;
  readonly error: TriremeError;
  /** Whether the image is already on the node and the pod may use it. */
  readonly isLocal: boolean;
  /** Names of the Secrets whose credentials were used. */
  readonly used: readonly string[];
  /** Whether the node's own credentials were used. */
  readonly usedNode?: boolean;
  /** Names of all the pod's `imagePullSecrets`. */
  readonly given: readonly string[];
}

const SETTING = "the setting images.registries";

/** Matches containerd's registry authentication errors. */
export const REJECTED = /\b40[13]\b|unauthorized|forbidden|authorization failed|failed to authorize|access denied/i;

/** Matches a registry's rate limit, which is lowest without a login. */
const RATE_LIMITED = /429 Too Many Requests|toomanyrequests/i;

/** Matches the errors with which the node's packet filter refuses a connection of containerd, over IPv4 and IPv6. */
const FILTERED = /dial tcp (\S+): connect: (?:protocol not available|permission denied)/;

/** Returns the action for the event of a failed pull. */
export function pullAction({ image, error, isLocal, used }: PullFailure): string {
  if (RATE_LIMITED.test(error.message)) return EVENT_ACTIONS.awaitRateLimit;
  if (tlsAdvice(registryOf(image), error.message) !== undefined) return EVENT_ACTIONS.trustRegistry;
  if (REJECTED.test(error.message) && (used.length > 0 || !isLocal)) return EVENT_ACTIONS.authenticate;
  return isLocal ? EVENT_ACTIONS.refreshImage : EVENT_ACTIONS.pullImage;
}

/** Returns a message with the likely cause of a failed pull and how to fix it. */
export function pullAdvice({ image, error, isLocal, used, usedNode, given }: PullFailure): string {
  const registry = registryOf(image);
  const isRejected = REJECTED.test(error.message);
  const login = `run \`tri login ${registry}\``;
  if (RATE_LIMITED.test(error.message)) {
    const fix = used.length > 0 ? "try again later" : `${login} for a higher limit`;
    return `Registry ${registry} limits the rate of pulls: ${fix}, or add a mirror to ${SETTING}`;
  }
  const tls = tlsAdvice(registry, error.message);
  if (tls !== undefined) return tls;
  const [, inward] = FILTERED.exec(error.message) ?? [];
  if (inward !== undefined)
    return `Nodes do not pull from ${inward}, which is an address of the node, the cluster or the cloud: if your registry is there, add its host and port to ${SETTING}`;
  if (isRejected && used.length > 0) {
    return `Registry ${registry} rejected the credentials of Secret ${quoted(used)}: check its user name and password`;
  }
  if (isLocal) return "The image is already present on this node: set imagePullPolicy to IfNotPresent to use it";
  if (isRejected && usedNode === true)
    return `Registry ${registry} rejected the credentials in the node's docker-config.json, or the image does not exist: ${login}`;
  if (isRejected) {
    return given.length > 0
      ? `None of the imagePullSecrets (${quoted(given)}) has credentials for registry ${registry}: ${login}`
      : `Registry ${registry} requires credentials, or the image does not exist: ${login}`;
  }
  return hasCode(error, "NotFound")
    ? "Check the name and the tag, or push the image to the nodes with `tri image push NAME`"
    : "Check the name and that the registry can be reached, or push the image to the nodes with `tri image push NAME`";
}

/** The messages are those of Go's TLS and HTTP clients. */
function tlsAdvice(registry: string, message: string): string | undefined {
  if (message.includes("x509: certificate signed by unknown authority"))
    return `The nodes do not trust the CA of registry ${registry}: add the line "${registry}" and the CA's certificate to ${SETTING}`;
  if (message.includes("x509: "))
    return `The certificate of registry ${registry} is not valid: check its names, its expiry and the node's clock`;
  if (message.includes("server gave HTTP response to HTTPS client"))
    return `Registry ${registry} has no TLS: to permit that, add the line "http://${registry}" to ${SETTING}`;
  return undefined;
}

const quoted = (names: readonly string[]): string => names.map((name) => `"${name}"`).join(", ");
