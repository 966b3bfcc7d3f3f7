import { TriremeError } from "@trireme/base";
import { createCa } from "@trireme/pki";
import { beforeAll, expect, it } from "vitest";
import type { Access } from "./access.ts";
import { createToken } from "./tokens.ts";

let ca = "";
beforeAll(async () => {
  ca = (await createCa("tokens")).cert;
});

/** Returns a fake API client that records Secret creations and responds with `results` in order. */
function clusterOf(results: readonly (TriremeError | undefined)[]): { access: Access; created: string[] } {
  const created: string[] = [];
  const create = async (secret: { metadata: { name: string } }): Promise<unknown> => {
    const error = results[created.length];
    created.push(secret.metadata.name);
    if (error !== undefined) throw error;
    return secret;
  };
  return {
    access: { ca, namespace: "default", client: { resource: () => ({ create }) } as unknown as Access["client"] },
    created,
  };
}

it("retries with another token after a lost response", async () => {
  const lost = new TriremeError("Unknown", "response lost");
  const { access, created } = clusterOf([lost, new TriremeError("Timeout", "no response"), undefined]);
  const token = await createToken(access, "node", 60_000);
  expect(new Set(created).size).toBe(3);
  expect(created[2]).toContain(token.split(".")[2]);
});

it("stops after the third attempt, and at once if the request is rejected", async () => {
  const busy = new TriremeError("ServiceUnavailable", "no quorum");
  const never = clusterOf([busy, busy, busy, undefined]);
  await expect(createToken(never.access, "node", 60_000)).rejects.toThrow("no quorum");
  expect(never.created).toHaveLength(3);
  const rejected = clusterOf([new TriremeError("Forbidden", "not you")]);
  await expect(createToken(rejected.access, "node", 60_000)).rejects.toThrow("not you");
  expect(rejected.created).toHaveLength(1);
});
