import { createHash } from "node:crypto";
import { TriremeError } from "@trireme/base";
import { type InspectedImage, type NodeImage, isBuiltInImage } from "@trireme/contracts";

/** Maximum size of the returned configuration, which each revision of a project stores. */
const MAX_CONFIG_BYTES = 32 * 1024;

/** An image that was read from its blobs. */
export interface VerifiedImage {
  readonly status: "found";
  readonly image: InspectedImage;
  /** The digest of the manifest for the node's platform. */
  readonly manifest: string;
}

/** The fields of an index, a manifest or a configuration. Their types are not validated. */
interface Document {
  readonly manifests?: readonly {
    readonly digest?: string;
    readonly platform?: { readonly os?: string; readonly architecture?: string };
  }[];
  readonly architecture?: string;
  readonly config?: Readonly<Record<string, unknown>> | null;
}

/**
 * Reads an image from the blobs that a node has sent. Each blob must contain the digest of the next, so a node cannot
 * choose the configuration that belongs to a digest. A reference without a digest remains the node's claim.
 *
 * Returns undefined if the blobs are not those of `name`, or of the manifest `pushed`. Throws Invalid if the
 * configuration is too large.
 */
export function verifyImage(name: string, pushed: string | undefined, sent: NodeImage): VerifiedImage | undefined {
  const chain = readChain(sent.blobs);
  if (chain === undefined) return undefined;
  const { root, manifest, architectures, config: all } = chain;
  if ((pushed ?? name.split("@")[1] ?? root) !== root) return undefined;
  const { Volumes, ExposedPorts, User, Healthcheck } = all;
  // Built-in images differ between nodes, so no other node can confirm them. They have only ports.
  const config = isBuiltInImage(name)
    ? { ExposedPorts }
    : { Volumes, ExposedPorts, User, Healthcheck, ...postgresFields(all) };
  if (JSON.stringify(config).length > MAX_CONFIG_BYTES) {
    throw new TriremeError("Invalid", `the volumes, ports and health check exceed ${MAX_CONFIG_BYTES} bytes`);
  }
  const reference = sent.isPulled && !name.includes("@") && !isBuiltInImage(name) ? `${name}@${root}` : name;
  return { status: "found", image: { reference, architectures, config }, manifest };
}

/** Returns how an image with PGDATA starts, which decides whether it can have standbys. Other variables may be secret. */
function postgresFields({ Cmd, Entrypoint, Env }: Readonly<Record<string, unknown>>): object {
  const kept = [Env].flat().filter((one) => typeof one === "string" && /^(?:PGDATA|PG_MAJOR)=/.test(one));
  return kept.some((one) => String(one).startsWith("PGDATA=")) ? { Cmd, Entrypoint, Env: kept } : {};
}

/** Returns undefined if the blobs are malformed, or if one does not refer to the next. */
function readChain(encoded: readonly string[]) {
  try {
    const blobs = encoded.map((text) => Buffer.from(text, "base64"));
    const digests = blobs.map((blob) => `sha256:${createHash("sha256").update(blob).digest("hex")}`);
    const [configuration, manifest, ...indexes] = blobs
      .toReversed()
      .map((blob) => JSON.parse(String(blob)) as Document);
    const [id, ...children] = digests.toReversed();
    // An index also lists attestations, which have an empty configuration.
    const lists = ({ manifests }: Document, i: number): boolean =>
      manifests!.some(({ digest, platform }) => digest === children[i] && (platform?.os ?? "linux") === "linux");
    if (manifest!.config!.digest !== id || !indexes.every(lists)) return undefined;
    const variants = indexes.flatMap(({ manifests }) => manifests!);
    const others = variants.map(({ platform }) => platform?.os === "linux" && platform.architecture);
    const names = [configuration!.architecture, ...others].filter((one) => typeof one === "string" && one !== "");
    const architectures = [...new Set(names as string[])].toSorted();
    return { root: digests[0]!, manifest: children[0]!, architectures, config: configuration!.config ?? {} };
  } catch {
    return undefined;
  }
}
