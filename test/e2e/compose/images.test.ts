/**
 * Goal: a project runs the versions of its images that it has pinned, and its pushed images are its own. Method: two
 * versions of an image under one tag, pushed, loaded, or in Debian's docker-registry; and two users with the role `edit`.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { IMAGE_API_PATH } from "@trireme/contracts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { helloImages } from "../../../deploy/images/hello.ts";
import { type Image, digestOf, imageDigest, layerOf, packImages } from "../../../deploy/images/image.ts";
import { PrivateRegistry } from "../../integration/registry.ts";
import {
  type NodeStatus,
  ROOT,
  applyText,
  ensureCluster,
  freshNamespace,
  getJson,
  kubeconfig,
  kubectl,
  leaveNamespace,
  livePods,
  tri,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { eventually, must, run } from "../process.ts";

const OWN = "pinned";
const OTHER = "pinned-other";

let dir: string;
let node: NodeStatus;

const ctr = (...args: string[]): Promise<string> => must("ctr", ["-a", node.criSocket, "-n", "k8s.io", ...args]);

function write(name: string, content: string | Buffer): string {
  writeFileSync(join(dir, name), content);
  return join(dir, name);
}

async function imageOf(name: string, version: string): Promise<Image> {
  const [hello] = await helloImages();
  const own = await layerOf([{ type: "file", path: "version", content: Buffer.from(version) }]);
  return { name, layers: [...hello!.layers, own], config: { ...hello!.config, user: "0:0" } };
}

const archiveOf = async (name: string, version: string, arch: string = process.arch): Promise<string> =>
  write("image.tar", await packImages([await imageOf(name, version)], arch));

/** Returns the options that select a project with one service. */
function project(image: string): string[] {
  const web = { image, restart: "always", stop_grace_period: "0s" };
  return ["-p", OWN, "-f", write("compose.yaml", JSON.stringify({ services: { web } }))];
}

const deployed = async (): Promise<string> =>
  (await getJson("deployment", "web", "-n", OWN)).spec.template.spec.containers[0].image;

const runs = (version: string): Promise<void> =>
  eventually(`version ${version}`, async () => {
    expect(await kubectl("exec", "-n", OWN, "deploy/web", "--", "cat", "/version")).toBe(version);
  });

/** Creates a user with the role `edit` in a namespace, and returns the path of its kubeconfig. */
async function userOf(namespace: string): Promise<string> {
  await kubectl("create", "serviceaccount", "dev", "-n", namespace);
  await kubectl(
    "create",
    "rolebinding",
    "dev",
    "-n",
    namespace,
    "--clusterrole=edit",
    `--serviceaccount=${namespace}:dev`,
  );
  const token = (await kubectl("create", "token", "dev", "-n", namespace)).trim();
  const path = write(namespace, readFileSync(await kubeconfig()));
  await kubectl("--kubeconfig", path, "config", "set-credentials", "dev", `--token=${token}`);
  await kubectl("--kubeconfig", path, "config", "set-context", "--current", "--user=dev", `--namespace=${namespace}`);
  return path;
}

beforeAll(async () => {
  dir = mkdtempSync("/tmp/trireme-pins-");
  node = (await ensureCluster()).nodes[0]!;
  await Promise.all([OWN, OTHER].map(freshNamespace));
}, 300_000);

afterAll(async () => {
  await Promise.all([OWN, OTHER].map(leaveNamespace));
  rmSync(dir, { recursive: true, force: true });
});

describe("images without a registry", () => {
  let own = "";
  let other = "";
  const as = (user: string, ...args: string[]) => run(`${ROOT}/tri`, [...args, "--kubeconfig", user]);

  beforeAll(async () => {
    [own, other] = await Promise.all([userOf(OWN), userOf(OTHER)]);
  });

  it("rolls out new content under the same tag, and returns to the old one", async () => {
    expect((await as(own, "image", "push", await archiveOf("app:1", "a"))).stdout).toContain(`pushed app:1 for ${OWN}`);
    await triOk("apply", ...project("app:1"));
    await runs("a");
    expect((await as(own, "image", "push", await archiveOf("app:1", "b"))).stdout).toContain("(1 of 2 layers");
    await triOk("apply", "-d", ...project("app:1"));
    await runs("b");
    await triOk("rollback", "-d", OWN);
    await runs("a");
  });

  it("lets another namespace neither list, inspect, remove nor replace them", async () => {
    const name = await deployed();
    expect(await as(other, "image", "ls")).toMatchObject({ code: 0, stdout: "" });
    for (const command of [["ls"], ["rm", "app:1"], ["push", await archiveOf("app:1", "c")]]) {
      expect((await as(other, "image", ...command, "-n", OWN)).stderr).toContain("forbidden");
    }
    expect((await as(other, "image", "rm", name)).stderr).toContain("was not pushed");
    const post = (operation: string, body: unknown) =>
      tryKubectl(
        ["--kubeconfig", other, "create", "--raw", `${IMAGE_API_PATH}/${operation}&namespace=${OTHER}`, "-f", "-"],
        {
          input: JSON.stringify(body),
        },
      );
    expect((await post("inspect?", { image: name, pull: "never" })).stdout).toContain('"missing"');
    // The digest of a manifest or a layer is not enough to obtain it.
    const digest = imageDigest(await imageOf("app:1", "a"), process.arch);
    expect((await post(`commit?name=stolen&digest=${digest}`, {})).stderr).toContain("has not received");
    const layer = { digest: (await imageOf("app:1", "a")).layers.at(-1)!.digest, size: 2 };
    expect((await post(`begin?lease=${digestOf(Buffer.from("any"))}`, [layer])).stdout).toContain(layer.digest);
    expect((await post(`upload?digest=${layer.digest}&offset=0`, {})).stderr).toContain("does not match");
    expect((await as(other, "image", "push", await archiveOf("app:1", "b"), "--name", name)).stdout).toContain(
      "(2 of 2 layers",
    );
    expect((await as(own, "image", "ls")).stdout).toContain(`${name}  ${digest}`);
  });

  it("lets no other namespace run them, by name or by ID", async () => {
    const [pod] = await eventually("one pod", async () => {
      const pods = await livePods("app.kubernetes.io/name=web", OWN);
      expect(pods).toHaveLength(1);
      return pods;
    });
    const id: string = pod.status.containerStatuses[0].imageID;
    const images = [await deployed(), id, id.slice("sha256:".length, 20)];
    const containers = images.map((image, i) => ({ name: `c${i}`, image, imagePullPolicy: "Never" }));
    const spec = { nodeName: pod.spec.nodeName, containers, terminationGracePeriodSeconds: 0 };
    await applyText(
      JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata: { name: "thief", namespace: OTHER }, spec }),
    );
    await eventually("all containers fail", async () => {
      const { status } = await getJson("pod", "thief", "-n", OTHER);
      expect(JSON.stringify(status.containerStatuses).match(/"reason":"(?:ErrImage|ImagePull)/g)).toHaveLength(3);
    });
  });

  it("stops before it changes anything if an image is missing or for another architecture", async () => {
    const before = await deployed();
    const missing = await tri(["apply", "--pull=never", ...project("app:2")]);
    expect(missing).toMatchObject({ code: 1, stderr: expect.stringContaining("error[image-not-found]") });
    const services = { web: { image: "app:1", platform: "linux/s390x" } };
    const foreign = await tri(["apply", "-p", OWN, "-f", write("compose.yaml", JSON.stringify({ services }))]);
    expect(foreign).toMatchObject({ code: 1, stderr: expect.stringContaining("error[wrong-architecture]") });
    expect(await deployed()).toBe(before);
  });

  it("runs a loaded image only if two nodes have it, and a plan does not pin it", async () => {
    const archive = await archiveOf("trireme.local/loaded:1", "loaded");
    await ctr("images", "import", archive);
    const alone = await tri(["apply", ...project("trireme.local/loaded:1")]);
    expect(alone).toMatchObject({ code: 1, stderr: expect.stringContaining(`only the node "${node.name}" reports`) });
    await triOk("image", "load", archive);
    await triOk("plan", ...project("trireme.local/loaded:1"));
    expect(await triOk("image", "ls", "-n", OWN)).not.toContain("loaded");
    await triOk("apply", "-d", ...project("trireme.local/loaded:1"));
    await ctr("images", "rm", "trireme.local/loaded:1");
    await runs("loaded");
  });
});

describe("images in a private registry", () => {
  let registry: PrivateRegistry;

  const publish = async (version: string): Promise<string> => {
    await ctr("images", "import", await archiveOf("trireme.local/upload:1", version));
    const name = await registry.push(ctr, "trireme.local/upload:1", "team/app:latest");
    await ctr("images", "rm", "trireme.local/upload:1");
    return name;
  };

  const login = async (name: string): Promise<void> => {
    const { username, password } = registry.credentials;
    const args = ["login", registry.address, "-p", name, "-u", username, "--password-stdin"];
    expect(await tri(args, { input: `${password}\n` })).toMatchObject({ code: 0 });
  };

  beforeAll(async () => {
    registry = await PrivateRegistry.start(node.address, 5444, node.netns);
    await triOk("cluster", "set", `images.registries=${registry.address}\n${registry.ca}`);
    await login(OWN);
  });

  afterAll(async () => {
    await triOk("cluster", "set", "images.registries=");
    await registry?.stop();
  });

  it("keeps a tag's digest until it is pulled, and returns to the old one without the registry", async () => {
    const image = await publish("1");
    const digestOfVersion = async (version: string): Promise<string> =>
      imageDigest(await imageOf(image, version), process.arch);
    await triOk("apply", "-d", ...project(image));
    expect(await deployed()).toBe(`${image}@${await digestOfVersion("1")}`);
    await runs("1");
    const unauthorized = await tri(["plan", ...project(image).with(1, OTHER)]);
    expect(unauthorized).toMatchObject({ code: 1, stderr: expect.stringContaining("requires credentials") });
    expect(unauthorized.stderr).toContain(`tri login ${registry.address} -u USER`);

    await publish("2");
    expect(await triOk("apply", "-d", ...project(image))).toContain("unchanged");
    await triOk("apply", "--pull", ...project(image));
    expect(await deployed()).toBe(`${image}@${await digestOfVersion("2")}`);

    await publish("3");
    expect(await triOk("pull", ...project(image))).toContain(`is now ${(await digestOfVersion("3")).slice(0, 19)}`);
    await registry.stop();
    await triOk("apply", "-d", ...project(image));
    expect(await deployed()).toBe(`${image}@${await digestOfVersion("3")}`);
    await triOk("rollback", "-d", OWN);
    await triOk("apply", "-d", ...project(image));
    expect(await deployed()).toBe(`${image}@${await digestOfVersion("2")}`);
  }, 180_000);
});

it("removes the images of a project once another namespace has its name", async () => {
  await kubectl("delete", "namespace", OWN, OTHER);
  for (const name of [OWN, OTHER]) await kubectl("create", "namespace", name);
  await eventually("no image of the projects", async () => expect(await triOk("image", "ls")).not.toContain(OWN));
  await kubectl("delete", "namespace", OWN, OTHER, "--wait=false");
});
