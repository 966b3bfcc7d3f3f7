/** Downloads a file with the machine's mirror, proxies and credentials, and within a bounded time. */
import { closeSync, existsSync, openSync, readFileSync, statSync } from "node:fs";
import { basename } from "node:path";
import { parseEnv } from "node:util";
import { tryProgram, tryProgramSync } from "@trireme/system";

const DEFAULT_MIRROR = "http://deb.debian.org/debian/";
const APT_HELPER = "/usr/lib/apt/apt-helper";
const APT_TIMEOUT_MS = 30_000;

/** A download fails unless it grows by this many bytes in each period. 50 MB thus end within nine minutes. */
const MIN_GROWTH_BYTES = 1_000_000;
const PERIOD_MS = 10_000;
/** Ends an endless response. The largest package has 60 MB. */
const MAX_BYTES = 200_000_000;
const POLL_MS = 100;

let mirrorOfApt: string | undefined;

/** Returns the mirror of Debian in TRIREME_DEBIAN_MIRROR, or else apt's, or else the public one. Ends with a slash. */
export function debianMirror(): string {
  const chosen = process.env["TRIREME_DEBIAN_MIRROR"];
  return chosen ? chosen.replace(/\/?$/, "/") : (mirrorOfApt ??= findMirror());
}

function findMirror(): string {
  const { ID, VERSION_CODENAME } = existsSync(APT_HELPER) ? parseEnv(readFileSync("/etc/os-release", "utf8")) : {};
  if (ID !== "debian") return DEFAULT_MIRROR;
  const first = (...filters: string[]): string => {
    const command = ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Component: main", ...filters];
    return tryProgramSync(command, { timeout: APT_TIMEOUT_MS }).stdout.split("\n")[0]!;
  };
  // Other vendors also use Debian's code names, but a label is known only after `apt-get update`.
  return first("Label: Debian") || first("--no-release-info", `Release: ${VERSION_CODENAME}`) || DEFAULT_MIRROR;
}

/** Callers authenticate the file, so a minimal Debian, which has no CA certificates, need not verify the server. */
function commandFor(url: string, path: string): string[] {
  if (!existsSync(APT_HELPER)) return ["curl", "-fsSL", "--retry", "1", "-o", path, url];
  const verifies = existsSync("/etc/ssl/certs/ca-certificates.crt");
  const options = ["Retries=1", "http::Timeout=15", `https::Verify-Peer=${verifies}`].map((one) => `-oAcquire::${one}`);
  return [APT_HELPER, "-oAPT::Sandbox::User=root", ...options, "download-file", url, path];
}

/** Downloads to a new file and returns its content. Throws an error of one line. */
export async function download(url: string, path: string, periodMs = PERIOD_MS): Promise<Buffer> {
  // Not the whole URL, which may have a password.
  const failure = (reason: string): Error =>
    new Error(`${basename(url)} from ${URL.parse(url)?.host || "the mirror"}: ${reason}`);
  const abort = new AbortController();
  let mark = { bytes: 0, ms: performance.now() };
  const watch = setInterval(() => {
    const now = { bytes: statSync(path, { throwIfNoEntry: false })?.size ?? 0, ms: performance.now() };
    if (now.bytes > MAX_BYTES) abort.abort(failure("too large"));
    else if (now.bytes - mark.bytes >= MIN_GROWTH_BYTES) mark = now;
    else if (now.ms - mark.ms > periodMs) abort.abort(failure("no response, or too slow"));
  }, POLL_MS);
  // Not a pipe, which the child process of a killed apt keeps open until its own timeout.
  const log = openSync(`${path}.log`, "w");
  try {
    const { code } = await tryProgram(commandFor(url, path), {
      signal: abort.signal,
      stdio: ["ignore", "ignore", log],
    });
    if (code === 0) return readFileSync(path);
    const [, reason] = /^(?:E: Failed to fetch \S+ +|curl: )(.*)/m.exec(readFileSync(`${path}.log`, "utf8")) ?? [];
    throw failure(reason ?? `exit code ${code}`);
  } finally {
    clearInterval(watch);
    closeSync(log);
  }
}
