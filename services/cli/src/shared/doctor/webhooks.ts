import {
  type KubeObject,
  MUTATINGWEBHOOKCONFIGURATIONS,
  type Resource,
  VALIDATINGWEBHOOKCONFIGURATIONS,
} from "@trireme/api";
import { errorFrom } from "@trireme/base";
import { type ApiClient, errorFromResponse } from "@trireme/client";
import { type CheckResult, fail, warn } from "./result.ts";

interface Configuration extends KubeObject {
  readonly webhooks?: readonly { readonly name: string }[];
}

const metadata = { generateName: "trireme-doctor-" };
/** Objects to create in a dry run, by resource. Between them they match a webhook for all kinds, and most others. */
const PROBES = {
  configmaps: { metadata },
  pods: { metadata, spec: { containers: [{ name: "probe", image: "probe" }] } },
};

/** Reports the webhooks that block writes because they do not respond, and nothing otherwise. */
export async function checkWebhooks(client: ApiClient): Promise<CheckResult[]> {
  const results: CheckResult[] = [];
  let failures: Map<string, string> | undefined;
  for (const resource of [MUTATINGWEBHOOKCONFIGURATIONS, VALIDATINGWEBHOOKCONFIGURATIONS] as Resource[]) {
    let items: readonly Configuration[];
    try {
      ({ items } = await client.resource<Configuration>(resource).list());
    } catch (thrown) {
      return [warn("webhooks", `not checked: ${errorFrom(thrown).message}`, "repeat this once the API responds")];
    }
    for (const { metadata: owner, webhooks = [] } of items) {
      failures ??= await failedWebhooks(client);
      for (const { name } of webhooks) {
        if (!failures.has(name)) continue;
        const remedy = "repair its server, or delete its configuration, which turns off its checks";
        const command = `tri delete ${resource.kind.toLowerCase()} ${owner.name}`;
        results.push(fail(`webhook ${name}`, `blocks writes: ${failures.get(name)}`, remedy, command));
      }
    }
  }
  return results;
}

/** Returns why calls fail, by the name of the webhook. A probe that is rejected for another reason shows nothing. */
async function failedWebhooks(client: ApiClient): Promise<Map<string, string>> {
  const messages = await Promise.all(
    Object.entries(PROBES).map(([resource, object]) =>
      client.raw("POST", `/api/v1/namespaces/default/${resource}?dryRun=All`, { body: object }).then(
        ({ status, body }) => (status < 300 ? "" : errorFromResponse(status, body).message),
        (thrown: unknown) => errorFrom(thrown).message,
      ),
    ),
  );
  const matches = messages.flatMap((message) => [...message.matchAll(/failed calling webhook "([^"]+)": (.*)/g)]);
  return new Map(matches.map(([, name, reason]) => [name!, reason!]));
}
