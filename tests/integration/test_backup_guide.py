"""The backup guide with shards and with regions. test_docs.py runs it with one group."""

import os
import sys

from harness import test
from test_docs import STORAGE, run_guide


def run_with(topology):
    storage = STORAGE % {"here": os.path.dirname(os.path.abspath(__file__)), "python": sys.executable}
    return run_guide("backup", before=storage, after="lockstep verify /mnt/backup/repository",
                     topology=topology)


@test
def guide_backup_with_shards():
    return run_with("shards")


@test
def guide_backup_with_regions():
    return run_with("regions")
