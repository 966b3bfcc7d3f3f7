/**
 * Goal: data arrives in a claim as it was, and a copy that fails destroys nothing. Method: a user with the role `edit`
 * imports and exports under Pod Security `baseline`; a stand-in for `docker` provides the volumes of a stopped project.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  ROOT,
  adminCredentials,
  applyText,
  ensureCluster,
  freshNamespace,
  getJson,
  kubectl,
  leaveNamespace,
} from "../cluster.ts";
import { type Finished, eventually, must, run } from "../process.ts";

const NS = "transfer";
const ANONYMOUS = "a".repeat(64);
const work = mkdtempSync(join(tmpdir(), "trireme-transfer-"));
const env = { KUBECONFIG: join(work, "kubeconfig"), PATH: `${work}/bin:${process.env["PATH"]}` };

const sh = (script: string): Promise<string> => must("bash", ["--norc", "-ec", script], { cwd: work });
const tri = (...args: string[]): Promise<Finished> =>
  run(join(ROOT, "tri"), args, { cwd: work, env, timeoutMs: 170_000 });
const listing = (folder: string): Promise<string> =>
  sh(`cd ${folder}; find . -printf '%p %y %m %U:%G %Ts %n %l\\n' | sort; find . -type f -exec sha256sum {} + | sort`);

async function triOk(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await tri(...args);
  expect(code, stderr).toBe(0);
  return stdout + stderr;
}

async function triFails(...args: string[]): Promise<string> {
  const { code, stderr } = await tri(...args);
  expect(code, stderr).toBe(1);
  return stderr;
}

/** Serves the folders in `volumes` as volumes. A container's id is the name of the volume that it mounts. */
const DOCKER = `#!/bin/bash
cd ${work}
case $1 in
  volume) ls volumes ;;
  ps | import) echo id ;;
  container) cat containers.json ;;
  create) sed 's/.*source=//; s/".*//' <<<"$3" ;;
  cp) tar -cf - -C "volumes/\${2%:*}" --transform='flags=rh;s,^[.],volume,' . ;;
esac
`;

function setContainer(isRunning: boolean): void {
  const Labels = { "com.docker.compose.project": NS, "com.docker.compose.service": "db" };
  const Mounts = [
    { Type: "volume", Name: `${NS}_pg`, Destination: "/pg", RW: true },
    { Type: "volume", Name: ANONYMOUS, Destination: "/anonymous", RW: true },
  ];
  const container = {
    Name: `/${NS}-db-1`,
    State: { Running: isRunning },
    Config: { Labels },
    HostConfig: { RestartPolicy: {} },
    NetworkSettings: {},
    Mounts,
  };
  writeFileSync(join(work, "containers.json"), JSON.stringify([container]));
}

beforeAll(async () => {
  await ensureCluster();
  await freshNamespace(NS);
  await kubectl("label", "--overwrite", "namespace", NS, "pod-security.kubernetes.io/enforce=baseline");
  await applyText(`
apiVersion: v1
kind: ServiceAccount
metadata: { name: editor, namespace: ${NS} }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: editor, namespace: ${NS} }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit }
subjects: [{ kind: ServiceAccount, name: editor, namespace: ${NS} }]
`);
  const { server, ca } = await adminCredentials();
  const config = {
    "current-context": "c",
    contexts: [{ name: "c", context: { cluster: "c", user: "c" } }],
    clusters: [{ name: "c", cluster: { server, "certificate-authority-data": ca.toString("base64") } }],
    users: [{ name: "c", user: { token: (await kubectl("create", "token", "editor", "-n", NS)).trim() } }],
  };
  writeFileSync(env.KUBECONFIG, JSON.stringify(config));
  writeFileSync(
    join(work, "compose.yaml"),
    `name: ${NS}
services:
  db:
    image: trireme.local/hello:1
    stop_grace_period: 0s
    volumes: [pg:/pg, /anonymous, ./uploads:/uploads, ./site:/site:ro]
volumes: { pg: }
`,
  );
  await sh(`
long=${"x".repeat(120)}
mkdir -p bin volumes/${ANONYMOUS} uploads site old/a/b/folder "source/it's é" source/a source/$long/$long
echo old > old/a/b/folder/f; echo old > old/big; echo old > old/..gone; ln -s a old/link
echo anonymous > volumes/${ANONYMOUS}/f
head -c 3M /dev/urandom | tee uploads/big site/big > source/big
cd source
echo text > a/b; ln a/b $long/$long/hard; ln -s /etc/passwd absolute; ln -s ../$long/$long/hard a/relative
mkdir link; touch empty
chown -hR 999:998 .; chown 1234567:7654321 big; chmod 0 empty; chmod 2750 a; chmod 700 .
find . -exec touch -h -d 2020-01-02 {} +
cp -a . ../volumes/${NS}_pg`);
  writeFileSync(join(work, "bin/docker"), DOCKER, { mode: 0o755 });
  setContainer(true);
});

afterAll(async () => {
  await leaveNamespace(NS);
  rmSync(work, { recursive: true });
});

it("an import replaces data only on request, and only with a complete source", async () => {
  expect(await triOk("volume", "import", "spare", "old")).toContain("volume spare: created");
  expect(await triFails("volume", "import", "spare", "source")).toMatch(/is not empty[^]*--replace/);
  await sh("tar -czf source.tar.gz -C source .; tar -cf - -C source ./a/b | head -c 1024 > cut.tar");
  expect(await triFails("volume", "import", "spare", "cut.tar", "--replace")).toContain("it is truncated");
  await triOk("volume", "export", "spare", "kept");
  expect(await sh("diff -r old kept")).toBe("");

  await triOk("volume", "import", "spare", "source.tar.gz", "--replace");
  await triOk("volume", "export", "spare", "exported");
  expect(await listing("exported")).toBe(await listing("source"));
});

it("the first apply stops no container unasked, repeats an interrupted copy, and brings all data", async () => {
  expect(await tri("apply")).toMatchObject({ code: 2, stderr: expect.stringContaining("is running under Docker") });
  expect((await getJson("deployments,statefulsets", "-n", NS)).items).toEqual([]);
  setContainer(false);

  const killed = spawn(join(ROOT, "tri"), ["volume", "import", "pg", "-"], {
    cwd: work,
    env: { ...process.env, ...env },
    stdio: ["pipe", "ignore", "inherit"],
  });
  killed.stdin.write(readFileSync(join(work, "source.tar.gz")).subarray(0, 1_000_000));
  await eventually("a part has arrived", () =>
    kubectl("exec", "-n", NS, "tri-import-pg", "--", "test", "-s", "/volume/data/big"),
  ).finally(() => killed.kill("SIGKILL"));
  await once(killed, "close");

  expect(await triOk("apply")).toContain(`from docker:${NS}_pg`);
  const sum = (await sh("sha256sum < source/big")).trim();
  const script =
    "cat /anonymous/f; stat -c '%a %u' /pg; for d in pg uploads site; do sha256sum < /$d/big; done; ls -A /pg";
  const seen = await triOk("exec", "-T", "db", "sh", "-c", script);
  expect(seen).toContain(`anonymous\n700 999\n${sum}\n${sum}\n${sum}\n`);
  expect(seen).not.toContain(".tri-import");
});

it("a later apply copies a read-only folder again, and keeps what a service may have written", async () => {
  await sh("echo new | tee uploads/f site/f; rm site/big");
  expect(await triFails("apply")).toMatch(/uploads has changed[^]*tri volume import \S+ .\/uploads .*--replace/);
  await sh("rm uploads/f");
  await triOk("apply");
  expect(await triOk("exec", "-T", "db", "sh", "-c", "echo /uploads/* /site/*")).toContain("/uploads/big /site/f\n");
});

it("an import needs no stop, and `tri undo` returns to the data before it", async () => {
  const shows = (file: string): Promise<string> => triOk("exec", "-T", "db", "test", "-f", file);
  await triOk("volume", "import", "db:/pg", "old", "--replace");
  await shows("/pg/a/b/folder/f");
  await triOk("undo", "--yes", "-n", NS);
  await shows("/pg/a/b");
});

describe("the advised command", () => {
  /** Runs the part of a message that matches in a shell. */
  async function follow(message: string, command: RegExp): Promise<void> {
    expect(message).toMatch(command);
    const options = { cwd: work, env: { ...env, PATH: `${ROOT}:${env.PATH}` }, timeoutMs: 170_000 };
    await must("sh", ["-c", command.exec(message)![0]], options);
  }

  function define(service: string, mounts: string, volumes = ""): void {
    const fields = `image: trireme.local/hello:1, stop_grace_period: 0s, volumes: [${mounts}]`;
    const text = `name: ${NS}\nservices: {${service}: {${fields}}}\nvolumes: {${volumes}}`;
    writeFileSync(join(work, "compose.yaml"), text);
  }

  it("creates an external volume, saves it, and overwrites it", async () => {
    await sh("mkdir volumes/outer 'new rows'; echo first > volumes/outer/f; echo second > 'new rows/f'");
    define("app", "outer:/outer", "outer: {external: true}");
    await follow(await triFails("apply"), /tri volume import [^`]+/);
    const refusal = await triFails("volume", "import", "outer", "new rows");
    for (const command of [/tri volume export [^`]+/, /tri volume import [^`]+/]) await follow(refusal, command);
    expect(await sh("tar -xOf outer.tar; rm outer.tar")).toBe("first\n");
    await kubectl("annotate", "--overwrite", "pvc/outer", "-n", NS, "trireme.dev/import=switching");
    await follow((await triFails("apply")).replace("SOURCE", "'new rows'"), /tri volume import [^`]+/);
    await triOk("apply");
    define("app", "outer:/moved, inner:/outer", "outer: {external: true}, inner: {}");
    await follow(await triFails("apply"), /tri volume export [^`]+/);
    expect(await sh("tar -xOf outer.tar")).toBe("second\n");
  });

  it("brings the files of a container into its new volume", async () => {
    define("wiki", "");
    await triOk("apply");
    await triOk("exec", "-T", "wiki", "sh", "-c", "mkdir /pages; echo kept > /pages/f");
    const mount = { name: "wiki", volumeMounts: [{ name: "pages", mountPath: "/pages" }] };
    const spec = { containers: [mount], volumes: [{ name: "pages", emptyDir: {} }] };
    // A manifest may give an anonymous volume this form. The pause keeps the pod.
    const patch = JSON.stringify({ spec: { paused: true, template: { spec } } });
    await kubectl("patch", "deployment/wiki", "-n", NS, "-p", patch);
    define("wiki", "/pages");
    await follow(await triFails("apply"), /tri exec .*/);
    await triOk("apply");
    expect(await triOk("exec", "-T", "wiki", "cat", "/pages/f")).toContain("kept");
  });

  it("overwrites the copies of a folder and of a file", async () => {
    await sh("mkdir 'my files'; cp source/big 'my files'; cp source/big 'my rows.db'");
    define("shop", "./my files:/files, ./my rows.db:/rows.db");
    await triOk("apply");
    await sh("echo folder > 'my files/big'; echo file > 'my rows.db'");
    for (const command of [/(?<=run: )tri .*/, /(?<=run: )tar .*/]) await follow(await triFails("apply"), command);
    await triOk("apply");
    expect(await triOk("exec", "-T", "shop", "cat", "/files/big", "/rows.db")).toContain("folder\nfile\n");
    await sh("echo second > 'my files/big'");
    await follow(await triFails("apply"), /(?<=run: )tri .*/);
    await sh("echo third > 'my files/big'");
    expect(await triFails("apply")).toContain("my files has changed");
  });
});
