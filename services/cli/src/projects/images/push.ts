import { NODES, type Node, isNodeReady } from "@trireme/api";
import { TriremeError, errorFrom } from "@trireme/base";
import { type ApiClient, addPushedImage } from "@trireme/client";
import { IMAGES_PATH, isImageName, referenceOf } from "@trireme/contracts";
import type { Progress } from "../../shared/progress.ts";
import type { ArchivedImage, Blob } from "./image-archive.ts";
import { postBytes, uploadBlobs } from "./upload.ts";

/** Timeout for a node to copy an image from its peers. */
const COPY_MS = 900_000;

/** Number of nodes that copy an image concurrently. Each node that finishes becomes a source for the rest. */
const PARALLEL_COPIES = 4;

/** A node that did not receive the image. It copies the image on demand when a pod needs it. */
interface NodeFailure {
  readonly node: string;
  readonly reason: string;
}

export interface PushResult {
  readonly layers: number;
  readonly sentLayers: number;
  readonly sentBytes: number;
  /** Number of nodes with the image. */
  readonly nodes: number;
  readonly failures: readonly NodeFailure[];
}

interface NodeContent {
  readonly node: string;
  /** Blobs missing on the node: maps each digest to the number of bytes received so far. */
  readonly lacks: Readonly<Record<string, number>>;
}

export interface PushOptions {
  readonly client: ApiClient;
  readonly nodes: readonly Node[];
  readonly progress: Progress;
  /** Leaves the image's entry in the list unchanged, so that an image of a deleted namespace is still only kept. */
  readonly isListed?: boolean;
}

/** Returns the nodes of a cluster. Throws if none is Ready. */
export async function readNodes(client: ApiClient): Promise<readonly Node[]> {
  const { items } = await client.resource<Node>(NODES).list();
  if (items.some(isNodeReady)) return items;
  throw new TriremeError("ServiceUnavailable", "cannot push: no node of the cluster is Ready");
}

export function architecturesOf(nodes: readonly Node[]): string[] {
  return [...new Set(nodes.flatMap(({ status }) => status?.nodeInfo?.architecture ?? []))];
}

export function checkPushName(name: string): void {
  if (isImageName(name) && !name.includes("@")) return;
  throw new TriremeError("BadRequest", `invalid image name "${name}": must be NAME[:TAG]`, {
    fix: "set it with --name",
  });
}

/**
 * Uploads the blobs that are missing cluster-wide to one node, registers the image as pushed, and replicates it to the
 * remaining nodes. Idempotent: pushing again resumes an interrupted push.
 */
export async function pushImage(image: ArchivedImage, name: string, options: PushOptions): Promise<PushResult> {
  checkPushName(name);
  const { config, layers, manifest } = image;
  const blobs = new Map([...layers, config, manifest].map((blob) => [blob.digest, blob]));
  const { found, failures } = await findMissing([...blobs.values()], manifest.digest, options);
  const sizeOf = ({ lacks }: NodeContent): number =>
    Object.keys(lacks).reduce((sum, digest) => sum + (blobs.get(digest)?.size ?? 0), 0);
  const [target, ...others] = found.toSorted((a, b) => sizeOf(a) - sizeOf(b));
  if (target === undefined) {
    throw new TriremeError(
      "ServiceUnavailable",
      `failed to push the image to any node; first error: ${failures[0]?.node}: ${failures[0]?.reason}`,
    );
  }
  const unknown = [...blobs.values()].filter(({ digest }) => found.every(({ lacks }) => digest in lacks));
  const sentBytes = await uploadBlobs(unknown, {
    ...options,
    name,
    offsets: target.lacks,
    pathOf: ({ digest, size }, offset) =>
      agentPath(target.node, `blobs/${digest}?lease=${manifest.digest}&offset=${offset}&size=${size}`),
  });
  const full = referenceOf(name);
  if (!options.isListed) await addPushedImage(options.client, full, manifest.digest);
  const install = (node: string): Promise<unknown> =>
    options.progress.step(`${name}: ${node}`, () => installImage(options.client, node, full, manifest.digest));
  await install(target.node);
  const nodes = [target.node];
  const queue = others.map(({ node }) => node);
  const worker = async (): Promise<void> => {
    for (let node = queue.shift(); node !== undefined; node = queue.shift()) {
      try {
        await install(node);
        nodes.push(node);
      } catch (thrown) {
        failures.push({ node, reason: errorFrom(thrown).message });
      }
    }
  };
  await Promise.all(Array.from({ length: PARALLEL_COPIES }, worker));
  const sentLayers = layers.filter((layer) => unknown.includes(layer)).length;
  return { layers: layers.length, sentLayers, sentBytes, nodes: nodes.length, failures };
}

/** Copies a listed image to a node from the others. Throws NotFound, or ServiceUnavailable if an unreachable node may have it. */
export function installImage(client: ApiClient, node: string, name: string, digest: string): Promise<unknown> {
  return post(client, node, `images?name=${encodeURIComponent(name)}&digest=${digest}`, "", COPY_MS);
}

/** Returns the blobs that each Ready node lacks. A node without room for them is a failure. */
async function findMissing(
  blobs: readonly Blob[],
  lease: string,
  { client, nodes }: PushOptions,
): Promise<{ readonly found: readonly NodeContent[]; readonly failures: NodeFailure[] }> {
  const announced = JSON.stringify(blobs.map(({ digest, size }) => ({ digest, size })));
  const found: NodeContent[] = [];
  const failures: NodeFailure[] = [];
  const check = async (node: Node): Promise<void> => {
    const { name } = node.metadata;
    try {
      if (!isNodeReady(node)) throw new TriremeError("ServiceUnavailable", "not Ready");
      found.push({ node: name, lacks: await post(client, name, `blobs?lease=${lease}`, announced) });
    } catch (thrown) {
      failures.push({ node: name, reason: errorFrom(thrown).message });
    }
  };
  await Promise.all(nodes.map(check));
  return { found, failures };
}

/** Sends a request to the agent of a node. */
function post<T>(client: ApiClient, node: string, path: string, body: string, timeoutMs = 30_000): Promise<T> {
  return postBytes(client, agentPath(node, path), { body, timeoutMs });
}

function agentPath(node: string, path: string): string {
  return `/api/v1/nodes/${encodeURIComponent(node)}/proxy${IMAGES_PATH}${path}`;
}
