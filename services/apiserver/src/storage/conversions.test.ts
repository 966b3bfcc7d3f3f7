import type { ConversionWebhook } from "@trireme/api";
import { expect, it } from "vitest";
import { Conversions } from "./conversions.ts";

it("shares no result between the definition of a dry run and a stored one of the same generation", async () => {
  const conversions = new Conversions(async ({ config }, objects, apiVersion) =>
    objects.map((one) => ({ ...one, apiVersion, kind: config.url! })),
  );
  const object = { apiVersion: "a.io/v1", metadata: { name: "w" } };
  for (const url of ["staged", "stored"]) {
    const webhook: ConversionWebhook = { id: "uid-2", config: { url } };
    await conversions.prepare(webhook, [object], "a.io/v2");
    expect(conversions.lookup(webhook, object, "a.io/v2").kind).toBe(url);
  }
});
