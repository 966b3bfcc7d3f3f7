import { expect, it } from "vitest";
import { createLineWriter } from "./line-writer.ts";

it("drops lines on a full disk, and reports them on a line of its own when there is room", () => {
  let file = "";
  let capacity = 6;
  const write = createLineWriter(
    (lines, code) => `${lines} lost: ${code}\n`,
    (bytes) => {
      const fits = bytes.subarray(0, capacity - file.length);
      if (fits.length === 0) throw Object.assign(new Error("full"), { code: "ENOSPC" });
      file += fits.toString();
      return fits.length;
    },
  );
  for (const line of ["one\n", "two\n", "three\n"]) write(line);
  capacity = 100;
  write("four\n");
  expect(file).toBe("one\ntw\n2 lost: ENOSPC\nfour\n");
});
