import { type ErrorCode, TriremeError, errorFrom, hasCode, sleep } from "@trireme/base";
import { type ApiClient, errorFromResponse } from "@trireme/client";
import {
  IMAGE_API_PATH,
  type InspectRequest,
  type Inspection,
  MAX_BLOB_PART,
  type ProjectImageList,
} from "@trireme/contracts";
import { type Progress, formatBytes } from "../../shared/progress.ts";
import type { ArchivedImage } from "./image-archive.ts";
import { type PushResult, checkPushName } from "./push.ts";

/** Longer than the timeout of an apiserver, whose error is the more precise one. */
const REQUEST_MS = 70_000;
/** Maximum duration of an inspection, which may pull the image. */
const INSPECT_MS = 3_600_000;
/** Attempts per request, and per push. An apiserver or an agent may restart meanwhile. */
const ATTEMPTS = 10;
const RETRY_MS = 500;
const TRANSIENT: readonly ErrorCode[] = ["Unknown", "ServiceUnavailable", "Timeout", "TooManyRequests"];
/** Interval between progress reports of an upload. */
const REPORT_MS = 3_000;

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

  /** Uploads the blobs that the namespace has not sent before, and names the image. Resumes an interrupted push. */
  async push(image: ArchivedImage, name: string, progress: Progress): Promise<PushResult> {
    checkPushName(name);
    for (let attempt = 1; ; attempt++) {
      try {
        const sent = await this.upload(image, name, progress);
        const { nodes } = await this.post<{ nodes: number }>("commit", { name, digest: image.manifest.digest });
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
    const total = missing.reduce((sum, { digest, size }) => sum + size - offsets[digest]!, 0);
    let sentBytes = 0;
    let reportedAt = performance.now();
    for (const { digest, read, size } of missing) {
      for (let offset = offsets[digest]!; offset < size;) {
        const data = await read(offset, MAX_BLOB_PART);
        ({ offset } = await this.post<{ offset: number }>("upload", { digest, offset: String(offset) }, data));
        sentBytes += data.length;
        if (performance.now() - reportedAt < REPORT_MS) continue;
        reportedAt = performance.now();
        progress.tick(`${name}: sent ${formatBytes(sentBytes)} of ${formatBytes(total)}`);
      }
    }
    progress.tick();
    return { sentBytes, sentLayers: layers.filter(({ digest }) => digest in offsets).length };
  }

  private async post<T>(operation: string, query: Record<string, string> = {}, body: Buffer | string = ""): Promise<T> {
    const parameters = new URLSearchParams({ ...query, namespace: this.namespace });
    const path = `${IMAGE_API_PATH}/${operation}?${parameters.toString()}`;
    const options = { body, headers: { "content-type": "application/octet-stream" }, timeoutMs: REQUEST_MS };
    for (let attempt = 1; ; attempt++) {
      try {
        const response = await this.client.raw("POST", path, options);
        if (response.status === 200) return JSON.parse(response.body.toString()) as T;
        throw errorFromResponse(response.status, response.body);
      } catch (thrown) {
        if (!TRANSIENT.includes(errorFrom(thrown).code) || attempt === ATTEMPTS) throw thrown;
      }
      await sleep(RETRY_MS);
    }
  }
}
