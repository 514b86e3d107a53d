/* The vote floor, and the exchange of entries without a leader, among three voters (docs/internals/REPAIR.md).
 *
 * made[t] is the log of the leader of term t as it has sent it. Any part of it may arrive at any later time, also at
 * the leader's own disk. An acknowledgement counts for ever. An election is one step, since a node that has voted
 * acknowledges nothing of older terms, and no damage takes its term and vote.
 *
 * Damage leaves any prefix of a log. A node may fetch every entry that was ever made, wherever a copy may be left.
 *
 * The property: each leader has all entries that a majority has acknowledged to an earlier leader in their term.
 */
#ifndef TERMS
#define TERMS 2
#endif
#ifndef LEN
#define LEN 2
#endif
#ifndef DAMAGES
#define DAMAGES 2
#endif
#define NODES 3
#define UNKNOWN (LEN + 1) /* the index of a floor where the end of the log is lost */

typedef Log {
    byte length;
    byte term[LEN + 1] /* of each entry; 0 at index 0 and beyond the end */
}

Log made[TERMS + 1];
byte leader[TERMS + 1];              /* NAME of the node; 0: none */
byte acked[(TERMS + 1) * NODES];     /* the last entry of that term which a node has acknowledged to its leader */
Log disk[NODES];
byte term[NODES];
byte floor[NODES]; /* a position; 0: none */
byte damages;
#ifdef REACH_MAJORITY
bool majority_was_damaged;
#endif
byte a, b, c; /* scratch */

/* Positions compare as Raft compares logs. */
#define POSITION(t, i) ((t) * (UNKNOWN + 1) + (i))
#define END(log) POSITION(log.term[log.length], log.length)
#define ACKED(t, n) acked[(t) * NODES + (n)]
#define COMMITTED(t, i) \
    (made[t].term[i] == (t) && (ACKED(t, 0) >= (i)) + (ACKED(t, 1) >= (i)) + (ACKED(t, 2) >= (i)) >= 2)
#define FOLLOWS(n, t, i) \
    ((i) <= made[t].length && (i) <= disk[n].length + 1 && disk[n].term[(i) - 1] == made[t].term[(i) - 1])

#ifdef FLOOR_STANDS
#define MAY_STAND(n) true
#else
#define MAY_STAND(n) (floor[n] == 0)
#endif

#if defined(NO_FLOOR)
#define FLOOR_PERMITS(v, n) true
#elif defined(TRUST_LEADER)
#define FLOOR_PERMITS(v, n) (END(disk[n]) >= floor[v] || leader[floor[v] / (UNKNOWN + 1)] == NAME(n))
#else
#define FLOOR_PERMITS(v, n) (END(disk[n]) >= floor[v])
#endif

#ifdef TRUST_LEADER
#define NAME(n) ((n) + 1)
#else
#define NAME(n) 1 /* no rule asks who it is */
#endif

#ifdef FLOOR_ENDS_EARLY
#define REACHES_FLOOR(n) (disk[n].term[disk[n].length] >= floor[n] / (UNKNOWN + 1))
#else
#define REACHES_FLOOR(n) (END(disk[n]) >= floor[n])
#endif

#ifdef FETCH_ANY
#define IS_BETTER(n, t) true
#else
#define IS_BETTER(n, t) (made[t].term[made[t].length] == (t) && END(made[t]) > END(disk[n]))
#endif

inline cut(n, keep) {
    do
    :: disk[n].length > keep -> disk[n].term[disk[n].length] = 0; disk[n].length--
    :: else -> break
    od
}

inline settle(n) {
    floor[n] = (REACHES_FLOOR(n) -> 0 : floor[n])
}

inline store(n, t, i) {
    if
    :: disk[n].term[i] != made[t].term[i] -> cut(n, i - 1); disk[n].term[i] = made[t].term[i]; disk[n].length = i
    :: else
    fi;
    settle(n)
}

inline check() {
    for (a : 1 .. TERMS - 1) {
        for (b : 1 .. LEN) {
            for (c : a + 1 .. TERMS) {
                assert(!COMMITTED(a, b) || leader[c] == 0 || made[c].term[b] == a)
            }
        }
    }
    skip /* a loop can't end a d_step */
}

inline elect(n, t, v) {
    leader[t] == 0 && v != n && MAY_STAND(n) && term[n] <= t && term[v] <= t && END(disk[n]) >= END(disk[v]) &&
    FLOOR_PERMITS(v, n) && (term[0] != 0 || (n == 0 && v == 1 && t == 1)) -> /* at first the nodes are alike */
    printf("node %d is elected for term %d by node %d\n", n, t, v);
    leader[t] = NAME(n); term[n] = t; term[v] = t; made[t].length = disk[n].length;
    for (a : 1 .. LEN) { made[t].term[a] = disk[n].term[a] }
#ifdef REACH_MAJORITY
    assert(!(majority_was_damaged && COMMITTED(1, 1)));
#endif
    check()
}

inline propose(t) {
    leader[t] != 0 && made[t].length < LEN ->
    made[t].length++; made[t].term[made[t].length] = t;
    printf("the leader sends entry %d of term %d\n", made[t].length, t)
}

inline append(n, t, i) {
    leader[t] != 0 && term[n] <= t && FOLLOWS(n, t, i) ->
    printf("node %d stores entry %d for the leader of term %d\n", n, i, t);
    term[n] = t; store(n, t, i);
    ACKED(t, n) = (made[t].term[i] == t && i > ACKED(t, n) -> i : ACKED(t, n));
    for (a : 0 .. NODES - 1) { /* who has committed it is of no interest */
        ACKED(t, a) = (COMMITTED(t, i) && i > ACKED(t, a) -> i : ACKED(t, a))
    }
    check()
}

inline fetch(n, t, i) {
    FOLLOWS(n, t, i) && IS_BETTER(n, t) ->
    printf("node %d fetches entry %d towards the log of term %d\n", n, i, t);
    term[n] = (made[t].term[i] > term[n] -> made[t].term[i] : term[n]); store(n, t, i)
}

/* The leader of that term tells its last entry. */
inline bound(n, t) {
    floor[n] == POSITION(t, UNKNOWN) && made[t].term[made[t].length] == t ->
    printf("node %d learns where term %d has ended\n", n, t);
    floor[n] = END(made[t]); settle(n)
}

inline damage(n, i, end) {
    damages < DAMAGES && i <= disk[n].length ->
    printf("node %d loses its entries from %d on\n", n, i);
    a = end; damages++; cut(n, i - 1);
#ifdef FLOOR_FROM_REMAINS
    a = (a % (UNKNOWN + 1) == UNKNOWN -> END(disk[n]) : a);
#endif
#ifdef FLOOR_REPLACED
    floor[n] = 0;
#endif
    floor[n] = (a > floor[n] -> a : floor[n]); settle(n);
#ifdef REACH_MAJORITY
    majority_was_damaged = majority_was_damaged || (floor[0] != 0) + (floor[1] != 0) + (floor[2] != 0) >= 2
#endif
}

/* A step whose condition fails changes nothing. */
active proctype cluster() {
    byte n, t, i;

    do
    :: atomic {
        select (n : 0 .. 2); select (t : 1 .. TERMS); select (i : 1 .. LEN);
        if
        :: d_step { elect(n, t, (n + 1) % NODES) }
        :: d_step { elect(n, t, (n + 2) % NODES) }
        :: d_step { propose(t) }
        :: d_step { append(n, t, i) }
        :: d_step { fetch(n, t, i) }
        :: d_step { bound(n, t) }
        :: d_step { damage(n, i, END(disk[n])) }
        :: d_step { damage(n, i, POSITION(term[n], UNKNOWN)) }
        :: else
        fi;
        n = 0; t = 0; i = 0; a = 0; b = 0; c = 0
    }
    od
}
