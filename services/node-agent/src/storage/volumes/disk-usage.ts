import { runTool } from "@trireme/machine";

/** Returns the total allocated bytes or inodes of directories. Skips files that cannot be read. */
export async function diskUsage(paths: readonly string[], unit: "bytes" | "inodes"): Promise<number> {
  // `--one-file-system` excludes Secret volumes, which are tmpfs mounts.
  const args = ["--summarize", "--one-file-system", "--total", unit === "inodes" ? "--inodes" : "--block-size=1"];
  // If a file vanishes during the scan, du prints the total of the others and exits with 1.
  const output = await runTool(
    "du",
    [...args, "--", ...paths],
    "",
    (code, text) => code === 0 || (code === 1 && text !== ""),
  );
  return Number(output.trim().split("\n").at(-1)?.split("\t")[0]);
}
