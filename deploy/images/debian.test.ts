import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { closureOf, parseDepends } from "./debian-closure.ts";
import { isIncluded, mergedPath } from "./debian-files.ts";
import { needsOf, neededLibraries, unmetNeeds } from "./elf.ts";

const DEPENDS = `web
  Depends: libc
 |Depends: debconf
  Depends: <debconf-2.0>
    cdebconf
    debconf
  Depends: <httpd-cgi>
    cgi-a
    cgi-b
  PreDepends: init:any
libc
  Depends: libgcc
libgcc
debconf
<debconf-2.0>
cdebconf
<httpd-cgi>
cgi-a
  Depends: libc
cgi-b
init
tool
  Depends: libc
    libc-other
  Depends: cgi-b
`;

describe("closureOf", () => {
  const dependencies = parseDepends(DEPENDS);

  it("resolves dependencies, the first of several alternatives, and providers of virtual packages", () => {
    expect(closureOf(["web"], dependencies)).toEqual(["cgi-a", "debconf", "init", "libc", "libgcc", "web"]);
  });

  it("prefers an alternative that is included anyway", () => {
    expect(closureOf(["tool", "web"], dependencies)).not.toContain("cgi-a");
  });

  it("excludes unwanted packages and what only they need", () => {
    expect(closureOf(["web"], dependencies, new Set(["debconf", "init", "cgi-a", "libc"]))).toEqual(["web"]);
  });

  it("reports an unknown package", () => {
    expect(() => closureOf(["wob"], dependencies)).toThrow('Debian package "wob" not found');
  });
});

describe("a package's files", () => {
  it("are in merged directories", () => {
    expect(["bin/sh", "lib/x/libc.so.6", "usr/bin/env", "library/x"].map(mergedPath)).toEqual([
      "usr/bin/sh",
      "usr/lib/x/libc.so.6",
      "usr/bin/env",
      "library/x",
    ]);
  });

  it("are excluded if only installers, init systems or readers of documentation need them", () => {
    expect(isIncluded("usr/share/doc/nginx/copyright")).toBe(false);
    expect(isIncluded("usr/lib/systemd/system/nginx.service")).toBe(false);
    expect(isIncluded("usr/sbin/nginx")).toBe(true);
    expect(isIncluded("usr/lib/x86/gconv/BIG5.so", ["usr/lib/*/gconv/*"])).toBe(false);
    // A dot in a pattern matches only a dot.
    expect(isIncluded("usr/lib/aXso", ["usr/lib/a.so"])).toBe(true);
  });
});

describe("libraries that programs need", () => {
  it("are read from ELF headers", () => {
    // The running Node.js binary is dynamically linked.
    expect(neededLibraries(readFileSync(process.execPath))).toContain("libc.so.6");
    expect(neededLibraries(Buffer.from("#!/bin/sh\n".repeat(20)))).toEqual([]);
    expect(neededLibraries(Buffer.alloc(1024))).toEqual([]);
  });

  it("may be in any layer of the image", () => {
    const content = readFileSync(process.execPath);
    const program = { paths: ["usr/bin/node"], needs: needsOf([{ type: "file", path: "usr/bin/node", content }]) };
    const libraries = program.needs.map(({ library }) => `usr/lib/x/${library}`);
    expect(unmetNeeds([program, { paths: libraries, needs: [] }])).toEqual([]);
    const lacking = libraries.filter((path) => !path.endsWith("/libc.so.6"));
    expect(unmetNeeds([program, { paths: lacking, needs: [] }])).toEqual([
      { path: "usr/bin/node", library: "libc.so.6" },
    ]);
  });
});
