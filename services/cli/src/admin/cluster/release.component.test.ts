import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { createReadStream, existsSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { createProgress } from "../../shared/progress.ts";
import { FACTS_SCRIPT, type Facts, parseFacts } from "./facts.ts";
import { grow } from "./grow.ts";
import { type Machine, parseTarget } from "./machines.ts";
import { fileFor, openRelease } from "./release.ts";
import type { Remote } from "./ssh.ts";

const DEB = "trireme_0.10.0_amd64.deb";
const ARCHIVE = "trireme-0.10.0-linux-amd64.tar.gz";
const BARE = `time=${Math.round(Date.now() / 1000)}
ssh=198.51.100.7 50000 10.0.0.1 22
uname=Linux x86_64 a
systemd=
apt=
disk=/dev/vda1 20000000 1000000 19000000 5% /
interface=2: eth0    inet 10.0.0.1/24 scope global eth0
`;
const machine = (facts: Partial<Facts> = {}) => ({ facts: { ...parseFacts(BARE, 0, 0), ...facts } }) as Machine;

let dir: string;
const sh = (script: string): string => execFileSync("sh", ["-ec", script], { cwd: dir, encoding: "utf8" });
const open = (release: string, key?: string) => openRelease({ release, key }, [machine()], createProgress());

beforeEach(() => {
  dir = mkdtempSync(`${tmpdir()}/trireme-release-`);
  sh(`for name in ${DEB} ${ARCHIVE} install.sh; do echo "# of the release" >$name; sha256sum $name; done >SHA256SUMS
    for name in key other; do ssh-keygen -q -t ed25519 -N '' -f $name; done
    ssh-keygen -q -Y sign -f key -n trireme-release SHA256SUMS`);
  vi.stubEnv("TMPDIR", dir);
  return () => {
    vi.unstubAllEnvs();
    rmSync(dir, { recursive: true });
  };
});

it("chooses the newest release in a folder, the file that fits a machine, and verifies it", async () => {
  sh("touch trireme_0.9.0_amd64.deb");
  const release = await open(dir);
  const choices = [{}, { hasApt: false }, { installedAs: "archive" as const }, { arch: "arm64" }];
  expect(choices.map((facts) => fileFor(release, machine(facts))?.name)).toEqual([DEB, ARCHIVE, ARCHIVE, undefined]);
  sh(`echo >>${DEB}`);
  await expect(open(dir)).rejects.toThrow("checksum differs");
});

const FORGERIES = [
  [`echo >>${DEB}; sha256sum *.deb *.gz *.sh >SHA256SUMS`, "is not signed by"],
  ["mv other.pub key.pub", "is not signed by"],
  [": >key.pub", "is not signed by"],
  ["rm SHA256SUMS.sig", "is not signed by"],
  ["echo >install.sh", "checksum differs"],
  ["echo >trireme_0.11.0_amd64.deb", "does not list"],
];

it.each(FORGERIES)("with a key, rejects a release after `%s`", async (change, problem) => {
  sh(change);
  await expect(open(dir, `${dir}/key.pub`)).rejects.toThrow(problem);
});

it.each([[":", "stopped"], ...FORGERIES])(
  "runs nothing of a release on a machine whose keys have not signed it: `%s`",
  async (change, problem) => {
    sh(change);
    const keys = FACTS_SCRIPT.split("\n").filter((line) => line.includes("/etc/trireme/release-keys.pub"));
    const facts = BARE + sh(keys.join("\n").replaceAll("/etc/trireme/release-keys.pub", "key.pub"));
    const run = async (script: string): Promise<string> => {
      if (script.includes("# of the release")) throw new Error("stopped in the script of the release");
      return script === FACTS_SCRIPT ? facts : "";
    };
    const remote = { connect: async () => true, directHost: async () => undefined, run } as unknown as Remote;
    const session = { connect: () => remote, progress: createProgress(), kubeconfigFiles: [] };
    const created = grow(session, [parseTarget("a", "server")], { clusterName: "shop", release: dir });
    await expect(created).rejects.toThrow(problem);
  },
);

it("downloads only a signed release, and only the files that the machines need", async () => {
  const requested: string[] = [];
  const server = createServer(({ url: path = "" }, response) => {
    requested.push(path.slice(1));
    if (existsSync(dir + path)) createReadStream(dir + path).pipe(response);
    else response.writeHead(404).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  vi.stubEnv("no_proxy", "*");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const files = readdirSync(dir);
  const others = process.listeners("exit");
  await expect(open(url)).rejects.toThrow("must be signed");
  await expect(open(url, `${dir}/other.pub`)).rejects.toThrow("is not signed by");
  expect(requested).toEqual(["SHA256SUMS", "SHA256SUMS.sig"]);
  expect((await open(url, `${dir}/key.pub`)).files).toMatchObject([{ name: DEB }]);
  expect((await open(`${url}/${ARCHIVE}`, `${dir}/key.pub`)).files).toMatchObject([{ name: ARCHIVE }]);
  sh(`echo >>${DEB}`);
  await expect(open(url, `${dir}/key.pub`)).rejects.toThrow("checksum differs");
  // The downloads are removed when the process exits, also after an error.
  expect(readdirSync(dir)).not.toEqual(files);
  for (const listener of process.listeners("exit")) if (!others.includes(listener)) listener(1);
  expect(readdirSync(dir)).toEqual(files);
});
