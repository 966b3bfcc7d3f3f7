import { TriremeError } from "@trireme/base";
import { expect, it } from "vitest";
import { isTransient } from "./follow.ts";

it("repeats a request to a busy server, and not one to a full store", () => {
  expect(isTransient(new TriremeError("TooManyRequests", "busy"))).toBe(true);
  expect(isTransient(new TriremeError("TooManyRequests", "full", { reason: "StoreFull" }))).toBe(false);
});
