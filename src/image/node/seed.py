#!/usr/bin/python3
"""Prepares a copy of the publisher's data next to a new subscriber's data directory, which the copy then replaces.

The result is that of pg_createsubscriber, which would need a superuser login over the network: an independent server whose data ends at one
position in the publisher's WAL. The copy's table postgres_cluster.origin records that position.
"""

import glob
import json
import shlex
import shutil
import sys

import yaml
from files import read_text, write_text
from programs import Failure, run, run_with_progress
from progress import Meter

source, database = sys.argv[1:]
DATA = "/var/lib/postgresql/data"
COPY = "/var/lib/postgresql/copy"
CRC_POLYNOMIAL = 0x82F63B78  # CRC-32C, reflected


def take_base_backup() -> None:
    """PostgreSQL verifies the checksum of each page that it sends. The rate limit for cloning a standby applies here too."""
    shutil.rmtree(COPY, ignore_errors=True)  # left by an interrupted run
    rate = yaml.safe_load(read_text("/etc/postgres-cluster/patroni.yml"))["postgresql"]["clone"].get("max-rate")
    limit = [f"--max-rate={rate}"] if rate else []
    command = ["pg_basebackup", f"--dbname={source}", f"--pgdata={COPY}", "--checkpoint=fast", "--progress", *limit]
    run_with_progress(Meter(lambda line: print(line, flush=True), "base backup", interval=0), *command)


def run_single_user(sql: str, **settings: str) -> None:
    """Runs SQL in single-user mode, so that none of the publisher's clients, jobs or subscriptions run. Uses the limits of the subscriber's
    own server, without Patroni's recovery settings."""
    own = shlex.split(read_text(f"{DATA}/postmaster.opts"))[3:]  # without `postgres -D directory`
    options = [f"--{name}={value}" for name, value in settings.items()]
    always = ["--config_file=/dev/null", "--exit_on_error=on"]
    run("postgres", "--single", "-D", COPY, *own, *always, *options, database, input=sql)


def recover() -> None:
    """Recovers the copy to its first consistent point, which is the position in the backup manifest."""
    for file in [*glob.glob(f"{DATA}/*.conf"), f"{DATA}/patroni.dynamic.json"]:
        shutil.copy(file, COPY)
    write_text(f"{COPY}/recovery.signal", "")
    # All required WAL is in pg_wal.
    run_single_user(
        "", recovery_target="immediate", recovery_target_action="promote", restore_command="false", hot_standby="off"
    )


def record_origin() -> None:
    manifest = json.loads(read_text(f"{COPY}/backup_manifest"))
    system, position = manifest["System-Identifier"], manifest["WAL-Ranges"][-1]["End-LSN"]
    run_single_user(f"insert into postgres_cluster.origin values ('{system}', '{position}')\n")


def crc(data: bytes) -> bytes:
    value = 0xFFFFFFFF
    for byte in data:
        value ^= byte
        for _ in range(8):
            value = value >> 1 ^ (CRC_POLYNOMIAL if value & 1 else 0)
    return (value ^ 0xFFFFFFFF).to_bytes(4, sys.byteorder)


def adopt_system_identifier() -> None:
    """Gives the copy the subscriber's system identifier (the first field of pg_control) and a higher timeline, as Patroni requires."""
    with open(f"{DATA}/global/pg_control", "rb") as own, open(f"{COPY}/global/pg_control", "r+b") as copy:
        identifier = own.read(8)
        content = copy.read(512)
        end = next(at for at in range(8, 508, 4) if crc(content[:at]) == content[at : at + 4])
        changed = identifier + content[8:end]
        copy.seek(0)
        copy.write(changed + crc(changed))
    control = run("pg_controldata", DATA)
    timeline = next(int(line.split()[-1]) for line in control.splitlines() if "Latest checkpoint's TimeLineID" in line)
    run("pg_resetwal", f"--next-wal-file={timeline + 1:08X}0000000000000001", COPY)


try:
    take_base_backup()
    recover()
    adopt_system_identifier()
    record_origin()
except Failure as failure:
    sys.exit(str(failure))
