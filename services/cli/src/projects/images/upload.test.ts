import { randomBytes } from "node:crypto";
import { TriremeError } from "@trireme/base";
import type { ApiClient, RawOptions } from "@trireme/client";
import { expect, it } from "vitest";
import { createProgress } from "../../shared/progress.ts";
import { uploadBlobs } from "./upload.ts";

it.each([
  ["in one request", Infinity, 1],
  ["from where a broken request has ended", 3, 3],
])("sends a blob %s", async (_, breaksAt, expectedRequests) => {
  const content = randomBytes(3_000_000);
  const read = async (at: number, size: number) => content.subarray(at, at + size);
  const received: Buffer[] = [];
  let requests = 0;
  const raw = async (_method: string, _path: string, { chunks }: RawOptions) => {
    requests += 1;
    for await (const chunk of chunks?.() ?? []) {
      if (received.push(chunk) === breaksAt) throw new TriremeError("Unknown", "reset");
    }
    return { status: 200, body: JSON.stringify({ offset: Buffer.concat(received).length }) };
  };
  await uploadBlobs([{ digest: "d", size: content.length, read }], {
    client: { raw } as unknown as ApiClient,
    progress: createProgress(() => {}),
    name: "web",
    offsets: { d: 0 },
    pathOf: () => "/upload",
  });
  expect(Buffer.concat(received).equals(content)).toBe(true);
  expect(requests).toBe(expectedRequests);
});
