import { expect, it } from "vitest";
import { NO_BYTES } from "./bytes.ts";
import { KVService, PutRequest } from "./gen/etcdserverpb/rpc.ts";

const { requestSerialize, requestDeserialize } = KVService.put;
const put = (key: string, lease = 0n): PutRequest => PutRequest.fromPartial({ key: Buffer.from(key), lease });

it("decodes fields as views of their message", () => {
  const bytes = requestSerialize(put("a"));
  const { key, value } = requestDeserialize(bytes);
  expect(key.toString()).toBe("a");
  expect(key.buffer).toBe(bytes.buffer);
  expect(value).toBe(NO_BYTES);
});

it("keeps messages apart, also after one that failed halfway", () => {
  const first = requestSerialize(put("first"));
  expect(() => requestSerialize(put("broken", 2n ** 70n))).toThrow("too large");
  const second = requestSerialize(put("second"));
  expect([first, second]).toEqual(["first", "second"].map((key) => Buffer.from(PutRequest.encode(put(key)).finish())));
});
