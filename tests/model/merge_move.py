"""A random model of moves of merged keys (docs/internals/MERGE_MOVES.md), for run.py.

Three regions have two shards each, and each of three slots has one cell. A group is one state machine, and move.pml shows
that a region has at most one owner of a slot. Regions move slots without agreement. A group may merge any earlier step or
state of its peers, any number of times or never: that covers cuts, lagging copies and restarts. Clocks are arbitrary.

The properties: a cell holds exactly the writes that its region counts as seen, less those a seen write replaced; a region
has seen its own writes, and forgets none; regions with the same slots converge, and keep no context.
"""
import dataclasses
import itertools
import random

REGIONS, SLOTS, RUNS, ACTIONS = 3, 3, 150, 80
Vector = tuple[int, ...]
Dot = tuple[int, int]  # origin and stamp
NOTHING: Vector = (0,) * REGIONS


class Violation(Exception):
    pass


def join(a: Vector, b: Vector) -> Vector:
    return tuple(map(max, a, b))


def covers(a: Vector, b: Vector) -> bool:
    return join(a, b) == a


def raised(vector: Vector, origin: int, stamp: int) -> Vector:
    return tuple(max(at, stamp) if i == origin else at for i, at in enumerate(vector))


@dataclasses.dataclass(frozen=True)
class Cell:
    dots: frozenset[Dot] = frozenset()
    context: Vector = NOTHING


@dataclasses.dataclass(frozen=True)
class Step:
    slots: frozenset[int]  # that its group served
    needs: Vector
    after: Vector
    cells: dict[int, Cell]


@dataclasses.dataclass
class Group:
    origin: int
    cells: dict[int, Cell]  # of the slots that it serves
    vector: Vector = NOTHING
    clock: int = 0
    steps: list[Step] = dataclasses.field(default_factory=list)
    states: list[Step] = dataclasses.field(default_factory=list)

    def seen(self, slot: int) -> Vector:
        return join(self.vector, self.cells[slot].context)

    def state(self) -> Step:
        return Step(frozenset(self.cells), NOTHING, self.vector, dict(self.cells))

    def end_step(self, after: Vector, touched: list[int]) -> None:
        needs, self.vector = self.vector, join(self.vector, after)
        self.steps.append(Step(frozenset(self.cells), needs, self.vector, {slot: self.cells[slot] for slot in touched}))

    def join_cell(self, slot: int, step: Step, inherits: bool) -> None:
        mine, theirs = self.cells[slot].dots, step.cells[slot].dots
        seen, their_seen = self.seen(slot), join(step.after, step.cells[slot].context)
        dots = mine & theirs | {d for d in mine if d[1] > their_seen[d[0]]} | {d for d in theirs if d[1] > seen[d[0]]}
        self.cells[slot] = Cell(dots, join(self.cells[slot].context, their_seen if inherits else NOTHING))


@dataclasses.dataclass
class Move:
    """Its source is frozen, and its target is ready."""
    slot: int
    source: Group
    target: Group
    cell: Cell


class Run:
    def __init__(self, seed: int, broken: str) -> None:
        self.random, self.broken = random.Random(seed), broken
        self.groups = [[Group(r, dict.fromkeys(range(SLOTS), Cell())), Group(r, {})] for r in range(REGIONS)]
        self.moves: dict[int, Move] = {}  # by region
        self.writes: list[list[tuple[Dot, bool, frozenset[Dot]]]] = [[] for _ in range(SLOTS)]  # dot, assigns, replaces
        self.floor = dict.fromkeys(itertools.product(range(REGIONS), range(SLOTS)), NOTHING)
        self.trail: list[str] = []

    def owner(self, region: int, slot: int) -> int:
        return int(slot in self.groups[region][1].cells)

    def write(self, region: int, slot: int) -> None:
        if region in self.moves and self.moves[region].slot == slot:
            return
        group = self.groups[region][self.owner(region, slot)]
        dot = region, max(group.clock, group.vector[region]) + self.random.randint(1, 3)
        assigns = self.random.random() < 0.7
        self.trail.append(f"region {region} {'writes' if assigns else 'deletes'} slot {slot} at {dot[1]}")
        self.writes[slot].append((dot, assigns, group.cells[slot].dots))
        self.floor[region, slot] = raised(self.floor[region, slot], *dot)
        group.cells[slot] = Cell(frozenset([dot] if assigns else []), group.cells[slot].context)
        group.end_step(raised(NOTHING, *dot), [slot])

    def may_merge(self, group: Group, step: Step) -> bool:
        move = self.moves.get(group.origin)
        waits = move is not None and self.broken != ("FROZEN_MERGES" if group is move.source else "READY_MERGES")
        return not waits and (step.slots >= group.cells.keys() or self.broken == "ANY_SLOTS")

    def merge(self, group: Group, peer: Group) -> None:
        for step in peer.steps[:self.random.randint(0, 2 * len(peer.steps))]:
            if not covers(group.vector, step.after) and covers(group.vector, step.needs) and self.may_merge(group, step):
                touched = [slot for slot in step.cells if slot in group.cells]
                if not all(covers(group.seen(slot), step.cells[slot].context) for slot in touched):
                    continue
                self.trail.append(f"region {group.origin} merges {step.after} into slots {touched}")
                for slot in touched:
                    group.join_cell(slot, step, inherits=False)
                group.end_step(step.after, touched)

    def compare(self, group: Group, state: Step, end: int) -> None:
        """It is cut short unless `end` reaches SLOTS."""
        if self.may_merge(group, state):
            self.trail.append(f"region {group.origin} compares slots {sorted(group.cells)} below {end} with {state.after}")
            for slot in group.cells.keys() & state.slots & set(range(end)):
                group.join_cell(slot, state, inherits=True)
            group.vector = join(group.vector, state.after if end >= SLOTS else NOTHING)

    def ready(self, region: int, slot: int) -> None:
        shard = self.owner(region, slot)
        source, target = self.groups[region][shard], self.groups[region][1 - shard]
        self.trail.append(f"region {region} is ready to move slot {slot} to shard {1 - shard}")
        context = source.vector if self.broken == "CONTEXTS_STAY" else source.seen(slot)
        self.moves[region] = Move(slot, source, target, Cell(source.cells[slot].dots, context))
        target.cells = {at: Cell(cell.dots, target.seen(at)) for at, cell in target.cells.items()}
        lowest = tuple(map(min, source.vector, target.vector)) if target.cells else source.vector
        stamp = max(source.vector[region], target.vector[region])
        target.vector = raised(target.vector if self.broken == "VECTOR_STAYS" else lowest, region, stamp)

    def decide(self, region: int, gives: bool) -> None:
        move = self.moves.pop(region)
        self.trail.append(f"region {region} {'gives' if gives else 'keeps'} slot {move.slot}")
        if gives:
            del move.source.cells[move.slot]
            move.target.cells[move.slot] = move.cell
            if self.broken != "STAMPS_REPEAT":
                move.target.clock = max(move.target.clock, move.source.clock, move.source.vector[region])

    def check(self, region: int) -> None:
        for slot in range(SLOTS):
            group = self.groups[region][self.owner(region, slot)]
            seen, floor = group.seen(slot), self.floor[region, slot]
            known = [write for write in self.writes[slot] if write[0][1] <= seen[write[0][0]]]
            dots = {dot for dot, assigns, _ in known if assigns}.difference(*(write[2] for write in known))
            if group.cells[slot].dots != dots or any(seen[o] < at <= floor[o] for (o, at), _, _ in self.writes[slot]):
                raise Violation(f"slot {slot} of region {region} has lost or revived a write")
            self.floor[region, slot] = join(floor, seen)

    def act(self) -> None:
        region, other = self.random.sample(range(REGIONS), 2)
        shard, slot, choice = self.random.randrange(2), self.random.randrange(SLOTS), self.random.randrange(10)
        group, peer = self.groups[region][shard], self.groups[other][shard]
        peer.states.append(peer.state())
        if choice < 3:
            self.write(region, slot)
        elif choice < 6:
            self.merge(group, peer)
        elif choice < 8:
            self.compare(group, self.random.choice(peer.states[-4:]), self.random.randint(1, 2 * SLOTS))
        elif region in self.moves:
            self.decide(region, self.random.random() < 0.8)
        elif choice == 8 or self.owner(region, slot) != self.owner(other, slot):
            self.ready(region, slot)
        self.check(region)

    def converge(self) -> None:
        for region in list(self.moves):
            self.decide(region, False)
        for region, slot in self.floor:
            if self.owner(region, slot) != self.owner(0, slot):
                self.ready(region, slot)
                self.decide(region, True)
        for region, groups in enumerate(self.groups):
            for group in groups:  # a heartbeat
                group.end_step(raised(NOTHING, region, 1 + max(g.vector[region] for g in groups)), [])
        for (region, other), shard in itertools.product(itertools.permutations(range(REGIONS), 2), range(2)):
            self.compare(self.groups[region][shard], self.groups[other][shard].state(), SLOTS)
            self.check(region)
        for region, slot in self.floor:
            group, first = (self.groups[r][self.owner(0, slot)] for r in (region, 0))
            if group.cells[slot].dots != first.cells[slot].dots or group.seen(slot) != group.vector:
                raise Violation(f"slot {slot} of region {region} does not converge")


def search(broken: str) -> tuple[int, tuple[str, ...]]:
    """The number of states visited, and the first counter-example, if any. `broken` names a rule, or is empty."""
    states = 0
    for seed in range(RUNS):
        run = Run(seed, broken)
        try:
            for _ in range(ACTIONS):
                run.act()
            run.converge()
        except Violation as violation:
            return states + len(run.trail), (*run.trail, str(violation))
        states += len(run.trail)
    return states, ()
