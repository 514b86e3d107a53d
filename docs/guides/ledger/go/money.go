package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

var db *redis.Client

// send repeats a command until its outcome is known. It gives up after a minute.
func send(command ...any) (any, error) {
	giveUp := time.Now().Add(time.Minute)
	for {
		reply, err := db.Do(context.Background(), command...).Result()
		if err == nil || errors.Is(err, redis.Nil) {
			return reply, nil
		}
		if !mayPass(err) || time.Now().After(giveUp) {
			return nil, err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func mayPass(err error) bool {
	var refused redis.Error
	if !errors.As(err, &refused) {
		return true // the connection broke, or the node took too long
	}
	switch code(err) {
	case "UNKNOWN", "TRYAGAIN", "SKIPPED", "CLUSTERDOWN", "LOADING":
		return true
	}
	return false
}

func code(err error) string {
	return strings.Fields(err.Error())[0]
}

func must(reply any, err error) any {
	if err != nil {
		log.Fatal(err)
	}
	return reply
}

func payOnce() {
	must(send("SET", "acct:7", 100, "NX"))
	left := must(send("IDMP", "shop", "pay-42", "DECRBY", "acct:7", 5))
	fmt.Println("pay once:", left, "left")
}

func transfer() {
	must(send("LEDGER.OPEN", "books", "bank", "UNIT", "EUR", "NOFLOOR"))
	for _, account := range []string{"alice", "shop", "fees"} {
		must(send("LEDGER.OPEN", "books", account, "UNIT", "EUR"))
	}
	must(send("LEDGER.TRANSFER", "books", "deposit-1", "bank", "alice", 1000))
	must(send("LEDGER.TRANSFER", "books", "order-7", "alice", "shop", 250, "AND", "alice", "fees", 5))
	fmt.Println("transfer: alice has", balance("alice"))
	if _, err := send("LEDGER.TRANSFER", "books", "order-8", "alice", "shop", 800); err != nil {
		fmt.Println("declined:", code(err))
	}
}

func balance(account string) any {
	accounts := must(send("LEDGER.BALANCE", "books", account)).([]any)
	return accounts[0].([]any)[0] // the second number is what is reserved
}

func reserveAndCapture() {
	must(send("LEDGER.OPEN", "books", "bob", "UNIT", "EUR"))
	must(send("LEDGER.OPEN", "books", "hotel", "UNIT", "EUR"))
	must(send("LEDGER.TRANSFER", "books", "deposit-2", "bank", "bob", 1000))
	must(send("LEDGER.TRANSFER", "books", "room-9", "bob", "hotel", 300, "PENDING", 3600))
	must(send("LEDGER.POST", "books", "room-9", 280))
	fmt.Println("capture: bob has", balance("bob"))
}

func lockWithFence() {
	token := must(send("LOCK", "lock:report", "PX", 30000, "BLOCK", 1000))
	if token == nil {
		fmt.Println("lock: somebody else has it")
		return
	}
	must(send("CHECK", "FENCE", "lock:report", token, "SET", "report", "mine"))
	must(send("DELEX", "lock:report", "IFEQ", token))
	if _, err := send("CHECK", "FENCE", "lock:report", token, "SET", "report", "too late"); err != nil {
		fmt.Println("after the lock:", code(err))
	}
}

func fillCacheOnce() {
	reply := must(send("GETFILL", "page:7", "PX", 5000, "BLOCK", 1000)).([]any)
	page, token := reply[0], reply[1].(int64)
	if token != 0 {
		page = "<html>" // only this client renders the page
		must(send("SET", "page:7", page, "EX", 360, "IFFILL", token))
	}
	fmt.Println("cache:", page)
}

func main() {
	url := os.Getenv("REDIS_URL")
	if url == "" {
		url = "redis://localhost:7379"
	}
	options, err := redis.ParseURL(url)
	if err != nil {
		log.Fatal(err)
	}
	db = redis.NewClient(options)
	payOnce()
	transfer()
	reserveAndCapture()
	lockWithFence()
	fillCacheOnce()
}
