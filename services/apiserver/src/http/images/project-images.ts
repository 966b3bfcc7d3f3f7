import type { Readable } from "node:stream";
import {
  NAMESPACES,
  NODES,
  type Node,
  PODS,
  type Pod,
  type Resource,
  SECRETS,
  SERVICEACCOUNTS,
  type Secret,
  type ServiceAccount,
  isNodeReady,
  podImages,
} from "@trireme/api";
import { type Clock, TriremeError, errorFrom, hasCode, ignoring } from "@trireme/base";
import { runtimeFailure } from "@trireme/diagnosis";
import {
  type InspectRequest,
  type Inspection,
  type NodeImage,
  type NodeInspectRequest,
  type NodeInspection,
  PATRONI_IMAGE,
  PROJECT_IMAGES_PATH,
  type ProjectImageList,
  heldImageName,
  isBuiltInImage,
  isPulledImageName,
  pinnedImageName,
  projectImageName,
  projectOfImage,
  referenceOf,
} from "@trireme/contracts";
import { Shares } from "@trireme/overload";
import type { Logger } from "@trireme/telemetry";
import type { ObjectStore } from "../../registry/object-store.ts";
import type { AgentBody, PostToAgent } from "./agent-requests.ts";
import { homesAmong, homesFirst } from "./homes.ts";
import { type VerifiedImage, verifyImage } from "./inspection.ts";
import type { PushedList } from "./pushed-list.ts";
import { Replications, installPath } from "./replications.ts";

/** Maximum number of nodes that are searched for an image, or tried for a request. */
const MAX_NODES = 16;
/** Timeout for finding an image on a node, so that a node that has just failed does not stop an inspection. */
const LOOKUP_MS = 15_000;
/** Maximum number of concurrent uploads of one namespace. Each holds a connection to an agent, and memory there. */
const MAX_UPLOADS = 8;

/** Maximum number of pull secrets in a request to an agent. */
const MAX_PULL_SECRETS = 32;

const POLICIES = { always: "Always", missing: "IfNotPresent", never: "Never" } as const;

/** An authorized request for the images of a namespace. */
export interface ProjectRequest {
  readonly namespace: string;
  readonly signal: AbortSignal;
}

export interface ProjectImagesParts {
  readonly objects: Pick<ObjectStore, "cachedIn" | "cachedOrFresh">;
  readonly list: Pick<PushedList, "add" | "mark" | "of" | "read" | "remove">;
  readonly post: PostToAgent;
  readonly clock: Clock;
  readonly log: Logger;
}

interface Answer<T> {
  readonly node: Node;
  readonly result: T;
}

type Verified = VerifiedImage | Exclude<NodeInspection, { status: "found" }>;

/** Inspects, receives and pins the images of namespaces, through the agents. */
export class ProjectImages {
  private readonly parts: ProjectImagesParts;
  private readonly replications: Replications;
  private readonly uploads = new Shares({ total: Infinity, perGroup: MAX_UPLOADS });

  constructor(parts: ProjectImagesParts) {
    this.parts = parts;
    this.replications = new Replications(parts);
  }

  async list({ namespace }: ProjectRequest): Promise<ProjectImageList> {
    return { images: await this.parts.list.of(namespace), architectures: architecturesOf(this.nodes()) };
  }

  async remove({ namespace }: ProjectRequest, image: string): Promise<void> {
    const name = projectImageName(namespace, image);
    if (!(await this.parts.list.read()).has(name)) {
      throw new TriremeError("NotFound", `${image} was not pushed for "${namespace}"`, { fix: "see `tri image ls`" });
    }
    await this.parts.list.remove(name);
  }

  mark({ namespace }: ProjectRequest, image: string, spare: boolean): Promise<void> {
    return this.parts.list.mark(projectImageName(namespace, image), spare);
  }

  /**
   * Resolves an image. A new one is `found` only once the homes of its containers can start it. Otherwise, a service that
   * stops first would be down during the copy, or until its rollback.
   */
  async inspect(request: ProjectRequest, wanted: InspectRequest): Promise<Inspection> {
    const resolved = await this.resolve(request, wanted);
    if (resolved.status !== "found" || wanted.dryRun === true || isBuiltInImage(wanted.image)) return resolved;
    const policy = wanted.pull === "never" ? "Never" : "IfNotPresent";
    const secrets = await this.pullSecrets(request.namespace);
    const body = JSON.stringify({ image: resolved.image.reference, policy, secrets, unpack: true });
    const pods = this.pods(request.namespace).filter(({ spec }) =>
      spec.containers.some(({ name }) => wanted.containers?.includes(name)),
    );
    const obstacles = homesAmong(this.nodes().filter(isNodeReady), pods).map(async (node) => {
      // A node that has just failed must not stop a release.
      const result = await this.send<NodeInspection>(node, request, "inspect", body).catch(skipUnavailable);
      // A node may only delay or refuse. With "unchanged", it would keep the old image on all nodes.
      if (result?.status !== "pending" && result?.status !== "missing") return [];
      return { ...result, message: `on the node ${node.metadata.name}: ${result.message}` };
    });
    return (await Promise.all(obstacles)).flat()[0] ?? resolved;
  }

  /** Resolves a name in the order of an agent: the namespace's images, the cluster's, the node's, the registry. */
  private async resolve(request: ProjectRequest, wanted: InspectRequest): Promise<Inspection> {
    const { namespace } = request;
    const { image, known, pull } = wanted;
    const owner = projectOfImage(image) ?? namespace;
    if (owner !== namespace) return { status: "missing", message: `it belongs to the namespace "${owner}"` };
    // Its pin would count against neither limit of the project.
    if (isPulledImageName(projectImageName(namespace, image)))
      return { status: "missing", message: "its tag is reserved for pulls; use the image's name in its registry" };
    const listed = await this.parts.list.read();
    const own = isBuiltInImage(image) ? [] : [projectImageName(namespace, image)];
    const name = [...own, referenceOf(image)].find((one) => listed.has(one));
    if (name !== undefined) {
      const pushed = listed.get(name)!;
      const pin = pinnedImageName(namespace, image, pushed);
      if (known === pin && listed.get(pin) === pushed) return { status: "unchanged" };
      const body = { image: name, pushed, policy: "Never", secrets: [] } as const;
      const answer = await this.first(this.readyNodes(), (node) => this.inspectOn(node, request, body));
      return this.pin(request, wanted, answer);
    }
    if (known?.includes("@") && (known === image || known.startsWith(`${image}@`)) && pull !== "always") {
      if (wanted.dryRun === true || listed.has(heldImageName(namespace, known))) return { status: "unchanged" };
      return this.hold(request, wanted, known, { status: "unchanged" });
    }
    // A loaded image has its name only on the nodes that loaded it. Its pinned version outlasts them.
    const isPinned = known !== undefined && listed.has(known) && projectOfImage(known) === namespace;
    const present = pull === "always" && !isBuiltInImage(image) ? [] : await this.lookUp(request, wanted);
    // Only the node says that it has pulled an image, so a pulled one must not hide a loaded one.
    const loaded = present.filter(({ result }) => isLoaded(result));
    if (loaded.length > 0) return this.selectLoaded(request, wanted, loaded, isPinned);
    const source = present[0] ?? (await this.pull(request, wanted));
    const { result } = source;
    if (result.status === "missing" && isPinned && pull !== "always") return { status: "unchanged" };
    if (result.status !== "found") return result;
    const found = { status: "found", image: result.image } as const;
    if (wanted.dryRun === true || !result.image.reference.includes("@")) return found;
    return this.hold(request, wanted, result.image.reference, found, source);
  }

  /** Returns the sizes of the blobs that a push need not send. */
  async sizes(request: ProjectRequest, digests: Buffer): Promise<unknown> {
    return (await this.first(this.readyNodes(), (node) => this.send(node, request, "sizes", digests))).result;
  }

  /** Announces the blobs of an image. The first Ready node receives all pushes, since it has the earlier layers. */
  async begin(request: ProjectRequest, lease: string, blobs: Buffer): Promise<unknown> {
    return (await this.first(this.readyNodes(), (node) => this.send(node, request, "begin", blobs, { lease }))).result;
  }

  async upload(request: ProjectRequest, query: { digest: string; offset: string }, data: Readable): Promise<unknown> {
    const nodes = this.readyNodes();
    const release = this.uploads.tryAcquire(request.namespace);
    if (release === undefined)
      throw new TriremeError("TooManyRequests", `"${request.namespace}" is already uploading ${MAX_UPLOADS} layers`);
    // A node that has not received `begin` rejects the data, and the client begins again.
    const send = async (node: Node): Promise<unknown> => {
      if (data.readableDidRead) throw new TriremeError("ServiceUnavailable", "a node has failed during the upload");
      return this.send(node, request, "upload", data, query);
    };
    return (await this.first(nodes, send).finally(release)).result;
  }

  /** Names an uploaded image. Returns the number of nodes that have it. */
  async commit(request: ProjectRequest, image: string, digest: string): Promise<{ readonly nodes: number }> {
    const name = pushedName(request, image);
    const { node } = await this.first(this.readyNodes(), (one) => this.send(one, request, "commit", "", { digest }));
    return { nodes: 1 + (await this.install(request, name, digest, node)) };
  }

  /** Names a pinned version of another namespace's image, as a push would. The caller authorizes the source. */
  async copy(request: ProjectRequest, source: string, image: string): Promise<void> {
    const name = pushedName(request, image);
    const digest = (await this.parts.list.read()).get(source);
    if (digest === undefined || source !== pinnedImageName(projectOfImage(source)!, source, digest))
      throw new TriremeError("NotFound", `the image ${source} was removed or replaced`, { fix: "deploy it again" });
    // A push without blobs fails if the namespace has exceeded its quota.
    const begin = (node: Node) => this.send(node, request, "begin", "[]", { lease: digest });
    await this.install(request, name, digest, (await this.first(this.readyNodes(), begin)).node);
  }

  /**
   * Returns the images that nodes have under a name. Those that the namespace runs come first: a pull could return a
   * newer version, which the caller did not request.
   */
  private async lookUp(request: ProjectRequest, wanted: InspectRequest): Promise<Answer<VerifiedImage>[]> {
    const { architecture, image } = wanted;
    const using = this.pods(request.namespace).filter((pod) => podImages(pod).includes(image));
    const running = new Set(using.map(({ spec }) => spec.nodeName));
    const isRunning = (node: Node): number => Number(running.has(node.metadata.name));
    const nodes = this.readyNodes(architecture).toSorted((a, b) => isRunning(b) - isRunning(a));
    const secrets = await this.pullSecrets(request.namespace);
    const signal = AbortSignal.any([request.signal, AbortSignal.timeout(LOOKUP_MS)]);
    const answers = nodes.slice(0, MAX_NODES).map(async (node) => {
      const body = { image, policy: "Never", secrets: isRunning(node) ? secrets : [] } as const;
      const result = await this.inspectOn(node, { ...request, signal }, body).catch(skipUnavailable);
      return result?.status === "found" ? [{ node, result }] : [];
    });
    return (await Promise.all(answers)).flat();
  }

  /** Pulls on the first of `nodes` that is reachable and has an architecture of the image. */
  private async pull(
    request: ProjectRequest,
    { architecture, image, pull }: InspectRequest,
    nodes = this.readyNodes(architecture),
  ): Promise<Answer<Verified>> {
    const policy = POLICIES[isBuiltInImage(image) ? "missing" : pull];
    const body = { image, policy, secrets: await this.pullSecrets(request.namespace) };
    const pullOn = async (node: Node): Promise<Verified> => {
      const result = await this.inspectOn(node, request, body);
      if (result.status === "found" && isLoaded(result)) throw anotherImage(node, image);
      return result;
    };
    let answer: Answer<Verified> | undefined;
    // Unlike a copy, a pull also unpacks the layers.
    for (const same of Map.groupBy(homesFirst(nodes, this.pods(request.namespace)), architectureOf).values()) {
      answer = await this.first(same, pullOn);
      if (answer.result.status !== "missing" || runtimeFailure(answer.result.message) !== "WrongArchitecture") break;
    }
    return answer!;
  }

  /**
   * Lists a pulled image for the namespace, so that all nodes copy it. A failure only adds `notHeld` to the result,
   * since pods can still pull the image. `first` is the answer of a node that has it.
   */
  private async hold(
    request: ProjectRequest,
    wanted: InspectRequest,
    reference: string,
    resolved: Extract<Inspection, { status: "found" | "unchanged" }>,
    first?: Answer<Verified>,
  ): Promise<Inspection> {
    const { list } = this.parts;
    const name = heldImageName(request.namespace, reference);
    const wasListed = (await list.read()).has(name);
    try {
      const { node, result } = await this.confirm(request, wanted, reference, first);
      if (result.status !== "found")
        return result.status === "pending" ? result : { ...resolved, notHeld: result.message };
      await this.install(request, name, reference.split("@")[1]!, node);
      return resolved;
    } catch (thrown) {
      request.signal.throwIfAborted();
      // The next apply takes a listed image for held.
      if (!wasListed) await ignoring("NotFound", list.remove(name));
      return { ...resolved, notHeld: errorFrom(thrown).message };
    }
  }

  /**
   * Finds or pulls a digest with the access of the namespace. If a node has resolved it from a tag, a second node must
   * get it from the registry too. Otherwise, one compromised node could make up an image that the others copy and run.
   */
  private async confirm(
    request: ProjectRequest,
    wanted: InspectRequest,
    reference: string,
    first: Answer<Verified> | undefined,
  ): Promise<Answer<Verified>> {
    const exact = { ...wanted, image: reference, pull: wanted.pull === "never" ? "never" : "missing" } as const;
    const present = first === undefined ? await this.lookUp(request, exact) : [first];
    const source = present[0] ?? (await this.pull(request, exact));
    const isTrusted = present.length > 1 || wanted.image === reference || this.nodes().length === 1;
    if (isTrusted || source.result.status !== "found") return source;
    const others = this.readyNodes().filter(({ metadata }) => metadata.name !== source.node.metadata.name);
    if (others.length === 0) throw new TriremeError("ServiceUnavailable", "no second node is Ready to pull it");
    return this.pull(request, exact, others);
  }

  /**
   * Selects a loaded image that two nodes have, or that no other node could run. Otherwise, one compromised node could
   * choose what a project runs on the others.
   */
  private async selectLoaded(
    request: ProjectRequest,
    wanted: InspectRequest,
    loaded: readonly Answer<VerifiedImage>[],
    isPinned: boolean,
  ): Promise<Inspection> {
    const { architecture, image, known } = wanted;
    // A loaded image has no registry, so it is pinned like a pushed one, unless each architecture may have its own.
    const canPin = architecturesOf(this.nodes()).length === 1;
    const versions = Map.groupBy(loaded, ({ result }) =>
      canPin ? result.manifest : JSON.stringify(result.image.config),
    );
    const needed = Math.min(2, this.nodes().filter((node) => hasArchitecture(node, architecture)).length);
    const [answer] = [...versions.values()].find((same) => same.length >= needed) ?? [];
    const isKnown = ({ result }: Answer<VerifiedImage>): boolean =>
      isPinned && known === pinnedImageName(request.namespace, image, result.manifest);
    if (answer !== undefined) {
      if (canPin && isKnown(answer)) return { status: "unchanged" };
      return canPin ? this.pin(request, wanted, answer) : { status: "found", image: answer.result.image };
    }
    const other = loaded.find((one) => !isKnown(one));
    if (other === undefined) return { status: "unchanged" };
    const fix = "push it with `tri image push NAME`, load it onto a second running node, or apply with `--pull`";
    const message = `only the node "${other.node.metadata.name}" reports this version, which was not pulled: ${fix}`;
    return { status: "missing", message };
  }

  /** Throws ServiceUnavailable if the node reports another image, which the pods of all nodes would run. */
  private async inspectOn(node: Node, request: ProjectRequest, body: NodeInspectRequest): Promise<Verified> {
    const result = await this.send<NodeInspection>(node, request, "inspect", JSON.stringify(body));
    if (result.status === "pending" || result.status === "missing") return result;
    const verified = verifyImage(body.image, body.pushed, result as NodeImage);
    if (verified === undefined) throw anotherImage(node, body.image);
    return verified;
  }

  /** Gives the inspected version a name of its own, which keeps it on the nodes when its tag moves. */
  private async pin(
    request: ProjectRequest,
    { dryRun, image }: InspectRequest,
    { node, result }: Answer<Verified>,
  ): Promise<Inspection> {
    if (result.status !== "found") return result;
    const reference = pinnedImageName(request.namespace, image, result.manifest);
    if (dryRun !== true) await this.install(request, reference, result.manifest, node);
    return { status: "found", image: { ...result.image, reference } };
  }

  /** Lists an image whose blobs are on `source`, and returns the number of other nodes that have copied it. */
  private async install(
    { namespace, signal }: ProjectRequest,
    name: string,
    digest: string,
    source: Node,
  ): Promise<number> {
    const { list, post } = this.parts;
    await list.add(name, digest);
    await post(source, installPath({ name, digest }), "", signal);
    const others = this.readyNodes().filter(({ metadata }) => metadata.name !== source.metadata.name);
    return this.replications.replicate(namespace, { name, digest }, homesFirst(others, this.pods(namespace)));
  }

  /** Returns the response of the first node that is reachable. */
  private async first<T>(nodes: readonly Node[], send: (node: Node) => Promise<T>): Promise<Answer<T>> {
    let failure: unknown;
    for (const node of nodes.slice(0, MAX_NODES)) {
      try {
        return { node, result: await send(node) };
      } catch (thrown) {
        skipUnavailable(thrown);
        failure = thrown;
      }
    }
    throw failure;
  }

  private async send<T>(
    node: Node,
    { namespace, signal }: ProjectRequest,
    operation: string,
    body: AgentBody,
    query: Readonly<Record<string, string>> = {},
  ): Promise<T> {
    const at = { resource: NAMESPACES as Resource, namespace: undefined, name: namespace };
    const uid = (await this.parts.objects.cachedOrFresh(at))?.object.metadata.uid;
    const parameters = new URLSearchParams({ ...query, namespace, ...(uid && { uid }) }).toString();
    return this.parts.post(node, `${PROJECT_IMAGES_PATH}${operation}?${parameters}`, body, signal);
  }

  /** Returns the nodes in the order of their names. */
  private nodes(): Node[] {
    return [...this.parts.objects.cachedIn(NODES as Resource)] as Node[];
  }

  /** Throws ServiceUnavailable if there is none. */
  private readyNodes(architecture?: string): Node[] {
    const ready = this.nodes().filter((node) => isNodeReady(node) && hasArchitecture(node, architecture));
    if (ready.length > 0) return ready;
    throw new TriremeError(
      "ServiceUnavailable",
      `no ${architecture ? `${architecture} ` : ""}node of the cluster is Ready`,
    );
  }

  private pods(namespace: string): Pod[] {
    return [...this.parts.objects.cachedIn(PODS as Resource, namespace)] as Pod[];
  }

  /** Returns the Secrets that admission adds to a pod of the namespace's default ServiceAccount. */
  private async pullSecrets(namespace: string): Promise<Secret[]> {
    const read = async (resource: Resource, name: string) =>
      (await this.parts.objects.cachedOrFresh({ resource, namespace, name }))?.object;
    const account = (await read(SERVICEACCOUNTS as Resource, "default")) as ServiceAccount | undefined;
    const names = (account?.imagePullSecrets ?? []).flatMap(({ name }) => name || []).slice(0, MAX_PULL_SECRETS);
    const secrets = (await Promise.all(names.map((name) => read(SECRETS as Resource, name)))) as (Secret | undefined)[];
    return secrets.flatMap((secret) => (secret?.type?.startsWith("kubernetes.io/docker") ? secret : []));
  }
}

function pushedName({ namespace }: ProjectRequest, image: string): string {
  const name = projectImageName(namespace, image);
  if (isPulledImageName(name)) throw new TriremeError("BadRequest", `the tag of ${image} is reserved for pulls`);
  if (isBuiltInImage(image) || image === PATRONI_IMAGE) {
    const fix = "give your image another name or tag";
    throw new TriremeError("BadRequest", `the name ${image} is reserved for a built-in image`, { fix });
  }
  return name;
}

/** Whether only nodes have the content of a name that was not pushed. */
const isLoaded = ({ image }: VerifiedImage): boolean =>
  !image.reference.includes("@") && !isBuiltInImage(image.reference);

const architectureOf = ({ status }: Node): string | undefined => status?.nodeInfo?.architecture;

const hasArchitecture = (node: Node, architecture = architectureOf(node)): boolean =>
  architectureOf(node) === architecture;

function anotherImage({ metadata }: Node, image: string): TriremeError {
  return new TriremeError("ServiceUnavailable", `node "${metadata.name}" has reported another image for ${image}`);
}

function architecturesOf(nodes: readonly Node[]): string[] {
  return [...new Set(nodes.flatMap((node) => architectureOf(node) ?? []))];
}

/** Rethrows an error, unless the node is unreachable. */
function skipUnavailable(thrown: unknown): undefined {
  if (!hasCode(thrown, "ServiceUnavailable")) throw thrown;
}
