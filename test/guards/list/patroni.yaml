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
