import { randomUUID } from "node:crypto";
import type { KubeObject } from "@trireme/api";
import { TriremeError, errorFrom, parseJson } from "@trireme/base";
import type { Convert } from "../storage/conversions.ts";
import { type WebhookTransport, webhookUrl } from "../egress/webhook-transport.ts";

/** Conversion webhook timeout, as in Kubernetes. */
const TIMEOUT_MS = 30_000;

interface Review {
  readonly response?: {
    readonly uid?: string;
    readonly result?: { readonly status?: string; readonly message?: string };
    readonly convertedObjects?: readonly KubeObject[];
  };
}

/** Returns a function that converts objects through their CRD's webhook. Throws ServiceUnavailable. */
export function convertWith(transport: Pick<WebhookTransport, "post">): Convert {
  return async ({ config }, objects, apiVersion) => {
    const uid = randomUUID();
    const request = { uid, desiredAPIVersion: apiVersion, objects };
    const review = { apiVersion: "apiextensions.k8s.io/v1", kind: "ConversionReview", request };
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const url = webhookUrl(config);
    try {
      const body = await transport.post(config, url, JSON.stringify(review), signal).catch((thrown: unknown) => {
        const reason = signal.aborted ? "context deadline exceeded" : errorFrom(thrown).message;
        throw new Error(`Post "${url.href}": ${reason}`, { cause: thrown });
      });
      const { response } = parseJson(body) as Review;
      const { result, convertedObjects = [] } = response ?? {};
      if (result?.status !== "Success") throw new Error(result?.message || "the response has no result");
      if (response?.uid !== uid) throw new Error("the response uid does not match the request uid");
      if (convertedObjects.length !== objects.length) {
        throw new Error(`expected ${objects.length} converted objects, got ${convertedObjects.length}`);
      }
      return objects.map((object, i) => merged(object, convertedObjects[i]!, apiVersion));
    } catch (thrown) {
      const { kind } = objects[0]!;
      const message = `conversion webhook for ${apiVersion}, Kind=${kind} failed: ${errorFrom(thrown).message}`;
      throw new TriremeError("ServiceUnavailable", message, { cause: thrown });
    }
  };
}

/** A conversion may change labels and annotations, but no other metadata. */
function merged(object: KubeObject, converted: KubeObject, apiVersion: string): KubeObject {
  if (converted.apiVersion !== apiVersion || converted.kind !== object.kind) {
    throw new Error(`expected ${apiVersion}, Kind=${object.kind}, got ${converted.apiVersion}, Kind=${converted.kind}`);
  }
  const { labels: _l, annotations: _a, ...kept } = object.metadata;
  const { labels, annotations } = converted.metadata;
  const metadata = { ...kept, ...(labels && { labels }), ...(annotations && { annotations }) };
  return { ...converted, metadata };
}
