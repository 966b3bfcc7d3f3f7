import { TriremeError } from "@trireme/base";

/** Response body encoding. */
export type Encoding = "json" | "yaml" | "protobuf";

export const MEDIA_TYPES: Readonly<Record<Encoding, string>> = {
  json: "application/json",
  yaml: "application/yaml",
  protobuf: "application/vnd.kubernetes.protobuf",
};

/** The kind that a client requests objects to be converted to. */
type Conversion = "Table" | "PartialObjectMetadata" | "PartialObjectMetadataList";

/** Response format. */
export interface Format {
  readonly encoding: Encoding;
  /** The kind to convert the response to, if any. */
  readonly as: Conversion | undefined;
  /** apiVersion of the converted object. */
  readonly apiVersion: "meta.k8s.io/v1" | "meta.k8s.io/v1beta1";
  /** Whether lists and watches omit `metadata.managedFields`, as requested by `drop=metadata.managedFields`. */
  readonly dropsManagedFields?: boolean;
}

export const PLAIN: Format = { encoding: "json", as: undefined, apiVersion: "meta.k8s.io/v1" };

/**
 * Negotiates the response format from `Accept`. Throws NotAcceptable. JSON is chosen over protobuf whenever the client
 * accepts both, because stored objects cache their JSON. Tables are considered only if `hasTable` is true.
 */
export function formatOf(accept: string | undefined, hasTable = true): Format {
  const formats = formatsIn(accept).filter(({ as }) => hasTable || as !== "Table");
  const [first] = formats;
  if (first === undefined) throw notAcceptable(Object.values(MEDIA_TYPES));
  return formats.find(({ encoding, as }) => encoding === "json" && as === first.as) ?? first;
}

/** Like {@link formatOf} for a watch. YAML watches are not supported, as in Kubernetes. */
export function watchFormatOf(accept: string | undefined): Format {
  const format = formatOf(accept);
  if (format.encoding !== "yaml") return format;
  throw notAcceptable([MEDIA_TYPES.json, MEDIA_TYPES.protobuf].map((type) => `${type};stream=watch`));
}

/** Returns the encoding for an error response. Prefers JSON and also falls back to it. */
export function errorEncodingOf(accept: string | undefined): Encoding {
  const encodings = formatsIn(accept).map(({ encoding }) => encoding);
  return encodings.includes("json") ? "json" : (encodings[0] ?? "json");
}

function notAcceptable(supported: readonly string[]): TriremeError {
  return new TriremeError("NotAcceptable", `only the following media types are accepted: ${supported.join(", ")}`);
}

/** Returns the supported formats in `Accept`, the preferred one first. */
function formatsIn(accept: string | undefined): readonly Format[] {
  if (accept === undefined || accept.trim() === "") return [PLAIN];
  const ranges = accept.split(",").map((range) => {
    const [type = "", ...params] = range.split(";").map((part) => part.trim());
    const of = new Map(params.map((param) => param.split("=").map((part) => part.trim()) as [string, string]));
    return { type: type.toLowerCase(), of, quality: Number(of.get("q") ?? 1) };
  });
  return ranges
    .filter(({ quality }) => quality > 0)
    .toSorted((a, b) => b.quality - a.quality)
    .flatMap(({ type, of }) => formatOfRange(type, of) ?? []);
}

function formatOfRange(type: string, params: ReadonlyMap<string, string>): Format | undefined {
  const isAny = type === "*/*" || type === "application/*";
  const encoding = isAny ? "json" : (["json", "yaml", "protobuf"] as const).find((one) => MEDIA_TYPES[one] === type);
  if (encoding === undefined || (params.get("stream") ?? "watch") !== "watch") return undefined;
  const as = params.get("as");
  const drop = params.get("drop") === "metadata.managedFields" ? { dropsManagedFields: true } : {};
  if (as === undefined) return { ...PLAIN, encoding, ...drop };
  const version = params.get("v");
  if (params.get("g") !== "meta.k8s.io" || (version !== "v1" && version !== "v1beta1")) return undefined;
  // As in Kubernetes, Tables have no protobuf encoding.
  const isSupported =
    as === "Table" ? encoding !== "protobuf" : as === "PartialObjectMetadata" || as === "PartialObjectMetadataList";
  return isSupported ? { encoding, as: as as Conversion, apiVersion: `meta.k8s.io/${version}`, ...drop } : undefined;
}

/** Whether `Accept` includes the aggregated discovery document. */
export function wantsAggregatedDiscovery(accept: string | undefined): boolean {
  return (accept ?? "")
    .split(",")
    .map((entry) => entry.replaceAll(" ", ""))
    .some(
      (entry) =>
        entry.includes("g=apidiscovery.k8s.io") &&
        /;v=v2(;|$)/.test(entry) &&
        entry.includes("as=APIGroupDiscoveryList"),
    );
}

/** Clients compare this media type verbatim. */
export const DISCOVERY_MEDIA_TYPE = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
