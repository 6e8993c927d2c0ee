"""behave's hooks: those of Patroni's scenarios, plus what `up` provides for the nodes of a real cluster."""

import json
import os
from pathlib import Path
from typing import Any

import patroni_environment as original
from step_runner import StepRunner

CONFIG = Path("/etc/postgres-cluster")
steps = StepRunner(json.loads(os.environ["DIFFERENCES"]))

before_feature, after_feature, after_all = original.before_feature, original.after_feature, original.after_all
before_step = steps.before_step
start = original.PatroniController._start


def declare_and_start(node: Any) -> Any:
    node.update_config({"succession": {"silence": 2}})
    declare_nodes(node._context.pctl._processes)
    return start(node)


def declare_nodes(nodes: dict[str, Any]) -> None:
    """A node is declared from its first start on."""
    members: dict[str, list[str]] = {}
    for name, node in nodes.items():
        members.setdefault(node._scope, []).append(name)
    (CONFIG / "members.new").write_text(json.dumps(members))
    (CONFIG / "members.new").replace(CONFIG / "members.json")


def before_all(context: Any) -> None:
    # BUILD_NUMBER selects the scenarios' mode for slow machines, with timeouts five times as long.
    os.environ.update(DCS="etcd3", BUILD_NUMBER="1", ETCD_UNSAFE_NO_FSYNC="true")
    del os.environ["PATRONICTL_CONFIG_FILE"]
    original.PatroniController._start = declare_and_start
    original.PatroniPoolController.ARCHIVE_RESTORE_SCRIPT = "sh /behave/archive.sh"
    original.before_all(context)
    os.environ["PATRONI_ETCD3_HOSTS"] = os.environ.pop("PATRONI_ETCD3_HOST")
    certificate, key = Path(context.certfile).read_text(), Path(context.keyfile).read_text()
    (CONFIG / "tls").mkdir()
    (CONFIG / "tls/ca.crt").write_text(certificate)
    (CONFIG / "tls/node.pem").write_text(certificate + key)
    steps.install()


def before_scenario(context: Any, scenario: Any) -> None:
    original.before_scenario(context, scenario)
    steps.set_up(context, scenario)
