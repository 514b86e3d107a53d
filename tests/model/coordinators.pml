/* One-shot batches of two coordinators over three shards (docs/internals/TRANSACTIONS.md).
 *
 * Shard s begins with slot s. The shards 0 and 1 each coordinate one batch, which appends its name to all three slots.
 * Slot 2 may move to shard 1. Each shard is one state machine, as in move.pml. A crash of a leader forgets its claims
 * and its attempt; a commit that it has proposed is applied before its successor answers, or never. A participant may
 * receive the coordinator's latest report, or the one before. A first attempt waits for no lock; later ones claim the
 * shards in ascending order.
 *
 * The properties: each batch is applied once to each slot, and in the same order; at every instant, the slots and the
 * prepared batches that a coordinator has marked show a batch everywhere or nowhere, so any cut is a backup; nothing
 * deadlocks.
 *
 * Bounds: CRASHES crashes, and one move. With -D<error> one rule is broken: run.py lists them. */
#define NOBODY 9
#define AT(c, s) (3 * (c) + (s))
#define OTHER(c) (1 - (c))
#define HAS(slot, c) (first[slot] == (c) || second[slot] == (c))
#define IS_MARKED(c, s) (held[AT(c, s)] != 0 && held[AT(c, s)] == mark[AT(c, s)])
#ifdef CUT_IGNORES_MARKS
#define IN_CUT(slot, c) HAS(slot, c)
#else
#define IN_CUT(slot, c) (HAS(slot, c) || IS_MARKED(c, ((slot) == 2 -> owner2 : (slot))))
#endif
#ifdef NO_LOCKS
#define IS_UNLOCKED(c, s) (held[AT(c, s)] == 0)
#else
#define IS_UNLOCKED(c, s) (held[AT(c, s)] == 0 && held[AT(OTHER(c), s)] == 0)
#endif
#define IS_FREE(c, s) (IS_UNLOCKED(c, s) && (claim[s] == NOBODY || claim[s] == (c)))
#define IS_VOID (void_attempt[c])

byte first[3] = NOBODY, second[3] = NOBODY; /* the batches that each slot has */
byte owner2 = 2;
byte held[6], seen[6]; /* the id that a shard has prepared for a coordinator, and how many batches it saw in the slot */
bool has_slot2[6];     /* that batch includes slot 2 */
byte mark[6];          /* at the coordinator: the id that it has committed last for the shard */
byte claim[3] = NOBODY;
byte id[2] = 1;             /* of the attempt: all lower ones are decided */
byte old_id[2], old_mark[6]; /* the previous report */
bool void_attempt[2], is_proposed[2], is_done[2];
byte crashes;

inline append(slot) {
    assert(!HAS(slot, c));
    if
    :: first[slot] == NOBODY -> first[slot] = c
    :: else -> second[slot] = c
    fi
}

/* What a former owner writes to slot 2 is lost. */
inline apply_at(shard, with_slot2) {
    if
    :: shard != 2 -> append(shard)
    :: else
    fi;
    if
    :: with_slot2 && owner2 == shard -> append(2)
    :: else
    fi
}

inline end_attempt() {
    for (i : 0 .. 2) {
        if
        :: claim[i] == c -> claim[i] = NOBODY
        :: else
        fi
    }
    id[c]++; void_attempt[c] = false; is_proposed[c] = false; claimed = 0; voted = 0; i = 0
}

#ifdef CLAIMS_UNORDERED
#define NEXT_CLAIM (c == 0 -> claimed : 2 - claimed)
#else
#define NEXT_CLAIM claimed
#endif
#define NEEDED ((owner2_seen == 2 -> 7 : 3) & ~(1 << c))
#define MAY_SEND (!IS_VOID && (waits -> claimed == 3 : claim[c] == c || voted != 0) && !is_proposed[c])

inline prepare(s) {
    if
    :: IS_FREE(c, s) && (owner2_seen != s || owner2 == s) ->
        held[AT(c, s)] = id[c]; voted = voted | 1 << s; claim[s] = NOBODY;
        seen[AT(c, s)] = (first[s] != NOBODY); has_slot2[AT(c, s)] = (owner2_seen == s);
        printf("shard %d prepares batch %d of shard %d\n", s, id[c], c)
    :: else -> void_attempt[c] = true; waits = true
    fi
}

proctype coordinator(byte c) {
    byte i, claimed, voted, owner2_seen = 2;
    bool waits;

    do
    :: d_step { !IS_VOID && !waits && claim[c] != c && voted == 0 ->
        if
        :: IS_FREE(c, c) -> claim[c] = c
        :: else -> waits = true
        fi }
    :: d_step { !IS_VOID && waits && claimed < 3 && IS_FREE(c, NEXT_CLAIM) ->
        claim[NEXT_CLAIM] = c; printf("shard %d is claimed by shard %d\n", NEXT_CLAIM, c); claimed++ }
    :: d_step { MAY_SEND && (NEEDED & ~voted & 1) -> prepare(0) }
    :: d_step { MAY_SEND && (NEEDED & ~voted & 2) -> prepare(1) }
    :: d_step { MAY_SEND && (NEEDED & ~voted & 4) -> prepare(2) }
    :: d_step { MAY_SEND && voted == NEEDED ->
        if
        :: IS_UNLOCKED(c, c) -> is_proposed[c] = true; claim[c] = c
        :: else -> void_attempt[c] = true; waits = true
        fi }
    :: atomic { is_proposed[c] -> /* after a crash, too */
        old_id[c] = id[c];
        for (i : 0 .. 2) {
            old_mark[AT(c, i)] = mark[AT(c, i)];
            if
            :: voted >> i & 1 -> mark[AT(c, i)] = id[c]
            :: else
            fi
        }
        apply_at(c, owner2_seen == c); printf("shard %d commits batch %d\n", c, id[c]);
        end_attempt(); is_done[c] = true;
        break }
    :: d_step { IS_VOID -> printf("shard %d aborts batch %d\n", c, id[c]); end_attempt(); owner2_seen = owner2 }
    od
}

#ifdef HORIZON_EARLY
#define HORIZON(c) (id[c] + is_proposed[c])
#else
#define HORIZON(c) id[c]
#endif
#ifdef HORIZON_SHARED
#define IS_DECIDED(c, s) (held[AT(c, s)] < HORIZON(c) || held[AT(c, s)] < id[OTHER(c)])
#else
#define IS_DECIDED(c, s) (held[AT(c, s)] < HORIZON(c))
#endif

inline finish(committed) {
    if
    :: held[AT(c, s)] == committed ->
        assert(seen[AT(c, s)] == (first[s] != NOBODY));
        apply_at(s, has_slot2[AT(c, s)]); printf("shard %d applies the batch of shard %d\n", s, c)
    :: else -> printf("shard %d discards the batch of shard %d\n", s, c)
    fi;
    held[AT(c, s)] = 0; seen[AT(c, s)] = 0; has_slot2[AT(c, s)] = false
}

proctype participant(byte c, s) {
end: do
    :: d_step { held[AT(c, s)] != 0 && IS_DECIDED(c, s) -> finish(mark[AT(c, s)]) }
    :: d_step { held[AT(c, s)] != 0 && held[AT(c, s)] < old_id[c] -> finish(old_mark[AT(c, s)]) }
    od
}

#ifdef MOVE_IGNORES_LOCK
#define MAY_MOVE true
#else
#define MAY_MOVE (held[AT(0, 2)] == 0 && held[AT(1, 2)] == 0)
#endif

inline crash(s) {
    crashes++; printf("shard %d loses its leader\n", s);
    if
    :: claim[s] != NOBODY && !is_proposed[claim[s]] -> void_attempt[claim[s]] = true; claim[s] = NOBODY
    :: else
    fi;
    if
    :: s != 2 && !is_done[s % 2] -> void_attempt[s % 2] = true
    :: else
    fi
}

#define IS_WHOLE(c) (IN_CUT(0, c) == IN_CUT(1, c) && IN_CUT(1, c) == IN_CUT(2, c))
#define HOLDS_NOTHING (held[1] + held[2] + held[3] + held[5] == 0)

init {
    atomic {
        run coordinator(0); run coordinator(1);
        run participant(0, 1); run participant(0, 2); run participant(1, 0); run participant(1, 2)
    }
    do
    :: d_step { crashes < CRASHES -> crash(0) }
    :: d_step { crashes < CRASHES -> crash(1) }
    :: d_step { crashes < CRASHES -> crash(2) }
    :: d_step { owner2 == 2 && MAY_MOVE -> owner2 = 1; printf("shard 2 gives its slot to shard 1\n") }
    :: d_step { !IS_WHOLE(0) || !IS_WHOLE(1) -> assert(false) }
    :: timeout -> break
    od;
    assert(is_done[0] && is_done[1] && HOLDS_NOTHING);
    assert(first[0] == first[1] && first[1] == first[2] && second[0] == second[1] && second[1] == second[2]);
    assert(second[0] != NOBODY);
#ifdef REACH_END
    assert(crashes < CRASHES || owner2 == 2)
#endif
}
