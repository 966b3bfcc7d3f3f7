// The third-party code in a release: its licences, and the bill of materials.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { INPUTS, type NodePackage, ROOT, readText } from "./checkout.ts";

export interface Component {
  readonly type: "library" | "application";
  readonly name: string;
  readonly version: string;
  readonly purl: string;
  /** An SPDX expression. */
  readonly license: string;
  readonly hash: { readonly alg: string; readonly content: string };
  /** The text of the licence. */
  readonly notice: string;
}

interface Locked {
  readonly version: string;
  readonly integrity: string;
  readonly license?: string;
}

/** Returns the npm packages whose code is in the bundles, or among the other source files. */
export function librariesIn(bundles: readonly string[], sources: readonly string[] = []): Component[] {
  const { packages } = JSON.parse(readText("package-lock.json")) as { packages: Record<string, Locked> };
  const folders = [...bundles.flatMap((path) => INPUTS[path]!), ...sources].flatMap(
    (source) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(source) ?? [],
  );
  const components = [...new Set(folders)].toSorted().map((folder): Component => {
    const { version, integrity, license = "NOASSERTION" } = packages[folder]!;
    const name = folder.split("node_modules/").at(-1)!;
    const files = readdirSync(join(ROOT, folder)).filter((file) => /^(licen[cs]e|copying|notice)/i.test(file));
    const notice = files.toSorted().map((file) => readText(`${folder}/${file}`));
    const hash = { alg: "SHA-512", content: Buffer.from(integrity.slice("sha512-".length), "base64").toString("hex") };
    const purl = `pkg:npm/${name.replace("@", "%40")}@${version}`;
    return { type: "library", name, version, purl, license, hash, notice: notice.join("\n") };
  });
  return distinct(components);
}

export function nodeComponent({ name, version, sha512, license }: NodePackage): Component {
  const identity = { name, version, purl: `pkg:npm/${name}@${version}` };
  return {
    type: "application",
    ...identity,
    license: "MIT",
    hash: { alg: "SHA-512", content: sha512 },
    notice: license,
  };
}

export function renderLicenses(components: readonly Component[]): string {
  const sections = distinct(components).map(
    ({ name, version, license, notice }) => `${"=".repeat(80)}\n${name} ${version} (${license})\n\n${notice.trim()}\n`,
  );
  return `Trireme contains the following software of others.\n\n${sections.join("\n")}`;
}

/** Returns a CycloneDX 1.6 document. It has no serial number, which would be random. */
export function renderBom(version: string, commit: string, time: number, components: readonly Component[]): string {
  const trireme = { type: "application", name: "trireme", version, licenses: [{ expression: "Apache-2.0" }] };
  const bom = {
    bomFormat: "CycloneDX",
    specVersion: "1.6",
    version: 1,
    metadata: {
      timestamp: new Date(time * 1000).toISOString(),
      component: { ...trireme, properties: [{ name: "trireme:commit", value: commit }] },
    },
    components: distinct(components).map(({ license, hash, purl, ...component }) => ({
      type: component.type,
      name: component.name,
      version: component.version,
      purl,
      "bom-ref": purl,
      licenses: [{ expression: license }],
      hashes: [hash],
    })),
  };
  return `${JSON.stringify(bom, null, 2)}\n`;
}

function distinct(components: readonly Component[]): Component[] {
  return [...new Map(components.map((component) => [component.purl, component])).values()];
}
