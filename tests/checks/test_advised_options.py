"""The lint of options that messages name."""

import importlib
import sys
import unittest

from checks import table

sys.path.append(str(table.ROOT / "scripts"))
advised_options = importlib.import_module("advised_options")

COMMANDS = {
    "cmd/lockstep/main.c": '{"init", command_init, ""}, {"status", command_status, ""}',
    "cmd/lockstep/init.c": 'int command_init(void)\n{\n    rules = {{.name = "wait"}};\n    ask();\n}',
    "cmd/lockstep/status.c": 'int command_status(void)\n{\n    rules = {{.name = "timeout-ms"}};\n    ask();\n}',
}


def findings(path, body):
    files = {**COMMANDS, path: f"void ask(void)\n{{\n    {body}\n}}"}
    return [finding[1:] for finding in advised_options.check({name: text.split("\n") for name, text in files.items()})]


class AdvisedOptions(unittest.TestCase):
    def test_shared_code_names_no_option_that_a_caller_lacks(self):
        self.assertEqual(findings("cmd/lockstep/ask.c", 'puts("raise --timeout-ms");'),
                         [(3, "lockstep init may print this, but has no option --timeout-ms")])

    def test_it_may_ask_first(self):
        self.assertEqual(findings("cmd/lockstep/ask.c", 'puts(options_has("wait") ? "raise --wait" : "");'), [])

    def test_a_command_in_the_advice_of_the_server_is_checked(self):
        self.assertEqual(findings("cmd/lockstepd/a.c", 'puts("run lockstep init --wait 1 "\n"--force. Or --other");'),
                         [(3, "lockstep init has no option --force")])
