/** Uploaded files, in a folder that all backends share. Each is named after its content, so writers need no lock. */
import { createHash, randomUUID } from "node:crypto";
import { open, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type Reply, RequestError } from "../shared/http.ts";

export const MAX_UPLOAD_BYTES = 1024 * 1024;

/** Other files are served as downloads, so that none runs as a page of the blog. */
const SIGNATURES = { "image/png": "89504e47", "image/jpeg": "ffd8ff", "image/gif": "47494638" };

/** Returns the name of the file once both its content and its name are durable. */
export async function saveUpload(folder: string, content: Buffer): Promise<string> {
  const name = createHash("sha256").update(content).digest("hex");
  const temporary = join(folder, `.${randomUUID()}`);
  try {
    await writeFile(temporary, content);
    await sync(temporary);
    await rename(temporary, join(folder, name));
  } finally {
    await rm(temporary, { force: true });
  }
  await sync(folder);
  return name;
}

async function sync(path: string): Promise<void> {
  const file = await open(path);
  await file.sync().finally(() => file.close());
}

export async function readUpload(folder: string, name: string): Promise<Reply> {
  const missing = new RequestError(404, "There is no such file.");
  if (!/^[\da-f]{64}$/.test(name)) throw missing;
  const body = await readFile(join(folder, name)).catch((error: NodeJS.ErrnoException) => {
    throw error.code === "ENOENT" ? missing : error;
  });
  const [type] = Object.entries(SIGNATURES).find(([, start]) => body.toString("hex", 0, 4).startsWith(start)) ?? [];
  return { status: 200, body, type: type ?? "application/octet-stream" };
}
