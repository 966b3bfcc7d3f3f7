import { type Ingress, PROXY_PREFIX, type Service } from "@trireme/api";
import { expect, it } from "vitest";
import { parseHtpasswd, parseLogins } from "./htpasswd.ts";
import { NGINX_PREFIX, parseIngressOptions } from "./options.ts";
import { closedIngress, planIngresses } from "./plan.ts";

const bcrypt = (cost: number): string => `$2y$${cost}$${"a".repeat(53)}`;

it.each([
  { "auth-type": "basic" },
  { "auth-type": "digest", "auth-secret": "users" },
  { "auth-type": "basic", "auth-secret": "other/users" },
  { "auth-type": "basic", "auth-secret": "users", "auth-secret-type": "auth-map" },
  { "auth-type": "basic", "auth-secret": "users", "auth-realm": "a' if FALSE" },
])("does not serve an Ingress with %j", (annotations) => {
  const qualified = Object.entries(annotations).map(([key, text]) => [NGINX_PREFIX + key, text]);
  expect(parseIngressOptions(Object.fromEntries(qualified)).isUnsafe).toBe(true);
});

it.each([
  "A: b\r",
  "A b: c",
  "%[src]: a",
  "A: \0",
  "Transfer-Encoding: chunked",
  `A: ${"b".repeat(3000)}`,
  "A: b\n".repeat(33),
])("ignores invalid headers (%#)", (text) => {
  const { ignored, options } = parseIngressOptions({ [`${PROXY_PREFIX}request-headers`]: `${text}\nB: c` });
  expect([options, ignored.length]).toEqual([{}, 1]);
});

it.each([
  ["# only a comment", "no users"],
  ["ada:secret", "not a bcrypt"],
  [`a } {:${bcrypt(10)}`, "user name"],
  [`ada:${bcrypt(10)}'`, "not a bcrypt"],
  [`ada:$6$rounds=999999999$salt$${"a".repeat(86)}`, "not a bcrypt"],
  [`ada:${bcrypt(13)}`, "cost 13"],
  [Array.from({ length: 8 }, (_, user) => `u${user}:${bcrypt(12)}`).join("\n"), "too many"],
])("rejects an invalid htpasswd file (%#)", (text, reason) => expect(parseHtpasswd(text)).toContain(reason));

it("accepts only as many logins as the proxy serves", () => {
  const logins = (length: number) => [Array.from({ length }, (_, i) => `user${i}:secret`).join("\n")];
  expect(parseLogins(logins(200))).toHaveLength(200);
  expect(parseLogins(logins(201))).toBeUndefined();
  expect(parseLogins([`ada:${"x".repeat(32 * 1024)}`])).toBeUndefined();
});

it("closes the paths of an Ingress with users", () => {
  const paths = [{ path: "/admin", pathType: "Prefix", backend: { service: { name: "web", port: { number: 80 } } } }];
  const open = {
    metadata: { name: "a", namespace: "n" },
    spec: { rules: [{ host: "a.test", http: { paths } }] },
  } as Ingress;
  const closed = closedIngress({
    ...open,
    metadata: { ...open.metadata, annotations: { [`${NGINX_PREFIX}auth-secret`]: "users" } },
  });
  const { routes, targets } = planIngresses([closed!], () => ({ spec: { ports: [{ port: 80 }] } }) as Service);
  expect([routes[0]?.path, targets[0]?.backend, closedIngress(open)]).toEqual(["/admin", undefined, undefined]);
});

it("reports that Traefik's middlewares have no effect", () => {
  const key = "traefik.ingress.kubernetes.io/router.middlewares";
  const { ignored, isUnsafe } = parseIngressOptions({ [key]: "shop-auth@kubernetescrd" });
  expect({ ignored, isUnsafe }).toEqual({ ignored: [`${key} is not supported`], isUnsafe: false });
});
