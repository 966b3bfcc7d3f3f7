import { type FieldError, RESOURCES } from "@trireme/api";
import { type AuditPolicy, DEFAULT_AUDIT_POLICY } from "@trireme/api-machinery";
import type { Clock } from "@trireme/base";
import type { ClusterSettings } from "@trireme/contracts";
import type { StoreClient } from "@trireme/store-client";
import type { Logger } from "@trireme/telemetry";
import { createAdmission } from "./admission/plugins.ts";
import { followServerConfig } from "./admission/server-config.ts";
import { settingsOf } from "./admission/settings.ts";
import { withWebhooks } from "./admission/webhooks/webhook-admission.ts";
import { Authorizer } from "./auth/authorizer.ts";
import { CredentialRecords } from "./auth/credential-records.ts";
import { OidcAuthenticator } from "./auth/oidc/oidc-authenticator.ts";
import type { SigningKeys } from "./auth/tokens/signing-keys.ts";
import { TokenAuthority } from "./auth/tokens/token-authority.ts";
import type { ApiserverConfig } from "./config.ts";
import { Agents } from "./egress/agents.ts";
import { Dialer } from "./egress/dialer.ts";
import { Endpoints } from "./egress/endpoints.ts";
import { convertWith } from "./pipeline/convert-objects.ts";
import { RequestPipeline } from "./pipeline/pipeline.ts";
import { PodLogs } from "./egress/pod-logs.ts";
import { PodStreams } from "./egress/pod-streams.ts";
import { createWebhookClient } from "./egress/webhook-client.ts";
import { WebhookTransport } from "./egress/webhook-transport.ts";
import type { AllocationRanges } from "./registry/allocation/allocation.ts";
import { Bindings } from "./registry/binding.ts";
import { hostPortsOf, machineAddresses } from "./registry/allocation/external-addresses.ts";
import { parseBlock } from "./registry/allocation/ipv4.ts";
import { Lists } from "./registry/lists.ts";
import { ObjectStore } from "./registry/object-store.ts";
import { Registry } from "./registry/registry.ts";
import { StagedObjects } from "./registry/staged-objects.ts";
import { type Catalog, LiveCatalog } from "./storage/catalog.ts";
import { ConsistentReads } from "./storage/consistent-reads.ts";
import { Conversions } from "./storage/conversions.ts";
import { CREDENTIALS } from "./storage/keys.ts";
import { WatchCache } from "./storage/watch-cache.ts";

export interface CoreOptions {
  readonly config: Pick<ApiserverConfig, "pkiDir" | "serviceCidr" | "podCidr" | "nodePortRange"> & {
    readonly address?: string;
  };
  readonly store: StoreClient;
  readonly tokenKeys: SigningKeys;
  /** The PEM-encoded cluster CA certificate. */
  readonly rootCa: () => string | undefined;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The request pipeline and its dependencies. */
export interface Core {
  readonly cache: WatchCache;
  readonly reads: ConsistentReads;
  readonly catalog: LiveCatalog;
  readonly objects: ObjectStore;
  readonly lists: Lists;
  readonly ranges: AllocationRanges;
  readonly agents: Agents;
  readonly dialer: Dialer;
  readonly endpoints: Endpoints;
  readonly webhooks: WebhookTransport;
  readonly authorizer: Authorizer;
  readonly credentials: CredentialRecords;
  readonly tokens: TokenAuthority;
  readonly oidc: OidcAuthenticator;
  readonly pipeline: RequestPipeline;
  readonly settings: () => ClusterSettings;
  readonly auditPolicy: () => AuditPolicy;
}

export function createCore({ config, store, tokenKeys, rootCa, clock, log }: CoreOptions): Core {
  const cache = new WatchCache({ store, resources: [...RESOURCES, CREDENTIALS], clock, log });
  const reads = new ConsistentReads(store, cache);
  const objects = new ObjectStore(store, cache);
  const agents = new Agents(objects, config.pkiDir, log);
  const dialer = new Dialer(agents);
  const endpoints = new Endpoints(cache);
  const webhooks = new WebhookTransport({ objects, endpoints, dialer, ownAddress: config.address });
  const conversions = new Conversions(convertWith(webhooks));
  const catalog = new LiveCatalog(cache, reads, clock, conversions);
  const lists = new Lists(store, cache, reads);
  const ranges = rangesOf(config, cache, catalog);
  const authorizer = new Authorizer(cache);
  const settings = () =>
    settingsOf({ get: (resource, namespace, name) => objects.cached({ resource, namespace, name })?.object });
  const onInvalid = (key: string, errors: readonly FieldError[]): void =>
    log.error("ignoring invalid cluster setting", { key, errors });
  const auditPolicy = followServerConfig("audit.policy", settings, onInvalid);
  const oidc = new OidcAuthenticator(followServerConfig("authentication.config", settings, onInvalid), clock, log);
  const credentials = new CredentialRecords({ store, cache, clock, log });
  const tokens = new TokenAuthority(tokenKeys, objects, reads, credentials, clock, oidc);
  const registryOver = (own: ObjectStore, kinds: Catalog): Registry => {
    const audit = (record: object): void => log.info("admission policy audit", { ...record });
    const parts = { authorizer, catalog: () => kinds.current, audit };
    const plugins = createAdmission({
      ...parts,
      ranges: [config.podCidr, config.serviceCidr].map(parseBlock),
      auditPodSecurity: (violation) => log.info("pod security audit violation", { ...violation }),
    });
    const admission = withWebhooks(plugins, { ...parts, call: createWebhookClient(webhooks) });
    return new Registry({
      objects: own,
      ranges: rangesOf(config, cache, kinds),
      clock,
      admission,
      conversions,
      rootCa,
    });
  };
  const pipeline = new RequestPipeline({
    authorizer,
    tokens,
    cache,
    reads,
    catalog,
    lists,
    objects,
    registry: registryOver(objects, catalog),
    stage() {
      const kinds = catalog.copy();
      return { catalog: kinds, registry: registryOver(new StagedObjects(store, cache, kinds), kinds) };
    },
    bindings: new Bindings(objects, store, clock),
    logs: new PodLogs(agents),
    streams: new PodStreams(agents),
    clock,
  });
  catalog.whenChanged((definition) => pipeline.endWatches((_, resource) => resource.custom?.definition === definition));
  return {
    cache,
    reads,
    catalog,
    objects,
    lists,
    ranges,
    agents,
    dialer,
    endpoints,
    webhooks,
    authorizer,
    credentials,
    tokens,
    oidc,
    pipeline,
    settings,
    auditPolicy: () => auditPolicy() ?? DEFAULT_AUDIT_POLICY,
  };
}

function rangesOf(
  { serviceCidr, podCidr, nodePortRange }: CoreOptions["config"],
  cache: WatchCache,
  catalog: Catalog,
): AllocationRanges {
  const [from = 0, to = 0] = nodePortRange.split("-").map(Number);
  return {
    services: parseBlock(serviceCidr),
    pods: parseBlock(podCidr),
    nodePorts: { from, to },
    claims: (kind) => cache.claims(kind),
    machines: () => machineAddresses(cache),
    hostPorts: () => hostPortsOf(cache),
    definitions: () => catalog.definitions(),
    customResources: () => catalog.current.custom,
  };
}
