import type { KubeObject } from "@trireme/api";
import {
  ANNOUNCED,
  HOST_IP,
  HOST_SOCKETS,
  INGRESS_CONTROLLER,
  INGRESS_SERVICE,
  PORT_CONFLICT,
} from "@trireme/contracts";
import { expect, it } from "vitest";
import { type Stored, fakeApi, node, settingsOf } from "../../testing/fake-api.ts";
import { objectOf } from "../../testing/projects.ts";
import type { Change } from "../plan.ts";
import { type PortOptions, findPortConflicts } from "./ports.ts";

const ACTIVE = { loadBalancer: { ingress: [{ ip: "10.0.0.1" }] } };

function service(port: number, metadata = {}, status: object = ACTIVE): KubeObject {
  const spec = { type: "LoadBalancer", ports: [{ port }] };
  return {
    ...objectOf("Service", "web", spec, { annotations: { [HOST_IP]: "0.0.0.0" }, ...metadata }),
    status,
  } as KubeObject;
}

function ingress(metadata = {}): KubeObject {
  const rules = [{ host: "a.test", http: { paths: [{ path: "/" }] } }];
  return objectOf("Ingress", "web", { ingressClassName: "own", rules }, metadata);
}

const BLOG = { namespace: "blog" };
const PROXY = service(80, INGRESS_SERVICE);
const listener = (port: number) => ({ protocol: "tcp", address: "0.0.0.0", port, program: "nginx" }) as const;
const sockets = { [HOST_SOCKETS]: JSON.stringify({ addresses: [], listeners: [listener(22), listener(81)] }) };
const LISTENING = { nodes: [node("a", true, sockets)] };
const created = (object: KubeObject): Change => ({ object, after: object, result: "created" });
const onHost = objectOf("Deployment", "web", { template: { spec: { hostNetwork: true } } });
const LEAVES_HOST: Change = { object: onHost, before: onHost, result: "configured" };
const WEB = [created(service(81))];

it.each<[string, Change[], Stored, Partial<PortOptions>, string?]>([
  ["another project", WEB, { services: [service(81, BLOG)] }, {}, "already published by Service blog/web"],
  ["its own Service", WEB, { services: [service(81)], ...LISTENING }, {}],
  ["a Service that has no address", WEB, { services: [service(81, BLOG, {})] }, {}],
  [
    "a Service with an announced address",
    WEB,
    { services: [service(81, BLOG, { ...ACTIVE, conditions: [{ type: ANNOUNCED }] })] },
    {},
  ],
  [
    "a Service that the plan deletes",
    [...WEB, { object: service(81, { name: "old" }), result: "deleted" }],
    { services: [service(81, { name: "old" })] },
    {},
  ],
  [
    "addresses outside the nodes",
    WEB,
    { services: [service(81, BLOG)], ...settingsOf({ "services.load-balancer": "none" }) },
    {},
  ],
  ["a proxy without hosts", [created(service(80))], { services: [PROXY] }, {}],
  [
    "a proxy with a host",
    [created(service(80))],
    { services: [PROXY], ingresses: [ingress(BLOG)] },
    {},
    "Ingress blog/web",
  ],
  ["a host without a proxy", [created(service(80))], { ingresses: [ingress(BLOG)] }, {}],
  [
    "the host of another project",
    [created(ingress())],
    { ingresses: [ingress(BLOG)] },
    {},
    "served by the project blog",
  ],
  ["that host, for a manifest", [created(ingress())], { ingresses: [ingress(BLOG)] }, { isCompose: false }],
  ["a program", WEB, LISTENING, {}, "in use by nginx on node a"],
  ["a program, for a manifest", WEB, LISTENING, { isCompose: false, ownListeners: async () => [listener(81)] }],
  ["a program of a node that is down", WEB, { nodes: [node("a", false, sockets)] }, {}],
  [
    "a program that the node has not reported",
    WEB,
    { nodes: [node("a")] },
    { recentListeners: async () => [listener(81)] },
    "nginx",
  ],
  [
    "a program of a local cluster",
    WEB,
    { nodes: "Forbidden" },
    { ownListeners: async () => [listener(81)] },
    "on this machine",
  ],
  ["its own pod on the host's network", [...WEB, LEAVES_HOST], LISTENING, {}],
  ["the SSH server beside that pod", [created(service(22)), LEAVES_HOST], LISTENING, {}, "port 22/TCP"],
])("a port or host beside %s", async (_, changes, stored, options, expected?) => {
  const ingressclasses = [{ metadata: { name: "own" }, spec: { controller: INGRESS_CONTROLLER } }];
  const { api } = fakeApi({ ingressclasses, ...stored });
  const found = await findPortConflicts(api, changes, { isCompose: true, ...options });
  expect(found.map(({ message }) => message)).toEqual(expected ? [expect.stringContaining(expected)] : []);
});

it.each(["services", "ingresses", "ingressclasses"])(
  "takes conflicts from the dry runs without the %s",
  async (resource) => {
    const warnings = ["other", `${PORT_CONFLICT}taken`];
    const changes = [service(81), ingress(), onHost].map((object) => ({ ...created(object), warnings }));
    expect(
      await findPortConflicts(fakeApi({ [resource]: "Forbidden" }).api, changes, { isCompose: true }),
    ).toMatchObject([
      { message: "taken", isHidden: true, fix: expect.stringMatching(/^publish another port; an administrator/) },
      { message: "taken", isHidden: true, fix: expect.stringMatching(/^a host name needs ports 80 and 443; /) },
    ]);
  },
);
