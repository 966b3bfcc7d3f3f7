import { SECRETS, SERVICEACCOUNTS, type Secret, type ServiceAccount } from "@trireme/api";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { TokenController } from "./token-controller.ts";

const METADATA = { name: "robot-token", namespace: "team" };
const TYPE = "kubernetes.io/service-account-token";
const annotations = { "kubernetes.io/service-account.name": "robot" };
const secret: Secret = { metadata: { ...METADATA, annotations }, type: TYPE };
const account: ServiceAccount = { metadata: { name: "robot", namespace: "team" } };
const text = (value = ""): string => Buffer.from(value, "base64").toString();

function start() {
  const cluster = new FakeCluster();
  const secrets = cluster.informer<Secret>("secrets");
  const controller = new TokenController(cluster.context, { ca: "PEM" });
  const queue = new Set<string>();
  controller.watch((key) => queue.add(key));
  const settle = async (): Promise<string[]> => {
    cluster.requests.length = 0;
    cluster.deliver();
    for (const key of queue) {
      queue.delete(key);
      await controller.reconcile(key);
      cluster.deliver();
    }
    return [...cluster.requests];
  };
  return { cluster, settle, secrets };
}

it("fills a Secret with a token that is bound to it, and restores missing values", async () => {
  const { cluster, settle, secrets } = start();
  const { uid } = cluster.put(SERVICEACCOUNTS, account).metadata;
  cluster.put(SECRETS, { ...secret, data: { extra: "eA==" } } as Secret);
  expect(await settle()).toEqual(["post serviceaccounts/token", "update secrets"]);
  const filled = secrets.get("team", "robot-token")!;
  expect(filled.metadata.annotations?.["kubernetes.io/service-account.uid"]).toBe(uid);
  expect(filled.data).toMatchObject({ extra: "eA==" });
  expect([text(filled.data?.["ca.crt"]), text(filled.data?.["namespace"])]).toEqual(["PEM", "team"]);
  expect(JSON.parse(text(filled.data?.["token"]))).toMatchObject({
    spec: { boundObjectRef: { kind: "Secret", name: "robot-token", uid: filled.metadata.uid } },
  });
  cluster.put(SECRETS, { ...filled, data: { token: filled.data!["token"]! } } as Secret);
  expect(await settle(), "keeps the token").toEqual(["update secrets"]);
});

it("deletes a Secret without its ServiceAccount", async () => {
  const { cluster, settle } = start();
  cluster.put(SECRETS, secret);
  expect(await settle()).toEqual(["delete secrets"]);
  cluster.put(SERVICEACCOUNTS, account);
  cluster.put(SECRETS, secret);
  cluster.put(SECRETS, { metadata: { name: "other", namespace: "team", annotations }, type: "Opaque" } as Secret);
  await settle();
  cluster.remove(SERVICEACCOUNTS, "team", "robot");
  cluster.put(SERVICEACCOUNTS, account);
  expect(await settle(), "of a former account with the same name").toEqual(["delete secrets"]);
  expect(cluster.list("secrets").map(({ metadata }) => metadata.name)).toEqual(["other"]);
});
