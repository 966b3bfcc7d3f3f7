import { runProgram } from "@trireme/system";
import { expect, it } from "vitest";
import { WITH_CONTAINER_LIMITS } from "./containerd-launch.ts";

const SHOW = [...WITH_CONTAINER_LIMITS, "sh", "-c", "nice; cat /proc/self/limits"];

it.runIf(process.platform === "linux")("gives containerd the same limits and priority in any shell", async () => {
  const lowered = "ulimit -S -n 99; ulimit -S -s 4096; ulimit -S -t 999; ulimit -S -f 999; ulimit -S -l 64";
  // Only root can raise a priority.
  const odd = `${lowered}; exec ${process.getuid!() === 0 ? "nice" : ""} "$@"`;
  expect(await runProgram(["sh", "-c", odd, "sh", ...SHOW])).toBe(await runProgram(SHOW));
});
