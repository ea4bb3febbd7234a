"""kvctl's prompt and its tour."""
import os
import pty
import select

from rig import PATIENCE_S, Case, kvctl, program


class Habits(Case):
    def test_the_prompt_completes_hints_and_remembers(self):
        def type_until(keys, *texts):
            os.write(terminal, keys.encode())
            for text in texts:
                seen = b""
                while not seen.endswith(text.encode()):
                    self.assertTrue(select.select([terminal], [], [], PATIENCE_S)[0], (text, seen))
                    seen += os.read(terminal, 1)

        kvctl("mput", "user:ann ä", "first", "user:bob", "second")
        pid, terminal = pty.fork()
        if pid == 0:
            # libedit never frees the names of the functions that are added to it.
            os.execve(program("kvctl"), ["kvctl"], {**os.environ, "TERM": "xterm", "LSAN_OPTIONS": "detect_leaks=0"})
        type_until("", "kv> ")
        type_until("mg\t", "KEY...")
        type_until("u\t\t", "user:ann ä  user:bob")
        type_until("a\t\n", "first", "kv> ")
        type_until("\x1b[A\n", "first", "kv> ")
        type_until("mput tmp 1 config #ff0000 '#' \\|\n", "OK", "kv> ")
        type_until("delete tmp   # keep config, it's needed\n", "kv> ")
        type_until("delete tmp\t# keep config\n", "a tab stood before #", "kv> ")
        type_until("delete tmp \u00a0# keep config\n", "no-break space", "kv> ")
        type_until('put config {"a":1}\n', "nothing was run", "kv> ")
        type_until("put handle @/etc/passwd\n", "--read-files", "kv> ")
        type_until("get handle\n", "\n@/etc/passwd", "kv> ")
        for operator in (">", ">>", "|", ";"):
            type_until(f"delete user:bob {operator} config\n", "not a shell", "kv> ")
        self.assertEqual(kvctl("mget", "config", "#", "user:bob").split(), "config #ff0000 # | user:bob second".split())
        type_until("watch\n", "--from")
        type_until("\x03", "kv> ")
        type_until("exit\n")
        self.assertEqual(os.waitpid(pid, 0)[1], 0)
        self.assertEqual(os.stat(self.work + "/.kvctl_history").st_mode & 0o777, 0o600)

    def test_the_demo_runs_on_a_cluster_of_its_own_and_leaves_nothing(self):
        before = os.listdir(self.work)
        self.assertIn("bob\t35", kvctl("demo", "--yes", env={**os.environ, "TMPDIR": self.work}))
        self.assertEqual((os.listdir(self.work), kvctl("scan", "--prefix=bob")), (before, ""))
