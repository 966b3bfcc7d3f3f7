import { TriremeError, assert } from "@trireme/base";

export interface GroupResource {
  readonly group: string;
  readonly resource: string;
}

const PREFIX = "tri.v1";

/** Tokens are built from object names. They must be printable and contain no separators or wildcards. */
const TOKEN = /^[A-Za-z0-9_-]{1,253}$/;

function token(name: string): string {
  if (!TOKEN.test(name)) {
    throw new TriremeError(
      "BadRequest",
      `${JSON.stringify(name)} is not valid in a subject: only letters, digits, '-', '_' and '.' are allowed`,
    );
  }
  return name;
}

/** Dots separate tokens, so dots in a node name become `_`. Node names contain no `_`, so tokens are unique. */
function nodeToken(node: string): string {
  if (node.includes("_"))
    throw new TriremeError("BadRequest", `${JSON.stringify(node)} is not a node name: it contains "_"`);
  return token(node.replaceAll(".", "_"));
}

/** Returns a resource's subject token, `<plural>[_<group>]`, e.g. `endpointslices_discovery-k8s-io`. */
export function resourceToken(resource: GroupResource): string {
  const group = resource.group.replaceAll(".", "-");
  return token(group === "" ? resource.resource : `${resource.resource}_${group}`);
}

/** Returns the subject for a resource's event stream. */
export function eventSubject(resource: GroupResource): string {
  return `${PREFIX}.event.${resourceToken(resource)}`;
}

/** Returns the subject for events about pods bound to a node. */
export function podsOnNodeSubject(node: string): string {
  return `${PREFIX}.event.pods.on.${nodeToken(node)}`;
}

/** Returns the subject that streams the addresses and labels of all pods. */
export function podAddressesSubject(): string {
  return `${PREFIX}.event.pods.addresses`;
}

/** Returns the subject for events about one Node. */
export function ownNodeSubject(node: string): string {
  return `${PREFIX}.event.nodes.named.${nodeToken(node)}`;
}

/** Returns the subject that streams the addresses and readiness of all nodes. */
export function nodePeersSubject(): string {
  return `${PREFIX}.event.nodes.peers`;
}

/** Returns the subject for a node's heartbeats, which are sent once per second. */
export function heartbeatSubject(node: string): string {
  return `${PREFIX}.heartbeat.${nodeToken(node)}`;
}

/** Returns the subject for a node's resource usage samples. */
export function sampleSubject(node: string): string {
  return `${PREFIX}.sample.${nodeToken(node)}`;
}

/** Returns the subject for a node's acknowledgements on a topic, e.g. `proxy` (applied EndpointSlice revisions). */
export function ackSubject(topic: string, node: string): string {
  return `${PREFIX}.ack.${token(topic)}.${nodeToken(node)}`;
}

/** Patterns that match all subjects of a type. */
export const ALL = {
  events: `${PREFIX}.event.>`,
  heartbeats: `${PREFIX}.heartbeat.>`,
  samples: `${PREFIX}.sample.>`,
  acks: `${PREFIX}.ack.>`,
} as const;

/** Returns a pattern that matches every node's acknowledgements on a topic. */
export function acksOfTopic(topic: string): string {
  return `${PREFIX}.ack.${token(topic)}.*`;
}

/** Returns a pattern that matches a node's acknowledgements on every topic. */
export function acksOfNode(node: string): string {
  return `${PREFIX}.ack.*.${nodeToken(node)}`;
}

/** Returns the node name in a heartbeat, sample, acknowledgement or pods-on-node subject. */
export function nodeOfSubject(subject: string): string {
  return subject.slice(subject.lastIndexOf(".") + 1).replaceAll("_", ".");
}

/** Whether `subject` matches `pattern` under NATS wildcard rules. */
export function subjectMatches(pattern: string, subject: string): boolean {
  const want = pattern.split(".");
  const have = subject.split(".");
  for (const [i, part] of want.entries()) {
    if (part === ">") {
      assert(i === want.length - 1, `">" must be the last token of a pattern: ${pattern}`);
      return have.length > i;
    }
    if (have[i] === undefined || (part !== "*" && part !== have[i])) return false;
  }
  return want.length === have.length;
}

/** Returns whether `outer` matches every subject that `inner` matches. Used to check subscribe permissions. */
export function patternCovers(outer: string, inner: string): boolean {
  const want = outer.split(".");
  const have = inner.split(".");
  for (const [i, part] of want.entries()) {
    if (part === ">") return have.length > i;
    const other = have[i];
    if (other === undefined || other === ">") return false;
    if (part !== "*" && part !== other) return false;
  }
  return want.length === have.length;
}
