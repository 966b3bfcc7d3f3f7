/**
 * Goal: the example blog works as its README describes, in a browser. Method: one command starts it; headless Chromium
 * reads and writes; meanwhile its backend is updated, the database's password is rotated, the database's pod is
 * deleted, and the database's node is drained. Finally it is removed and created again from its converted manifests.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { launchBrowser } from "../browser.ts";
import {
  type Any,
  applyText,
  ensureCluster,
  getJson,
  isReady,
  kubectl,
  leaveNamespace,
  livePods,
  ROOT,
  tri,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { fetchText } from "../http.ts";
import { expectThat, eventually, must } from "../process.ts";

const NS = "blog";
const FILE = "deploy/examples/blog/compose.yaml";
const DATABASE = "app.kubernetes.io/name=postgres";
const WITH_PASSWORD = "app.kubernetes.io/name in (backend,worker,postgres)";

const READERS = 6;

let url = "";
let firstServices: unknown[];
let browser: Browser;
let page: Page;
/** Error responses and failed requests since the last reset. */
const failures: string[] = [];
const figures: string[] = [];

function figure(what: string, since: number): void {
  figures.push(`${what} ${((performance.now() - since) / 1000).toFixed(1)} s`);
}

/** Writes an article in the browser, and waits until it is shown. Returns its URL. */
async function write(title: string, body: string, picture?: Buffer): Promise<string> {
  await page.goto(url);
  await page.getByRole("link", { name: "Write", exact: true }).click();
  await page.getByLabel("Title").fill(title);
  await page.getByLabel("Your name").fill("Ada");
  await page.getByLabel("Article", { exact: true }).fill(body);
  if (picture)
    await page.getByLabel("Picture").setInputFiles({ name: "a.png", mimeType: "image/png", buffer: picture });
  await page.getByRole("button", { name: "Publish" }).click();
  await page.getByRole("heading", { level: 1, name: title }).waitFor();
  return page.url();
}

async function expectPicture(): Promise<void> {
  await page.getByRole("img", { name: "Picture" }).evaluate((image: Any) => image.decode());
}

/** Loads the article list and asserts that it contains `title`. */
async function expectListed(title: string): Promise<void> {
  await page.goto(url);
  await page.getByRole("link", { name: title }).waitFor({ timeout: 15_000 });
}

/** Retries, because the backend's node may not have the database's endpoint yet when the database becomes ready. */
function reloadUntilSeen(title: string): Promise<void> {
  return eventually(`"${title}" is listed`, () => expectListed(title));
}

/** Waits for all services, and returns the containers and dependencies of each. */
async function runningServices(): Promise<unknown[]> {
  await kubectl("rollout", "status", "deployments,statefulsets", "-n", NS, "--timeout=150s");
  const { items } = await getJson("deployments,statefulsets,jobs", "-n", NS);
  return items.map(({ kind, spec: { template } }: Any) => [
    kind,
    template.metadata.annotations?.["trireme.dev/depends-on"],
    // Only `tri apply` pins images, under a name in the project's domain.
    template.spec.containers.map((one: Any) => ({ ...one, image: one.image.replace(/^.*\/|-sha256\.\w+$/g, "") })),
  ]);
}

/** Returns the database's pod once it is ready. `isNew` can exclude an older pod. */
async function databaseReady(isNew: (pod: Any) => boolean): Promise<Any> {
  return eventually("the database is ready", async () => {
    const [pod] = await livePods(DATABASE, NS);
    if (pod !== undefined && isNew(pod) && isReady(pod)) return pod;
    const { stdout, stderr } = await tryKubectl(["logs", "-n", NS, "postgres-0", "--tail=5"]);
    throw new Error(`${JSON.stringify(pod?.status)}\n${stdout}${stderr}`);
  });
}

/** Runs an SQL statement in the database's container as the superuser. */
async function sql(statement: string): Promise<string> {
  const psql = ["/usr/lib/postgresql/15/bin/psql", "-h", "/run/postgresql", "-U", "postgres", "-d", "blog", "-Atc"];
  return (await kubectl("exec", "-n", NS, "postgres-0", "--", ...psql, statement)).trim();
}

describe("the example blog", () => {
  beforeAll(async () => {
    await ensureCluster();
    await tryKubectl(["delete", "namespace", NS, "--ignore-not-found", "--timeout=60s"]);
    const started = performance.now();
    // The timeout allows for image builds and package downloads.
    const result = await tri(["up", "-f", FILE, "--run-images-ts"], { timeoutMs: 280_000 });
    if (result.code !== 0) throw new Error(`tri up: exit ${result.code}\n${result.stdout}\n${result.stderr}`);
    figure("up", started);
    url = result.stdout.trim().split("\n").at(-1)!;
    expect(url).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/$/);
    firstServices = await runningServices();
    browser = await launchBrowser();
    page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    page.on("response", (it) => void (it.status() >= 400 && failures.push(`${it.status()} ${it.url()}`)));
    page.on("requestfailed", (it) => {
      // Leaving a page aborts its requests.
      const why = it.failure()?.errorText ?? "";
      if (why !== "net::ERR_ABORTED") failures.push(`${why} ${it.url()}`);
    });
    page.on("pageerror", (error) => failures.push(error.message));
  }, 400_000);
  afterAll(async () => {
    await browser?.close();
    await leaveNamespace(NS);
    process.stdout.write(`blog: ${figures.join(", ")}\n`);
  });

  it("started the backend after the migration, and that after the database", async () => {
    const [database, migration, backend] = await Promise.all(
      ["postgres", "migrate", "backend"].map(async (name) => (await livePods(`app.kubernetes.io/name=${name}`, NS))[0]),
    );
    const since = (pod: Any, type: string): string =>
      pod.status.conditions.find((it: Any) => it.type === type).lastTransitionTime;
    const { finishedAt } = migration.status.containerStatuses[0].state.terminated;
    const times = [
      since(database, "Initialized"),
      since(migration, "PodScheduled"),
      finishedAt,
      since(backend, "PodScheduled"),
    ];
    expect(times).toEqual(times.toSorted((a, b) => Date.parse(a) - Date.parse(b)));
  });

  it("stores an article and a comment from a browser, and sends a mail", async () => {
    await page.goto(url);
    await page.getByText("No articles yet.").waitFor();
    await page.goto(`${url}articles/99`);
    await page.getByText("There is nothing at this address.").waitFor();
    // A missing article is a 404, the only error so far.
    expect(failures.splice(0)).toEqual([`404 ${url}api/articles/99`]);

    await write(
      "Three banks of oars",
      "One man to an oar.\n\n<b>Not bold</b>, since it is only text.",
      await page.screenshot(),
    );
    await expectPicture();
    expect(await page.locator(".text").first().textContent()).toContain("<b>Not bold</b>");
    await page.getByLabel("Your name").fill("Lena");
    await page.getByLabel("Comment", { exact: true }).fill("Who beats the time?");
    await page.getByRole("button", { name: "Comment" }).click();
    await page.getByRole("heading", { name: "1 comment" }).waitFor();
    mkdirSync(join(ROOT, ".build/reports"), { recursive: true });
    await page.screenshot({ path: join(ROOT, ".build/reports/blog.png") });
    const posted = performance.now();
    await eventually("a mail about the article is received", async () => {
      const { messages } = JSON.parse(await fetchText(`${url}mail/messages`)) as Any;
      expectThat(messages.length === 1, `${messages.length} mails`);
      expect(messages[0]).toMatchObject({
        subject: "New article: Three banks of oars",
        from: "blog@blog.example",
        to: "readers@blog.example",
      });
    });
    figure("mail", posted);
    await page.getByRole("link", { name: "Mailbox" }).click();
    await page.getByRole("heading", { name: "New article: Three banks of oars" }).waitFor();

    await page.goto(`${url}write`);
    await page.getByRole("button", { name: "Publish" }).click();
    await page.getByText("Please fill this in.").first().waitFor();
    expect(failures.splice(0)).toEqual([`400 ${url}api/articles`]);
  });

  it("names the volumes that the loss of a node would cost", async () => {
    expect((await tri(["status"])).stdout).toMatch(/^ +blog +all data: volume data on \w+, volume uploads on \w+$/m);
    const [{ spec }] = await livePods(DATABASE, NS);
    expect(await triOk("simulate", "lose", spec.nodeName)).toContain(`all data: volume data on ${spec.nodeName}`);
  });

  it("works in the browser during a rolling update of the backend", async () => {
    const started = performance.now();
    const served = new Set<string>();
    let reloads = 0;
    const reload = async (): Promise<void> => {
      await expectListed("Three banks of oars");
      served.add(/version \d/.exec((await page.locator("#served", { hasText: "version" }).textContent()) ?? "")![0]);
      reloads += 1;
    };
    await reload();
    let rolling = true;
    const roll = async (): Promise<void> => {
      const { code, stdout, stderr } = await tri(["apply", "-f", FILE, "--no-build"], {
        env: { BACKEND_VERSION: "2" },
      });
      expect(code, stderr).toBe(0);
      expect(stdout).toMatch(/^migrate: runs again$.*^backend: restarts, without downtime$/ms);
    };
    const done = roll().finally(() => (rolling = false));
    while (rolling) await reload();
    await done;
    await reload();
    figure(`rollout with ${reloads} reloads`, started);
    expect(failures).toEqual([]);
    expect([...served]).toEqual(["version 1", "version 2"]);
  });

  it("receives a rotated password as a file, and posting still works", async () => {
    // A pod that the autoscaler has just added has no container statuses yet.
    const startedPods = async (): Promise<Any[]> =>
      (await livePods(WITH_PASSWORD, NS)).filter((pod) => pod.status.containerStatuses !== undefined);
    const before = await startedPods();
    const restarts = (pods: Any[]): string[] =>
      pods.flatMap((pod) => pod.status.containerStatuses.map((it: Any) => `${pod.metadata.uid} ${it.restartCount}`));
    const started = performance.now();
    const since = await sql("select now()");
    const patch = JSON.stringify({ stringData: { password: "rotated once" } });
    await kubectl("patch", "secret", "password", "-n", NS, "-p", patch);
    await eventually("all pods have the new password as a file", async () => {
      for (const { metadata } of before) {
        const file = "/run/secrets/password";
        expect(await kubectl("exec", "-n", NS, metadata.name, "--", "cat", file)).toBe("rotated once");
      }
    });
    figure("password as file", started);
    await eventually("only connections under the new password are left", async () => {
      const old = `select count(*) from pg_stat_activity where usename = 'blog' and backend_start < '${since}'`;
      expect(await sql(old)).toBe("0");
    });
    figure("password in use", started);
    await write("After the rotation", "Nobody had to restart.");
    expect(failures).toEqual([]);
    // Existing pods were not restarted. The autoscaler may have added others.
    expect(restarts(await startedPods())).toEqual(expect.arrayContaining(restarts(before)));
    // The old password is rejected.
    const login = [
      "env",
      "PGPASSWORD=change-me-on-a-real-cluster",
      "/usr/lib/postgresql/15/bin/psql",
      "-h",
      "postgres",
    ];
    const rejected = await tryKubectl(["exec", "-n", NS, "postgres-0", "--", ...login, "-U", "blog", "-c", "select 1"]);
    expect(rejected.stderr).toContain("password authentication failed");
  });

  it("scales up under load", async () => {
    // Each reader sends its next request after a response, so that the machine is busy but not overloaded.
    let reading = true;
    const read = async (): Promise<void> => {
      while (reading) await fetchText(`${url}api/articles`, 60_000);
    };
    const readers = Promise.all(Array.from({ length: READERS }, read));
    const started = performance.now();
    try {
      await eventually("the autoscaler adds backends", async () => {
        const { status } = await getJson("hpa", "backend", "-n", NS);
        expectThat(status.desiredReplicas > 2, JSON.stringify(status));
      });
      figure("autoscaled", started);
    } finally {
      reading = false;
      await readers;
    }
  });

  it("keeps its articles when the database's pod is deleted", async () => {
    const [pod] = await livePods(DATABASE, NS);
    const started = performance.now();
    await kubectl("delete", "pod", "postgres-0", "-n", NS, "--timeout=60s");
    await databaseReady((now) => now.metadata.uid !== pod.metadata.uid);
    await reloadUntilSeen("After the rotation");
    figure("database pod replaced", started);
    await write("After the deletion", "Still here.");
  });

  it("reports why the database waits while its node is drained, and has its articles afterwards", async () => {
    const [pod] = await livePods(DATABASE, NS);
    const node = pod.spec.nodeName;
    const started = performance.now();
    try {
      await kubectl("drain", node, "--ignore-daemonsets", "--delete-emptydir-data", "--force", "--timeout=60s");
      await eventually("the waiting pod has the reason", async () => {
        const [waiting] = await livePods(DATABASE, NS);
        expectThat(waiting !== undefined && waiting.metadata.uid !== pod.metadata.uid, "not replaced yet");
        const scheduled = (waiting.status.conditions ?? []).find((it: Any) => it.type === "PodScheduled");
        expectThat(scheduled?.status === "False", JSON.stringify(waiting.status));
        expect(scheduled.message).toContain("1 node(s) were unschedulable");
        expect(scheduled.message).toContain("2 node(s) didn't match PersistentVolume's node affinity");
      });
      figure("drained", started);
    } finally {
      await kubectl("uncordon", node);
    }
    const back = performance.now();
    const now = await databaseReady(({ metadata }) => metadata.uid !== pod.metadata.uid);
    expect(now.spec.nodeName).toBe(node);
    for (const title of ["Three banks of oars", "After the rotation", "After the deletion"])
      await reloadUntilSeen(title);
    figure("back after uncordon", back);
    await write("After the drain", "All there.");
  });

  it("keeps its volume when it is removed, and is the same application when kubectl applies its manifests", async () => {
    const started = performance.now();
    await triOk("down", "-f", FILE);
    const { items } = await getJson("deployments,statefulsets,jobs,services,secrets,pvc", "-n", NS);
    expect(items.map(({ metadata }: Any) => metadata.name)).toEqual(["data", "uploads"]);
    await applyText(await must(join(ROOT, "tri"), ["compose", "convert", "-f", join(ROOT, FILE)]));
    expect(await runningServices()).toEqual(firstServices);
    // The local port may have changed, so open the blog at a node's address.
    const { status } = await getJson("service", "frontend-published", "-n", NS);
    url = `http://${status.loadBalancer.ingress[0].ip}:8090/`;
    await reloadUntilSeen("After the drain");
    await page.getByRole("link", { name: "Three banks of oars" }).click();
    await expectPicture();
    figure("removed and applied by kubectl", started);
  });
});
