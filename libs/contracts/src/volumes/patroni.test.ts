import type { Container, PodTemplateSpec } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { memberTemplate, plainTemplate } from "./patroni.ts";

const templateOf = (container: Partial<Container>, annotations = {}): PodTemplateSpec => ({
  metadata: { annotations },
  spec: { automountServiceAccountToken: false, containers: [{ name: "db", image: "postgres:17", ...container }] },
});
const memberOf = (container: Partial<Container>): Container =>
  memberTemplate(templateOf(container), "db", "db").spec!.containers[0]!;

const check = { exec: { command: ["pg_isready"] }, periodSeconds: 30 };

describe("memberTemplate", () => {
  it.each([
    [{}, ["docker-entrypoint.sh", "postgres"]],
    [{ args: ["-c", "a=1"] }, ["docker-entrypoint.sh", "-c", "a=1"]],
    [{ command: ["/docker-entrypoint.sh", "postgres"] }, ["/docker-entrypoint.sh", "postgres"]],
  ])("runs the image's entrypoint for %j", (container, expected) => {
    const { args = [], command } = memberOf(container);
    expect([...command!, ...args]).toEqual(["/.trireme/kit/enter.sh", ...expected]);
  });

  it("leaves the user's healthcheck to the primary, and never kills a member that fails it", () => {
    const member = memberOf({ startupProbe: check, readinessProbe: check, livenessProbe: check });
    const exec = { command: ["/.trireme/kit/ready", "pg_isready"] };
    expect(member).toMatchObject({ startupProbe: { exec }, readinessProbe: { exec, periodSeconds: 5 } });
    expect(member.livenessProbe).toBeUndefined();
    expect(memberOf({}).readinessProbe).toMatchObject({ httpGet: { path: "/ready", port: 8008 } });
  });

  it("mounts nothing outside /.trireme, where it could collide with a mount of the user", () => {
    const { spec } = memberTemplate(templateOf({}), "db", "db");
    expect(spec!.automountServiceAccountToken).toBe(false);
    const paths = spec!.containers[0]!.volumeMounts!.map(({ mountPath }) => mountPath);
    expect(paths).toEqual(["/.trireme/kit", "/.trireme/run", "/.trireme/account"]);
  });

  it("restarts a member after any exit, and turns fencing off", () => {
    const annotations = { "on-failure.trireme.dev/db": "stop", "on-success.trireme.dev/db": "stop", own: "1" };
    const { metadata } = memberTemplate(templateOf({}, annotations), "db", "db");
    expect(metadata!.annotations).toEqual({ own: "1", "trireme.dev/fencing": "false" });
  });
});

describe("plainTemplate", () => {
  it("removes everything of the kit, and keeps the user's settings", () => {
    const own = { env: [{ name: "A", value: "1" }], volumeMounts: [{ name: "data", mountPath: "/data" }] };
    const plain = plainTemplate(memberTemplate(templateOf({ ...own, startupProbe: check }), "db", "db"));
    expect(JSON.stringify(plain)).not.toMatch(/trireme|standbys|8008/i);
    expect(plain.spec).toMatchObject({
      automountServiceAccountToken: false,
      containers: [{ ...own, command: ["docker-entrypoint.sh"], args: ["postgres"], startupProbe: check }],
    });
  });

  it("returns another template as it is", () => {
    const template = templateOf({});
    expect(plainTemplate(template)).toBe(template);
  });
});
