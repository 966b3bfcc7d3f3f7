import { writeSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { onTestFinished, vi } from "vitest";

/** Makes each write to a file handle store at most five bytes, until the test ends. */
export async function shortenWrites(): Promise<void> {
  await using handle = await open(import.meta.filename);
  const spy = vi.spyOn(Object.getPrototypeOf(handle) as { write: typeof write }, "write").mockImplementation(write);
  onTestFinished(() => spy.mockRestore());
}

function write(this: FileHandle, bytes: Uint8Array, offset = 0, length = bytes.length - offset, position?: number) {
  return Promise.resolve({ bytesWritten: writeSync(this.fd, bytes, offset, Math.min(length, 5), position) });
}
