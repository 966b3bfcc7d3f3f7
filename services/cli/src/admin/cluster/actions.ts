/** The scripts that change a machine. They use only documented commands of `tri`, which other releases also have. */
import { DATA_DIR, PORTS } from "@trireme/machine";
import { TRUSTED_KEYS } from "../../shared/host/release.ts";
import { INSTALLED_FILE, LOCK_FILE, STAGING_DIR, STARTED_FILE } from "./facts.ts";
import type { Start } from "./plan.ts";
import type { ReleaseFile } from "./release.ts";
import { type Remote, quote } from "./ssh.ts";

/** Selects the server's own cluster instead of a context of root. The slash makes the value differ from the default. */
export const OWN_CLUSTER = `--data-dir=${DATA_DIR}/`;

const CREATE_DATA_DIR = `mkdir -p -m 700 ${DATA_DIR}`;

/**
 * Runs a script under the machine's lock. Its output is sent only at the end, so that a lost connection cannot end
 * the package manager with SIGPIPE.
 */
export async function change(remote: Remote, script: string): Promise<void> {
  await remote.run(`exec 9>${LOCK_FILE}
flock -w 900 9 || { echo "another tri cluster command holds ${LOCK_FILE}" >&2; exit 1; }
set +e
output=$(exec 2>&1 9>&- </dev/null; set -e
${script}
)
code=$?
printf '%s\\n' "$output" >&2
exit $code`);
}

/** Copies a release file to the machine, unless an interrupted command has done so, and verifies it. */
export async function copyRelease(remote: Remote, { path, name, sha256 }: ReleaseFile): Promise<void> {
  const staged = quote(`${STAGING_DIR}/${name}`);
  if ((await remote.run(`[ ! -e ${staged} ] || sha256sum <${staged}`)).startsWith(sha256)) return;
  const script = `mkdir -p ${STAGING_DIR}
part=${STAGING_DIR}/part.$$
trap 'rm -f $part' EXIT
cat >$part
[ "$(sha256sum <$part)" = "${sha256}  -" ] || { echo "the copy of the release has a wrong checksum" >&2; exit 1; }
mv $part ${staged}`;
  await remote.run(script, path);
}

/** Installs a copied file with the script that it contains. A machine that trusts no keys yet keeps `keys`. */
export function installRelease(remote: Remote, file: ReleaseFile, keys?: string): Promise<void> {
  const extract =
    file.kind === "deb"
      ? `dpkg-deb --fsys-tarfile "$file" | tar -xO --occurrence ./usr/lib/trireme/install.sh`
      : `tar -xzOf "$file" --occurrence trireme/install.sh`;
  const install = `${extract} >${STAGING_DIR}/install.sh\nsh ${STAGING_DIR}/install.sh "$file"`;
  if (keys === undefined) return consume(remote, file, install);
  const staged = `${STAGING_DIR}/keys`;
  const trust = `printf %s ${quote(keys)} >${staged}\n[ -e ${TRUSTED_KEYS} ] || install -D -m 644 ${staged} ${TRUSTED_KEYS}`;
  return consume(remote, file, `${trust}\n${install}`);
}

/** Installs a copied file on a running machine, and restarts its outdated processes. */
export function upgradeRelease(remote: Remote, file: ReleaseFile): Promise<void> {
  return consume(remote, file, `tri upgrade "$file"`);
}

function consume(remote: Remote, { name, sha256, sums, signature }: ReleaseFile, script: string): Promise<void> {
  const stage = (file: string, text: string | undefined): string =>
    `${text === undefined ? "rm -f " : `printf %s ${quote(text)} >`}${STAGING_DIR}/${file}\n`;
  const staged = stage("SHA256SUMS", sums ?? `${sha256}  ${name}\n`) + stage("SHA256SUMS.sig", signature);
  const done = `${CREATE_DATA_DIR}\necho ${sha256} >${INSTALLED_FILE}\nrm -rf ${STAGING_DIR}`;
  return change(remote, `${staged}file=${quote(`${STAGING_DIR}/${name}`)}\n${script}\n${done}`);
}

/** Starts the machine's service, and waits until it is ready. */
export function startMachine(remote: Remote, start: Start, join?: { address: string; token: string }): Promise<void> {
  const credentials =
    join === undefined
      ? ""
      : `export TRIREME_JOIN=${quote(`https://${join.address}:${PORTS.https}`)} TRIREME_TOKEN=${quote(join.token)}`;
  return change(
    remote,
    `${credentials}
${CREATE_DATA_DIR}
: >${STARTED_FILE}
printf %s ${quote(start.input)} | tri ${quote(...start.args)}
echo ${start.digest} >${STARTED_FILE}`,
  );
}

/** Creates a token for one machine, which may connect from another address than its own. */
export async function createJoinToken(server: Remote, role: string, address: string): Promise<string> {
  const flags = quote(OWN_CLUSTER, `--role=${role}`, `--address=${address}`);
  return (await server.run(`tri cluster token create ${flags}`)).trim();
}
