import { describe, expect, it } from "vitest";
import { parseImageList } from "./images.ts";

describe("parseImageList", () => {
  it("returns the digest of each image", () => {
    const text = `REF TYPE DIGEST SIZE PLATFORMS LABELS
trireme.local/hello:1 application/vnd.oci.image.manifest.v1+json sha256:${"a".repeat(64)} 2.0 MiB linux/amd64 io.cri-containerd.image=managed
`;
    expect([...parseImageList(text)]).toEqual([["trireme.local/hello:1", `sha256:${"a".repeat(64)}`]]);
    expect(parseImageList("").size).toBe(0);
  });
});
