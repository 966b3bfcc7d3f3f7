import {
  type KubeObject,
  type Node,
  CSIDRIVERS,
  NODES,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PODS,
  type Pod,
  type Resource,
  type TokenRequest,
  type TokenRequestSpec,
  type TokenReview,
  TokenRequest as TokenRequestSchema,
  conflict,
  decodeStrict,
  formatTime,
  invalidObject,
  notFound,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { USERS_NAMESPACE } from "@trireme/contracts";
import { API_AUDIENCES, BOUND_KINDS, type TokenAuthority } from "../auth/tokens/token-authority.ts";
import type { TokenSubject } from "../auth/tokens/claims.ts";
import { forbidden } from "../registry/errors.ts";
import { type User, nodeNameOfUser } from "../request/user.ts";
import { adoptPath } from "../registry/metadata.ts";
import type { Caller, NamedTarget, WriteOptions, Written } from "../request/request.ts";

const KIND = { group: "authentication.k8s.io", version: "v1", kind: "TokenRequest", namespaced: true };

/** Bounds and default for a token's `expirationSeconds`, as in Kubernetes. */
const MIN_SECONDS = 10 * 60;
const MAX_SECONDS = 2 ** 32;
const DEFAULT_SECONDS = 3600;

/** Reads an object from an up-to-date cache or the store. */
type Read = (at: NamedTarget) => Promise<KubeObject | undefined>;

/** Issues a token for the `serviceaccounts/token` subresource. */
export async function createToken(
  authority: TokenAuthority,
  read: Read,
  { user, requesters }: Caller,
  target: NamedTarget,
  body: unknown,
  options: WriteOptions,
): Promise<Written> {
  const decoded = decodeStrict(TokenRequestSchema, body, options.fieldValidation ?? "Ignore", options.repeated);
  const request = adoptPath(KIND, decoded.object as TokenRequest, target.namespace, target.name);
  const spec: TokenRequestSpec = request.spec ?? {};
  const audiences = (spec.audiences ?? []).length === 0 ? [...API_AUDIENCES] : spec.audiences!;
  const expirationSeconds = Number(spec.expirationSeconds ?? DEFAULT_SECONDS);
  checkExpiration(target, expirationSeconds);
  const account = await read(target);
  if (account === undefined) throw notFound(target.resource, target.name);
  const bound = await boundObjects(read, user, target, spec.boundObjectRef);
  if (nodeNameOfUser(user) !== undefined) await checkAudiences(read, target, bound.pod!.name, audiences);
  const subject: TokenSubject = {
    namespace: target.namespace!,
    serviceaccount: { name: target.name, uid: account.metadata.uid! },
    ...bound,
  };
  const { token, expiresAtMs } = authority.issue(subject, audiences, expirationSeconds, requesters?.());
  const status = { token, expirationTimestamp: formatTime(expiresAtMs) };
  const answer = { ...request, spec: { ...spec, audiences, expirationSeconds }, status };
  return { object: answer as KubeObject, created: true, warnings: decoded.warnings };
}

/** Restricts a node to the audiences of the pod's projected volumes and of the drivers of its CSI volumes. */
async function checkAudiences(read: Read, target: NamedTarget, podName: string, audiences: string[]): Promise<void> {
  const missing = new Set(audiences.filter((one) => !API_AUDIENCES.includes(one)));
  if (missing.size === 0) return;
  const get = async <T extends KubeObject>(resource: Resource<T>, name: string | undefined): Promise<T | undefined> => {
    const namespace = resource.namespaced ? target.namespace : undefined;
    return name ? ((await read({ resource: resource as Resource, namespace, name })) as T | undefined) : undefined;
  };
  for (const volume of (await get(PODS, podName))?.spec.volumes ?? []) {
    for (const source of volume.projected?.sources ?? []) missing.delete(source.serviceAccountToken?.audience ?? "");
    const claimName = volume.ephemeral ? `${podName}-${volume.name}` : volume.persistentVolumeClaim?.claimName;
    const claim = await get(PERSISTENTVOLUMECLAIMS, claimName);
    const csi = volume.csi ?? (await get(PERSISTENTVOLUMES, claim?.spec.volumeName))?.spec.csi;
    for (const { audience } of (await get(CSIDRIVERS, csi?.driver))?.spec.tokenRequests ?? []) missing.delete(audience);
    if (missing.size === 0) return;
  }
  throw nodeForbidden(target, `audience "${[...missing][0]}" not found in pod spec volume`);
}

function checkExpiration({ resource, namespace, name }: NamedTarget, seconds: number): void {
  const field = "spec.expirationSeconds";
  const wrong = (message: string): TriremeError =>
    invalidObject({ ...resource, ...KIND } as Resource, name, [
      { field, reason: "FieldValueInvalid", message: `Invalid value: ${seconds}: ${message}` },
    ]);
  // The minimum limits how often tokens are renewed. Those of users are not renewed.
  const minimum = namespace === USERS_NAMESPACE ? 1 : MIN_SECONDS;
  if (seconds < minimum) throw wrong("may not specify a duration less than 10 minutes");
  if (seconds > MAX_SECONDS) throw wrong("may not specify a duration larger than 2^32 seconds");
}

async function boundObjects(
  read: Read,
  user: User,
  target: NamedTarget,
  ref: TokenRequestSpec["boundObjectRef"],
): Promise<Partial<TokenSubject>> {
  const node = nodeNameOfUser(user);
  if (ref === undefined) {
    if (node !== undefined) throw nodeForbidden(target, "node requested token not bound to a pod");
    return {};
  }
  const { kind = "", apiVersion = "v1", name = "", uid = "" } = ref;
  const known = apiVersion === "v1" ? BOUND_KINDS.get(kind) : undefined;
  if (known === undefined)
    throw new TriremeError("BadRequest", `cannot bind token to object of type ${apiVersion}, Kind=${kind}`);
  if (node !== undefined && kind !== "Pod") throw nodeForbidden(target, "node requested token not bound to a pod");
  if (node !== undefined && uid === "")
    throw nodeForbidden(target, "node requested token with a pod binding without a uid");
  const namespace = known.resource.namespaced ? target.namespace : undefined;
  const object = await read({ resource: known.resource, namespace, name });
  if (object === undefined) throw notFound(known.resource, name);
  const found = object.metadata.uid!;
  if (uid !== "" && uid !== found) {
    throw conflict(
      target.resource,
      target.name,
      `the UID in the bound object reference (${uid}) does not match the UID in record. The object might have been deleted and then recreated`,
    );
  }
  const reference = { name, uid: found };
  if (known.kind !== "pod") return { [known.kind]: reference };
  const { spec } = object as Pod;
  if (node !== undefined && spec.nodeName !== node) {
    throw nodeForbidden(target, "node requested token bound to a pod scheduled on a different node");
  }
  if ((spec.serviceAccountName ?? "") !== target.name) {
    throw new TriremeError(
      "BadRequest",
      `cannot bind token for serviceaccount "${target.name}" to pod running with different serviceaccount name.`,
    );
  }
  const host = spec.nodeName ? await read({ resource: NODES as Resource, name: spec.nodeName }) : undefined;
  return {
    pod: reference,
    ...(host === undefined ? {} : { node: { name: spec.nodeName!, uid: (host as Node).metadata.uid! } }),
  };
}

function nodeForbidden({ resource, name }: NamedTarget, problem: string): TriremeError {
  return forbidden(resource, name, problem);
}

/** Evaluates a TokenReview. The result says why a token is invalid, which is never revealed to the token's bearer. */
export async function reviewToken(
  authority: TokenAuthority,
  { spec }: TokenReview,
): Promise<NonNullable<TokenReview["status"]>> {
  const requested = spec?.audiences ?? [];
  const found = await authority.authenticate(spec?.token ?? "", requested.length === 0 ? API_AUDIENCES : requested);
  if (found.user === undefined) return { user: {}, error: `invalid bearer token: ${found.reason}` };
  const { name, uid, groups, extra } = found.user;
  const user = {
    username: name,
    groups: [...groups],
    ...(uid === undefined ? {} : { uid }),
    ...(extra ? { extra } : {}),
  };
  return { authenticated: true, user, audiences: [...found.audiences] };
}
