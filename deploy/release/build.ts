// `node build.ts [--no-npm] DIR VERSION ARCH...` writes the files of a release to DIR, from the bundles in `.build`.
// Without an architecture, it writes only the clients, and downloads nothing.
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { gzipSync } from "node:zlib";
import { builtinImages } from "../images/builtin.ts";
import { PINNED_BUSYBOX, busyboxOf } from "../images/busybox.ts";
import { ARCHITECTURES, type Image, imageDigest, packImages } from "../images/image.ts";
import { KIT_FOLDER, buildKit } from "../patroni/build.ts";
import { type Architecture, pinsOf } from "../runtime/lock.ts";
import { INPUTS, ROOT, readBundle, readCommit, readNode, readText, runCli } from "./checkout.ts";
import { type Build, DESCRIPTION, packArchive, packDeb, packNpm, renderScript } from "./formats.ts";
import { type Component, librariesIn, nodeComponent, renderBom, renderLicenses } from "./materials.ts";
import { type FileEntry, below, fileEntry, sha256, writeAtomically } from "./pack.ts";
import { packageComponent, readRuntime } from "./runtime.ts";

const options = { "no-npm": { type: "boolean" } } as const;
const { values, positionals } = parseArgs({ options, allowPositionals: true });
const [out, version, ...architectures] = positionals;
if (out === undefined || version === undefined) throw new Error("usage: node build.ts [OPTIONS] DIR VERSION ARCH...");

async function imageFiles(folder: string, images: readonly Image[], nodeArch: string): Promise<FileEntry[]> {
  const digests = images.map((image) => `${image.name} ${imageDigest(image, nodeArch)}\n`);
  return [
    fileEntry(`${folder}/images.tar`, await packImages(images, nodeArch)),
    fileEntry(`${folder}/images.txt`, digests.join("")),
  ];
}

const build: Build = { version, ...readCommit() };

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
const treeComponents: Component[] = [];
for (const arch of architectures as Architecture[]) {
  const nodeArch = Object.keys(ARCHITECTURES).find((name) => ARCHITECTURES[name] === arch)!;
  const node = await readNode(nodeArch);
  const core = await readRuntime(pinsOf(arch, "core"), arch, "core");
  const backup = await readRuntime(pinsOf(arch, "backup"), arch, "backup");
  const busybox = busyboxOf(Buffer.from(core.files.find(({ path }) => path === PINNED_BUSYBOX)!.content));
  const patroni = await buildKit(arch);
  const packages = [...core.components, ...backup.components, ...patroni.packages.map(packageComponent)];
  const programs = [nodeComponent(node), ...packages];
  const own = [
    fileEntry("THIRD-PARTY-LICENSES", renderLicenses([...programs, ...libraries])),
    ...(await imageFiles(".build/images", await builtinImages(nodeArch, busybox), nodeArch)),
    ...(await imageFiles(KIT_FOLDER, [patroni.image], nodeArch)),
    fileEntry("node", node.binary, 0o755),
    ...below("runtime", [...core.files, ...backup.files]),
  ];
  const files = withManifest([...portable, ...own], arch);
  write(`trireme-${version}-linux-${arch}.tar.gz`, await packArchive(files, build));
  write(`trireme_${version}_${arch}.deb`, await packDeb(files, arch, build));
  components.push(...programs);
  trees.push(...below(`linux-${arch}`, own).filter(({ path }) => path !== `linux-${arch}/node`));
  treeComponents.push(...packages);
}
if (architectures.length > 0) write("install.sh", Buffer.from(renderScript("files/install.sh", build, sums.join(""))));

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
  const client = await buildLibrary("grpc-client");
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
}
if (values["no-npm"] !== true && architectures.length > 0) {
  const { buildLibrary } = await import("./npm.ts");
  const kit = await buildLibrary("testcontainers");
  await writeNpm(
    "trireme-testcontainers",
    { ...kit.manifest, description: `${DESCRIPTION}: a Testcontainers module` },
    [...kit.files, ...portable, ...trees],
    [...librariesIn(bundles, kit.sources), ...treeComponents],
  );
}
write(`trireme-${version}.cdx.json`, Buffer.from(renderBom(version, build.commit, build.time, components)));
write("SHA256SUMS", Buffer.from(sums.join("")));
