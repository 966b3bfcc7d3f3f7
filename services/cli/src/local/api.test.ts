import { statusOf } from "@trireme/api";
import { type ErrorReason, TriremeError } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { expect, it } from "vitest";
import { problemsOf } from "../errors/classify.ts";
import { tryGet } from "./api.ts";

function rejecting(reason?: ErrorReason): ApiClient {
  const body = Buffer.from(JSON.stringify(statusOf(new TriremeError("Unauthorized", "rejected", { reason }))));
  return { raw: () => ({ status: 401, body }) } as unknown as ApiClient;
}

it("does not take a revoked certificate for a cluster that is starting, and advises a new one", async () => {
  const revoked = rejecting("CredentialRevoked");
  const [problem] = problemsOf(await tryGet(revoked, "/readyz").catch((thrown: unknown) => thrown));
  expect(problem).toMatchObject({ id: "unauthorized", fix: expect.stringContaining("`tri kubeconfig --renew`") });
  expect(await tryGet(rejecting(), "/readyz")).toBeUndefined();
});
