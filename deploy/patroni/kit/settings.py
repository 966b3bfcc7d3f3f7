"""The settings of Patroni, and those that PostgreSQL gets from the user's arguments and files."""
import getopt
import hashlib
import os
import re
import subprocess
import sys
from pathlib import Path

KIT = Path(__file__).parent
RUN = KIT.parent / "run"
ACCOUNT = KIT.parent / "account"
PGDATA = Path(os.environ["PGDATA"])
ROLE = "trireme_standbys"

# The settings that all members share. Patroni requires loop_wait + 2 * retry_timeout <= ttl.
SHARED = {
    "ttl": 25,
    "loop_wait": 2,
    "retry_timeout": 10,
    # A shutdown waits for standbys, which a primary that is cut off cannot reach.
    "primary_stop_timeout": 20,
    "synchronous_mode": "quorum",
    "failsafe_mode": True,
    # The quorum already excludes a standby that lacks a commit.
    "maximum_lag_on_failover": 2**62,
    "max_timelines_history": 10,
    "member_slots_ttl": 0,
    # Patroni would drop the user's slots.
    "ignore_slots": [{"type": "logical"}, {"type": "physical"}],
    "postgresql": {"use_slots": False},
}

# Patroni or the kit set these parameters, which would override the user's files.
FROM_FILES = """max_connections max_prepared_transactions max_locks_per_transaction max_worker_processes max_wal_senders
    max_replication_slots track_commit_timestamp wal_level wal_keep_size hba_file ident_file unix_socket_directories
    port""".split()
SHORT_OPTIONS = {"-B": "shared_buffers", "-N": "max_connections", "-D": "data_directory", "-h": "listen_addresses",
                 "-k": "unix_socket_directories", "-p": "port"}
SWITCHES = {"-i": "listen_addresses=*", "-l": "ssl=on"}
# A standby that is further behind copies the primary again.
MIN_WAL_KEEP_MB = 512
# Bounds the member's report, which is written every few seconds.
MAX_ALTERED = 40


def parse_arguments(arguments):
    """Returns the arguments of `postgres` as parameters. Exits if one has no such form."""
    words = [f"-c{word[2:]}" if word.startswith("--") else word for word in arguments]
    try:
        options, rest = getopt.getopt(words, "c:B:N:D:h:k:p:il")
    except getopt.GetoptError as error:
        sys.exit(f"error: standbys: {error}; write it as -c NAME=VALUE")
    pairs = [SWITCHES.get(key) or (value if key == "-c" else f"{SHORT_OPTIONS[key]}={value}") for key, value in options]
    if rest or not all("=" in pair for pair in pairs):
        sys.exit("error: standbys: each argument of postgres must have the form -c NAME=VALUE")
    given = {name.lower().replace("-", "_"): value for name, value in (pair.split("=", 1) for pair in pairs)}
    if Path(given.pop("data_directory", PGDATA)) != PGDATA:
        sys.exit("error: standbys: set the data directory with the variable PGDATA")
    return given


def port_of(given):
    return given.get("port") or os.environ.get("PGPORT") or "5432"


def server_parameters(given):
    """Returns the values that a plain PostgreSQL would use, raised where replication needs more."""
    options = [f"--{name}={value}" for name, value in given.items()]
    found = {key: subprocess.check_output(["postgres", "-C", key, *options], text=True).strip() for key in FROM_FILES}
    if found["port"] != port_of(given):
        sys.exit("error: standbys: set the port with the variable PGPORT, not in postgresql.conf")
    # Members connect through the pod's own socket, and to each other with the password. `md5` also accepts SCRAM.
    rules = [f"{kind} {database} {ROLE} {method}\n" for kind, method in (("local", "trust"), ("host", "all md5"))
             for database in ("all", "replication")]
    (RUN / "hba.conf").write_bytes("".join(rules).encode() + Path(found["hba_file"]).read_bytes())
    return {
        **{name: value for name, value in given.items() if name != "config_file"},
        **found,
        "hba_file": str(RUN / "hba.conf"),
        "unix_socket_directories": f"{RUN},{found['unix_socket_directories']}".rstrip(","),
        "wal_level": "logical" if found["wal_level"] == "logical" else "replica",
        "wal_keep_size": f"{max(int(found['wal_keep_size']), MIN_WAL_KEEP_MB)}MB",
        "max_wal_senders": max(int(found["max_wal_senders"]), 10),
        "max_replication_slots": max(int(found["max_replication_slots"]), 10),
        "hot_standby": "on",
        "wal_log_hints": "on",
        # A vote depends on a wait event, which version 13 reports only with this.
        "track_activities": "on",
        # Commits wait until a standby has connected to a new primary.
        "wal_retrieve_retry_interval": "1s",
    }


def altered_parameters(key):
    """Returns the parameters that ALTER SYSTEM has set, each with a keyed hash, since a value may be a secret."""
    try:
        text = (PGDATA / "postgresql.auto.conf").read_bytes()
    except FileNotFoundError:
        return {}
    values = sorted(dict(re.findall(rb"^([\w.]+) = (.*)$", text, re.MULTILINE)).items())[:MAX_ALTERED]
    return {name.decode(): hashlib.blake2s(key.encode() + value, digest_size=4).hexdigest() for name, value in values}


def patroni_settings(member, given):
    """Returns Patroni's local configuration. `member` has the pod's variables TRIREME_MEMBER_*."""
    login = {"username": ROLE, "password": member["PASSWORD"]}
    # Each REST request has this in clear text, and may reach another pod at a member's earlier address.
    rest_login = {**login, "password": hashlib.sha256(login["password"].encode()).hexdigest()}
    return {
        "name": member["NAME"],
        "scope": member["SCOPE"],
        "log": {"format": "%(asctime)s patroni %(levelname)s: %(message)s", "traceback_level": "DEBUG"},
        "watchdog": {"mode": "off"},
        "restapi": {"listen": "0.0.0.0:8008", "connect_address": f"{member['IP']}:8008", "authentication": rest_login},
        "kubernetes": {
            "namespace": member["NAMESPACE"],
            "cacert": str(ACCOUNT / "ca.crt"),
            "labels": {},
            "scope_label": "trireme.dev/scope",
            "role_label": "trireme.dev/patroni-role",
            "use_endpoints": True,
            "pod_ip": member["IP"],
        },
        "postgresql": {
            "listen": f"*:{port_of(given)}",
            "connect_address": f"{member['IP']}:{port_of(given)}",
            "data_dir": str(PGDATA),
            # Patroni writes its files outside the volume, and includes the user's.
            "config_dir": str(RUN),
            "custom_conf": given.get("config_file", str(PGDATA / "postgresql.conf")),
            "pgpass": str(RUN / "pgpass"),
            "bin_name": {"postgres": str(KIT / "server")},
            "authentication": {"superuser": login, "replication": login},
            "use_unix_socket": True,
            "use_unix_socket_repl": True,
            "parameters": {"unix_socket_directories": str(RUN)},
            "use_pg_rewind": True,
            "remove_data_directory_on_diverged_timelines": True,
        },
    }
