import { ManualClock } from "@trireme/base";
import { USERS_NAMESPACE } from "@trireme/contracts";
import { createSigningKey } from "@trireme/pki";
import { expect, it } from "vitest";
import type { ObjectStore } from "../../registry/object-store.ts";
import type { ConsistentReads } from "../../storage/consistent-reads.ts";
import type { CredentialRecords } from "../credential-records.ts";
import { tokenKeyFromPem } from "./jwt.ts";
import { TokenAuthority } from "./token-authority.ts";

it("authenticates a session without a quorum, until it expires", async () => {
  const key = tokenKeyFromPem(await createSigningKey(), "test");
  const clock = new ManualClock();
  const tokens = new TokenAuthority(
    { signing: key, verifying: new Map([[key.id, key]]) },
    { cached: () => ({ object: { metadata: { uid: "1" } } }) } as unknown as ObjectStore,
    { fresh: () => Promise.reject(new Error("no quorum")) } as unknown as ConsistentReads,
    { add: async () => {}, isRevoked: async () => false } as unknown as CredentialRecords,
    clock,
  );
  const grant = { user: { name: "alice", groups: [] }, expiresAt: clock.now() + 60_000 };
  const ofCertificate = await tokens.issueSession(grant);
  const subject = { namespace: USERS_NAMESPACE, serviceaccount: { name: "alice", uid: "1" } };
  const ofProject = await tokens.issueSession({ ...grant, subject });
  expect(await tokens.authenticate(ofCertificate)).toMatchObject({ user: grant.user });
  expect(await tokens.authenticate(ofProject, undefined, true)).toMatchObject({ user: grant.user });
  // Other requests must not be served to a user that another server has just removed.
  await expect(tokens.authenticate(ofProject)).rejects.toThrow("no quorum");
  clock.advance(60_000);
  expect(await tokens.authenticate(ofCertificate)).toEqual({ user: undefined, reason: "the credential has expired" });
});
