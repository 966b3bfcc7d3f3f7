/**
 * Goal: gRPC Apply and `kubectl apply --server-side` store the same objects. Method: each applies the manifests of
 * deploy/examples to an apiserver of its own. `TRIREME_MANIFESTS` names another folder, such as that of kube-prometheus.
 */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { credentials } from "@grpc/grpc-js";
import { GRPC_TO_ADDRESS, readKeyPair } from "@trireme/pki";
import { ApplyRequest, type ApplyResponse, ManifestServiceClient } from "@trireme/proto/trireme/api/v1/manifest";
import { type StoreClient, createMemoryStore, prefixEnd } from "@trireme/store-client";
import { expect, it, onTestFinished } from "vitest";
import { decodeObject } from "../../services/apiserver/src/storage/codec.ts";
import { type ServerFixture, sendTo, startServer } from "../../services/apiserver/testing/server-fixture.ts";
import { ROOT, kubectlPath } from "../e2e/cluster.ts";
import { must } from "../e2e/process.ts";

/** The fields that each server chooses for itself. */
const CHOSEN = new Set("uid resourceVersion creationTimestamp time lastTransitionTime clusterIP clusterIPs".split(" "));

const FILES = globSync(`${process.env["TRIREME_MANIFESTS"] ?? join(ROOT, "deploy/examples")}/**/*.yaml`)
  .filter((file) => /^kind: /m.test(readFileSync(file, "utf8")) && !file.includes("node_modules"))
  .toSorted();

async function applyWithKubectl({ dir, ports }: ServerFixture): Promise<void> {
  const flags = ["--certificate-authority=ca.crt", "--client-certificate=admin.crt", "--client-key=admin.key"];
  flags.push(`--server=https://127.0.0.1:${ports.rest}`, "--kubeconfig=/dev/null", "--cache-dir=cache");
  // kubectl needs definitions before it starts, and namespaces before their contents.
  const first = FILES.filter((file) => /^kind: (Namespace|CustomResourceDefinition)/m.test(readFileSync(file, "utf8")));
  for (const files of [first, FILES]) {
    const args = ["apply", "--server-side", "--field-manager=trireme", ...files.map((file) => `--filename=${file}`)];
    await must(await kubectlPath(), [...args, ...flags], { cwd: dir, timeoutMs: 120_000 });
  }
}

async function applyWithGrpc({ dir, ports }: ServerFixture): Promise<ApplyResponse> {
  const { cert, key } = readKeyPair(dir, "admin");
  const tls = credentials.createSsl(readFileSync(join(dir, "ca.crt")), Buffer.from(key), Buffer.from(cert));
  const client = new ManifestServiceClient(`127.0.0.1:${ports.grpc}`, tls, GRPC_TO_ADDRESS);
  const manifest = Buffer.from(FILES.map((file) => readFileSync(file, "utf8")).join("\n---\n"));
  return new Promise<ApplyResponse>((resolve, reject) =>
    client.apply(ApplyRequest.fromPartial({ manifest }), (error, response) =>
      error ? reject(error) : resolve(response),
    ),
  ).finally(() => client.close());
}

/** Returns the keys of the objects in which the field manager owns a field. Secrets are encrypted, so all are listed. */
async function appliedKeys(store: StoreClient): Promise<string[]> {
  const { kvs } = await store.range({ key: "/registry/", rangeEnd: prefixEnd("/registry/") });
  const isApplied = ({ key, value }: (typeof kvs)[number]): boolean =>
    key.startsWith("/registry/core/secrets/") ||
    (value[0]! <= 2 &&
      value[1] === 0 &&
      (decodeObject(value, 1).metadata.managedFields ?? []).some(({ manager }) => manager === "trireme"));
  return kvs.filter(isApplied).map(({ key }) => key);
}

async function stored({ dir, ports }: ServerFixture, { object }: ApplyResponse["results"][number]): Promise<unknown> {
  const { group, version, resource } = object!.resource!;
  const scope = object!.namespace && `/namespaces/${object!.namespace}`;
  const path = `${group ? `/apis/${group}` : "/api"}/${version}${scope}/${resource}/${object!.name}`;
  const { status, text } = await sendTo(dir, ports.rest, path);
  expect(status, path).toBe(200);
  // A node port that no manager owns is random.
  const isRandom = (key: string): boolean => key === "nodePort" && !text.includes('"f:nodePort"');
  return JSON.parse(text, (key, value: unknown) => (CHOSEN.has(key) || isRandom(key) ? "chosen" : value));
}

it("stores the same objects as kubectl", async () => {
  const stores = [createMemoryStore(), createMemoryStore()] as const;
  const [ours, theirs] = await Promise.all([startServer(undefined, stores[0]), startServer(undefined, stores[1])]);
  onTestFinished(async () => void (await Promise.all([ours.stop(), theirs.stop()])));
  const { results } = await applyWithGrpc(ours);
  await applyWithKubectl(theirs);
  expect(results.length).toBeGreaterThan(FILES.length);
  expect(await appliedKeys(stores[0])).toEqual(await appliedKeys(stores[1]));
  for (const result of results) expect(await stored(ours, result)).toEqual(await stored(theirs, result));
}, 300_000);
