import { expect, test } from "vitest";
import type { Access } from "../../shared/access/access.ts";
import { readEndpoint, userKubeconfig } from "./kubeconfig.ts";

test("a user's kubeconfig has all servers, but not the administrator's tunnels", async () => {
  const endpoints = [{ addresses: ["10.0.0.1"] }, { addresses: ["10.0.0.2"] }];
  const client = { currentServer: "10.0.0.2:6443", resource: () => ({ get: async () => ({ endpoints }) }) };
  const access = { client, ca: "CA", servers: ["127.0.0.1:40000", "api.example:6443", "10.0.0.2:6443"] };
  const endpoint = await readEndpoint(access as unknown as Access, undefined);
  const user = { name: "al", project: "shop", role: "edit", expires: "", account: "" };
  const servers = ["api.example:6443", "10.0.0.2:6443", "10.0.0.1:6443"].map((api) => ({ api }));
  expect(userKubeconfig(user, "token", endpoint)).toMatchObject({
    clusters: [{ cluster: { server: "https://api.example:6443", extensions: [{ extension: { servers } }] } }],
    contexts: [{ context: { namespace: "shop" } }],
  });
});
