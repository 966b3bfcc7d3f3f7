import { type KubeObject, SECRETS, SERVICEACCOUNTS, type Secret, type ServiceAccount, splitKey } from "@trireme/api";
import { hasCode, ignoring } from "@trireme/base";
import type { ResourceClient } from "@trireme/client";
import { type ControllerContext, type ReconcilerSpec, combineSubscriptions } from "../../shared/context.ts";
import { withKind } from "../../shared/ownership.ts";
import { readSecret } from "../../shared/secrets.ts";
import type { RootCa } from "./controller.ts";

const TOKEN_SECRET = "kubernetes.io/service-account-token";
const ACCOUNT_NAME = "kubernetes.io/service-account.name";
const ACCOUNT_UID = "kubernetes.io/service-account.uid";
const BY_ACCOUNT = "account";
/** Maximum TokenRequest lifetime (136 years). In practice, the token is valid for as long as its Secret exists. */
const LIFETIME_SECONDS = 2 ** 32;

/**
 * Maintains Secrets of type `kubernetes.io/service-account-token`: sets their token, CA certificate and namespace, and
 * deletes them with their ServiceAccount. The tokens are bound to their Secret. Keyed by Secret.
 */
export class TokenController implements ReconcilerSpec {
  readonly name = "serviceaccount-token";
  readonly workers = 2;
  private readonly context: ControllerContext;
  private readonly rootCa: RootCa;

  constructor(context: ControllerContext, rootCa: RootCa) {
    this.context = context;
    this.rootCa = rootCa;
    this.context.caches.secrets.addIndex(BY_ACCOUNT, (secret) => (namesAccount(secret) ? [accountKey(secret)] : []));
  }

  watch(enqueue: (key: string) => void): () => void {
    const enqueueAll = (): void => {
      for (const { metadata } of this.context.caches.secrets.list().filter(namesAccount))
        enqueue(`${metadata.namespace ?? ""}/${metadata.name}`);
    };
    return combineSubscriptions(
      this.rootCa.onChange?.(enqueueAll) ?? (() => undefined),
      this.context.caches.secrets.onChange(({ type, key, object }) => {
        if (type !== "deleted" && namesAccount(object)) enqueue(key);
      }),
      this.context.caches.serviceAccounts.onChange(({ type, key }) => {
        if (type !== "deleted") return;
        for (const { metadata } of this.context.caches.secrets.byIndex(BY_ACCOUNT, key)) {
          enqueue(`${metadata.namespace ?? ""}/${metadata.name}`);
        }
      }),
    );
  }

  async reconcile(key: string): Promise<void> {
    const { namespace, name } = splitKey(key);
    const secret = await readSecret(this.context, namespace, name);
    if (secret?.type !== TOKEN_SECRET || secret.metadata.deletionTimestamp !== undefined) return;
    const secrets = this.context.client.resource<Secret>(SECRETS, namespace);
    try {
      const account = await this.accountOf(secret);
      if (account === undefined) {
        const { uid = "", resourceVersion = "" } = secret.metadata;
        await secrets.delete(name, { preconditions: { uid, resourceVersion } });
        this.context.log.info("deleted token of a missing service account", { key });
      } else {
        await this.fill(secrets, secret, account);
      }
    } catch (thrown) {
      // The Secret or its ServiceAccount changed concurrently. The resulting watch event requeues the key.
      if (!hasCode(thrown, "Conflict") && !hasCode(thrown, "NotFound")) throw thrown;
    }
  }

  private async accountOf({ metadata }: Secret): Promise<ServiceAccount | undefined> {
    const { namespace = "", annotations = {} } = metadata;
    const name = annotations[ACCOUNT_NAME] ?? "";
    const isSame = (found: KubeObject | undefined): boolean =>
      found !== undefined && [undefined, "", found.metadata.uid].includes(annotations[ACCOUNT_UID]);
    const cached = this.context.caches.serviceAccounts.get(namespace, name);
    if (isSame(cached)) return cached;
    // Do a live read: a ServiceAccount created together with its Secret may not be cached yet.
    const api = this.context.client.resource<ServiceAccount>(SERVICEACCOUNTS, namespace);
    const found = await ignoring("NotFound", api.get(name));
    return isSame(found) ? found : undefined;
  }

  private async fill(secrets: ResourceClient<Secret>, secret: Secret, account: ServiceAccount): Promise<void> {
    const { metadata, data = {} } = secret;
    const { namespace = "", name, uid } = metadata;
    const known = {
      "ca.crt": Buffer.from(this.rootCa.ca).toString("base64"),
      namespace: Buffer.from(namespace).toString("base64"),
    };
    const annotated = metadata.annotations?.[ACCOUNT_UID] === account.metadata.uid;
    const isFilled = data["ca.crt"] === known["ca.crt"] && data["namespace"] === known.namespace;
    if ((annotated && isFilled && data["token"]) || secret.immutable) return;
    const token = data["token"] || (await this.requestToken(account, { kind: "Secret", apiVersion: "v1", name, uid }));
    const annotations = { ...metadata.annotations, [ACCOUNT_UID]: account.metadata.uid ?? "" };
    const filled = { ...secret, metadata: { ...metadata, annotations }, data: { ...data, ...known, token } };
    await secrets.update(withKind(SECRETS, filled));
  }

  private async requestToken({ metadata }: ServiceAccount, boundObjectRef: object): Promise<string> {
    const accounts = this.context.client.resource<ServiceAccount>(SERVICEACCOUNTS, metadata.namespace);
    const spec = { expirationSeconds: LIFETIME_SECONDS, boundObjectRef };
    const answer = await accounts.subresource("POST", metadata.name, "token", { spec });
    const { status } = answer as { readonly status: { readonly token: string } };
    return Buffer.from(status.token).toString("base64");
  }
}

/** The cached metadata lacks a Secret's `type`. Validation requires this annotation on token Secrets. */
function namesAccount({ metadata }: KubeObject): boolean {
  return metadata.annotations?.[ACCOUNT_NAME] !== undefined;
}

function accountKey({ metadata }: KubeObject): string {
  return `${metadata.namespace ?? ""}/${metadata.annotations?.[ACCOUNT_NAME] ?? ""}`;
}
