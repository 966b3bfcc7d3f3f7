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

it.each([
  ["x-trireme: {host: '*.a.test'}", "x-trireme: {host: b.a.test}", "b.a.test/"],
  ["x-trireme: {host: a.test}", "labels: {caddy: a.test, caddy.reverse_proxy: '/api/* {{upstreams}}'}", "a.test/api/"],
])("does not let %s hide %s", (outer, inner, url) => {
  const text = `services: {outer: {image: app, expose: [80], ${outer}}, inner: {image: app, expose: [80], ${inner}}}`;
  const { routes, targets } = planIngresses(
    ingressesOf(convert(projectOf(text), { target: "trireme" }).objects),
    () => undefined,
  );
  const route = routes.find(({ host, path }) => host + path === url);
  expect(targets.find(({ name }) => name === route?.target)?.service).toBe("shop/inner");
});

it("gives the pods the first name, even if another has a higher priority", () => {
  expect(JSON.stringify(objectsOf("host: [a.test, longer.test]"))).toContain('{"name":"TRI_HOST","value":"a.test"}');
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
