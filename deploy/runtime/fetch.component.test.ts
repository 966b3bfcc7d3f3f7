// Goal: no mirror can make the download hang, or leave a folder half renewed. Method: a server with each fault.
import { hash } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { runtimeFiles } from "@trireme/machine";
import { runProgram } from "@trireme/system";
import { afterAll, expect, it, onTestFinished, vi } from "vitest";
import { dataOfDeb, installPins } from "./fetch.ts";
import type { PinnedPackage } from "./lock.ts";

const dir = mkdtempSync(`${tmpdir()}/runtime-`);
const files = new Map<string, Buffer>();
const requests: string[] = [];

const server = createServer(({ url = "" }, response) => {
  requests.push(url);
  if (url === "/silent") return;
  if (url !== "/trickle") return void response.writeHead(files.has(url) ? 200 : 404).end(files.get(url));
  const timer = setInterval(() => response.write("x"), 20);
  response.writeHead(200, { "content-length": 1e6 }).on("close", () => clearInterval(timer));
}).listen(0, "127.0.0.1");
await once(server, "listening");
const mirror = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
vi.stubEnv("TRIREME_DEBIAN_MIRROR", mirror);

afterAll(() => {
  vi.unstubAllEnvs();
  server.close().closeAllConnections();
  rmSync(dir, { recursive: true });
});

function serve(path: string, bytes: Buffer, more: Partial<PinnedPackage> = {}): PinnedPackage {
  files.set(`/${path}`, bytes);
  const pin = { name: path, version: "1", license: "MIT", files: [path], needs: [] };
  return { ...pin, sources: [`debian:${path}`], sha256: hash("sha256", bytes), ...more };
}

const script = (text: string): Buffer => Buffer.from(`#!/bin/sh\n${text}\n`);
const good = serve("good", script("echo good"));

/** Returns a tar archive with a program, a licence and a file that no pin takes. */
async function archive(): Promise<Buffer> {
  const tree = mkdtempSync(`${dir}/tree-`);
  mkdirSync(`${tree}/bin`);
  for (const name of ["bin/tool", "bin/other", "copyright"]) writeFileSync(`${tree}/${name}`, script(`echo ${name}`));
  await runProgram(["tar", "-czf", `${tree}.tgz`, "-C", tree, "."]);
  return readFileSync(`${tree}.tgz`);
}

function debOf(data: Buffer): Buffer {
  const member = (name: string, content: Buffer): Buffer[] => [
    Buffer.from(`${name.padEnd(48)}${`${content.length}`.padEnd(10)}\`\n`),
    content,
    Buffer.from("\n".repeat(content.length % 2)),
  ];
  const members = [member("debian-binary", Buffer.from("2.0\n")), member("control.tar", Buffer.from("odd"))];
  return Buffer.concat([Buffer.from("!<arch>\n"), ...members.flat(), ...member("data.tar.gz", data)]);
}

it("takes the pinned files of a package, an archive and a program, and downloads them once", async () => {
  const folder = `${dir}/formats/runtime`;
  const data = await archive();
  expect(dataOfDeb(debOf(data))).toEqual(data);
  expect(() => dataOfDeb(Buffer.from("!<arch>\n"))).toThrow("no data.tar");
  const pins = [
    serve("a.deb", debOf(data), { name: "a", files: ["./bin/tool"], licenseFile: "./copyright" }),
    serve("b.tgz", data, { name: "b", files: ["bin/other"], subfolder: "sub", sources: [`${mirror}b.tgz`] }),
    good,
  ];
  await installPins(pins, folder, { isNative: true });
  expect(runtimeFiles(folder).join(" ")).toBe("a.license b.license good good.license pins.json sub/other tool");
  expect(await runProgram([`${folder}/tool`])).toBe("bin/tool\n");
  expect(readFileSync(`${folder}/a.license`, "utf8")).toContain("copyright");
  const count = requests.length;
  await installPins(pins, folder);
  expect(requests).toHaveLength(count);

  // The folder of a process that was killed.
  mkdirSync(`${folder}.99999999`);
  await installPins([serve("tool", script("echo renewed"))], folder);
  expect(await runProgram([`${folder}/tool`])).toBe("renewed\n");
  expect(readdirSync(`${dir}/formats`, { recursive: true }).toSorted().join(" ")).toBe(
    "runtime runtime/pins.json runtime/sub runtime/tool runtime/tool.license",
  );
});

it("goes on to the next source, and warns of one with other content", async () => {
  const write = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  files.set("/other", script("echo a longer program"));
  const sources = ["debian:gone", "debian:other", `${mirror}good`, "debian:unused"];
  await installPins([{ ...good, sources }], `${dir}/sources`);
  expect(await runProgram([`${dir}/sources/good`])).toBe("good\n");
  expect(write.mock.calls).toEqual([["warning: debian:other does not have the pinned SHA-256\n"]]);
  expect(requests).not.toContain("/unused");
});

it("renews one part of a folder, and keeps the other", async () => {
  const folder = `${dir}/parts`;
  await installPins([serve("old", script("echo old"))], folder);
  await installPins([serve("restic", script("echo restic"))], folder, { part: "backup" });
  await installPins([good], folder);
  expect(runtimeFiles(folder).join(" ")).toBe("backup-pins.json good good.license pins.json restic restic.license");
});

it.concurrent.each<[string, Partial<PinnedPackage>, RegExp]>([
  ["is gone", { sources: ["debian:gone", `${mirror}lost`] }, /^gone from 127.*404.*; lost from 127.*404/],
  ["is elsewhere, offline", { sources: ["http://127.0.0.2:1/x"] }, /^x from 127.0.0.2:1: not requested/],
  ["has another checksum", { sha256: "0" }, /does not have the pinned SHA-256/],
  ["is on a host that refuses", { sources: ["http://user:secret@127.0.0.1:1/x"] }, /^x from 127.0.0.1:1: (?!.*secret)/],
  ["gets no response", { sources: ["debian:silent"] }, /no response/],
  ["trickles", { sources: ["debian:trickle"] }, /too slow/],
  ["does not run", serve("broken", script("echo glibc >&2; exit 1")), /broken does not run on this machine: glibc/],
])("keeps the earlier programs if a file %s", async (_, fault, message) => {
  const parent = mkdtempSync(`${dir}/fault-`);
  const folder = `${parent}/runtime`;
  mkdirSync(folder);
  writeFileSync(`${folder}/good`, "earlier");
  const stalls = /silent|trickle/.test(fault.sources?.[0] ?? "");
  const options = { isNative: true, periodMs: stalls ? 1_000 : 60_000 };
  const pins = [...(stalls ? [] : [good]), { ...good, name: "faulty", ...fault }];
  await expect(installPins(pins, folder, options)).rejects.toThrow(message);
  expect(readdirSync(parent, { recursive: true })).toEqual(["runtime", "runtime/good"]);
  expect(readFileSync(`${folder}/good`, "utf8")).toBe("earlier");
});
