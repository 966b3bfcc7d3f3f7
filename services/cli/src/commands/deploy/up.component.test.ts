/** Goal: `tri up` on a machine with only Docker starts no cluster for a running site, unless the user names it. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { upCommand } from "./up.ts";
import { chooseDriver } from "../../lab/local/drivers/choose.ts";

vi.mock("../../lab/local/drivers/choose.ts", () => ({ chooseDriver: vi.fn() }));

const CLUSTER = `absent-${process.pid}`;
const CONTAINER = {
  Name: "/shop-web-1",
  State: { Running: true },
  HostConfig: { RestartPolicy: {} },
  Config: { Labels: { "com.docker.compose.project": "shop" } },
  NetworkSettings: {
    Ports: { "80/tcp": [{ HostIp: "::", HostPort: "80" }], "81/tcp": [{ HostIp: "127.0.0.1", HostPort: "81" }] },
  },
};
const DOCKER = `#!/bin/sh\ncase $1 in ps) echo id ;; container) echo '${JSON.stringify([CONTAINER])}' ;; esac\n`;

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "trireme-local-move-"));
  writeFileSync(join(dir, "docker"), DOCKER, { mode: 0o755 });
  writeFileSync(join(dir, "compose.yaml"), "{name: shop, services: {web: {image: web}}}");
  vi.stubEnv("PATH", dir).stubEnv("DOCKER_HOST", undefined).stubEnv("TRIREME_CLUSTER", CLUSTER);
  vi.mocked(chooseDriver).mockImplementation(() => {
    throw new Error("the cluster starts");
  });
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(dir, { recursive: true });
});

const up = (...flags: string[]) => upCommand().parseAsync(["-f", dir, "--yes", ...flags], { from: "user" });

it.each([[[]], [["--small"]], [["--dry-run"]]])("refuses the move with %j, and names the open ports", async (flags) => {
  await expect(up(...flags)).rejects.toMatchObject({
    message: expect.stringContaining("the port 80 closes to other machines"),
    problems: [{ fix: expect.stringContaining("`tri server --with-node --install`") }],
  });
});

it.each([`--cluster=${CLUSTER}`, "--no-import"])("starts the cluster with %s", async (flag) => {
  await expect(up(flag)).rejects.toThrow("the cluster starts");
});
