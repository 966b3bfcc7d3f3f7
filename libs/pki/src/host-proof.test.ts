import { expect, it } from "vitest";
import { createSigningKey, publicKeyOf } from "./ca.ts";
import { createHostProof, decryptForHost, encryptForHost, isSignedByHost } from "./host-proof.ts";
import { hostIdOf } from "./node-identities.ts";

it("accepts only the message that the machine's own key has signed", async () => {
  const key = await createSigningKey();
  const own = createHostProof("a", key);
  const foreign = createHostProof("a", await createSigningKey());
  const isAccepted = (proof: typeof own): boolean => isSignedByHost(proof, hostIdOf(publicKeyOf(key)));
  expect(isAccepted(own)).toBe(true);
  const changes = [foreign, { message: "b" }, { signature: foreign.signature }, { signature: "!" }, { hostKey: "!" }];
  expect(changes.filter((change) => isAccepted({ ...own, ...change }))).toEqual([]);
});

it("encrypts a message for one host key, and only if that key has the expected id", async () => {
  const own = await createSigningKey();
  const other = await createSigningKey();
  const id = hostIdOf(publicKeyOf(own));
  const envelope = encryptForHost("secret", publicKeyOf(own).toString("base64"), id);
  expect(decryptForHost(envelope, own)).toBe("secret");
  expect(() => decryptForHost(envelope, other)).toThrow("authenticate");
  expect(() => decryptForHost({ ...envelope, data: btoa("public") }, own)).toThrow("authenticate");
  expect(() => encryptForHost("secret", publicKeyOf(other).toString("base64"), id)).toThrow(`not ${id}`);
});
