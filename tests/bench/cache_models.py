"""Published eviction policies, simulated with room for a number of keys. Each yields whether each request is a miss."""

from collections import OrderedDict
from collections.abc import Iterable, Iterator


def lru(trace: Iterable[int], room: int) -> Iterator[bool]:
    cache: OrderedDict[int, None] = OrderedDict()
    for key in trace:
        yield key not in cache
        cache[key] = None
        cache.move_to_end(key)
        if len(cache) > room:
            cache.popitem(last=False)


def s3_fifo(trace: Iterable[int], room: int) -> Iterator[bool]:
    """Yang et al., SOSP 2023. One hit promotes a key from the small queue. The queues map keys to their hits."""
    small: OrderedDict[int, int] = OrderedDict()
    main: OrderedDict[int, int] = OrderedDict()
    ghost: OrderedDict[int, int] = OrderedDict()
    for key in trace:
        queue = small if key in small else main
        yield key not in queue
        if key in queue:
            queue[key] = min(queue[key] + 1, 3)
            continue
        while len(small) + len(main) >= room:
            queue = small if len(small) > room // 10 else main
            oldest, hits = queue.popitem(last=False)
            if queue is small:
                (main if hits else ghost)[oldest] = 0
            elif hits:
                main[oldest] = hits - 1
        if len(ghost) > room:
            ghost.popitem(last=False)
        (small if ghost.pop(key, None) is None else main)[key] = 0
