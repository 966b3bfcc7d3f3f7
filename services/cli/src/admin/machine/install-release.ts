import { statSync } from "node:fs";
import { resolve } from "node:path";
import { tryProgram } from "@trireme/system";
import { cliError } from "../../shared/errors/problem.ts";
import { repoRoot } from "../../shared/host/programs.ts";
import { installedRelease, isUrl } from "../../shared/host/release.ts";

/** Verifies an archive, a .deb or the release at a URL, and installs it over this release. Returns the path of its `tri`. */
export async function installRelease(path: string, note: (text: string) => void): Promise<string> {
  const file = isUrl(path) ? path : resolve(path);
  if (installedRelease() === undefined) {
    throw cliError("usage", "a checkout is not upgraded from a release file", {
      fix: `run \`git pull\` and this command without the file; or change to releases: sh install.sh ${path} && tri upgrade`,
    });
  }
  if (!isUrl(file)) statSync(file);
  const { code, stdout, stderr } = await tryProgram(["sh", `${repoRoot()}/install.sh`, "--upgrade", file]);
  if (code === 0) {
    for (const warning of new Set(stderr.match(/^warning: .*/gm))) note(warning);
    return `${repoRoot()}/tri`;
  }
  const [, before = stderr, cause = "install.sh failed", fix] =
    /^([^]*)error: cannot install Trireme\n +cause: (.*)\n +fix: +(.*)/.exec(stderr) ?? [];
  process.stderr.write(stdout + before);
  throw cliError("setup-failed", cause, { place: file, ...(fix !== undefined && { fix }) });
}
