import type { ServerStatus } from "@trireme/contracts";
import { useEffect, useRef, useState } from "react";
import { useList } from "../../api/lists.ts";
import { Age, Card, Empty, Facts } from "../../components/page.tsx";
import { Shape, StatusLabel } from "../../components/status.tsx";
import { quorumOf, transitionsOf } from "../../model/elections.ts";
import { formatBytes } from "../../model/format.ts";
import { LEASES } from "../../model/kinds.ts";
import type { Status } from "../../model/status.ts";

const MAX_TRANSITIONS = 20;
const ELECTION_LEASE = /^trireme-/;

export type Transition = Status & { readonly time: number; readonly id: string };

/** Returns what has happened to the servers since the page was opened, newest first. */
export function useTransitions(servers: readonly ServerStatus[] | undefined): readonly Transition[] {
  const [transitions, setTransitions] = useState<readonly Transition[]>([]);
  const previous = useRef(servers);
  useEffect(() => {
    const time = Date.now();
    const added = previous.current && servers ? transitionsOf(previous.current, servers) : [];
    previous.current = servers;
    if (added.length === 0) return;
    setTransitions((known) =>
      [...added.map((one, i) => ({ ...one, time, id: `${time}/${i}` })).toReversed(), ...known].slice(
        0,
        MAX_TRANSITIONS,
      ),
    );
  }, [servers]);
  return transitions;
}

export function Servers({
  servers,
  transitions,
}: {
  servers: readonly ServerStatus[];
  transitions: readonly Transition[];
}) {
  const quorum = quorumOf(servers);
  const leader = servers.find(({ raft }) => raft?.role === "leader");
  const leases = useList(LEASES, { namespace: "kube-system" }).items.filter(({ metadata }) =>
    ELECTION_LEASE.test(metadata.name),
  );
  const voters = servers.filter(({ isLearner }) => !isLearner).length;
  return (
    <>
      <div className={`health ${quorum.tone}`}>
        <Shape tone={quorum.tone} />
        <p role="status" aria-label="Quorum">
          {quorum.label}
        </p>
        <p className="muted">
          A write is committed once {Math.floor(voters / 2) + 1} of {voters} have it on disk.
          {leader && ` ${leader.name} leads since election ${leader.raft!.term}.`}
        </p>
      </div>
      <div className="nodes">
        {servers.map((server) => (
          <Server
            key={server.name}
            server={server}
            runs={leases.flatMap(({ metadata, spec }) =>
              spec.holderIdentity?.split(/[_/]/)[0] === server.name ? metadata.name.replace(ELECTION_LEASE, "") : [],
            )}
          />
        ))}
      </div>
      <Card title="Elections and failures">
        <div role="log" aria-label="Elections and failures">
          {transitions.length === 0 && <Empty title="None since this page was opened." />}
          <ol className="entries">
            {transitions.map(({ id, tone, label, time }) => (
              <li key={id} className="entry">
                <span className={`entry-mark ${tone}`}>
                  <Shape tone={tone} />
                </span>
                <div className="entry-text">{label}</div>
                <span aria-hidden="true" className="muted">
                  <Age of={time} ago />
                </span>
              </li>
            ))}
          </ol>
        </div>
      </Card>
    </>
  );
}

const STATES = {
  leader: { tone: "ok", label: "Leader" },
  follower: { tone: "ok", label: "Follower" },
  candidate: { tone: "busy", label: "Candidate" },
  learner: { tone: "busy", label: "Learner" },
  slow: { tone: "warning", label: "Slow" },
  down: { tone: "failed", label: "Down" },
} as const;

function Server({ server, runs }: { server: ServerStatus; runs: readonly string[] }) {
  const { name, address, version, raft, problem } = server;
  const state = raft?.role ?? (server.isSlow ? "slow" : "down");
  const figures = { Election: raft?.term, Committed: raft?.commitIndex, Applied: raft?.appliedIndex };
  return (
    <section className={`card server ${state}`} aria-label={name}>
      <div className="card-head">
        <h2>{name}</h2>
        <StatusLabel status={STATES[state]} pill={raft?.role !== "follower"} />
      </div>
      <dl className="figures">
        {Object.entries(figures).map(([label, value]) => (
          <div key={label}>
            <dt>{label}</dt>
            <dd key={value}>{value?.toLocaleString("en") ?? "–"}</dd>
          </div>
        ))}
      </dl>
      <Facts
        facts={{
          Address: address,
          Version: version,
          Store: raft && `${formatBytes(raft.sizeBytes)} at revision ${raft.revision.toLocaleString("en")}`,
          Runs: runs.length > 0 ? runs.join(", ") : undefined,
          Problem: problem,
        }}
      />
    </section>
  );
}
