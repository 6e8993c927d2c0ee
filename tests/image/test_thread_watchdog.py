"""Each case runs in a process of its own, to which the kernel refuses memory as it would with `vm.overcommit_memory=2`."""

import subprocess
import sys
import unittest

from thread_watchdog import MESSAGE

SETUP = """
import logging, os, resource, threading, time
from types import SimpleNamespace as Stub
from thread_watchdog import ThreadWatchdog

def refuse_memory():
    resource.setrlimit(resource.RLIMIT_DATA, (1, resource.RLIM_INFINITY))

def run_thread(target=int):
    thread = threading.Thread(target=target)
    thread.start()
    thread.join()

paused = False
postmaster = Stub(send_signal=lambda signal: print(signal.name), wait=int)
watchdog = ThreadWatchdog(Stub(ha=Stub(is_paused=lambda: paused), postgresql=Stub(is_running=lambda: postmaster)))
watchdog.interval = 0.1
watchdog.observe_errors()
threading.Thread(target=watchdog.watch, daemon=True).start()
"""


class ThreadWatchdog(unittest.TestCase):
    def run_script(self, script: str) -> subprocess.CompletedProcess[bytes]:
        return subprocess.run([sys.executable, "-uc", SETUP + script], capture_output=True, timeout=60)

    def assert_restarts(self, script: str, after: bytes = b"") -> None:
        result = self.run_script(f"{script}\ntime.sleep(30)")
        self.assertIn(MESSAGE, result.stderr)
        self.assertEqual((result.returncode, result.stdout), (1, after + b"SIGINT\n"))

    def test_a_thread_whose_start_hangs(self) -> None:
        # The second thread gets the stack of the first, once the kernel has released that.
        self.assert_restarts("""
run_thread()
while len(os.listdir("/proc/self/task")) > 2: time.sleep(0.01)
refuse_memory()
run_thread()""")

    def test_a_thread_that_is_refused_to_the_ha_loop(self) -> None:
        self.assert_restarts("""
import patroni.postgresql  # breaks a cycle of imports
from patroni.ha import Ha
ha = Stub(_async_executor=threading.Lock(), _run_cycle=run_thread)
logging.getLogger().addHandler(logging.NullHandler())
refuse_memory()
Ha.run_cycle(ha)""")

    def test_a_thread_that_runs_out_of_memory_restarts_the_node_only_after_maintenance_mode(self) -> None:
        script = """
paused = True
run_thread(lambda: (refuse_memory(), bytearray(10**8)))
time.sleep(1)
print("resumed")
paused = False"""
        self.assert_restarts(script, after=b"resumed\n")

    def test_other_errors_and_long_running_threads_restart_nothing(self) -> None:
        result = self.run_script("run_thread(lambda: 1 / 0); run_thread(lambda: time.sleep(1))")
        self.assertEqual(result.returncode, 0)
        self.assertIn(b"ZeroDivisionError", result.stderr)
