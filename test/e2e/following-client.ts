import { readFileSync } from "node:fs";
import { systemClock } from "@trireme/base";
import { type ApiClient, type ClientOptions, type ServerSwitch, createApiClient } from "@trireme/client";
import { ServerDirectory } from "@trireme/controller";
import { silentLogger } from "@trireme/telemetry";
import { parse } from "yaml";
import { type Any, adminCredentials, status } from "./cluster.ts";

export interface FollowingClient {
  readonly client: ApiClient & ServerSwitch;
  close(): void;
}

/** Creates a client from the kubeconfig that discovers the API servers and tracks changes, as the components do. */
export async function followingClient(kubeconfig: string): Promise<FollowingClient> {
  const config = parse(readFileSync(kubeconfig, "utf8")) as Any;
  const decode = (text: string): Buffer => Buffer.from(text, "base64");
  const user = config.users[0].user;
  const servers = [new URL(config.clusters[0].cluster.server).host];
  const client = createApiClient({
    servers,
    ca: decode(config.clusters[0].cluster["certificate-authority-data"]),
    cert: decode(user["client-certificate-data"]),
    key: decode(user["client-key-data"]),
    userAgent: "test",
  });
  const directory = new ServerDirectory({ apiServers: servers, natsUrls: [], log: silentLogger });
  directory.addClient(client, servers);
  await directory.refresh(client);
  const stopPolling = directory.poll(client, systemClock);
  return {
    client,
    close() {
      stopPolling();
      client.close();
    },
  };
}

/** Creates an administrator's client that bypasses the load balancer. It prefers the first server. */
export async function adminClient(timing: ClientOptions["timing"] = {}): Promise<ApiClient> {
  const { server: _, ...tls } = await adminCredentials();
  const servers = (await status()).servers.map(({ endpoints }) => endpoints.https);
  return createApiClient({ servers, ...tls, timing, userAgent: "test" });
}

/** Like {@link adminClient}, for benchmarks that overload the machine: it does not time out or switch servers. */
export function benchClient(): Promise<ApiClient> {
  return adminClient({ requestMs: 120_000, connectMs: 30_000, silenceMs: 120_000 });
}
