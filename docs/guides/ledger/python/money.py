import os
import time

import redis

db = redis.Redis.from_url(os.environ.get("REDIS_URL", "redis://localhost:7379"), decode_responses=True)
BUSY = (redis.ConnectionError, redis.TimeoutError, redis.exceptions.TryAgainError, redis.exceptions.ClusterDownError)


def send(*command):
    """Repeats a command until its outcome is known. Gives up after a minute."""
    give_up = time.monotonic() + 60
    while True:
        try:
            return db.execute_command(*command)
        except redis.RedisError as error:
            may_pass = isinstance(error, BUSY) or str(error).startswith(("UNKNOWN", "SKIPPED"))
            if not may_pass or time.monotonic() > give_up:
                raise
            time.sleep(0.1)


def pay_once():
    send("SET", "acct:7", 100, "NX")
    left = send("IDMP", "shop", "pay-42", "DECRBY", "acct:7", 5)
    print("pay once:", left, "left")


def transfer():
    send("LEDGER.OPEN", "books", "bank", "UNIT", "EUR", "NOFLOOR")
    for account in "alice", "shop", "fees":
        send("LEDGER.OPEN", "books", account, "UNIT", "EUR")
    send("LEDGER.TRANSFER", "books", "deposit-1", "bank", "alice", 1000)
    send("LEDGER.TRANSFER", "books", "order-7", "alice", "shop", 250, "AND", "alice", "fees", 5)
    print("transfer: alice has", balance("alice"))
    try:
        send("LEDGER.TRANSFER", "books", "order-8", "alice", "shop", 800)
    except redis.ResponseError as error:
        print("declined:", str(error).split()[0])


def balance(account):
    [[money, reserved]] = send("LEDGER.BALANCE", "books", account)
    return money


def reserve_and_capture():
    send("LEDGER.OPEN", "books", "bob", "UNIT", "EUR")
    send("LEDGER.OPEN", "books", "hotel", "UNIT", "EUR")
    send("LEDGER.TRANSFER", "books", "deposit-2", "bank", "bob", 1000)
    send("LEDGER.TRANSFER", "books", "room-9", "bob", "hotel", 300, "PENDING", 3600)
    send("LEDGER.POST", "books", "room-9", 280)
    print("capture: bob has", balance("bob"))


def lock_with_a_fence():
    token = send("LOCK", "lock:report", "PX", 30000, "BLOCK", 1000)
    if token is None:
        return print("lock: somebody else has it")
    send("CHECK", "FENCE", "lock:report", token, "SET", "report", "mine")
    send("DELEX", "lock:report", "IFEQ", token)
    try:
        send("CHECK", "FENCE", "lock:report", token, "SET", "report", "too late")
    except redis.ResponseError as error:
        print("after the lock:", str(error).split()[0])


def fill_a_cache_once():
    page, token = send("GETFILL", "page:7", "PX", 5000, "BLOCK", 1000)
    if token:
        page = "<html>"  # only this client renders the page
        send("SET", "page:7", page, "EX", 360, "IFFILL", token)
    print("cache:", page)


pay_once()
transfer()
reserve_and_capture()
lock_with_a_fence()
fill_a_cache_once()
