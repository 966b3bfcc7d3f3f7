import { planIngresses } from "@trireme/contracts";
import { expect, it } from "vitest";
import { projectOf } from "../../../testing/project.ts";
import { convert } from "../../index.ts";
import { ingressesOf } from "../ingress.ts";

const secrets = [
  { name: "login", data: { LOGIN: btoa("ada:sesame") } },
  { name: "pem", data: { PEM: btoa("BEGIN CERTIFICATE- BEGIN PRIVATE KEY") } },
];

function objectsOf(...keys: string[]) {
  const services = keys.map((one, index) => `s${index}: {image: app, expose: [80], x-trireme: {${one}}}`);
  return convert({ ...projectOf(`services: {${services.join()}}`), secrets }, { target: "trireme" }).objects;
}

it("orders a certificate for each name that has no stored one", () => {
  const objects = objectsOf("host: [a.test, b.test], redirect_from: www.a.test", "host: b.test/api, certificate: PEM");
  expect(planIngresses(ingressesOf(objects), () => undefined).certificates).toMatchObject([
    { host: "a.test", secret: "a.test-tls", isAutomatic: true },
    { host: "www.a.test", secret: "www.a.test-tls", isAutomatic: true },
    { host: "b.test", secret: "pem", isAutomatic: false },
  ]);
});

it("routes and certifies a name and a path as a browser sends them", () => {
  expect(planIngresses(ingressesOf(objectsOf("host: bücher.test/über")), () => undefined)).toMatchObject({
    routes: [{ host: "xn--bcher-kva.test", path: "/%C3%BCber" }],
    certificates: [{ host: "xn--bcher-kva.test" }],
  });
});

it("puts a password into no object", () => {
  const text = JSON.stringify(objectsOf("host: a.test, password: LOGIN"));
  expect(text).toContain('auth-secret":"login"');
  for (const value of ["sesame", btoa("ada:sesame")]) expect(text).not.toContain(value);
});

it.each([
  ["password: LOGIN", "protects only a host name"],
  ["host: a.test, password: ''", "must be the name of a stored secret"],
  ["host: a.test, password: OTHER", "has no secret OTHER"],
  ["host: a.test, password: PEM", "must contain NAME:PASSWORD"],
  ["host: a.test, certificate: LOGIN", "must contain a certificate chain"],
  ["host: a.test, certificate: PEM, https: false", "needs HTTPS"],
  ["host: a.test, redirect_from: a.test", "is also in x-trireme.host"],
  ["host: '*.a.test', redirect_from: b.test", "cannot lead to a wildcard"],
])("rejects %s", (keys, message) => {
  expect(() => objectsOf(keys)).toThrow(message);
});
