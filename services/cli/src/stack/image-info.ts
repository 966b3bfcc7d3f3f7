import { posix } from "node:path";
import type { InspectedImage } from "@trireme/api";
import type { ImageHealthcheck, ImageInfo } from "@trireme/compose";
import { printable } from "../objects/output.ts";

/**
 * Returns the configuration of an inspected image. Anyone can write an image, so malformed fields are skipped, as
 * Docker would reject them, and the names that a report prints lose their control characters.
 */
export function imageInfoOf({ architectures, config, reference }: InspectedImage): ImageInfo {
  const { ExposedPorts, Healthcheck, User, Volumes } = fieldsOf(config);
  const paths = Object.keys(fieldsOf(Volumes)).map((path) => posix.resolve("/", printable(path)));
  return {
    reference,
    volumes: [...new Set(paths)].filter((path) => path !== "/").toSorted(),
    ports: Object.keys(fieldsOf(ExposedPorts)).flatMap(portOf),
    user: typeof User === "string" ? printable(User) : "",
    healthcheck: healthcheckOf(fieldsOf(Healthcheck)),
    architectures: architectures.map(printable),
  };
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value) ? { ...value } : {};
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
