/** The image registry of a lab: Debian's docker-registry, with TLS, under the names that the guides use. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { createCa, issue } from "@trireme/pki";
import { eventually, must } from "../e2e/process.ts";
import type { LabShell, Shell } from "./shell.ts";

const NAMES = ["registry.example.com", "registry-1.docker.io"];

interface Descriptor {
  readonly digest: string;
  readonly annotations: Readonly<Record<string, string>>;
}

function write(path: string, text: string): string {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
  return path;
}

async function unpack(archive: string, dir: string): Promise<string> {
  const unpacked = mkdtempSync(`${dir}/archive-`);
  await must("tar", ["-xf", archive, "-C", unpacked]);
  return unpacked;
}

/** Adds the images of an OCI archive or layout to the registry's files, which is much faster than a push. */
async function store(archive: string, dir: string): Promise<void> {
  const unpacked = statSync(archive).isDirectory() ? archive : await unpack(archive, dir);
  const root = `${dir}/docker/registry/v2`;
  const blobOf = (digest: string): string => `${unpacked}/blobs/${digest.replace(":", "/")}`;
  const { manifests } = JSON.parse(readFileSync(`${unpacked}/index.json`, "utf8")) as { manifests: Descriptor[] };
  for (const manifest of manifests) {
    const { annotations } = manifest;
    const reference = annotations["io.containerd.image.name"] ?? annotations["org.opencontainers.image.ref.name"]!;
    const [, name, tag] = /\/(.*):(.*)/.exec(reference)!;
    const repository = `${root}/repositories/${name}`;
    const { config, layers } = JSON.parse(readFileSync(blobOf(manifest.digest), "utf8"));
    for (const { digest } of [manifest, config, ...layers] as Descriptor[]) {
      const hex = digest.slice("sha256:".length);
      const data = `${root}/blobs/sha256/${hex.slice(0, 2)}/${hex}/data`;
      mkdirSync(dirname(data), { recursive: true });
      if (!existsSync(data)) symlinkSync(blobOf(digest), data);
      write(
        `${repository}/${digest === manifest.digest ? "_manifests/revisions" : "_layers"}/sha256/${hex}/link`,
        digest,
      );
    }
    write(`${repository}/_manifests/tags/${tag}/current/link`, manifest.digest);
  }
}

/** Serves the images of OCI archives to the machines. Returns a function that stops the registry. */
export async function startRegistry(
  lab: LabShell,
  archives: readonly string[],
  machines: readonly Shell[],
): Promise<() => Promise<void>> {
  const dir = mkdtempSync(`${lab.dir}/registry-`);
  for (const archive of archives) await store(archive, dir);
  const ca = await createCa("lab registry");
  const { cert, key } = await issue({ ca, cn: "registry", sans: NAMES, server: true });
  const tls = { certificate: write(`${dir}/tls.crt`, cert), key: write(`${dir}/tls.key`, key) };
  const config = {
    version: 0.1,
    log: { level: "warn", accesslog: { disabled: true } },
    storage: { filesystem: { rootdirectory: dir } },
    http: { addr: `${lab.address}:443`, secret: "lab", tls },
  };
  const serve = ["docker-registry", "serve", write(`${dir}/config.json`, JSON.stringify(config))];
  const child = spawn("nsenter", [`--net=/run/netns/${lab.netns}`, ...serve], { stdio: "inherit" });
  const exited = once(child, "exit");
  for (const machine of machines) {
    await machine.ok(`cat >/etc/ssl/certs/lab.pem; echo ${lab.address} ${NAMES.join(" ")} >>/etc/hosts`, {
      input: ca.cert,
    });
    await eventually("the registry", () =>
      machine.ok(`curl -fsS --cacert /etc/ssl/certs/lab.pem https://${NAMES[0]}/v2/`),
    );
  }
  return async () => {
    child.kill("SIGKILL");
    await exited;
  };
}
