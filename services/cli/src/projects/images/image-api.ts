import { TriremeError, hasCode } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { IMAGE_API_PATH, type InspectRequest, type Inspection, type ProjectImageList } from "@trireme/contracts";
import type { Progress } from "../../shared/progress.ts";
import type { ArchivedImage } from "./image-archive.ts";
import { type PushResult, checkPushName } from "./push.ts";
import { ATTEMPTS, pauseOrThrow, postBytes, uploadBlobs } from "./upload.ts";

/** Maximum duration of an inspection, which may pull the image. */
const INSPECT_MS = 3_600_000;

/** The client for the images of one namespace. All operations are idempotent. */
export class ImageApi {
  readonly namespace: string;
  private readonly client: ApiClient;

  constructor(client: ApiClient, namespace: string) {
    this.client = client;
    this.namespace = namespace;
  }

  list(): Promise<ProjectImageList> {
    return this.post("list");
  }

  /** Throws NotFound. */
  async remove(name: string): Promise<void> {
    await this.post("remove", { name });
  }

  /** Gives a name to a pinned version of another namespace's image. */
  async copy(source: string, name: string): Promise<void> {
    await this.post("copy", { source, name });
  }

  /** Inspects an image, and reports the progress of its pull. The result is not `pending`. */
  async inspect(request: InspectRequest, progress: Progress): Promise<Inspection> {
    const deadline = performance.now() + INSPECT_MS;
    while (performance.now() < deadline) {
      const result = await this.post<Inspection>("inspect", {}, JSON.stringify(request));
      progress.tick(result.status === "pending" ? `${request.image}: ${result.message}` : undefined);
      if (result.status !== "pending") return result;
    }
    throw new TriremeError("Timeout", `timed out pulling ${request.image}`);
  }

  /** Returns the sizes of those blobs that the namespace's images already have, by digest. */
  sizes(digests: readonly string[]): Promise<Readonly<Record<string, number>>> {
    return this.post("sizes", {}, JSON.stringify(digests));
  }

  /** Uploads the blobs that the namespace has not sent before, and names the image. Resumes an interrupted push. */
  async push(image: ArchivedImage, names: readonly string[], progress: Progress): Promise<PushResult> {
    for (const name of names) checkPushName(name);
    const { digest } = image.manifest;
    for (let attempt = 1; ; attempt++) {
      try {
        const sent = await this.upload(image, names[0]!, progress);
        let nodes = 0;
        for (const name of names) ({ nodes } = await this.post<{ nodes: number }>("commit", { name, digest }));
        return { ...sent, layers: image.layers.length, nodes, failures: [] };
      } catch (thrown) {
        // The agent has restarted, or another node receives the images now.
        if (!hasCode(thrown, "Conflict") || attempt === ATTEMPTS) throw thrown;
      }
    }
  }

  private async upload(
    { config, layers, manifest }: ArchivedImage,
    name: string,
    progress: Progress,
  ): Promise<Pick<PushResult, "sentBytes" | "sentLayers">> {
    const blobs = [...new Map([...layers, config, manifest].map((blob) => [blob.digest, blob])).values()];
    const announced = JSON.stringify(blobs.map(({ digest, size }) => ({ digest, size })));
    const offsets = await this.post<Record<string, number>>("begin", { lease: manifest.digest }, announced);
    const missing = blobs.filter(({ digest }) => digest in offsets);
    const sentBytes = await uploadBlobs(missing, {
      client: this.client,
      progress,
      name,
      offsets,
      pathOf: ({ digest }, offset) => this.pathOf("upload", { digest, offset: String(offset) }),
    });
    return { sentBytes, sentLayers: layers.filter(({ digest }) => digest in offsets).length };
  }

  private async post<T>(operation: string, query: Record<string, string> = {}, body = ""): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await postBytes<T>(this.client, this.pathOf(operation, query), { body });
      } catch (thrown) {
        await pauseOrThrow(thrown, attempt);
      }
    }
  }

  private pathOf(operation: string, query: Record<string, string>): string {
    const parameters = new URLSearchParams({ ...query, namespace: this.namespace });
    return `${IMAGE_API_PATH}/${operation}?${parameters.toString()}`;
  }
}
