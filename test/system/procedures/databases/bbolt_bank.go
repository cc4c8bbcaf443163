// A bank on bbolt for power-failure.test.ts. Each deposit sets an alarm, and each alarm is counted.
// With the argument "totals", it prints the balance and that count.
package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	bolt "go.etcd.io/bbolt"
	"paxosd"
)

const path = "bank.bolt"

var bucket = []byte("bank")

type bank struct {
	db *bolt.DB
	tx *bolt.Tx // nil between a commit and the next Store
}

func (b *bank) open() (err error) {
	// A write that enlarges the mapping would wait for the read transaction of a save.
	b.db, err = bolt.Open(path, 0o600, &bolt.Options{InitialMmapSize: 1 << 30})
	return err
}

func (b *bank) get(key string) (value string, err error) {
	read := func(tx *bolt.Tx) error {
		if found := tx.Bucket(bucket); found != nil {
			value = string(found.Get([]byte(key)))
		}
		return nil
	}
	if b.tx != nil {
		err = read(b.tx)
	} else {
		err = b.db.View(read)
	}
	return value, err
}

func (b *bank) put(key, value string) error {
	found, err := b.tx.CreateBucketIfNotExists(bucket)
	if err != nil {
		return err
	}
	return found.Put([]byte(key), []byte(value))
}

func (b *bank) add(key string, amount int) (int, error) {
	text, err := b.get(key)
	if err != nil {
		return 0, err
	}
	before, _ := strconv.Atoi(text)
	return before + amount, b.put(key, strconv.Itoa(before+amount))
}

func (b *bank) Token() (string, error) { return b.get("token") }

func (b *bank) Store(token string) (err error) {
	if b.tx == nil {
		if b.tx, err = b.db.Begin(true); err != nil {
			return err
		}
	}
	return b.put("token", token)
}

func (b *bank) Commit() error {
	tx := b.tx
	b.tx = nil
	return tx.Commit()
}

func (b *bank) deposit(value string, request paxosd.TimedRequest) (string, error) {
	amount, _ := strconv.Atoi(strings.TrimPrefix(value, "ann "))
	balance, err := b.add("ann", amount)
	request.Later(strconv.FormatUint(request.Entry, 10), request.Time.Add(1500*time.Millisecond))
	return fmt.Sprintf("ann has %d", balance), err
}

func (b *bank) count(string, paxosd.TimedRequest) error {
	_, err := b.add("alarms", 1)
	return err
}

func (b *bank) save(file string) error {
	view, err := b.db.Begin(false)
	if err != nil {
		return err
	}
	return paxosd.InBackground(func() error {
		defer view.Rollback()
		return view.CopyFile(file, 0o600)
	})
}

// load replaces the file atomically: the copy is durable before it gets its name.
func (b *bank) load(file string) error {
	saved, err := bolt.Open(file, 0o600, &bolt.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	defer saved.Close()
	copied, err := os.Create(path + ".new")
	if err != nil {
		return err
	}
	defer copied.Close()
	write := func(tx *bolt.Tx) error { _, err := tx.WriteTo(copied); return err }
	for _, step := range []func() error{
		func() error { return saved.View(write) },
		copied.Sync,
		b.db.Close,
		func() error { return os.Rename(copied.Name(), path) },
		b.open,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func main() {
	b := &bank{}
	if err := b.open(); err != nil {
		log.Fatal(err)
	}
	if len(os.Args) > 1 && os.Args[1] == "totals" {
		balance, _ := b.get("ann")
		alarms, _ := b.get("alarms")
		fmt.Println(balance, alarms)
		return
	}
	paxosd.RunWithDatabase(paxosd.TimedApp{Handle: b.deposit, Later: b.count, Save: b.save, Load: b.load}, b)
}
