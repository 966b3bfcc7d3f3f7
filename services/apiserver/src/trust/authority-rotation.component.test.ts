/** The caller has all old keys, and is an administrator, while the owner replaces all keys. */
import { readFileSync } from "node:fs";
import { get } from "node:https";
import * as pki from "@trireme/pki";
import { expect, it, onTestFinished } from "vitest";
import { type SendOptions, sendTo, startServer } from "../../testing/server-fixture.ts";

const SYSTEM = "/api/v1/namespaces/kube-system";
const idOf = (key: string): string => pki.hostIdOf(pki.publicKeyOf(key));

async function start() {
  const { dir, ports, stop } = await startServer();
  onTestFinished(stop);
  const send = (path: string, options?: SendOptions) => sendTo(dir, ports.rest, path, options);
  const post = (path: string, body: unknown, as = "admin") => send(path, { method: "POST", body, as });
  const keys = {
    s1: await pki.createSigningKey(),
    node1: await pki.createSigningKey(),
    thief: await pki.createSigningKey(),
  };
  pki.writePrivateFile(`${dir}/host.key`, keys.s1);
  for (const name of ["store-ca", "peer-ca"]) pki.writeKeyPair(pki.sharedFolderOf(dir), name, await pki.createCa(name));
  await pki.ensureNodeAuthority(dir);
  const hosts = [
    { name: "s1", role: "server", address: "10.0.0.1", hostId: idOf(keys.s1) },
    { name: "node1", role: "node", address: "10.0.0.2", hostId: idOf(keys.node1) },
  ];
  for (const { name, ...data } of hosts) {
    const metadata = { name: pki.hostRecordName(name), labels: { "trireme.io/host": data.role } };
    await post(`${SYSTEM}/configmaps`, { metadata, data });
  }
  pki.writePrivateFile(`${pki.sharedFolderOf(dir)}/bus.json`, "{}");
  const files = { "sa.key": await pki.createSigningKey(), "bus.json": "{}" };
  const rotation = { ...(await pki.createRotation(dir)), all: { files, hosts } };
  const enter = (phase: pki.RotationPhase, sent: pki.Rotation = rotation) => {
    const message = JSON.stringify({ rotation: { ...sent, phase }, receipt: "receipt" });
    const envelope = pki.encryptForHost(message, pki.publicKeyOf(keys.s1).toString("base64"), idOf(keys.s1));
    return post(pki.ROTATION_PATH, envelope, "apiserver-client");
  };
  return { dir, ports, send, post, keys, rotation, enter };
}

it("reveals no new key, and accepts no other keys under the rotation's id", async () => {
  const { send, keys, rotation, enter } = await start();
  expect((await enter("trust")).json).toEqual({ receipt: "receipt" });
  const forged = { ...rotation, all: { ...rotation.all, files: { ...rotation.all.files, "sa.key": keys.thief } } };
  expect((await enter("issue", forged)).status).toBe(409);
  await enter("issue");
  for (const path of [pki.ROTATION_PATH, "/trireme/v1/token-keys/ring"]) {
    const { status, text } = await send(path, { as: "apiserver-client" });
    expect([status, text]).toEqual([200, expect.not.stringContaining("PRIVATE KEY")]);
  }
});

it("admits no machine, and issues certificates only to the listed host keys", async () => {
  const { dir, send, post, keys, enter } = await start();
  const subject = { cn: "system:node:node1", o: "system:nodes", ou: idOf(keys.node1), client: true };
  const forged = await pki.issue({ ca: pki.readCa(pki.sharedFolderOf(dir), "node-ca"), ...subject });
  await enter("trust");
  await enter("issue");
  const token = { "token-secret-hash": pki.joinSecretHash("secret"), expiration: "2999-01-01T00:00:00Z" };
  const stringData = { ...token, "usage-trireme-join": "server", address: "10.0.0.9" };
  await post(`${SYSTEM}/secrets`, {
    metadata: { name: pki.tokenSecretName("abcdef") },
    type: pki.TOKEN_SECRET_TYPE,
    stringData,
  });
  const requests = { certificates: {}, bus: {} };
  const joiner = { name: "s9", role: "server", address: "10.0.0.9", storageFormat: pki.STORAGE_FORMAT };
  const host = await pki.createRequest({ cn: "s9" }, keys.thief);
  const joined = await post(pki.JOIN_PATH, { ...requests, ...joiner, host, token: "abcdef.secret" }, "");
  expect(joined.text).toContain("no machine can join during a rotation of all keys");
  const old = { ...requests, ...joiner, host, token: "abcdef.secret", storageFormat: 7 };
  expect((await post(pki.JOIN_PATH, old, "")).text).toContain("runs Trireme 0.4.0 or earlier");

  pki.writeKeyPair(dir, "forged", forged);
  expect((await post(pki.RENEW_PATH, requests, "forged")).status).toBe(401);
  const renew = async (key: string) =>
    (await post(pki.HOST_RENEW_PATH, { name: "node1", ...pki.createHostProof(JSON.stringify(requests), key) }, ""))
      .status;
  expect(await renew(keys.node1)).toBe(200);
  const headers = { "content-type": "application/merge-patch+json" };
  const body = { data: { hostId: idOf(keys.thief) } };
  await send(`${SYSTEM}/configmaps/${pki.hostRecordName("node1")}`, { method: "PATCH", headers, body });
  expect(await renew(keys.thief)).toBe(401);

  const path = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
  const request = btoa(await pki.createRequest({ cn: "alice" }, keys.thief));
  const spec = { request, signerName: "kubernetes.io/kube-apiserver-client", usages: ["client auth"] };
  await post(path, { metadata: { name: "alice" }, spec });
  const approval = { status: { conditions: [{ type: "Approved", status: "True" }] } };
  await send(`${path}/alice/approval`, { method: "PATCH", headers, body: approval });
  await expect
    .poll(async () => (await send(`${path}/alice`)).text)
    .toContain("no certificate is signed during a rotation");
});

it("ends the tokens that were issued up to the drop of the old CAs, and their streams", async () => {
  const { dir, ports, send, post, keys, enter } = await start();
  await post(`${SYSTEM}/serviceaccounts`, { metadata: { name: "robot" } });
  const binding = { roleRef: { kind: "ClusterRole", name: "cluster-admin" }, metadata: { name: "robot" } };
  const subjects = [{ kind: "ServiceAccount", namespace: "kube-system", name: "robot" }];
  await post("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", { ...binding, subjects });
  const requestToken = async () => {
    const { status } = (await post(`${SYSTEM}/serviceaccounts/robot/token`, { spec: {} })).json;
    return { authorization: `Bearer ${(status as { token: string }).token}` };
  };
  const statusOf = async (headers: Record<string, string>) => (await send("/api/v1/pods", { as: "", headers })).status;
  const retired = await requestToken();
  // The thief makes the server sign with a key of its own, and the first key stays as a retired one.
  const ring = (change: object) => post("/trireme/v1/token-keys/ring", change, "apiserver-client");
  const { signing, verifying } = (await ring({ add: keys.thief })).json as { signing: string; verifying: string[] };
  expect((await ring({ promote: verifying.find((id) => id !== signing) })).status).toBe(200);
  await enter("trust");
  await enter("issue");
  const headers = await requestToken();
  expect([await statusOf(retired), await statusOf(headers)]).toEqual([200, 200]);
  const ca = readFileSync(`${dir}/ca.crt`);
  const watch = get(`https://127.0.0.1:${ports.rest}/api/v1/pods?watch=1`, { ca, headers }).on("error", () => {});
  const ended = new Promise((resolve) => watch.on("close", resolve));
  await new Promise((resolve) => watch.on("response", (response) => resolve(response.on("error", () => {}).resume())));
  expect((await enter("drop")).status).toBe(200);
  await ended;
  expect([await statusOf(retired), await statusOf(headers), await statusOf(await requestToken())]).toEqual([
    401, 401, 200,
  ]);
});
