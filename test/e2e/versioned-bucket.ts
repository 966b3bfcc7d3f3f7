/** The bucket of the guide, on Ceph's S3 server, which enforces policies. */
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { startProgram } from "@trireme/system";
import { freePort } from "@trireme/fixtures";
import { expect } from "vitest";
import { type Shell, followPage, outputOf } from "./page.ts";
import { run, within } from "./process.ts";

export const GUIDE = "docs/guides/versioned-bucket.md";
const WAIT_MS = 240_000;

type User = "owner" | "cluster";

export const keysOf = (user: User) => ({ AWS_ACCESS_KEY_ID: user, AWS_SECRET_ACCESS_KEY: `${user}-secret` });

/** Tries to destroy the old versions, and then overwrites and deletes all files. It knows the ids of all versions. */
const ATTACK = `
request() {
  curl -sS --aws-sigv4 aws:amz:us-east-1:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \\
    -H x-amz-content-sha256:UNSIGNED-PAYLOAD -H content-type:text/plain -X "$@"
}
attempt() { aws --endpoint-url "$URL" s3api "$@" --bucket backups || echo "denied: $1"; }
remote=":s3,provider=Other,env_auth,no_head,no_check_bucket,endpoint='$URL':backups"
attempt delete-bucket-policy
attempt put-bucket-acl --acl public-read-write
attempt put-bucket-versioning --versioning-configuration Status=Suspended
attempt put-bucket-lifecycle-configuration --lifecycle-configuration \\
  'Rules=[{Status=Enabled,Prefix="",NoncurrentVersionExpiration={NoncurrentDays=1}}]'
attempt delete-objects --delete "Objects=[$(sed -E 's/(.*)\\t(.*)/{Key=\\1,VersionId=\\2}/' versions | paste -sd,)]"
while read -r key version; do
  # Each of these would give the version a new time.
  for query in "" "&versionId=$version"; do
    request PUT "$URL/backups/$key?acl=$query" -H x-amz-acl:private -d ""
    request PUT "$URL/backups/$key?tagging=$query" -d "<Tagging><TagSet></TagSet></Tagging>"
    request DELETE "$URL/backups/$key?tagging=$query"
  done
  request PUT "$URL/backups/$key" -H "x-amz-copy-source:backups/$key" -H x-amz-metadata-directive:REPLACE -d ""
  request PUT "$URL/backups/$key?versionId=$version" -d garbage
  request DELETE "$URL/backups/$key?versionId=$version"
  request PUT "$URL/backups/$key" -d garbage --fail
done <versions
# Moves the good version beyond the first page of a listing.
request PUT $(yes "$URL/backups/cluster/config" | head -n 1100) -d garbage --fail
rclone delete "$remote"
attempt delete-bucket
left=$(rclone ls "$remote")
test -z "$left"`;

/** Starts the server, without a bucket. All commands run in `work`. */
export async function startVersionedBucket(work: string) {
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const cwd = join(work, "ceph");
  mkdirSync(cwd);
  const command = ["sh", join(import.meta.dirname, "ceph-s3.sh"), String(port), String(await freePort())];
  const server = startProgram(command, { cwd, endsWithParent: true, stdio: ["pipe", "ignore", "inherit"] });
  const exited = once(server, "exit");
  await within(WAIT_MS, "the S3 server responds", () => fetch(url, { method: "HEAD" }));

  function shellOf(user: User): Shell {
    // rclone 1.60 does not start with a CA bundle in this variable.
    const env = { ...keysOf(user), AWS_CA_BUNDLE: "", AWS_DEFAULT_REGION: "us-east-1", URL: url };
    return (script) => run("sh", ["-ec", script], { cwd: work, env, timeoutMs: WAIT_MS });
  }

  /** Runs a section of the guide. `time` is the one to which the reader returns. */
  function follow(user: User, heading: string, time = ""): Promise<void> {
    const replace = {
      "export AWS_ACCESS_KEY_ID=... AWS_SECRET_ACCESS_KEY=...": "",
      "https://HOST": url,
      "2030-01-31T08:00:00Z": time,
      BUCKET: "backups",
      OWNER_ARN: "arn:aws:iam:::user/owner",
      CLUSTER_ARN: "arn:aws:iam:::user/cluster",
    };
    return followPage(GUIDE, shellOf(user), { only: [heading], replace });
  }

  /** Runs a command of `aws s3api` on the bucket. */
  function asOwner(args: string): Promise<string> {
    return outputOf(shellOf("owner"), `aws --endpoint-url "$URL" --output text s3api ${args} --bucket backups`);
  }

  /** Attacks with the cluster's key. Returns a time before the attack, and the denied commands. */
  async function attack(): Promise<{ before: string; denied: string[] }> {
    const before = new Date().toISOString();
    await sleep(1000);
    await asOwner("list-object-versions --query 'Versions[].[Key,VersionId]' >versions");
    const output = await outputOf(shellOf("cluster"), ATTACK);
    expect(output).not.toContain("SignatureDoesNotMatch");
    return { before, denied: output.match(/(?<=denied: )[a-z-]+/g) ?? [] };
  }

  async function stop(): Promise<void> {
    server.stdin.end();
    await exited;
  }

  return { port, root: `s3:${url}/backups`, asOwner, attack, follow, stop };
}
