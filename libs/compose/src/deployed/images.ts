/** The versions of the images that a project uses. */
import type { ConfigMap } from "@trireme/api";
import { isRecord, tryParseJson } from "@trireme/base";
import { type InspectedImage, isImageName } from "@trireme/contracts";
import type { ImageHealthcheck, ImageInfo, ServiceImage } from "../conversion.ts";
import { resolvePath } from "../files.ts";

/** The version of an image that a project uses. */
export interface Pin extends InspectedImage {
  /** The name in the compose file. */
  readonly image: string;
}

/** The ConfigMap in which `tri pull` leaves its results for the next apply. */
export const PULLED = "tri.pulled-images";

/** Whether a value is a pin. Users of the namespace can edit the objects in which pins are stored. */
export function isPin(value: unknown): value is Pin {
  const { architectures, image, reference } = (value ?? {}) as Partial<Pin>;
  return (
    [image, reference].every((name) => typeof name === "string" && isImageName(name)) &&
    Array.isArray(architectures) &&
    architectures.every((one) => typeof one === "string")
  );
}

/** Returns the pins in the ConfigMap {@link PULLED}. */
export function pulledPins(found: ConfigMap | undefined): Pin[] {
  // Other values were not written by `tri pull`. The next apply deletes them.
  return Object.values(found?.data ?? {}).flatMap((text) => [tryParseJson(text)].filter(isPin));
}

/** Returns the versions that a project has used or pulled, by image name. Later ones take precedence. */
export function pinsByImage(
  applications: readonly { readonly pins?: Readonly<Record<string, Pin>> }[],
  pulled: readonly Pin[],
): Map<string, Pin> {
  const used = applications.flatMap(({ pins }) => Object.values(pins ?? {})).filter(isPin);
  return new Map([...used, ...pulled].map((pin) => [pin.image, pin]));
}

/** Returns why a service can run on no node, if so. An empty list of architectures means that they are unknown. */
export function platformMismatch(
  { architecture, image, key }: ServiceImage,
  nodes: readonly string[],
  found?: Pick<Pin, "architectures">,
): { readonly message: string; readonly fix?: string } | undefined {
  if (architecture !== undefined && nodes.length > 0 && !nodes.includes(architecture)) {
    const message = `${key} has the platform ${architecture}, but the nodes are ${nodes.join(", ")}`;
    return { message, fix: 'remove the key "platform", or add such a node' };
  }
  const wanted = architecture === undefined ? nodes : [architecture];
  const offered = found?.architectures ?? [];
  if (wanted.length === 0 || offered.length === 0 || offered.some((one) => wanted.includes(one))) return undefined;
  return {
    message: `the image ${image} of ${key} is for ${printable(offered.join(", "))}, but must run on ${wanted.join(" or ")}`,
  };
}

const printable = (text: string): string => text.replaceAll(/[^\P{Cc}\n\t]/gu, "\uFFFD");

/**
 * Returns the configuration of an inspected image. Anyone can write an image, so malformed fields are skipped, as
 * Docker would reject them, and the names that a report prints lose their control characters.
 */
export function imageInfoOf({ architectures, config, reference }: InspectedImage): ImageInfo {
  const { ExposedPorts, Healthcheck, User, Volumes } = fieldsOf(config);
  const paths = Object.keys(fieldsOf(Volumes)).map((path) => resolvePath("/", printable(path)));
  return {
    reference,
    volumes: [...new Set(paths)].filter((path) => path !== "/").toSorted(),
    ports: Object.keys(fieldsOf(ExposedPorts)).flatMap(portOf),
    user: typeof User === "string" ? printable(User) : "",
    healthcheck: healthcheckOf(fieldsOf(Healthcheck)),
    postgres: postgresOf(fieldsOf(config)),
    architectures: architectures.map(printable),
  };
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return isRecord(value) ? { ...value } : {};
}

function postgresOf({ Cmd, Entrypoint, Env }: Readonly<Record<string, unknown>>): ImageInfo["postgres"] {
  const wordsOf = (list: unknown): string[] => (Array.isArray(list) ? list.map((one) => printable(String(one))) : []);
  const variables = new Map(wordsOf(Env).map((one) => one.split(/=(.*)/s, 2) as [string, string]));
  return variables.has("PGDATA") ? { entrypoint: wordsOf(Entrypoint), command: wordsOf(Cmd), variables } : undefined;
}

function portOf(text: string): ImageInfo["ports"] {
  const [, number, protocol = "tcp"] = /^(\d+)(?:\/(tcp|udp|sctp))?$/i.exec(text) ?? [];
  const port = Number(number);
  return port >= 1 && port <= 65_535 ? [{ port, protocol: protocol.toUpperCase() }] : [];
}

function healthcheckOf(fields: Readonly<Record<string, unknown>>): ImageHealthcheck | undefined {
  const { Interval, Retries, StartPeriod, Test: test, Timeout } = fields;
  const isCommand = Array.isArray(test) && test.length > 1 && test.every((word) => typeof word === "string");
  if (!isCommand || (test[0] !== "CMD" && test[0] !== "CMD-SHELL")) return undefined;
  // Durations are in nanoseconds, and 0 selects the default.
  const positive = (value: unknown, unit: number): number | undefined =>
    typeof value === "number" && value > 0 ? Math.min(Math.ceil(value / unit), 2 ** 31 - 1) : undefined;
  return {
    test,
    intervalMs: positive(Interval, 1e6),
    timeoutMs: positive(Timeout, 1e6),
    startPeriodMs: positive(StartPeriod, 1e6),
    retries: positive(Retries, 1),
  };
}
