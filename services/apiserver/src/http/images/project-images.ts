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
} from "@trireme/api";
import { type Clock, TriremeError, hasCode } from "@trireme/base";
import {
  IMAGES_PATH,
  type InspectRequest,
  type Inspection,
  type NodeImage,
  type NodeInspectRequest,
  type NodeInspection,
  PROJECT_IMAGES_PATH,
  type ProjectImageList,
  isBuiltInImage,
  pinnedImageName,
  projectImageName,
  projectOfImage,
  referenceOf,
} from "@trireme/extensions";
import { Shares } from "@trireme/overload";
import type { Logger } from "@trireme/telemetry";
import type { ObjectStore } from "../../registry/object-store.ts";
import type { PostToAgent } from "./agent-requests.ts";
import { type VerifiedImage, verifyImage } from "./inspection.ts";
import type { PushedList } from "./pushed-list.ts";

/** Maximum number of nodes that are searched for an image, or tried for a request. */
const MAX_NODES = 16;
/** Timeout for finding an image on a node, so that a node that has just failed does not stop an inspection. */
const LOOKUP_MS = 15_000;
/** Number of nodes that copy an image concurrently. Each node that finishes becomes a source for the rest. */
const PARALLEL_COPIES = 4;
const COPY_MS = 900_000;
/** How long a request waits for the other nodes' copies. They then continue in the background. */
const REPLICATION_WAIT_MS = 15_000;
/** Maximum number of images of one namespace that are being copied. Nodes copy further ones when a pod needs them. */
const MAX_REPLICATIONS = 16;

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
  readonly list: Pick<PushedList, "add" | "of" | "read" | "remove">;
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
  private readonly replications = new Shares({ total: Infinity, perGroup: MAX_REPLICATIONS });

  constructor(parts: ProjectImagesParts) {
    this.parts = parts;
  }

  async list({ namespace }: ProjectRequest): Promise<ProjectImageList> {
    return { images: await this.parts.list.of(namespace), architectures: architecturesOf(this.nodes()) };
  }

  async remove({ namespace }: ProjectRequest, image: string): Promise<void> {
    const name = projectImageName(namespace, image);
    if (!(await this.parts.list.read()).has(name)) {
      throw new TriremeError("NotFound", `${image} was not pushed for "${namespace}"; see \`tri image ls\``);
    }
    await this.parts.list.remove([name]);
  }

  /** Resolves a name in the order of an agent: the namespace's images, the cluster's, the node's, the registry. */
  async inspect(request: ProjectRequest, wanted: InspectRequest): Promise<Inspection> {
    const { namespace } = request;
    const { image, known, pull } = wanted;
    const owner = projectOfImage(image) ?? namespace;
    if (owner !== namespace) return { status: "missing", message: `it belongs to the namespace "${owner}"` };
    const listed = await this.parts.list.read();
    const name = [projectImageName(namespace, image), referenceOf(image)].find((one) => listed.has(one));
    if (name !== undefined) {
      const pushed = listed.get(name)!;
      const pin = pinnedImageName(namespace, image, pushed);
      if (known === pin && listed.get(pin) === pushed) return { status: "unchanged" };
      const body = { image: name, pushed, policy: "Never", secrets: [] } as const;
      const answer = await this.first(this.readyNodes(), (node) => this.inspectOn(node, request, body));
      return this.pin(request, wanted, answer);
    }
    const isByDigest = known?.includes("@") && (known === image || known.startsWith(`${image}@`));
    if (isByDigest && pull !== "always") return { status: "unchanged" };
    const answer = await this.inspectOnNodes(request, wanted);
    const { result } = answer;
    // A loaded image has its name only on the nodes that loaded it. Its pinned version outlasts them.
    const isPinned = known !== undefined && listed.has(known) && projectOfImage(known) === namespace;
    if (result.status === "missing" && isPinned && pull !== "always") return { status: "unchanged" };
    if (result.status !== "found") return result;
    if (!isLoaded(result)) return { status: "found", image: result.image };
    if (isPinned && known === pinnedImageName(namespace, image, result.manifest)) return { status: "unchanged" };
    // A loaded image has no registry, so it is pinned like a pushed one, unless each architecture may have its own.
    const canPin = architecturesOf(this.nodes()).length === 1;
    const claimOf = (one: VerifiedImage): string => (canPin ? one.manifest : JSON.stringify(one.image.config));
    if (!(await this.isConfirmed(request, wanted, answer.node, (other) => claimOf(other) === claimOf(result)))) {
      const fix = "push it with `tri image push`, load it onto a second node, or apply with `--pull`";
      const message = `only the node "${answer.node.metadata.name}" has this version, which was not pulled: ${fix}`;
      return { status: "missing", message };
    }
    return canPin ? this.pin(request, wanted, answer) : { status: "found", image: result.image };
  }

  /** Announces the blobs of an image. The first Ready node receives all pushes, since it has the earlier layers. */
  async begin(request: ProjectRequest, lease: string, blobs: Buffer): Promise<unknown> {
    return (await this.first(this.readyNodes(), (node) => this.send(node, request, "begin", blobs, { lease }))).result;
  }

  upload(request: ProjectRequest, query: { digest: string; offset: string }, data: Buffer): Promise<unknown> {
    // A node that has not received `begin` rejects the part, and the client begins again.
    const send = (node: Node) => this.send(node, request, "upload", data, query);
    return this.first(this.readyNodes(), send).then(({ result }) => result);
  }

  /** Names an uploaded image. Returns the number of nodes that have it. */
  async commit(request: ProjectRequest, image: string, digest: string): Promise<{ readonly nodes: number }> {
    const { node } = await this.first(this.readyNodes(), (one) => this.send(one, request, "commit", "", { digest }));
    return { nodes: await this.install(request, projectImageName(request.namespace, image), digest, node) };
  }

  private async inspectOnNodes(request: ProjectRequest, wanted: InspectRequest): Promise<Answer<Verified>> {
    const { architecture, image } = wanted;
    const pull = isBuiltInImage(image) ? "missing" : wanted.pull;
    const nodes = this.readyNodes(architecture);
    const secrets = await this.pullSecrets(request.namespace);
    if (pull !== "always") {
      // Prefer the version that the namespace runs: a pull could return a newer one, which the caller did not request.
      const running = this.nodesRunning(request.namespace, image);
      const isRunning = (node: Node): number => Number(running.has(node.metadata.name));
      for (const node of nodes.toSorted((a, b) => isRunning(b) - isRunning(a)).slice(0, MAX_NODES)) {
        const result = await this.lookUp(node, request, image, isRunning(node) ? secrets : []);
        if (result !== undefined) return { node, result };
      }
    }
    let answer: Answer<Verified> | undefined;
    for (const same of Map.groupBy(nodes, architectureOf).values()) {
      const body = { image, policy: POLICIES[pull], secrets };
      answer = await this.first(same, (node) => this.inspectOn(node, request, body));
      if (answer.result.status !== "missing" || !answer.result.message.includes("no match for platform")) break;
    }
    return answer!;
  }

  /**
   * Whether a second node has the same loaded image, or no other node could run it. Otherwise, one compromised node
   * could choose what a project runs on the others.
   */
  private async isConfirmed(
    request: ProjectRequest,
    { architecture, image }: InspectRequest,
    source: Node,
    isSame: (other: VerifiedImage) => boolean,
  ): Promise<boolean> {
    const others = this.readyNodes(architecture).filter(({ metadata }) => metadata.name !== source.metadata.name);
    for (const node of others.slice(0, MAX_NODES)) {
      const other = await this.lookUp(node, request, image, []);
      if (other !== undefined && isSame(other)) return true;
    }
    return others.length === 0;
  }

  /** Returns the image that a node has under a name, without a pull. */
  private async lookUp(
    node: Node,
    request: ProjectRequest,
    image: string,
    secrets: readonly Secret[],
  ): Promise<VerifiedImage | undefined> {
    const signal = AbortSignal.any([request.signal, AbortSignal.timeout(LOOKUP_MS)]);
    const body = { image, policy: "Never", secrets } as const;
    const result = await this.inspectOn(node, { ...request, signal }, body).catch(skipUnavailable);
    return result?.status === "found" ? result : undefined;
  }

  /** Throws ServiceUnavailable if the node reports another image, which the pods of all nodes would run. */
  private async inspectOn(node: Node, request: ProjectRequest, body: NodeInspectRequest): Promise<Verified> {
    const { image, policy, pushed } = body;
    const result = await this.send<NodeInspection>(node, request, "inspect", JSON.stringify(body));
    if (result.status === "pending" || result.status === "missing") return result;
    const verified = verifyImage(image, pushed, result as NodeImage);
    if (verified !== undefined && !(policy === "Always" && isLoaded(verified))) return verified;
    throw new TriremeError(
      "ServiceUnavailable",
      `node "${node.metadata.name}" has reported another image for ${image}`,
    );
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

  /** Lists an image whose blobs are on `source`, and copies it to the other nodes. Returns how many have it. */
  private async install(
    { namespace, signal }: ProjectRequest,
    name: string,
    digest: string,
    source: Node,
  ): Promise<number> {
    const { clock, list, log, post } = this.parts;
    const path = `${IMAGES_PATH}images?${new URLSearchParams({ name, digest }).toString()}`;
    await list.add(name, digest);
    await post(source, path, "", signal);
    let installed = 1;
    const queue = this.readyNodes().filter(({ metadata }) => metadata.name !== source.metadata.name);
    const release = this.replications.tryAcquire(namespace);
    if (release === undefined) return installed;
    const copy = async (): Promise<void> => {
      for (let node = queue.shift(); node !== undefined; node = queue.shift()) {
        try {
          await post(node, path, "", AbortSignal.timeout(COPY_MS));
          installed += 1;
        } catch (err) {
          log.warn("failed to copy a pushed image to a node", { image: name, node: node.metadata.name, err });
        }
      }
    };
    const done = Promise.all(Array.from({ length: PARALLEL_COPIES }, copy)).then(release);
    const timeout = Promise.withResolvers<void>();
    await Promise.race([done, timeout.promise]).finally(clock.after(REPLICATION_WAIT_MS, timeout.resolve));
    return installed;
  }

  /** Returns the response of the first node that is reachable and has the image API. */
  private async first<T>(nodes: readonly Node[], send: (node: Node) => Promise<T>): Promise<Answer<T>> {
    let failure: unknown;
    for (const node of nodes.slice(0, MAX_NODES)) {
      try {
        return { node, result: await send(node) };
      } catch (thrown) {
        skipUnavailable(thrown);
        // Report an older release only if all nodes run one.
        if (!hasCode(failure, "ServiceUnavailable")) failure = thrown;
      }
    }
    throw failure;
  }

  private async send<T>(
    node: Node,
    { namespace, signal }: ProjectRequest,
    operation: string,
    body: Buffer | string,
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
    const ready = this.nodes().filter(
      (node) => isNodeReady(node) && architectureOf(node) === (architecture ?? architectureOf(node)),
    );
    if (ready.length > 0) return ready;
    throw new TriremeError(
      "ServiceUnavailable",
      `no ${architecture ? `${architecture} ` : ""}node of the cluster is Ready`,
    );
  }

  private nodesRunning(namespace: string, image: string): Set<string | undefined> {
    const pods = [...this.parts.objects.cachedIn(PODS as Resource, namespace)] as Pod[];
    const using = pods.filter(({ spec }) => spec.containers.some((container) => container.image === image));
    return new Set(using.map(({ spec }) => spec.nodeName));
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

/** Whether only nodes have the content of a name that was not pushed. */
const isLoaded = ({ image }: VerifiedImage): boolean =>
  !image.reference.includes("@") && !isBuiltInImage(image.reference);

const architectureOf = ({ status }: Node): string | undefined => status?.nodeInfo?.architecture;

function architecturesOf(nodes: readonly Node[]): string[] {
  return [...new Set(nodes.flatMap((node) => architectureOf(node) ?? []))];
}

/** Rethrows an error, unless the node is unreachable or runs an older release. */
function skipUnavailable(thrown: unknown): undefined {
  if (!hasCode(thrown, "ServiceUnavailable") && !hasCode(thrown, "MethodNotAllowed")) throw thrown;
}
