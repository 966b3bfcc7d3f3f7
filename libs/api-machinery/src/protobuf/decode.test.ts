import { DEPLOYMENTS, SECRETS, SERVICES, decodeStrict, fromBase64 } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { decodeProtobuf, encodeProtobuf, protobufListHead, protobufListItem, protobufWatchEvent } from "../index.ts";

// Request bodies that kubectl 1.35.2 sends for the command in each test's name.
const DEPLOYMENT =
  "azhzAAoVCgdhcHBzL3YxEgpEZXBsb3ltZW50Er0BCh8KA3dlYhIAGgAiACoAMgA4AEIAWgoKA2FwcBIDd2ViEosBCA" +
  "ASDAoKCgNhcHASA3dlYhpxChwKABIAGgAiACoAMgA4AEIAWgoKA2FwcBIDd2ViElESMwoFbmdpbngSCm5naW54OjEu" +
  "MjcqADIKCgAQABhQIgAqAEIAagByAIABAIgBAJABAKIBABoAMgBCAEoAUgBYAGAAaACCAQCKAQCaAQDCAQAiAgoAKA" +
  "A4ABoMCAAQABgAIAAoADgAGgAiAA==";
const SERVICE =
  "azhzAAoNCgJ2MRIHU2VydmljZRJoCh8KA3dlYhIAGgAiACoAMgA4AEIAWgoKA2FwcBIDd2ViEkEKGwoHODAtODA4MB" +
  "IDVENQGFAiBwgAEJA/GgAoABIKCgNhcHASA3dlYhoAIghOb2RlUG9ydDoAQgBSAFoAYABoABoCCgAaACIA";
const SECRET = "azhzAAoMCgJ2MRIGU2VjcmV0EiMKEQoBcxIAGgAiACoAMgA4AEIAEgwKAXASB2h1bnRlcjIaABoAIgA=";

const encoder = new TextEncoder();
const bytes = (...parts: (number | string | Uint8Array)[]): Uint8Array =>
  Uint8Array.from(
    parts.flatMap((part) =>
      typeof part === "number" ? [part] : [...(part instanceof Uint8Array ? part : encoder.encode(part))],
    ),
  );
/** Encodes a length-delimited field. The content must be shorter than 128 bytes. */
const field = (number: number, content: string | Uint8Array): Uint8Array => {
  const body = bytes(content);
  return bytes((number << 3) | 2, body.length, body);
};
const envelope = (apiVersion: string, kind: string, raw: Uint8Array): Uint8Array =>
  bytes(0x6b, 0x38, 0x73, 0, field(1, bytes(field(1, apiVersion), field(2, kind))), field(2, raw));

describe("decodeProtobuf", () => {
  it("decodes kubectl create deployment web --image=nginx:1.27 --replicas=0 --port=80", () => {
    const object = decodeProtobuf(fromBase64(DEPLOYMENT));
    expect(object).toEqual({
      apiVersion: "apps/v1",
      kind: "Deployment",
      metadata: { name: "web", labels: { app: "web" } },
      spec: {
        replicas: 0,
        selector: { matchLabels: { app: "web" } },
        strategy: {},
        template: {
          metadata: { labels: { app: "web" } },
          spec: { containers: [{ name: "nginx", image: "nginx:1.27", ports: [{ containerPort: 80 }], resources: {} }] },
        },
      },
      status: {},
    });
    expect(decodeStrict(DEPLOYMENTS, object).object).toEqual(object);
  });

  it("decodes kubectl create service nodeport web --tcp=80:8080", () => {
    const { object } = decodeStrict(SERVICES, decodeProtobuf(fromBase64(SERVICE)));
    expect(object.spec).toEqual({
      type: "NodePort",
      selector: { app: "web" },
      ports: [{ name: "80-8080", protocol: "TCP", port: 80, targetPort: 8080 }],
    });
  });

  it("decodes kubectl create secret generic s --from-literal=p=hunter2", () => {
    const { object } = decodeStrict(SECRETS, decodeProtobuf(fromBase64(SECRET)));
    expect(object.data).toEqual({ p: "aHVudGVyMg==" });
  });

  it("decodes quantities, times, named ports and inlined messages", () => {
    const limits = field(1, bytes(field(1, "cpu"), field(2, field(1, "500m"))));
    const httpGet = field(2, field(2, bytes(0x08, 1, field(3, "http"))));
    const probe = field(11, bytes(field(1, httpGet), 0x10, 5));
    const container = bytes(field(1, "c"), field(8, limits), probe, 0x80, 0x01, 0);
    const emptyDir = field(1, bytes(field(2, field(2, "")), field(1, "v")));
    const spec = bytes(field(2, container), emptyDir, 0x20, 0, 0xc8, 0x01, 0x0a);
    const created = field(8, bytes(0x08, 0xe8, 0x07));
    const pod = decodeProtobuf(envelope("v1", "Pod", bytes(field(1, bytes(field(1, "p"), created)), field(2, spec))));
    expect(pod).toMatchObject({
      metadata: { name: "p", creationTimestamp: "1970-01-01T00:16:40Z" },
      spec: {
        volumes: [{ name: "v", emptyDir: {} }],
        terminationGracePeriodSeconds: 0,
        priority: 10,
        containers: [
          {
            name: "c",
            resources: { limits: { cpu: "500m" } },
            readinessProbe: { httpGet: { port: "http" }, initialDelaySeconds: 5 },
          },
        ],
      },
    });
    expect((pod as unknown as { spec: { containers: object[] } }).spec.containers[0]).not.toHaveProperty("stdin");
  });

  it("rejects truncated bodies, wrong types and unknown kinds", () => {
    const whole = fromBase64(DEPLOYMENT);
    // The last four bytes are the envelope's two empty fields, which are optional.
    for (let length = 0; length < whole.length - 4; length++) {
      const run = (): unknown => decodeProtobuf(whole.subarray(0, length));
      expect(run, String(length)).toThrow(/protobuf|magic|no kind/);
    }
    expect(() => decodeProtobuf(envelope("v1", "Nope", bytes()))).toThrow('no kind "Nope"');
    expect(() => decodeProtobuf(envelope("v1", "ConfigMap", bytes(0x08, 1)))).toThrow("wrong type");
  });

  it.each([
    ["the field number 0", bytes(0x00, 1)],
    ["a group", bytes(0x7b, 0x7c)],
    ["an unknown wire type", bytes(0x7e)],
    ["a length of 2^32", bytes(0x7a, 0x80, 0x80, 0x80, 0x80, 0x10)],
    ["a negative length", bytes(0x7a, new Uint8Array(9).fill(0xff), 1)],
    ["a varint of 11 bytes", bytes(0x78, new Uint8Array(10).fill(0x80), 1)],
    ["a truncated varint", bytes(0x78, 0x80)],
    ["a truncated double", bytes(0x79, new Uint8Array(7))],
    ["a truncated 32-bit value", bytes(0x7d, new Uint8Array(3))],
    ["a truncated packed list", field(2, field(14, field(4, bytes(1, 0x80))))],
  ])("rejects %s", (_, raw) => {
    // The trailing field shows that a nested reader does not read beyond its message.
    const body = bytes(envelope("v1", "Pod", raw), field(3, "trailing"));
    expect(() => decodeProtobuf(body)).toThrow("the protobuf body is malformed");
  });

  it("does not round packed integers", () => {
    const groups = field(4, bytes(new Uint8Array(8).fill(0xff), 0x7f));
    expect(decodeProtobuf(envelope("v1", "Pod", field(2, field(14, groups))))).toMatchObject({
      spec: { securityContext: { supplementalGroups: [2n ** 63n - 1n] } },
    });
  });
});

describe("encodeProtobuf", () => {
  it("returns the body that kubectl sends, without its empty fields", () => {
    const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: "s" }, data: { p: "aHVudGVyMg==" } };
    const raw = bytes(field(1, field(1, "s")), field(2, bytes(field(1, "p"), field(2, "hunter2"))));
    expect(encodeProtobuf(secret)).toEqual(envelope("v1", "Secret", raw));
    for (const body of [DEPLOYMENT, SERVICE]) {
      const object = decodeProtobuf(fromBase64(body));
      expect(decodeProtobuf(encodeProtobuf(object))).toEqual(object);
    }
  });

  it("returns lists and watch events", () => {
    const map = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "m" } };
    const item = protobufListItem(map);
    const metadata = { resourceVersion: "7" };
    const head = protobufListHead({ apiVersion: "v1", kind: "ConfigMapList", metadata }, item.length * 2);
    const element = field(2, field(1, field(1, "m")));
    const list = bytes(field(1, field(2, "7")), element, element);
    expect(bytes(head, item, item)).toEqual(envelope("v1", "ConfigMapList", list));
    const event = bytes(field(1, "ADDED"), field(2, field(1, encodeProtobuf(map))));
    expect(protobufWatchEvent("ADDED", encodeProtobuf(map))).toEqual(bytes(0, 0, 0, event.length, event));
  });

  it("rejects kinds without protobuf", () => {
    expect(() => encodeProtobuf({ apiVersion: "example.com/v1", kind: "Nope" })).toThrow("accept application/json");
  });
});
