import { type KubeObject, UNRESTRICTED } from "@trireme/api";
import { NGINX_PREFIX } from "@trireme/contracts";
import { expect, it } from "vitest";
import { checkPasswords } from "./old-sites.ts";

function check(annotations: Record<string, string>, asksForPassword: boolean): Promise<void> {
  const paths = [{ path: "/", pathType: "Prefix", backend: { service: { name: "web", port: { number: 80 } } } }];
  const spec = { rules: [{ host: "a.test", http: { paths } }] };
  const ingress = { kind: "Ingress", metadata: { name: "web", annotations }, spec } as KubeObject;
  return checkPasswords([ingress], async ({ scheme }) => asksForPassword && scheme === "https");
}

it("stops the move of a host that requires a password only under Docker", async () => {
  await expect(check({}, true)).rejects.toThrow("a.test/ would lose its password");
  await expect(check({}, false)).resolves.toBeUndefined();
  await expect(check({ [`${NGINX_PREFIX}auth-secret`]: "login" }, true)).resolves.toBeUndefined();
  await expect(check({ [UNRESTRICTED]: "password" }, true)).resolves.toBeUndefined();
});
