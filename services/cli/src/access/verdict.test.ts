import { TriremeError } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { expect, it } from "vitest";
import { isFailure, readVerdict } from "./verdict.ts";

it.each([
  ["ServiceUnavailable", true],
  ["NotFound", false],
] as const)("after the error %s, that the health is unknown is a failure: %s", async (code, expected) => {
  const reject = () => Promise.reject(new TriremeError(code, "no reports"));
  const client = { resource: () => ({ list: reject, get: reject }) } as unknown as ApiClient;
  const verdict = await readVerdict(client, undefined);
  expect([verdict.state, isFailure(verdict)]).toEqual(["Unknown", expected]);
});
