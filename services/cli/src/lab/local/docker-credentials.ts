/** Copies the user's registry credentials from Docker's configuration to the nodes of a local cluster. */
import { existsSync, readFileSync, rmSync } from "node:fs";
import { homedir } from "node:os";
import { errorFrom, tryParseJson } from "@trireme/base";
import { findProgram, isNode, writeIfChanged } from "@trireme/machine";
import { type RunOptions, tryProgram } from "@trireme/system";
import type { ClusterPlan, HostPlan } from "./cluster-plan.ts";

/** The `auths` of a Docker configuration, by registry. */
type Auths = Readonly<Record<string, Readonly<Record<string, string>>>>;

interface DockerConfig {
  readonly auths?: Auths;
  readonly credsStore?: string;
  readonly credHelpers?: Readonly<Record<string, string>>;
}

/** A user whose credential helpers are run. */
interface User {
  readonly home: string;
  readonly options: RunOptions;
}

type Warn = (message: string) => void;

/** A helper may block on a passphrase prompt. */
const HELPER_SECONDS = 20;
/** Docker stores the tokens of its own login session beside the credentials of Docker Hub. */
const SESSION_TOKEN = /\/(access|refresh)-token$/;

/** The agent reads this file at each pull. */
function credentialsFile(host: HostPlan): string {
  return `${host.dir}/docker-config.json`;
}

/** Replaces the credentials of all nodes. An offline cluster gets none. */
export async function shareCredentials(plan: ClusterPlan, warn: Warn): Promise<void> {
  const auths = plan.shape.offline ? {} : await readCredentials(process.env, warn);
  if (Object.keys(auths).length === 0) return removeCredentials(plan);
  for (const node of plan.hosts.filter(isNode)) writeIfChanged(credentialsFile(node), `${JSON.stringify({ auths })}\n`);
}

export function removeCredentials(plan: ClusterPlan): void {
  for (const host of plan.hosts) rmSync(credentialsFile(host), { force: true });
}

/**
 * Returns the credentials in DOCKER_CONFIG or else in `~/.docker`. Under sudo, those of the invoking user take
 * precedence over root's. A file or helper that fails is a warning, because public images need no credentials.
 */
export async function readCredentials(env: NodeJS.ProcessEnv, warn: Warn): Promise<Auths> {
  const self: User = { home: env.HOME ?? homedir(), options: { env } };
  const invoker = await sudoUser(env);
  if (env.DOCKER_CONFIG) return readConfig(env.DOCKER_CONFIG, invoker ?? self, warn);
  const byHome = new Map([self, ...(invoker === undefined ? [] : [invoker])].map((user) => [user.home, user]));
  const found = await Promise.all([...byHome.values()].map((user) => readConfig(`${user.home}/.docker`, user, warn)));
  return Object.fromEntries(found.flatMap((auths) => Object.entries(auths)));
}

/** Returns the user who invoked sudo, with the session variables that sudo removes and keyrings need. */
async function sudoUser(env: NodeJS.ProcessEnv): Promise<User | undefined> {
  if (!(Number(env.SUDO_UID) > 0)) return undefined;
  const [name, , uid, gid, , home] = (await tryProgram(["getent", "passwd", `${env.SUDO_UID}`])).stdout.split(":");
  if (home === undefined) return undefined;
  const session = { XDG_RUNTIME_DIR: `/run/user/${uid}`, DBUS_SESSION_BUS_ADDRESS: `unix:path=/run/user/${uid}/bus` };
  const own = { ...session, ...env, HOME: home, USER: name, LOGNAME: name };
  return { home, options: { uid: Number(uid), gid: Number(gid), cwd: "/", env: own } };
}

async function readConfig(dir: string, user: User, warn: Warn): Promise<Auths> {
  const path = `${dir}/config.json`;
  if (!existsSync(path)) return {};
  let config: DockerConfig;
  try {
    config = { ...(JSON.parse(readFileSync(path, "utf8")) as DockerConfig) };
  } catch (error) {
    // The message of a syntax error quotes the file.
    const reason = error instanceof SyntaxError ? "not valid JSON" : errorFrom(error).message;
    warn(`warning: registry credentials in ${path} are not used: ${reason}`);
    return {};
  }
  // `docker login` adds an empty entry to `auths` for each registry in the credential store.
  const registries = Object.keys({ ...config.auths, ...config.credHelpers }).filter((it) => !SESSION_TOKEN.test(it));
  const entries = await Promise.all(
    registries.map(async (registry) => {
      const helper = config.credHelpers?.[registry] ?? config.credsStore;
      const stored = helper ? await runHelper(`docker-credential-${helper}`, registry, user, warn) : undefined;
      const entry = stored ?? config.auths?.[registry];
      return entry?.auth || entry?.password || entry?.identitytoken ? [[registry, entry] as const] : [];
    }),
  );
  return Object.fromEntries(entries.flat());
}

/** Returns a helper's credentials for a registry, or undefined if it has none or fails. */
async function runHelper(helper: string, registry: string, user: User, warn: Warn): Promise<Auths[string] | undefined> {
  // `timeout` also ends the helper's children, but macOS does not have it.
  const limit = findProgram("timeout") ? ["timeout", "--kill-after=1", `${HELPER_SECONDS}`] : ["env"];
  const options = { ...user.options, timeout: (HELPER_SECONDS + 2) * 1000 };
  const { code, stdout, stderr } = await tryProgram([...limit, helper, "get"], { input: registry, ...options });
  if (code !== 0 && stdout.includes("credentials not found")) return undefined;
  const found = code === 0 ? parseHelperOutput(stdout) : undefined;
  if (found !== undefined) return found;
  const known: Record<number, string> = { 0: "invalid output", 124: "timed out", 127: "not on PATH" };
  const reason = known[code] ?? ((stderr.trim() || stdout.trim()).split("\n")[0] || `exit code ${code}`);
  warn(`warning: no credentials for registry ${registry}: ${helper}: ${reason}`);
  return undefined;
}

function parseHelperOutput(text: string): Auths[string] | undefined {
  const { Username: username, Secret: secret } = (tryParseJson(text) ?? {}) as { Username?: unknown; Secret?: unknown };
  if (typeof username !== "string" || typeof secret !== "string") return undefined;
  return username === "<token>" ? { identitytoken: secret } : { username, password: secret };
}
