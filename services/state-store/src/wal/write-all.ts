import type { FileHandle } from "node:fs/promises";

/** Writes at `position`, or else at the file's offset. On a full disk, a single write can succeed with fewer bytes. */
export async function writeAll(handle: FileHandle, bytes: Uint8Array, position?: number): Promise<void> {
  for (let done = 0; done < bytes.length;) {
    const at = position === undefined ? null : position + done;
    done += (await handle.write(bytes, done, bytes.length - done, at)).bytesWritten;
  }
}
