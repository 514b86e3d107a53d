"""Which server Lockstep is compared with. Until `learn` is called, it is Debian's Redis 7.0."""
from resp_client import Connection

kind = "redis"  # or "valkey"
version: tuple[int, ...] = (7, 0, 0)


def learn(address: tuple[str, int]) -> None:
    global kind, version
    connection = Connection(address)
    lines = connection.ask("INFO", "server")[1].decode().splitlines()
    connection.close()
    fields = dict(line.split(":", 1) for line in lines if ":" in line)
    kind = "valkey" if "valkey_version" in fields else "redis"
    version = tuple(int(part) for part in fields[kind + "_version"].split("."))


def since(redis: tuple[int, ...] | None = None, valkey: tuple[int, ...] | None = None) -> bool:
    """Has the server what came with these versions? None: no version of that kind has it."""
    first = redis if kind == "redis" else valkey
    return first is not None and version >= first


def name() -> str:
    return f"{kind.capitalize()} {'.'.join(map(str, version))}"
