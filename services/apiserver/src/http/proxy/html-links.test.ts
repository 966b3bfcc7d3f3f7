import { inLinearTime } from "@trireme/fixtures";
import { describe, expect, it } from "vitest";
import { HtmlLinks } from "./html-links.ts";

// Goal: links in proxied pages are rewritten to go through the proxy. Method: rewrite each document whole and split
// into chunks of every size.

const PREFIX = "/api/v1/namespaces/n/services/web/proxy";

function rewrite(document: string, size = document.length): string {
  const links = new HtmlLinks(PREFIX);
  const bytes = Buffer.from(document);
  const out: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += size) out.push(links.write(bytes.subarray(at, at + size)));
  return Buffer.concat([...out, links.end()]).toString();
}

const UNCHANGED = [
  '<a href="//other/x"></a><a href="x"></a><a href="https://other/x"></a><a href=""></a><a href>',
  "<script>const a = '<a href=\"/x\">';</script><!-- <a href='/x'> --><p title='<a href=\"/x\">'>",
  '<div href="/x"><a data-href="/x">a < b &amp; c</a',
];
const DOCUMENTS: readonly (readonly [string, string])[] = [
  ['<a href="/x">test</a>', `<a href="${PREFIX}/x">test</a>`],
  ["<A class=b HREF='/x?y=/z'>é</A>", `<A class=b HREF='${PREFIX}/x?y=/z'>é</A>`],
  [
    "<img alt=/x src=/y.png><script src=/z></script>",
    `<img alt=/x src=${PREFIX}/y.png><script src=${PREFIX}/z></script>`,
  ],
  [`<form action="/"><link href="${PREFIX}/x">`, `<form action="${PREFIX}/"><link href="${PREFIX}/x">`],
  ...UNCHANGED.map((same) => [same, same] as const),
];

describe("links in HTML", () => {
  it.each(DOCUMENTS)("%s", (document, expected) => {
    for (let size = 1; size <= document.length; size++)
      expect([size, rewrite(document, size)]).toEqual([size, expected]);
  });

  it("are found in linear time", () => {
    inLinearTime(() => {
      for (const part of ["<a href=/x ", "a=b ", "<a href=", '"', "/"]) {
        expect(rewrite(`<a ${part.repeat(300_000)}`, 65_536).length).toBeGreaterThan(300_000);
      }
    });
  });
});
