"""Programs for a whole screen, in tmux."""

import subprocess
import time

from installed import Installed


class Terminal(Installed):
    packages = "less libc.children nano"

    def setUp(self):
        super().setUp()
        # Bash would write its history while the directory is being deleted.
        self.tmux("-f", "/dev/null", "new-session", "-d", "-x80", "-y10", "HISTFILE= PS1=ready: bash --norc")
        self.addCleanup(self.tmux, "kill-server")
        self.sees("ready:")

    def tmux(self, *args):
        command = ["tmux", "-uS", self.top / "tmux", *args]
        return subprocess.check_output(command, cwd=self.here, env=self.env, text=True)

    def sees(self, text):
        for _ in range(1200):
            if text in (screen := self.tmux("capture-pane", "-p")):
                return
            time.sleep(0.05)
        self.fail(f"{text!r} is not on the screen:\n{screen}")

    def types(self, *keys, until):
        self.tmux("send-keys", *keys)
        self.sees(until)

    def test_less_pages_resizes_and_suspends(self):
        self.types("seq 1000 | less", "Enter", until="\n9\n:")
        self.types("Space", until="\n18\n:")
        self.types("/500", "Enter", until="\n508\n:")
        self.tmux("resize-window", "-y20")
        self.sees("\n518\n:")
        self.types("C-z", until="Stopped")
        self.types("fg", "Enter", until="\n518\n:")
        self.types("G", until="1000\n(END)")
        self.types("q", until="ready:")
        self.types("echo status $?", "Enter", until="status 0")
        self.assertNotIn("hint", self.tmux("capture-pane", "-p"))

    def test_nano_edits_suspends_and_runs_commands(self):
        self.types("nano a.c", "Enter", until="New File")
        self.types("grüße", "Left", "BSpace", "ss", "End", "Enter", until="grüsse")
        self.types("C-t", "seq 41 42", "Enter", until="41\n42")
        self.tmux("resize-window", "-x140")
        self.sees("Set Mark")
        self.types("C-t", "C-z", until="Stopped")
        self.types("fg", "Enter", until="grüsse")
        self.types("C-s", "C-x", until="ready:")
        self.types("echo status $?", "Enter", until="status 0")
        self.assertNotIn("hint", self.tmux("capture-pane", "-p"))
        self.assertEqual((self.here / "a.c").read_text(), "grüsse\n41\n42\n\n")

    def test_terminal_is_restored_after_a_trap(self):
        command = "a=$(stty -g); children trap; echo $? $([ $a = $(stty -g) ] && echo same)"
        self.types(command, "Enter", until="134 same")
        self.assertEqual(self.tmux("display", "-p", "#{alternate_on} #{cursor_flag}"), "0 1\n")
