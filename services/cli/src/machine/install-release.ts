import { mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import { cliError } from "../errors/problem.ts";
import { run } from "../shell.ts";
import { repoRoot } from "./programs.ts";
import { installedRelease } from "./release.ts";

/** Installs an archive or a .deb over this release. Returns the path of its `tri`. */
export async function installRelease(path: string): Promise<string> {
  const file = resolve(path);
  if (installedRelease() === undefined) {
    throw cliError("usage", "a checkout is not upgraded from a release file", {
      fix: `run \`git pull\` and this command without the file; or change to releases: sh install.sh ${path} && tri upgrade`,
    });
  }
  statSync(file);
  const dir = mkdtempSync(`${tmpdir()}/trireme-install-`);
  try {
    writeFileSync(`${dir}/install.sh`, await installerOf(file));
    const { code, stdout, stderr } = await run(["sh", `${dir}/install.sh`, file]);
    if (code === 0) return `${repoRoot()}/tri`;
    const [, before = stderr, cause = "install.sh failed", fix] =
      /^([^]*)error: cannot install Trireme\n +cause: (.*)\n +fix: +(.*)/.exec(stderr) ?? [];
    process.stderr.write(stdout + before);
    throw cliError("setup-failed", cause, { place: file, ...(fix !== undefined && { fix }) });
  } finally {
    rmSync(dir, { recursive: true });
  }
}

/** Returns the install.sh of an archive, which lists the packages of its release. A .deb names them itself. */
async function installerOf(file: string): Promise<string> {
  const own = await run(["tar", "-xzOf", file, "--occurrence", "trireme/install.sh"]);
  return own.code === 0 ? own.stdout : `exec sh '${repoRoot()}/install.sh' "$@"`;
}
