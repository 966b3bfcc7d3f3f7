import { VERSION } from "@trireme/base";
import { Command, Option } from "commander";
import { problemsOf } from "../shared/errors/classify.ts";
import { parseResponse } from "../lab/local/api.ts";
import { installedRelease } from "../shared/host/release.ts";
import { formatYaml } from "../kubectl/objects/output.ts";
import { type AccessOptions, withAccess, withClient } from "./options/access-options.ts";

const TIMEOUT_MS = 10_000;

interface Version {
  readonly gitVersion: string;
}

export function versionCommand(): Command {
  const command = new Command("version")
    .description("show the versions of client and server")
    .option("--client", "do not contact a server")
    .addOption(new Option("-o, --output <format>", "output format").choices(["json", "yaml"]))
    .addHelpText("after", "\nThe exit code is 0 even if no server is available.");
  return withAccess(command).action(async (options: AccessOptions & { client?: true; output?: string }) => {
    const release = installedRelease();
    const clientVersion = { gitVersion: `v${release?.version ?? VERSION}`, gitCommit: release?.commit };
    const server = options.client === true ? {} : await requestVersion(options);
    const versions = { clientVersion, ...server };
    if (options.output === "json") return void process.stdout.write(`${JSON.stringify(versions, null, 2)}\n`);
    if (options.output === "yaml") return void process.stdout.write(formatYaml(versions));
    process.stdout.write(`Client Version: ${clientVersion.gitVersion}\n`);
    if (release !== undefined) process.stdout.write(`Client Commit: ${release.commit}\n`);
    if (options.client === true) return;
    const text = server.serverVersion?.gitVersion.replace(/^(.*)\+trireme-(.*)$/, "v$2 (Kubernetes API $1)");
    process.stdout.write(`Server Version: ${text ?? `unknown (${server.serverError})`}\n`);
  });
}

async function requestVersion(options: AccessOptions): Promise<{ serverVersion?: Version; serverError?: string }> {
  try {
    const response = await withClient(options, ({ client }) =>
      client.raw("GET", "/version", { timeoutMs: TIMEOUT_MS }),
    );
    return { serverVersion: parseResponse<Version>(response) };
  } catch (thrown) {
    const reasons = problemsOf(thrown).map(({ id, message }) => (id === "no-cluster" ? "no cluster" : message));
    return { serverError: reasons.join("; ") };
  }
}
