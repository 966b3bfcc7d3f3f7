"""Finds out whether the primary has removed WAL that this member needs. Only a new copy helps then."""
import re

from patroni.postgresql.connection import get_connection_cursor

from settings import PGDATA

SEGMENT_NAME = "^[0-9A-F]{24}$"
REDO = "Latest checkpoint's REDO location"


def is_gone_for_standby(control, primary):
    """
    Whether a segment from the start of recovery on is neither here nor on the primary. `control` is the output of
    pg_controldata, and `primary` has the arguments of a connection. A recycled file may hide such a gap.
    """
    size = int(control["Bytes per WAL segment"])
    oldest = oldest_segment(primary, size)
    own = {segment_of(file.name, size) for file in (PGDATA / "pg_wal").iterdir() if re.match(SEGMENT_NAME, file.name)}
    start = position_of(label_start() or control[REDO]) // size
    return any(segment not in own for segment in range(start, oldest))


def is_gone_for_rewind(control, primary):
    """A rewound member replays the primary's WAL from where they diverged, which is before the end of its own."""
    size = int(control["Bytes per WAL segment"])
    end = max(position_of(control[key]) for key in (REDO, "Minimum recovery ending location"))
    return end // size < oldest_segment(primary, size)


def oldest_segment(primary, size):
    with get_connection_cursor(connect_timeout=3, options="-c statement_timeout=5000", **primary) as cursor:
        cursor.execute("SELECT name FROM pg_catalog.pg_ls_waldir() WHERE name ~ %s", (SEGMENT_NAME,))
        return min(segment_of(name, size) for name, in cursor.fetchall())


def label_start():
    """After a rewind or a copy, recovery starts at the position in this file, until it has read that checkpoint."""
    try:
        return re.search(r"^START WAL LOCATION: (\S+)", (PGDATA / "backup_label").read_text(), re.MULTILINE)[1]
    except FileNotFoundError:
        return None


def segment_of(name, size):
    """Returns the number of a segment, whatever its timeline."""
    return (int(name[8:16], 16) << 32) // size + int(name[16:], 16)


def position_of(lsn):
    high, low = lsn.split("/")
    return (int(high, 16) << 32) + int(low, 16)
