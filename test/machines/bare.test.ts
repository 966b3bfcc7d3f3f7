/**
 * Goal: on a Debian without containerd, runc and nats-server, the archive installs from its URL and serves the demo,
 * with a runtime that has no known escape. Method: one machine for each suite, and a web server in its lab.
 */
import { spawn } from "node:child_process";
import { VERSION } from "@trireme/base";
import { expect, it, onTestFinished } from "vitest";
import { eventually } from "../e2e/process.ts";
import { openLab } from "./lab.ts";
import { releaseDir } from "./release.ts";

const ARCHIVE = `trireme-${VERSION}-linux-${process.arch === "x64" ? "amd64" : process.arch}.tar.gz`;
const ROOT = "/usr/local/lib/trireme";
const SERVER = `http.createServer(({ url }, response) => fs.createReadStream("." + url).pipe(response)).listen(80)`;

it.for(["bookworm", "trixie"] as const)("serves the demo on a bare Debian %s", async (suite, { annotate }) => {
  const [lab, cwd] = await Promise.all([openLab("bare", suite), releaseDir()]);
  onTestFinished(() => lab.close());
  spawn("nsenter", [`--net=/run/netns/${lab.netns}`, process.execPath, "-e", SERVER], { cwd });
  const machine = await lab.container("a");
  const url = `http://${lab.address}`;
  await eventually("the release is served", () => machine.ok(`curl -fsS ${url}/SHA256SUMS`));

  const seconds: string[] = [];
  for (const command of [
    `curl -fsS ${url}/install.sh | sh -s ${url}/${ARCHIVE}`,
    "tri server --with-node --install",
    `tri apply -f ${ROOT}/deploy/examples/demo/compose.yaml`,
  ]) {
    const started = performance.now();
    await machine.ok(command);
    seconds.push(((performance.now() - started) / 1000).toFixed(1));
  }
  expect(await lab.ok(`curl -fsS -m 10 http://${machine.address}:8080/`)).toMatch(/^web-/);
  await annotate(`seconds to install, start and apply: ${seconds.join(", ")}`);

  expect((await machine.run("which containerd runc nats-server; ls /usr/lib/cni")).stdout).toBe("");
  const programs = await machine.ok("for pid in $(pgrep 'containerd|nats-server'); do readlink /proc/$pid/exe; done");
  expect(new Set(programs.trim().split("\n"))).toEqual(
    new Set(["containerd", "containerd-shim-runc-v2", "nats-server"].map((name) => `${ROOT}/runtime/${name}`)),
  );
  for (const command of ["status", "doctor --offline"]) {
    expect(await machine.ok(`tri ${command} 2>&1`)).not.toMatch(/escape|CVE-/);
  }
});
