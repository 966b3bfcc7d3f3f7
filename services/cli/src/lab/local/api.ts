import { readFileSync } from "node:fs";
import { errorFrom, parseJson, reasonOf } from "@trireme/base";
import { type ApiClient, type RawResponse, errorFromResponse } from "@trireme/client";
import { type Access, createAccess } from "../../shared/access/access.ts";
import type { ClusterPlan } from "./cluster-plan.ts";
import { clusterNames, readCluster, readShape } from "./state.ts";

/** Returns the local cluster whose API is at `host:port`, if any. */
export function localClusterAt(address: string): ClusterPlan | undefined {
  const port = /^(?:127\.0\.0\.1|localhost):(\d+)$/.exec(address)?.[1];
  if (port === undefined) return undefined;
  const name = clusterNames().find((one) => readShape(one).httpsPort === Number(port));
  return name === undefined ? undefined : readCluster(name);
}

/** Returns the local cluster that a client is connected to, if any. */
export function localClusterOf({ client }: Pick<Access, "client">): ClusterPlan | undefined {
  return localClusterAt(client.currentServer);
}

/** Returns the options with which a compose project is converted for the cluster. */
export function conversionTarget(access: Pick<Access, "client">) {
  const machineAddress = localClusterOf(access)?.fabric.rootAddress;
  return { target: machineAddress === undefined ? "trireme" : "local", machineAddress } as const;
}

/** Returns administrator access through the load balancer, or to the given `host:port`s. */
export function adminAccess(plan: ClusterPlan, servers = [`127.0.0.1:${plan.shape.httpsPort}`], http2?: true): Access {
  const read = (file: string): string => readFileSync(`${plan.dir}/pki/${file}`, "utf8");
  const tls = { ca: read("ca.crt"), cert: read("admin.crt"), key: read("admin.key") };
  return createAccess(servers, tls, { http2 });
}

/** Runs `work` with an admin client from {@link adminAccess}. */
export async function withAdminClient<T>(plan: ClusterPlan, work: (client: ApiClient) => Promise<T>): Promise<T> {
  const { client } = adminAccess(plan);
  try {
    return await work(client);
  } finally {
    client.close();
  }
}

/** Requests JSON from a cluster that may still be starting. Returns undefined after a failure that can pass. */
export async function tryGet<T>(client: ApiClient, path: string, timeoutMs = 10_000): Promise<T | undefined> {
  const text = await tryGetText(client, path, timeoutMs);
  return text === undefined ? undefined : (parseJson(text) as T);
}

/** Like {@link tryGet}, for plain text. */
export async function tryGetText(client: ApiClient, path: string, timeoutMs = 10_000): Promise<string | undefined> {
  try {
    const response = await client.raw("GET", path, { timeoutMs });
    if (response.status === 401) throw errorFromResponse(response.status, response.body);
    return response.status === 200 ? response.body.toString() : undefined;
  } catch (thrown) {
    if (errorFrom(thrown).code === "InternalError" || reasonOf(thrown) === "CredentialRevoked") throw thrown;
    return undefined;
  }
}

/** Parses a JSON response body. Throws the API error if the status is 400 or above. */
export function parseResponse<T>(response: RawResponse): T {
  if (response.status >= 400) throw errorFromResponse(response.status, response.body);
  return parseJson(response.body.toString()) as T;
}
