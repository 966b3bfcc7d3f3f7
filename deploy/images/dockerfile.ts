import type { ImageConfig } from "./image.ts";

/** The parts of an image configuration that a Dockerfile sets. */
export type DockerConfig = Pick<ImageConfig, "entrypoint" | "env" | "exposedPorts" | "volumes" | "healthcheck">;

/**
 * Generates a Dockerfile that adds `layers` (tar files in the build context) to the image given by
 * `--build-arg BASE=...`. Building it runs no commands and needs no network access.
 */
export function dockerfileOf(base: string, layers: readonly string[], config: DockerConfig): string {
  const { entrypoint, env = [], exposedPorts = [], volumes = [], healthcheck } = config;
  const seconds = (ns: number): string => `${ns / 1e9}s`;
  return [
    `ARG BASE=${base}`,
    "FROM ${BASE}",
    ...layers.map((layer) => `ADD ${layer} /`),
    ...env.map((pair) => `ENV ${pair}`),
    ...exposedPorts.map((port) => `EXPOSE ${port}`),
    ...volumes.map((path) => `VOLUME ${path}`),
    ...(healthcheck === undefined
      ? []
      : [
          `HEALTHCHECK --interval=${seconds(healthcheck.intervalNs)} --timeout=${seconds(healthcheck.timeoutNs)} ` +
            `--start-period=${seconds(healthcheck.startPeriodNs)} --retries=${healthcheck.retries} ` +
            `CMD ${JSON.stringify(healthcheck.test.slice(1))}`,
        ]),
    `ENTRYPOINT ${JSON.stringify(entrypoint)}`,
    "",
  ].join("\n");
}
