import { randomBytes } from "node:crypto";
import { CONFIGMAPS, type ConfigMap } from "@trireme/api";
import { hasCode, sleep } from "@trireme/base";
import type { ApiClient, ResourceClient } from "@trireme/client";
import { adminClient } from "../e2e/following-client.ts";

/** A fixed number of objects keeps the size of the data constant. */
const OBJECTS = 60;
const INTERVAL_MS = 1000;
/** Random data in each write, which fills the history. */
const PADDING_BYTES = 3072;

/** Writes an increasing number to one of several ConfigMaps each second, and verifies each before overwriting it. */
export class Writer {
  acknowledged = 0;
  failed = 0;
  private readonly client: ApiClient;
  private readonly maps: ResourceClient<ConfigMap>;
  /** The last acknowledged number of each object. A failed write may have stored a higher one. */
  private readonly written = new Map<string, number>();
  private readonly lost = new Set<number>();
  private readonly running: Promise<void>;
  private stopped = false;

  private constructor(client: ApiClient) {
    this.client = client;
    this.maps = client.resource<ConfigMap>(CONFIGMAPS, "default");
    this.running = this.run();
  }

  static async start(): Promise<Writer> {
    return new Writer(await adminClient());
  }

  /** Verifies all objects, and returns how many acknowledged writes were found missing since the start. */
  async countLost(): Promise<number> {
    for (const name of this.written.keys()) await this.verify(name);
    return this.lost.size;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.stopped = true;
    await this.running;
    this.client.close();
  }

  private async run(): Promise<void> {
    for (let number = 0; !this.stopped; number++) {
      const write = this.write(`soak-${number % OBJECTS}`, number).catch(() => (this.failed += 1));
      await Promise.all([write, sleep(INTERVAL_MS)]);
    }
  }

  private async write(name: string, number: number): Promise<void> {
    await this.verify(name);
    const data = { number: String(number), padding: randomBytes(PADDING_BYTES).toString("base64") };
    const body = { apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data };
    await this.maps.patch(name, { type: "apply", fieldManager: "soak", body });
    this.written.set(name, number);
    this.acknowledged += 1;
  }

  private async verify(name: string): Promise<void> {
    const expected = this.written.get(name);
    if (expected === undefined) return;
    try {
      if (Number((await this.maps.get(name)).data?.["number"] ?? -1) < expected) this.lost.add(expected);
    } catch (thrown) {
      if (!hasCode(thrown, "NotFound")) throw thrown;
      this.lost.add(expected);
    }
  }
}
