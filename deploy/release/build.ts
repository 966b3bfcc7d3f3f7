// `node build.ts [--no-npm] [--optional-runtime] DIR VERSION ARCH...` writes the files of a release to DIR, from the
// bundles in `.build`.
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { gzipSync } from "node:zlib";
import { builtinImages } from "../images/builtin.ts";
import { findBusybox } from "../images/busybox.ts";
import { ARCHITECTURES, type Image, imageDigest, packImages } from "../images/image.ts";
import { KIT_FOLDER, buildKit } from "../patroni/build.ts";
import { fetchRuntime } from "../runtime/fetch.ts";
import type { Architecture } from "../runtime/lock.ts";
import { INPUTS, ROOT, readBundle, readCommit, readNode, readText, runCli } from "./checkout.ts";
import { type Build, DESCRIPTION, packArchive, packDeb, packNpm, renderScript } from "./formats.ts";
import {
  type Component,
  busyboxComponent,
  librariesIn,
  nodeComponent,
  renderBom,
  renderLicenses,
} from "./materials.ts";
import { type FileEntry, below, fileEntry, sha256, writeAtomically } from "./pack.ts";
import { type Runtime, packageComponent, readRuntime } from "./runtime.ts";

const options = { "no-npm": { type: "boolean" }, "optional-runtime": { type: "boolean" } } as const;
const { values, positionals } = parseArgs({ options, allowPositionals: true });
const [out, version, ...architectures] = positionals;
if (out === undefined || version === undefined) throw new Error("usage: node build.ts [OPTIONS] DIR VERSION ARCH...");

/** Returns the runtime of all architectures or of none, because they share install.sh. */
async function readRuntimes(): Promise<Map<string, Runtime>> {
  const fetching = architectures.map(async (arch) => [arch, await fetchRuntime(arch as Architecture)] as const);
  const fallback = "the machines get their distribution's containerd, runc and nats-server";
  const fetched = await optional(Promise.all(fetching), fallback);
  return new Map(fetched?.map(([arch, runtime]) => [arch, readRuntime(runtime)]));
}

/** With --optional-runtime, a failed download only warns of its consequence. */
function optional<T>(downloading: Promise<T>, consequence: string): Promise<T | undefined> {
  return downloading.catch((thrown: unknown) => {
    if (values["optional-runtime"] !== true) throw thrown;
    process.stderr.write(`warning: ${consequence}: ${(thrown as Error).message.split("\n")[0]}\n`);
    return undefined;
  });
}

async function imageFiles(folder: string, images: readonly Image[], nodeArch: string): Promise<FileEntry[]> {
  const digests = images.map((image) => `${image.name} ${imageDigest(image, nodeArch)}\n`);
  return [
    fileEntry(`${folder}/images.tar`, await packImages(images, nodeArch)),
    fileEntry(`${folder}/images.txt`, digests.join("")),
  ];
}

const runtimes = await readRuntimes();
const build: Build = { version, ...readCommit(), hasRuntime: runtimes.size > 0 };

const copy = (path: string): FileEntry => fileEntry(path, readFileSync(join(ROOT, path)));
const filesIn = (folder: string, pattern: RegExp): string[] =>
  readdirSync(join(ROOT, folder))
    .filter((name) => pattern.test(name))
    .toSorted()
    .map((name) => `${folder}/${name}`);

/** Puts release.json first, where install.sh finds it quickly. Its digest distinguishes builds of one version. */
function withManifest(files: readonly FileEntry[], arch?: string): FileEntry[] {
  const digest = sha256(Buffer.from(files.map(({ path, content }) => `${path} ${sha256(content)}\n`).join("")));
  const manifest = { version, commit: build.commit, arch, digest };
  return [fileEntry("release.json", `${JSON.stringify(manifest, null, 2)}\n`), ...files];
}

const sums: string[] = [];
function write(name: string, content: Uint8Array): void {
  writeAtomically(join(out!, name), content);
  sums.push(`${sha256(content)}  ${name}\n`);
  process.stdout.write(`${join(out!, name)}  ${(content.length / 1e6).toFixed(1)} MB\n`);
}

const bundles = Object.keys(INPUTS)
  .filter((path) => !path.endsWith(".map"))
  .toSorted();
const clientBundles = bundles.filter((path) => /^\.build\/(?:cli|simulate)\b/.test(path));
const libraries = librariesIn(bundles);
const common = ["LICENSE", "CHANGELOG.md", "deploy/prometheus/prometheus.yml"].map(copy);
/** The programs, and what the driver docker needs to build its image from them. */
const programFiles = [
  copy("deploy/runtime/lock.json"),
  ...filesIn("deploy/images/hosts", /\.(?:sh|Dockerfile)$/).map(copy),
  ...bundles.map(readBundle),
];
const portable = [
  fileEntry("tri", readText("deploy/release/files/tri.sh"), 0o755),
  fileEntry("install.sh", renderScript("files/install.sh", build), 0o755),
  ...common,
  ...[...filesIn("deploy/systemd", /./), ...filesIn("docs/images", /./)].map(copy),
  ...["", "/tutorial", "/guides", "/concepts", "/reference", "/reference/internals"]
    .flatMap((folder) => filesIn(`docs${folder}`, /\.md$/))
    .map(copy),
  ...["SECURITY.md", "deploy/examples/demo/compose.yaml"].map(copy),
  ...programFiles,
  fileEntry("share/man/man1/tri.1.gz", gzipSync(runCli("dev", "man", "--as", version))),
  fileEntry("share/bash-completion/completions/tri", runCli("completion", "bash")),
  fileEntry("share/zsh/site-functions/_tri", runCli("completion", "zsh")),
  fileEntry("share/fish/vendor_completions.d/tri.fish", runCli("completion", "fish")),
];

const components = [...libraries];
/** The files of all architectures, for the test kit. Its image has a Node of its own. */
const trees: FileEntry[] = [];
for (const arch of architectures) {
  const nodeArch = Object.keys(ARCHITECTURES).find((name) => ARCHITECTURES[name] === arch)!;
  const node = readNode(nodeArch);
  const busybox = findBusybox(nodeArch);
  const runtime = runtimes.get(arch);
  const patroni = await optional(buildKit(arch as Architecture), "the machines cannot run standbys");
  const programs = [
    nodeComponent(node),
    busyboxComponent(busybox, arch),
    ...(runtime?.components ?? []),
    ...(patroni?.packages.map(packageComponent) ?? []),
  ];
  const own = [
    fileEntry("THIRD-PARTY-LICENSES", renderLicenses([...programs, ...libraries])),
    ...(await imageFiles(".build/images", await builtinImages(nodeArch, busybox), nodeArch)),
    ...(patroni === undefined ? [] : await imageFiles(KIT_FOLDER, [patroni.image], nodeArch)),
    fileEntry("node", node.binary, 0o755),
    ...below("runtime", runtime?.files ?? []),
  ];
  const files = withManifest([...portable, ...own], arch);
  write(`trireme-${version}-linux-${arch}.tar.gz`, await packArchive(files, build));
  write(`trireme_${version}_${arch}.deb`, await packDeb(files, arch, build));
  components.push(...programs);
  trees.push(...below(`linux-${arch}`, own).filter(({ path }) => path !== `linux-${arch}/node`));
}
write("install.sh", Buffer.from(renderScript("files/install.sh", build, sums.join(""))));

/** `contained` are the libraries whose code is in the files. */
async function writeNpm(name: string, fields: object, files: readonly FileEntry[], contained: readonly Component[]) {
  const licenses = fileEntry("THIRD-PARTY-LICENSES", renderLicenses(contained));
  write(`${name}-${version}.tgz`, await packNpm(fields, withManifest([...files, licenses]), build));
  components.push(...contained);
}

if (values["no-npm"] !== true) {
  const launcher = fileEntry("tri.mjs", readText("deploy/release/files/client.mjs"), 0o755);
  await writeNpm(
    "trireme",
    {
      name: "trireme",
      description: `${DESCRIPTION}: the client`,
      type: "module",
      bin: { tri: "tri.mjs" },
      exports: {},
    },
    [...common, ...clientBundles.map(readBundle), launcher],
    librariesIn(clientBundles),
  );

  const { buildLibrary } = await import("./npm.ts");
  const [client, kit] = await Promise.all([buildLibrary("grpc-client"), buildLibrary("testcontainers")]);
  // The files of google/protobuf come with each compiler.
  const protos = ["proto/trireme/api/v1", "proto/google/rpc", "proto/grpc/health/v1"].flatMap((folder) =>
    filesIn(folder, /\.proto$/),
  );
  await writeNpm(
    "trireme-grpc-client",
    { ...client.manifest, description: `${DESCRIPTION}: the client of its gRPC API` },
    [...client.files, ...["LICENSE", ...protos].map(copy)],
    librariesIn([], client.sources),
  );
  await writeNpm(
    "trireme-testcontainers",
    { ...kit.manifest, description: `${DESCRIPTION}: a Testcontainers module` },
    [...kit.files, ...portable, ...trees],
    [...librariesIn(bundles, kit.sources), ...[...runtimes.values()].flatMap((runtime) => runtime.components)],
  );
}
write(`trireme-${version}.cdx.json`, Buffer.from(renderBom(version, build.commit, build.time, components)));
write("SHA256SUMS", Buffer.from(sums.join("")));
