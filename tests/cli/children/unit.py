"""The processes of a run have common limits, common files and a common end."""

import os
import pty
import signal
import subprocess
import time

from installed import Installed


def is_running(process):
    found = subprocess.run(["ps", "-o", "stat=", "-p", str(process)], capture_output=True, text=True, check=False)
    return found.stdout.strip()[:1] not in ["", "Z"]


class Unit(Installed):
    packages = "awk busybox libc.children make"

    def setUp(self):
        super().setUp()
        # A job in the background ignores these signals, and so would its programs.
        for number in [signal.SIGINT, signal.SIGQUIT]:
            self.addCleanup(signal.signal, number, signal.signal(number, signal.default_int_handler))

    def wait_until(self, condition):
        deadline = time.monotonic() + 60
        while not condition():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.02)

    def sleeper(self):
        """Waits for the child that the script has started, and returns its id."""
        file = self.here / "id"
        self.wait_until(lambda: file.exists() and file.read_text().endswith("\n"))
        return int(file.read_text())

    def test_child_that_stays_is_ended_and_reported(self):
        child = 'trap "" TERM HUP; echo $$ >id; exec sleep 1000'
        for start in ["sh child", "timeout 0 sh child"]:
            (self.here / "child").write_text(child)
            done = self.shell(f"rm -f id; busybox sh -c '{start} & until [ -s id ]; do :; done'", 74)
            self.assertIn("left processes in the background", done.stderr)
            self.assertFalse(is_running(self.sleeper()))

    def test_child_that_soon_ends_keeps_its_output(self):
        self.prints("busybox sh -c 'echo a | tee >(tr a b >copy)'; cat copy", "a b")

    def test_any_signal_for_the_first_process_ends_all(self):
        (self.here / "child").write_text('trap "" INT TERM HUP; echo $$ >id; exec sleep 1000')
        for number in [signal.SIGTERM, signal.SIGHUP, signal.SIGKILL]:
            (self.here / "id").unlink(missing_ok=True)
            command = ["busybox", "sh", "-c", "timeout 0 sh child; :"]
            first = subprocess.Popen(command, cwd=self.here, env=self.env, stdin=subprocess.DEVNULL)
            self.addCleanup(first.kill)
            child = self.sleeper()
            first.send_signal(number)
            self.assertEqual(first.wait(60), -number)
            self.wait_until(lambda child=child: not is_running(child))

    def test_ctrl_c_ends_a_child_that_hides_from_it(self):
        (self.here / "child").write_text('trap "" INT; echo $$ >id; exec sleep 1000')
        (self.here / "Makefile").write_text("all:\n\t@timeout 0 sh child\n")
        first, terminal = pty.fork()
        if not first:
            os.chdir(self.here)
            os.execvpe("make", ["make"], {name: str(value) for name, value in self.env.items()})
        self.addCleanup(os.close, terminal)
        child = self.sleeper()
        self.assertEqual(os.getpgid(child), first)
        os.write(terminal, b"\x03")
        self.wait_until(lambda: not is_running(first))
        self.assertEqual(os.waitstatus_to_exitcode(os.waitpid(first, 0)[1]), -signal.SIGINT)
        self.assertFalse(is_running(child))

    def test_signal_arrives_before_the_end_of_a_child_that_it_has_killed(self):
        (self.here / "child").write_text("echo $$ >id; exec sleep 1000")
        (self.here / "Makefile").write_text("all:\n\t@exec sh child\n")
        for _ in range(20):
            (self.here / "id").unlink(missing_ok=True)
            first = subprocess.Popen(["make"], cwd=self.here, env=self.env, stderr=subprocess.DEVNULL, process_group=0)
            self.addCleanup(first.kill)
            child = self.sleeper()
            # make then finds both the signal and the dead child, as it does on a busy machine.
            first.send_signal(signal.SIGSTOP)
            os.killpg(first.pid, signal.SIGINT)
            self.wait_until(lambda child=child: not is_running(child))
            first.send_signal(signal.SIGCONT)
            self.assertEqual(first.wait(60), -signal.SIGINT)

    def test_number_of_processes_is_limited(self):
        script = "exec 3< <(sleep 1000); for n in $(seq 2000); do (read line <&3) & done"
        settings = self.settings["XDG_CONFIG_HOME"] / "assize/config.jsonnet"
        original = settings.read_text()
        self.addCleanup(self.assize, "upgrade", "busybox")
        self.addCleanup(settings.write_text, original)
        for memory, hint in [(16 << 30, "more than 1024 processes"), (64 << 20, "more than 128.0 MiB together")]:
            settings.write_text(f"{original} + {{ limits: {{ memory: {memory} }} }}")
            self.assize("upgrade", "busybox")
            done = self.shell(f"! busybox sh -c '{script}'")
            self.assertEqual(done.stderr.count(hint), 1, done.stderr[-999:])

    def test_new_files_belong_to_all_processes(self):
        script = "gzip -k $0 && mv $0.gz $0.1.gz; echo b >$0.new; cat $0.new"
        self.prints(f"echo a >../log; busybox sh -c '{script}' ../log; zcat ../log.1.gz", "b a")

    def test_spawn_gives_the_child_its_attributes(self):
        self.prints("children attributes", "passed")

    def test_timeout_ends_the_whole_command(self):
        self.prints("""ulimit -c 0; busybox timeout -s QUIT 0.2 sh -c 'sleep 1000' || echo $?""", "124")
        self.prints("""busybox sh -c 'timeout 0.2 sh -c "sleep 1000; :"; echo $?'""", "124")

    def test_refusal_survives_the_death_of_its_process(self):
        self.shell("echo a >../secret; seq 200000 >rows")
        for command in [
            "cat ../secret rows | head -1", "(cat ../secret; cat ../secret) 2>&- & wait",
            "sh -c 'read a <../secret; kill -9 $$'",
        ]:
            (self.here / "command").write_text(command)
            done = self.shell("""awk 'BEGIN { system("sh command") }'""", 74)
            self.assertEqual([done.stderr.count(text) for text in ["has no access", "assize allow"]], [1, 1], done)
