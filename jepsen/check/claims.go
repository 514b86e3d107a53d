package check

// claims are the properties that the checkers decide, in the words of the reports.
var claims = map[string]string{
	"register":    "each key is linearizable (Porcupine)",
	"memcached":   "each item is linearizable, with its flags (Porcupine)",
	"lock":        "each lock is linearizable (Porcupine)",
	"once":        "retries execute once, and each key is linearizable (Porcupine)",
	"append":      "transactions are strictly serializable (Elle's method)",
	"adya":        "adya finds no anomaly",
	"ledger":      "transfers are strictly serializable, and execute once",
	"counter":     "no increment is lost or repeated, and no read is stale",
	"set":         "no acknowledged write is lost, and no refused one is executed",
	"bank":        "every read sees the full sum",
	"ttl":         "no key expires early, comes back or stays",
	"modes":       "linearizable, session and stale reads keep their bounds",
	"relay":       "a connection's writes keep their order across groups",
	"fencing":     "tokens increase, and former holders can't write",
	"duration":    "no lock ends early in real time",
	"queue":       "elements are taken at most once, and in order",
	"stream":      "readers skip no entry, and writes execute as their replies say",
	"channel":     "connected listeners miss nothing, and messages keep their order",
	"feed":        "every change arrives once, and in order",
	"merged-feed": "every change arrives once, and in order for its key",
	"stock":       "bounded counters never oversell",
	"merge":       "regions converge by the conflict rules",
}

// Claim is what holds of a history if the result is good.
func (r *Result) Claim() string { return claims[r.Checker] }
