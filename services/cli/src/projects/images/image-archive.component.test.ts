import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, truncateSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { type ArchivedImage, ImageArchive } from "./image-archive.ts";

const digestOf = (content: string): string => `sha256:${createHash("sha256").update(content).digest("hex")}`;

/** Docker names files by digest, which makes their paths too long for a tar header. */
const LONG = "0123456789abcdef".repeat(7);

describe("ImageArchive", () => {
  let dir: string;
  beforeEach(() => (dir = mkdtempSync("/tmp/image-archive-")));
  afterEach(() => rmSync(dir, { recursive: true }));

  const write = (path: string, content: string | object): string => {
    const text = typeof content === "string" ? content : JSON.stringify(content);
    mkdirSync(dirname(join(dir, "files", path)), { recursive: true });
    writeFileSync(join(dir, "files", path), text);
    return text;
  };
  /** Writes a blob of an OCI archive and returns its descriptor. */
  const blob = (content: string | object) => {
    const text = typeof content === "string" ? content : JSON.stringify(content);
    write(`blobs/${digestOf(text).replace(":", "/")}`, text);
    return { digest: digestOf(text), size: text.length };
  };
  const read = async (format: string, architectures = ["amd64"]): Promise<readonly ArchivedImage[]> => {
    const file = join(dir, "image.tar");
    execFileSync("tar", ["-C", join(dir, "files"), `--format=${format}`, "-cf", file, "."]);
    const archive = await ImageArchive.open(file);
    try {
      const images = await archive.images(architectures);
      for (const { config, layers, manifest } of images) {
        for (const { digest, read: readPart, size } of [config, manifest, ...layers]) {
          expect(digestOf((await readPart(0, size + 1)).toString())).toBe(digest);
        }
      }
      return images;
    } finally {
      await archive.close();
    }
  };

  it.each(["gnu", "pax"])("reads the format of docker save (%s tar)", async (format) => {
    const config = write(`${LONG}.json`, { architecture: "amd64", rootfs: { diff_ids: [] } });
    write(`${LONG}/layer.tar`, "first layer");
    mkdirSync(join(dir, "files/second"));
    symlinkSync(`../${LONG}/layer.tar`, join(dir, "files/second/layer.tar"));
    const layers = [`${LONG}/layer.tar`, "second/layer.tar"];
    write("manifest.json", [{ Config: `${LONG}.json`, RepoTags: ["shop:1"], Layers: layers }]);
    const [image] = await read(format);
    expect(image).toMatchObject({ names: ["shop:1"], architecture: "amd64", config: { digest: digestOf(config) } });
    expect(image!.layers.map(({ digest }) => digest)).toEqual(layers.map(() => digestOf("first layer")));
    await expect(read(format, ["arm64"])).rejects.toThrow("the image is for amd64, but the nodes are arm64");
  });

  it("reads OCI archives, and selects the platform of the nodes", async () => {
    const manifestOf = (architecture: string) => {
      const manifest = { config: blob({ architecture }), layers: [blob(`layer for ${architecture}`)] };
      return { ...blob(manifest), platform: { architecture, os: "linux" } };
    };
    const manifests = [manifestOf("arm64"), manifestOf("amd64"), { digest: digestOf("absent"), size: 1 }];
    const annotations = { "org.opencontainers.image.ref.name": "shop:1" };
    write("index.json", { manifests: [{ ...blob({ manifests }), annotations }] });
    const [image] = await read("gnu");
    expect(image).toMatchObject({ names: ["shop:1"], architecture: "amd64" });
    expect(image!.layers.map(({ digest }) => digest)).toEqual([digestOf("layer for amd64")]);
    await expect(read("gnu", ["s390x"])).rejects.toThrow("the image is for arm64, amd64, but the nodes are s390x");
  });

  it.each([
    ["its subject", { annotations: { "io.containerd.manifest.subject": digestOf("image") } }, "application/json"],
    ["its platform", { platform: { architecture: "unknown", os: "unknown" } }, "application/json"],
    ["its layers", {}, "application/vnd.in-toto+json"],
  ])("skips an attestation in index.json, which it recognizes by %s", async (_, fields, mediaType) => {
    const image = blob({ config: blob({ architecture: "amd64" }), layers: [blob("layer")] });
    const attestation = blob({ config: blob({ architecture: "unknown" }), layers: [{ ...blob("{}"), mediaType }] });
    const annotations = { "io.containerd.image.name": "shop:1" };
    write("index.json", {
      manifests: [
        { ...image, annotations },
        { ...attestation, ...fields },
      ],
    });
    expect(await read("gnu")).toMatchObject([{ names: ["shop:1"], manifest: { digest: image.digest } }]);
  });

  it.each([
    ["has no manifest", () => write("file", "x"), "neither index.json (OCI) nor manifest.json"],
    [
      "is incomplete",
      () => write("manifest.json", [{ Config: "gone.json", RepoTags: null, Layers: [] }]),
      "it has no gone.json",
    ],
  ])("rejects an archive that %s", async (_, prepare, message) => {
    prepare();
    await expect(read("gnu")).rejects.toThrow(message);
  });

  it("rejects a truncated archive", async () => {
    write("file", "x".repeat(2000));
    execFileSync("tar", ["-cf", join(dir, "cut"), "-C", join(dir, "files"), "file"]);
    truncateSync(join(dir, "cut"), 1024);
    await expect(ImageArchive.open(join(dir, "cut"))).rejects.toThrow("truncated or damaged");
  });

  it("rejects other files", async () => {
    writeFileSync(join(dir, "text"), "x".repeat(1000));
    await expect(ImageArchive.open(join(dir, "text"))).rejects.toThrow("not a tar archive");
  });
});
