"""The backup guide with shards and with regions. test_docs.py runs it with one group."""

from harness import test
from test_docs import run_guide


def run_with(topology):
    return run_guide("backup", after="lockstep verify /mnt/backup/repository", topology=topology)


@test
def guide_backup_with_shards():
    return run_with("shards")


@test
def guide_backup_with_regions():
    return run_with("regions")
