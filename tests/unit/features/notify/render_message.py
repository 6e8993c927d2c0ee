"""Prints the notification for the configuration and the metrics on standard input. Run by messages.test.ts."""

import json
import sys

import notify
from faults import NEVER, find_faults
from root_causes import host_faults
from thresholds import parse_samples

given = json.load(sys.stdin)
config, notify.NAME = given["config"], given["notifier"]
found = find_faults({name: list(parse_samples(text)) for name, text in given["metrics"].items()}, config)
found += host_faults(found, config, [notify.NAME])
lasting = [each for each in found if each.min_duration != NEVER]
print(json.dumps(notify.message_of(config, lasting, found, False)._asdict()))
