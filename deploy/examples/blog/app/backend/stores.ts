/** The places that hold uploads: a folder that all backends share, and an S3 bucket. */
import { randomUUID } from "node:crypto";
import { open, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { AwsClient } from "aws4fetch";
import { setting } from "../shared/settings.ts";

export interface Store {
  /** Resolves once the file is durable. */
  write(name: string, content: Buffer): Promise<void>;
  /** Returns undefined if there is no such file. */
  read(name: string): Promise<Buffer | undefined>;
}

/** Below the timeout of the frontend's nginx. */
const BUCKET_TIMEOUT_MS = 10_000;

/**
 * Returns the stores that the environment names. A site that moves to a bucket has both. The bucket is first, so a new
 * file of the folder is always in the bucket too.
 */
export function openStores(): Store[] {
  const { S3_URL: url, UPLOADS: folder } = process.env;
  if (!url) return [folderStore(setting("UPLOADS"))];
  return folder ? [bucketStore(url), folderStore(folder)] : [bucketStore(url)];
}

export function folderStore(folder: string): Store {
  return {
    async write(name, content) {
      const temporary = join(folder, `.${randomUUID()}`);
      try {
        await writeFile(temporary, content);
        await sync(temporary);
        await rename(temporary, join(folder, name));
      } finally {
        await rm(temporary, { force: true });
      }
      await sync(folder);
    },
    read: (name) =>
      readFile(join(folder, name)).catch((error: NodeJS.ErrnoException) => {
        if (error.code !== "ENOENT") throw error;
        return undefined;
      }),
  };
}

async function sync(path: string): Promise<void> {
  const file = await open(path);
  await file.sync().finally(() => file.close());
}

/** `url` includes the name of the bucket. */
function bucketStore(url: string): Store {
  const client = new AwsClient({
    service: "s3",
    region: setting("AWS_REGION"),
    accessKeyId: setting("AWS_ACCESS_KEY_ID"),
    secretAccessKey: setting("AWS_SECRET_ACCESS_KEY"),
    retries: 2,
  });
  async function send(method: "GET" | "PUT", name: string, body: Buffer | null = null): Promise<Buffer | undefined> {
    const signal = AbortSignal.timeout(BUCKET_TIMEOUT_MS);
    const response = await client.fetch(`${url}/${name}`, { method, body, signal });
    const content = Buffer.from(await response.arrayBuffer());
    if (method === "GET" && response.status === 404) return undefined;
    if (!response.ok) throw new Error(`the bucket returned ${response.status}: ${content.toString()}`);
    return content;
  }
  return {
    write: async (name, content) => void (await send("PUT", name, content)),
    read: (name) => send("GET", name),
  };
}
