/** The Debian packages of the kit. packages.txt pins them; `tri dev runtime` renews it. */
import { readFileSync } from "node:fs";
import type { Architecture, PinnedPackage } from "../runtime/lock.ts";

/** Debian 13, which has Patroni 4. */
export const SUITE = "trixie";
export const PINS_FILE = `${import.meta.dirname}/packages.txt`;

/** The packages by the SPDX expression of their main licence. */
const BY_LICENSE: Readonly<Record<string, string>> = {
  MIT: `patroni tini python3-yaml python3-urllib3 libexpat1 libffi8 libcom-err2
    libgssapi-krb5-2 libkrb5-3 libk5crypto3 libkrb5support0`,
  "Python-2.0": "python3.13-minimal libpython3.13-minimal libpython3.13-stdlib",
  "BSD-3-Clause": "python3-psutil python3-dateutil libzstd1",
  "BSD-3-Clause-Attribution": "libsasl2-2",
  "LGPL-2.1-or-later": "libc6 libkeyutils1",
  "LGPL-3.0-or-later": "python3-psycopg2",
  "GPL-2.0-only": "busybox-static",
  "GPL-2.0-or-later": "base-files",
  "GPL-3.0-or-later WITH GCC-exception-3.1": "libgcc-s1 gcc-14-base",
  "Apache-2.0": "libssl3t64",
  "OLDAP-2.8": "libldap2",
  PostgreSQL: "libpq5",
  Zlib: "zlib1g",
};

/** Returns the pins of an architecture. A package without a line in packages.txt has version 0 until it is renewed. */
export function readPins(arch: Architecture): PinnedPackage[] {
  const lines = readFileSync(PINS_FILE, "utf8").split("\n");
  return Object.entries(BY_LICENSE).flatMap(([license, names]) =>
    names.split(/\s+/).map((name) => {
      const line = lines.find((one) => one.startsWith(`${arch} ${name} `));
      const [, , version = "0", sha256 = "", first = "debian:", ...others] = line?.split(" ") ?? [];
      return { name, version, sources: [first, ...others], sha256, license, files: [], needs: [] };
    }),
  );
}

export const formatPin = (arch: string, { name, sha256, sources, version }: PinnedPackage): string =>
  `${arch} ${name} ${version} ${sha256} ${sources.join(" ")}\n`;
