/** The command line, an apiserver and the controllers in one process. Pods get a status, but no node. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type KubeObject, NODES, PODS, type Pod, type PodStatus, controllerOf, resourceFor } from "@trireme/api";
import { createPrng, ignoring } from "@trireme/base";
import {
  type ApiClient,
  type ApiObject,
  type ResourceClient,
  type ResourceRef,
  SERVERS_EXTENSION,
  createApiClient,
} from "@trireme/client";
import { leasesOf } from "@trireme/controller";
import { createControllersApp } from "@trireme/controllers";
import { LOCAL_PATH_ROOT } from "@trireme/contracts";
import { kubeconfigOf } from "@trireme/machine";
import { createRegistry, silentLogger } from "@trireme/telemetry";
import { vi } from "vitest";
import { impersonated } from "../../services/apiserver/src/auth/impersonation.ts";
import { type ServerFixture, startServer } from "../../services/apiserver/testing/server-fixture.ts";
import { withoutAlias } from "../../services/cli/src/commands/conventions.ts";
import { createProgram } from "../../services/cli/src/commands/program.ts";
import { reportFailure } from "../../services/cli/src/shared/errors/report.ts";
import { ImageApi } from "../../services/cli/src/projects/images/image-api.ts";
import { IdleClock } from "./idle-clock.ts";

const readId = (file: string): string => (existsSync(file) ? readFileSync(file, "utf8").trim() : "");

/** Images whose new pods fail like those of `bad`. */
const failing = new Set<string>();

/** The image `bad` fails for good, and a `task` completes. Any other has been ready for longer than `minReadySeconds`. */
function podStatus({ spec: { containers, restartPolicy } }: Pod): PodStatus {
  if (restartPolicy === "Never" && containers[0]!.image?.startsWith("task")) return { phase: "Succeeded" };
  const ready = containers.every(({ image = "" }) => image !== "bad" && !failing.has(image));
  const since = "2020-01-01T00:00:00Z";
  const waiting = { reason: "CreateContainerError", message: "exec format error" };
  const state = ready ? { running: { startedAt: since } } : { waiting };
  // Only a pod with ready containers gets the requests of the check of a site. It has no address, so it is silent.
  const types = containers[0]!.image === "silent" ? ["Ready", "ContainersReady"] : ["Ready"];
  return {
    phase: ready ? "Running" : "Pending",
    conditions: types.map((type) => ({ type, status: ready ? "True" : "False", lastTransitionTime: since })),
    containerStatuses: containers.map(({ name, image = "" }) => ({
      name,
      image,
      imageID: "",
      restartCount: 0,
      ready,
      state,
    })),
  };
}

/** Writes the status of each new pod of a workload until `signal` aborts. The image `slow` never starts. */
async function startPods(client: ApiClient, signal: AbortSignal): Promise<void> {
  const writes: Promise<unknown>[] = [];
  await client.resource<Pod>(PODS).watch({ resourceVersion: "0", signal }, ({ type, object }) => {
    if (type !== "ADDED" || !controllerOf(object) || object.spec.containers[0]!.image === "slow") return;
    const { name, namespace, uid } = object.metadata;
    const body = { metadata: { uid }, status: podStatus(object) };
    const write = client.resource<Pod>(PODS, namespace).patch(name, { type: "merge", subresource: "status", body });
    writes.push(ignoring(["NotFound", "Conflict"], write));
  });
  await Promise.all(writes);
}

/** Like `base.as(user)`, but lists go to the pipeline without HTTP. They are half of the requests of a release. */
function impersonate(base: ApiClient, user: string, server: ServerFixture): ApiClient {
  const client = base.as(user);
  const caller = { user: impersonated({ name: user, groups: [] }) };
  return {
    ...client,
    as: (other) => impersonate(base, other, server),
    resource<T extends ApiObject>(ref: ResourceRef, namespace?: string): ResourceClient<T> {
      const remote = client.resource<T>(ref, namespace);
      const resource = resourceFor(ref.group, ref.version, ref.resource);
      if (!resource?.namespaced) return remote;
      return {
        ...remote,
        async list(options = {}) {
          if (options.limit !== undefined) return remote.list(options);
          const { items, revision } = await server.pipeline.list(caller, { resource, namespace }, options);
          return { items: items.map(({ object }) => object as ApiObject as T), resourceVersion: String(revision) };
        },
      };
    },
  };
}

/** Lists the server as `tri cluster` does. The reads of a command then share one TLS handshake, and not thirty. */
function directKubeconfig(address: string, tls: Parameters<typeof kubeconfigOf>[2]): string {
  const config = JSON.parse(kubeconfigOf("test", `https://${address}`, tls)) as { clusters: [{ cluster: object }] };
  const extension = { servers: [{ name: "s1", ssh: "s1.invalid", api: address }] };
  Object.assign(config.clusters[0].cluster, { extensions: [{ name: SERVERS_EXTENSION, extension }] });
  return JSON.stringify(config);
}

/** Starts a cluster whose only node is this machine, and selects it. `stop` reverts the changes to the process. */
export async function startCluster() {
  const clock = new IdleClock();
  const server = await startServer(undefined, undefined, clock);
  const { dir } = server;
  const address = `127.0.0.1:${server.ports.rest}`;
  const read = (name: string): Buffer => readFileSync(join(dir, name));
  const tls = { ca: read("ca.crt"), cert: read("admin.crt"), key: read("admin.key") };
  // Server and clients share one thread, so a stall must not mark the server as dead.
  const timing = { connectMs: 30_000, silenceMs: 30_000, probeMs: 30_000, requestMs: 30_000 };
  const connect = (own = tls) =>
    createApiClient({ servers: [address], tls: own, timing, http2: true, userAgent: "test" });
  const client = connect();
  const nodeInfo = { bootID: readId("/proc/sys/kernel/random/boot_id"), machineID: readId("/etc/machine-id") };
  const metadata = { name: "node1", annotations: { [LOCAL_PATH_ROOT]: join(dir, "volumes") } };
  await client.resource<KubeObject>(NODES).create({ metadata, status: { nodeInfo } } as KubeObject);
  const controllers = createControllersApp({
    identity: "s1",
    connect() {
      const own = connect({ ...tls, cert: read("controllers.crt"), key: read("controllers.key") });
      return { ...own, as: (user) => impersonate(own, user, server) };
    },
    leases: leasesOf(client),
    bus: undefined,
    serviceCidr: "10.96.0.0/16",
    rootCa: { ca: "PEM" },
    defaultTolerationSeconds: 300,
    clock,
    prng: createPrng(1),
    log: silentLogger,
    registry: createRegistry({ processMetrics: false }),
  });
  controllers.start();
  const life = new AbortController();
  const pods = startPods(client, life.signal);

  writeFileSync(join(dir, "kubeconfig"), directKubeconfig(address, tls));
  // Without a PATH, the commands do not find the machine's Docker.
  vi.stubEnv("PATH", dir).stubEnv("KUBECONFIG", join(dir, "kubeconfig")).stubEnv("TRIREME_CLUSTER", undefined);
  // An agent would inspect the images.
  vi.spyOn(ImageApi.prototype, "inspect").mockImplementation(({ image }) =>
    Promise.resolve({ status: "found", image: { reference: image, architectures: [], config: {} } }),
  );
  const cwd = process.cwd();
  /** Makes a new folder the working directory. */
  const enter = (name: string): void => process.chdir(mkdirSync(join(dir, name), { recursive: true })!);
  const stop = async (): Promise<void> => {
    process.chdir(cwd);
    vi.unstubAllEnvs().restoreAllMocks();
    await controllers.stop();
    life.abort();
    await pods;
    client.close();
    await server.stop();
    clock.stop();
  };
  return { client, clock, enter, failing, pipeline: server.pipeline, server, stop };
}

/** Runs a command line without quotes, such as `tri get pods`. Returns its output, or throws it after a failure. */
export async function run(line: string): Promise<string> {
  const args = [...withoutAlias(line.split(" ").slice(1)), "--context=trireme-test"];
  let output = "";
  const spies = [process.stdout, process.stderr].map((stream) =>
    vi.spyOn(stream, "write").mockImplementation((text) => Boolean((output += String(text)))),
  );
  try {
    await (await createProgram(args)).parseAsync(args, { from: "user" });
    return output;
  } catch (cause) {
    reportFailure(cause, line);
    throw new Error(output, { cause });
  } finally {
    for (const spy of spies) spy.mockRestore();
    process.exitCode = undefined;
  }
}
