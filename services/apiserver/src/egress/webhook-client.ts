import { randomUUID } from "node:crypto";
import { errorFrom } from "@trireme/base";
import type { CallWebhook } from "../admission/webhooks/webhook-admission.ts";
import { type ReviewResult, resultOf, reviewOf } from "../admission/webhooks/review.ts";
import { type WebhookTransport, webhookUrl } from "./webhook-transport.ts";

const DEFAULT_TIMEOUT_SECONDS = 10;

/** Returns a function that calls admission webhooks. */
export function createWebhookClient(transport: Pick<WebhookTransport, "post">): CallWebhook {
  return async (webhook, request): Promise<ReviewResult> => {
    const uid = randomUUID();
    const { clientConfig, timeoutSeconds = DEFAULT_TIMEOUT_SECONDS } = webhook;
    const signal = AbortSignal.timeout(timeoutSeconds * 1000);
    const url = webhookUrl(clientConfig);
    url.searchParams.set("timeout", `${timeoutSeconds}s`);
    try {
      const body = await transport.post(clientConfig, url, reviewOf(webhook, uid, request), signal);
      return resultOf(webhook, uid, body);
    } catch (thrown) {
      const reason = signal.aborted ? "context deadline exceeded" : errorFrom(thrown).message;
      return { failure: `failed to call webhook: Post "${url.href}": ${reason}` };
    }
  };
}
