/** Reads a project from the cluster, and dry-runs the objects of its compose file. */
import {
  type ConfigMap,
  type Deployment,
  type KubeObject,
  type PersistentVolumeClaim,
  type Secret,
  apiVersionOf,
  podSpecOf,
} from "@trireme/api";
import { TriremeError, errorFrom, hasCode, ignoring } from "@trireme/base";
import {
  ComposeError,
  type Conversion,
  MEMBER_KINDS,
  PULLED,
  type Pin,
  type Revision,
  SECRET_LABEL,
  type ServiceImage,
  type StoredSecret,
  canonicalReport,
  dnsLabel,
  imageInfoOf,
  memberSelector,
  pinsByImage,
  platformMismatch,
  pulledPins,
  storedSecretsOf,
} from "@trireme/compose";
import { IMAGE_API_PATH, type InspectRequest, type Inspection, type ProjectImageList } from "@trireme/extensions";
import { can } from "../../api/access.ts";
import { request } from "../../api/http.ts";
import { type Deployed, type Plan, type Write, deletionsOf, isReplaceable, verbOf } from "../../model/deploy-plan.ts";
import { CLAIMS, CONFIGMAPS, type Kind, PODS, SECRETS, pathOf } from "../../model/kinds.ts";
import { type Pasted, convertPasted, loadPasted } from "../../model/pasted-project.ts";
import { type Report, applyObject, readLive } from "./requests.ts";
import { readRevisions } from "./revisions.ts";

/** Longer than the timeout of an apiserver, whose error is the more precise one. */
const INSPECT_REQUEST_MS = 70_000;
/** Maximum duration of an inspection, which may pull the image. */
const INSPECT_MS = 3_600_000;
const METADATA_ONLY = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";
const UNUSED_NAME = "tri-dry-run-replacement";

interface PlanOptions {
  /** Whether to keep the present versions of pushed images, as a deployment must. */
  readonly pins: boolean;
  readonly report: Report;
}

/** Changes no object. Throws a ComposeError for a mistake in the file. */
export async function planProject(pasted: Pasted, options: PlanOptions): Promise<Plan> {
  const name = dnsLabel(pasted.project);
  options.report("Reading the project");
  const project = loadPasted(pasted, await readSecrets(name));
  // The first conversion validates the file and lists its images.
  const draft = convertPasted(project, location.hostname);
  const deployed = await readDeployed(name);
  const pins = await pinImages(draft, deployed.history, options);
  const conversion = convertPasted(project, location.hostname, {
    images: new Map([...pins].map(([{ key }, pin]) => [key, imageInfoOf(pin)])),
    storage: { claims: deployed.claims as PersistentVolumeClaim[], workloads: deployed.members.filter(podSpecOf) },
  });
  const { objects, inactive } = conversion;
  const latest = deployed.history.at(-1)?.application;
  const ofInactive = <T>(values: Readonly<Record<string, T>> = {}): [string, T][] =>
    Object.entries(values).filter(([service]) => inactive.includes(service));
  const application = {
    name,
    objects,
    inactive,
    images: Object.fromEntries(ofInactive(latest?.images)),
    pins: Object.fromEntries([
      ...ofInactive(latest?.pins),
      ...[...pins].map(([{ service }, pin]) => [service, pin] as const),
    ]),
    report: await reportDigest(conversion),
  };
  options.report("Checking the objects");
  return {
    conversion,
    application,
    deployed,
    writes: [...deletionsOf(deployed, conversion), ...(await planWrites(objects))],
  };
}

async function list<T = KubeObject>(kind: Kind<unknown>, namespace: string, labelSelector?: string): Promise<T[]> {
  const { items } = await request<{ items: T[] }>(pathOf(kind, namespace), { query: { labelSelector } });
  return items.map((item) => ({ ...item, apiVersion: kind.apiVersion, kind: kind.kind }));
}

async function readSecrets(namespace: string): Promise<StoredSecret[]> {
  if (!(await can({ verb: "list", kind: SECRETS, namespace }))) {
    throw new TriremeError(
      "Forbidden",
      `You have no permission to deploy ${namespace}. Enter the name of your project, or ask an administrator for the role edit.`,
    );
  }
  const [all, managed] = await Promise.all([
    request<{ items: KubeObject[] }>(pathOf(SECRETS, namespace), { accept: METADATA_ONLY }),
    list<Secret>(SECRETS, namespace, SECRET_LABEL),
  ]);
  return storedSecretsOf(all.items, managed);
}

async function readDeployed(name: string): Promise<Deployed> {
  const lists = MEMBER_KINDS.map((one) => list({ ...one, apiVersion: apiVersionOf(one) }, name, memberSelector(name)));
  const [members, claims, revisions] = await Promise.all([Promise.all(lists), list(CLAIMS, name), readRevisions(name)]);
  return { members: members.flat(), claims, ...revisions };
}

/** A tag keeps the version that the project has used or pulled, unless its `pull_policy` is `always`. */
async function pinImages(
  { name, images }: Conversion,
  history: readonly Revision[],
  { pins, report }: PlanOptions,
): Promise<Map<ServiceImage, Pin>> {
  const post = <T>(operation: string, body?: InspectRequest): Promise<T> =>
    request(`${IMAGE_API_PATH}/${operation}`, {
      method: "POST",
      query: { namespace: name },
      body,
      timeoutMs: INSPECT_REQUEST_MS,
    });
  const pulled = await ignoring("NotFound", request<ConfigMap>(pathOf(CONFIGMAPS, name, PULLED)));
  const known = pinsByImage(
    history.map(({ application }) => application),
    pulledPins(pulled),
  );
  const { architectures } = await post<ProjectImageList>("list");
  const checkPlatform = (service: ServiceImage, pin?: Pin): void => {
    const { message, fix = "use another image" } = platformMismatch(service, architectures, pin) ?? {};
    if (message !== undefined) throw new ComposeError("value", service.place, message, fix);
  };
  const inspect = async ({ image, key, pull, architecture, place }: ServiceImage): Promise<Pin> => {
    const body = { image, pull, architecture, known: known.get(image)?.reference, dryRun: !pins };
    const deadline = performance.now() + INSPECT_MS;
    report(`Inspecting ${image}`);
    while (performance.now() < deadline) {
      const result = await post<Inspection>("inspect", body);
      if (result.status === "unchanged") return known.get(image)!;
      if (result.status === "found") return { ...result.image, image };
      if (result.status === "missing") {
        throw new ComposeError(
          "reference",
          place,
          `the image ${image} of ${key} is not available: ${result.message}`,
          "correct the name, or push the image",
        );
      }
      report(`${image}: ${result.message}`);
    }
    throw new TriremeError("Timeout", `timed out pulling ${image}`);
  };
  for (const service of images) checkPlatform(service);
  const found = new Map<string, Pin>();
  for (const [image, users] of Map.groupBy(images, (one) => one.image)) {
    found.set(image, await inspect(users.find(({ pull }) => pull === "always") ?? users[0]!));
    for (const service of users) checkPlatform(service, found.get(image));
  }
  return new Map(images.map((service) => [service, found.get(service.image)!]));
}

async function reportDigest(conversion: Conversion): Promise<string> {
  const hash = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(canonicalReport(conversion)));
  return Array.from(new Uint8Array(hash, 0, 8), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** An existing namespace is left as it is. In a missing one, the server cannot dry-run the other objects. */
async function planWrites([namespace, ...objects]: readonly KubeObject[]): Promise<Write[]> {
  const first = await planWrite(namespace!);
  if (first.verb === "create") return [first, ...objects.map((object): Write => ({ verb: "create", object }))];
  const writes: Write[] = [];
  for (const object of objects) {
    const write = await planWrite(object);
    writes.push(write.verb === "keep" || write.rejection ? write : { ...write, rejection: await podRejection(object) });
  }
  return writes;
}

async function planWrite(object: KubeObject): Promise<Write> {
  const current = await readLive(object);
  if (current !== undefined && object.kind === "Namespace") return { verb: "keep", object, current };
  try {
    const result = await applyObject(object, "All");
    return { verb: verbOf(current, result.desired), object, current, ...result };
  } catch (thrown) {
    const { code, message } = errorFrom(thrown);
    if (!["Invalid", "Forbidden", "BadRequest"].includes(code)) throw thrown;
    if (current !== undefined && isReplaceable(object) && hasCode(thrown, "Invalid")) {
      // If the object is valid under a new name, the update was rejected because of an immutable field.
      const renamed = { ...object, metadata: { ...object.metadata, name: UNUSED_NAME } };
      if (await ignoring(["Invalid", "Forbidden"], applyObject(renamed, "All")))
        return { verb: "replace", object, current };
    }
    return { verb: current ? "update" : "create", object, current, rejection: message };
  }
}

/** The API accepts a workload whose pods Pod Security rejects, and it then has no pods. */
async function podRejection(object: KubeObject): Promise<string | undefined> {
  const { metadata, spec } = (object as Partial<Deployment>).spec?.template ?? {};
  if (spec === undefined) return undefined;
  const body = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "tri-dry-run", annotations: metadata?.annotations },
    spec,
  };
  try {
    await request(pathOf(PODS, object.metadata.namespace), { method: "POST", query: { dryRun: "All" }, body });
    return undefined;
  } catch (thrown) {
    const { code, message } = errorFrom(thrown);
    // Other rejections, such as that of a full quota, may end when the old pods do.
    if (!["Forbidden", "Invalid", "AlreadyExists", "NotFound"].includes(code)) throw thrown;
    return /violates PodSecurity .*/s.exec(message)?.[0];
  }
}
