import { expect, it } from "vitest";
import { createSigningKey, publicKeyOf } from "./ca.ts";
import { createHostProof, isSignedByHost } from "./host-proof.ts";
import { hostIdOf } from "./node-identities.ts";

it("accepts only the message that the machine's own key has signed", async () => {
  const key = await createSigningKey();
  const [own, foreign] = [createHostProof("a", key), createHostProof("a", await createSigningKey())];
  const isAccepted = (proof: typeof own): boolean => isSignedByHost(proof, hostIdOf(publicKeyOf(key)));
  expect(isAccepted(own)).toBe(true);
  const changes = [foreign, { message: "b" }, { signature: foreign.signature }, { signature: "!" }, { hostKey: "!" }];
  expect(changes.filter((change) => isAccepted({ ...own, ...change }))).toEqual([]);
});
