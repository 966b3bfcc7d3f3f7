/** Goal: a copy admits what a compose file converts to, and has its own host name. Method: examples. */
import { type KubeObject, podSpecOf, podTemplateOf } from "@trireme/api";
import { adaptedToCopy, copyPodProblem, skipsVerification } from "@trireme/contracts";
import { expect, it } from "vitest";
import { projectOf } from "../../testing/project.ts";
import { convert } from "./convert.ts";

const MARK = { source: "shop", name: "test", uid: "u", allow: [], verify: false };
const objectsOf = (keys: string, top = ""): readonly KubeObject[] =>
  convert(projectOf(`${top}\nservices: { web: { image: x, ${keys} } }`), { target: "trireme" }).objects;

it.each([
  ["ulimits: { memlock: -1, nofile: 4096 }", "the ulimit memlock"],
  ["cap_add: [SYS_NICE, CHOWN]", "the capability SYS_NICE"],
  ["volumes: ['/dev/urandom:/dev/random:ro'], devices: [/dev/fuse]", "the mount /dev/fuse, the mount /dev/random"],
  ["privileged: true, network_mode: host, pid: host", "privileged, hostPID, hostNetwork"],
  ["security_opt: ['seccomp:unconfined', 'apparmor:unconfined']", "seccompProfile, appArmorProfile"],
  ["sysctls: { net.core.somaxconn: 1024 }", "the privileged init container sysctls-web"],
])("drops and names the privileges of %s", (keys, dropped) => {
  const { notes, objects } = adaptedToCopy(MARK, objectsOf(keys));
  const { metadata, spec } = objects.flatMap((one) => podTemplateOf(one) ?? [])[0]!;
  expect(copyPodProblem({ annotations: metadata?.annotations ?? {}, spec: spec! })).toBeUndefined();
  expect(notes).toEqual([`service web runs without ${dropped}`]);
});

it("changes no workload that needs no privilege", () => {
  const objects = objectsOf("cap_add: [CHOWN], user: '5', read_only: true, ulimits: { nofile: 4096 }");
  const { notes, objects: adapted } = adaptedToCopy(MARK, objects);
  expect([notes, adapted.filter(podSpecOf)]).toEqual([[], objects.filter(podSpecOf)]);
});

it("gives a service its host name, and replaces that in the variables of a copy", () => {
  const objects = objectsOf(`x-trireme: { host: [shop.example, web], port: 80 }, environment: {
    A: "shop.example,https://shop.example:443/a", B: "ann@shop.example db.shop.example shop.example.org http://web" }`);
  const valuesOf = (some: readonly KubeObject[]) =>
    podSpecOf(some.find(podSpecOf)!)!.containers[0]!.env!.map(({ name, value }) => `${name}=${value}`);
  expect(valuesOf(objects)[0]).toBe("TRI_HOST=shop.example");
  expect(valuesOf(adaptedToCopy(MARK, objects).objects)).toEqual([
    "TRI_HOST=test.shop.example",
    "A=test.shop.example,https://test.shop.example:443/a",
    valuesOf(objects)[2],
  ]);
  expect(valuesOf(adaptedToCopy({ ...MARK, verify: true }, objects).objects)).toEqual(valuesOf(objects));
});

it("replaces a host name with an umlaut in the form that a variable has", () => {
  const objects = objectsOf(`x-trireme: { host: bücher.example, port: 80 }, environment: {
    A: "https://bücher.example/ xn--bcher-kva.example ann@bücher.example" }`);
  expect(JSON.stringify(adaptedToCopy(MARK, objects).objects)).toContain(
    "https://test.bücher.example/ test.xn--bcher-kva.example ann@bücher.example",
  );
});

it("redirects the names of a copy to the copy", () => {
  const objects = objectsOf("x-trireme: { host: shop.example, redirect_from: www.shop.example, port: 80 }");
  expect(JSON.stringify(adaptedToCopy(MARK, objects).objects)).toContain("://test.shop.example$request_uri");
});

it("lets a project opt out of the periodic verification", () => {
  const skips = (verify: boolean) =>
    objectsOf("", `x-trireme: { backup: { verify: ${verify} } }`).some(skipsVerification);
  expect([false, true].map(skips)).toEqual([true, false]);
});
