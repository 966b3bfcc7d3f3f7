import { type Server, createServer } from "node:https";
import { type AddressInfo, connect } from "node:net";
import type { KubeObject } from "@trireme/api";
import { type Ca, createCa, issue } from "@trireme/pki";
import { afterAll, beforeAll, expect, it } from "vitest";
import type { StoredObject } from "../request/stored-object.ts";
import { type WebhookConfig, WebhookTransport, webhookUrl } from "./webhook-transport.ts";

let ca: Ca;
let server: Server;
const paths: (string | undefined)[] = [];

beforeAll(async () => {
  ca = await createCa("webhook CA");
  const pair = await issue({ ca, cn: "hook", sans: ["hook.team.svc"], server: true, client: false });
  server = createServer(pair, (request, response) => {
    paths.push(request.url);
    if (request.url === "/slow") return;
    response.statusCode = request.url === "/broken" ? 500 : 200;
    request.pipe(response);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
});
afterAll(() => {
  server.closeAllConnections();
  server.close();
});

/** Calls the webhook from a cluster that contains the Service `team/hook`. */
function post(config: WebhookConfig, timeoutMs = 30_000): Promise<string> {
  const service = { metadata: { name: "hook", namespace: "team" } } as KubeObject;
  const transport = new WebhookTransport({
    ownAddress: "192.0.2.1",
    objects: {
      cachedOrFresh: async ({ name }) => (name === "hook" ? ({ object: service } as StoredObject) : undefined),
    },
    endpoints: { ofService: () => [{ node: "n1", address: "10.0.0.1", port: 8443 }] },
    dialer: { dial: () => Promise.resolve(connect((server.address() as AddressInfo).port, "127.0.0.1")) },
  });
  return transport.post(config, webhookUrl(config), "{}", AbortSignal.timeout(timeoutMs));
}

const hook = (service: { name?: string; path?: string }, { cert }: Ca = ca): WebhookConfig => ({
  service: { namespace: "team", name: "hook", ...service },
  caBundle: Buffer.from(cert).toString("base64"),
});

it("posts to a Service through a node", async () => {
  expect(await post(hook({ path: "/convert?x=1" }))).toBe("{}");
  expect(paths).toEqual(["/convert?x=1"]);
});

it("reports the reason of a failure", async () => {
  await expect(post(hook({ path: "/broken" }))).rejects.toThrow("the server responded with status 500");
  await expect(post(hook({ path: "/slow" }), 200)).rejects.toThrow("aborted");
  await expect(post(hook({ name: "other" }))).rejects.toThrow('service "other" not found');
  await expect(post(hook({}, await createCa("another CA")))).rejects.toThrow("tls: ");
});

it.each(["127.0.0.1", "169.254.169.254", "localhost", "0x7f.1", "0", "[::ffff:127.0.0.1]", "[::1]", "[::]"])(
  "does not connect to %s, which only servers reach",
  async (host) => {
    await expect(post({ url: `https://${host}/` })).rejects.toThrow("address not allowed");
  },
);
