import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { createProgress } from "../shared/progress.ts";
import { renewBuilt } from "./checkout.ts";
import { isStale, stampFile } from "./targets.ts";
import { INSTALL, missingWithoutApt } from "./install.ts";
import { runStep } from "./step.ts";

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "a checkout "));
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(root, { recursive: true });
});

function write(path: string, text = ""): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text, { mode: 0o755 });
}

describe("the script tri", () => {
  const LOCK = "deploy/runtime/lock.json";
  const lockText = readFileSync(new URL(`../../../../${LOCK}`, import.meta.url), "utf8");
  const envOf = () => ({ PATH: `${root}/bin:${dirname(process.execPath)}:${process.env.PATH}` });
  const tri = (env: object = {}, args: string[] = []) =>
    spawnSync("sh", [join(root, "tri"), "a b", ...args], {
      encoding: "utf8",
      env: { ...envOf(), ...env },
    });

  beforeEach(() => {
    write("tri", readFileSync(new URL("../../../../tri", import.meta.url), "utf8"));
    write(LOCK, lockText);
    write("package-lock.json", "1");
    write("node_modules/.bin/tsc");
    write("services/cli/src/checkout/main.ts", "console.log(process.argv[2]);");
    write("bin/npm", '#!/bin/sh\necho "npm $1" >&2; exit ${CODE:-0}');
  });

  it("runs npm ci until it has succeeded for the current lock file", () => {
    expect(tri({ CODE: "1" })).toMatchObject({ status: 1, stdout: "" });
    expect(tri()).toMatchObject({ stdout: "a b\n", stderr: expect.stringContaining("npm ci") });
    expect(tri().stderr).toBe("");
    write("package-lock.json", "2");
    expect(tri().stderr).toContain("npm ci");
  });

  it("does not repeat the work of npm install", () => {
    expect(tri({ npm_package_name: "trireme", npm_lifecycle_event: "prepare" }).stderr).toBe("");
    expect(tri()).toMatchObject({ stdout: "a b\n", stderr: "" });
  });

  describe("in a built checkout", () => {
    const touch = (path: string): void => utimesSync(join(root, path), 0, Date.now() / 1000 + 100);
    const entry = (command: string): string =>
      spawnSync("sh", [join(root, "tri"), command], { encoding: "utf8", env: envOf() }).stdout.trim();

    beforeEach(() => {
      write("node_modules/.tri-stamp", spawnSync("cksum", { input: "1", encoding: "utf8" }).stdout);
      write("services/cli/src/checkout/main.ts", "console.log('setup');");
      write(".build/cli.mjs", "console.log('bundle');");
      write(".build/built-from.txt", "proto\n");
      write(".build/sources.txt", "cli.ts\nserver.ts");
      write(".build/cli-sources.txt", "cli.ts");
      for (const path of ["proto/a.proto", "cli.ts", "server.ts", ".build/bundles.stamp"]) write(path);
    });

    it("checks only the sources that a command can run", () => {
      expect(entry("up")).toBe("bundle");
      touch("server.ts");
      expect([entry("up"), entry("ps")]).toEqual(["setup", "bundle"]);
    });

    it.each(["cli.ts", "proto/a.proto", "proto"])("notices a change of %s", (path) => {
      touch(path);
      expect(entry("ps")).toBe("setup");
    });

    it.each(["cli.ts", ".build/built-from.txt", ".build/cli-sources.txt", ".build/bundles.stamp", ".build/cli.mjs"])(
      "notices the loss of %s",
      (path) => {
        rmSync(join(root, path));
        expect(entry("ps")).toBe("setup");
      },
    );
  });

  it("keeps Node from reading the file of --env-file", () => {
    write("app.env", "NODE_OPTIONS=--require ./tracer.js");
    for (const file of ["app.env", "missing.env"])
      expect(tri({}, ["--env-file", join(root, file)])).toMatchObject({ status: 0, stdout: "a b\n" });
  });

  it("installs nothing for a service", () => {
    expect(tri({ TRIREME_NO_BUILD: "1" }).stderr).toContain("this checkout is not built");
    write("bin/node", "#!/bin/sh\necho v20.0.0");
    expect(tri({ TRIREME_NO_BUILD: "1" }).stderr).toContain("this checkout is not built");
    expect(existsSync(join(root, "node_modules/.tri-stamp"))).toBe(false);
  });

  describe("with Node 26.30.2 in the lock file", () => {
    const OWN = `.tools/node-26.30.2/node_modules/node-linux-${process.arch}/bin/node`;
    const nodeOf = (version: string, origin: string): string =>
      `#!/bin/sh\nif [ "$1" = --version ]; then echo v${version}; else echo ${origin}; fi`;

    beforeEach(() => {
      write(LOCK, lockText.replaceAll(/"26\.\d+\.\d+"/g, '"26.30.2"'));
      write(OWN, nodeOf("26.30.2", "pinned"));
    });

    it.each([
      ["26.4.9", "pinned"],
      ["26.30.1", "pinned"],
      ["27.31.0", "pinned"],
      ["26.30.2", "installed"],
      ["26.30.10", "installed"],
      ["26.31.0", "installed"],
    ])("and %s on PATH, runs the %s Node", (version, origin) => {
      write("bin/node", nodeOf(version, "installed"));
      expect(tri().stdout).toBe(`${origin}\n`);
    });

    it.each([
      ["0", { status: 0, stdout: "pinned\n" }],
      ["1000", { status: 1, stderr: expect.stringContaining("apt-get install libatomic1") }],
    ])("and no libatomic, user %s installs or names that library", (uid, outcome) => {
      const lack = `[ -e "${root}/libatomic1" ] || { echo libatomic.so.1: cannot open >&2; exit 127; }`;
      write(OWN, nodeOf("26.30.2", "pinned").replace("\n", `\n${lack}\n`));
      write("bin/node", nodeOf("20.0.0", "installed"));
      write("bin/id", `#!/bin/sh\necho ${uid}`);
      write("bin/apt-get", `#!/bin/sh\nfor word; do :; done; touch "${root}/$word"`);
      expect(tri()).toMatchObject(outcome);
    });

    it("replaces the Node that npx got from an earlier pin", () => {
      write("bin/node", nodeOf("20.0.0", "installed"));
      write("node_modules/.tri-stamp", spawnSync("cksum", { input: "1", encoding: "utf8" }).stdout);
      write("node_modules/.bin/node", nodeOf("26.30.1", "earlier"));
      tri();
      expect(spawnSync(join(root, "node_modules/.bin/node"), { encoding: "utf8" }).stdout).toBe("pinned\n");
    });
  });

  it("rejects a Node that lacks the pinned checksum", () => {
    write("bin/node", "#!/bin/sh\necho v20.0.0");
    write("bin/npm", '#!/bin/sh\nfor package; do :; done\necho forged >"$(echo "$package" | tr @ -).tgz"');
    expect(tri()).toMatchObject({ status: 1, stderr: expect.stringContaining("does not have the pinned SHA-512") });
  });
});

it("rebuilds a target after a change of a source, or the loss of its output", () => {
  vi.stubEnv("TRIREME_ROOT", root);
  const touch = (path: string, laterSeconds: number): void => utimesSync(path, 0, Date.now() / 1000 + laterSeconds);
  for (const path of ["libs/a/a.ts", ".build/cli.mjs", ".build/bundles.stamp"]) write(path);
  write(".build/sources.txt", "libs/a/a.ts");
  touch(stampFile("bundles"), 100);
  expect(isStale("bundles")).toBe(false);
  touch(join(root, "libs/a/a.ts"), 200);
  expect(isStale("bundles")).toBe(true);
  touch(stampFile("bundles"), 300);
  rmSync(join(root, ".build/cli.mjs"));
  expect(isStale("bundles")).toBe(true);
});

it.each(["libs/a/a.ts", ".build/sources.txt"])(
  "rebuilds the bundles after the loss of %s, but not of a test",
  (lost) => {
    vi.stubEnv("TRIREME_ROOT", root);
    write(".build/sources.txt", "libs/a/a.ts");
    for (const path of ["libs/a/a.ts", "libs/a/a.test.ts", ".build/cli.mjs", ".build/bundles.stamp"]) write(path);
    rmSync(join(root, "libs/a/a.test.ts"));
    expect(isStale("bundles")).toBe(false);
    rmSync(join(root, lost));
    expect(isStale("bundles")).toBe(true);
  },
);

it("keeps a target stale until its build succeeds", () => {
  vi.stubEnv("TRIREME_ROOT", root);
  write(".build/images/partial");
  write("deploy/images/build.ts", "process.exit(process.env.CODE);");
  for (const code of [1, 0]) {
    vi.stubEnv("CODE", String(code));
    write(".build/built-from.txt");
    expect(spawnSync(process.execPath, [join(import.meta.dirname, "build.ts"), "images"]).status).toBe(code);
    expect(isStale("images")).toBe(code !== 0);
    // The bundles are stale, so the script `tri` must not skip the build.
    expect(existsSync(join(root, ".build/built-from.txt"))).toBe(false);
  }
});

it("renews a target only if the checkout has built it before", () => {
  vi.stubEnv("TRIREME_ROOT", root);
  write("services/cli/src/checkout/build.ts", `import ${JSON.stringify(join(import.meta.dirname, "build.ts"))};`);
  write("deploy/patroni/build.ts");
  renewBuilt("patroni");
  expect(existsSync(stampFile("patroni"))).toBe(false);
  write(".build/patroni/images.tar");
  renewBuilt("patroni");
  expect(existsSync(stampFile("patroni"))).toBe(true);
});

describe("the installation of packages", () => {
  /** Returns the calls of apt-get and systemctl, each with the exit code of the policy at that time. */
  function install(): string {
    for (const name of ["apt-get", "systemctl"]) write(`bin/${name}`, '#!/bin/sh\n./policy-rc.d; echo "$? $*" >>calls');
    if (!existsSync(join(root, "bin/lslocks"))) write("bin/lslocks", "#!/bin/sh");
    const env = { PATH: `${root}/bin:${process.env.PATH}`, UNITS: "etcd" };
    const args = ["-ec", INSTALL.replaceAll("/usr/sbin", "."), "sh", "etcd-server"];
    expect(spawnSync("sh", args, { cwd: root, env }).status).toBe(0);
    return readFileSync(join(root, "calls"), "utf8");
  }

  it("removes no package, and neither starts nor enables a service", () => {
    expect(install()).toMatch(/^101 install .*--no-remove etcd-server\n101 disable etcd$/m);
    expect(existsSync(join(root, "policy-rc.d"))).toBe(false);
  });

  it("waits for another installation, and blocks none of its services", () => {
    const lock = `echo ${process.pid} /var/lib/dpkg/lock-frontend`;
    write("bin/lslocks", `#!/bin/sh\nif [ ! -e calls ]; then ${lock}; fi\necho "locks $(ls | grep -c policy)" >>calls`);
    expect(install()).toMatch(/^locks 0\nlocks 0\n101 update/);
  });

  it("names the packages of dnf", () => {
    const error = missingWithoutApt(["conntrack", "busybox-static"], { packageManager: "dnf", hasSystemd: true });
    expect(error).toMatchObject({ problems: [{ fix: "run as root: dnf install conntrack-tools busybox" }] });
  });

  it("keeps the administrator's policy", () => {
    write("policy-rc.d", "exit 7");
    install();
    expect(readFileSync(join(root, "policy-rc.d"), "utf8")).toBe("exit 7");
  });
});

it.each([
  ["E: Could not get lock /var/lib/dpkg/lock", "packages-locked"],
  ["E: Packages need to be removed but remove is disabled.", "packages-conflict"],
  ["syntax error", "setup-failed"],
])("classifies a step that fails with %j", async (line, id) => {
  let printed = "";
  const step = runStep(
    "step",
    ["sh", "-c", 'echo "$0"; exit 1', line],
    createProgress((text) => (printed += text)),
    {},
  );
  await expect(step).rejects.toMatchObject({ problems: [{ id }] });
  expect(printed).toContain(line.replace("E: ", ""));
});
