import { type KubeObject, SECRETS, type Secret } from "@trireme/api";
import { ignoring } from "@trireme/base";
import { type ServingCertificate, servingCertificate } from "@trireme/pki";
import type { ControllerContext } from "./context.ts";

/** By the cached metadata, so that an entry ends with the next change of its Secret. */
const read = new WeakMap<KubeObject, Secret>();

/**
 * Returns a Secret with its data, at least as new as its cached metadata. Calls the API once for each change.
 * Controllers need few Secrets, and others can be large, such as the releases of helm.
 */
export async function readSecret(
  { caches, client }: Pick<ControllerContext, "caches" | "client">,
  namespace: string,
  name: string,
): Promise<Secret | undefined> {
  const cached = caches.secrets.get(namespace, name);
  if (cached === undefined) return undefined;
  const secret =
    read.get(cached) ?? (await ignoring("NotFound", client.resource<Secret>(SECRETS, namespace).get(name)));
  if (secret !== undefined) read.set(cached, secret);
  return secret;
}

const parsed = new WeakMap<Secret, ServingCertificate | undefined>();

/** Returns the certificate in a Secret, if it is usable. Parses it once for each change. */
export async function readCertificate(
  context: Pick<ControllerContext, "caches" | "client">,
  reference: { readonly namespace: string; readonly secret: string } | undefined,
): Promise<ServingCertificate | undefined> {
  const secret = reference && (await readSecret(context, reference.namespace, reference.secret));
  if (secret !== undefined && !parsed.has(secret)) parsed.set(secret, servingCertificate(secret.data));
  return secret && parsed.get(secret);
}
