import { X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { type Machine, changeAddress, createCluster, initServer, knownServers } from "@trireme/machine";
import { readCa, resign, sharedFolderOf } from "@trireme/pki";
import { expect, it, onTestFinished } from "vitest";
import { exportKubeconfig, parseServer } from "./export-kubeconfig.ts";

async function newServer() {
  const dir = mkdtempSync(`${tmpdir()}/trireme-export-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const host: Machine = { name: "a", role: "server", withNode: true, address: "10.0.0.1", dir, cgroup: "" };
  const file = await createCluster(host, "test", async () => {}, [], { serviceCidr: "172.29.4.0/24" });
  const read = (name: string): string => readFileSync(`${dir}/${name}`, "utf8");
  return { dir, host, file, read };
}

it.each([
  ["a.example", "https://a.example:6443"],
  ["https://a.example:443/", "https://a.example:443"],
  ["2001:db8::1", "https://[2001:db8::1]:6443"],
])("parses the server %s", (text, url) => expect(parseServer(text).url).toBe(url));

it("exports only names of the API certificate, which keeps its key when they change", async () => {
  const { dir, file, host, read } = await newServer();
  await expect(exportKubeconfig(dir, "a.example")).rejects.toThrow("not valid for a.example");
  const key = read("pki/apiserver.key");
  const names = { externalAddress: "203.0.113.7", tlsSans: ["a.example", "2001:db8::1"] };
  const start = () => initServer({ ...host, ...names }, { ...file, ...names });
  await start();
  const issued = read("pki/apiserver.crt");
  await start();
  expect([read("pki/apiserver.key"), read("pki/apiserver.crt")]).toEqual([key, issued]);
  expect(await exportKubeconfig(dir, "a.example")).toContain("https://a.example:6443");
  expect(await exportKubeconfig(dir, undefined)).toContain("https://203.0.113.7:6443");
  const renewed = new X509Certificate(await resign(issued, readCa(sharedFolderOf(`${dir}/pki`), "ca")));
  expect(renewed.subjectAltName).toContain("IP Address:172.29.4.1, IP Address:203.0.113.7, DNS:a.example");
});

it("leaves the previous address in no file after a change", async () => {
  const { dir, file, host, read } = await newServer();
  const moved = await changeAddress({ ...host, address: "10.0.0.2" }, file);
  const certificates = ["apiserver", "store-server", "peer", "nats-route", "node", "dns"].map(
    (name) => new X509Certificate(read(`pki/${name}.crt`)).subjectAltName,
  );
  const files = [read("pki/nats.conf"), read("admin.kubeconfig"), JSON.stringify(knownServers(dir, moved))];
  for (const text of [...certificates, ...files])
    expect(new Set(text?.match(/10\.0\.0\.\d/g))).toEqual(new Set(["10.0.0.2"]));
});
