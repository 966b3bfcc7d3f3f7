import { describe, expect, it } from "vitest";
import { parseManifest, referenceLabels } from "./manifest.ts";

const digest = (digit: string): string => `sha256:${digit.repeat(64)}`;

describe("parseManifest", () => {
  it("returns the blobs, which containerd finds by labels of the manifest", () => {
    const [config, ...layers] = ["1", "2", "3"].map((digit) => ({ digest: digest(digit), size: 1 }));
    const parts = { config, layers };
    const manifest = parseManifest(Buffer.from(JSON.stringify(parts)));
    expect(manifest).toEqual({ ...parts, mediaType: "application/vnd.oci.image.manifest.v1+json" });
    expect(Object.values(referenceLabels(manifest))).toEqual(["1", "2", "3"].map(digest));
  });

  it("rejects more layers than a node can check in time", () => {
    const config = { digest: digest("1"), size: 1 };
    const text = JSON.stringify({ config, layers: Array.from({ length: 2001 }, () => config) });
    expect(() => parseManifest(Buffer.from(text))).toThrow("too many layers");
  });

  it.each(["", "null", "{}", '{"config":{"digest":"x"},"layers":[]}', `{"config":{"digest":"${digest("1")}"}}`])(
    "rejects %s",
    (text) => expect(() => parseManifest(Buffer.from(text))).toThrow(/the image manifest/),
  );
});
