import { expect, it } from "vitest";
import { ImageQuarantine } from "./image-quarantine.ts";

const HOUR = 3600;

function setUp() {
  const node = { kills: 0, seconds: 0 };
  const clock = { monotonic: () => node.seconds * 1000 };
  const quarantine = new ImageQuarantine({ kills: () => node.kills, projectOf: (name) => name.split("-")[0]!, clock });
  const kill = (): Promise<void> => Promise.reject(new Error(`connection ${++node.kills} dropped`));
  const attempt = (namespace: string, image: string, call = async () => {}): Promise<string> =>
    quarantine.run(namespace, image, call).then(
      () => "ok",
      (error: Error) => error.message,
    );
  return { node, kill, attempt };
}

it("lets an image kill containerd a few times, then once an hour, and delays no other image", async () => {
  const { attempt, kill, node } = setUp();
  for (; node.seconds < 4 * HOUR; node.seconds += 10) {
    expect(await attempt("shop", "hostile", kill)).toContain("exceeded its memory limit");
    expect([await attempt("shop", "web"), await attempt("blog", "hostile")]).toEqual(["ok", "ok"]);
  }
  expect(node.kills).toBeLessThanOrEqual(9);
});

it("refuses all images of a project that tries a new one each time, also in its copies", async () => {
  const { attempt, kill, node } = setUp();
  for (; node.seconds < HOUR; node.seconds += 5) await attempt(`shop-${node.seconds}`, `image${node.seconds}`, kill);
  expect(node.kills).toBeLessThan(20);
  expect(await attempt("blog", "web")).toBe("ok");
});

it("delays an image by seconds after one kill, and not after another error", async () => {
  const { attempt, kill, node } = setUp();
  expect(await attempt("shop", "web", () => Promise.reject(new Error("denied")))).toBe("denied");
  expect(await attempt("shop", "web")).toBe("ok");
  await attempt("shop", "web", kill);
  node.seconds += 15;
  expect(await attempt("shop", "web")).toBe("ok");
});
