import { parse } from "yaml";
import { convert } from "../../../libs/compose/src/index.ts";
import { projectOf } from "../../../libs/compose/testing/project.ts";
import { documentOf, editSeeds } from "../edits.ts";
import { readAll } from "../examples.ts";
import { unlessRejected } from "../target.ts";

const FILES = {
  ".env": "PASSWORD=a\nDOMAIN=example.com\nTZ=UTC\nHOME=/home/a\nPWD=/shop",
  "app.env": "TOKEN=${PASSWORD}",
  "password.txt": "a",
  "conf/app.conf": "a",
  "src/init.sql": "a",
};

const texts = readAll("libs/compose/testdata/corpus.txt")[0]!
  .split(/^== .*\n/m)
  .slice(1);
const samples = texts.map((text) => ({ value: parse(text, { merge: true, logLevel: "error" }) as unknown }));

export const seeds = [...texts, ...editSeeds(samples)];

export function run(data: Buffer): Promise<unknown> {
  const target = data.length % 4 === 0 ? "kubernetes" : "trireme";
  return unlessRejected(() => convert(projectOf(documentOf(data, samples).toString(), FILES), { target }));
}
