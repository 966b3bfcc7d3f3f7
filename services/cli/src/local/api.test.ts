import type { ApiClient } from "@trireme/client";
import { expect, it } from "vitest";
import { problemsOf } from "../errors/classify.ts";
import { tryGet } from "./api.ts";

function rejecting(message: string): ApiClient {
  const body = Buffer.from(JSON.stringify({ kind: "Status", reason: "Unauthorized", code: 401, message }));
  return { raw: () => ({ status: 401, body }) } as unknown as ApiClient;
}

it("does not take a revoked certificate for a cluster that is starting, and advises a new one", async () => {
  const revoked = rejecting("Unauthorized: invalid client certificate (the credential has been revoked)");
  const [problem] = problemsOf(await tryGet(revoked, "/readyz").catch((thrown: unknown) => thrown));
  expect(problem).toMatchObject({ id: "unauthorized", fix: expect.stringContaining("`tri kubeconfig --renew`") });
  expect(await tryGet(rejecting("Unauthorized"), "/readyz")).toBeUndefined();
});
