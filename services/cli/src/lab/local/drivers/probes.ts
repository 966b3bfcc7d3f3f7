import { tryProgramSync } from "@trireme/system";
import { type Obstacle, containerObstacle } from "../../../shared/doctor/privileges.ts";
import type { DriverProbes } from "./choose.ts";

/** An engine responds within a second, unless its virtual machine is starting. */
const DOCKER_TIMEOUT_MS = 30_000;

export const PROBES: DriverProbes = {
  native: containerObstacle,
  docker: dockerObstacle,
  // The servers need /proc and several loopback addresses.
  loopback: () => (process.platform === "linux" ? undefined : containerObstacle()),
};

function dockerObstacle(): Obstacle | undefined {
  const { code, error, hasTimedOut, stderr } = tryProgramSync(["docker", "version"], { timeout: DOCKER_TIMEOUT_MS });
  if (code === 0) return undefined;
  if (error !== undefined && !hasTimedOut) {
    return { cause: "Docker is not installed", fix: "install Docker" };
  }
  if (/permission denied/i.test(stderr)) {
    return { cause: "this user may not use Docker", fix: "run `sudo usermod -aG docker $USER`, and log in again" };
  }
  return { cause: "no Docker engine responds", fix: "start Docker; `docker version` shows the error" };
}
