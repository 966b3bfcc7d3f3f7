- file: deploy/patroni/kit/data.py
  destroys: the data of a standby that copies the primary again
  test: deploy/patroni/kit.component.test.ts
  guards:
    - it: deletes it only for a primary that responds
      code: " if can_copy_from(self._postgresql, leader) else 1"
      without: ""
    - it: in place of a rewind only if the primary lacks the WAL
      code: "if is_futile:"
      without: "if True:"
- file: deploy/patroni/kit/wal.py
  destroys: the data of a standby that lacks WAL, which then copies the primary
  test: deploy/patroni/kit.component.test.ts
  guards:
    - it: neither here nor on the primary
      code: "segment not in own"
      without: "True"
- file: deploy/patroni/kit/enter.sh
  destroys: the PG_VERSION of a member, which then copies the primary
  test: deploy/patroni/kit.component.test.ts
  guards:
    - it: does not mark the data of a standby that restarts
      code: '[ ! -s "$PGDATA/PG_VERSION" ] && '
      without: ""
- file: deploy/patroni/kit/election.py
  destroys: the acknowledged commits that a new primary lacks, which the other members rewind
  test: deploy/patroni/kit.component.test.ts
  guards:
    - it: counts no vote of a standby that still receives
      code: " if has_voted(status, self.revoked_record) else NO_VOTE"
      without: ""
    - it: needs votes for a former primary
      code: " and not lacks_votes_as_former_primary(self)"
      without: ""
    - it: only if no other member has held it
      code: "not has_successor(self) and "
      without: ""
    - it: its vote ends with that
      code: ' and vote["lock"] == record'
      without: ""
    - it: keeps its vote through a restart
      code: " and record != self.revoked_record"
      without: ""
    - it: keeps its vote through a restart
      code: ' and leader.name == record.get("leader")'
      without: ""
    - it: only with all the WAL on its disk
      code: ' and vote["position"] <= status.wal_position'
      without: ""
    - it: promotes a requested candidate only with the votes
      code: " and self._is_healthiest_node(self.cluster.members)"
      without: ""
