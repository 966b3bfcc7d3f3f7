import { readFileSync } from "node:fs";
import { WARM_UP_SECONDS, podSpecOf } from "@trireme/api";
import { isComposeService } from "@trireme/contracts";
import { expect, it } from "vitest";
import { parse } from "yaml";
import { projectOf } from "../testing/project.ts";
import { convert, oneOffPod } from "./index.ts";
import { SERVICE } from "./load/schema.ts";

const FILES = {
  ".env": "PASSWORD=hunter2\nDOMAIN=example.com\nTZ=UTC\nHOME=/home/ada\nPWD=/shop",
  "app.env": "MODE=production\nAPI_TOKEN=${PASSWORD}",
  "password.txt": "hunter2",
  "conf/app.conf": "listen 80",
  "src/init.sql": "select 1",
  "src/lib/run.sh": "#!/bin/sh",
};

const corpus = readFileSync(new URL("../testdata/corpus.txt", import.meta.url), "utf8")
  .split("\n== ")
  .slice(1)
  .map((part) => {
    const [head = "", ...lines] = part.split("\n");
    const [name, ...ignored] = head.split(" ");
    return { name, ignored, text: lines.join("\n") };
  });

it("has at least 100 files", () => expect(corpus.length).toBeGreaterThanOrEqual(100));

it("documents every key of a service", () => {
  const page = readFileSync(new URL("../README.md", import.meta.url), "utf8");
  expect(Object.keys(SERVICE.fields ?? {}).filter((key) => !new RegExp(`\`${key}[\`.:]`).test(page))).toEqual([]);
});

// `convert` validates each object as the API does.
it.each(corpus)("converts $name and reports all keys", ({ ignored, text }) => {
  const project = projectOf(text, FILES);
  const { report, warnings } = convert(project, { target: "trireme" });
  expect(warnings).toEqual([]);
  expect(new Set(report.flatMap(({ key, outcome }) => (outcome === "ignored" ? key : [])))).toEqual(new Set(ignored));

  const portable = convert(project, { target: "kubernetes" });
  const { services } = parse(text, { merge: true }) as { services: Record<string, object> };
  for (const name of project.services.keys()) {
    if (portable.report.some(({ reason, section }) => section === `services.${name}` && reason.startsWith("left out")))
      continue;
    const reported = portable.report.flatMap(({ key, section }) =>
      section === `services.${name}` ? key.split(".")[0] : [],
    );
    expect(reported).toEqual(expect.arrayContaining(Object.keys(services[name]!)));
  }
});

it.each(corpus)("marks each workload of $name, and its pods of `tri run`, as a compose service", ({ text }) => {
  for (const target of ["trireme", "kubernetes"] as const) {
    for (const workload of convert(projectOf(text, FILES), { target }).objects.filter(podSpecOf)) {
      const pod = oneOffPod(workload, workload.metadata.name);
      expect([workload, pod].map(isComposeService), workload.metadata.name).toEqual([true, true]);
      // A marker in this template would run the tasks of 0.5.0 again.
      if (workload.kind!.endsWith("Job")) expect(JSON.stringify(workload)).not.toContain(WARM_UP_SECONDS);
    }
  }
});
