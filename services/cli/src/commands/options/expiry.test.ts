import { createCa, issue } from "@trireme/pki";
import { expect, it } from "vitest";
import { expiryWarning } from "./expiry.ts";

const DAY_MS = 86_400_000;
const NO_TLS = { ca: undefined, cert: undefined, key: undefined };

it("warns 30 days before the administrator's certificate expires", async () => {
  const { cert } = await issue({ ca: await createCa("ca"), cn: "admin", client: true });
  const after = (days: number) =>
    expiryWarning({ tls: { ...NO_TLS, cert }, token: undefined }, Date.now() + days * DAY_MS);
  expect([after(334), after(336)]).toEqual([undefined, expect.stringContaining("tri cluster kubeconfig --export")]);
});

it("warns 30 days before a token expires, unless it is temporary or no JWT", () => {
  const tokenOf = (days: number): string =>
    `a.${Buffer.from(JSON.stringify({ iat: 0, exp: days * 86_400 })).toString("base64url")}.c`;
  const after = (days: number, token: string) => expiryWarning({ tls: NO_TLS, token }, days * DAY_MS);
  expect(after(150, tokenOf(180))).toContain("the token of this kubeconfig expires at 1970-06-30T00:00:00Z");
  for (const warning of [after(149, tokenOf(180)), after(6, tokenOf(7)), after(1, "opaque")])
    expect(warning).toBeUndefined();
});
