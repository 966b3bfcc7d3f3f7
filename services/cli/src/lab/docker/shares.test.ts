import { mkdirSync, mkdtempSync, realpathSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { beforeEach, expect, it } from "vitest";
import { type Mounts, type Shares, checkMounts, chooseShares, hostPathsIn, isShared } from "./shares.ts";

let dir: string, home: string, app: string, notes: string[];
beforeEach(() => {
  dir = realpathSync(mkdtempSync(`${tmpdir()}/shares-`));
  home = `${dir}/home`;
  app = `${dir}/home-app`;
  notes = [];
  for (const folder of [home, app]) mkdirSync(folder);
  return () => rmSync(dir, { recursive: true });
});

const note = (text: string): void => void notes.push(text);
const choose = (mounts: Partial<Mounts>, earlier: Shares = {}): Shares =>
  chooseShares(earlier, { binds: [], hostPaths: [], ...mounts }, note, home);

it("shares a project outside of the home folder only if it has bind mounts, and keeps it", () => {
  expect(Object.keys(choose({ project: app, binds: [`${home}/data`] }))).toEqual([home]);
  const shares = choose({ project: app, binds: [`${app}/data`, `${dir}/new`] });
  expect(Object.keys(shares)).toEqual([home, app, `${dir}/new`]);
  expect(choose({}, shares)).toEqual(shares);
});

it("shares nothing for a hostPath", () => expect(Object.keys(choose({ hostPaths: [app] }))).toEqual([home]));

it("needs the target of a link", () => {
  symlinkSync(app, `${home}/link`);
  const path = `${home}/link/missing`;
  expect(isShared(choose({}), path)).toBe(false);
  expect(isShared(choose({ binds: [path] }), path)).toBe(true);
});

it("shares no system folder through a link", () => {
  symlinkSync("/usr", `${home}/link`);
  expect(Object.keys(choose({ binds: [`${home}/link`] }))).toEqual([home]);
});

it("detects a folder that was removed or replaced", () => {
  const shares = choose({ binds: [app] });
  renameSync(app, `${dir}/old`);
  expect(Object.keys(choose({}, shares))).toEqual([home]);
  expect(notes.join()).toContain(`${app} no longer exists`);
  mkdirSync(app);
  expect(isShared(shares, app)).toBe(false);
});

it.each(["/", "/var", "/etc/ssl", "/var/lib/trireme/local"])("never covers the container's own %s", (path) => {
  const shares = choose({ binds: [path] });
  expect(() => checkMounts(shares, { binds: [path], hostPaths: [] }, note)).toThrow(`${path} is not shared`);
  checkMounts(shares, { binds: [], hostPaths: hostPathsIn({ spec: { volumes: [{ hostPath: { path } }] } }) }, note);
  expect(notes.join()).toContain(`hostPath ${path} is in the cluster's container`);
});
