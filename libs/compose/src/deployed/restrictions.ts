/** No release removes a password or an allow list unless its file says so, and no rollback removes one. */
import { type Ingress, type KubeObject, type ProjectProblem, type Secret, UNRESTRICTED } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import {
  MANIFEST_SERVICE,
  NAME_LABEL,
  type Opening,
  type Restriction,
  openings,
  restrictionsOf,
  waivedRestrictions,
  withRestrictions,
} from "@trireme/contracts";
import { ingressesOf } from "../convert/ingress.ts";
import { isConverted, isFromManifest, ownerOf } from "./members.ts";
import type { ProjectVersion } from "./revisions.ts";

const NOUNS: Readonly<Record<Restriction, string>> = { password: "password", allow_list: "allow list" };

/** A route needs a round for each kind of restriction and one to become partial, and may then open a longer path. */
const MAX_ROUNDS = 8;

/** Of two Ingresses for one path, the proxy uses the older. */
function oldestFirst(objects: readonly KubeObject[]): Ingress[] {
  const ageOf = ({ metadata }: Ingress): string => `${metadata.creationTimestamp ?? "~"} ${metadata.name}`;
  return ingressesOf(objects).toSorted((a, b) => (ageOf(a) < ageOf(b) ? -1 : 1));
}

const addressOf = ({ host, path }: Opening): string => `${host || "*"}${path}`;

/**
 * Returns a problem for each restriction of `before` that `after` lacks without saying so. Both are all members of a
 * project. Throws Invalid if there are too many routes.
 */
export function restrictionProblems(before: readonly KubeObject[], after: readonly KubeObject[]): ProjectProblem[] {
  const waived = new Map(ingressesOf(after).map((one) => [one, waivedRestrictions(one)]));
  const problems = openings(oldestFirst(before), oldestFirst(after)).flatMap((opening) => {
    const { ingress, item } = opening.after;
    const lost = opening.lost.filter((kind) => !waived.get(ingress)!.includes(kind));
    return lost.map((kind): ProjectProblem => {
      const consent = isFromManifest(ingress)
        ? `give the Ingress ${ingress.metadata.name} the annotation \`${UNRESTRICTED}: ${opening.lost.join()}\``
        : `add \`${kind}: none\` to x-trireme of the service ${item.backend.service?.name}`;
      return {
        id: "conflict",
        message: `${addressOf(opening)} would lose its ${NOUNS[kind]}`,
        fix: `give its route the ${NOUNS[kind]} again; to remove the ${NOUNS[kind]}, ${consent}`,
      };
    });
  });
  return [...new Map(problems.map((one) => [one.message, one])).values()];
}

/** Returns the members among `leaving` whose deletion would leave restricted requests to an open route. */
export function shieldingMembers(members: readonly KubeObject[], leaving: readonly KubeObject[]): KubeObject[] {
  const all = oldestFirst(members);
  const others = all.filter((one) => !leaving.includes(one));
  return openings(all, others).map(({ before }) => before.ingress);
}

/** Describes what {@link withKeptRestrictions} adds to the target of a rollback. */
export function describeKeptRestrictions({ objects }: ProjectVersion, members: readonly KubeObject[]): string[] {
  const opened = openings(oldestFirst(members), oldestFirst(objects));
  const lines = opened.flatMap((one) =>
    one.lost.map((kind) => `${addressOf(one)} keeps its ${NOUNS[kind]}, which that revision lacks`),
  );
  return [...new Set(lines)];
}

/**
 * Returns the target of a rollback with the restrictions that `members` have, and with the users of their passwords.
 * A `none` in the target does not count, since it is older than these restrictions. The objects of the services in
 * `skipped` are not applied. Throws Invalid if there are too many routes.
 */
export function withKeptRestrictions(
  target: ProjectVersion,
  members: readonly KubeObject[],
  skipped: readonly string[] = [],
): ProjectVersion {
  const before = oldestFirst(members);
  let ingresses = ingressesOf(target.objects);
  const names = new Set(ingresses.map(({ metadata }) => metadata.name));
  const opened: Opening[] = [];
  for (let round = 0; ; round++) {
    const ordered = oldestFirst(ingresses);
    const found = openings(before, ordered);
    if (found.length === 0) break;
    if (round === MAX_ROUNDS) {
      const fix = "apply the files of that revision instead";
      throw new TriremeError("Invalid", `${addressOf(found[0]!)} cannot keep its restrictions in a rollback; ${fix}`);
    }
    opened.push(...found);
    ingresses = withRestrictions(ordered, found, (ingress) => unusedName(ingress, names)).flatMap((parts) =>
      parts.map((part, index) => (index > 0 && skipped.includes(ownerOf(part) ?? "") ? withoutOwner(part) : part)),
    );
  }
  if (opened.length === 0) return target;
  const others = target.objects.filter(({ kind }) => kind !== "Ingress");
  // A stored secret is no member, and outlasts any rollback.
  const needed = opened.flatMap(({ before, lost }) => (lost.includes("password") ? before.options.authSecret : []));
  const secrets = members.filter(
    (object) =>
      object.kind === "Secret" &&
      needed.includes(object.metadata.name) &&
      isConverted({ object }) &&
      !others.some(({ kind, metadata }) => kind === "Secret" && metadata.name === object.metadata.name),
  );
  // Restrictions are applied before the open routes that contain their paths.
  const { closed = [], open = [] } = Object.groupBy(ingresses, ({ metadata }) =>
    restrictionsOf(metadata.annotations).length > 0 ? "closed" : "open",
  );
  return { ...target, objects: [...others, ...secrets.map(copyOfSecret), ...closed, ...open] };
}

/** Returns a name for a part of an Ingress, and adds it to `names`. */
function unusedName({ metadata }: Ingress, names: Set<string>): string {
  for (let number = 1; ; number++) {
    const name = `${metadata.name}.kept-${number}`;
    if (names.has(name)) continue;
    names.add(name);
    return name;
  }
}

function withoutOwner({ metadata, ...ingress }: Ingress): Ingress {
  const { [NAME_LABEL]: _name, ...labels } = metadata.labels ?? {};
  const { [MANIFEST_SERVICE]: _service, ...annotations } = metadata.annotations ?? {};
  return { ...ingress, metadata: { ...metadata, labels, annotations } };
}

function copyOfSecret(secret: KubeObject): KubeObject {
  const { data = {}, metadata } = secret as Secret;
  const { name, namespace = "", labels = {} } = metadata;
  return { apiVersion: "v1", kind: "Secret", metadata: { name, namespace, labels }, data } as KubeObject;
}
