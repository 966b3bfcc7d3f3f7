/** Uploaded files. Each is named after its content, so writers need no lock. */
import { createHash } from "node:crypto";
import { type Reply, RequestError } from "../shared/http.ts";
import type { Store } from "./stores.ts";

export const MAX_UPLOAD_BYTES = 1024 * 1024;

/** Other files are served as downloads, so that none runs as a page of the blog. */
const SIGNATURES = { "image/png": "89504e47", "image/jpeg": "ffd8ff", "image/gif": "47494638" };

/** Returns the name of the file once it is durable in every store. */
export async function saveUpload(stores: readonly Store[], content: Buffer): Promise<string> {
  const name = createHash("sha256").update(content).digest("hex");
  for (const store of stores) await store.write(name, content);
  return name;
}

/** Serves a file from the first store that has it. */
export async function readUpload(stores: readonly Store[], name: string): Promise<Reply> {
  const missing = new RequestError(404, "There is no such file.");
  if (!/^[\da-f]{64}$/.test(name)) throw missing;
  for (const store of stores) {
    const body = await store.read(name);
    if (body !== undefined) return { status: 200, body, type: typeOf(body) };
  }
  throw missing;
}

function typeOf(content: Buffer): string {
  const [type] = Object.entries(SIGNATURES).find(([, start]) => content.toString("hex", 0, 4).startsWith(start)) ?? [];
  return type ?? "application/octet-stream";
}
