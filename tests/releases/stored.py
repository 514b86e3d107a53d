"""Makes the stored data of a release: data directories, backups and archives, and the release's own answers about them.

    plain/data, plain/backup, plain/archive   of a node without regions
    groups/data, groups/GROUP.backup, groups/GROUP.archive   of a node with two groups, if the release has groups
    plain/answers.json, groups/answers.json   {"backup": ANSWERS, "end": ANSWERS}; ANSWERS is [[DB, COMMAND, REPLY]...]

A data directory has a snapshot and a log after it, and its node was killed. A cluster has one node, so that a test that
opens the directory dials none of the ports that stand in it.
"""

import json
import os
import shutil

from cluster import HOST, Cluster, wait_for
from offers import run

GROUPS = ("eu", "orders")
YEAR_2200_MS = 7258118400000
CENTURY_MS = 100 * 365 * 86400 * 1000
SMALL_FILES = ["--wal-segment-size", "1mb", "--max-entry-size", "64kb", "--batch-size", "16kb"]

# Database, writes, reads. @ is the prefix of the keys, and ^ a query's @. A release gets the rows whose commands it has.
ROWS = [
    (0, ["SET @text hello", "APPEND @text ,world", "INCRBY @number -42", "SET @long " + "abc" * 3000],
     ["GET @text", "GET @number", "STRLEN @long", "GETRANGE @long 8000 8010"]),
    (0, [f"SET @expires v PXAT {YEAR_2200_MS}", "SET @gone v", "DEL @gone"], ["PEXPIRETIME @expires", "EXISTS @gone"]),
    (0, ["INCRBYFLOAT @float 0.1", "INCRBYFLOAT @float 0.2"], ["GET @float"]),
    (0, ["HSET @hash a 1 b 2", "HDEL @hash a"], ["HGETALL @hash"]),
    (0, ["RPUSH @list a b c", "LPOP @list"], ["LRANGE @list 0 -1"]),
    (0, ["SADD @set 3 1 2"], ["SORT @set"]),
    (0, ["ZADD @zset 1.5 a -inf b"], ["ZRANGE @zset 0 -1 WITHSCORES"]),
    (0, ["PFADD @hll a b c"], ["PFCOUNT @hll"]),
    (0, ["GEOADD @geo 13.4 52.5 berlin"], ["GEOHASH @geo berlin"]),
    (0, ["XADD @stream 1-1 a 1", "XADD @stream 2-1 b 2", "XGROUP CREATE @stream g 0",
         "XREADGROUP GROUP g c COUNT 1 STREAMS @stream >"], ["XRANGE @stream - +", "XPENDING @stream g"]),
    (0, ["EVAL return(redis.call('SET',KEYS[1],'lua')) 1 @script"], ["GET @script"]),
    (0, ["HSET @fields a 1 b 2", f"HPEXPIREAT @fields {YEAR_2200_MS} FIELDS 1 a"], ["HPEXPIRETIME @fields FIELDS 2 a b"]),
    (0, ["ZADD @tree " + " ".join(f"{i} member-{i}" for i in range(600))], ["ZRANGE @tree 0 -1 WITHSCORES"]),
    (0, ["XADD @jobs 1-1 a 1", "XGROUP CREATE @jobs g 0", "XREADGROUP GROUP g c STREAMS @jobs >",
         "XNACK @jobs g FAIL IDS 1 1-1"],
     ["XPENDING @jobs g", "XINFO GROUPS @jobs"]),
    (0, [f"LOCK @lock PX {CENTURY_MS}"], ["GET @lock", "LOCK @lock PX 1"]),
    (0, ["LEDGER.OPEN @books bank UNIT EUR NOFLOOR", "LEDGER.OPEN @books ann UNIT EUR FLOOR -5",
         "LEDGER.TRANSFER @books paid bank ann 1000 AND ann bank 1 DATA text",
         "LEDGER.TRANSFER @books posted ann bank 300 PENDING 3600", "LEDGER.POST @books posted 280",
         "LEDGER.TRANSFER @books voided ann bank 20 PENDING 3600", "LEDGER.VOID @books voided"],
     ["LEDGER.TRANSFER @books paid bank ann 1000 AND ann bank 1 DATA text",  # a retry, which changes nothing
      "LEDGER.BALANCE @books bank ann", "LEDGER.HISTORY @books ann", "XRANGE @books - +"]),
    (0, ["LEDGER.OPEN @holds bank NOFLOOR", "LEDGER.OPEN @holds ann",
         "LEDGER.TRANSFER @holds held bank ann 7 PENDING 31622400"],
     ["XRANGE @holds - + COUNT 1"]),  # the same when the hold has expired
    (0, ['JSON.SET @json $ {"name":"Zoë","n":1.5,"big":18446744073709551615,"list":[1,null,{"a":true}]}',
         "JSON.NUMINCRBY @json $.n 0.1", 'JSON.ARRAPPEND @json $.list "x"', "JSON.DEL @json $.list[0]"],
     ["JSON.GET @json", "JSON.TYPE @json $..*"]),
    (0, ["BF.RESERVE @bloom 0.1 4 EXPANSION 2", "BF.MADD @bloom " + " ".join(map(str, range(20)))],  # it grows twice
     ["BF.MEXISTS @bloom " + " ".join(map(str, range(100))), "BF.CARD @bloom", "BF.INFO @bloom FILTERS"]),
    (0, ["HSET @item:1 title running colour red,white price 80 v AAAABBBB",
         "FT.CREATE @items PREFIX 1 @item: SCHEMA title TEXT colour TAG price NUMERIC SORTABLE "
         "v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2",
         "HSET @item:2 title runs colour black price 120 v BBBBAAAA"],
     ["FT.SEARCH @items run SORTBY price RETURN 1 title", "FT.SEARCH @items ^colour:{red} NOCONTENT"]),
    (0, ["FT.CREATE @people ON JSON PREFIX 1 @person: SCHEMA $.name AS name TEXT $.age AS age NUMERIC",
         'JSON.SET @person:1 $ {"name":"Ann","age":30}', 'JSON.SET @person:2 $ {"name":"Bob","age":40}'],
     ["FT.SEARCH @people ^name:ann"]),
    (3, ["SET @other database", "MOVE @other 4", "SET @other again"], ["GET @other"]),
    (0, ["ACL SETUSER @user on >secret ~a* +get"], ["ACL DRYRUN @user GET a", "ACL DRYRUN @user GET b"]),
]
LIBRARY = "#!lua name=stored\nredis.register_function('answer', function() return 42 end)"


def ask(node, database, command):
    """␣ stands for a blank inside an argument."""
    with node.client() as client:
        client.call("SELECT", database)
        return repr(client.call(*(word.replace("␣", " ") for word in command.split())))


def write(node, known, prefixes):
    """Returns the reads that show what was written."""
    reads = []
    for database, writes, its_reads in ROWS:
        if all(command.split()[0].lower() in known for command in writes + its_reads):
            for prefix in prefixes:
                for command in writes:
                    ask(node, database, command.replace("@", prefix))
                reads += [(database, command.replace("@", prefix).replace("^", "@")) for command in its_reads]
    return reads


def fill(programs, node, to, groups):
    """`groups` is [""] without regions."""
    known = {row[0].decode() for row in node.call("COMMAND")}
    owners = ["", *(group + ":" for group in groups[1:])]
    reads, answers = [(0, "DBSIZE")], {}

    def copy(command, *words):
        for group in groups:
            run(programs, "lockstep", command, os.path.join(to, f"{group}.{command}".lstrip(".")), "--addr",
                f"{HOST}:{node.port}", *words, *(["--group", group] if group else []))

    if "function" in known:
        node.call("FUNCTION", "LOAD", LIBRARY)
        reads.append((0, "FCALL answer 0"))
    reads += write(node, known, [owner + "early:" for owner in owners])
    copy("archive", "--once")
    copy("backup")
    answers["backup"] = [(*read, ask(node, *read)) for read in reads]
    reads += write(node, known, [owner + "late:" for owner in owners])
    copy("archive", "--once")
    answers["end"] = [(*read, ask(node, *read)) for read in reads]
    node.kill()
    shutil.copytree(node.dir, os.path.join(to, "data"))
    with open(os.path.join(to, "answers.json"), "w", encoding="utf-8") as file:
        json.dump(answers, file)


def make(programs, to, has_groups):
    """Writes the folders plain and groups into `to`."""
    server = os.path.join(programs, "lockstepd")
    os.makedirs(os.path.join(to, "plain"))
    with Cluster(1, binary=server, flags=SMALL_FILES) as cluster:
        fill(programs, cluster.nodes[0], os.path.join(to, "plain"), [""])
    if has_groups:
        os.makedirs(os.path.join(to, "groups"))
        with Cluster(1, binary=server, flags=SMALL_FILES, regions=GROUPS[:1]) as cluster:
            addr = ["--addr", f"{HOST}:{cluster.nodes[0].port}"]
            run(programs, "lockstep", "group", "add", GROUPS[1], GROUPS[0], *addr)
            wait_for(lambda: run(programs, "lockstep", "prefix", "list", *addr, check=False).returncode == 0)
            run(programs, "lockstep", "prefix", "give", GROUPS[1] + ":", GROUPS[1], *addr)
            fill(programs, cluster.nodes[0], os.path.join(to, "groups"), GROUPS)
