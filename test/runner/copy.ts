import { cpSync, globSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "./files.ts";

/**
 * The links to the workspaces are relative, so their copies lead to the copied sources. The build is copied so that a
 * test which builds cannot write changed code into the checkout.
 */
const COPIED = ["{deploy,libs,services,test}", "node_modules/@trireme", ".build/{*.*,cli,images,patroni,ui}"];

/** Returns a copy of the checkout whose sources may be changed. It is removed when this process exits. */
export function copyCheckout(): string {
  const copy = mkdtempSync(join(tmpdir(), "trireme-copy-"));
  for (const signal of ["SIGHUP", "SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
  process.once("exit", () => rmSync(copy, { recursive: true }));
  mkdirSync(join(copy, ".build"));
  for (const path of globSync(COPIED, { cwd: ROOT })) {
    cpSync(join(ROOT, path), join(copy, path), { recursive: true, verbatimSymlinks: true, filter: isNoTool });
  }
  for (const folder of [".", "node_modules"]) {
    const copied = readdirSync(join(copy, folder));
    for (const name of readdirSync(join(ROOT, folder))) {
      if (!copied.includes(name)) symlinkSync(join(ROOT, folder, name), join(copy, folder, name));
    }
  }
  return copy;
}

/** Leaves out the tools that are installed on demand, which have thousands of files. */
const isNoTool = (path: string): boolean => !/\/(?:jazzer|stryker)\/node_modules$/.test(path);
