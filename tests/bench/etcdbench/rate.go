package main

import (
	"math/rand"
	"syscall"
	"time"
)

// A schedule returns the time from which the next request's latency counts.
type schedule func() time.Time

// openLoop hands out requests at random times, `rate` per second on average, and the same in every run. A request that
// finds no free client waits, and its latency includes that: a server that stalls can't slow down the load.
func openLoop(rate float64, end time.Time) schedule {
	due := make(chan time.Time, 1<<16)
	go func() {
		defer close(due)
		random := rand.New(rand.NewSource(1))
		for at := time.Now(); at.Before(end); at = at.Add(time.Duration(random.ExpFloat64() / rate * float64(time.Second))) {
			for wait := time.Until(at); wait > 0; wait = time.Until(at) {
				pause := syscall.NsecToTimespec(int64(wait))
				_ = syscall.Nanosleep(&pause, nil) // time.Sleep may be a millisecond late
			}
			due <- at
		}
	}()
	return func() time.Time {
		if at, ok := <-due; ok {
			return at
		}
		return end
	}
}
