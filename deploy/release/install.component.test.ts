/**
 * Goal: nothing of a release runs or is installed before it is verified. Method: the real script, with its paths in a
 * temporary folder and without the checks of the machine, and a release of empty programs.
 */
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { createReadStream, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { tryProgram } from "@trireme/system";
import { beforeEach, describe, expect, it } from "vitest";
import { signRelease } from "../../services/cli/src/commands/develop/release.ts";

const FILE = "trireme-1.0.0-linux-amd64.tar.gz";
const SCRIPT = readFileSync(`${import.meta.dirname}/files/install.sh`, "utf8")
  .replace("@VERSION@", "1.0.0")
  .replace("@SERVICES@", "block_new_services() { :; }; disable_new_services() { :; }")
  .replace("@CHECKSUMS@", "")
  .replaceAll(/@[A-Z]+@/g, "dash:dash:sh")
  .replace(/^main "/m, 'check_machine() { arch=amd64; }; keep_packages() { :; }; sync() { :; }; main "');

const PATHS = /\/etc\/trireme|\/usr\/local|\/usr\/lib\/trireme|\/var\/lib|\/proc\/self/g;

let dir: string;
const sh = (script: string) => spawnSync("sh", ["-ec", script], { cwd: dir, encoding: "utf8" });

beforeEach(() => {
  dir = mkdtempSync(`${tmpdir()}/trireme-install-`);
  writeFileSync(`${dir}/install.sh`, SCRIPT.replaceAll(PATHS, `${dir}$&`));
  const built = sh(`mkdir -p trireme/.build trireme/share
    printf '"version": "1.0.0"\n"arch": "amd64"\n' >trireme/release.json
    echo 'touch ran' >trireme/install.sh
    install /dev/null trireme/node
    tar -czf ${FILE} trireme
    sha256sum ${FILE} >SHA256SUMS
    for name in key other; do ssh-keygen -q -t ed25519 -N '' -f $name; done`);
  expect(built.stderr).toBe("");
  signRelease(dir, `${dir}/key`);
  return () => rmSync(dir, { recursive: true });
});

it("installs a signed release, and keeps the keys for upgrades", () => {
  const installed = sh(`cat other.pub key.pub >keys; SUDO_UID=$(id -u) sh install.sh --key=keys`);
  expect(installed).toMatchObject({ stdout: "Trireme 1.0.0 is installed\n", stderr: "" });
  const upgraded = sh(`cmp keys etc/trireme/release-keys.pub; sh install.sh --upgrade ${FILE}; ls ran`);
  expect(upgraded).toMatchObject({ status: 0, stderr: "" });
});

it.each([
  ["0.4.0", 1, "0.4.0"],
  ["0.5.0-dev", 0, "1.0.0"],
])("over an installed %s, exits with %i and leaves %s", (installed, status, left) => {
  const root = "usr/local/lib/trireme";
  const result = sh(`mkdir -p ${root}; echo '"version": "${installed}"' >${root}/release.json; sh install.sh ${FILE}`);
  expect([result.status, result.stderr.includes(`Trireme ${installed} is installed`)]).toEqual([status, status === 1]);
  expect(readFileSync(`${dir}/${root}/release.json`, "utf8")).toContain(left);
});

it.each([
  ["upgrade 0.4.0 1.0.0", 1],
  ["upgrade 0.5.0~dev 1.0.0", 0],
  ["install 0.4.0 1.0.0", 0],
])("the package's preinst %s exits with %i", (args, status) => {
  const script = readFileSync(`${import.meta.dirname}/debian/preinst`, "utf8")
    .replace("@SERVICES@", "block_new_services() { :; }")
    .replace("/usr/local", dir);
  writeFileSync(`${dir}/preinst`, script);
  expect(sh(`sh preinst ${args}`).status).toBe(status);
});

const resign = (key: string, namespace: string) => `rm *.sig; ssh-keygen -Y sign -f ${key} -n ${namespace} SHA256SUMS`;

it.each([
  ["a changed file", `echo >>${FILE}`, "differs from that in SHA256SUMS"],
  ["changed checksums", `echo >>${FILE}; sha256sum ${FILE} >SHA256SUMS`, "is not signed by"],
  ["another signer", resign("other", "trireme-release"), "is not signed by"],
  ["a signature for another purpose", resign("key", "git"), "is not signed by"],
  ["no signature", "rm *.sig", "requires a signed release"],
  ["no checksums", "rm SHA256SUMS", "requires a signed release"],
  ["an unlisted file", `mv ${FILE} other.tar.gz`, "does not list"],
  ["a folder", `rm ${FILE}; mv trireme ${FILE}`, "a folder cannot be verified"],
])("rejects %s", (_, change, cause) => {
  expect(sh(`install -D key.pub etc/trireme/release-keys.pub; ${change}`).status).toBe(0);
  for (const mode of ["", "--upgrade"]) {
    expect(sh(`sh install.sh ${mode} *.tar.gz`)).toMatchObject({ status: 1, stderr: expect.stringContaining(cause) });
  }
  expect(["ran", "usr"].filter((name) => existsSync(`${dir}/${name}`))).toEqual([]);
});

/** Gives the script the checksums of its release, as the build does. */
const EMBED = `sed -i "s/^CHECKSUMS=.*/CHECKSUMS='$(cat SHA256SUMS)'/" install.sh`;

it("verifies the files of its own release without SHA256SUMS", () => {
  expect(sh(`${EMBED}; rm SHA256SUMS*; sh install.sh ${FILE}`)).toMatchObject({ status: 0, stderr: "" });
  const changed = sh(`echo >>${FILE}; sha256sum ${FILE} >SHA256SUMS; sh install.sh ${FILE}`);
  expect(changed).toMatchObject({ status: 1, stderr: expect.stringContaining("differs from that in install.sh") });
});

describe("with a URL", () => {
  let url: string;
  /** The machine has no package manager, so it gets the archive. */
  const online = (script: string) =>
    tryProgram(["sh", "-ec", `sed -i 's/manager=$(find_manager)/manager=/' install.sh; ${script}`], {
      cwd: dir,
      env: { PATH: process.env.PATH, URL: url },
    });

  beforeEach(async () => {
    const server = createServer(({ url: path = "" }, response) => {
      if (path.startsWith("/v1/")) response.writeHead(302, { location: path.slice("/v1".length) }).end();
      else if (existsSync(dir + path)) createReadStream(dir + path).pipe(response);
      else response.writeHead(404).end();
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1`;
    return () => void server.close();
  });

  it.each([
    ["a signed folder", "sh install.sh --key=key.pub $URL/; sh install.sh --upgrade $URL; ls ran"],
    ["a signed file", `sh install.sh --key=key.pub $URL/${FILE}`],
    ["its own release", `${EMBED}; curl -fsSL $URL/install.sh | sh -s $URL`],
  ])("installs %s", async (_, script) => {
    expect(await online(script)).toMatchObject({
      code: 0,
      stderr: "",
      stdout: expect.stringContaining("is installed"),
    });
  });

  it.each([
    ["the server's checksums alone", "sh install.sh $URL", "cannot be verified"],
    ["them for an upgrade", `sh install.sh --upgrade $URL/${FILE}`, "cannot be verified"],
    ["another signer", "sh install.sh --key=other.pub $URL", "is not signed by"],
    ["no signature", "rm *.sig; sh install.sh --key=key.pub $URL", "failed to download"],
    ["a changed file", `${EMBED}; echo >>${FILE}; sh install.sh $URL`, "differs from that in install.sh"],
  ])("rejects %s", async (_, script, cause) => {
    expect(await online(script)).toMatchObject({ code: 1, stderr: expect.stringContaining(cause) });
    expect(["ran", "usr"].filter((name) => existsSync(`${dir}/${name}`))).toEqual([]);
  });
});

it("installs missing packages with dnf, by their names there, and labels the launcher for SELinux", () => {
  const done = sh(`mkdir bin; PATH=$PWD/bin:$PATH
    for name in dnf selinuxenabled chcon; do printf '#!/bin/sh\\necho %s $*' $name >bin/$name; chmod +x bin/*; done
    sed -i 's/has dpkg-query/false/; s/^PACKAGES=.*/PACKAGES="conntrack:conntrack-tools:absent"/' install.sh
    sh install.sh ${FILE}`);
  expect(done.stdout).toMatch(/^dnf install -y \S+ conntrack-tools\n[^]*^chcon -t bin_t \S+\/tri\n.* is installed\n$/m);
});

it("installs only a missing library, and continues with a warning if the distribution lacks it", () => {
  const done = sh(`mkdir bin; PATH=$PWD/bin:$PATH
    printf '#!/bin/sh\\necho dnf $*; false' >bin/dnf; chmod +x bin/dnf
    sed -i 's/has dpkg-query/false/' install.sh
    sed -i 's/^RECOMMENDED=.*/RECOMMENDED="a:glibc:libc.so.6\\nb:jemalloc:libabsent.so.2"/' install.sh
    sh install.sh ${FILE}`);
  expect(done.stdout).toMatch(/^dnf install -y \S+ jemalloc\nTrireme 1.0.0 is installed\n$/);
  expect(done.stderr).toContain("warning: jemalloc is not installed; without it, Trireme keeps more memory");
});

describe("beside other installers", () => {
  /** dpkg runs, and has a lock, until the file `done` exists. One package is missing. */
  const BUSY = `mkdir -p bin var/lib/dpkg/updates; PATH=$PWD/bin:$PATH; touch var/lib/dpkg/updates/0000
    printf '#!/bin/sh\\necho apt-get $1 $(ls var/lib/dpkg/updates)' >bin/apt-get; touch bin/dpkg-query; chmod +x bin/*
    sed -i 's/^PACKAGES=.*/PACKAGES="a:a:absent"/' install.sh
    finish='touch locked; until [ -e done ]; do sleep 0.1; done; rm var/lib/dpkg/updates/*'
    timeout 100 flock var/lib/dpkg/lock sh -c "$finish" >/dev/null 2>&1 &
    until [ -e locked ]; do sleep 0.1; done`;

  it("does not call a running dpkg interrupted, and waits for it", () => {
    const done = sh(`${BUSY}; sh install.sh --check
      sh install.sh ${FILE} | while read -r line; do echo "$line"; touch done; done`);
    expect(done.stdout).toMatch(/can be installed.*\nWaiting for another .*\napt-get update\n[^]* is installed\n$/);
  });

  it("fails if dpkg does not end in time", () => {
    const done = sh(`${BUSY}; trap 'touch done; wait' EXIT
      sed -i 's/^WAIT_SECONDS=.*/WAIT_SECONDS=1/' install.sh; sh install.sh ${FILE}`);
    expect(done).toMatchObject({ status: 1, stderr: expect.stringContaining("has been installing packages") });
  });

  it("ignores a container that locks a file of the same path", () => {
    const done = sh(`mkdir root; mkfifo locked; sed -i 's/^WAIT_SECONDS=.*/WAIT_SECONDS=1/' install.sh
      unshare --mount sh -ec 'folder=$PWD/var/lib/dpkg; mount -t tmpfs none root; cd root; mkdir -p usr old ".$folder"
        mount --rbind /usr usr; ln -s usr/bin usr/lib usr/lib64 .; pivot_root . old
        exec flock --no-fork "$folder/lock" sh -c "echo; exec sleep 100"' >locked 2>&1 &
      trap "kill $!" EXIT; read -r line <locked; [ -z "$line" ]
      sh install.sh ${FILE}`);
    expect(done).toMatchObject({ status: 0, stdout: "Trireme 1.0.0 is installed\n" });
  });

  it.each([
    ["/user.slice/session-1.scope", true],
    ["/system.slice/cloud-final.service", false],
  ])("in the cgroup %s, waits for cloud-init: %s", (cgroup, waits) => {
    const done = sh(`mkdir -p bin proc/self; echo 0::${cgroup} >proc/self/cgroup; PATH=$PWD/bin:$PATH
      printf '#!/bin/sh\\necho status: running; [ -z "$2" ] || touch waited' >bin/cloud-init; chmod +x bin/*
      sh install.sh ${FILE}`);
    expect([done.status, existsSync(`${dir}/waited`)]).toEqual([0, waits]);
  });
});

it("warns of a signature or file that it does not verify", () => {
  expect(sh(`sh install.sh --check ${FILE}`).stderr).toMatch(/^warning: the signature of .* is not verified/);
  expect(sh(`rm SHA256SUMS; sh install.sh --check ${FILE}`).stderr).toMatch(/^warning: .* no SHA256SUMS/);
});

it("chooses no release from a shared folder", () => {
  const done = sh(
    "cp -R trireme/release.json trireme/node trireme/.build trireme/share .; chmod 1777 .; sh install.sh",
  );
  expect(done).toMatchObject({ status: 1, stderr: expect.stringContaining("other users can write") });
});
