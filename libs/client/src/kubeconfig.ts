import { readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { TriremeError, errorFrom } from "@trireme/base";
import { tryProgramSync } from "@trireme/system";
import { parse } from "yaml";
import type { ClientTls } from "./client-tls.ts";

/** A cluster, user or context. Paths in its fields are relative to its file. */
interface Entry {
  readonly file: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

const SECTIONS = ["cluster", "user", "context"] as const;

/** The merged content of kubeconfig files. */
export interface Kubeconfig extends Record<(typeof SECTIONS)[number], ReadonlyMap<string, Entry>> {
  readonly files: readonly string[];
  readonly currentContext: string | undefined;
}

/** Connection settings of a context. */
export interface ContextSettings {
  readonly host: string;
  readonly port: number;
  readonly namespace: string;
  readonly tls: ClientTls;
  readonly token: string | undefined;
}

/** The extension of a kubeconfig's cluster that lists all servers. Other clients ignore it. */
export const SERVERS_EXTENSION = "trireme.dev/servers";

/** Fields that are rejected, because ignoring them would bypass a proxy or send requests as the wrong user. */
const UNSUPPORTED = ["proxy-url", "auth-provider", "username", "as", "as-groups"];

/** Merges files as kubectl does: the first file that sets a name or the current context wins. Throws BadRequest. */
export function loadKubeconfig(files: readonly string[]): Kubeconfig {
  const entries = {
    cluster: new Map<string, Entry>(),
    user: new Map<string, Entry>(),
    context: new Map<string, Entry>(),
  };
  let currentContext: string | undefined;
  for (const file of files) {
    try {
      // Pretty errors would quote the file, which contains credentials.
      const fields = (parse(readFileSync(file, "utf8"), { prettyErrors: false }) ?? {}) as Entry["fields"];
      currentContext ??= textOf({ file, fields }, "current-context");
      for (const section of SECTIONS) {
        for (const item of (fields[`${section}s`] ?? []) as Record<string, Entry["fields"]>[]) {
          const name = String(item["name"]);
          if (!entries[section].has(name)) entries[section].set(name, { file, fields: item[section] ?? {} });
        }
      }
    } catch (cause) {
      throw invalid(file, `failed to read kubeconfig: ${errorFrom(cause).message}`);
    }
  }
  return { ...entries, files, currentContext };
}

/** Returns the name, URL and extensions of a context's cluster without reading credentials. Each may be empty. */
export function clusterOfContext(
  config: Kubeconfig,
  context: string,
): { name: string; server: string; extensions: ReadonlyMap<string, unknown> } {
  const name = textOf(config.context.get(context), "cluster") ?? "";
  const cluster = config.cluster.get(name);
  const listed = (cluster?.fields["extensions"] ?? []) as readonly { name: string; extension: unknown }[];
  const extensions = new Map(listed.map((one) => [one.name, one.extension]));
  return { name, server: textOf(cluster, "server") ?? "", extensions };
}

/** Reads the files of a context and runs its credential plugin, if any. Throws BadRequest. */
export function contextSettings(config: Kubeconfig, name = config.currentContext): ContextSettings {
  const find = (section: (typeof SECTIONS)[number], wanted: string | undefined): Entry => {
    const entry = config[section].get(wanted ?? "");
    if (entry === undefined) {
      const problem = wanted === undefined ? `no ${section} is selected` : `${section} "${wanted}" does not exist`;
      const known = [...config[section].keys()].join(", ") || "none";
      throw invalid(config.files.join(", ") || "no kubeconfig", `${problem}; ${section}s: ${known}`);
    }
    const unsupported = UNSUPPORTED.find((field) => entry.fields[field]);
    if (unsupported !== undefined) throw invalid(entry.file, `${section} "${wanted}": ${unsupported} is not supported`);
    return entry;
  };
  const context = find("context", name);
  const cluster = find("cluster", textOf(context, "cluster"));
  const user = find("user", textOf(context, "user"));
  const url = URL.parse(textOf(cluster, "server") ?? "");
  if (url?.protocol !== "https:" || url.pathname !== "/") {
    throw invalid(cluster.file, `the server of context "${name}" must have the form https://HOST[:PORT]`);
  }
  const issued = runPlugin(user);
  return {
    host: url.hostname,
    port: Number(url.port || 443),
    namespace: textOf(context, "namespace") ?? "default",
    token: contentOf(user, "tokenFile")?.trim() ?? textOf(user, "token") ?? issued.token,
    tls: {
      ca: contentOf(cluster, "certificate-authority"),
      cert: contentOf(user, "client-certificate") ?? issued.clientCertificateData,
      key: contentOf(user, "client-key") ?? issued.clientKeyData,
      serverName: textOf(cluster, "tls-server-name"),
      insecureSkipVerify: cluster.fields["insecure-skip-tls-verify"] === true,
    },
  };
}

interface Plugin {
  readonly apiVersion: string;
  readonly command: string;
  readonly args?: readonly string[] | null;
  readonly env?: readonly { readonly name: string; readonly value: string }[] | null;
}

/** Runs a user's credential plugin and returns the status of its ExecCredential. */
function runPlugin({ file, fields }: Entry): {
  token?: string;
  clientCertificateData?: string;
  clientKeyData?: string;
} {
  if (!fields["exec"]) return {};
  const { apiVersion, command, args, env } = fields["exec"] as Plugin;
  const interactive = process.stdin.isTTY === true;
  const program = command.includes("/") ? resolve(dirname(file), command) : command;
  const { code, error, stdout } = tryProgramSync([program, ...(args ?? [])], {
    stdio: [interactive ? "inherit" : "ignore", "pipe", "inherit"],
    env: {
      ...process.env,
      ...Object.fromEntries((env ?? []).map(({ name, value }) => [name, value])),
      KUBERNETES_EXEC_INFO: JSON.stringify({ apiVersion, kind: "ExecCredential", spec: { interactive } }),
    },
  });
  if (code !== 0) throw invalid(file, `credential plugin ${command}: ${error?.message ?? `exit code ${code}`}`);
  try {
    return { ...(JSON.parse(stdout) as { status: object }).status };
  } catch {
    throw invalid(file, `credential plugin ${command} did not print an ExecCredential`);
  }
}

function textOf(entry: Entry | undefined, name: string): string | undefined {
  return String(entry?.fields[name] ?? "") || undefined;
}

/** Returns the decoded field `<name>-data`, or else the content of the file in the field `<name>`. */
function contentOf(entry: Entry, name: string): string | undefined {
  const inline = textOf(entry, `${name}-data`);
  if (inline !== undefined) return Buffer.from(inline, "base64").toString();
  const path = textOf(entry, name);
  try {
    return path === undefined ? undefined : readFileSync(resolve(dirname(entry.file), path), "utf8");
  } catch (cause) {
    throw invalid(entry.file, `${name}: ${errorFrom(cause).message}`);
  }
}

function invalid(file: string, message: string): TriremeError {
  return new TriremeError("BadRequest", `${file}: ${message}`, { details: { kind: "Config", name: file } });
}
