import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { convertProject, readProject } from "../../shared/compose/read.ts";
import { uncountedPortsNote } from "./uncounted-ports.ts";

it.each([
  ["web: {image: a, ports: ['80:80', '127.0.0.1:81:81']}", "shop/web"],
  ["web: {image: a, ports: ['127.0.0.1:8080:80']}", "shop/web"],
  ["web: {image: a, ports: ['8080:80'], x-trireme: {host: a.test}}", undefined],
  ["web: {image: a, x-trireme: {host: a.test, port: 80}}, admin: {image: a, ports: [80]}", "shop/admin"],
  ["web: {image: a, expose: [80]}, db: {image: a, ports: ['8080:5432', '81:81/udp']}", undefined],
  [["a", "b", "c", "d"].map((name) => `${name}: {image: a, ports: [80]}`).join(), "shop/a, shop/b, shop/c and 1 more"],
])("of the services %s, names %s", (services, names) => {
  const dir = mkdtempSync(join(tmpdir(), "tri-uncounted-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  writeFileSync(join(dir, "compose.yaml"), `services: {${services}}`);
  const { objects } = convertProject(readProject([dir], { projectName: "shop" }), { target: "trireme" });
  expect(uncountedPortsNote(objects)?.replace(/.* ports of (.*) are not .*/, "$1")).toBe(names);
});
