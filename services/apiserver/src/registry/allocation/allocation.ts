import { type Prng, TriremeError, createPrng } from "@trireme/base";
import {
  type CustomResourceDefinition,
  type FieldError,
  type Node,
  type Resource,
  type Service,
  type ServicePort,
  formatIpv4,
  invalidObject,
} from "@trireme/api";
import type { Compare, TxnOp } from "@trireme/store-client";
import { type RangeKind, rangeKey } from "../../storage/keys.ts";
import {
  type ClusterAddresses,
  addsExternalPorts,
  reservedError,
  countExternalPorts,
  externalPortKey,
  externalPorts,
  invalidAddress,
} from "./external-addresses.ts";
import { deepEqual } from "../equality.ts";
import { formatBlock, parseAddress } from "./ipv4.ts";
import type { Effects, Observed } from "../object-store.ts";

/**
 * Number of random picks before falling back to a linear search. In a half-full range, the odds that all of them miss
 * are 1 in 4 billion.
 */
const RANDOM_TRIES = 32;

/**
 * The lower part of the Service range is reserved for addresses that users choose, such as `10.96.0.10` for DNS. Same
 * bounds as in Kubernetes.
 */
const MIN_STATIC_BAND = 16;
const MAX_STATIC_BAND = 256;

/**
 * Maximum number of claims (allocated IPs and ports) that a Service may hold or a single write may change. Each claim
 * takes one operation, and the store allows 128 per transaction.
 */
const MAX_CLAIMS = 120;

/** The ranges to allocate from, and the current allocations. */
export interface AllocationRanges extends ClusterAddresses {
  claims(kind: RangeKind): ReadonlySet<string>;
  /** All CustomResourceDefinitions, without their schemas. */
  definitions(): Iterable<CustomResourceDefinition>;
  customResources(): readonly Resource[];
}

interface Claim {
  readonly kind: RangeKind;
  readonly value: string;
}

class Claims {
  readonly preconditions: Compare[] = [];
  readonly also: TxnOp[] = [];
  private readonly ranges: AllocationRanges;
  private readonly observed: Observed;
  private readonly owner: Uint8Array;
  /** Seeded from the uid, so that a retry allocates the same values. */
  readonly random: Prng;

  constructor(ranges: AllocationRanges, observed: Observed, owner: string, uid = "") {
    this.random = createPrng(Number.parseInt(uid.slice(0, 8), 16) || 0);
    this.ranges = ranges;
    this.observed = observed;
    this.owner = Buffer.from(owner);
  }

  /** Whether a value appears to be free. Values read from the store by an earlier attempt override the cache. */
  isFree({ kind, value }: Claim): boolean {
    const key = rangeKey(kind, value);
    if (this.observed.has(key)) return this.observed.get(key) === undefined;
    return !this.ranges.claims(kind).has(key.slice(key.lastIndexOf("/") + 1));
  }

  /** Whether an earlier attempt found the value already allocated in the store. */
  isTaken({ kind, value }: Claim): boolean {
    return this.observed.get(rangeKey(kind, value)) !== undefined;
  }

  take({ kind, value }: Claim): void {
    const key = rangeKey(kind, value);
    this.preconditions.push({ key, target: "create", result: "=", value: 0 });
    this.also.push({ put: { key, value: this.owner } });
  }

  /** Releases a claim if this owner holds it. Objects that predate this kind of claim have nothing to release. */
  release({ kind, value }: Claim): void {
    const key = rangeKey(kind, value);
    const found = this.observed.get(key);
    if (this.observed.has(key) && (found === undefined || Buffer.compare(found.value, this.owner) !== 0)) return;
    this.preconditions.push({ key, target: "value", result: "=", value: this.owner });
    this.also.push({ deleteRange: { key } });
  }
}

function pick(claims: Claims, kind: RangeKind, from: number, to: number, text: (n: number) => string): string {
  for (let i = 0; i < RANDOM_TRIES; i++) {
    const value = text(claims.random.int(from, to));
    if (claims.isFree({ kind, value })) return value;
  }
  for (let n = from; n <= to; n++) {
    const value = text(n);
    if (claims.isFree({ kind, value })) return value;
  }
  return "";
}

function needsAddress(service: Service): boolean {
  return service.spec?.type !== "ExternalName" && service.spec?.clusterIP !== "None";
}

function needsNodePorts(service: Service): boolean {
  const type = service.spec?.type;
  return type === "NodePort" || (type === "LoadBalancer" && service.spec?.allocateLoadBalancerNodePorts !== false);
}

/** Whether the Service needs a health check node port. */
function needsHealthCheck({ type, externalTrafficPolicy }: Service["spec"]): boolean {
  return type === "LoadBalancer" && externalTrafficPolicy === "Local";
}

function claimsOf(service: Service | undefined): Claim[] {
  if (service === undefined) return [];
  const out = new Map<string, Claim>();
  const add = (kind: RangeKind, value: string): void => void out.set(rangeKey(kind, value), { kind, value });
  const address = service.spec?.clusterIP ?? "";
  if (needsAddress(service) && address !== "") add("serviceips", address);
  for (const port of service.spec?.ports ?? []) {
    if (port.nodePort !== undefined && port.nodePort !== 0) add("nodeports", String(port.nodePort));
  }
  const { healthCheckNodePort = 0 } = service.spec ?? {};
  if (healthCheckNodePort !== 0) add("nodeports", String(healthCheckNodePort));
  for (const port of externalPorts(service)) {
    // Only Services that predate external port claims can exceed the limit.
    if (out.size >= MAX_CLAIMS) break;
    add("externalports", externalPortKey(port));
  }
  return [...out.values()];
}

function sameClaim(a: Claim, b: Claim): boolean {
  return a.kind === b.kind && a.value === b.value;
}

/**
 * Allocates the cluster IP and node ports of a Service, and releases those that it no longer uses. `next` is undefined
 * for a deletion.
 */
export function allocateService(
  resource: Resource,
  next: Service | undefined,
  current: Service | undefined,
  ranges: AllocationRanges,
  observed: Observed,
): Effects<Service | undefined> {
  const subject = (next ?? current)!;
  const claims = new Claims(
    ranges,
    observed,
    `${subject.metadata.namespace}/${subject.metadata.name}`,
    subject.metadata.uid,
  );
  const before = claimsOf(current);
  const object =
    next === undefined
      ? undefined
      : assignService(resource, keepAllocated(next, current), current, claims, before, ranges);
  const after = claimsOf(object);
  for (const one of after) if (!before.some((other) => sameClaim(one, other))) claims.take(one);
  for (const one of before) if (!after.some((other) => sameClaim(one, other))) claims.release(one);
  if (claims.also.length > MAX_CLAIMS) throw invalidObject(resource, subject.metadata.name!, [TOO_MANY_CLAIMS]);
  return { next: object, preconditions: claims.preconditions, also: claims.also };
}

const TOO_MANY_CLAIMS: FieldError = {
  field: "spec.ports",
  reason: "FieldValueTooMany",
  message: `Too many: one change may allocate and release at most ${MAX_CLAIMS} node ports and ports of external addresses`,
};

/** Carries over the existing cluster IP and node ports if an update omits them. */
function keepAllocated(next: Service, current: Service | undefined): Service {
  const spec = { ...next.spec };
  const old = current?.spec;
  if (old !== undefined) dropTypeDependent(spec, old);
  if (spec.type === "ExternalName") {
    delete spec.clusterIP;
    delete spec.clusterIPs;
  } else if ((spec.clusterIP ?? "") === "" && old?.clusterIP !== undefined && old.type !== "ExternalName") {
    spec.clusterIP = old.clusterIP;
    if (old.clusterIPs !== undefined) spec.clusterIPs = old.clusterIPs;
  }
  if (needsHealthCheck(spec) && !spec.healthCheckNodePort && old?.healthCheckNodePort) {
    spec.healthCheckNodePort = old.healthCheckNodePort;
  }
  const wantsPorts = needsNodePorts(next);
  // A LoadBalancer Service keeps explicit node ports, except in the update that turns off node port allocation.
  const dropsPorts =
    !wantsPorts && (spec.type !== "LoadBalancer" || (current !== undefined && needsNodePorts(current)));
  const keyOf = (port: ServicePort): string => `${port.port}/${port.protocol ?? "TCP"}`;
  const previousPorts = new Map(old?.ports?.toReversed().map((port) => [keyOf(port), port]));
  const ports = spec.ports?.map((port) => {
    const previous = previousPorts.get(keyOf(port));
    if (dropsPorts && (current === undefined || port.nodePort === previous?.nodePort)) {
      const { nodePort: _, ...rest } = port;
      return rest;
    }
    if (!wantsPorts || (port.nodePort ?? 0) !== 0 || previous?.nodePort === undefined) return port;
    return { ...port, nodePort: previous.nodePort };
  });
  if (ports !== undefined) spec.ports = ports;
  // As in Kubernetes. Otherwise a Service that returns to this type with a class would keep its addresses for ever.
  const dropsStatus = old?.type === "LoadBalancer" && spec.type !== "LoadBalancer";
  return { ...next, spec, ...(dropsStatus && { status: { ...next.status, loadBalancer: {} } }) };
}

/** Clears fields that do not apply to the Service's new type, unless the update changed them. As in Kubernetes. */
function dropTypeDependent(spec: Service["spec"], old: Service["spec"]): void {
  const isExternal = spec.type !== "ClusterIP" || (spec.externalIPs ?? []).length > 0;
  const drop = (fields: readonly (keyof Service["spec"])[]): void => {
    for (const field of fields) if (JSON.stringify(spec[field]) === JSON.stringify(old[field])) delete spec[field];
  };
  if (spec.type === "ExternalName") drop(["internalTrafficPolicy", "ipFamilies", "ipFamilyPolicy"]);
  if (spec.type === "ExternalName" || !isExternal) drop(["externalTrafficPolicy"]);
  if (spec.type !== "LoadBalancer") {
    drop(["allocateLoadBalancerNodePorts", "loadBalancerClass"]);
  }
  if (!needsHealthCheck(spec)) drop(["healthCheckNodePort"]);
}

function assignService(
  resource: Resource,
  service: Service,
  current: Service | undefined,
  claims: Claims,
  before: readonly Claim[],
  ranges: AllocationRanges,
): Service {
  const spec = { ...service.spec };
  const errors: FieldError[] = [];
  if (spec.type !== "ExternalName") {
    if (needsAddress(service)) spec.clusterIP = addressFor(spec.clusterIP ?? "", claims, before, ranges, errors);
    // A list that the request has changed is left to validation.
    if (!spec.clusterIPs?.length || deepEqual(spec.clusterIPs, current?.spec.clusterIPs))
      spec.clusterIPs = [spec.clusterIP!];
    if (!spec.ipFamilies?.length) spec.ipFamilies = ["IPv4"];
    spec.ipFamilyPolicy ||= "SingleStack";
  }
  const chosen = new Map<number, string>();
  if (spec.type === "NodePort" || spec.type === "LoadBalancer") {
    const requested = (spec.ports ?? []).filter(({ nodePort }) => nodePort);
    const used = new Set(requested.map(({ nodePort, protocol = "TCP" }) => `${nodePort}/${protocol}`));
    // As in Kubernetes, the protocols of one port share a node port.
    const byPort = new Map(requested.map(({ nodePort, port }) => [port, nodePort]));
    // An allocation must not pick a node port that a later entry requests.
    for (const { nodePort } of requested) chosen.set(nodePort!, "");
    spec.ports = (spec.ports ?? []).map((port, i) => {
      if (!port.nodePort && !needsNodePorts(service)) return port;
      const { protocol = "TCP" } = port;
      const shared = byPort.get(port.port) ?? 0;
      const given = port.nodePort || (used.has(`${shared}/${protocol}`) ? 0 : shared);
      const nodePort = portFor(given, `spec.ports[${i}].nodePort`, claims, before, ranges, errors, chosen, protocol);
      byPort.set(port.port, nodePort);
      used.add(`${nodePort}/${protocol}`);
      return { ...port, nodePort };
    });
  }
  const check = spec.healthCheckNodePort ?? 0;
  if (needsHealthCheck(spec)) {
    const field = "spec.healthCheckNodePort";
    spec.healthCheckNodePort = portFor(check, field, claims, before, ranges, errors, chosen, "TCP");
  } else if (check !== 0) {
    const only = "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'";
    const message = `Invalid value: ${check}: ${only}`;
    errors.push({ field: "spec.healthCheckNodePort", reason: "FieldValueInvalid", message });
  }
  errors.push(...externalErrors({ ...service, spec }, current, claims, before, ranges));
  if (errors.length > 0) throw invalidObject(resource, service.metadata.name!, errors);
  return { ...service, spec };
}

/** Validates a Service's newly added external addresses. */
function externalErrors(
  service: Service,
  current: Service | undefined,
  claims: Claims,
  before: readonly Claim[],
  ranges: AllocationRanges,
): FieldError[] {
  // Services created before the limit existed keep their ports.
  if (countExternalPorts(service) > MAX_CLAIMS) {
    return addsExternalPorts(service, current) ? [TOO_MANY_CLAIMS] : [];
  }
  const errors: FieldError[] = [];
  let hostPorts: ReadonlyMap<string, string> | undefined;
  /** Whether a pod in another namespace uses this host port. */
  const isHostPort = (key: string): boolean => {
    hostPorts ??= ranges.hostPorts();
    return (hostPorts.get(key) ?? service.metadata.namespace) !== service.metadata.namespace;
  };
  for (const port of externalPorts(service)) {
    const wanted: Claim = { kind: "externalports", value: externalPortKey(port) };
    if (before.some((one) => sameClaim(one, wanted))) continue;
    const error = reservedError(port, service, ranges);
    if (error !== undefined) errors.push(error);
    else if (isHostPort(wanted.value)) {
      errors.push(invalidAddress(port, `${port.protocol} port ${port.port} is in use as a pod's host port`));
    } else if (claims.isTaken(wanted)) {
      errors.push(
        invalidAddress(port, `${port.protocol} port ${port.port} of this address is already allocated to a Service`),
      );
    }
  }
  return errors;
}

function addressFor(
  given: string,
  claims: Claims,
  before: readonly Claim[],
  { services }: AllocationRanges,
  errors: FieldError[],
): string {
  const invalid = (problem: string): string => {
    const message = `Invalid value: ["${given}"]: failed to allocate IP ${given}: ${problem}`;
    errors.push({ field: "spec.clusterIPs", reason: "FieldValueInvalid", message });
    return given;
  };
  if (given !== "") {
    const wanted: Claim = { kind: "serviceips", value: given };
    if (before.some((one) => sameClaim(one, wanted))) return given;
    const address = parseAddress(given);
    const offset = address === undefined ? -1 : address - services.first;
    if (offset <= 0 || offset >= services.size - 1) {
      const last = formatIpv4(services.first + services.size - 2);
      return invalid(`the provided IP is not in the valid range ${formatIpv4(services.first + 1)}-${last}`);
    }
    return claims.isTaken(wanted) ? invalid("provided IP is already allocated") : given;
  }
  const band = Math.min(Math.max(MIN_STATIC_BAND, Math.floor(services.size / 16)), MAX_STATIC_BAND);
  const text = (offset: number): string => formatIpv4(services.first + offset);
  const dynamic = pick(claims, "serviceips", Math.min(band, services.size - 2), services.size - 2, text);
  const found = dynamic === "" ? pick(claims, "serviceips", 1, services.size - 2, text) : dynamic;
  if (found === "") throw new TriremeError("InternalError", "failed to allocate a serviceIP: range is full");
  return found;
}

function portFor(
  given: number,
  field: string,
  claims: Claims,
  before: readonly Claim[],
  { nodePorts }: AllocationRanges,
  errors: FieldError[],
  chosen: Map<number, string>,
  protocol: string,
): number {
  const invalid = (problem: string): number => {
    const message = `Invalid value: ${given}: ${problem}`;
    errors.push({ field, reason: "FieldValueInvalid", message });
    return given;
  };
  if (given !== 0) {
    const wanted: Claim = { kind: "nodeports", value: String(given) };
    if (chosen.get(given) === protocol) return invalid("provided port is used by another port of this Service");
    chosen.set(given, protocol);
    if (before.some((one) => sameClaim(one, wanted))) return given;
    if (given < nodePorts.from || given > nodePorts.to) {
      return invalid(
        `provided port is not in the valid range. The range of valid ports is ${nodePorts.from}-${nodePorts.to}`,
      );
    }
    return claims.isTaken(wanted) ? invalid("provided port is already allocated") : given;
  }
  for (let i = 0; i < RANDOM_TRIES; i++) {
    const found = Number(pick(claims, "nodeports", nodePorts.from, nodePorts.to, String));
    if (found === 0) break;
    if (chosen.has(found)) continue;
    chosen.set(found, protocol);
    return found;
  }
  throw new TriremeError("InternalError", "failed to allocate a nodePort: range is full");
}

/** Allocates the first free pod CIDR to a new Node, and releases it when the Node is deleted. */
export function allocateNode(
  next: Node | undefined,
  current: Node | undefined,
  ranges: AllocationRanges,
  observed: Observed,
): Effects<Node | undefined> {
  const claims = new Claims(ranges, observed, (next ?? current)!.metadata.name!);
  const held = current?.spec?.podCIDR ?? "";
  if (next === undefined) {
    if (held !== "") claims.release({ kind: "podcidrs", value: held });
    return { next: undefined, preconditions: claims.preconditions, also: claims.also };
  }
  if (held !== "") {
    return { next: withBlock(next, held), preconditions: [], also: [] };
  }
  for (let first = ranges.pods.first; first + NODE_BLOCK <= ranges.pods.first + ranges.pods.size; first += NODE_BLOCK) {
    const value = formatBlock({ first, size: NODE_BLOCK });
    if (!claims.isFree({ kind: "podcidrs", value })) continue;
    claims.take({ kind: "podcidrs", value });
    return { next: withBlock(next, value), preconditions: claims.preconditions, also: claims.also };
  }
  throw new TriremeError(
    "InternalError",
    `failed to allocate a podCIDR: the pod range ${formatBlock(ranges.pods)} is full`,
  );
}

/** The addresses of a node's pods: a /24. */
const NODE_BLOCK = 256;

function withBlock(node: Node, podCIDR: string): Node {
  return { ...node, spec: { ...node.spec, podCIDR, podCIDRs: [podCIDR] } };
}
