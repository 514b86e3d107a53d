"""The lint of retired words."""

import importlib
import sys
import unittest

from checks import table

sys.path.append(str(table.ROOT / "scripts"))
retired_words = importlib.import_module("retired_words")


def findings(path, text, *old_names):
    return [finding[1:] for finding in retired_words.check({path: text.split("\n")}, "list", list(old_names))]


class RetiredWords(unittest.TestCase):
    def test_a_new_name_is_refused_with_its_line_and_a_better_word(self):
        (line, message), = findings("net/a.c", '/* one\n * piece */ "piece";\nint n_pieces, masterpiece;')
        self.assertEqual((line, message), (3, 'n_pieces: "piece" is a retired word; use chunk'))

    def test_the_name_of_a_file_counts(self):
        self.assertEqual(len(findings("net/greeting.c", "")), 1)

    def test_an_old_name_is_allowed_only_in_its_folder(self):
        self.assertEqual(findings("net/a.c", "int room;", "net room"), [])
        refused, stale = findings("store/a.c", "int room;", "net room")
        self.assertIn("retired word", refused[1])
        self.assertIn("net no longer has room", stale[1])
